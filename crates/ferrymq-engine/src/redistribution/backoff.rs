//! Backs off the announcements of consumers that stop reading before their messages arrive.
//!
//! A *visit* is a run of gets with one filter, without a pause of [`MOVE_REST`]. It is *wasted* if it attracts a message that moves on
//! unconsumed. Such visits on two members could take the message from each other for ever. So after `n` wasted visits, the next `n` are not
//! announced, and a consumer elsewhere finds the message where it has left it.
//!
//! A skipped visit that outlasts the wasted ones may be a listener, so it is announced late. Consuming a message ends the backoff.

use std::time::Duration;

use ferrymq_selector::QueuedFields;
use ferrymq_types::{ObjectId, Sequence, Timestamp};

use super::filters::Filters;
use super::sharing::is_within;
use crate::api::{ConsumerFilter, Get, State};
use crate::limits::{BACKOFF_DELAY, BACKOFFS_MAX, MOVE_REST};
use crate::work::{BTreeMap, BTreeSet};

/// The filters of consumers that have left which an arrival may evaluate, on average.
const FILTERS_PER_ARRIVAL: usize = 16;

/// The visits of the consumers that have one filter.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Backoff {
    visit: Visit,
    began: Timestamp,
    /// As of the last review.
    length: Duration,
    /// When a get last began or ended.
    asked: Option<Timestamp>,
    /// The first message that was got under syncpoint. The visit lasts until it is consumed or comes back.
    taken: Option<Sequence>,
    /// The length of the visit when it got its first message, which may have come back.
    took_after: Option<Duration>,
    /// The application has certainly seen a taken message, so it was working and no longer asking.
    has_failed: bool,
    /// The first message that an announced visit has attracted.
    attracted: Option<Sequence>,
    /// The latest inquiry has had no answer.
    has_open_inquiry: bool,
    /// The wasted visits that were announced from their start.
    wasted: u32,
    skips_left: u32,
    /// The length from which a skipped visit is announced.
    delay: Duration,
    /// When the previous visit last asked, if it consumed nothing.
    previous: Option<Timestamp>,
    /// The longest pause between such visits during a drain.
    longest_pause: Duration,
}

/// The state of the current visit.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Visit {
    #[default]
    Announced,
    Skipped,
    /// It was skipped, and is announced because it has outlasted the delay.
    Late,
    /// A message was consumed. It is announced too.
    Served,
}

/// The moves of one queue, as sequence numbers here.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Traffic {
    /// The newest message from another member.
    arrived: Sequence,
    /// The newest message up to that one that has moved on.
    moved_on: Sequence,
    /// The next arrivals that are not compared with the consumers that have left, because those are many.
    unchecked: usize,
}

impl Backoff {
    /// A get begins. It joins the visit of other consumers that wait.
    pub(super) fn note_get(&mut self, traffic: Traffic, others_wait: bool, now: Timestamp) {
        let asked = self.asked.replace(now);
        if is_within(asked, MOVE_REST, now) || others_wait || self.taken.is_some() {
            return;
        }
        self.previous = asked.filter(|_| self.visit != Visit::Served);
        if self
            .attracted
            .take_if(|it| *it <= traffic.moved_on)
            .is_some()
        {
            self.back_off();
        }
        (self.began, self.length) = (now, Duration::ZERO);
        (self.took_after, self.has_failed) = (None, false);
        (self.visit, self.skips_left) = match self.skips_left.checked_sub(1) {
            Some(left) => (Visit::Skipped, left),
            None => (Visit::Announced, 0),
        };
    }

    /// The visit that has ended was wasted.
    fn back_off(&mut self) {
        let was_prompt = self.visit == Visit::Announced;
        // A listener that fails on its first message stays for as long as any delay, so it must not prolong that.
        if was_prompt || self.took_after.is_none() {
            let length = self.took_after.filter(|_| self.has_failed);
            let outlasting =
                BACKOFF_DELAY.saturating_add(length.unwrap_or(self.length).saturating_mul(2));
            self.delay = self.delay.max(outlasting.min(self.next_delay_max()));
        }
        if was_prompt {
            self.wasted = self.wasted.saturating_add(1);
            self.skips_left = self.wasted;
        }
    }

