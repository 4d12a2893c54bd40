//! Messages that must leave their queue, but that no other queue accepts (invariant B3).

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use ferrymq_deadletter::cause_hash;
use ferrymq_objects::LocalQueue;
use ferrymq_types::{
    MessageDescriptor, ObjectId, Position, ReasonCode, Rejection, Sequence, Timestamp,
};

use super::Queues;
use super::queue::QueueState;
use crate::api::{Event, Step};
use crate::catalog::Catalog;
use crate::entry::Entry;
use crate::limits::SELECTION_ROWS_MAX;

/// Why a message is to leave its queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Leaving {
    /// Its time has passed.
    Expired,
    /// It failed.
    Failed(Failed),
    /// It is dead, and the time has come to do something with it.
    Attended,
    /// It was sent on its way by a job that is undone. With its due time, which it keeps if it cannot be taken back.
    TakenBack(Option<Timestamp>),
    /// It waits for a channel of a cluster that is in trouble.
    Rerouted,
}

/// Why a held message is still on its queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HoldCause {
    /// Its move has not been tried since a start or an undo.
    MovePending,
    /// No queue accepted it. This has been reported.
    Refused,
    /// It stopped its queue, and waits for an operator.
    Faulted,
}

/// Why a message is to leave that no queue takes.
#[derive(Debug)]
pub(crate) struct Held {
    failed: Failed,
    cause: HoldCause,
    /// Whether the account has it.
    pub(crate) is_accounted: bool,
}

impl Held {
    pub(crate) const fn failed(&self) -> &Failed {
        &self.failed
    }

    /// Whether operators were told since the queue manager started.
    pub(crate) fn is_reported(&self) -> bool {
        self.cause == HoldCause::Refused
    }
}

/// `MQFB_EXPIRATION`: the message expired and never failed.
pub(crate) const EXPIRED: ReasonCode = ReasonCode::new(MessageDescriptor::FEEDBACK_EXPIRATION);

/// A failure, as the record of the message tells it. Many messages can share one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failed {
    pub(crate) reason: ReasonCode,
    /// What happened, in words, and what alike causes have in common.
    pub(crate) cause: Arc<str>,
    pub(crate) cause_hash: u64,
    /// Who had the message.
    pub(crate) consumer: Arc<str>,
}

impl Failed {
    pub(crate) fn new(reason: ReasonCode, cause: &str, consumer: &str) -> Self {
        Self {
            reason,
            cause: cause.into(),
            cause_hash: cause_hash(cause),
            consumer: consumer.into(),
        }
    }

    pub(crate) fn from_stored(stored: &Rejection) -> Self {
        Self::new(stored.reason, &stored.cause, &stored.consumer)
    }

    pub(crate) fn expired(reason: ReasonCode) -> Self {
        Self::new(reason, "its expiry passed", "")
    }

    /// The same failure, for which another reason counts.
    pub(crate) fn for_reason(&self, reason: ReasonCode) -> Self {
        Self {
            reason,
            ..self.clone()
        }
    }

    /// Why a message is to leave that failed so.
    pub(crate) fn leaving(self) -> Leaving {
        if self.reason == EXPIRED || self.reason == ReasonCode::EXPIRED_AFTER_FAILURE {
            Leaving::Expired
        } else {
            Leaving::Failed(self)
        }
    }

    /// What is stored of it until the message has left.
    pub(crate) fn rejection(&self, is_accounted: bool) -> Box<Rejection> {
        Box::new(Rejection {
            reason: self.reason,
            cause: self.cause.to_string(),
            consumer: self.consumer.to_string(),
            is_accounted,
        })
    }
}

impl QueueState {
    /// Whether it was deleted with its subscription or its creator, and may still have failed messages to move.
    pub(crate) const fn has_ended(&self) -> bool {
        self.last_definition.is_some()
    }

    /// The definition that applies to its failed messages, also after the queue has ended.
    pub(crate) fn failure_definition(&self) -> Option<&LocalQueue> {
        self.definition().or(self.last_definition.as_deref())
    }

    /// Whether a held message needs an operator. A queue that is still faulted has its own alert.
    pub(super) fn needs_held_alert(&self) -> bool {
        self.poison.values().any(|held| match held.cause {
            HoldCause::MovePending => false,
            HoldCause::Refused => true,
            HoldCause::Faulted => !self.is_faulted(),
        })
    }
}

