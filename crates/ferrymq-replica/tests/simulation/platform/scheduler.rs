//! Polls one task at a time, in an order that the seed chooses. When none is ready, the clock jumps to the next timer.
//!
//! Tokio's paused clock is not enough: its `select!` and `watch` use random numbers that only an unstable API can seed.

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;

use ferrymq_store::memory::Random;

/// The simulated time that one poll takes.
const POLL_TIME: Duration = Duration::from_micros(1);
/// More polls than this in one run are a busy loop.
const POLLS_MAX: u64 = 1_000_000;

static SCHEDULER: LazyLock<Mutex<Scheduler>> = LazyLock::new(|| Mutex::new(Scheduler::new(0)));

struct Scheduler {
    random: Random,
    now: Duration,
    current: Process,
    processes: Vec<ProcessState>,
    tasks: Vec<TaskState>,
    /// Sorted, so that the order of wake-ups has no effect.
    ready: Vec<usize>,
    timers: BTreeMap<(Duration, u64), Waker>,
    timers_created: u64,
}

#[derive(Default)]
struct ProcessState {
    node: u64,
    clock_offset: Duration,
    frozen_until: Duration,
    is_killed: bool,
    storage_turn: Arc<tokio::sync::Mutex<()>>,
}

struct TaskState {
    process: Process,
    waker: Waker,
    /// `None` while it is polled, and after its end.
    future: Option<BoxFuture<'static, ()>>,
}

impl Scheduler {
    fn new(seed: u64) -> Self {
        Self {
            random: Random::new(seed),
            now: Duration::ZERO,
            current: Process(0),
            processes: vec![ProcessState::default()],
            tasks: Vec::new(),
            ready: Vec::new(),
            timers: BTreeMap::new(),
            timers_created: 0,
        }
    }

    fn add_timer(&mut self, at: Duration, waker: Waker) -> (Duration, u64) {
        self.timers_created += 1;
        self.timers.insert((at, self.timers_created), waker);
        (at, self.timers_created)
    }
}

/// Fires one timer or polls one task. The lock is released first, because both call back.
fn step() {
    let mut state = SCHEDULER.lock();
    let next_timer = state.timers.first_key_value().map(|((at, _), _)| *at);
    if state.ready.is_empty() || next_timer.is_some_and(|at| at <= state.now) {
        let ((at, _), waker) = state.timers.pop_first().expect("all tasks wait for ever");
        state.now = state.now.max(at);
        drop(state);
        return waker.wake();
    }
    let count = state.ready.len() as u64;
    let choice = usize::try_from(state.random.below(count)).unwrap();
    let id = state.ready.remove(choice);
    let (process, waker) = (state.tasks[id].process, state.tasks[id].waker.clone());
    let frozen_until = state.processes[process.0].frozen_until;
    if frozen_until > state.now {
        state.add_timer(frozen_until, waker);
    } else if let Some(mut future) = state.tasks[id].future.take() {
        state.now += POLL_TIME;
        state.current = process;
        drop(state);
        let polled = future.as_mut().poll(&mut Context::from_waker(&waker));
        if polled.is_pending() {
            SCHEDULER.lock().tasks[id].future = Some(future);
        }
    }
}

/// Runs `main` to its end, and then drops all tasks. Returns false if any task or thread panicked.
pub fn run(seed: u64, main: impl Future<Output = ()> + Send + 'static) -> bool {
    *SCHEDULER.lock() = Scheduler::new(seed);
    let main = Process::current().spawn(main);
    let outcome = catch_unwind(AssertUnwindSafe(|| {
        for _ in 0..POLLS_MAX {
            step();
            if main.is_finished() {
                return;
            }
        }
        panic!("a task is in a busy loop at {:?}", now());
    }));
    let processes = SCHEDULER.lock().processes.len();
    (0..processes).for_each(|process| Process(process).kill());
    outcome.is_ok()
}

/// The time since the start of the run.
pub fn now() -> Duration {
    SCHEDULER.lock().now
}

/// The clock of the current process. Like a real one, it never shows the same time twice.
pub fn read_clock() -> Duration {
    let mut state = SCHEDULER.lock();
    state.now += Duration::from_nanos(1);
    state.now + state.processes[state.current.0].clock_offset
}

pub fn random(range: Range<u64>) -> u64 {
    range.start + SCHEDULER.lock().random.below(range.end - range.start)
}

pub fn random_millis(range: Range<u64>) -> Duration {
    Duration::from_micros(random(range.start * 1000..range.end * 1000))
}

/// A wake-up that is cancelled when it is dropped.
#[derive(Debug)]
pub struct Timer((Duration, u64));

impl Timer {
    pub fn after(time: Duration, waker: Waker) -> Self {
        let mut state = SCHEDULER.lock();
        let at = state.now + time;
        Self(state.add_timer(at, waker))
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        let waker = SCHEDULER.lock().timers.remove(&self.0);
        drop(waker);
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Task(usize);

impl Task {
    pub fn abort(self) {
        let future = SCHEDULER.lock().tasks[self.0].future.take();
        drop(future);
    }

    pub fn is_finished(self) -> bool {
        SCHEDULER.lock().tasks[self.0].future.is_none()
    }
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        let mut state = SCHEDULER.lock();
        if let Err(place) = state.ready.binary_search(&self.0) {
            state.ready.insert(place, self.0);
        }
    }
}

/// One run of a node's program. The scenario itself runs on node 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Process(usize);

impl Process {
    pub fn start(node: u64) -> Self {
        let process = ProcessState {
            node,
            clock_offset: random_millis(1_000_000..2_000_000),
            ..ProcessState::default()
        };
        let mut state = SCHEDULER.lock();
        state.processes.push(process);
        Self(state.processes.len() - 1)
    }

    pub fn current() -> Self {
        SCHEDULER.lock().current
    }

    pub fn node(self) -> u64 {
        SCHEDULER.lock().processes[self.0].node
    }

    /// See [`super::thread`].
    pub fn storage_turn(self) -> Arc<tokio::sync::Mutex<()>> {
        SCHEDULER.lock().processes[self.0].storage_turn.clone()
    }

    pub fn spawn(self, future: impl Future<Output = ()> + Send + 'static) -> Task {
        let mut state = SCHEDULER.lock();
        let task = Task(state.tasks.len());
        state.ready.push(task.0);
        state.tasks.push(TaskState {
            process: self,
            waker: Arc::new(task).into(),
            future: Some(Box::pin(future)),
        });
        if state.processes[self.0].is_killed {
            drop(state);
            task.abort();
        }
        task
    }

    /// Gives it no processor for `time`.
    pub fn freeze(self, time: Duration) {
        let mut state = SCHEDULER.lock();
        state.processes[self.0].frozen_until = state.now + time;
    }

    pub fn kill(self) {
        let mut state = SCHEDULER.lock();
        state.processes[self.0].is_killed = true;
        let own = (0..state.tasks.len()).filter(|id| state.tasks[*id].process == self);
        let own: Vec<Task> = own.map(Task).collect();
        drop(state);
        own.into_iter().for_each(Task::abort);
    }
}
