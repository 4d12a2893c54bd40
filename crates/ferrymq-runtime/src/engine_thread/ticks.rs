//! When the engine gets its ticks.

use ferrymq_engine::Input;
use tokio::time::Instant;

use super::EngineThread;

impl EngineThread {
    /// When the engine wants to be woken.
    pub(super) fn tick_due(&mut self) -> Option<Instant> {
        let at = self.parts.engine.next_tick()?;
        Some(crate::clock::timer(self.parts.clock.now(), at))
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
