//! A histogram of the times that writes take to become durable.

use std::time::Duration;

/// The inclusive upper bounds of the buckets, in microseconds. One more bucket takes the rest.
const BOUNDS: [u32; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 2_500_000, 5_000_000, 10_000_000,
];

/// Durations, counted in buckets from 0.1 ms to 10 s.
#[derive(Debug, Clone, Copy, Default)]
pub struct Latencies {
    counts: [u64; BOUNDS.len() + 1],
    sum: Duration,
}

impl Latencies {
    /// Counts one duration.
    pub fn record(&mut self, took: Duration) {
        let bucket = BOUNDS.partition_point(|bound| Duration::from_micros((*bound).into()) < took);
        if let Some(count) = self.counts.get_mut(bucket) {
            *count = count.saturating_add(1);
        }
        self.sum = self.sum.saturating_add(took);
    }

    /// The upper bound of each bucket in seconds, and the count of that bucket alone. The last bound is infinite.
    pub fn buckets(&self) -> impl Iterator<Item = (f64, u64)> {
        let bounds = BOUNDS.into_iter().map(|bound| f64::from(bound) / 1e6);
        bounds.chain([f64::INFINITY]).zip(self.counts)
    }

    /// All durations added up.
    #[must_use]
    pub const fn sum(&self) -> Duration {
        self.sum
    }
}
