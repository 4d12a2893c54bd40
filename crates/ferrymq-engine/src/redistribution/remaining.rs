//! The consumers that remain on a suspended member. A get that finds nothing attracts a few messages, unless its consumer is leaving or has enough.

use ferrymq_types::{ObjectId, Timestamp, UnitOfWorkId};

use super::demand::prefetch_unit;
use super::kept_queues::KeptQueues;
use super::{Redistribution, asks_for_id, is_within};
use crate::api::{ConnectionId, ConsumerFilter};
use crate::limits::{BACKLOG_STALL, LEAVE_WAIT, SUSPENDED_ROOM};
use crate::requests::PendingGet;
use crate::transactions::Transactions;
use crate::work::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Remaining {
    suspended_at: Timestamp,
    /// When each connection last said that it is about to leave.
    leaving: BTreeMap<ConnectionId, Timestamp>,
    acknowledged: BTreeMap<ConnectionId, BTreeMap<UnitOfWorkId, Acknowledged>>,
}

/// The messages that a prefetching consumer has acknowledged.
#[derive(Debug)]
struct Acknowledged {
    count: u64,
    /// When `count` last grew, or the consumer last held few messages.
    at: Timestamp,
    /// The last increase of `count`.
    batch: u64,
}

/// A consumer that asks for an id may have sent its request through another connection.
pub(super) fn awaits_reply(kept: &KeptQueues, queue: ObjectId, filter: &ConsumerFilter) -> bool {
    kept.is_reply_queue(queue) || asks_for_id(filter)
}

impl Remaining {
    pub(super) const fn note_suspension(&mut self, now: Timestamp) {
        self.suspended_at = now;
    }

    /// Whether the consumers have had the time to leave. Messages for one that leaves would only move twice, and lose their place.
    pub(super) fn have_stayed(&self, now: Timestamp) -> bool {
        !is_within(Some(self.suspended_at), LEAVE_WAIT, now)
    }

    /// Whether a get that finds nothing needs a message from another member.
    pub(super) fn is_in_need(
        &mut self,
        kept: &KeptQueues,
        transactions: &Transactions,
        get: &PendingGet,
        filter: &ConsumerFilter,
        now: Timestamp,
    ) -> bool {
        let is_leaving = is_within(self.leaving.get(&get.connection).copied(), LEAVE_WAIT, now);
        awaits_reply(kept, get.queue, filter)
            || !(is_leaving || self.has_enough(transactions, get, now))
    }

    /// Whether a get would only fill a prefetch buffer. A consumer that acknowledges nothing may need more for its batch.
    fn has_enough(
        &mut self,
        transactions: &Transactions,
        get: &PendingGet,
        now: Timestamp,
    ) -> bool {
        let Some((id, unit)) = prefetch_unit(get).and_then(|id| Some((id, transactions.get(id)?)))
        else {
            return false;
        };
        let held = unit.gets.len() as u64;
        let units = self.acknowledged.entry(get.connection).or_default();
        if !units.contains_key(&id) {
            units.retain(|id, _| transactions.is_open(*id));
        }
        let count = unit.got.saturating_sub(held);
        let with = |batch| Acknowledged {
            count,
            at: now,
            batch,
        };
        let last = units.entry(id).or_insert_with(|| with(0));
        if last.count != count {
            *last = with(count.saturating_sub(last.count));
        }
        if held < u64::from(SUSPENDED_ROOM) {
            last.at = now;
            return false;
        }
        held >= last.batch && is_within(Some(last.at), BACKLOG_STALL, now)
    }
}

impl Redistribution {
    pub(crate) fn note_leaving(&mut self, connection: ConnectionId, now: Timestamp) {
        self.remaining.leaving.insert(connection, now);
    }

    pub(crate) fn note_disconnect(&mut self, connection: ConnectionId, now: Timestamp) {
        self.remaining.leaving.remove(&connection);
        self.remaining.acknowledged.remove(&connection);
        self.held.note_disconnect(connection);
        self.end_drain_all(connection, now);
    }
}
