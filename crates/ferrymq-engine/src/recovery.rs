//! From stored rows to an engine.

use core::time::Duration;
use std::sync::Arc;

use ferrymq_objects::QueueManager;
use ferrymq_types::{
    AccountEntry, BodyId, DeliveryCount, Epoch, JobRow, MessageRow, ObjectId, Position, QueueName,
    QueueRow, ReceiverRow, SenderRow, Sequence, StandingRow, SubscriptionRow, Timestamp,
    UnitOfWorkRow,
};

use crate::channel::{Receiver, Sender, Stands};
use crate::dead_groups::Known;
use crate::engine::Step;
use crate::failure::Failed;
use crate::limits::BACKOUT_THRESHOLD_REACHED;
use crate::messages::{entry_of, length_of};
use crate::queue::{QueueState, State};
use crate::unit_of_work::DELIVERED_MARK;
use crate::{Effect, Engine, Limits};

/// Builds an engine from the rows of a store, in any order and without bodies; a new queue manager has none.
#[derive(Debug)]
pub struct EngineBuilder {
    engine: Engine,
    now: Timestamp,
    /// Messages that were shown without a commit.
    failed: Vec<(ObjectId, Sequence, DeliveryCount)>,
    /// Messages that stopped their queue.
    faulted: Vec<(ObjectId, Sequence)>,
    /// Messages that jobs sent on their way.
    sent: Vec<(ObjectId, Sequence, u32)>,
}

impl EngineBuilder {
    /// An engine that goes on after `position` of the journal, in run `epoch`.
    #[must_use]
    pub fn new(qmgr: Arc<QueueManager>, epoch: Epoch, position: Position, now: Timestamp) -> Self {
        let mut engine = Engine::new(qmgr, epoch, position);
        // First, so that each message takes its place in the order of its queue as it comes.
        engine.adopt_definitions(now);
        Self {
            engine,
            now,
            failed: Vec::new(),
            faulted: Vec::new(),
            sent: Vec::new(),
        }
    }

    /// The run and the position to go on from, for a store that knows them only after it has given its rows.
    pub fn resume(&mut self, epoch: Epoch, position: Position) {
        self.engine.epoch = epoch;
        self.engine.position = position;
    }

    /// Numbers generated message ids from `first` on, instead of by epoch. To be called after [`Self::resume`].
    pub fn message_ids_from(&mut self, first: u64) {
        self.engine.counters.message_id = first.wrapping_sub(self.engine.epoch.get() << 40);
    }

    /// Sets limits other than the default ones.
    pub fn limits(&mut self, limits: Limits) {
        self.engine.limits = limits;
    }

    fn queue_state(&mut self, id: ObjectId) -> &mut QueueState {
        self.engine
            .queues
            .entry(id)
            .or_insert_with(|| QueueState::new(id, name_of_unknown(id)))
    }

    /// A persistent message, how often it was shown without a commit (0 if there is no such row), which is its backout count now
    /// (rule U14), and when it is delivered again.
    pub fn message(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        row: &MessageRow,
        delivery: DeliveryCount,
    ) {
        self.number_used(sequence.get().max(row.body.get()));
        if row.body.get() != sequence.get() {
            self.engine.shared_bodies.recover(row.body);
        }
        let retained = &mut self.engine.topics.retained;
        retained.recover(queue, sequence, &row.descriptor.properties);
        let state = State::Available;
        let mut entry = entry_of(&row.descriptor, row.body, length_of(row), state);
        entry.backout_count = delivery.count;
        entry.journaled_count = delivery.count;
        if delivery.count > 0 || delivery.due.is_some() || delivery.rejection.is_some() {
            self.failed.push((queue, sequence, delivery));
        }
        let record = row.descriptor.failure.as_ref();
        if let Some(sent) = record.and_then(|record| record.sent.as_ref()) {
            self.sent.push((queue, sequence, sent.job));
        }
        if record.is_some_and(|record| record.faulted && record.removed.is_none()) {
            self.faulted.push((queue, sequence));
        }
        self.engine.ledger.enter();
        let state = self.queue_state(queue);
        state.recover(sequence, &entry);
        state.add_dead(sequence, &entry, Known::of(&row.descriptor, &row.header));
        if let (Some(at), false) = (entry.expires_at, state.keeps_expired) {
            self.engine.expiry.insert((at, queue, sequence), ());
        }
    }

