//! The one writer of a queue manager: a thread that owns its engine.
//!
//! It gathers what has arrived, steps the engine, commits the write sets as one batch, and releases each answer when the
//! position that it depends on is durable (rule U7).

mod admission;
mod adoption;
mod background;
mod batch_timer;
pub mod branches;
mod browse_pages;
mod commit;
mod condition;
mod dynamic_names;
mod ending;
mod engine_clock;
mod engine_memory;
pub(crate) mod expiry_shifts;
pub mod fan_out;
mod group_commit;
pub mod handle;
mod large_reads;
mod local_commit;
mod pipeline;
mod polling;
mod purge_pace;
mod put_delay;
mod reads;
mod removal_delay;
mod reservations;
pub(crate) mod saved_messages;
pub(crate) mod spill;
mod sync_delay;
mod ticks;
mod unstored;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ferrymq_engine::{ConnectionId, Effect, Engine, Event, Failure, Input, Reply, RequestId};
use ferrymq_journal::{Journal, OsDisk};
use ferrymq_objects::QueueManager;
use ferrymq_store::{QueueManagerStore, ReplyGate};
use ferrymq_store_rocksdb::{ManagedStore, RocksRows, UpkeepTask};
use ferrymq_types::{Position, QueueManagerName, ReasonCode, WriteSet};
use rustc_hash::FxHashMap;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, Sleep, sleep_until};
use tracing::error;

use crate::answers::Answers;
use crate::encryption::Keys;
use crate::memory::Room;
use handle::{AnswerTo, Asking, CopyStore, Job, Permit, QueueManagerHandle, stopping};

use admission::Reservation;
use background::Background;
use browse_pages::{Answer, BrowsePages};
use commit::{Commit, Progress, log_bytes};
pub use condition::Condition;
pub(crate) use engine_clock::EngineClock;
use engine_memory::EngineMemory;
pub(crate) use expiry_shifts::ExpiryShifts;
pub use ferrymq_proto::storage_v1::Note;
pub use group_commit::GroupCommit;
use large_reads::LargeReads;
use local_commit::LocalCommit;
use polling::Polling;
use purge_pace::PurgePace;
use put_delay::PutDelay;
use reads::{MessageReader, Read};
use reservations::{Cost, Reservations};
use spill::{Order, Spill};

/// A batch stops gathering at this many requests: it then fits the processor's cache, and its sync overlaps the next batch.
const BATCH_REQUESTS: usize = 256;

/// How often an idle queue manager looks at its disk.
const REVIEW_INTERVAL: Duration = Duration::from_millis(250);

/// The store of a queue manager.
pub type Store = QueueManagerStore<Journal<OsDisk>, RocksRows>;

/// Events and where they go.
pub type Events = mpsc::UnboundedSender<Event>;

/// What the thread is made of.
#[derive(Debug)]
pub struct Parts {
    pub name: QueueManagerName,
    pub engine: Engine,
    pub directory: PathBuf,
    pub condition: Arc<Condition>,
    pub objects: Arc<QueueManager>,
    /// The command version that the cluster has enabled.
    pub command_version: u32,
    /// Effects of recovery, to be performed first.
    pub effects: Vec<Effect>,
    pub clock: EngineClock,
    pub events: Events,
    /// What a successor must know, should the queue manager be or become replicated.
    pub note: Note,
    /// Where non-persistent messages are that do not fit in memory.
    pub(crate) spill: Arc<Spill>,
    pub keys: Arc<Keys>,
    pub room: Arc<Room>,
}

/// Where the engine's write sets go.
#[derive(Debug)]
pub enum Backing {
    Single(Box<Store>, CopyStore),
    Group(Box<GroupCommit>),
}

/// Turns a running single copy into a replicated queue manager. Requests wait from `closed` until `group` arrives.
#[derive(Debug)]
pub struct Conversion {
    /// Everything is durable, and the store is closed.
    pub closed: oneshot::Sender<()>,
    /// The group that was founded on the store's directory.
    pub group: oneshot::Receiver<Box<GroupCommit>>,
}

