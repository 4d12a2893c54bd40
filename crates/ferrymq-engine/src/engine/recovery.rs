//! From stored rows to an engine.

use std::sync::Arc;

use ferrymq_objects::QueueManager;
use ferrymq_types::{
    AccountEntry, BodyId, DeliveryCount, Epoch, JobRow, MessageDescriptor, MessageRow, ObjectId,
    Position, QueueName, QueueRow, ReceiverRow, SenderRow, Sequence, StandingRow, SubscriptionRow,
    Timestamp, UnitOfWorkRow,
};

use super::Engine;
use crate::api::{Effect, State, Step};
use crate::catalog::ChangedQueues;
use crate::entry::{IdAliases, entry_of, length_of};
use crate::handlers::definitions::definition_handler;
use crate::handlers::delivery::delivery_handler;
use crate::handlers::events::event_handler;
use crate::handlers::moves::move_handler;
use crate::handlers::provisioning::provisioning_handler;
use crate::handlers::queue_admin::queue_admin_handler;
use crate::handlers::subscriptions::subscription_handler;
use crate::limits::Limits;
use crate::queues::ChannelCause;
use crate::topics::PERSISTENCE_PROPERTY;
use crate::transactions::{BRANCH_QUEUE, BranchRecord};
use crate::work::BTreeSet;

/// Builds an engine from the rows of a store, in any order and without bodies; a new queue manager has none.
#[derive(Debug)]
pub struct EngineBuilder {
    engine: Engine,
    now: Timestamp,
    /// Messages that were shown without a commit.
    failed: Vec<(ObjectId, Sequence, DeliveryCount)>,
    /// Messages that stopped their queue.
    pub(crate) faulted: Vec<(ObjectId, Sequence)>,
    /// Messages that jobs sent on their way.
    sent: Vec<(ObjectId, Sequence, u32)>,
    /// The managed queues of stored subscriptions.
    subscribed: BTreeSet<ObjectId>,
    branches: Vec<(Sequence, BranchRecord)>,
}

impl EngineBuilder {
    /// The version of [`Self::can_abridge`]. It must rise when [`Self::message`] begins to depend on anything else in a row.
    pub const ABRIDGING_RULE: u32 = 1;

    /// Whether [`Self::message`] needs only the ids, times, priority, persistence, report options, body id and total length of this row.
    #[must_use]
    pub fn can_abridge(row: &MessageRow) -> bool {
        let descriptor = &row.descriptor;
        descriptor.failure.is_none()
            && descriptor.format != MessageDescriptor::FORMAT_DEAD_LETTER_HEADER
            && !descriptor.is_in_group()
            && descriptor.properties.get(PERSISTENCE_PROPERTY).is_none()
            && entry_of(descriptor, row.body, 0, State::Available).aliases == IdAliases::default()
    }

    /// Whether it needs more of every row of this queue, because the queue has an `ORDERKEY` or holds the records of XA branches.
    #[must_use]
    pub fn needs_whole_rows(&self, queue: ObjectId) -> bool {
        queue == BRANCH_QUEUE || self.engine.queues.get(queue).is_some_and(|q| q.is_keyed())
    }

    /// An engine that goes on after `position` of the journal, in run `epoch`.
    #[must_use]
    pub fn new(qmgr: Arc<QueueManager>, epoch: Epoch, position: Position, now: Timestamp) -> Self {
        let mut engine = Engine::new(qmgr);
        engine.journal.resume(epoch, position);
        // First, so that each message takes its place in the order of its queue as it comes.
        provisioning_handler!(engine).adopt_definitions(&mut engine.events, now);
        Self {
            engine,
            now,
            failed: Vec::new(),
            faulted: Vec::new(),
            sent: Vec::new(),
            subscribed: BTreeSet::new(),
            branches: Vec::new(),
        }
    }

    /// The run and the position to go on from, for a store that knows them only after it has given its rows.
    pub fn resume(&mut self, epoch: Epoch, position: Position) {
        self.engine.journal.resume(epoch, position);
    }

    /// Numbers generated message ids from `first` on, instead of by epoch. To be called after [`Self::resume`].
    pub fn message_ids_from(&mut self, first: u64) {
        self.engine.journal.message_ids_from(first);
    }

    /// The store may lack commits up to `time`, so an id of that age without an outcome stays in doubt.
    pub fn outcomes_lost_until(&mut self, time: Timestamp) {
        self.engine.journal.raise_horizon(time);
    }

    /// Sets limits other than the default ones.
    pub fn limits(&mut self, limits: Limits) {
        self.engine.set_limits(limits);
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
        self.engine
            .journal
            .number_used(sequence.get().max(row.body.get()));
        // An unreadable record is kept and reported, like any message of an unknown queue.
        if queue == BRANCH_QUEUE
            && let Some(record) = BranchRecord::from_row(row)
        {
            return self.branches.push((sequence, record));
        }
        if row.body.get() != sequence.get() {
            self.engine.bodies.recover_reference(row.body);
        }
        self.engine
            .topics
            .recover_message(queue, sequence, &row.descriptor.properties);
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
        self.engine.journal.count_entered();
        self.engine
            .queues
            .recover_message(queue, sequence, &entry, row);
    }

