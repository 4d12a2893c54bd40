//! The one writer of a queue manager: a thread that owns its engine and its store.
//!
//! It gathers what has arrived, steps the engine, appends the write sets as one record, and releases each answer when the
//! position that it depends on is durable (rule U7). When nothing else waits the sync is done in place; under load a second
//! thread syncs while the engine gathers the next batch.

mod condition;
mod disk_space;
mod engine_clock;
mod reads;
mod reserve;
mod storage;
mod upkeep;

use std::collections::{HashMap, VecDeque};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ferrymq_engine::{Effect, Engine, Event, Failure, Input, Reply, RequestId};
use ferrymq_journal::{Journal, JournalSync, OsDisk};
use ferrymq_objects::QueueManager;
use ferrymq_store::{LogSync as _, QueueManagerStore, StoreError};
use ferrymq_store_rocksdb::RocksRows;
use ferrymq_types::{Position, QueueManagerName, ReasonCode, WriteSet};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, Sleep, sleep_until};
use tracing::{debug, error};

use crate::answers::Answers;
use crate::channels::with_causes;
use crate::flusher::Flusher;
use crate::handle::{AnswerTo, Asking, CopyStore, Job, QueueManagerHandle, ReadMessage, stopping};
use crate::queue_manager::{SPILL_WINDOW, saved_messages};
use crate::spill::{self, Order, Spill};

pub(crate) use condition::Condition;
pub(crate) use engine_clock::EngineClock;
use reads::{MessageReader, Read};
use storage::Storage;

/// Inputs that one batch gathers at most, so that the first answer of a batch does not wait for ever.
const BATCH_INPUTS_MAX: usize = 1024;

/// The longest that one put is slowed, in milliseconds: just before puts are refused.
const PUT_DELAY_MAX_MS: f64 = 50.0;

/// How long nothing comes before the guard is written (rule U12); under load the journal writes it by itself.
const GUARD_IDLE: Duration = Duration::from_millis(500);

/// How often an idle queue manager looks at its disk.
const REVIEW_INTERVAL: Duration = Duration::from_millis(250);

/// The store of a queue manager.
pub(crate) type Store = QueueManagerStore<Journal<OsDisk>, RocksRows>;

/// Events and where they go.
pub(crate) type Events = mpsc::UnboundedSender<Event>;

/// What the thread is made of.
#[derive(Debug)]
pub(crate) struct Parts {
    pub(crate) name: QueueManagerName,
    pub(crate) engine: Engine,
    pub(crate) directory: PathBuf,
    pub(crate) condition: Arc<Condition>,
    pub(crate) objects: Arc<QueueManager>,
    /// Effects of recovery, to be performed first.
    pub(crate) effects: Vec<Effect>,
    pub(crate) clock: EngineClock,
    pub(crate) events: Events,
    /// Copies the store.
    pub(crate) copy: CopyStore,
    /// Where non-persistent messages are that do not fit in memory.
    pub(crate) spill: Arc<Spill>,
}

/// Starts the thread. The second value resolves when it has ended, with the reason if it was not asked to.
///
/// # Errors
/// The operating system gives no thread.
pub(crate) fn start(
    parts: Parts,
    store: Store,
    runtime: tokio::runtime::Handle,
) -> std::io::Result<(QueueManagerHandle, oneshot::Receiver<Result<(), String>>)> {
    let (jobs, jobs_receiver) = mpsc::unbounded_channel();
    let (objects, objects_receiver) = watch::channel(parts.objects.clone());
    let (ended, end) = oneshot::channel();
    let reader = MessageReader::new(&store, parts.spill.clone(), parts.clock.shifts().clone());
    let for_dumps = reader.clone();
    let read = move |queue, sequence| {
        for_dumps
            .message(queue, sequence)
            .map_err(|e| e.to_string())
    };
    let handle = QueueManagerHandle::new(
        parts.name.clone(),
        jobs.clone(),
        objects_receiver,
        parts.clock.node_clock(),
        ReadMessage(Arc::new(read)),
        parts.copy.clone(),
    );
    let syncer = store.syncer();
    let orders = spill::start(
        parts.spill.clone(),
        parts.name.to_string(),
        jobs.downgrade(),
    )?;
    let background = Background {
        runtime,
        jobs: jobs.downgrade(),
    };
    let thread = EngineThread {
        storage: Storage::new(
            parts.name.clone(),
            store,
            &parts.directory,
            background.clone(),
        ),
        parts,
        background,
        reader,
        objects,
        answers: HashMap::new(),
        held: VecDeque::new(),
        to_wake: Vec::new(),
        effects: Vec::new(),
        write_sets: Vec::new(),
        reads: Vec::new(),
        orders,
        put_delays: (0, 0),
        durable: syncer.durable(),
        flusher: None,
        syncer,
        flushing: None,
        puts_allowed: true,
        guard_behind: false,
        review_at: Instant::now(),
        released_at: Instant::now(),
        timer: None,
        put_delay_ms: handle.put_delay_ms(),
        jobs: jobs_receiver,
    };
    let let_go = handle.ended();
    let name = format!("qm-{}", handle.name());
    std::thread::Builder::new().name(name).spawn(move || {
        let result = thread.run();
        // Not before the store has gone with the thread's state: who waits may end the process.
        let_go.cancel();
        // A failure means that nobody waits for the end.
        drop(ended.send(result));
    })?;
    Ok((handle, end))
}

