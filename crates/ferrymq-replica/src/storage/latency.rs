//! Tells a slow or hung disk from the durations of the log's writes.

use std::time::Duration;

use ferrymq_proto::slow_disk::SlowDisk;

use crate::platform::Instant;

/// A write that takes this long, with its sync, is slow.
const SLOW: Duration = Duration::from_millis(500);
/// The disk is slow after this many slow writes in a row.
const SLOW_WRITES: u32 = 3;
/// One write that takes this long is enough.
const HUNG: Duration = Duration::from_secs(2);
/// After several slow writes in a row, the disk counts as slow until it has been fast for this long.
const RECOVERY: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct Latency {
    writing_since: Option<Instant>,
    /// The durations of the last writes, newest first.
    recent: [Duration; 8],
    slow_writes: u32,
    /// While the disk counts as slow: from when on a fast write ends that.
    slow_until: Option<Instant>,
}

impl Latency {
    pub(super) fn begin(&mut self, now: Instant) {
        self.writing_since = Some(now);
    }

    pub(super) fn end(&mut self, now: Instant) {
        let took = self.writing_since.take().map(|since| now - since);
        self.recent.rotate_right(1);
        self.recent[0] = took.unwrap_or_default();
        let Some(took) = took.filter(|took| *took >= SLOW) else {
            self.slow_writes = 0;
            self.slow_until.take_if(|until| now >= *until);
            return;
        };
        self.slow_writes = self.slow_writes.saturating_add(1);
        if self.slow_writes >= SLOW_WRITES || self.slow_until.is_some() {
            self.slow_until = Some(now + RECOVERY);
        } else if took >= HUNG {
            self.slow_until = Some(now);
        }
    }

    /// The longest of the last writes, including the one under way.
    pub(super) fn longest(&self, now: Instant) -> Duration {
        let current = self.writing_since.map(|since| now - since);
        let all = self.recent.into_iter().chain(current);
        all.max().unwrap_or_default()
    }

    /// For the operator.
    pub(super) fn problem(&self, now: Instant) -> Option<String> {
        let is_hung = self.writing_since.is_some_and(|since| now - since >= HUNG);
        if self.slow_until.is_some() {
            Some(SlowDisk::Slow.encode(SLOW))
        } else {
            is_hung.then(|| SlowDisk::Hung.encode(HUNG))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the disk counts as slow after each of the writes, which begin a second after the previous one ended.
    fn judged(millis: &[u64]) -> String {
        let (mut latency, mut now) = (Latency::default(), Instant::now());
        let judge = |millis: &u64| {
            now += Duration::from_secs(1);
            latency.begin(now);
            now += Duration::from_millis(*millis);
            latency.end(now);
            if latency.problem(now).is_some() {
                'S'
            } else {
                '.'
            }
        };
        millis.iter().map(judge).collect()
    }

    #[test]
    fn a_hiccup_passes_at_once_and_a_slow_disk_must_prove_itself() {
        assert_eq!(judged(&[600, 600, 1, 600, 600]), ".....");
        assert_eq!(judged(&[3000, 1]), "S.");
        let fast = [0; 10];
        assert_eq!(judged(&[&[3000; 2][..], &fast].concat()), "SSSSSSSSSSS.");
        assert_eq!(judged(&[&[600; 3][..], &fast].concat()), "..SSSSSSSSSS.");
    }

    #[test]
    fn a_write_that_does_not_end_is_noticed() {
        let (mut latency, now) = (Latency::default(), Instant::now());
        latency.begin(now);
        assert!(latency.problem(now + SLOW).is_none() && latency.problem(now + HUNG).is_some());
    }
}
