//! Plans moves between queues. A plan changes memory and collects one write set (invariant C5), which `moves` appends.

mod arrival_report;
mod edit;
mod expiry;
mod failures;
mod migrate;
mod persistence;
mod redistribution;
mod redrive;
mod republish;
mod reroute;
mod rules;
mod schedule;
mod stream_copy;
mod subscriptions;
mod undo;

use std::sync::Arc;

use bytes::Bytes;
use ferrymq_objects::LocalQueue;
use ferrymq_types::{
    AccountReason, Change, DeliveryCount, Message, MessageDescriptor, MessageRow, ObjectId,
    Persistence, ReasonCode, Sequence, Timestamp,
};

use super::handler;
use crate::api::{Operation, State, Step};
use crate::bodies::is_same_body;
use crate::dead_letters::Absence;
use crate::entry::{Entry, entry_of, length_of, new_entry, usual_body};
use crate::handlers::messages::{Removed, message_handler};
use crate::handlers::routing::Report;
use crate::jobs::Fate;
use crate::journal::{Detail, Note};
use crate::limits::{HELD_REPORTED_MAX, POISON_RETRY_INTERVAL};
use crate::queues::{Failed, Known, Leaving, QueueState};
use crate::work::BTreeMap;

pub(crate) use expiry::Expiry;
pub(crate) use redistribution::Precedence;
pub(crate) use redrive::Moving;
pub(crate) use republish::topic_of_origin;
pub(crate) use reroute::Reroute;
pub(crate) use stream_copy::lacks_stream_copy;
pub(crate) use undo::restored;

handler! {
    RelocationHandler, relocation_handler! in relocation;
    reads {}
    writes { catalog, journal, bodies, queues, routes, topics, jobs, dead_letters, requests }
}

/// Moves that become one write set.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    pub(crate) changes: Vec<Change>,
    pub(crate) notes: Vec<Note>,
    pub(crate) touched: Vec<ObjectId>,
    pub(crate) arrived: Vec<(ObjectId, Sequence)>,
    /// The copies of retried publications, which are uncommitted until the plan is written.
    pub(crate) copies: Vec<(ObjectId, Sequence)>,
    pub(crate) copy_bytes: u64,
    /// The last message was refused only because its copies need a write set of their own.
    pub(crate) is_full: bool,
    /// Messages that stay after all, and that nobody could get meanwhile.
    pub(crate) shown: Vec<(ObjectId, Sequence)>,
    /// Delayed messages that an operator has made due.
    pub(crate) made_due: Vec<(ObjectId, Sequence)>,
    /// Messages that stop the queue that they come to.
    pub(crate) faulted: Vec<(ObjectId, Sequence)>,
    /// The due times of the messages in `arrived`, `copies`, `shown` and `reports` that are not delivered yet.
    pub(crate) due: BTreeMap<Sequence, Timestamp>,
    /// Arrivals that an undo returns to the held state, and why they were held.
    pub(crate) held: BTreeMap<Sequence, Failed>,
    /// Reports about what was moved.
    pub(crate) reports: Vec<(ObjectId, Sequence, Entry, Arc<Message>)>,
    /// Messages that no queue takes, and why.
    pub(crate) stuck: Vec<(ObjectId, Sequence, ReasonCode)>,
    /// Messages that go behind this plan, each with a plan of its own.
    pub(crate) apart: Vec<Apart>,
    /// Whether this is the plan of a single message; and that message, if it was read whole for it.
    pub(crate) is_alone: bool,
    pub(crate) message: Option<Arc<Message>>,
    /// The operator's command that this plan is a page of.
    pub(crate) operation: Operation,
}