/// Runs work that waits for the disk beside the engine's thread.
#[derive(Debug, Clone)]
struct Background {
    runtime: tokio::runtime::Handle,
    jobs: mpsc::WeakUnboundedSender<Job>,
}

impl Background {
    /// Sends the engine's thread the job that `work` returns.
    fn spawn(&self, work: impl FnOnce() -> Job + Send + 'static) {
        if let Some(jobs) = self.jobs.upgrade() {
            // A failure means that the engine has stopped.
            self.runtime.spawn_blocking(move || drop(jobs.send(work())));
        }
    }
}

/// Resolves when the timer fires; never, if there is none.
async fn fired(timer: &mut Option<Pin<Box<Sleep>>>) {
    match timer {
        Some(timer) => timer.as_mut().await,
        None => std::future::pending().await,
    }
}

/// What waits for a position.
enum Held {
    Answer(AnswerTo, Result<Reply, Failure>),
    Event(Event),
}

struct EngineThread {
    parts: Parts,
    storage: Storage,
    background: Background,
    reader: MessageReader,
    objects: watch::Sender<Arc<QueueManager>>,
    answers: HashMap<RequestId, AnswerTo>,
    /// What waits for a position, in order of positions.
    held: VecDeque<(Position, Held)>,
    /// Sessions that have answers and do not know it.
    to_wake: Vec<Arc<Answers>>,
    /// Kept for its room.
    effects: Vec<Effect>,
    write_sets: Vec<WriteSet>,
    /// What is to be read once the write sets are appended.
    reads: Vec<Read>,
    /// To the thread that writes non-persistent messages aside.
    orders: std::sync::mpsc::Sender<Order>,
    /// Milliseconds that a put is slowed: by the journal, and by what is being written aside.
    put_delays: (u64, u64),
    durable: Position,
    syncer: JournalSync<OsDisk>,
    flusher: Option<Flusher>,
    /// Since when the flusher syncs.
    flushing: Option<Instant>,
    puts_allowed: bool,
    /// The guard does not name what is durable yet (rule U12).
    guard_behind: bool,
    review_at: Instant,
    /// When something became durable last.
    released_at: Instant,
    timer: Option<Pin<Box<Sleep>>>,
    /// Milliseconds that a put waits before it is taken.
    put_delay_ms: Arc<AtomicU64>,
    jobs: mpsc::UnboundedReceiver<Job>,
}

/// What woke the thread.
enum Woken {
    Job(Job),
    Tick,
    Review,
    /// Nothing came for a while, and the guard says less than is durable.
    Idle,
    Synced(Result<Position, StoreError>),
    Closed,
}

