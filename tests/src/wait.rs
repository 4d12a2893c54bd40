//! Waits for a state. The time limit only ends a test that has failed.

use std::fmt::Display;
use std::time::{Duration, Instant};

use ferrymq_launcher::PATIENCE;

const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// An observation often costs a process or a TLS handshake, so a long wait makes few.
fn pause(start: Instant) -> Duration {
    (start.elapsed() / 4).clamp(PAUSE_MIN, PAUSE_MAX)
}

/// Repeats `observe` until it succeeds. At the time limit, returns its last error.
pub(crate) async fn poll<T, E>(mut observe: impl AsyncFnMut() -> Result<T, E>) -> Result<T, E> {
    let start = Instant::now();
    loop {
        match Box::pin(observe()).await {
            Err(_) if start.elapsed() < PATIENCE => {}
            result => return result,
        }
        tokio::time::sleep(pause(start)).await;
    }
}

/// Waits until `observe` succeeds. At the time limit, its last error fails the test.
pub async fn eventually<T>(observe: impl AsyncFnMut() -> Result<T, String>) -> T {
    in_time(poll(observe).await)
}

/// As [`eventually`], for a condition. `wanted` describes it.
pub async fn until(wanted: &str, mut condition: impl AsyncFnMut() -> bool) {
    eventually(async || require(condition().await, wanted)).await;
}

/// As [`eventually`], for a test without a runtime.
#[track_caller]
pub fn block_until<T>(mut observe: impl FnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        match observe() {
            Err(_) if start.elapsed() < PATIENCE => std::thread::sleep(pause(start)),
            result => return in_time(result),
        }
    }
}

/// Turns a condition into the result of an observation.
///
/// # Errors
/// `state`, if the condition is false.
pub fn require(condition: bool, state: impl Display) -> Result<(), String> {
    condition.then_some(()).ok_or_else(|| state.to_string())
}

#[track_caller]
fn in_time<T>(last: Result<T, String>) -> T {
    match last {
        Ok(value) => value,
        Err(state) => panic!("timed out after {PATIENCE:?}: {state}"),
    }
}