/// Starts the thread. The second value resolves when it has ended, with the reason if it was not asked to.
///
/// # Errors
/// The operating system gives no thread.
pub fn start(
    parts: Parts,
    backing: Backing,
    runtime: tokio::runtime::Handle,
) -> std::io::Result<(QueueManagerHandle, oneshot::Receiver<Result<(), String>>)> {
    let (jobs, jobs_receiver) = mpsc::unbounded_channel();
    let (objects, objects_receiver) = watch::channel(parts.objects.clone());
    let (ended, end) = oneshot::channel();
    let reader = MessageReader::new(
        parts.spill.clone(),
        parts.clock.shifts.clone(),
        parts.keys.clone(),
    );
    let handle = QueueManagerHandle::new(
        parts.name.clone(),
        jobs.clone(),
        objects_receiver,
        parts.clock.node,
        reader.clone(),
        match &backing {
            Backing::Single(_, copy) => Some(copy),
            Backing::Group(_) => None,
        },
        parts.room.clone(),
    );
    let orders = spill::start(
        parts.spill.clone(),
        parts.name.to_string(),
        jobs.downgrade(),
    )?;
    let background = Background {
        runtime,
        jobs: jobs.downgrade(),
    };
    handle.dynamic_names().update(&parts.engine);
    let mut thread = EngineThread {
        dynamic_names: handle.dynamic_names().clone(),
        memory: EngineMemory::new(parts.room.clone(), &parts.engine),
        large_reads: LargeReads::new(parts.room.memory().clone()),
        polling: Polling::new(background.runtime.clone()),
        parts,
        background,
        reader,
        objects,
        answers: FxHashMap::default(),
        pages: BrowsePages::default(),
        gate: ReplyGate::new(Position::ZERO),
        to_wake: Vec::new(),
        effects: Vec::new(),
        write_sets: Vec::new(),
        reads: VecDeque::new(),
        orders,
        puts_allowed: true,
        reservations: Reservations::new(handle.shared.admission.clone()),
        review_at: Instant::now(),
        timer: None,
        purge_pace: PurgePace::new(),
        adopting: Vec::new(),
        adopted_at: None,
        put_delay: handle.shared.put_delay.clone(),
        epoch: handle.shared.epoch.clone(),
        jobs: jobs_receiver,
    };
    let commit = thread.attach(backing);
    let let_go = handle.ended();
    let name = format!("qm-{}", handle.name());
    std::thread::Builder::new().name(name).spawn(move || {
        let result = thread.run(commit);
        // Not before the store has gone with the thread's state: who waits may end the process.
        let_go.cancel();
        // A failure means that nobody waits for the end.
        drop(ended.send(result));
    })?;
    Ok((handle, end))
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
    /// See [`QueueManagerHandle::confirm`].
    Confirmation(oneshot::Sender<()>),
    Reservation(Reservation),
}

struct EngineThread {
    parts: Parts,
    memory: EngineMemory,
    background: Background,
    polling: Polling,
    reader: MessageReader,
    objects: watch::Sender<Arc<QueueManager>>,
    answers: FxHashMap<RequestId, AnswerTo>,
    pages: BrowsePages,
    gate: ReplyGate<Held>,
    /// Sessions that have answers and do not know it.
    to_wake: Vec<Arc<Answers>>,
    /// Kept for its room.
    effects: Vec<Effect>,
    write_sets: Vec<WriteSet>,
    /// What is to be read, each once readers see that position.
    reads: VecDeque<(Position, Read)>,
    large_reads: LargeReads,
    /// To the thread that writes non-persistent messages aside.
    orders: std::sync::mpsc::Sender<Order>,
    puts_allowed: bool,
    reservations: Reservations,
    dynamic_names: dynamic_names::DynamicNames,
    review_at: Instant,
    timer: Option<Pin<Box<Sleep>>>,
    purge_pace: PurgePace,
    /// Answered when all queues and subscriptions follow the new definitions.
    adopting: Vec<oneshot::Sender<adoption::Obsolete>>,
    /// When the last turn of that work ended.
    adopted_at: Option<Instant>,
    put_delay: Arc<PutDelay>,
    epoch: Arc<AtomicU64>,
    jobs: mpsc::UnboundedReceiver<Job>,
}

/// What woke the thread.
enum Woken {
    Job(Job),
    Tick,
    Review,
    /// Nothing came for a while, and the guard says less than is durable.
    Idle,
    Progress(Result<Progress, String>),
    Closed,
}

