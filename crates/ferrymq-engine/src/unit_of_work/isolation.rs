//! Poison isolation: a failure ends a message's life on its queue only if no other message can have caused it.
//!
//! A message that fails in a batch, that was prefetched, or that was in flight at a crash is a *suspect* once it has one attempt left. A
//! suspect is delivered alone: its unit of work holds nothing else from that queue. Earlier attempts count as usual, so batches run at
//! full speed and, with a threshold of 2 or more, a poison message is normally delivered exactly that often.
//!
//! Suspects are kept in memory. After a restart, every message with one attempt left that was delivered before is one.

use std::collections::BTreeMap;

use ferrymq_types::{CorrelationId, DeliveryCount, ObjectId, Sequence, Timestamp, UnitOfWorkId};

use super::{LockedMessage, UnitOfWork};
use crate::queue::{Entry, State};
use crate::{Engine, Get, Source};

/// Failures that do not count for a suspect that was delivered alone, when there is still another explanation. Bounded, so that a poison
/// message leaves whatever its consumers do.
const PARDONS_MAX: u8 = 2;

/// The stored mark of a message that was delivered and has no failure yet: with a threshold of 1 the count cannot show that.
pub(crate) const DELIVERED_MARK: DeliveryCount = DeliveryCount {
    count: 0,
    due: Some(Timestamp::ZERO),
    rejection: None,
};

/// The suspects of one queue.
#[derive(Debug, Default)]
pub(crate) struct Suspects {
    messages: BTreeMap<Sequence, Suspect>,
    /// A consumer waits because of one.
    consumer_waits: bool,
}

#[derive(Debug, Default)]
struct Suspect {
    /// The unit of work that got it last.
    holder: Option<UnitOfWorkId>,
    pardons: u8,
}

impl Suspects {
    pub(crate) fn contains(&self, sequence: Sequence) -> bool {
        self.messages.contains_key(&sequence)
    }

    pub(crate) fn remove(&mut self, sequence: Sequence) {
        self.messages.remove(&sequence);
    }

    pub(crate) const fn note_waiting_consumer(&mut self) {
        self.consumer_waits = true;
    }
}

/// What is known about the deliveries of a unit of work.
#[derive(Debug, Default)]
pub(crate) struct Deliveries {
    /// They were pushed to a consumer, which may not have looked at them.
    prefetched: bool,
    /// The suspect that it got last from each queue.
    isolated: BTreeMap<ObjectId, Sequence>,
    /// The client closed in good order, so no report of a shown message was lost.
    closed: bool,
    end: End,
}

/// How a unit of work ends.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum End {
    #[default]
    ByItself,
    /// With its connection; `shared` if another unit of work of it had messages too.
    Disconnected { shared: bool },
    /// The queue manager stops.
    Stopped,
}

/// Whether the application had a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Seen {
    No,
    Perhaps,
    Yes,
}

/// The circumstances of one backout.
#[derive(Debug, Clone, Copy)]
pub(super) struct Evidence {
    /// Only one message, or one group, can have caused it.
    single: bool,
    /// The unit of work never got another message.
    only_delivery: bool,
    stopped: bool,
}

impl UnitOfWork {
    pub(super) fn seen(&self, locked: &LockedMessage) -> Seen {
        let Deliveries {
            prefetched,
            closed,
            end,
            ..
        } = self.deliveries;
        let report_may_be_lost = matches!(end, End::Disconnected { .. }) && !closed;
        match self.shown {
            Some(shown) if locked.number <= shown => Seen::Yes,
            Some(shown) if report_may_be_lost && locked.number == shown.saturating_add(1) => {
                Seen::Perhaps
            }
            None if !prefetched => Seen::Yes,
            None if end != End::Stopped => Seen::Perhaps,
            Some(_) | None => Seen::No,
        }
    }

    pub(crate) const fn note_orderly_close(&mut self) {
        self.deliveries.closed = true;
    }
}

fn group_of(entry: &Entry) -> Option<CorrelationId> {
    entry.group.map(|member| member.group)
}

impl Engine {
    /// Whether one more failure takes a message with this count off its queue.
    pub(crate) fn is_last_attempt(&self, queue: ObjectId, failures: u32) -> bool {
        self.threshold(queue)
            .is_some_and(|threshold| failures.saturating_add(1) >= threshold)
    }

    pub(crate) fn is_suspect(&self, queue: ObjectId, sequence: Sequence) -> bool {
        self.queues
            .get(&queue)
            .is_some_and(|q| q.suspects.contains(sequence))
    }

    /// Makes a message with this count a suspect, if it has one attempt left.
    pub(crate) fn suspect(&mut self, queue: ObjectId, sequence: Sequence, failures: u32) {
        if self.is_last_attempt(queue, failures)
            && let Some(q) = self.queues.get_mut(&queue)
        {
            q.suspects.messages.entry(sequence).or_default();
        }
    }

