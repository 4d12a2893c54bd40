//! A common phase for the periodic work of all replicas of a process. Waking a thread costs more than most of that work.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::Instant;

static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

/// The next multiple of `period` since a fixed moment: at most `period` from now, and the same for all callers.
#[must_use]
pub fn next_beat(period: Duration) -> Instant {
    let origin = *ORIGIN;
    beat_after(origin, Instant::now(), period)
}

fn beat_after(origin: Instant, now: Instant, period: Duration) -> Instant {
    let into_period = now.duration_since(origin).as_nanos() % period.as_nanos().max(1);
    now + period - Duration::from_nanos(u64::try_from(into_period).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_moments_of_a_period_have_the_same_next_beat() {
        let origin = Instant::now();
        let at = |millis| origin + Duration::from_millis(millis);
        let beats = [200, 201, 299, 300].map(|now| beat_after(origin, at(now), at(100) - origin));
        assert_eq!(beats, [300, 300, 300, 400].map(at));
    }
}
