//! The clock of a node. It runs on the monotonic clock and follows steps of the wall clock explicitly, so that queue managers can
//! move their deadlines with each step.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use ferrymq_types::Timestamp;

/// The smallest difference from the wall clock that is followed.
const STEP_MIN: Duration = Duration::from_secs(1);

/// The sum of all steps that this process has followed, in milliseconds.
static OFFSET: AtomicI64 = AtomicI64::new(0);

/// A clock. Cheap to copy; all copies agree.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    base: Timestamp,
    started: Instant,
}

/// By how much a test sets the wall clock wrong: the seconds in `FERRYMQ_CLOCK_SHIFT_S`, and those in the file that
/// `FERRYMQ_CLOCK_SHIFT_FILE` names. Release builds ignore both.
fn test_shift_ms() -> i64 {
    static FROM_FILE: AtomicI64 = AtomicI64::new(0);

    if !cfg!(any(debug_assertions, feature = "crash-points")) {
        return 0;
    }
    let seconds = |text: String| text.trim().parse::<i64>().unwrap_or(0);
    match std::env::var_os("FERRYMQ_CLOCK_SHIFT_FILE").map(std::fs::read_to_string) {
        Some(Ok(text)) => FROM_FILE.store(seconds(text), Ordering::Relaxed),
        Some(Err(e)) if e.kind() == std::io::ErrorKind::NotFound => {
            FROM_FILE.store(0, Ordering::Relaxed)
        }
        // A test may have taken all descriptors.
        Some(Err(_)) | None => {}
    }
    let fixed = std::env::var("FERRYMQ_CLOCK_SHIFT_S").map_or(0, seconds);
    fixed
        .saturating_add(FROM_FILE.load(Ordering::Relaxed))
        .saturating_mul(1000)
}

/// The time of the operating system.
pub fn wall() -> Timestamp {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    shifted(Timestamp::ZERO.saturating_add(since), test_shift_ms())
}

/// `at`, moved by a signed number of milliseconds.
pub(crate) fn shifted(at: Timestamp, millis: i64) -> Timestamp {
    Timestamp::from_millis(at.as_millis().saturating_add_signed(millis))
}

impl Clock {
    /// Starts from the wall clock.
    #[must_use]
    pub fn start() -> Self {
        Self {
            base: shifted(wall(), Self::offset().saturating_neg()),
            started: Instant::now(),
        }
    }

    /// Now.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        self.now_with(Self::offset())
    }

    /// The sum of the steps so far, in milliseconds.
    pub fn offset() -> i64 {
        OFFSET.load(Ordering::Acquire)
    }

    /// Now, for a reader that has followed the steps up to `offset`.
    pub(crate) fn now_with(&self, offset: i64) -> Timestamp {
        shifted(self.base.saturating_add(self.started.elapsed()), offset)
    }

    /// Steps to the wall clock if that has stepped.
    pub fn follow_wall(&self) {
        // Read on both sides, so that a pause of the process is not taken for a step.
        let (before, wall, after) = (self.now_with(0), wall(), self.now_with(0));
        let offset = wall
            .as_millis()
            .wrapping_sub(after.as_millis())
            .cast_signed();
        let step = Duration::from_millis(offset.abs_diff(Self::offset()));
        if step >= STEP_MIN && after.since(before) < STEP_MIN / 10 {
            OFFSET.store(offset, Ordering::Release);
        }
    }

    /// The moment of `at` for a timer; at once if it has passed.
    #[must_use]
    pub fn instant(&self, at: Timestamp) -> tokio::time::Instant {
        timer(self.now(), at)
    }
}

/// The moment of `at` on the monotonic clock, if it is `now`.
pub fn timer(now: Timestamp, at: Timestamp) -> tokio::time::Instant {
    // A timer further away than a year is as good as none, and keeps the arithmetic in range.
    const FAR: Duration = Duration::from_secs(365 * 24 * 3600);
    tokio::time::Instant::now() + at.since(now).min(FAR)
}
