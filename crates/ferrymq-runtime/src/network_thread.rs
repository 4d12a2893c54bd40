//! The runtime of a node. If it has one network thread, an engine's thread may borrow its work, and then polls the sockets itself.
//!
//! **Invariants:** at most one engine is the borrower. A borrower that stays away from the runtime, as in a stalled sync, loses it
//! within two [`WATCH_INTERVAL`]s (L2).
//!
//! Tokio gives a current-thread runtime's tasks, sockets and timers to the thread that is in [`Runtime::block_on`], and releases them
//! when that call returns.

use std::io;
use std::sync::{Arc, OnceLock};
use std::thread::{JoinHandle, ThreadId};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, RwLock};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::Notify;

/// How often the network thread checks that the borrower still polls.
const WATCH_INTERVAL: Duration = Duration::from_millis(5);

/// No engine may borrow the runtime for this long after another was busy.
const SHARED_FOR: Duration = Duration::from_millis(100);

/// An idle thread for blocking work ends after this time, which frees its heap. Periodic tasks go to these threads in turn, so a longer
/// time would keep many of them alive.
const BLOCKING_THREAD_IDLE_MAX: Duration = Duration::from_secs(2);

/// Set if the process runs in [`run_with_one_network_thread`].
static OF_PROCESS: OnceLock<Arc<Network>> = OnceLock::new();

/// Runs `main` on this thread and its tasks on one other. A busy queue manager may take over that thread's work, which makes small
/// requests faster. When `main` has ended, blocking tasks get `end_max` to finish.
///
/// # Errors
/// The operating system refuses a thread or a descriptor, or the process has called this before.
pub fn run_with_one_network_thread<F: Future>(main: F, end_max: Duration) -> io::Result<F::Output> {
    let thread = NetworkThread::start()?;
    if OF_PROCESS.set(thread.network.clone()).is_err() {
        thread.stop(end_max);
        return Err(io::Error::other("the process already has a network thread"));
    }
    let output = thread.handle.block_on(main);
    thread.stop(end_max);
    Ok(output)
}

/// Runs `main` on this thread and its tasks on `threads` others, which no queue manager takes over. When `main` has ended, blocking
/// tasks get `end_max` to finish.
///
/// # Errors
/// The operating system refuses a thread or a descriptor.
pub fn run_with_network_threads<F: Future>(
    threads: usize,
    main: F,
    end_max: Duration,
) -> io::Result<F::Output> {
    let runtime = build(Builder::new_multi_thread().worker_threads(threads.max(1)))?;
    let output = runtime.block_on(main);
    runtime.shutdown_timeout(end_max);
    Ok(output)
}

fn build(builder: &mut Builder) -> io::Result<Runtime> {
    builder
        .thread_keep_alive(BLOCKING_THREAD_IDLE_MAX)
        .enable_all()
        .build()
}

struct NetworkThread {
    network: Arc<Network>,
    handle: Handle,
    thread: JoinHandle<()>,
}

impl NetworkThread {
    fn start() -> io::Result<Self> {
        let runtime = build(&mut Builder::new_current_thread())?;
        let handle = runtime.handle().clone();
        let network = Arc::new(Network {
            runtime: RwLock::new(Some(runtime)),
            state: Mutex::default(),
            returned: Condvar::new(),
            wanted: Notify::new(),
        });
        let served = network.clone();
        let thread = std::thread::Builder::new().name("network".to_owned());
        Ok(Self {
            thread: thread.spawn(move || served.serve())?,
            network,
            handle,
        })
    }

    fn stop(self, end_max: Duration) {
        let network = &self.network;
        network.state.lock().is_stopped = true;
        network.returned.notify_one();
        network.wanted.notify_one();
        // A panic has been reported by its hook.
        drop(self.thread.join());
        // A borrower leaves the runtime at its next timer at the latest.
        let runtime = network.runtime.write().take();
        if let Some(runtime) = runtime {
            runtime.shutdown_timeout(end_max);
        }
    }
}

#[derive(Debug, Default)]
struct State {
    borrower: Option<ThreadId>,
    /// The borrower is in the runtime.
    is_polling: bool,
    /// How often a borrower has left the runtime.
    polls: u64,
    last_busy: Option<ThreadId>,
    /// Until then the runtime is not lent, because several engines are busy.
    shared_until: Option<Instant>,
    last_busy_at: Option<Instant>,
    is_stopped: bool,
}

/// What the network thread shares with engines. Each method acts for the calling thread.
#[derive(Debug)]
pub struct Network {
    runtime: RwLock<Option<Runtime>>,
    state: Mutex<State>,
    /// Ends the network thread's watch.
    returned: Condvar,
    /// Makes the network thread leave the runtime.
    wanted: Notify,
}

impl Network {
    /// `None` if the process has another kind of runtime.
    pub fn of_process() -> Option<Arc<Self>> {
        OF_PROCESS.get().cloned()
    }

    fn serve(&self) {
        loop {
            if let Some(runtime) = &*self.runtime.read() {
                runtime.block_on(self.wanted.notified());
            }
            let mut state = self.state.lock();
            while state.borrower.is_some() && !state.is_stopped {
                let polls = state.polls;
                let wait = self.returned.wait_for(&mut state, WATCH_INTERVAL);
                if wait.timed_out() && !state.is_polling && state.polls == polls {
                    state.borrower = None;
                }
            }
            if state.is_stopped {
                return;
            }
        }
    }