impl Woken {
    /// What it counts for in a batch.
    fn requests(&self) -> usize {
        match self {
            Self::Job(Job::Ask { requests, .. }) => requests.len().max(1),
            _ => 1,
        }
    }
}

impl EngineThread {
    fn attach(&mut self, backing: Backing) -> Commit {
        let mut commit = match backing {
            Backing::Single(store, copy) => {
                self.reader.attach(store.reader(), None);
                let name = self.parts.name.clone();
                let background = self.background.clone();
                let spawn = move |task: UpkeepTask| {
                    background.spawn(move || {
                        task();
                        [Job::UpkeepDone]
                    });
                };
                let storage = ManagedStore::new(name.clone(), *store, &self.parts.directory, spawn);
                Commit::Local(Box::new(LocalCommit::new(name, storage, copy)))
            }
            Backing::Group(group) => {
                self.reader.attach(
                    group.store().reader(),
                    Some((group.replica.clone(), group.store().clone())),
                );
                self.epoch.store(group.epoch().get(), Ordering::Release);
                self.gate.fence();
                Commit::Group(group)
            }
        };
        self.gate.committed(commit.readable());
        self.leave_note(&mut commit);
        commit
    }

    /// Has the group commit what a successor must know.
    fn leave_note(&mut self, commit: &mut Commit) {
        if let Commit::Group(group) = commit {
            self.parts.note.clock_steps = Some(self.parts.clock.shifts.text());
            group.set_note(self.parts.note.to_bytes());
        }
    }

    fn run(mut self, commit: Commit) -> Result<(), String> {
        let mut effects = std::mem::take(&mut self.parts.effects);
        self.perform(&mut effects);
        self.parts.engine.pause_purges(true);
        let mut batch = VecDeque::new();
        let result = self.serve(commit, &mut batch);
        self.polling.give_back();
        self.reader.detach();
        // A replica that loses the lead has not failed; its task reports that.
        if let (Err(cause), 0) = (&result, self.epoch.load(Ordering::Acquire)) {
            error!(id = "FMQ9010S", qmgr = %self.parts.name, "the queue manager is stopping: {cause}");
        }
        // What waits is in doubt: recovery at the next start decides.
        self.jobs.close();
        let in_doubt = || Failure::from(ReasonCode::IN_DOUBT);
        for held in self.gate.abandon() {
            if let Held::Answer(answer, _) = held {
                self.answer(answer, Err(in_doubt()));
            }
        }
        for answer in std::mem::take(&mut self.answers).into_values() {
            self.answer(answer, Err(in_doubt()));
        }
        // The engine never saw these.
        batch.extend(std::iter::from_fn(|| self.jobs.try_recv().ok()).map(Woken::Job));
        for woken in batch {
            if let Woken::Job(Job::Ask { requests, .. }) = woken {
                for asking in requests {
                    self.answer(asking.answer, Err(stopping()));
                }
            }
        }
        self.wake_sessions();
        result
    }

    fn serve(&mut self, mut commit: Commit, batch: &mut VecDeque<Woken>) -> Result<(), String> {
        loop {
            let early = self.flush(&mut commit)?;
            batch.push_back(early.map_or_else(|| self.wait(&mut commit), Woken::Job));
            let mut requests: usize = batch.iter().map(Woken::requests).sum();
            // A stop waits for progress itself, so none may be gathered behind it.
            while requests < BATCH_REQUESTS
                && !matches!(batch.back(), Some(Woken::Job(Job::Stop) | Woken::Closed))
                && let Some(next) = self.poll(&mut commit)
            {
                requests += next.requests();
                batch.push_back(next);
            }
            while let Some(woken) = batch.pop_front() {
                match woken {
                    Woken::Job(Job::Stop) | Woken::Closed => {
                        // The next start has them in full.
                        self.confirm_definitions();
                        return self.stop(&mut commit);
                    }
                    Woken::Job(Job::Convert(conversion)) => {
                        commit = self.convert(commit, conversion)?
                    }
                    Woken::Job(job) => self.job(job, &mut commit)?,
                    Woken::Tick => self.step(Input::Ticked),
                    Woken::Review => {}
                    Woken::Idle => commit.if_local(LocalCommit::sync_guard)?,
                    Woken::Progress(progress) => self.release(progress?),
                }
            }
            self.polling.end_batch();
            self.continue_walks();
            self.continue_adoption();
            self.fill_pages();
            self.purge_if_due();
        }
    }