impl Plan {
    /// Lets the report that was planned last take over the stored body of a removed message, if it carries that. Returns whether it does.
    fn give_body_to_report(&mut self, removed: &Entry, message: &Message) -> bool {
        let Some((_, _, report, made)) = self.reports.last_mut() else {
            return false;
        };
        let [
            ..,
            Change::SetBody { id, .. },
            Change::SetMessage { row, .. },
        ] = &mut self.changes[..]
        else {
            return false;
        };
        if *id != report.body || !removed.is_persistent() || !is_same_body(made, message) {
            return false;
        }
        (row.body, report.body) = (removed.body, removed.body);
        self.changes
            .swap_remove(self.changes.len().saturating_sub(2));
        true
    }

    /// The plan of a single message, which may have been read whole for it.
    pub(crate) fn alone(message: Option<Arc<Message>>) -> Self {
        Self {
            is_alone: true,
            message,
            ..Self::default()
        }
    }
}

/// What a message looks like on the queue that it is moved to.
pub(crate) struct Moved {
    pub(crate) descriptor: MessageDescriptor,
    pub(crate) header: Bytes,
    /// A body other than the stored one, where a header was part of it; or the body of a message that leaves the store.
    pub(crate) new_body: Option<Bytes>,
    pub(crate) reason: AccountReason,
    pub(crate) who: String,
}

/// A message that goes by itself, in a write set of its own.
#[derive(Debug)]
pub(crate) struct Apart {
    pub(crate) queue: ObjectId,
    pub(crate) sequence: Sequence,
    /// Its row, if it was at hand.
    pub(crate) row: Option<Box<MessageRow>>,
    pub(crate) why: Leaving,
}

impl Apart {
    /// A message whose row is not at hand.
    pub(crate) const fn unread(queue: ObjectId, sequence: Sequence, why: Leaving) -> Self {
        Self {
            queue,
            sequence,
            row: None,
            why,
        }
    }
}