impl EngineThread {
    fn run(mut self) -> Result<(), String> {
        let mut effects = std::mem::take(&mut self.parts.effects);
        self.perform(&mut effects);
        let mut batch = VecDeque::new();
        let result = self.serve(&mut batch);
        if let Err(cause) = &result {
            error!(id = "FMQ9010S", qmgr = %self.parts.name, "the queue manager is stopping: {cause}");
        }
        // What waits is in doubt: recovery at the next start decides.
        self.jobs.close();
        let in_doubt = || Failure {
            reason: ReasonCode::IN_DOUBT,
            object: None,
        };
        for (_, held) in std::mem::take(&mut self.held) {
            if let Held::Answer(answer, _) = held {
                self.answer(answer, Err(in_doubt()));
            }
        }
        for answer in std::mem::take(&mut self.answers).into_values() {
            self.answer(answer, Err(in_doubt()));
        }
        // The engine never saw these.
        while let Some(woken) = batch.pop_front().or_else(|| self.poll()) {
            if let Woken::Job(Job::Ask { requests, .. }) = woken {
                for asking in requests {
                    self.answer(asking.answer, Err(stopping()));
                }
            }
        }
        self.wake_sessions();
        result
    }

    fn serve(&mut self, batch: &mut VecDeque<Woken>) -> Result<(), String> {
        loop {
            self.flush()?;
            batch.push_back(self.wait());
            while batch.len() < BATCH_INPUTS_MAX
                && let Some(next) = self.poll()
            {
                batch.push_back(next);
            }
            while let Some(woken) = batch.pop_front() {
                match woken {
                    Woken::Job(Job::Stop) | Woken::Closed => return self.stop(),
                    Woken::Job(job) => self.job(job)?,
                    Woken::Tick => self.step(Input::Ticked),
                    Woken::Review => {}
                    Woken::Idle => {
                        self.guard_behind = false;
                        self.syncer.sync_guard().map_err(|e| with_causes(&e))?;
                    }
                    Woken::Synced(result) => {
                        self.flushing = None;
                        self.release(result.map_err(|e| with_causes(&e))?);
                    }
                }
            }
        }
    }

    /// Waits for something to do.
    ///
    /// There is one timer, which is set only where it would fire too late: where it fires too early there is one look more, and
    /// setting it for every wait would cost more than most of what is waited for.
    fn wait(&mut self) -> Woken {
        loop {
            if let Some(woken) = self.poll() {
                return woken;
            }
            let (tick, idle) = self.due();
            // Behind them: what is due at once is due now.
            let now = Instant::now();
            if tick.is_some_and(|at| at <= now) {
                return Woken::Tick;
            }
            if idle.is_some_and(|at| at <= now) {
                return Woken::Idle;
            }
            if self.review_at <= now {
                return Woken::Review;
            }
            let due = tick
                .into_iter()
                .chain(idle)
                .fold(self.review_at, Instant::min);
            let (jobs, flusher, timer) = (&mut self.jobs, &mut self.flusher, &mut self.timer);
            let woken = self.background.runtime.block_on(async {
                match timer.as_mut() {
                    Some(timer) if timer.deadline() <= due => {}
                    Some(timer) => timer.as_mut().reset(due),
                    None => *timer = Some(Box::pin(sleep_until(due))),
                }
                tokio::select! {
                    biased;
                    result = Flusher::done(flusher) => Some(Woken::Synced(result)),
                    job = jobs.recv() => Some(job.map_or(Woken::Closed, Woken::Job)),
                    () = fired(timer) => None,
                }
            });
            match woken {
                Some(woken) => return woken,
                None => self.timer = None,
            }
        }
    }

    /// When the engine wants to be woken, and when the guard is to be written.
    fn due(&mut self) -> (Option<Instant>, Option<Instant>) {
        let tick = self
            .parts
            .engine
            .next_tick()
            .map(|at| crate::clock::timer(self.parts.clock.now(), at));
        let idle = self.guard_behind.then(|| self.released_at + GUARD_IDLE);
        (tick, idle)
    }

    /// What has arrived already.
    fn poll(&mut self) -> Option<Woken> {
        if let Some(result) = self
            .flusher
            .as_mut()
            .and_then(|f| f.results.try_recv().ok())
        {
            return Some(Woken::Synced(result));
        }
        self.jobs.try_recv().ok().map(Woken::Job)
    }