    pub(super) const fn note_miss(&mut self, now: Timestamp) {
        self.asked = Some(now);
    }

    /// A get takes a message. Under syncpoint, it may come back before the application has seen it.
    pub(super) fn note_got(&mut self, get: &Get, message: Sequence, now: Timestamp) {
        self.asked = Some(now);
        if get.syncpoint.is_none() {
            return self.reset();
        }
        self.taken.get_or_insert(message);
        self.took_after.get_or_insert(now.since(self.began));
    }

    /// A message that matches the filter has arrived.
    pub(super) fn note_arrival(
        &mut self,
        (sequence, message): (Sequence, &QueuedFields<'_>),
        now: Timestamp,
    ) {
        // The visit might have missed a newer message on a single queue manager too.
        let put_time = message.descriptor().put_time;
        let is_newer = self.began < put_time && put_time <= now;
        if matches!(self.visit, Visit::Announced | Visit::Late) && !is_newer {
            self.attracted.get_or_insert(sequence);
        }
    }

    /// Follows the taken message and the length of the visit. Returns whether a waiting get needs further reviews for that.
    pub(super) fn review(
        &mut self,
        backoffs: &Backoffs,
        state_of: impl FnOnce(Sequence) -> Option<State>,
        is_waiting: bool,
        now: Timestamp,
    ) -> bool {
        // The clock may have gone back.
        self.began = self.began.min(now);
        let idle_since = self.asked.filter(|_| !is_waiting && self.taken.is_none());
        self.length = self.length.max(idle_since.unwrap_or(now).since(self.began));
        if let Some(message) = self.taken {
            self.has_failed |= backoffs.failed.iter().any(|it| it.contains(&message));
            match state_of(message) {
                Some(State::Available) => self.taken = None,
                Some(state) if state.is_held() => {}
                Some(_) | None => self.reset(),
            }
        }
        if self.is_skipped() && self.length >= self.delay {
            self.visit = Visit::Late;
        }
        is_waiting
            && self.wasted > 0
            && self.visit != Visit::Late
            && self.length < self.next_delay_max()
    }

    /// The delay grows in steps, because a single long visit may have missed its message by chance.
    fn next_delay_max(&self) -> Duration {
        self.delay.saturating_mul(4).max(BACKOFF_DELAY)
    }

    pub(super) fn is_skipped(&self) -> bool {
        self.visit == Visit::Skipped
    }

    /// Returns whether a held get may ask now. An inquiry attracts messages too, so it is skipped if the last one was abandoned.
    pub(super) fn begin_inquiry(&mut self) -> bool {
        !(std::mem::replace(&mut self.has_open_inquiry, true) && self.is_skipped())
    }

    pub(super) const fn note_answer(&mut self) {
        self.has_open_inquiry = false;
    }

    /// Whether the visit has had no message, and is so young that the other members may not have heard of it.
    pub(super) fn is_young_and_empty(&self, now: Timestamp) -> bool {
        self.visit != Visit::Served
            && self.took_after.is_none()
            && now.since(self.began) < MOVE_REST
    }

    /// Notes the pause before this visit, if the previous one was during the drain and consumed nothing.
    pub(super) fn measure_pause(&mut self, drain_start: Timestamp) {
        let previous = self.previous.filter(|it| *it >= drain_start);
        self.longest_pause = previous.map_or(Duration::ZERO, |it| {
            self.longest_pause.max(self.began.since(it))
        });
    }

    /// Whether another visit is due: within twice the longest pause.
    pub(super) fn may_return(&self, now: Timestamp) -> bool {
        is_within(self.asked, self.longest_pause.saturating_mul(2), now)
    }

    /// Whether a pause has been measured.
    pub(super) const fn is_scheduled(&self) -> bool {
        !self.longest_pause.is_zero()
    }

    fn reset(&mut self) {
        *self = Self {
            visit: Visit::Served,
            asked: self.asked,
            ..Self::default()
        };
    }
}

/// The backoffs of consumers that have left, and the moves that all backoffs depend on.
#[derive(Debug, Default)]
pub(super) struct Backoffs {
    /// The newer generation first. When it is full, the older one is forgotten.
    absent: [Generation; 2],
    traffic: BTreeMap<ObjectId, Traffic>,
    /// The messages that an application has seen and backed out: since the last review ended, and during it.
    failed: [BTreeSet<Sequence>; 2],
}

#[derive(Debug, Default)]
struct Generation {
    by_queue: BTreeMap<ObjectId, Filters<Backoff>>,
    len: usize,
}

impl Generation {
    fn take(&mut self, queue: ObjectId, filter: &ConsumerFilter) -> Option<Backoff> {
        let filters = self.by_queue.get_mut(&queue)?;
        let backoff = *filters.get(filter)?;
        filters.remove(filter);
        if filters.is_empty() {
            self.by_queue.remove(&queue);
        }
        self.len = self.len.saturating_sub(1);
        Some(backoff)
    }
}

impl Backoffs {
    pub(super) fn take(&mut self, queue: ObjectId, filter: &ConsumerFilter) -> Backoff {
        let found = self.absent.iter_mut().find_map(|it| it.take(queue, filter));
        found.unwrap_or_default()
    }

