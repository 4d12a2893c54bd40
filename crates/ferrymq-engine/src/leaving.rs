//! Messages on their way off their queue: what has to be read before they can go, and those that no queue takes.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use ferrymq_types::{
    AccountReason, Change, DeliveryCount, Message, MessageRow, ObjectId, Position, ReasonCode,
    RequestedReport, Sequence, Timestamp,
};

use crate::account::{Detail, Note};
use crate::engine::Step;
use crate::failure::Failed;
use crate::limits::{
    BACKOUT_THRESHOLD_REACHED, HELD_REPORTED_MAX, POISON_RETRY_INTERVAL, SELECTION_ROWS_MAX,
};
use crate::messages::row_of;
use crate::moves::Plan;
use crate::pending::FetchedFor;
use crate::queue::{Entry, State};
use crate::{Effect, Engine, Event};

/// Why a message is to leave its queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Leaving {
    /// Its time has passed.
    Expired,
    /// It failed.
    Failed(Failed),
    /// It is dead, and the time has come to do something with it.
    Attended,
    /// It was sent on its way by a job that is undone.
    TakenBack,
    /// It waits for a channel of a cluster that is in trouble.
    Rerouted,
}

/// Rows that are being read of messages that are to leave.
#[derive(Debug)]
pub(crate) struct LeavingRead {
    queue: ObjectId,
    messages: BTreeMap<Sequence, Leaving>,
}

/// Why a message is to leave that no queue takes.
#[derive(Debug)]
pub(crate) struct Held {
    failed: Failed,
    /// Whether operators were told since the queue manager started.
    is_reported: bool,
    /// Whether the account has it.
    is_accounted: bool,
}

impl Held {
    pub(crate) const fn failed(&self) -> &Failed {
        &self.failed
    }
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

impl Engine {
    /// Gives the row of a message, if it is at hand.
    pub(crate) fn row_at_hand(
        &self,
        sequence: Sequence,
        entry: &Entry,
        row: Option<Box<MessageRow>>,
    ) -> Option<Box<MessageRow>> {
        // One whose bytes are written aside has to be read first.
        let message = self.memory.get(sequence);
        match row {
            Some(row) if entry.is_persistent() || message.is_some() => Some(row),
            Some(_) | None => Some(Box::new(row_of(message?, entry.body))),
        }
    }

    /// Whether a message has to be read whole before it can go: its bytes are on the disk alone and would be forgotten with it, or a
    /// report is to contain them.
    fn lacks_body(&self, sequence: Sequence, entry: &Entry, row: &MessageRow) -> bool {
        let reported = match row.descriptor.report.exception() {
            RequestedReport::No | RequestedReport::WithoutData => false,
            RequestedReport::WithData | RequestedReport::WithFullData => true,
        };
        (reported || !entry.is_persistent()) && self.memory.get(sequence).is_none()
    }

    /// Lets messages go that a write set before could not take along. What is not at hand is read first, and
    /// nobody gets it meanwhile.
    pub(crate) fn leave_apart(&mut self, step: &mut Step<'_>, apart: Vec<Apart>) -> Position {
        let mut last = Position::ZERO;
        let mut unread: BTreeMap<ObjectId, Vec<(Sequence, Leaving)>> = BTreeMap::new();
        for message in apart {
            let Apart {
                queue,
                sequence,
                row,
                why,
            } = message;
            let Some(entry) = self.entry(queue, sequence) else {
                continue;
            };
            match self.row_at_hand(sequence, &entry, row) {
                Some(row) if self.lacks_body(sequence, &entry, &row) => {
                    self.hide(queue, sequence, State::Fetching);
                    self.fetch_for(step, FetchedFor::Leaving(why), queue, sequence);
                }
                Some(row) => {
                    let mut plan = Plan::alone(None);
                    self.plan_leaving(step, (queue, sequence), row, why, &mut plan);
                    last = last.max(self.carry_out(step, plan));
                }
                None => unread.entry(queue).or_default().push((sequence, why)),
            }
        }
        for (queue, messages) in unread {
            self.read_leaving(step, queue, messages);
        }
        last
    }

