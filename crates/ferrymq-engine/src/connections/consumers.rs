//! What each consumer has settled. The messages that it still holds are counted from the units of work when somebody asks.

use std::time::Duration;

use ferrymq_types::{ObjectId, Timestamp};

use super::Connections;
use crate::api::{ConnectionId, ConsumerStatus, HandleId};

/// A rate covers one or two of these periods.
const RATE_PERIOD: Duration = Duration::from_secs(10);

/// A consumer that has settled nothing for this long has no rate. If it has no handle either, it is no longer listed.
const IDLE_AFTER: Duration = Duration::from_mins(1);

/// The queues for which a connection's gets by name are counted. The one that was used first is forgotten first.
const NAMED_QUEUES_MAX: usize = 16;

/// Who got a message, and when.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Taker {
    pub(crate) connection: ConnectionId,
    /// `None` for a get by name.
    pub(crate) handle: Option<HandleId>,
    pub(crate) since: Timestamp,
}

/// The counters of one consumer.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Consumption {
    committed: u64,
    backouts: u64,
    last_get: Option<Timestamp>,
    last_settled: Timestamp,
    /// The starts of the previous and the present period, each with `committed` at that time.
    periods: [(Timestamp, u64); 2],
}

impl Consumption {
    fn settle(&mut self, got: Timestamp, now: Timestamp, is_committed: bool) {
        let [_, present] = self.periods;
        if self.is_idle(now) {
            self.periods = [(got, self.committed); 2];
        } else if now.since(present.0) >= RATE_PERIOD {
            self.periods = [present, (now, self.committed)];
        }
        let count = if is_committed {
            &mut self.committed
        } else {
            &mut self.backouts
        };
        *count = count.saturating_add(1);
        (self.last_get, self.last_settled) = (self.last_get.max(Some(got)), now);
    }

    pub(crate) fn is_idle(&self, now: Timestamp) -> bool {
        self.last_get.is_none() || now.since(self.last_settled) >= IDLE_AFTER
    }

    /// Adds the counters to a status that may have the unsettled messages already.
    pub(crate) fn add_to(&self, status: &mut ConsumerStatus, now: Timestamp) {
        let [(start, before), _] = self.periods;
        let recent = u128::from(self.committed.saturating_sub(before));
        let millis = now.since(start).as_millis().max(1_000);
        let rate = recent.saturating_mul(60_000).checked_div(millis);
        let rate = rate.filter(|_| !self.is_idle(now)).unwrap_or(0);
        status.per_minute = u64::try_from(rate).unwrap_or(u64::MAX);
        (status.committed, status.backouts) = (self.committed, self.backouts);
        status.last_get = status.last_get.max(self.last_get);
    }
}

impl Connections {
    /// Counts a committed get, or a failed delivery.
    pub(crate) fn count_settled(
        &mut self,
        taker: Taker,
        queue: ObjectId,
        now: Timestamp,
        is_committed: bool,
    ) {
        if let Some(counters) = self.consumption(taker, queue) {
            counters.settle(taker.since, now, is_committed);
        }
    }

    /// `None` if the handle or the connection has ended.
    fn consumption(&mut self, taker: Taker, queue: ObjectId) -> Option<&mut Consumption> {
        if let Some(handle) = taker.handle {
            let open = self.handles.get_mut(&(taker.connection, handle))?;
            return Some(&mut open.consumption);
        }
        self.applications.get(&taker.connection)?;
        let queues = self.named_gets.entry(taker.connection).or_default();
        if queues.iter().all(|(id, _)| *id != queue) {
            queues.drain(..queues.len().saturating_sub(NAMED_QUEUES_MAX - 1));
            queues.push((queue, Consumption::default()));
        }
        let found = queues.iter_mut().find(|(id, _)| *id == queue);
        found.map(|(_, counters)| counters)
    }
}