    /// A queue.
    pub fn queue(&mut self, queue: ObjectId, row: QueueRow) {
        let state = self.queue_state(queue);
        if state.definition.is_none() {
            state.name = row.name;
        }
        state.closed = row.closed;
        state.trigger_used = row.trigger_used;
        state.faulted = row.faulted;
        state.row_written = true;
        if let Some(definition) = row.definition {
            self.engine.recover_dynamic(queue, definition, self.now);
        }
    }

    /// The counters.
    pub fn counters(&mut self, sequence: Sequence, body: BodyId) {
        self.number_used(sequence.get().max(body.get()));
        let counters = &mut self.engine.counters;
        let reserved = sequence.get().min(body.get());
        counters.reserved_sequence = counters.reserved_sequence.max(reserved);
    }

    fn number_used(&mut self, number: u64) {
        let counters = &mut self.engine.counters;
        counters.sequence = counters.sequence.max(number);
    }

    /// A sending channel.
    pub fn sender(&mut self, row: SenderRow) {
        let sender = Sender {
            row,
            position: Position::ZERO,
            open: None,
        };
        self.engine
            .senders
            .insert(sender.row.channel.clone(), sender);
    }

    /// A receiving channel.
    pub fn receiver(&mut self, row: ReceiverRow) {
        let key = (row.channel.clone(), row.sender);
        let receiver = Receiver {
            row,
            position: Position::ZERO,
            bound: None,
        };
        self.engine.receivers.insert(key, receiver);
    }

    /// How a channel stands.
    pub fn standing(&mut self, row: StandingRow) {
        let stands = Stands {
            standing: row.standing,
            position: Position::ZERO,
        };
        self.engine.standings.insert(row.channel, stands);
    }

    /// The outcome of a unit of work.
    pub fn unit_of_work(&mut self, row: UnitOfWorkRow) {
        self.engine.outcomes.insert(row, Position::ZERO, true);
    }

    /// A redrive job.
    pub fn job(&mut self, row: JobRow) {
        self.engine.jobs.recover(row);
    }

    /// A durable subscription.
    pub fn subscription(&mut self, row: SubscriptionRow) {
        self.number_used(row.number);
        self.engine.topics.remembered.add(row);
    }

    /// An account entry.
    pub fn account(&mut self, entry: AccountEntry) {
        self.engine.account.recover(entry);
    }

    /// The engine. Effects are those of its first step: reports, triggers that are due, deletions that were under way.
    #[must_use]
    pub fn finish(self, effects: &mut Vec<Effect>) -> Engine {
        let mut engine = self.engine;
        let mut step = Step {
            now: self.now,
            effects,
        };
        for queue in engine.queues.values_mut() {
            queue.recovered();
            queue.arm_trigger();
            // Made anew with the messages that are there.
            queue.performance = None;
            queue.arm_performance(&engine.qmgr, self.now);
        }
        engine.outcomes.start(self.now);
        engine.lock_recovered();
        engine.upgrade_faults(&mut step);
        for (queue, sequence) in self.faulted {
            engine.hold_faulted(queue, sequence);
        }
        for (queue, sequence, job) in self.sent {
            engine.jobs.sent(queue, sequence, job);
        }
        engine.jobs.recovered();
        let with_dead = engine.queues.values().filter(|q| q.dead.is_some());
        for queue in with_dead.map(|q| q.id).collect::<Vec<_>>() {
            engine.service.walk(queue);
            engine.supervise(queue);
        }
        let unknown: Vec<(ObjectId, QueueName, u64)> = engine
            .queues
            .values()
            .filter(|q| q.definition.is_none())
            .map(|q| (q.id, q.name.clone(), q.depth()))
            .collect();
        engine.drop_queues(&mut step);
        for (id, name, messages) in unknown {
            if engine.queues.contains_key(&id) {
                engine.report_unknown(&mut step, id, name, messages);
            }
        }
        engine.recover_subscriptions(&mut step);
        // Only now do the queues of subscriptions have their policies.
        engine.delay_recovered(self.now, self.failed);
        engine.adopt_clusters(&mut step);
        engine.report_started(&mut step);
        // What failed for the last time when the queue manager ended leaves now, not when somebody comes upon it.
        engine.retry_poison(&mut step);
        engine.follow(&mut step);
        engine.woken.clear();
        let queues: Vec<ObjectId> = engine.queues.keys().copied().collect();
        for queue in queues {
            engine.trigger_channel(&mut step, queue, true, None);
        }
        engine
    }
}

