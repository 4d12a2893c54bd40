//! Stands in for `tokio::time`.

use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

pub use real_tokio::time::MissedTickBehavior;

use super::scheduler::{self, Timer};

/// A time on the clock of one process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(pub(super) Duration);

impl Instant {
    pub fn now() -> Self {
        Self(scheduler::read_clock())
    }

    pub fn elapsed(&self) -> Duration {
        Self::now() - *self
    }

    pub fn duration_since(&self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, time: Duration) -> Self {
        Self(self.0 + time)
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;

    fn sub(self, time: Duration) -> Self {
        Self(self.0 - time)
    }
}

impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.duration_since(earlier)
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, time: Duration) {
        self.0 += time;
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, time: Duration) {
        self.0 -= time;
    }
}

#[derive(Debug)]
pub struct Sleep {
    deadline: Instant,
    timer: Option<(Timer, Waker)>,
}

impl Sleep {
    pub fn reset(mut self: Pin<&mut Self>, deadline: Instant) {
        self.deadline = deadline;
        if let Some((timer, waker)) = &mut self.timer {
            *timer = Timer::after(deadline - Instant::now(), waker.clone());
        }
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let (left, waker) = (self.deadline - Instant::now(), context.waker());
        if left.is_zero() {
            return Poll::Ready(());
        }
        if !matches!(&self.timer, Some((_, old)) if old.will_wake(waker)) {
            self.timer = Some((Timer::after(left, waker.clone()), waker.clone()));
        }
        Poll::Pending
    }
}

pub fn sleep_until(deadline: Instant) -> Sleep {
    Sleep {
        deadline,
        timer: None,
    }
}

pub fn sleep(time: Duration) -> Sleep {
    sleep_until(Instant::now() + time)
}

#[derive(Debug, thiserror::Error)]
#[error("the deadline has passed")]
pub struct Elapsed;

pub struct Timeout<F>(Pin<Box<F>>, Sleep);

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match self.0.as_mut().poll(context) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => Pin::new(&mut self.1).poll(context).map(|()| Err(Elapsed)),
        }
    }
}

pub fn timeout_at<F: Future>(deadline: Instant, future: F) -> Timeout<F> {
    Timeout(Box::pin(future), sleep_until(deadline))
}

pub fn timeout<F: Future>(time: Duration, future: F) -> Timeout<F> {
    timeout_at(Instant::now() + time, future)
}

pub struct Interval {
    next: Instant,
    period: Duration,
}

impl Interval {
    pub fn set_missed_tick_behavior(&mut self, behavior: MissedTickBehavior) {
        assert_eq!(behavior, MissedTickBehavior::Skip, "no other is simulated");
    }

    pub async fn tick(&mut self) -> Instant {
        let due = self.next;
        sleep_until(due).await;
        while self.next <= Instant::now() {
            self.next += self.period;
        }
        due
    }
}

pub fn interval_at(next: Instant, period: Duration) -> Interval {
    Interval { next, period }
}