    /// Waits for something to do.
    ///
    /// There is one timer, which is set only where it would fire too late: where it fires too early there is one look more, and
    /// setting it for every wait would cost more than most of what is waited for.
    fn wait(&mut self, commit: &mut Commit) -> Woken {
        loop {
            if let Some(woken) = self.poll(commit) {
                return woken;
            }
            let (tick, idle) = (self.tick_due(), commit.guard_due());
            // Behind them: what is due at once is due now.
            let now = Instant::now();
            if tick.is_some_and(|at| at <= now) {
                return Woken::Tick;
            }
            if idle.is_some_and(|at| at <= now) {
                return Woken::Idle;
            }
            let work = commit.batch_due().into_iter().chain(self.purge_due());
            let review = work.fold(self.review_at, Instant::min);
            if review <= now || self.pages.has_due() {
                return Woken::Review;
            }
            let due = tick.into_iter().chain(idle).fold(review, Instant::min);
            let (jobs, timer) = (&mut self.jobs, &mut self.timer);
            let woken = self.polling.block_on(async {
                match timer.as_mut() {
                    Some(timer) if timer.deadline() <= due => {}
                    Some(timer) => timer.as_mut().reset(due),
                    None => *timer = Some(Box::pin(sleep_until(due))),
                }
                tokio::select! {
                    biased;
                    progress = commit.next() => Some(Woken::Progress(progress)),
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

    /// What has arrived already.
    fn poll(&mut self, commit: &mut Commit) -> Option<Woken> {
        let progress = commit.poll().map(Woken::Progress);
        progress.or_else(|| self.jobs.try_recv().ok().map(Woken::Job))
    }

    fn ask(&mut self, connection: ConnectionId, asking: Vec<Asking>, permit: Option<Permit>) {
        let (producer, reservation, turn) = permit.map_or((None, None, None), |it| {
            (Some(it.producer), it.reservation, it.turn)
        });
        let reserved = reservation.as_ref().map_or(0, Reservation::bytes);
        let engine = &mut self.parts.engine;
        self.memory.admit(engine, reserved);
        self.purge_pace.note_request();
        self.polling.count(asking.len(), reserved);
        if !asking.iter().any(Asking::wants_resolved_names) {
            engine.answer_next_puts_briefly();
        }
        if let Some(reservation) = &reservation {
            engine.set_has_room(self.reservations.is_valid(reservation));
        }
        let (earlier_sets, uncommitted) = (self.write_sets.len(), engine.unit_of_work_bytes());
        let mut requests = Vec::with_capacity(asking.len());
        for mut asked in asking {
            self.parts.clock.correct(&mut asked.request);
            self.pages.begin(connection, &asked);
            self.answers.insert(asked.id, asked.answer);
            requests.push((asked.id, asked.request));
        }
        let before = self.parts.engine.last_sequence();
        self.step(Input::Requests {
            connection,
            requests,
        });
        if let Some(turn) = turn {
            turn.end(self.parts.engine.last_sequence() - before);
        }
        self.parts.engine.set_has_room(self.puts_allowed);
        let sets = &self.write_sets[earlier_sets..];
        let last = sets.last().map(|set| set.position);
        let cost = Cost {
            reserved,
            written: sets.iter().map(log_bytes).sum(),
            uncommitted: (uncommitted, self.parts.engine.unit_of_work_bytes()),
        };
        let excess = producer.and_then(|producer| self.reservations.excess(producer, &cost));
        for reservation in reservation.into_iter().chain(excess) {
            match last {
                Some(position) => self.hold(position, Held::Reservation(reservation)),
                None => self.reservations.keep_until_update(reservation),
            }
        }
    }

    fn job(&mut self, job: Job, commit: &mut Commit) -> Result<(), String> {
        match job {
            Job::Ask {
                connection,
                requests,
                permit,
            } => self.ask(connection, requests, permit),
            Job::Input(Input::Cancelled { id }) => {
                self.end_page(id);
                self.step(Input::Cancelled { id });
                // A request that still waited comes to nothing.
                self.reply((id, Position::ZERO, Err(ReasonCode::NO_MSG_AVAILABLE.into())));
            }
            Job::Input(input) => self.step(input),
            Job::Definitions(new) => self.adopt(new, commit),
            Job::Homes(index) => {
                self.parts.note.definitions = self.parts.note.definitions.max(index);
                self.leave_note(commit);
            }
            Job::CommandVersion(version) => {
                self.parts.command_version = version;
                commit.enable_fields(version, &mut self.parts.engine);
            }
            Job::Confirm(answer) => self.hold(Position::ZERO, Held::Confirmation(answer)),
            Job::UpkeepDone => commit.if_local(LocalCommit::upkeep_done)?,
            Job::Copied => commit.if_local(LocalCommit::copied)?,
            Job::ClockStepped => {
                if self.parts.clock.follow(&mut self.parts.engine) {
                    self.leave_note(commit);
                }
            }
            Job::Drain => self.parts.engine.refuse_new_messages(),
            Job::Stop | Job::Convert(_) => {}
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
        crate::events::log_unordered(&self.parts.name, &mut self.parts.engine);
        crate::events::log_outcome_window(&self.parts.name, &mut self.parts.engine);
        self.memory
            .note_uncommitted(self.parts.engine.unit_of_work_bytes());
    }

    fn perform(&mut self, effects: &mut Vec<Effect>) {
        for effect in effects.drain(..) {
            match effect {
                Effect::Write(mut write_set) => {
                    if let Some(sealer) = self.parts.keys.sealer() {
                        sealer.seal_messages(&mut write_set);
                    }
                    self.write_sets.push(write_set);
                }
                Effect::Reply { id, after, reply } => {
                    match &reply {
                        Ok(Reply::GotMany(all)) => self.polling.count(all.len(), 0),
                        Ok(_) => {}
                        Err(failure) => self.memory.note_failure(failure),
                    }
                    if !self.pages.owns(id) {
                        self.reply((id, after, reply));
                    } else if let Some(page) = self.pages.collect((id, after, reply)) {
                        self.reply(page);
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
                } => self.read_later(Read::Messages(queue, vec![(fetch, sequence)])),
                Effect::ReadRows {
                    fetch,
                    queue,
                    sequences,
                } => self.read_later(Read::Rows(fetch, queue, sequences)),
                Effect::ReadAhead { queue, sequences } => {
                    self.read_later(Read::Ahead(queue, sequences))
                }
                // A failure means that its thread has ended, as it does after this one.
                Effect::Spill { messages } => drop(self.orders.send(Order::Write(messages))),
                Effect::Forget { sequences } => drop(self.orders.send(Order::Forget(sequences))),
            }
        }
    }

    fn reply(&mut self, (id, after, reply): Answer) {
        // No answer means that the caller cancelled.
        if let Some(answer) = self.answers.remove(&id) {
            self.hold(after, Held::Answer(answer, reply));
        }
    }

    fn read_later(&mut self, read: Read) {
        let after = read.position(&self.parts.engine);
        let at = self.reads.partition_point(|(other, _)| *other <= after);
        self.reads.insert(at, (after, read));
    }

    fn read(&mut self, readable: Position) {
        let due = self.reads.partition_point(|(after, _)| *after <= readable);
        let due = (self.reads.drain(..due))
            .filter_map(|(_, read)| self.large_reads.keep_if_large(&self.parts.engine, read));
        for read in reads::combined(due) {
            let reader = self.reader.clone();
            self.background
                .spawn(move || reader.perform(read).into_iter().map(Job::Input));
        }
        if let Some((large, mut reservation)) = self.large_reads.next_batch() {
            let reader = self.reader.clone();
            self.background.spawn(move || {
                let reads = reads::combined(large.into_iter()).into_iter();
                let inputs = reads.flat_map(move |read| reader.perform(read));
                inputs.map(move |mut input| {
                    large_reads::count_body(&mut reservation, &mut input);
                    Job::Input(input)
                })
            });
        }
    }

    fn hold(&mut self, after: Position, held: Held) {
        if let Some(held) = self.gate.hold(after, held) {
            self.leave(held);
        }
    }

    fn leave(&mut self, held: Held) {
        match held {
            Held::Answer(answer, reply) => self.answer(answer, reply),
            // A failure means that nobody waits for it any more.
            Held::Event(event) => drop(self.parts.events.send(event)),
            Held::Confirmation(answer) => answer.send(()).unwrap_or(()),
            Held::Reservation(mut reservation) => {
                reservation.note_commit();
                // A group appends beside this thread, so the last update may not have counted these puts.
                if self.epoch.load(Ordering::Relaxed) > 0 {
                    self.reservations.keep_until_update(reservation);
                }
            }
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
        if !self.to_wake.is_empty() {
            let sessions = self.to_wake.drain(..);
            self.polling.wake(|| sessions.for_each(|it| it.wake()));
        }
    }

    fn release(&mut self, progress: Progress) {
        ferrymq_store::crash_point("engine.before_reply");
        match progress {
            Progress::Durable(position) => self.gate.committed(position),
            Progress::Proved(ticket) => self.gate.proved(ticket),
        }
        while let Some(held) = self.gate.release() {
            self.leave(held);
        }
        self.wake_sessions();
        ferrymq_store::crash_point("engine.after_reply");
    }

    /// Submits what the batch changed and makes it durable, here or beside. Returns a job that should share the sync instead.
    fn flush(&mut self, commit: &mut Commit) -> Result<Option<Job>, String> {
        // What waits for nothing does not wait for the sync of others.
        self.wake_sessions();
        self.submit(commit)?;
        self.check_spill();
        self.read(commit.readable());
        let Commit::Local(local) = commit else {
            return Ok(None);
        };
        if self.polling.is_borrower() && local.polls_before_sync() {
            self.polling.run_ready_tasks();
            if let Ok(job) = self.jobs.try_recv() {
                return Ok(Some(job));
            }
        }
        if let Some(deadline) = local.sync_deadline()
            && let Some(job) = sync_delay::job_before(&mut self.jobs, deadline, &mut self.polling)
        {
            return Ok(Some(job));
        }
        // The network must not wait for a slow disk.
        let is_awaited = self.polling.is_borrower() && local.is_sync_slow();
        if let Some(progress) = local.sync(|| is_awaited || !self.jobs.is_empty())? {
            self.release(progress);
        }
        Ok(None)
    }

    /// Submits the write sets, and tells the engine and the readiness checks how much room is left.
    fn submit(&mut self, commit: &mut Commit) -> Result<(), String> {
        self.dynamic_names.update(&self.parts.engine);
        self.parts.condition.note_removals(&self.write_sets);
        commit.submit(&mut self.write_sets, &mut self.gate, &mut self.parts.engine)?;
        if let Commit::Local(local) = commit {
            local.defer_deletions(!self.parts.engine.removes_in_bulk() && self.memory.is_ample());
        }
        let room = commit.room(&self.parts.engine)?;
        self.purge_pace.note_room(room);
        self.put_delay.set_journal(room.slowdown);
        let puts_allowed = room.takes_puts;
        let changed = std::mem::replace(&mut self.puts_allowed, puts_allowed) != puts_allowed;
        let now = Instant::now();
        let unreserved = self.reservations.update(room, now);
        self.parts.engine.set_retry_room(unreserved);
        if changed || self.review_at <= now {
            self.review_at = ferrymq_replica::next_beat(REVIEW_INTERVAL);
            crate::memory::trim_thread_if_asked();
            if puts_allowed {
                commit.enable_fields(self.parts.command_version, &mut self.parts.engine);
            }
            let shortage = self.reservations.review(&self.parts.name, room, now);
            commit.report(&self.parts.condition, shortage);
            self.parts.clock.shifts.save();
            let is_replicated = matches!(commit, Commit::Group(_));
            self.memory.review(&mut self.parts.engine, is_replicated);
        }
        if changed {
            self.step(Input::SpaceChanged { puts_allowed });
            self.wake_sessions();
            commit.submit(&mut self.write_sets, &mut self.gate, &mut self.parts.engine)?;
        }
        Ok(())
    }

    /// Slows puts to the pace of the disk, from a quarter of the window on.
    fn check_spill(&mut self) {
        let backlog = self.parts.engine.spill_backlog_bytes();
        #[allow(clippy::cast_precision_loss, reason = "a pace, not a sum")]
        let slowdown = match backlog {
            0 => 0.0,
            backlog => backlog as f64 / self.memory.spill_pace_bytes() as f64 - 0.25,
        };
        self.put_delay.set_spill(slowdown);
    }
}