impl Engine {
    /// Messages that failed wait until they are due, as before. One that somebody had when the queue manager ended failed just now. A
    /// clock that stood wrong lets none wait longer than any failure would.
    fn delay_recovered(
        &mut self,
        now: Timestamp,
        failed: Vec<(ObjectId, Sequence, DeliveryCount)>,
    ) {
        for (queue, sequence, delivery) in failed {
            let Some(entry) = self.entry(queue, sequence) else {
                continue;
            };
            if entry.state != State::Available {
                continue;
            }
            if let Some(rejection) = delivery.rejection {
                let r = *rejection;
                let failed = Failed::new(r.reason, &r.cause, &r.consumer);
                if r.reason != BACKOUT_THRESHOLD_REACHED || self.is_poisoned(queue, &entry) {
                    self.hold_recovered(queue, sequence, failed, r.is_accounted);
                    continue;
                }
                self.last_causes.insert(sequence, failed);
            }
            if self.is_poisoned(queue, &entry) {
                let cause = "the queue manager ended while somebody had it";
                let failed = Failed::new(BACKOUT_THRESHOLD_REACHED, cause, "");
                self.hold_recovered(queue, sequence, failed, false);
                continue;
            }
            if delivery.count > 0 || delivery.due == DELIVERED_MARK.due {
                self.suspect(queue, sequence, delivery.count);
            }
            let longest = self
                .queues
                .get(&queue)
                .and_then(|q| q.redelivery.as_deref())
                .map(|r| Duration::from_millis(r.schedule.longest));
            let due = match (delivery.due, longest) {
                // The delivery delay of its put.
                (due, _) if delivery.count == 0 => due,
                (_, None) => None,
                (Some(due), Some(longest)) => Some(due.min(now.saturating_add(longest))),
                (None, Some(_)) => self
                    .redelivery_delay(queue, &entry.message_id, delivery.count)
                    .map(|delay| now.saturating_add(delay)),
            };
            if let Some(due) = due.filter(|due| *due > now) {
                self.delay(queue, sequence, due);
            }
        }
    }

    /// Messages of batches in doubt are locked again (rule U4); all others can be had.
    fn lock_recovered(&mut self) {
        for sender in self.senders.values_mut() {
            let queue = self.queues.get_mut(&sender.row.transmission_queue);
            let Some(q) = queue else {
                // Their queue is gone with them; what the partner has committed is still asked by number.
                for batch in &mut sender.row.in_doubt {
                    batch.messages.clear();
                }
                continue;
            };
            for batch in &mut sender.row.in_doubt {
                // Non-persistent ones were in memory only.
                batch.messages.retain(|sequence| {
                    let locked = q.change(*sequence, |entry| entry.state = State::Channel);
                    if let Some(at) = locked.and_then(|entry| entry.expires_at) {
                        self.expiry.remove((at, q.id, *sequence));
                    }
                    locked.is_some()
                });
            }
        }
    }
}

/// A name for a queue whose own row is missing: what is found must be shown under some name.
fn name_of_unknown(id: ObjectId) -> QueueName {
    QueueName::new(&format!("UNKNOWN.QUEUE.{id}"))
        .expect("letters, dots and at most 20 digits make a name of less than 48 characters")
}