    /// Reads the rows of messages that are to leave, and keeps everybody else away from them meanwhile.
    pub(crate) fn read_leaving(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        mut messages: Vec<(Sequence, Leaving)>,
    ) {
        while !messages.is_empty() {
            let rest = messages.split_off(messages.len().min(SELECTION_ROWS_MAX));
            let some: BTreeMap<Sequence, Leaving> =
                std::mem::replace(&mut messages, rest).into_iter().collect();
            let sequences: Vec<Sequence> = some.keys().copied().collect();
            for sequence in &sequences {
                self.hide(queue, *sequence, State::Fetching);
            }
            let fetch = self.next_fetch();
            let read = LeavingRead {
                queue,
                messages: some,
            };
            self.leaving_reads.insert(fetch, read);
            step.effects.push(Effect::ReadRows {
                fetch,
                queue,
                sequences,
            });
        }
    }

    /// Rows of messages that are to leave were read. What is missing is read by itself, where damage is found.
    pub(crate) fn leaving_rows_read(
        &mut self,
        step: &mut Step<'_>,
        read: LeavingRead,
        rows: Vec<(Sequence, Box<MessageRow>)>,
    ) {
        let LeavingRead {
            queue,
            messages: mut missing,
        } = read;
        let mut plan = Plan::default();
        for (sequence, row) in rows {
            let Some(entry) = self.waiting_to_leave(queue, sequence) else {
                continue;
            };
            if !self.lacks_body(sequence, &entry, &row)
                && let Some(why) = missing.remove(&sequence)
            {
                self.plan_leaving(step, (queue, sequence), row, why, &mut plan);
            }
        }
        self.carry_out(step, plan);
        for (sequence, why) in missing {
            if self.waiting_to_leave(queue, sequence).is_some() {
                self.fetch_for(step, FetchedFor::Leaving(why), queue, sequence);
            }
        }
    }

    /// A message that is to leave was read by itself; one that could not be read stays and was reported as damaged.
    pub(crate) fn leaving_fetched(
        &mut self,
        step: &mut Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        why: Leaving,
        read: Option<(Box<MessageRow>, Arc<Message>)>,
    ) {
        let (Some((row, message)), Some(entry)) = (read, self.waiting_to_leave(queue, sequence))
        else {
            return;
        };
        self.recall(sequence, &message);
        if why == Leaving::Expired && entry.reports_expiry && !self.expires_as_failed(queue, &entry)
        {
            return self.expire_with_report(step, queue, sequence, &message);
        }
        let mut plan = Plan::alone(Some(message));
        self.plan_leaving(step, (queue, sequence), row, why, &mut plan);
        self.carry_out(step, plan);
    }

    fn waiting_to_leave(&self, queue: ObjectId, sequence: Sequence) -> Option<Entry> {
        self.entry(queue, sequence)
            .filter(|entry| entry.state == State::Fetching)
    }

    fn plan_leaving(
        &mut self,
        step: &mut Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        row: Box<MessageRow>,
        why: Leaving,
        plan: &mut Plan,
    ) {
        let was_held = self.is_held(queue, sequence);
        match why {
            Leaving::Expired => self.plan_expired(step, queue, sequence, row, plan),
            Leaving::Failed(failed) => {
                self.plan_failed(step, queue, sequence, row, failed, plan);
            }
            Leaving::Attended => self.plan_attended(step, (queue, sequence), row, plan),
            Leaving::TakenBack => self.plan_taken_back(step, (queue, sequence), row, plan),
            Leaving::Rerouted => self.plan_reroute(step, (queue, sequence), &row, plan),
        }
        let others = self
            .queues
            .get(&queue)
            .is_some_and(|q| !q.poison.is_empty());
        if was_held && !self.is_held(queue, sequence) && others {
            // They may go where this one went.
            self.retry_poison_at(step.now);
        }
    }

    /// Whether a message stays that is to leave, since no queue takes it.
    pub(crate) fn is_held(&self, queue: ObjectId, sequence: Sequence) -> bool {
        let q = self.queues.get(&queue);
        q.is_some_and(|q| q.poison.contains_key(&sequence))
    }

