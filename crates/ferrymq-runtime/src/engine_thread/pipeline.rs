//! When a replicated queue manager submits its next batch.

use std::time::Duration;

use tokio::time::Instant;

/// A batch ends at this size, unless one write set is larger: no replica can checkpoint in the middle of a batch.
pub(super) const BATCH_BYTES: u64 = 1024 * 1024;

/// With this many batches uncommitted, the next one gathers: that is the group commit.
const BATCHES_BEFORE_GATHERING: usize = 2;

/// A batch gathers for this long at most, so that it does not wait for a long round trip before it makes its own.
const GATHER_MAX: Duration = Duration::from_millis(10);

const BATCHES_MAX: usize = 64;

/// The uncommitted batches.
#[derive(Debug)]
pub(super) struct Pipeline {
    batches: usize,
    submitted_at: Instant,
    progress_at: Instant,
}

impl Pipeline {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            batches: 0,
            submitted_at: now,
            progress_at: now,
        }
    }

    /// Whether a batch goes now, if write sets of `bytes` wait.
    pub(super) fn takes(&self, bytes: u64, now: Instant) -> bool {
        self.batches < BATCHES_BEFORE_GATHERING
            || (self.gathers_until()).is_some_and(|end| end <= now || bytes >= BATCH_BYTES)
    }

    /// `None` if the next batch must wait for a commit.
    pub(super) fn gathers_until(&self) -> Option<Instant> {
        (self.batches < BATCHES_MAX).then(|| self.submitted_at + GATHER_MAX)
    }

    pub(super) const fn submitted(&mut self, now: Instant) {
        if self.batches == 0 {
            self.progress_at = now;
        }
        self.batches += 1;
        self.submitted_at = now;
    }

    pub(super) const fn committed(&mut self, now: Instant) {
        self.batches -= 1;
        self.progress_at = now;
    }

    /// Since when the next commit has been awaited; `None` if all batches are committed.
    pub(super) fn waiting_since(&self) -> Option<Instant> {
        (self.batches > 0).then_some(self.progress_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regression_a_batch_that_is_full_or_has_gathered_does_not_wait_for_a_round_trip() {
        let start = Instant::now();
        let mut pipeline = Pipeline::new(start);
        let mut submit_all = |bytes, now| {
            std::iter::from_fn(|| pipeline.takes(bytes, now).then(|| pipeline.submitted(now)))
                .count()
        };
        assert_eq!(submit_all(100, start), 2);
        assert_eq!(submit_all(100, start + GATHER_MAX), 1);
        assert_eq!(submit_all(BATCH_BYTES, start + GATHER_MAX), BATCHES_MAX - 3);
        assert_eq!(pipeline.gathers_until(), None);
        assert_eq!(pipeline.waiting_since(), Some(start));
    }
}
