//! Tells a client that is finishing its work on a draining member from one that needs more messages to finish.

use std::time::{Duration, Instant};

/// After so long without less work, a client is taken to wait for more messages.
const STALL_MAX: Duration = Duration::from_secs(30);

/// A longer pause between two checks means that the member was resumed meanwhile.
const PAUSE_MAX: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Departure {
    /// The least work that the client has had, and since when.
    least: Option<(usize, Instant)>,
    checked_at: Option<Instant>,
}

impl Departure {
    /// Takes the number of unacknowledged messages and open transactions. After a stall it is false for the rest of the drain.
    pub(super) fn progresses(&mut self, work: usize, now: Instant) -> bool {
        let last = self.checked_at.replace(now);
        if last.is_some_and(|at| now.duration_since(at) > PAUSE_MAX) {
            self.least = None;
        }
        let (least, since) = self.least.get_or_insert((work, now));
        let progresses = now.duration_since(*since) < STALL_MAX;
        if progresses && work < *least {
            (*least, *since) = (work, now);
        }
        progresses && work > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_client_progresses_and_a_stalled_one_does_not_until_the_next_drain() {
        let (mut departure, start) = (Departure::default(), Instant::now());
        let mut at = |second: usize, work| {
            departure.progresses(work, start + Duration::from_secs(second as u64))
        };
        assert!((0..=100).all(|second| at(second, 10 - second / 20)));
        assert!((101..130).all(|second| at(second, 5 + second % 2)));
        assert!(!at(130, 5) && !at(131, 1));
        assert!(at(140, 9));
        assert!(!at(141, 0), "it is quiet, so something else keeps it here");
    }
}
