//! Returns freed memory to the operating system.
//!
//! The allocator keeps a heap for each thread, and only that thread can empty it. Doing so slows a busy thread down, so the threads are
//! asked only while the node is idle or near its limit.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Once, OnceLock, mpsc};
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use tokio::runtime::Handle;

/// How often the threads are asked near the limit, and otherwise.
const NEAR_LIMIT_INTERVAL: Duration = Duration::from_secs(1);
const ROUND_INTERVAL: Duration = Duration::from_secs(5);

/// A node is idle if it used less processor time than this in a [`ROUND_INTERVAL`]. Elapsed time would call a starved node busy.
const IDLE_WORK_MAX: Duration = Duration::from_millis(750);

/// The longest time that the network threads wait for the next one to wake.
const WAKE_WAIT_MAX: Duration = Duration::from_millis(50);

/// From this percentage of the limit on, memory that is free but not returned could stop puts.
const NEAR_LIMIT_PERCENT: u64 = super::REFUSE_PERCENT - 10;

/// From this percentage on, a busy node asks its threads too, so that freed memory raises no alert.
const BUSY_PERCENT_MIN: u64 = 45;

/// Once a node has used this percentage of its limit, it takes no more huge pages.
const HUGE_PAGES_PERCENT_MAX: u64 = 33;

static TRIM_PROCESS: OnceLock<fn()> = OnceLock::new();
static TRIM_THREAD: OnceLock<fn()> = OnceLock::new();

/// How often the threads have been asked.
static ROUND: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static ROUND_DONE: Cell<u64> = const { Cell::new(0) };
}

/// Sets the function that makes the process's allocator return freed memory. A node calls it while it nears its memory limit.
pub fn set_memory_trim(trim: fn()) {
    TRIM_PROCESS.get_or_init(|| trim);
}

/// Sets the function that returns the freed memory of the calling thread. A node calls it on its threads while it is idle or nears its
/// memory limit. With it, a node also turns off the process's transparent huge pages once it has used a third of the limit.
pub fn set_thread_memory_trim(trim: fn()) {
    TRIM_THREAD.get_or_init(|| trim);
}

/// A thread outside the runtime that allocates messages calls this regularly.
pub(crate) fn trim_thread_if_asked() {
    let round = ROUND.load(Relaxed);
    if ROUND_DONE.replace(round) != round
        && let Some(trim) = TRIM_THREAD.get()
    {
        trim();
    }
}

/// Decides when memory is returned.
#[derive(Debug)]
pub(super) struct Trimmer {
    period_start: Instant,
    /// The processor time of the process until then.
    worked: Duration,
}

impl Trimmer {
    pub(super) fn new() -> Self {
        Self {
            period_start: Instant::now(),
            worked: Duration::ZERO,
        }
    }

    /// `percent` of the limit is in use.
    pub(super) async fn review(&mut self, percent: u64) {
        if TRIM_THREAD.get().is_some() {
            if percent >= HUGE_PAGES_PERCENT_MAX {
                static STOPPED: Once = Once::new();
                STOPPED.call_once(super::system::stop_huge_pages);
            }
            if self.is_round_due(percent) {
                ROUND.fetch_add(1, Relaxed);
                let round = || {
                    on_each_worker(&Handle::current(), WAKE_WAIT_MAX, trim_thread_if_asked);
                    trim_thread_if_asked();
                };
                drop(tokio::task::spawn_blocking(round).await);
            }
        }
        if percent >= NEAR_LIMIT_PERCENT
            && let Some(trim) = TRIM_PROCESS.get()
        {
            drop(tokio::task::spawn_blocking(*trim).await);
        }
    }

    fn is_round_due(&mut self, percent: u64) -> bool {
        let interval = if percent >= NEAR_LIMIT_PERCENT {
            NEAR_LIMIT_INTERVAL
        } else {
            ROUND_INTERVAL
        };
        if self.period_start.elapsed() < interval {
            return false;
        }
        let worked = super::system::processor_time();
        let is_idle = worked.saturating_sub(self.worked) < IDLE_WORK_MAX;
        (self.period_start, self.worked) = (Instant::now(), worked);
        is_idle || percent >= BUSY_PERCENT_MIN
    }
}

/// Runs `work` on each worker, until one needs more than `wait_max` to wake. Tokio cannot address a worker, and wakes the one that slept last. Each task
/// therefore blocks its worker until the last task has begun.
fn on_each_worker(runtime: &Handle, wait_max: Duration, work: impl Fn() + Clone + Send + 'static) {
    let gate = Arc::new(RwLock::new(()));
    let _closed = gate.write();
    for remaining in (0..runtime.metrics().num_workers()).rev() {
        let (gate, work) = (gate.clone(), work.clone());
        let (begin, begun) = mpsc::channel();
        runtime.spawn(async move {
            if begin.send(()).is_ok() && remaining > 0 {
                drop(gate.read());
            }
            work();
        });
        if begun.recv_timeout(wait_max).is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use tokio::runtime::Builder;

    use super::*;

    #[test]
    fn regression_every_sleeping_network_thread_is_reached() {
        let runtime = Builder::new_multi_thread()
            .worker_threads(16)
            .build()
            .unwrap();
        let (sender, threads) = mpsc::channel();
        let report = move || sender.send(std::thread::current().id()).unwrap();
        on_each_worker(runtime.handle(), Duration::from_secs(60), report);
        assert_eq!(threads.iter().collect::<HashSet<_>>().len(), 16);
    }

    #[test]
    fn inv_l2_a_stalled_network_thread_does_not_hold_the_others() {
        let runtime = Builder::new_multi_thread()
            .worker_threads(2)
            .build()
            .unwrap();
        let (_resume, stall) = mpsc::channel::<()>();
        runtime.spawn(async move { stall.recv() });
        let (sender, done) = mpsc::channel();
        on_each_worker(runtime.handle(), WAKE_WAIT_MAX, move || {
            sender.send(()).unwrap()
        });
        assert_ne!(done.iter().count(), 0);
    }
}