impl Queues {
    /// Whether temporary queues may take `copies` of a new persistent message: 2031 if its dead letter could never be stored, and 2192
    /// if no room can be reserved for that.
    pub(crate) fn check_storable(
        &self,
        catalog: &Catalog,
        length: u64,
        copies: u64,
    ) -> Result<(), ReasonCode> {
        let bytes = length
            .saturating_mul(copies)
            .saturating_add(self.spent_reserve);
        if !catalog.puts_allowed()
            && self.demoted_bytes.saturating_add(bytes) > crate::limits::UNRESERVED_BYTES_MAX
        {
            return Err(ReasonCode::STORAGE_MEDIUM_FULL);
        }
        catalog.check_storable(length)
    }

    /// A demoted message is stored without room. It still counts, or further sends and failures would use up the disk.
    pub(crate) const fn spend_reserve(&mut self, bytes: u64) {
        self.spent_reserve = self.spent_reserve.saturating_add(bytes);
    }

    pub(crate) const fn renew_reserve(&mut self) {
        self.spent_reserve = 0;
    }

    /// Why a message is to leave, if it stays since no queue takes it.
    pub(crate) fn held(&self, queue: ObjectId, sequence: Sequence) -> Option<&Failed> {
        Some(&self.by_id.get(&queue)?.poison.get(&sequence)?.failed)
    }

    pub(crate) fn is_held(&self, queue: ObjectId, sequence: Sequence) -> bool {
        self.held(queue, sequence).is_some()
    }

    /// The next messages of a queue whose move is to be tried again, and why they are to leave.
    pub(crate) fn next_held(&mut self, queue: ObjectId) -> Vec<(Sequence, Failed)> {
        let Some(q) = self.by_id.get_mut(&queue) else {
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
            if let Some(q) = self.by_id.get(&queue)
                && let (Some(entry), Some(held)) = (q.entry(sequence), q.poison.get(&sequence))
            {
                let event = Event::MessageHeld {
                    queue: q.name.clone(),
                    sequence,
                    message_id: entry.message_id,
                    failed: held.failed.reason,
                    reason,
                };
                step.report(entry.position.max(position), event);
            }
        }
    }

    /// Begins a pass over the queues that have held messages.
    pub(crate) fn begin_retrying_held(&mut self) {
        self.holding_from = self.holding.first().copied();
    }

    pub(crate) const fn is_retrying_held(&self) -> bool {
        self.holding_from.is_some()
    }

    /// The next served or ended queues of that pass, until they have a page of held messages.
    pub(crate) fn next_holding(&mut self) -> Vec<ObjectId> {
        let (mut page, mut room) = (Vec::new(), SELECTION_ROWS_MAX);
        while room > 0
            && let Some(id) = self.holding_from
        {
            self.holding_from = self
                .holding
                .range((Excluded(id), Unbounded))
                .next()
                .copied();
            let q = self.by_id.get(&id).filter(|q| !q.poison.is_empty());
            room = room.saturating_sub(q.map_or(1, |q| q.poison.len()));
            match q {
                Some(q) => page.extend(q.failure_definition().map(|_| id)),
                None => {
                    self.holding.remove(&id);
                }
            }
        }
        page
    }

    /// Records why a message is held; the caller reports and journals it. Returns its queue, the message and its earlier record.
    pub(crate) fn hold(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        failed: Failed,
    ) -> Option<(&mut QueueState, Entry, Option<Held>)> {
        let q = self.by_id.get_mut(&queue)?;
        let entry = q.change(sequence, |entry| {
            entry.journaled_count = entry.backout_count
        })?;
        let held = Held {
            failed,
            cause: HoldCause::Refused,
            is_accounted: true,
        };
        let before = q.poison.insert(sequence, held);
        self.holding.insert(queue);
        Some((q, entry, before))
    }

    /// Records why a message is held, without reporting it yet.
    pub(crate) fn hold_recovered(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        failed: Failed,
        is_accounted: bool,
    ) {
        if let Some(q) = self.get_mut(queue) {
            let cause = if failed.reason == ReasonCode::QUEUE_FAULTED {
                HoldCause::Faulted
            } else {
                HoldCause::MovePending
            };
            let held = Held {
                failed,
                cause,
                is_accounted,
            };
            q.poison.insert(sequence, held);
            self.holding.insert(queue);
        }
    }
}