    fn job(&mut self, job: Job) -> Result<(), String> {
        match job {
            Job::Ask {
                connection,
                requests,
                permit,
            } => {
                drop(permit);
                let mut asked = Vec::with_capacity(requests.len());
                for Asking {
                    id,
                    mut request,
                    answer,
                } in requests
                {
                    self.parts.clock.correct(&mut request);
                    self.answers.insert(id, answer);
                    asked.push((id, request));
                }
                self.step(Input::Requests {
                    connection,
                    requests: asked,
                });
            }
            Job::Input(input) => {
                let cancelled = if let Input::Cancelled { id } = input {
                    Some(id)
                } else {
                    None
                };
                self.step(input);
                // A request that still waited comes to nothing.
                if let Some(answer) = cancelled.and_then(|id| self.answers.remove(&id)) {
                    let none = Failure {
                        reason: ReasonCode::NO_MSG_AVAILABLE,
                        object: None,
                    };
                    self.answer(answer, Err(none));
                }
            }
            Job::Definitions { objects, answer } => {
                self.step(Input::DefinitionsChanged(objects.clone()));
                self.objects.send_replace(objects);
                if answer.send(()).is_err() {
                    debug!("the caller stopped waiting for the definition update");
                }
            }
            Job::UpkeepDone => self.storage.upkeep_done().map_err(|e| with_causes(&e))?,
            Job::Copied => self.storage.copied().map_err(|e| with_causes(&e))?,
            Job::ClockStepped => self.parts.clock.follow(&mut self.parts.engine),
            Job::Drain => self.parts.engine.refuse_new_messages(),
            Job::Stop => {}
        }
        Ok(())
    }

    fn step(&mut self, input: Input) {
        let mut effects = std::mem::take(&mut self.effects);
        self.parts
            .engine
            .step(self.parts.clock.now(), input, &mut effects);
        self.perform(&mut effects);
        self.effects = effects;
    }

    fn perform(&mut self, effects: &mut Vec<Effect>) {
        for effect in effects.drain(..) {
            match effect {
                Effect::Write(write_set) => self.write_sets.push(write_set),
                Effect::Reply { id, after, reply } => {
                    // No answer means that the caller cancelled.
                    if let Some(answer) = self.answers.remove(&id) {
                        self.hold(after, Held::Answer(answer, reply));
                    }
                }
                Effect::Report { after, event } => {
                    if let Event::Damaged { sequence, .. } = &event {
                        self.parts.condition.note_damaged(*sequence);
                    }
                    self.hold(after, Held::Event(event));
                }
                Effect::Fetch {
                    fetch,
                    queue,
                    sequence,
                } => self.reads.push(Read::Message(fetch, queue, sequence)),
                Effect::ReadRows {
                    fetch,
                    queue,
                    sequences,
                } => self.reads.push(Read::Rows(fetch, queue, sequences)),
                Effect::ReadAhead { queue, sequences } => {
                    self.reads.push(Read::Ahead(queue, sequences))
                }
                // A failure means that its thread has ended, as it does after this one.
                Effect::Spill { messages } => drop(self.orders.send(Order::Write(messages))),
                Effect::Forget { sequences } => drop(self.orders.send(Order::Forget(sequences))),
            }
        }
    }

    /// Reads what the engine asked for, behind the write sets that may have made it.
    fn read(&mut self) {
        if !self.write_sets.is_empty() {
            return;
        }
        for read in self.reads.drain(..) {
            let reader = self.reader.clone();
            self.background
                .spawn(move || Job::Input(reader.perform(read)));
        }
    }

    fn hold(&mut self, after: Position, held: Held) {
        if after <= self.durable {
            self.leave(held);
            return;
        }
        // Nearly always the last: only what shows something older comes before others.
        let at = self
            .held
            .partition_point(|(position, _)| *position <= after);
        self.held.insert(at, (after, held));
    }

    fn leave(&mut self, held: Held) {
        match held {
            Held::Answer(answer, reply) => self.answer(answer, reply),
            // A failure means that nobody waits for it any more.
            Held::Event(event) => drop(self.parts.events.send(event)),
        }
    }

    fn answer(&mut self, to: AnswerTo, reply: Result<Reply, Failure>) {
        match to {
            // A failure means that nobody waits for it any more.
            AnswerTo::Once(sender) => drop(sender.send(reply)),
            AnswerTo::Session(answers, tag) => {
                if answers.push(tag, reply) {
                    self.to_wake.push(answers);
                }
            }
        }
    }

    /// Tells sessions of their answers: once for all that left together.
    fn wake_sessions(&mut self) {
        for answers in self.to_wake.drain(..) {
            answers.wake();
        }
    }

