//! Runs the components' timers in a fixed order, and moves their deadlines when the wall clock steps.

use ferrymq_types::{Sequence, Timestamp};

use super::Engine;
use crate::api::Step;
use crate::handlers::availability::availability_handler;
use crate::handlers::backout::backout_handler;
use crate::handlers::delivery::delivery_handler;
use crate::handlers::moves::move_handler;
use crate::handlers::queries::query_handler;
use crate::handlers::queue_admin::queue_admin_handler;
use crate::handlers::redrive::redrive_handler;
use crate::handlers::subscriptions::subscription_handler;

impl Engine {
    /// When [`crate::Input::Ticked`] is wanted next; `None` is never, until another step.
    #[must_use]
    pub fn next_tick(&self) -> Option<Timestamp> {
        [
            self.journal.next_tick(),
            self.bodies.next_tick(),
            self.queues.next_tick(),
            self.queues.next_channel_start(),
            (self.routes.reroute_due()).filter(|_| !self.requests.is_reading_to_reroute()),
            self.transactions.next_tick(&self.catalog),
            self.topics.next_end(),
            self.jobs.due(),
            self.dead_letters.next_tick(),
            self.requests.next_tick(),
            self.queries.are_running().then_some(Timestamp::ZERO),
            self.is_adopting_definitions().then_some(Timestamp::ZERO),
            self.redistribution.next_tick(),
            self.forwarding.next_tick(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Whether the messages of a cleared or deleted queue are still being removed. Each tick removes a page of them.
    #[must_use]
    pub fn is_purging(&self) -> bool {
        self.queues.has_purges()
    }

    /// Whether a purge runs, or messages expire faster than the scans remove them.
    #[must_use]
    pub fn removes_in_bulk(&self) -> bool {
        self.is_purging() || self.queues.is_expiry_behind()
    }

    /// While paused, purges neither ask for ticks nor use them. This lets a runtime keep them to the pace of its store.
    pub const fn pause_purges(&mut self, is_paused: bool) {
        self.queues.pause_purges(is_paused);
    }

    /// Whether gets, browses or listings are part of the way through, and continue with the next tick.
    #[must_use]
    pub fn has_paused_walks(&self) -> bool {
        self.requests.has_paused() || self.queries.are_running()
    }

    pub(super) fn tick(&mut self, step: &mut Step<'_>) {
        // First, because the facts of a step name messages by their places.
        delivery_handler!(self).continue_refiling(step);
        if self.is_adopting_definitions() {
            self.adopt(step, None);
        }
        queue_admin_handler!(self).continue_purges(step);
        move_handler!(self).scan_expiry(step);
        availability_handler!(self).redeliver(step);
        // A dead letter's retention is that of another queue, which may still have its old policy.
        if !self.is_adopting_definitions() {
            redrive_handler!(self).attend(step);
        }
        redrive_handler!(self).run_jobs(step);
        self.dead_letters
            .look_at_queues(&self.catalog, &self.queues, step);
        self.transactions
            .write_notes(&mut self.journal, &mut self.queues, step);
        if self.queues.is_retrying_held() {
            move_handler!(self).retry_poison_page(step);
        } else if self.dead_letters.is_poison_retry_due(step.now) {
            move_handler!(self).retry_poison(step);
        }
        backout_handler!(self).end_idle_units(step);
        subscription_handler!(self).expire_subscriptions(step);
        self.queues.lapse_marks(step.now);
        self.queues.start_overdue_channels(&self.catalog, step);
        delivery_handler!(self).tick_keys(step);
        delivery_handler!(self).go_on_walking(step);
        query_handler!(self).continue_queries(step);
        move_handler!(self).reroute(step);
        delivery_handler!(self).end_waits(step);
        self.journal.forget_outcomes(step);
        self.bodies.retry_spill(step);
    }

    /// The clock has stepped by `millis` to `now`. Moves message expiry, redelivery delays and waits by as much, and keeps outcomes
    /// for their full time. Returns the highest sequence of a message whose expiry moved: stored rows still have the old time.
    pub fn clock_stepped(&mut self, now: Timestamp, millis: i64) -> Option<Sequence> {
        let shift =
            |at: Timestamp| Timestamp::from_millis(at.as_millis().saturating_add_signed(millis));
        self.journal.restart_retention(now);
        self.topics.restart_promises(&self.catalog, now);
        self.requests.shift_waits(shift);
        self.queues.shift_deadlines(&mut self.bodies, shift)
    }

    /// A clock that stepped back must not stop what is done every so often.
    pub(super) fn clamp(&mut self, now: Timestamp) {
        self.journal.clamp(now);
        self.queues.clamp(now);
        self.queues.clamp_channel_starts(now);
        self.transactions.clamp(&self.catalog, now);
        self.dead_letters.clamp(now);
        self.routes.clamp(now);
    }
}
