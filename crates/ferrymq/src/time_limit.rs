//! When a command gives up.

use std::future::pending;
use std::time::Duration;

use ferrymq_transport::Activity;
use tokio::time::{Instant, sleep_until};

/// Time for a command unless `--timeout` says otherwise; how long a closed port is tried again at most.
pub(crate) const TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy)]
enum End {
    At(Instant),
    WithoutProgressFor(Duration),
}

/// The constructors take `None` for no limit.
#[derive(Debug, Clone)]
pub(crate) struct TimeLimit {
    end: Option<End>,
    activity: Activity,
}

impl TimeLimit {
    /// Counts from now.
    pub(crate) fn total(limit: Option<Duration>) -> Self {
        let at = limit.and_then(|limit| Instant::now().checked_add(limit));
        Self {
            end: at.map(End::At),
            activity: Activity::default(),
        }
    }

    /// Counts from the last time that data moved.
    pub(crate) fn without_progress(limit: Option<Duration>) -> Self {
        Self {
            end: limit.map(End::WithoutProgressFor),
            activity: Activity::default(),
        }
    }

    /// The progress of the command's connections.
    pub(crate) fn activity(&self) -> Activity {
        self.activity.clone()
    }

    /// `None` if the end is not known in advance.
    pub(crate) fn left(&self) -> Option<Duration> {
        match self.end? {
            End::At(at) => Some(at.saturating_duration_since(Instant::now())),
            End::WithoutProgressFor(_) => None,
        }
    }

    pub(crate) async fn reached(&self) {
        match self.end {
            Some(End::At(at)) => sleep_until(at).await,
            Some(End::WithoutProgressFor(limit)) => {
                let waiting = self.activity.timeout(limit, pending());
                waiting.await.unwrap_or(());
            }
            None => pending().await,
        }
    }
}