    pub(super) fn keep(&mut self, queue: ObjectId, filter: &ConsumerFilter, backoff: Backoff) {
        if backoff.visit == Visit::Served || backoff.taken.is_some() {
            return;
        }
        if let Some(traffic) = self.traffic.get_mut(&queue) {
            traffic.unchecked = 0;
        }
        let [newer, older] = &mut self.absent;
        if newer.len >= BACKOFFS_MAX {
            *older = std::mem::take(newer);
        }
        newer.len = newer.len.saturating_add(1);
        newer
            .by_queue
            .entry(queue)
            .or_default()
            .get_or_insert_with(filter, || backoff);
    }

    pub(super) fn traffic(&self, queue: ObjectId) -> Traffic {
        self.traffic.get(&queue).copied().unwrap_or_default()
    }

    /// Unless a message `is_expected` by an announced consumer, one that has left may have attracted it.
    pub(super) fn note_arrival(
        &mut self,
        queue: ObjectId,
        (sequence, message): (Sequence, &QueuedFields<'_>),
        is_expected: bool,
        now: Timestamp,
    ) {
        let traffic = self.traffic.entry(queue).or_default();
        traffic.arrived = sequence;
        traffic.unchecked = traffic.unchecked.saturating_sub(1);
        if !is_expected && traffic.unchecked == 0 {
            for filters in self
                .absent
                .iter_mut()
                .filter_map(|it| it.by_queue.get_mut(&queue))
            {
                let evaluated = filters
                    .update_matching(message, |_, it| it.note_arrival((sequence, message), now));
                traffic.unchecked = traffic
                    .unchecked
                    .saturating_add(evaluated / FILTERS_PER_ARRIVAL);
            }
        }
    }

    pub(super) fn note_departure(&mut self, queue: ObjectId, message: Sequence) {
        if let Some(traffic) = self.traffic.get_mut(&queue)
            && message <= traffic.arrived
        {
            traffic.moved_on = traffic.moved_on.max(message);
        }
    }

    pub(super) fn note_failure(&mut self, message: Sequence) {
        let [newer, _] = &mut self.failed;
        newer.insert(message);
    }

    pub(super) fn end_review(&mut self) {
        let [newer, older] = &mut self.failed;
        *older = std::mem::take(newer);
    }

    pub(super) fn forget(&mut self, queue: ObjectId) {
        self.traffic.remove(&queue);
    }
}