impl RelocationHandler<'_> {
    /// Plans a move: the message leaves one queue and arrives on another, at its end, with the same body (rule U8).
    fn plan_move(
        &mut self,
        from: ObjectId,
        sequence: Sequence,
        row: &MessageRow,
        target: &LocalQueue,
        moved: Moved,
        plan: &mut Plan,
    ) {
        self.plan_move_to((from, sequence), row, (target, None), moved, plan);
    }

    /// As [`RelocationHandler::plan_move`]. An undo gives the `position` that the message had on the target.
    fn plan_move_to(
        &mut self,
        (from, sequence): (ObjectId, Sequence),
        row: &MessageRow,
        (target, position): (&LocalQueue, Option<Sequence>),
        mut moved: Moved,
        plan: &mut Plan,
    ) {
        let to = target.base.id;
        let Some(from_name) = self.queues.get(from).map(|q| q.name().clone()) else {
            return;
        };
        self.carry_arrival((from, row), &mut moved.descriptor);
        let job = self.jobs.let_go(from, sequence);
        let was_dead = self.queues.is_dead(from, sequence);
        let Some(Removed {
            entry: old,
            message: old_message,
        }) = message_handler!(self).take_off(from, sequence)
        else {
            return;
        };
        let persistence = old.persistence_on(target);
        moved.descriptor.persistence = persistence;
        if persistence != old.persistence {
            let in_memory = old_message.as_ref().map(|message| message.body.clone());
            moved.new_body = moved.new_body.or(in_memory);
        }
        let (was_persistent, persistent) =
            (old.is_persistent(), persistence == Persistence::Persistent);
        let unused = self.journal.next_sequence();
        let new_sequence = position.unwrap_or(unused);
        if position.is_some() {
            self.requests.repeat_fetches(to, new_sequence);
            self.dead_letters
                .mark_unpreviewed(new_sequence, unused, Absence::Returned);
        }
        if was_persistent {
            plan.changes.push(Change::DeleteMessage {
                queue: from,
                sequence,
            });
        }
        let body = if moved.new_body.is_some() {
            if was_persistent && self.bodies.drop_reference(old.body) {
                plan.changes.push(Change::DeleteBody { id: old.body });
            }
            usual_body(unused, persistence)
        } else {
            old.body
        };
        let body_length = moved.new_body.as_ref().map_or(row.body_length, |b| {
            u32::try_from(b.len()).unwrap_or(u32::MAX)
        });
        let known = Known::of(&moved.descriptor, &moved.header);
        let is_dead = known.is_some();
        let is_by_order = matches!(moved.reason, AccountReason::Removed | AccountReason::Moved)
            && old.backout_count == 0;
        self.follow_job(
            job,
            &mut moved.descriptor,
            (was_dead, is_dead && !is_by_order),
            (to, new_sequence),
        );
        // A dead message is seldom asked for soon, unless somebody waits for it. The store has its bytes, if they are not new.
        let is_wanted = !is_dead
            || !persistent
            || moved.new_body.is_some()
            || self.queues.get(to).is_some_and(QueueState::is_attended);
        let in_memory = old_message.filter(|_| is_wanted).map(|it| it.body.clone());
        let message = moved.new_body.clone().or(in_memory).map(|body| {
            Arc::new(Message {
                descriptor: moved.descriptor.clone(),
                header: moved.header.clone(),
                body,
            })
        });
        let new_row = MessageRow {
            descriptor: moved.descriptor,
            header: moved.header,
            body,
            body_length,
        };
        let mut entry = entry_of(
            &new_row.descriptor,
            body,
            length_of(&new_row),
            State::Fetching,
        );
        entry.is_demoted = old.is_sent_persistent() && !persistent;
        self.queues.add_key(to, new_sequence, &new_row.descriptor);
        let mut detail = if is_dead {
            Detail::of_dead_letter(persistence)
        } else {
            Detail::default()
        };
        detail.operation = plan.operation.id;
        // The log outlives non-persistent dead letters, unless the journal is full.
        let is_logged = (is_dead || was_dead) && self.catalog.puts_allowed();
        let death = (new_row.descriptor.failure.as_ref()).and_then(|it| it.current.as_ref());
        plan.notes.push(Note {
            message_id: entry.message_id,
            from: from_name,
            to: Some(target.base.name.to_string()),
            reason: moved.reason,
            who: moved.who,
            cause_hash: death.map_or(0, |death| death.cause_hash),
            durable: was_persistent || persistent || is_logged,
            detail: detail.caused_by(
                death
                    .filter(|it| it.reason != ReasonCode::MOVED_BY_OPERATOR)
                    .map_or("", |it| &it.cause),
            ),
        });
        if persistent {
            self.queues.changes_of_put(
                to,
                new_sequence,
                new_row,
                moved.new_body,
                &mut plan.changes,
            );
        }
        plan.touched.push(from);
        message_handler!(self).place_on(to, new_sequence, entry, message, known);
        plan.arrived.push((to, new_sequence));
    }

    /// Tells jobs about a move to `place`. `job` has tracked the message so far. A message that an operator has purged or set aside
    /// before any delivery failed is not `is_failed`.
    fn follow_job(
        &mut self,
        job: Option<u32>,
        descriptor: &mut MessageDescriptor,
        (was_dead, is_failed): (bool, bool),
        place: (ObjectId, Sequence),
    ) {
        let mut unsent = None;
        let sent = descriptor
            .failure
            .as_mut()
            .map_or(&mut unsent, |record| &mut record.sent);
        // A death has cleared the mark of the job.
        let has_died = is_failed && sent.is_none();
        // A job that moved a dead letter to another dead-letter queue does not follow it from there.
        sent.take_if(|sent| was_dead && Some(sent.job) == job);
        let next = sent.as_ref().map(|sent| sent.job);
        if let Some(next) = next {
            self.jobs.sent(place.0, place.1, next);
        }
        if let Some(job) = job.filter(|job| next != Some(*job)) {
            let fate = if has_died { Fate::Died } else { Fate::Gone };
            self.jobs.tell(job, fate);
        }
    }

    /// Plans that a report is put in the write set of what it reports.
    pub(crate) fn plan_report(&mut self, report: Option<Report>, plan: &mut Plan) {
        match report {
            Some(Report::To { queue, message }) => {
                let sequence = self.journal.next_sequence();
                let entry = new_entry(&message, sequence, State::Available);
                self.queues
                    .store(queue, sequence, &entry, &message, &mut plan.changes);
                plan.reports
                    .push((queue, sequence, entry, Arc::from(message)));
            }
            Some(Report::Nowhere(note)) => plan.notes.push(note),
            None => {}
        }
    }

    /// Plans that a message goes for good.
    fn plan_removal(
        &mut self,
        (queue, sequence): (ObjectId, Sequence),
        reason: AccountReason,
        who: &str,
        plan: &mut Plan,
    ) {
        let removed = message_handler!(self).remove_logged(queue, sequence, reason, who);
        let Some((Removed { entry, message }, mut note)) = removed else {
            return;
        };
        if let Some(message) = plan.message.clone().or(message)
            && plan.give_body_to_report(&entry, &message)
        {
            self.bodies.add_reference(entry.body);
        }
        self.bodies
            .changes_of_removal(queue, sequence, &entry, &mut plan.changes);
        note.detail.operation = plan.operation.id;
        plan.notes.push(note);
        plan.touched.push(queue);
    }

    pub(crate) fn plan_leaving(
        &mut self,
        step: &mut Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        row: Box<MessageRow>,
        why: Leaving,
        plan: &mut Plan,
    ) {
        let was_held = self.queues.is_held(queue, sequence);
        match why {
            Leaving::Expired => self.plan_expired(step, queue, sequence, row, plan),
            Leaving::Failed(failed) => {
                self.plan_failed(step, queue, sequence, row, failed, plan);
            }
            Leaving::Attended => self.plan_attended(step, (queue, sequence), row, plan),
            Leaving::TakenBack(due) => {
                self.plan_taken_back(step, (queue, sequence), row, due, plan)
            }
            Leaving::Rerouted => self.plan_fetched_reroute(step, (queue, sequence), &row, plan),
        }
        let others = self
            .queues
            .get(queue)
            .is_some_and(|q| !q.poison().is_empty());
        if was_held && !self.queues.is_held(queue, sequence) && others {
            // They may go where this one went.
            self.dead_letters.retry_poison_at(step.now);
        }
    }

    /// Plans that a message stays and is passed over, until its move is tried again (invariant B3). The account says so once, and why it
    /// is to leave is stored in the same write set.
    fn plan_hold(
        &mut self,
        step: &Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        failed: Failed,
        why: ReasonCode,
        plan: &mut Plan,
    ) {
        self.queues.hide(queue, sequence, State::Poison);
        self.dead_letters
            .retry_poison_at(step.now.saturating_add(POISON_RETRY_INTERVAL));
        self.dead_letters.supervise(self.queues, queue);
        let who = self.catalog.myself();
        let (cause_hash, rejection) = (failed.cause_hash, failed.rejection(true));
        let detail = Detail::default().caused_by(&failed.cause);
        let Some((q, entry, before)) = self.queues.hold(queue, sequence, failed) else {
            return;
        };
        let is_known = before.as_ref().is_some_and(|before| before.is_reported());
        if !is_known && q.poison().len() <= HELD_REPORTED_MAX {
            plan.stuck.push((queue, sequence, why));
        }
        let name = q.name().clone();
        if !is_known && why == ReasonCode::ROUTE_LOOP {
            self.dead_letters.note_loop(self.queues, queue);
        }
        if before.is_some_and(|before| before.is_accounted) {
            return;
        }
        if entry.is_persistent() {
            let delivery = DeliveryCount {
                rejection: Some(rejection),
                ..DeliveryCount::of(entry.backout_count)
            };
            plan.changes.push(delivery.change(queue, sequence));
        }
        plan.notes.push(Note {
            message_id: entry.message_id,
            to: Some(name.to_string()),
            from: name,
            reason: AccountReason::Held(why),
            who,
            cause_hash,
            durable: entry.is_persistent(),
            detail,
        });
    }
}