    /// Whether `get` must leave this message, because a suspect would then share its unit of work. A group stays together, and a get of one
    /// particular message is always served.
    pub(crate) fn breaks_isolation(
        &self,
        get: &Get,
        queue: ObjectId,
        sequence: Sequence,
        entry: &Entry,
    ) -> bool {
        let unit = get
            .syncpoint_of(entry)
            .and_then(|id| self.units.get_key_value(&id));
        let (Some(q), Some((id, unit))) = (self.queues.get(&queue), unit) else {
            return false;
        };
        if q.suspects.messages.is_empty() && unit.deliveries.isolated.is_empty() {
            return false;
        }
        if get.matching.message_id.is_some()
            || get.matching.sequence.is_some()
            || matches!(get.source, Source::UnderCursor(_))
        {
            return false;
        }
        // A transaction may need messages from several queues, so those are separated only after it failed with a suspect.
        let failed_again = |queue: ObjectId, sequence: &Sequence| {
            let suspect = self
                .queues
                .get(&queue)
                .and_then(|q| q.suspects.messages.get(sequence));
            suspect.is_some_and(|suspect| suspect.pardons > 0)
        };
        if unit
            .deliveries
            .isolated
            .iter()
            .any(|(other, held)| *other != queue && failed_again(*other, held))
            || (failed_again(queue, &sequence)
                && unit.gets.values().any(|held| held.queue != queue))
        {
            return true;
        }
        let group = group_of(entry);
        let mut held = unit
            .gets
            .keys()
            .filter_map(|sequence| q.entry(*sequence))
            .peekable();
        let holds_any = held.peek().is_some();
        // A suspect that has joined another unit of work still keeps its consumer to itself.
        let isolated = unit
            .deliveries
            .isolated
            .get(&queue)
            .filter(|sequence| {
                q.suspects
                    .messages
                    .get(sequence)
                    .is_some_and(|s| s.holder == Some(*id))
            })
            .and_then(|sequence| q.entry(*sequence))
            .filter(|entry| entry.state == State::Locked);
        let conflicts = isolated.is_some() || (holds_any && q.suspects.contains(sequence));
        conflicts
            && (group.is_none() || !held.chain(isolated).any(|other| group_of(&other) == group))
    }

    /// Records that `get` is about to lock a message with this many failures to a unit of work.
    pub(crate) fn note_locked(
        &mut self,
        get: &Get,
        id: UnitOfWorkId,
        (queue, sequence): (ObjectId, Sequence),
        failures: u32,
    ) {
        // A last attempt that begins alone stays alone, so that it counts however it ends.
        if failures > 0
            && get.many.is_none()
            && self.units.get(&id).is_some_and(|unit| unit.gets.is_empty())
        {
            self.suspect(queue, sequence, failures);
        }
        let (Some(unit), Some(q)) = (self.units.get_mut(&id), self.queues.get_mut(&queue)) else {
            return;
        };
        unit.deliveries.prefetched |= get.many.is_some();
        if let Some(suspect) = q.suspects.messages.get_mut(&sequence) {
            suspect.holder = Some(id);
            unit.deliveries.isolated.insert(queue, sequence);
            // Consumers that stopped at it can go on behind it.
            self.wake_isolated(queue);
        }
    }

    /// Lets consumers that wait because of a suspect look again at the end of the step.
    pub(crate) fn wake_isolated(&mut self, queue: ObjectId) {
        if self
            .queues
            .get_mut(&queue)
            .is_some_and(|q| std::mem::take(&mut q.suspects.consumer_waits))
        {
            self.released.insert(queue);
        }
    }

    /// Records that these units of work end together, with their connection.
    pub(super) fn note_disconnect(&mut self, ids: &[UnitOfWorkId]) {
        let units = ids.iter().filter_map(|id| self.units.get(id));
        let shared = units.filter(|unit| !unit.gets.is_empty()).count() > 1;
        let end = if self.quiescing {
            End::Stopped
        } else {
            End::Disconnected { shared }
        };
        for id in ids {
            if let Some(unit) = self.units.get_mut(id) {
                unit.deliveries.end = end;
            }
        }
    }

    pub(super) fn evidence(&self, unit: &UnitOfWork) -> Evidence {
        let seen = unit
            .gets
            .iter()
            .filter(|(_, locked)| unit.seen(locked) != Seen::No);
        let mut groups =
            seen.map(|(sequence, locked)| group_of(&self.entry(locked.queue, *sequence)?));
        let first = groups.next().flatten();
        let end = unit.deliveries.end;
        Evidence {
            single: end != End::Disconnected { shared: true }
                && groups.all(|group| group.is_some() && group == first),
            only_delivery: unit.got == 1,
            stopped: end == End::Stopped,
        }
    }

    /// Whether a backout counts as a failed attempt of this message. It becomes a suspect if that is not certain.
    pub(super) fn blame(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        seen: Seen,
        evidence: Evidence,
    ) -> bool {
        if evidence.single && seen == Seen::Yes && !evidence.stopped {
            return true;
        }
        let failures = self
            .entry(queue, sequence)
            .map_or(0, |entry| entry.backout_count);
        if !self.is_last_attempt(queue, failures) {
            self.suspect(queue, sequence, failures.saturating_add(1));
            return true;
        }
        let suspect = self
            .queues
            .get_mut(&queue)
            .and_then(|q| q.suspects.messages.get_mut(&sequence));
        let Some(suspect) = suspect.filter(|_| !evidence.stopped) else {
            self.suspect(queue, sequence, failures);
            return false;
        };
        suspect.pardons = suspect.pardons.saturating_add(1);
        (evidence.single && evidence.only_delivery) || suspect.pardons > PARDONS_MAX
    }
}
