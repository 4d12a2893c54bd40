//! Exponential backoff with jitter, so that clients that lose a node together do not return together.

use std::time::Duration;

const DELAY_FIRST: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct Backoff {
    next: Duration,
    max: Duration,
}

impl Backoff {
    pub(super) fn up_to(max: Duration) -> Self {
        Self {
            next: DELAY_FIRST,
            max,
        }
    }

    /// A random delay between half and all of a limit that doubles each time.
    fn delay(&mut self) -> Duration {
        let delay = self.next.mul_f64(rand::random_range(0.5..1.0));
        self.next = self.max.min(self.next * 2);
        delay
    }

    pub(super) async fn wait(&mut self) {
        tokio::time::sleep(self.delay()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_limit_and_vary() {
        let mut backoff = Backoff::up_to(Duration::from_millis(500));
        for limit in [100, 200, 400, 500, 500] {
            assert!((limit / 2..=limit).contains(&backoff.delay().as_millis()));
        }
        let first = backoff.delay();
        assert!((0..10).any(|_| backoff.delay() != first));
    }
}
