//! When a connection last moved data, for timers that must not take a slow transfer for a failure.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout};

tokio::task_local! {
    static WATCHER: Activity;
}

/// The progress of a connection's calls in both directions, parts of a message included. Pings do not count. Clones share it.
#[derive(Debug, Clone)]
pub struct Activity(Arc<Mutex<Instant>>);

impl Default for Activity {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Instant::now())))
    }
}

impl Activity {
    pub(crate) fn of_new_connection() -> Self {
        WATCHER.try_with(Self::clone).unwrap_or_default()
    }

    pub(crate) fn record(&self, now: Instant) {
        *self.0.lock() = now;
    }

    /// Follows the connections that `opening` opens, for a caller that gets only their gRPC channel.
    pub async fn watch<T>(self, opening: impl Future<Output = T>) -> T {
        WATCHER.scope(self, opening).await
    }

    /// When data last moved.
    #[must_use]
    pub fn last_progress(&self) -> Instant {
        *self.0.lock()
    }

    /// Waits for `future` for `limit`, and longer while data moves.
    ///
    /// # Errors
    /// If no data has moved for `limit`.
    pub async fn timeout<T>(
        &self,
        limit: Duration,
        future: impl Future<Output = T>,
    ) -> Result<T, Elapsed> {
        let (mut future, mut left) = (pin!(future), limit);
        loop {
            let elapsed = match timeout(left, &mut future).await {
                Ok(value) => return Ok(value),
                Err(elapsed) => elapsed,
            };
            left = limit.saturating_sub(self.last_progress().elapsed());
            if left.is_zero() {
                return Err(elapsed);
            }
        }
    }
}