    /// A queue.
    pub fn queue(&mut self, queue: ObjectId, row: QueueRow) {
        if queue == BRANCH_QUEUE {
            return;
        }
        self.engine.queues.recover_queue(queue, &row);
        if let Some(definition) = row.definition {
            provisioning_handler!(self.engine).recover_dynamic(
                &mut self.engine.events,
                queue,
                definition,
                self.now,
            );
        }
    }

    /// The counters.
    pub fn counters(&mut self, sequence: Sequence, body: BodyId) {
        self.engine.journal.recover_counters(sequence, body);
    }

    /// A sending channel.
    pub fn sender(&mut self, row: SenderRow) {
        self.engine.channels.recover_sender(row);
    }

    /// A receiving channel.
    pub fn receiver(&mut self, row: ReceiverRow) {
        self.engine.channels.recover_receiver(row);
    }

    /// How a channel stands.
    pub fn standing(&mut self, row: StandingRow) {
        self.engine.routes.recover(row);
    }

    /// The outcome of a unit of work.
    pub fn unit_of_work(&mut self, row: UnitOfWorkRow) {
        self.engine.journal.recover_outcome(row);
    }

    /// A redrive job.
    pub fn job(&mut self, row: JobRow) {
        self.engine.jobs.recover(row);
    }

    /// A durable subscription.
    pub fn subscription(&mut self, row: SubscriptionRow) {
        self.engine.journal.number_used(row.number);
        self.subscribed.extend(row.managed_queue);
        self.engine.topics.recover_subscription(row);
    }

    /// An account entry.
    pub fn account(&mut self, entry: AccountEntry) {
        self.engine.journal.recover_account(entry);
    }

    /// The engine. Effects are those of its first step: reports, triggers that are due, deletions that were under way.
    #[must_use]
    pub fn finish(mut self, effects: &mut Vec<Effect>) -> Engine {
        let mut engine = self.engine;
        let mut step = Step {
            now: self.now,
            effects,
        };
        engine.queues.recovered(&engine.catalog, self.now);
        for (sequence, record) in self.branches {
            engine
                .transactions
                .branches_mut()
                .recover(&mut engine.queues, sequence, record);
        }
        // A prepared get may share its own body with its report.
        for (at, locked) in engine
            .transactions
            .branches()
            .units()
            .flat_map(|it| it.gets.iter())
        {
            if let Some(entry) = engine.queues.entry(locked.queue, at)
                && entry.body.get() == at.get()
            {
                engine.bodies.recover_reference(entry.body);
            }
        }
        let is_free = |queue, at| {
            engine
                .queues
                .entry(queue, at)
                .is_none_or(|it| !it.state.is_uncommitted())
        };
        self.failed.retain(|(queue, at, _)| is_free(*queue, *at));
        self.faulted.retain(|(queue, at)| is_free(*queue, *at));
        provisioning_handler!(engine).adopt_backout_queues(self.now);
        let last = Sequence::new(engine.journal.last_sequence());
        engine.queues.resume_purges(&engine.catalog, last);
        engine.journal.restart_retention(self.now);
        engine
            .catalog
            .note_earlier_queues(engine.journal.last_sequence());
        engine.channels.lock_recovered(&mut engine.queues);
        engine.queues.upgrade_faults(&mut engine.journal, &mut step);
        for (queue, sequence) in self.faulted {
            engine
                .dead_letters
                .hold_faulted(&mut engine.queues, queue, sequence);
        }
        for (queue, sequence, job) in self.sent {
            engine.jobs.sent(queue, sequence, job);
        }
        engine.jobs.recovered();
        engine.dead_letters.recovered(&engine.queues);
        let unknown: Vec<(ObjectId, QueueName, u64)> = engine
            .queues
            .iter()
            .filter(|q| q.definition().is_none() && !engine.queues.is_purging_deleted(q.id()))
            .map(|q| (q.id(), q.name().clone(), q.depth()))
            .collect();
        queue_admin_handler!(engine).drop_queues(&mut step);
        for (id, name, messages) in unknown {
            if engine.queues.get(id).is_some() && engine.catalog.heir_of(id).is_none() {
                engine.queues.report_unknown(&mut step, id, name, messages);
            }
        }
        engine.dead_letters.hold_on_managed_queues(
            &mut engine.queues,
            &self.subscribed,
            &self.failed,
        );
        subscription_handler!(engine).recover_subscriptions(&mut step);
        // Only now do the queues of subscriptions have their policies.
        engine.dead_letters.delay_recovered(
            &engine.catalog,
            &mut engine.queues,
            self.now,
            self.failed,
        );
        queue_admin_handler!(engine).adopt_clusters(&mut step);
        let all = ChangedQueues {
            ids: engine.queues.iter().map(|q| q.id()).collect(),
            ..ChangedQueues::default()
        };
        definition_handler!(engine).adopt_uniform_cluster(self.now, &all, true);
        event_handler!(engine).report_started(&mut step);
        // What failed for the last time when the queue manager ended leaves now, not when somebody comes upon it.
        move_handler!(engine).retry_poison(&mut step);
        delivery_handler!(engine).follow(&mut step);
        engine.queues.discard_woken();
        let queues: Vec<ObjectId> = engine.queues.iter().map(|q| q.id()).collect();
        for queue in queues {
            engine
                .queues
                .trigger_channel(&engine.catalog, &mut step, queue, ChannelCause::Check);
        }
        engine
    }
}
