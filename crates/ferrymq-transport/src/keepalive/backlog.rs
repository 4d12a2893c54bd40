//! The data that a peer must read before it can answer a ping. A peer without receipts is silent meanwhile.

use std::collections::VecDeque;
use std::time::Duration;

/// The slowest link on which such a peer is never taken for dead: 64 kbit/s.
const BYTES_PER_MILLISECOND_MIN: u64 = 8;

/// A ping follows the frame that completes this many bytes, so that the time to detect a dead peer does not grow with its traffic.
const PING_SPACING_BYTES: u64 = 128 * 1024;

/// Bounds the memory for a peer that sends data but answers no pings.
const UNANSWERED_MAX: usize = 512;

#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// For each unanswered ping, the bytes between it and the one before.
    before_pings: VecDeque<u64>,
    since_ping: u64,
}

impl Backlog {
    pub(super) fn wrote(&mut self, bytes: usize, pings: usize) {
        self.since_ping = self.since_ping.saturating_add(bytes as u64);
        for _ in 0..pings {
            self.before_pings
                .push_back(std::mem::take(&mut self.since_ping));
        }
    }

    pub(super) fn answered(&mut self, pings: usize) {
        self.before_pings
            .drain(..pings.min(self.before_pings.len()));
    }

    pub(super) fn awaits_answer(&self) -> bool {
        !self.before_pings.is_empty()
    }

    pub(super) fn needs_ping(&self) -> bool {
        self.since_ping >= PING_SPACING_BYTES && self.before_pings.len() < UNANSWERED_MAX
    }

    /// How long the slowest link needs for the data before the next answer.
    pub(super) fn transfer_time(&self) -> Duration {
        let bytes = self.before_pings.front().unwrap_or(&self.since_ping);
        Duration::from_millis(bytes / BYTES_PER_MILLISECOND_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_data_before_the_next_ping_extends_the_timeout() {
        let mut backlog = Backlog::default();
        for _ in 0..100 {
            backlog.wrote(80_000, 0);
            backlog.wrote(0, usize::from(backlog.needs_ping()));
        }
        assert_eq!(backlog.transfer_time(), Duration::from_secs(20));
        backlog.answered(51);
        assert!(!backlog.awaits_answer() && backlog.transfer_time().is_zero());
    }
}