    /// Notes that this engine is busy. Returns whether it is the only one.
    pub(crate) fn note_busy(&self, now: Instant) -> bool {
        let engine = std::thread::current().id();
        let mut state = self.state.lock();
        let previous = state.last_busy.replace(engine);
        if let Some(at) = state.last_busy_at.replace(now)
            && previous != Some(engine)
        {
            state.shared_until = Some(at + SHARED_FOR);
        }
        state.shared_until.is_none_or(|until| until <= now)
    }

    /// Makes this engine the borrower, unless there is one.
    pub fn borrow(&self) -> bool {
        let mut state = self.state.lock();
        if state.borrower.is_some() || state.is_stopped {
            return false;
        }
        state.borrower = Some(std::thread::current().id());
        drop(state);
        self.wanted.notify_one();
        true
    }

    pub(crate) fn give_back(&self) {
        let mut state = self.state.lock();
        if state.borrower == Some(std::thread::current().id()) {
            state.borrower = None;
            self.returned.notify_one();
        }
    }

    /// Runs the node's tasks until `future` is ready. Returns the future unpolled if this engine is not the borrower.
    pub(crate) fn poll_until<F: Future>(&self, future: F) -> Result<F::Output, F> {
        let runtime = self.runtime.read();
        let mut state = self.state.lock();
        let may_poll = state.borrower == Some(std::thread::current().id()) && !state.is_stopped;
        let Some(runtime) = runtime.as_ref().filter(|_| may_poll) else {
            return Err(future);
        };
        state.is_polling = true;
        drop(state);
        let output = runtime.block_on(future);
        let mut state = self.state.lock();
        state.is_polling = false;
        state.polls = state.polls.wrapping_add(1);
        Ok(output)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const END_MAX: Duration = Duration::from_secs(60);

    /// The thread on which a task runs while this one waits for it in the runtime.
    fn polled_by(thread: &NetworkThread) -> Option<ThreadId> {
        let task = async { tokio::spawn(async { std::thread::current().id() }).await };
        thread.network.poll_until(task).ok().map(Result::unwrap)
    }

    /// Borrows until a task runs here: the network thread may still be leaving, or may have taken the runtime back.
    fn borrow(thread: &NetworkThread) {
        while polled_by(thread) != Some(std::thread::current().id()) {
            thread.network.borrow();
        }
    }

    /// Blocks outside the runtime until a task has used a timer, and returns that task's thread.
    fn stall(thread: &NetworkThread) -> ThreadId {
        let (sender, done) = std::sync::mpsc::channel();
        thread.handle.spawn(async move {
            tokio::time::sleep(Duration::from_millis(1)).await;
            sender.send(std::thread::current().id()).unwrap();
        });
        done.recv_timeout(END_MAX).unwrap()
    }

    #[test]
    fn inv_l2_a_borrower_that_stalls_loses_the_runtime() {
        let thread = NetworkThread::start().unwrap();
        for _ in 0..5 {
            borrow(&thread);
            assert_eq!(stall(&thread), thread.thread.thread().id());
            assert_eq!(polled_by(&thread), None);
        }
        thread.stop(END_MAX);
    }

    #[test]
    fn tasks_run_after_any_sequence_of_loans() {
        let thread = NetworkThread::start().unwrap();
        std::thread::scope(|scope| {
            for seed in 1..=3_u64 {
                let thread = &thread;
                scope.spawn(move || {
                    let mut random = seed;
                    for _ in 0..400 {
                        random = random.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
                        match random >> 59 {
                            0 => drop(stall(thread)),
                            1..8 => thread.network.give_back(),
                            8..16 => drop(thread.network.borrow()),
                            _ => drop(polled_by(thread)),
                        }
                    }
                });
            }
        });
        assert_eq!(stall(&thread), thread.thread.thread().id());
        thread.stop(END_MAX);
    }

    #[test]
    fn a_stop_ends_the_loan_and_drops_the_tasks() {
        let thread = NetworkThread::start().unwrap();
        let held = Arc::new(());
        let in_task = held.clone();
        thread.handle.spawn(async move {
            let _held = in_task;
            std::future::pending::<()>().await;
        });
        borrow(&thread);
        let network = thread.network.clone();
        thread.stop(END_MAX);
        assert_eq!(Arc::strong_count(&held), 1);
        assert!(network.poll_until(async {}).is_err());
    }

    #[test]
    fn no_engine_is_alone_while_another_is_busy() {
        let thread = NetworkThread::start().unwrap();
        let (network, start) = (&thread.network, Instant::now());
        assert!(network.note_busy(start));
        let other = std::thread::scope(|s| s.spawn(|| network.note_busy(start)).join());
        assert!(!other.unwrap());
        assert!(!network.note_busy(start));
        assert!(!network.note_busy(start + SHARED_FOR / 2));
        assert!(network.note_busy(start + SHARED_FOR));
        thread.stop(END_MAX);
    }
}
