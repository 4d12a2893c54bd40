//! When a store counts as idle, and may give disk space back.

use std::time::{Duration, Instant};

use ferrymq_types::Position;

/// A store is idle after this long with at most [`WRITE_SETS_MAX`] write sets.
const IDLE_AFTER: Duration = Duration::from_secs(20);

/// A trickle must not keep a large journal for ever.
const WRITE_SETS_MAX: u64 = 20;

#[derive(Debug)]
pub(super) struct Idle {
    after: Duration,
    /// When and at which position the quiet period began.
    since: (Instant, Position),
    next_shrink: Instant,
}

impl Idle {
    pub(super) fn new(now: Instant, position: Position) -> Self {
        Self {
            after: IDLE_AFTER,
            since: (now, position),
            next_shrink: now,
        }
    }

    pub(super) fn set_after(&mut self, after: Duration) {
        self.after = after;
    }

    /// Notes the store's position, and returns whether the store is idle.
    pub(super) fn observe(&mut self, now: Instant, position: Position) -> bool {
        if position.get().abs_diff(self.since.1.get()) > WRITE_SETS_MAX {
            self.since = (now, position);
        }
        now.duration_since(self.since.0) >= self.after
    }

    pub(super) fn may_shrink(&self, now: Instant) -> bool {
        now >= self.next_shrink
    }

    /// An attempt that achieved nothing, as during a backup, is repeated only after another idle period.
    pub(super) fn note_shrink(&mut self, now: Instant) {
        self.next_shrink = now + self.after;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trickle_is_idle_and_a_load_is_not() {
        for (write_sets_a_second, expected) in [(0, true), (1, true), (2, false), (1000, false)] {
            let start = Instant::now();
            let mut idle = Idle::new(start, Position::ZERO);
            let first = (0..100).find(|second| {
                let position = Position::new(second * write_sets_a_second);
                idle.observe(start + Duration::from_secs(*second), position)
            });
            assert_eq!(first, expected.then_some(IDLE_AFTER.as_secs()));
        }
    }
}
