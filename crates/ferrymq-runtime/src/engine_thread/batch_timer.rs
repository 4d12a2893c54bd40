//! Measures how long batches of write sets take to become durable.

use std::collections::VecDeque;

use ferrymq_journal::Latencies;
use ferrymq_types::Position;
use tokio::time::Instant;

/// While a disk hangs, batches beyond this many are not measured.
const PENDING_MAX: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct BatchTimer {
    /// The last position of each batch, and its start.
    pending: VecDeque<(Position, Instant)>,
    times: Latencies,
}

impl BatchTimer {
    /// A batch that is offered again keeps its first start.
    pub(super) fn begin(&mut self, last: Position, now: Instant) {
        if self.pending.len() < PENDING_MAX
            && self.pending.back().is_none_or(|(known, _)| *known < last)
        {
            self.pending.push_back((last, now));
        }
    }

    pub(super) fn end(&mut self, durable: Position, now: Instant) {
        while let Some((_, began)) = self.pending.pop_front_if(|(last, _)| *last <= durable) {
            self.times.record(now.duration_since(began));
        }
    }

    pub(super) const fn times(&self) -> Latencies {
        self.times
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn each_batch_counts_once_from_its_first_offer_until_all_of_it_is_durable() {
        let (mut timer, start) = (BatchTimer::default(), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        for (last, ms) in [(2, 0), (2, 3), (3, 4), (5, 4)] {
            timer.begin(Position::new(last), at(ms));
        }
        timer.end(Position::new(4), at(5));
        timer.end(Position::new(5), at(20_004));
        let filled = Vec::from_iter(timer.times().buckets().filter(|(_, count)| *count > 0));
        assert_eq!(filled, [(0.001, 1), (0.005, 1), (f64::INFINITY, 1)]);
        assert_eq!(timer.times().sum(), Duration::from_millis(20_006));
    }
}
