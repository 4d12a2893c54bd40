//! The traffic of queues, for `top` and the console.

use std::time::Duration;

use ferrymq_deadletter::fits;
use ferrymq_objects::SYSTEM_QUEUES_OF_APPLICATIONS;
use ferrymq_proto::admin_v1 as pb;

/// Messages per second.
#[derive(Debug, Clone, Copy, Default)]
pub struct Rates {
    /// Committed puts.
    pub put: f64,
    /// Committed gets.
    pub get: f64,
}

impl Rates {
    /// Between two samples of a queue. It is absent from the first if it is new.
    #[must_use]
    pub fn between(
        before: Option<&pb::QueueSummary>,
        now: &pb::QueueSummary,
        time: Duration,
    ) -> Self {
        let seconds = time.as_secs_f64().max(f64::EPSILON);
        let (puts, gets) = before.map_or((0, 0), |it| (it.puts, it.gets));
        // Counters restart with the queue manager.
        let rate = |now: u64, before| now.checked_sub(before).unwrap_or(now) as f64 / seconds;
        Self {
            put: rate(now.puts, puts),
            get: rate(now.gets, gets),
        }
    }
}

/// Whether the queue belongs to a subscription.
#[must_use]
pub fn is_managed(name: &str) -> bool {
    name.starts_with("SYSTEM.MANAGED.")
}

/// Whether applications' messages wait on a queue of this name.
#[must_use]
pub fn is_of_applications(name: &str) -> bool {
    !is_system(name)
        || is_managed(name)
        || SYSTEM_QUEUES_OF_APPLICATIONS
            .iter()
            .any(|it| fits(it, name))
}

/// Whether the queue manager owns the queue.
#[must_use]
pub fn is_system(name: &str) -> bool {
    name.starts_with("SYSTEM.")
}