    fn release(&mut self, durable: Position) {
        if durable > self.durable {
            self.guard_behind = true;
            self.released_at = Instant::now();
        }
        self.durable = self.durable.max(durable);
        while self
            .held
            .front()
            .is_some_and(|(position, _)| *position <= self.durable)
        {
            if let Some((_, held)) = self.held.pop_front() {
                self.leave(held);
            }
        }
        self.wake_sessions();
    }

    /// Appends what the batch changed and makes it durable, here or beside.
    fn flush(&mut self) -> Result<(), String> {
        // What waits for nothing does not wait for the sync of others.
        self.wake_sessions();
        self.append().map_err(|e| with_causes(&e))?;
        self.check_spill();
        self.read();
        if self.flushing.is_some() || self.storage.store().position() <= self.durable {
            return Ok(());
        }
        if self.jobs.is_empty() {
            ferrymq_store::crash_point("engine.before_sync");
            let durable = self.syncer.sync().map_err(|e| with_causes(&e))?;
            ferrymq_store::crash_point("engine.before_reply");
            self.release(durable);
            ferrymq_store::crash_point("engine.after_reply");
            return Ok(());
        }
        let flusher = match &mut self.flusher {
            Some(flusher) => flusher,
            none => none.insert(
                Flusher::start(self.syncer.clone(), &self.parts.name)
                    .map_err(|e| with_causes(&e))?,
            ),
        };
        flusher.begin()?;
        self.flushing = Some(Instant::now());
        Ok(())
    }

    /// Appends the write sets, and tells the engine and the readiness checks how much room is left.
    fn append(&mut self) -> Result<(), StoreError> {
        self.parts.condition.note_removals(&self.write_sets);
        self.storage.append(&mut self.write_sets)?;
        let above = self
            .storage
            .review(self.parts.engine.unit_of_work_bytes())?;
        self.put_delays.0 = delay_ms(above);
        self.slow_puts();
        let puts_allowed = self.storage.takes_puts();
        let changed = std::mem::replace(&mut self.puts_allowed, puts_allowed) != puts_allowed;
        let now = Instant::now();
        if changed || self.review_at <= now {
            self.review_at = now + REVIEW_INTERVAL;
            let is_damaged = self.storage.store().rows().is_damaged();
            let progress = self.flushing.unwrap_or(now).into_std();
            self.parts
                .condition
                .update(self.storage.problem(), is_damaged, progress);
            self.parts.clock.shifts().save();
        }
        if changed {
            self.step(Input::SpaceChanged { puts_allowed });
            self.wake_sessions();
            self.storage.append(&mut self.write_sets)?;
        }
        Ok(())
    }

    fn slow_puts(&self) {
        let (journal, spill) = self.put_delays;
        self.put_delay_ms
            .store(journal.max(spill), Ordering::Relaxed);
    }

    /// Slows puts to the pace of the disk, from a quarter of the window on.
    fn check_spill(&mut self) {
        let backlog = self.parts.engine.spill_backlog_bytes();
        #[allow(clippy::cast_precision_loss, reason = "a pace, not a sum")]
        let delay = match backlog {
            0 => 0,
            backlog => delay_ms(backlog as f64 / SPILL_WINDOW as f64 - 0.25),
        };
        if delay != self.put_delays.1 {
            self.put_delays.1 = delay;
            self.slow_puts();
        }
    }

    /// A stop in good order: everything that was answered or will be is durable first.
    fn stop(&mut self) -> Result<(), String> {
        self.step(Input::Stopping);
        if !self.write_sets.is_empty() {
            self.storage
                .append_now(&self.write_sets)
                .map_err(|e| with_causes(&e))?;
            self.write_sets.clear();
        }
        let durable = self.syncer.sync().map_err(|e| with_causes(&e))?;
        self.release(durable);
        self.syncer.sync_guard().map_err(|e| with_causes(&e))?;
        let read = |queue, sequence| self.reader.message(queue, sequence);
        saved_messages::save(&self.parts.directory, &self.parts.engine, &read);
        Ok(())
    }
}

/// How long a put is slowed, for how much the pace is exceeded: nothing at 0, the longest at 1.
fn delay_ms(above: f64) -> u64 {
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "between 0 and the longest delay"
    )]
    let delay = (above.clamp(0.0, 1.0) * PUT_DELAY_MAX_MS) as u64;
    delay
}
