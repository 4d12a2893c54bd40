//! What happened to the queues during this step: messages that became available, arrivals, and triggers to check.
//!
//! The engine takes these facts before the step ends, and passes them to waiting requests, triggers and events.

use ferrymq_types::{ObjectId, Priority, Sequence, UnitOfWorkId};

use super::performance::Watched;
use super::trigger::Cause;
use super::waiters::Waiters;
use super::{QueueState, Queues};
use crate::api::RequestId;
use crate::bodies::Bodies;
use crate::entry::Key;
use crate::work::{BTreeSet, counted};

/// A message that became available.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Woken {
    pub(crate) queue: ObjectId,
    pub(crate) key: Key,
    /// Whether nothing else was available on the queue.
    pub(crate) first: bool,
    /// Its priority.
    pub(crate) priority: Priority,
    /// Whether it may trigger a channel.
    pub(crate) triggers: bool,
    /// It was available already, and is now the next of its key. That concerns only gets.
    pub(crate) is_offer: bool,
}

/// A message that came to a queue with a trigger.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Arrival {
    pub(crate) queue: ObjectId,
    pub(crate) sequence: Sequence,
    /// Messages that counted before it.
    pub(crate) before: u64,
    /// The unit of work that it was put in.
    pub(crate) unit: Option<UnitOfWorkId>,
}

impl Queues {
    pub(crate) fn next_woken(&mut self) -> Option<Woken> {
        let woken = self.woken.pop_front()?;
        self.woken_taken = self.woken_taken.saturating_add(1);
        Some(woken)
    }

    pub(crate) fn discard_woken(&mut self) {
        while self.next_woken().is_some() {}
    }

    /// After a stop there is nobody to serve. The next run checks the triggers.
    pub(crate) fn discard_facts(&mut self) {
        self.discard_woken();
        self.arrivals.clear();
        self.trigger_checks.clear();
        self.browse_again.clear();
    }

    /// Drops the offers of this queue that come next.
    pub(crate) fn discard_offers(&mut self, queue: ObjectId) {
        while self
            .woken
            .front()
            .is_some_and(|it| it.is_offer && it.queue == queue)
        {
            self.next_woken();
        }
    }

    /// How many [`Woken`] there have been since the start.
    pub(crate) fn woken_count(&self) -> usize {
        self.woken_taken.saturating_add(self.woken.len())
    }

    /// Those after the first `count` that the engine has not taken yet.
    pub(crate) fn woken_since(&self, count: usize) -> impl Iterator<Item = &Woken> {
        counted(self.woken.range(count.saturating_sub(self.woken_taken)..))
    }

    pub(crate) fn next_trigger_check(&mut self) -> Option<(ObjectId, Cause)> {
        self.trigger_checks.pop_first()
    }

    pub(crate) fn next_to_browse_again(&mut self) -> Option<ObjectId> {
        self.browse_again.pop_first()
    }

    pub(crate) fn arrival_count(&self) -> usize {
        self.arrivals.len()
    }

    pub(crate) fn discard_arrivals_after(&mut self, count: usize) {
        self.arrivals.truncate(count);
    }

    /// Whether arrivals or performance observations wait to be handled.
    pub(crate) fn has_traffic_facts(&self) -> bool {
        !self.arrivals.is_empty() || !self.watched.is_empty()
    }

    /// Whether trigger checks or released queues wait to be handled.
    pub(crate) fn has_queue_facts(&self) -> bool {
        !self.trigger_checks.is_empty() || !self.released.is_empty()
    }

    pub(crate) fn take_arrivals(&mut self) -> Vec<Arrival> {
        std::mem::take(&mut self.arrivals)
    }

    pub(crate) fn take_watched(&mut self) -> Vec<(ObjectId, Watched)> {
        std::mem::take(&mut self.watched)
    }

    /// The queues whose waiting gets must look again. Their browsers follow.
    pub(crate) fn take_released(&mut self) -> BTreeSet<ObjectId> {
        self.browse_again.extend(&self.released);
        std::mem::take(&mut self.released)
    }

    /// The latest put has a delivery delay, so it triggers nothing yet.
    pub(crate) fn discard_arrival(&mut self, sequence: Sequence) {
        self.arrivals.pop_if(|arrival| arrival.sequence == sequence);
    }

    /// The next browse, in order of arrival, that waits for a message like this one; none if it is not available any more.
    pub(crate) fn next_browser(
        &self,
        bodies: &Bodies,
        woken: Woken,
        last: Option<u64>,
    ) -> Option<(u64, RequestId)> {
        let q = self.by_id.get(&woken.queue)?;
        q.next_of(bodies, &q.browsers, woken.key, last)
    }

    pub(crate) fn is_available(&self, woken: Woken) -> bool {
        self.by_id
            .get(&woken.queue)
            .is_some_and(|q| q.available(woken.key).is_some())
    }

    /// The next get, in order of arrival, that waits for a message like this one; none if it is not available any more.
    pub(crate) fn next_waiter(
        &self,
        bodies: &Bodies,
        woken: Woken,
        last: Option<u64>,
    ) -> Option<(u64, RequestId)> {
        let q = self.by_id.get(&woken.queue)?;
        if q.waiters.is_empty() || (!q.waiters.has_gets_by_id() && q.is_blocked(woken.key)) {
            return None;
        }
        q.next_of(bodies, &q.waiters, woken.key, last)
    }

    /// Something may have made the trigger of a queue due: it is looked at before the step ends.
    pub(crate) fn check_trigger(&mut self, queue: ObjectId, cause: Cause) {
        if self.by_id.get(&queue).is_some_and(|q| q.trigger.is_some()) {
            self.trigger_checks.insert((queue, cause));
        }
    }

    /// The message that came last was put in this unit of work.
    pub(crate) fn arrived_in(&mut self, unit: UnitOfWorkId, sequence: Sequence) {
        if let Some(arrival) = self.arrivals.last_mut()
            && arrival.sequence == sequence
        {
            arrival.unit = Some(unit);
        }
    }
}

impl QueueState {
    /// The next of those who wait, in order of arrival, that may want the message at this place; none if it cannot be had.
    fn next_of(
        &self,
        bodies: &Bodies,
        waiters: &Waiters,
        key: Key,
        last: Option<u64>,
    ) -> Option<(u64, RequestId)> {
        if waiters.is_empty() {
            return None;
        }
        let entry = self.available(key)?;
        let complete = entry.group.is_none_or(|member| self.is_complete(&member));
        let next = waiters.next(&entry, complete, last);
        if !waiters.has_selected() {
            return next;
        }
        let message = bodies.get(key.sequence).map(|message| &**message);
        let unit = self.keys.as_ref().and_then(|keys| keys.reserved_for(key));
        let selected = waiters.next_selected(&entry, message, unit, last);
        next.into_iter().chain(selected).min()
    }
}
