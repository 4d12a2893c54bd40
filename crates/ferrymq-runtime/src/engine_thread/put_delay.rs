//! Slows puts while the journal fills up or the spill files fall behind, so that they seldom have to stop.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The longest delay, in milliseconds: just before puts stop.
const DELAY_MAX_MS: f64 = 50.0;

/// The journal slows smaller puts in proportion: they are not what fills it.
const FULL_DELAY_BYTES: u64 = 128 * 1024;

/// Written by the engine's thread. The setters take 0 or less for no delay, and 1 or more for the longest.
#[derive(Debug, Default)]
pub(super) struct PutDelay {
    journal_ms: AtomicU64,
    spill_ms: AtomicU64,
}

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "between 0 and the longest delay"
)]
fn millis(slowdown: f64) -> u64 {
    (slowdown.clamp(0.0, 1.0) * DELAY_MAX_MS) as u64
}

impl PutDelay {
    pub(super) fn set_journal(&self, slowdown: f64) {
        self.journal_ms.store(millis(slowdown), Relaxed);
    }

    pub(super) fn set_spill(&self, slowdown: f64) {
        self.spill_ms.store(millis(slowdown), Relaxed);
    }

    /// How long puts of `bytes` wait before they reserve their room.
    pub(super) fn of(&self, bytes: u64) -> Option<Duration> {
        let journal =
            self.journal_ms.load(Relaxed) * bytes.min(FULL_DELAY_BYTES) / FULL_DELAY_BYTES;
        let millis = journal.max(self.spill_ms.load(Relaxed));
        (millis > 0).then(|| Duration::from_millis(millis))
    }
}
