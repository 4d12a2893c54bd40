//! When the engine gets its ticks.

use ferrymq_engine::Input;
use tokio::time::Instant;
use tracing::debug;

use super::EngineThread;

impl EngineThread {
    /// When the engine wants to be woken.
    pub(super) fn tick_due(&mut self) -> Option<Instant> {
        let at = self.parts.engine.next_tick()?;
        Some(crate::clock::timer(self.parts.clock.now(), at))
    }

    /// Runs after each batch of requests, for half of the time that the batch took. With one page each, slow syncs would make a command time out.
    pub(super) fn continue_adoption(&mut self) {
        if self.adopting.is_empty() {
            return;
        }
        let start = Instant::now();
        let end = start + (start - self.adopted_at.take().unwrap_or(start)) / 2;
        while self.parts.engine.is_adopting_definitions() {
            self.polling.give_back_for_now();
            if Instant::now() >= end {
                self.adopted_at = Some(Instant::now());
                return;
            }
            self.step(Input::Ticked);
        }
        self.confirm_definitions();
    }

    pub(super) fn confirm_definitions(&mut self) {
        for answer in self.adopting.drain(..) {
            if answer.send(()).is_err() {
                debug!("the caller stopped waiting for the definition update");
            }
        }
    }

    /// Runs after each batch of requests, so a busy queue manager does not starve consumers with selectors.
    pub(super) fn continue_walks(&mut self) {
        if self.parts.engine.has_paused_walks() {
            // This thread will not wait for a while, so it must not be the one that polls the sockets.
            self.polling.give_back_for_now();
            self.step(Input::Ticked);
        }
    }
}
