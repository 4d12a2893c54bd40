//! Drives the refiling of queues whose definition has changed, and has their readers follow it.

use super::Engine;
use crate::api::Step;
use crate::handlers::moves::move_handler;
use crate::redistribution::Scan;

const READERS_PER_STEP: usize = 200;

impl Engine {
    /// Whether the next tick refiles messages after a change of `MSGDLVSQ`, `ORDERKEY` or the use of their queue. Its gets may wait
    /// for that.
    #[must_use]
    pub fn is_refiling(&self) -> bool {
        self.queues.is_refiling()
    }

    pub(super) fn continue_refiling(&mut self, step: &mut Step<'_>) {
        if let Some(queue) = self.queues.continue_refiling() {
            // These passes may have missed messages.
            self.dead_letters.rescan(queue);
            move_handler!(self).reroute_all(step);
        }
    }

    /// Restarts the searches whose places are out of date, and lets a page of the readers look again.
    pub(super) fn follow_refiling(&mut self, step: &mut Step<'_>) {
        while let Some(queue) = self.queues.next_reordered() {
            self.redistribution.update_scan(queue, Scan::start_over);
        }
        let mut room = READERS_PER_STEP;
        while room > 0
            && let Some((queue, first)) = self.queues.next_unwoken()
        {
            let mut readers = self.requests.of_queue_from(queue, first);
            let page = Vec::from_iter(readers.by_ref().take(room));
            if let Some(next) = readers.next() {
                self.queues.wake_readers_from(queue, next);
            }
            drop(readers);
            room = room.saturating_sub(page.len().max(1));
            for id in page {
                if self.requests.may_look_again(id)
                    && let Some(pending) = self.requests.resume(&mut self.queues, id)
                {
                    self.go_on(step, id, pending);
                }
            }
        }
        self.serve(step);
    }
}
