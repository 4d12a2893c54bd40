//! When entries were committed, so that a replica's lag can be told in seconds.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// Samples are at least this part of the oldest one's age apart, so a month's lag takes about 1,500 of them.
const PRECISION: u32 = 100;

/// Samples of the number of committed entries, oldest first.
#[derive(Debug, Default)]
pub(super) struct CommitTimes(VecDeque<(Instant, u64)>);

impl CommitTimes {
    /// Notes that the entries below `end` are committed.
    pub(super) fn record(&mut self, end: u64) {
        let is_due = |((oldest, _), (at, last)): (&(Instant, u64), &(Instant, u64))| {
            end > *last && at.elapsed() >= oldest.elapsed() / PRECISION
        };
        if self.0.front().zip(self.0.back()).is_none_or(is_due) {
            self.0.push_back((Instant::now(), end));
        }
    }

    /// Forgets the entries below `end`, which every replica has.
    pub(super) fn forget(&mut self, end: u64) {
        self.0.drain(..self.0.partition_point(|(_, it)| *it <= end));
    }

    /// For how long the entry at `index` has been known to be committed.
    pub(super) fn age_of(&self, index: u64) -> Duration {
        let sample = self.0.get(self.0.partition_point(|(_, end)| *end <= index));
        sample.map_or(Duration::ZERO, |(at, _)| at.elapsed())
    }
}