    /// Plans that a message stays and is passed over, until its move is tried again (invariant B3). The account says so once, and why it
    /// is to leave is stored in the same write set.
    pub(crate) fn plan_hold(
        &mut self,
        step: &Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        failed: Failed,
        why: ReasonCode,
        plan: &mut Plan,
    ) {
        self.hide(queue, sequence, State::Poison);
        self.retry_poison_at(step.now.saturating_add(POISON_RETRY_INTERVAL));
        self.supervise(queue);
        let who = self.myself();
        let Some(q) = self.queue(queue) else { return };
        let Some(entry) = q.change(sequence, |entry| {
            entry.journaled_count = entry.backout_count;
        }) else {
            return;
        };
        let (cause_hash, rejection) = (failed.cause_hash(), failed.rejection(true));
        let held = Held {
            failed,
            is_reported: true,
            is_accounted: true,
        };
        let before = q.poison.insert(sequence, held);
        let is_known = before.as_ref().is_some_and(|before| before.is_reported);
        if !is_known && q.poison.len() <= HELD_REPORTED_MAX {
            plan.stuck.push((queue, sequence, why));
        }
        let name = q.name.clone();
        if !is_known && why == ReasonCode::ROUTE_LOOP {
            self.note_loop(queue);
        }
        if before.is_some_and(|before| before.is_accounted) {
            return;
        }
        if entry.is_persistent() {
            plan.changes.push(Change::SetDeliveryCount {
                queue,
                sequence,
                delivery: DeliveryCount {
                    rejection: Some(rejection),
                    ..DeliveryCount::of(entry.backout_count)
                },
            });
        }
        plan.notes.push(Note {
            message_id: entry.message_id,
            to: Some(name.to_string()),
            from: name,
            reason: AccountReason::Held(why),
            who,
            cause_hash,
            durable: entry.is_persistent(),
            detail: Detail::default(),
        });
    }

    /// A message that failed for the last time before a restart had not left its queue yet.
    pub(crate) fn hold_recovered(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        failed: Failed,
        is_accounted: bool,
    ) {
        self.hide(queue, sequence, State::Poison);
        self.supervise(queue);
        self.retry_poison_at(Timestamp::ZERO);
        if let Some(q) = self.queue(queue) {
            let held = Held {
                failed,
                is_reported: false,
                is_accounted,
            };
            q.poison.insert(sequence, held);
        }
    }

    fn retry_poison_at(&mut self, due: Timestamp) {
        self.poison_retry = Some(self.poison_retry.map_or(due, |at| at.min(due)));
    }

    /// Tries again to move what no queue took, and frees what is poison no more: of each queue a page, and the next one at once if one
    /// of it left.
    pub(crate) fn retry_poison(&mut self, step: &mut Step<'_>) {
        self.poison_retry = None;
        let mut apart = Vec::new();
        let holding: Vec<ObjectId> = self
            .queues
            .iter()
            .filter(|(_, q)| !q.poison.is_empty() && q.definition.is_some())
            .map(|(id, _)| *id)
            .collect();
        for queue in holding {
            for (sequence, failed) in self.next_held(queue) {
                let Some(entry) = self.entry(queue, sequence) else {
                    continue;
                };
                if entry.state != State::Poison || failed.reason() == ReasonCode::QUEUE_FAULTED {
                    // It is being read, or could not be; or it waits for an operator.
                    continue;
                }
                let is_over = failed.reason() == BACKOUT_THRESHOLD_REACHED
                    && !self.is_poisoned(queue, &entry);
                if is_over {
                    self.show(queue, sequence, Position::ZERO);
                    self.retry_poison_at(step.now);
                    continue;
                }
                apart.push(Apart {
                    queue,
                    sequence,
                    row: None,
                    why: failed.leaving(),
                });
            }
        }
        self.leave_apart(step, apart);
    }

    /// The next messages of a queue whose move is to be tried again, and why they are to leave.
    fn next_held(&mut self, queue: ObjectId) -> Vec<(Sequence, Failed)> {
        let Some(q) = self.queues.get_mut(&queue) else {
            return Vec::new();
        };
        let behind = q.poison.range((Excluded(q.poison_tried), Unbounded));
        let mut page: Vec<(Sequence, Failed)> = behind
            .take(SELECTION_ROWS_MAX)
            .map(|(sequence, held)| (*sequence, held.failed.clone()))
            .collect();
        if page.is_empty() {
            let first = q.poison.iter().take(SELECTION_ROWS_MAX);
            page = first.map(|(s, held)| (*s, held.failed.clone())).collect();
        }
        q.poison_tried = page
            .last()
            .map_or(Sequence::ZERO, |(sequence, _)| *sequence);
        page
    }

    /// Says of messages that they could not be moved.
    pub(crate) fn report_held(
        &self,
        step: &mut Step<'_>,
        stuck: Vec<(ObjectId, Sequence, ReasonCode)>,
        position: Position,
    ) {
        for (queue, sequence, reason) in stuck {
            if let Some(q) = self.queues.get(&queue)
                && let (Some(entry), Some(held)) = (q.entry(sequence), q.poison.get(&sequence))
            {
                let event = Event::MessageHeld {
                    queue: q.name.clone(),
                    sequence,
                    message_id: entry.message_id,
                    failed: held.failed.reason(),
                    reason,
                };
                step.report(entry.position.max(position), event);
            }
        }
    }
}
