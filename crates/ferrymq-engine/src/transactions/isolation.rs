//! Poison isolation: a failure ends a message's life on its queue only if no other message can have caused it.
//!
//! A message that fails in a batch, that was prefetched, or that was in flight at a crash is a *suspect* once it has one attempt left. A
//! suspect is delivered alone: its unit of work holds nothing else from that queue. Earlier attempts count as usual, so batches run at
//! full speed and, with a threshold of 2 or more, a poison message is normally delivered exactly that often.
//!
//! Suspects are kept in memory. After a restart, every message with one attempt left that was delivered before is one.

use ferrymq_types::{CorrelationId, DeliveryCount, ObjectId, Sequence, Timestamp, UnitOfWorkId};

use super::Transactions;
use super::unit::{LockedMessage, UnitOfWork};
use crate::api::{ConnectionId, Get, Source, State};
use crate::catalog::Catalog;
use crate::entry::Entry;
use crate::queues::Queues;
use crate::work::BTreeMap;

/// Failures that do not count for a suspect that was delivered alone, when there is still another explanation. Bounded, so that a poison
/// message leaves whatever its consumers do.
const PARDONS_MAX: u8 = 2;

/// The stored mark of a message that was delivered and has no failure yet: with a threshold of 1 the count cannot show that.
pub(crate) const DELIVERED_MARK: DeliveryCount = DeliveryCount {
    count: 0,
    due: Some(Timestamp::ZERO),
    rejection: None,
};

/// What is known about the deliveries of a unit of work.
#[derive(Debug, Default)]
pub(crate) struct Deliveries {
    /// They were pushed to a consumer, which may not have looked at them.
    prefetched: bool,
    /// No report will prove that the application had one of them, so none loses its last attempt here.
    unproven: bool,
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
pub(crate) enum Seen {
    No,
    /// It was in the buffer of a JMS client, which compares the count with its own redelivery limit. So this counts only once, to
    /// mark the message as redelivered.
    Buffered,
    Perhaps,
    Yes,
}

/// The circumstances of one backout.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Evidence {
    /// Only one message, or one group, can have caused it.
    single: bool,
    /// The unit of work never got another message.
    only_delivery: bool,
    /// The queue manager stops, or nothing can prove that the application had a message.
    spares_last_attempt: bool,
}

