//! How many bytes of puts may be uncommitted: enough to keep the disk and the network busy, and few enough that a further put
//! waits only briefly behind them.

use std::time::Duration;

use tokio::time::Instant;

/// This much, or two reservations of any size, may always be uncommitted. Commits of such a backlog give the base time.
const BYTES_MIN: u64 = 2 * 1024 * 1024;
const BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The backlog may add this part of the base time to a commit, and at least [`ADDED_TIME_MIN`].
const ADDED_TIME_FACTOR: f64 = 0.75;
const ADDED_TIME_MIN: Duration = Duration::from_millis(25);

/// A base time holds for this long, or for [`BASE_VALID_COMMITS`] times its value if that is longer.
const BASE_VALID_MIN: Duration = Duration::from_secs(5);
const BASE_VALID_COMMITS: u32 = 50;

/// One reservation's part of the backlog.
#[derive(Debug, Clone, Copy)]
pub(super) struct Entry {
    at: Instant,
    bytes: u64,
    had_least_backlog: bool,
    /// When it entered, with its own bytes.
    backlog: u64,
}

#[derive(Debug)]
pub(super) struct Window {
    size: u64,
    bytes: u64,
    entries: usize,
    /// The fastest commits of this round and the previous one. With two rounds, a single pause does not raise the base time.
    fastest: [Duration; 2],
    round_began: Option<Instant>,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            size: BYTES_MIN,
            bytes: 0,
            entries: 0,
            fastest: [Duration::MAX; 2],
            round_began: None,
        }
    }
}

impl Window {
    /// The backlog.
    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    const fn has_least_backlog(&self) -> bool {
        self.bytes < BYTES_MIN || self.entries < 2
    }

    pub(super) const fn is_open(&self) -> bool {
        self.has_least_backlog() || self.bytes < self.size
    }

    fn base(&self) -> Duration {
        self.fastest[0].min(self.fastest[1])
    }

    /// Holds the backlog at its least until the base time is measured again. A full window would hide that the path got faster.
    fn shrink_if_outdated(&mut self, now: Instant) {
        let valid = BASE_VALID_MIN.max(self.base().saturating_mul(BASE_VALID_COMMITS));
        if self.round_began.is_some_and(|began| now - began > valid) {
            self.size = BYTES_MIN;
        }
    }

    pub(super) fn enter(&mut self, bytes: u64, now: Instant) -> Entry {
        self.shrink_if_outdated(now);
        let had_least_backlog = self.has_least_backlog();
        self.bytes += bytes;
        self.entries += 1;
        Entry {
            at: now,
            bytes,
            had_least_backlog,
            backlog: self.bytes,
        }
    }

    /// `committed` is `None` if the entry wrote nothing.
    pub(super) fn leave(&mut self, entry: Entry, committed: Option<Instant>) {
        self.bytes -= entry.bytes;
        self.entries -= 1;
        if let Some(now) = committed {
            self.resize(entry, now);
            self.shrink_if_outdated(now);
        }
    }

    /// Over one round of commits, this scales the size by the ratio of the wanted time to the measured one, within a factor of 2.
    fn resize(&mut self, entry: Entry, now: Instant) {
        let took = (now - entry.at).max(Duration::from_micros(1));
        if entry.had_least_backlog && self.round_began <= Some(entry.at) {
            (self.fastest, self.round_began) = ([took, self.fastest[0]], Some(now));
        }
        self.fastest[0] = self.fastest[0].min(took);
        let base = self.base();
        let wanted = base + base.mul_f64(ADDED_TIME_FACTOR).max(ADDED_TIME_MIN);
        let (size, ratio) = (
            self.size as f64,
            wanted.div_duration_f64(took).clamp(0.5, 2.0),
        );
        let changed = size + size.min(entry.bytes as f64) * (ratio - 1.0);
        // A fast commit says nothing about a much larger backlog than its own.
        let proven = size.max(entry.backlog as f64 * ratio);
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "between half and twice the size"
        )]
        let size = changed.min(proven) as u64;
        self.size = size.clamp(BYTES_MIN, BYTES_MAX);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    /// A producer keeps `depth` puts of 1 MiB under way, on a path that moves 125 MiB/s. The round trip takes `before` ms for 100
    /// puts, and then `after` ms. Returns the rate in MiB/s and the slowest commit of the last 2,000, which another put would wait for.
    fn run(depth: usize, before: u64, after: u64) -> (f64, Duration) {
        let (mut window, mut under_way) = (Window::default(), VecDeque::new());
        let mut now = Instant::now();
        let (mut path_free, mut began, mut slowest) = (now, now, Duration::ZERO);
        for put in 0..3000 {
            while under_way.len() < depth && window.is_open() {
                path_free = path_free.max(now) + Duration::from_millis(8);
                let trip = Duration::from_millis(if put < 100 { before } else { after });
                under_way.push_back((window.enter(1 << 20, now), path_free + trip));
            }
            let (entry, committed) = under_way.pop_front().unwrap();
            now = now.max(committed);
            window.leave(entry, Some(now));
            slowest = slowest.max(now - entry.at);
            if put < 1000 {
                (began, slowest) = (now, Duration::ZERO);
            }
        }
        (2000.0 / (now - began).as_secs_f64(), slowest)
    }

    #[test]
    fn regression_ten_times_the_puts_under_way_at_most_double_the_wait() {
        for (depth, trip) in [(3, 2), (6, 2), (1, 50), (6, 50), (6, 700)] {
            let [few, many] = [depth, depth * 10].map(|depth| run(depth, trip, trip).1);
            assert!(many <= few * 2, "{depth} over {trip} ms: {few:?} {many:?}");
        }
    }

    #[test]
    fn the_window_follows_the_round_trip() {
        for (before, after) in [(2, 2), (50, 50), (2, 50), (2, 200), (50, 2)] {
            let (rate, slowest) = run(64, before, after);
            assert!(rate > 100.0, "{before} then {after} ms: {rate}");
            let wanted = Duration::from_millis(after * 2 + 50);
            assert!(slowest < wanted, "{before} then {after} ms: {slowest:?}");
        }
    }
}
