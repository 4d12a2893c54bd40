//! Runs openraft on the simulated scheduler. Tokio's channels need no runtime, so they stay.

use std::time::Duration;

use openraft::AsyncRuntime;
use openraft::impls::TokioRuntime;
use rand::SeedableRng as _;
use rand::rngs::Xoshiro256PlusPlus;

use super::time::{self, Instant, Sleep, Timeout};
use super::{scheduler, task};

#[derive(Debug)]
pub struct RaftRuntime;

impl openraft::Instant for Instant {
    fn now() -> Self {
        Self::now()
    }

    fn checked_add(&self, time: Duration) -> Option<Self> {
        self.0.checked_add(time).map(Self)
    }

    fn checked_sub(&self, time: Duration) -> Option<Self> {
        self.0.checked_sub(time).map(Self)
    }
}

impl AsyncRuntime for RaftRuntime {
    type JoinError = task::JoinError;
    type JoinHandle<T: openraft::OptionalSend + 'static> = task::JoinHandle<T>;
    type Sleep = Sleep;
    type Instant = Instant;
    type TimeoutError = time::Elapsed;
    type Timeout<R, F: Future<Output = R> + openraft::OptionalSend> = Timeout<F>;
    type ThreadLocalRng = Xoshiro256PlusPlus;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = <TokioRuntime as AsyncRuntime>::Watch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: openraft::OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<F: Future<Output: Send> + Send + 'static>(future: F) -> task::JoinHandle<F::Output> {
        task::spawn(future)
    }

    fn sleep(time: Duration) -> Sleep {
        time::sleep(time)
    }

    fn sleep_until(deadline: Instant) -> Sleep {
        time::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + Send>(time: Duration, future: F) -> Timeout<F> {
        time::timeout(time, future)
    }

    fn timeout_at<R, F: Future<Output = R> + Send>(deadline: Instant, future: F) -> Timeout<F> {
        time::timeout_at(deadline, future)
    }

    /// A panic ends the whole run instead.
    fn is_panic(_: &task::JoinError) -> bool {
        false
    }

    fn thread_rng() -> Xoshiro256PlusPlus {
        Xoshiro256PlusPlus::seed_from_u64(scheduler::random(0..u64::MAX))
    }

    fn new(_threads: usize) -> Self {
        Self
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, _: F) -> T {
        unreachable!("only the test suites of openraft start a runtime")
    }
}