impl UnitOfWork {
    pub(crate) fn seen(&self, locked: &LockedMessage) -> Seen {
        let Deliveries {
            prefetched,
            unproven,
            closed,
            end,
            ..
        } = self.deliveries;
        let report_may_be_lost = matches!(end, End::Disconnected { .. }) && !closed;
        // A message that kills its listener is the first delivery of each new consumer, and its count must go on rising.
        let may_have_killed = report_may_be_lost && self.shown.is_none() && locked.number == 1;
        let perhaps = if self.jms.is_some() && !may_have_killed {
            Seen::Buffered
        } else {
            Seen::Perhaps
        };
        match self.shown {
            Some(shown) if locked.number <= shown => Seen::Yes,
            Some(shown) if report_may_be_lost && locked.number == shown.saturating_add(1) => {
                perhaps
            }
            None if unproven => perhaps,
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

impl Transactions {
    /// Whether `get` must leave this message, because a suspect would then share its unit of work, or a prefetch would defeat strict
    /// order. A group stays together, and a get of one particular message is always served.
    pub(crate) fn breaks_isolation(
        &self,
        queues: &Queues,
        get: &Get,
        queue: ObjectId,
        sequence: Sequence,
        entry: &Entry,
    ) -> bool {
        let unit = get
            .syncpoint_of(entry)
            .and_then(|id| self.units.get_key_value(&id));
        let (Some(q), Some((id, unit))) = (queues.get(queue), unit) else {
            return false;
        };
        if unit.deliveries.unproven && q.is_strict() && !unit.gets.is_empty() {
            return true;
        }
        if q.suspects().is_empty() && unit.deliveries.isolated.is_empty() {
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
            queues
                .get(queue)
                .is_some_and(|q| q.suspects().was_pardoned(*sequence))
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
            .filter_map(|sequence| q.entry(sequence))
            .peekable();
        let holds_any = held.peek().is_some();
        // A suspect that has joined another unit of work still keeps its consumer to itself.
        let isolated = unit
            .deliveries
            .isolated
            .get(&queue)
            .filter(|sequence| q.suspects().holder(**sequence) == Some(*id))
            .and_then(|sequence| q.entry(*sequence))
            .filter(|entry| entry.state == State::Locked);
        let conflicts = isolated.is_some() || (holds_any && q.suspects().contains(sequence));
        conflicts
            && (group.is_none() || !held.chain(isolated).any(|other| group_of(&other) == group))
    }

    /// Records that `get` is about to lock a message with this many failures to a unit of work.
    pub(crate) fn note_locked(
        &mut self,
        catalog: &Catalog,
        queues: &mut Queues,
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
            queues.suspect(catalog, queue, sequence, failures);
        }
        let (Some(unit), Some(q)) = (self.units.get_mut(&id), queues.get_mut(queue)) else {
            return;
        };
        unit.deliveries.prefetched |= get.many.is_some();
        if q.suspects_mut().set_holder(sequence, id) {
            unit.deliveries.isolated.insert(queue, sequence);
            // Consumers that stopped at it can go on behind it.
            queues.wake_isolated(queue);
        }
    }

    /// Records that these units of work end together, with their connection.
    pub(crate) fn note_disconnect(&mut self, catalog: &Catalog, ids: &[UnitOfWorkId]) {
        let units = ids.iter().filter_map(|id| self.units.get(id));
        let shared = units.filter(|unit| !unit.gets.is_empty()).count() > 1;
        let end = if catalog.is_quiescing() {
            End::Stopped
        } else {
            End::Disconnected { shared }
        };
        for id in ids {
            if let Some(unit) = self.units.get_mut(id) {
                unit.deliveries.end = end;
                if unit.deliveries.unproven && unit.shown.is_some() {
                    // What was shown has left this unit of work, except for the oldest message, whose report may be lost.
                    let oldest = unit.gets.values().map(|locked| locked.number).min();
                    unit.shown = Some(oldest.unwrap_or(0).saturating_sub(1));
                }
            }
        }
    }

    /// Records that a unit of work holds the prefetch of a client that may not report what it showed.
    pub(crate) fn note_prefetch(&mut self, id: UnitOfWorkId) {
        if let Some(unit) = self.unit(id) {
            unit.deliveries.unproven = true;
        }
    }

    pub(crate) fn is_prefetch(&self, id: UnitOfWorkId) -> bool {
        self.get(id).is_some_and(|unit| unit.deliveries.unproven)
    }

    /// The client has reported every message that its application was shown.
    pub(crate) fn note_orderly_close(&mut self, connection: ConnectionId) {
        for id in self.units_of(connection) {
            if let Some(unit) = self.unit(id) {
                unit.note_orderly_close();
            }
        }
    }
}

pub(crate) fn evidence_of(queues: &Queues, unit: &UnitOfWork) -> Evidence {
    let seen = unit
        .gets
        .iter()
        .filter(|(_, locked)| unit.seen(locked) != Seen::No);
    let mut groups =
        seen.map(|(sequence, locked)| group_of(&queues.entry(locked.queue, sequence)?));
    let first = groups.next().flatten();
    let end = unit.deliveries.end;
    Evidence {
        single: end != End::Disconnected { shared: true }
            && groups.all(|group| group.is_some() && group == first),
        only_delivery: unit.got == 1,
        spares_last_attempt: end == End::Stopped || unit.deliveries.unproven,
    }
}

/// Whether a backout counts as a failed attempt of this message. It becomes a suspect if that is not certain.
pub(crate) fn blame(
    catalog: &Catalog,
    queues: &mut Queues,
    queue: ObjectId,
    sequence: Sequence,
    seen: Seen,
    evidence: Evidence,
) -> bool {
    if evidence.single && seen == Seen::Yes && !evidence.spares_last_attempt {
        return true;
    }
    let failures = queues
        .entry(queue, sequence)
        .map_or(0, |entry| entry.backout_count);
    if seen == Seen::Buffered && failures > 0 {
        queues.suspect(catalog, queue, sequence, failures);
        return false;
    }
    if !queues.is_last_attempt(catalog, queue, failures) {
        queues.suspect(catalog, queue, sequence, failures.saturating_add(1));
        return true;
    }
    let q = queues
        .get_mut(queue)
        .filter(|_| !evidence.spares_last_attempt);
    let Some(pardons) = q.and_then(|q| q.suspects_mut().pardon(sequence)) else {
        queues.suspect(catalog, queue, sequence, failures);
        return false;
    };
    (evidence.single && evidence.only_delivery) || pardons > PARDONS_MAX
}
