//! Redrive jobs: dead messages that are sent on their way again page by page, each page in one write set with what the job remembers,
//! so that a restart goes on where it ended.
//!
//! A few messages can go first. What becomes of each is told to its job: somebody got it and committed, or it died again. If too many
//! die, the job stops, and the others stay where they are. While nobody has got a message it can be taken back.

use core::time::Duration;
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use ferrymq_selector::Selector;
use ferrymq_types::{
    AccountReason, Change, JobFilter, JobOrder, JobProgress, JobRow, JobState, MessageRow,
    ObjectId, Position, ReasonCode, Sequence, Timestamp,
};

use crate::engine::{Answer, Step};
use crate::leaving::{Apart, Leaving};
use crate::limits::{JOB_GATE_WINDOW, JOB_PAUSE, JOBS_MAX, SELECTION_ROWS_MAX};
use crate::moves::Plan;
use crate::queue::State;
use crate::redrive_target::{Moving, Order, Way};
use crate::{
    ConnectionId, Engine, Failure, Move, MoveExpiry, MoveFilter, MoveTo, MovedPage, Reply,
    RequestId,
};

/// The factor by which batches grow after the last canary batch.
const RAMP_FACTOR: u64 = 5;

/// What can be done with a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobControl {
    /// It begins, or goes on.
    Start,
    /// It halts until it is started again.
    Pause,
    /// It ends: what has not gone stays.
    Cancel,
    /// It ends, and messages that nobody has got yet are taken back.
    Undo,
}

/// The jobs of a queue manager.
#[derive(Debug, Default)]
pub(crate) struct Jobs {
    jobs: BTreeMap<u32, Job>,
    last: u32,
    /// Messages that jobs sent and of which nothing is known yet.
    out: BTreeMap<(ObjectId, Sequence), u32>,
    /// When what became of messages was stored last, and whether more is known since.
    stored: Timestamp,
    dirty: bool,
}

#[derive(Debug)]
struct Job {
    row: JobRow,
    /// The write set that has it as it is.
    position: Position,
    /// When there is something to do.
    due: Option<Timestamp>,
    /// Whether a page is being read.
    busy: bool,
    /// Whether its progress is newer than what is stored.
    dirty: bool,
    /// How far the taking back is.
    undone: (ObjectId, Sequence),
}

/// What became of a message that a job sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    Consumed,
    Died,
    Gone,
    /// A channel transferred it; its outcome is not known here.
    Forwarded,
}

impl Job {
    fn new(row: JobRow, position: Position) -> Self {
        Self {
            due: row.state.is_active().then_some(Timestamp::ZERO),
            row,
            position,
            busy: false,
            dirty: false,
            undone: (ObjectId::ZERO, Sequence::ZERO),
        }
    }

    /// Messages that may go now, in a page.
    fn page(&self) -> u64 {
        let (order, progress) = (&self.row.order, &self.row.progress);
        let left = order
            .limit
            .unwrap_or(u64::MAX)
            .saturating_sub(progress.moved);
        let pace = order
            .rate
            .map_or(u64::MAX, |rate| u64::from(rate.div_ceil(10)));
        left.min(pace)
            .min(self.group().unwrap_or(u64::MAX))
            .min(SELECTION_ROWS_MAX as u64)
    }

    /// The size of the present batch, which bounds the messages with an unknown outcome; `None` for a job without a canary.
    fn batch_size(&self) -> Option<u64> {
        let (canary, stage) = (&self.row.order.canary, self.row.progress.stage);
        if let Some(size) = canary.get(stage as usize) {
            return Some((*size).into());
        }
        let last = u64::from(*canary.last()?);
        let steps = stage
            .saturating_add(1)
            .saturating_sub(u32::try_from(canary.len()).ok()?);
        Some(
            last.saturating_mul(RAMP_FACTOR.saturating_pow(steps))
                .min(JOB_GATE_WINDOW.max(last)),
        )
    }

    /// How many of the present batch may still go.
    fn group(&self) -> Option<u64> {
        let [moved, ..] = self.row.progress.before;
        Some(
            self.batch_size()?
                .saturating_sub(self.row.progress.moved.saturating_sub(moved)),
        )
    }

    /// Whether the present batch fails the gate even if all its remaining messages are consumed.
    fn has_failed(&self) -> bool {
        let progress = &self.row.progress;
        let [_, consumed, died] = progress.before;
        let died = progress.died.saturating_sub(died);
        let unsent = self
            .group()
            .filter(|_| self.row.state != JobState::Done)
            .unwrap_or(0);
        let all = progress
            .consumed
            .saturating_sub(consumed)
            .saturating_add(died)
            .saturating_add(progress.outstanding())
            .saturating_add(unsent);
        died.saturating_mul(100) > all.saturating_mul(self.row.order.gate.into())
    }

    /// Whether too many of those died whose fate is known since the present group began.
    fn is_gate_closed(&self) -> bool {
        let progress = &self.row.progress;
        let [_, consumed, died] = progress.before;
        let died = progress.died.saturating_sub(died);
        let known = progress
            .consumed
            .saturating_sub(consumed)
            .saturating_add(died);
        died.saturating_mul(100) > known.saturating_mul(self.row.order.gate.into())
    }

    /// The next group begins.
    fn begin_group(&mut self) {
        let progress = &mut self.row.progress;
        progress.before = [progress.moved, progress.consumed, progress.died];
    }

    fn end(&mut self, now: Timestamp, state: JobState) {
        self.row.state = state;
        self.row.progress.ended = Some(now);
        self.due = None;
    }

    fn change(&self) -> Change {
        Change::SetJob(Box::new(self.row.clone()))
    }
}

impl Jobs {
    /// A job that is stored.
    pub(crate) fn recover(&mut self, row: JobRow) {
        self.last = self.last.max(row.id);
        self.jobs.insert(row.id, Job::new(row, Position::ZERO));
    }

    pub(crate) fn has_canary(&self, job: u32) -> bool {
        self.jobs
            .get(&job)
            .is_some_and(|job| !job.row.order.canary.is_empty())
    }

    /// A message on its way that a job sent.
    pub(crate) fn sent(&mut self, queue: ObjectId, sequence: Sequence, job: u32) {
        if self.jobs.contains_key(&job) {
            self.out.insert((queue, sequence), job);
        }
    }

    /// All messages on their way are known: those of which nothing is were got by somebody since the job was stored.
    pub(crate) fn recovered(&mut self) {
        let mut out: BTreeMap<u32, u64> = BTreeMap::new();
        for job in self.out.values() {
            let count = out.entry(*job).or_default();
            *count = count.saturating_add(1);
        }
        for (id, job) in &mut self.jobs {
            let there = out.get(id).copied().unwrap_or(0);
            let unknown = job.row.progress.outstanding().saturating_sub(there);
            let consumed = &mut job.row.progress.consumed;
            *consumed = consumed.saturating_add(unknown);
        }
    }

    /// The job that sent a message, of which it hears no more.
    pub(crate) fn let_go(&mut self, queue: ObjectId, sequence: Sequence) -> Option<u32> {
        if self.out.is_empty() {
            return None;
        }
        self.out.remove(&(queue, sequence))
    }

    /// Tells a job what became of a message that it sent.
    pub(crate) fn tell(&mut self, job: u32, fate: Fate) {
        let Some(job) = self.jobs.get_mut(&job) else {
            return;
        };
        let progress = &mut job.row.progress;
        let count = match fate {
            Fate::Consumed => &mut progress.consumed,
            Fate::Died => &mut progress.died,
            Fate::Gone | Fate::Forwarded => &mut progress.gone,
        };
        *count = count.saturating_add(1);
        progress.forwarded = progress
            .forwarded
            .saturating_add((fate == Fate::Forwarded).into());
        if job.row.state == JobState::Done && job.has_failed() {
            // Nothing is left to stop, but the job must not look successful.
            job.row.progress.reason = ReasonCode::TOO_MANY_DIED;
        }
        job.dirty = true;
        self.dirty = true;
        if job.row.state == JobState::Watching {
            job.due = Some(Timestamp::ZERO);
        }
    }

    /// A message left its queue: if a job sent it, that hears what became of it.
    pub(crate) fn left(&mut self, queue: ObjectId, sequence: Sequence, fate: Fate) {
        if let Some(job) = self.let_go(queue, sequence) {
            self.tell(job, fate);
        }
    }

    /// When a job has something to do.
    pub(crate) fn due(&self) -> Option<Timestamp> {
        let store = self.dirty.then(|| self.stored.saturating_add(JOB_PAUSE));
        let free = self.jobs.values().filter(|job| !job.busy);
        free.filter_map(|job| job.due).chain(store).min()
    }
}

/// The request that reads pages of a job. Those of callers count up from the other end.
fn request_of(job: u32) -> RequestId {
    RequestId(u64::MAX.saturating_sub(job.into()))
}

/// The connection of all jobs, which never ends.
const CONNECTION: ConnectionId = ConnectionId(u64::MAX);

fn filter_of(filter: &JobFilter) -> Result<MoveFilter, ReasonCode> {
    let selector = match filter.selector.as_str() {
        "" => None,
        text => Some(Selector::parse(text).map_err(|error| error.reason())?),
    };
    Ok(MoveFilter {
        message_id: filter.message_id,
        correlation_id: filter.correlation_id,
        origin: filter.origin.clone(),
        reason: filter.reason,
        cause_hash: filter.cause_hash,
        since: filter.since,
        until: filter.until,
        selector: selector.map(Arc::new),
        places: None,
    })
}

impl Engine {
    /// Makes a job that waits to be started.
    pub(crate) fn plan_job(&mut self, step: &mut Step<'_>, order: JobOrder) -> Answer {
        filter_of(&order.filter)?;
        let from = self.local(&order.from);
        from.map_err(|reason| Failure::of(reason, &order.from))?;
        if let Some(target) = order.to.as_ref().filter(|_| !order.canary.is_empty())
            && self
                .destination(target, None)
                .is_ok_and(|found| found.remote.is_some())
        {
            return Err(Failure::of(ReasonCode::OPTIONS_ERROR, target));
        }
        self.forget_jobs(step)?;
        self.jobs.last = self.jobs.last.saturating_add(1);
        let row = JobRow {
            id: self.jobs.last,
            state: JobState::Planned,
            order,
            progress: JobProgress::default(),
            created: step.now,
        };
        let job = Job::new(row.clone(), Position::ZERO);
        let position = self.write(step, vec![job.change()]);
        self.jobs.jobs.insert(row.id, Job { position, ..job });
        Ok((position, Reply::Job(Box::new(row))))
    }

    /// Makes room for a job: the oldest that is over goes. 9004 if none is.
    fn forget_jobs(&mut self, step: &mut Step<'_>) -> Result<(), Failure> {
        while self.jobs.jobs.len() >= JOBS_MAX {
            let mut jobs = self.jobs.jobs.iter();
            let over = jobs.find(|(_, job)| !job.row.state.is_active());
            let id = *over.ok_or(ReasonCode::LIMIT_EXCEEDED)?.0;
            self.jobs.jobs.remove(&id);
            self.write(step, vec![Change::DeleteJob { id }]);
        }
        Ok(())
    }

    /// All jobs, the oldest first.
    pub(crate) fn list_jobs(&self) -> (Position, Reply) {
        let jobs = self.jobs.jobs.values();
        let position = jobs.clone().map(|job| job.position).max();
        let rows = jobs.map(|job| job.row.clone()).collect();
        (position.unwrap_or(Position::ZERO), Reply::Jobs(rows))
    }

    /// Starts, halts or ends a job. 2085 if there is none, 2046 if that cannot be done as it is, 2042 if another job is at work on the
    /// queue.
    pub(crate) fn control_job(
        &mut self,
        step: &mut Step<'_>,
        id: u32,
        control: JobControl,
    ) -> Answer {
        use JobState::{
            Cancelled, Done, Paused, Planned, Running, Stopped, Undoing, Undone, Watching,
        };

        let job = self.jobs.jobs.get(&id);
        let job = job.ok_or_else(|| Failure::of(ReasonCode::UNKNOWN_OBJECT_NAME, &id))?;
        let state = job.row.state;
        let next = match (control, state) {
            (JobControl::Start, Planned | Paused | Stopped) => Running,
            (JobControl::Pause, Running | Watching) => Paused,
            (JobControl::Cancel, Planned | Running | Watching | Paused | Stopped) => Cancelled,
            (JobControl::Undo, Running | Watching | Paused | Done | Cancelled | Stopped) => Undoing,
            (JobControl::Start, Running | Watching)
            | (JobControl::Pause, Paused)
            | (JobControl::Cancel, Cancelled)
            | (JobControl::Undo, Undoing | Undone) => {
                return Ok((job.position, Reply::Job(Box::new(job.row.clone()))));
            }
            (JobControl::Start, Done | Cancelled | Undoing | Undone)
            | (JobControl::Pause, Planned | Done | Cancelled | Stopped | Undoing | Undone)
            | (JobControl::Cancel, Done | Undoing | Undone)
            | (JobControl::Undo, Planned) => {
                return Err(Failure::of(ReasonCode::OPTIONS_ERROR, &state.word()));
            }
        };
        if next == Running {
            let from = &job.row.order.from;
            let is_at_work =
                |other: &Job| other.row.state.is_active() && other.row.order.from == *from;
            if let Some(other) = self.jobs.jobs.values().find(|other| is_at_work(other)) {
                return Err(Failure::of(
                    ReasonCode::OBJECT_IN_USE,
                    &format!("job {}", other.row.id),
                ));
            }
        }
        let Some(job) = self.jobs.jobs.get_mut(&id) else {
            return Err(ReasonCode::UNKNOWN_OBJECT_NAME.into());
        };
        match next {
            Running => {
                job.row.state = Running;
                job.row.progress.started.get_or_insert(step.now);
                (job.row.progress.ended, job.row.progress.reason) = (None, ReasonCode::NONE);
                // An operator who starts it again after it stopped has seen to that.
                if state != Paused {
                    job.begin_group();
                }
                job.due = Some(Timestamp::ZERO);
            }
            Undoing => {
                job.row.state = Undoing;
                job.undone = (ObjectId::ZERO, Sequence::ZERO);
                job.due = Some(Timestamp::ZERO);
            }
            Cancelled => job.end(step.now, Cancelled),
            Planned | Watching | Paused | Done | Stopped | Undone => {
                job.row.state = next;
                job.due = None;
            }
        }
        let (change, row) = (job.change(), job.row.clone());
        let position = self.write(step, vec![change]);
        if let Some(job) = self.jobs.jobs.get_mut(&id) {
            (job.position, job.dirty) = (position, false);
        }
        Ok((position, Reply::Job(Box::new(row))))
    }

    /// Lets jobs go on whose time has come: a page of each.
    pub(crate) fn run_jobs(&mut self, step: &mut Step<'_>) {
        if self.jobs.due().is_none_or(|due| due > step.now) {
            return;
        }
        self.store_jobs(step);
        let due = self
            .jobs
            .jobs
            .iter()
            .filter(|(_, job)| !job.busy && job.due.is_some_and(|due| due <= step.now));
        for id in due.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.run_job(step, id);
        }
    }

    /// Stores what became of messages since a while.
    fn store_jobs(&mut self, step: &mut Step<'_>) {
        // A clock that went back does not hold it up.
        self.jobs.stored = self.jobs.stored.min(step.now);
        if !self.jobs.dirty || self.jobs.stored.saturating_add(JOB_PAUSE) > step.now {
            return;
        }
        (self.jobs.dirty, self.jobs.stored) = (false, step.now);
        let jobs = self.jobs.jobs.values_mut().filter(|job| job.dirty);
        let changes = jobs.map(|job| {
            job.dirty = false;
            job.change()
        });
        let changes = changes.collect();
        self.write_any(step, changes);
    }

    fn run_job(&mut self, step: &mut Step<'_>, id: u32) {
        let puts_allowed = self.puts_allowed;
        let Some(job) = self.jobs.jobs.get_mut(&id) else {
            return;
        };
        job.due = None;
        let is_sending = matches!(job.row.state, JobState::Running | JobState::Watching);
        if is_sending && job.batch_size().is_some() && job.has_failed() {
            return self.stop_job(step, id, ReasonCode::TOO_MANY_DIED);
        }
        match job.row.state {
            JobState::Undoing => return self.undo_page(step, id),
            JobState::Watching => {
                if job.row.progress.outstanding() > 0 {
                    // Whoever gets the next one wakes it.
                    return;
                }
                // A batch that only expired or was cleared proves nothing: the next one is no larger.
                let progress = &mut job.row.progress;
                let [_, consumed, _] = progress.before;
                progress.stage = progress
                    .stage
                    .saturating_add((progress.consumed > consumed).into());
                job.begin_group();
                job.row.state = JobState::Running;
            }
            JobState::Running => {}
            JobState::Planned
            | JobState::Paused
            | JobState::Done
            | JobState::Cancelled
            | JobState::Stopped
            | JobState::Undone => return,
        }
        if !puts_allowed {
            job.due = Some(step.now.saturating_add(JOB_PAUSE));
            return;
        }
        let progress = &job.row.progress;
        let [_, consumed, died] = progress.before;
        let known = progress
            .consumed
            .saturating_add(progress.died)
            .saturating_sub(consumed.saturating_add(died));
        if job.group().is_none() && known >= JOB_GATE_WINDOW {
            if job.is_gate_closed() {
                return self.stop_job(step, id, ReasonCode::TOO_MANY_DIED);
            }
            job.begin_group();
        }
        if job.group() == Some(0) {
            job.row.state = JobState::Watching;
            job.due = Some(Timestamp::ZERO);
            return;
        }
        let (order, page) = (job.row.order.clone(), job.page());
        let filter = match filter_of(&order.filter) {
            Ok(filter) => filter,
            Err(reason) => return self.stop_job(step, id, reason),
        };
        let request = Move {
            from: order.from,
            to: order.to.map_or(MoveTo::Origin, MoveTo::Queue),
            filter,
            after: job.row.progress.after,
            last: job.row.progress.last,
            examined_max: u32::try_from(SELECTION_ROWS_MAX).unwrap_or(u32::MAX),
            moved_max: u32::try_from(page).unwrap_or(u32::MAX),
            dry_run: false,
            expiry: order.expiry,
            who: format!("{} (job {id})", order.who),
            keeps_cycles: order.keeps_cycles,
            job: Some(id),
        };
        job.busy = true;
        if let Err(reason) = self.local(&request.from) {
            return self.stop_job(step, id, reason);
        }
        self.move_messages(step, request_of(id), CONNECTION, request, None);
    }

    /// A page of a job is planned: what the job remembers goes with it.
    pub(crate) fn job_moved(&mut self, now: Timestamp, id: u32, page: &MovedPage, plan: &mut Plan) {
        let Some(job) = self.jobs.jobs.get_mut(&id) else {
            return;
        };
        job.busy = false;
        let progress = &mut job.row.progress;
        progress.after = progress.after.max(page.next);
        progress.last = Some(page.last);
        progress.examined = progress.examined.saturating_add(page.examined);
        progress.moved = progress.moved.saturating_add(page.moved);
        let left = page.skipped.saturating_add(page.refused.len() as u64);
        progress.left = progress.left.saturating_add(left);
        if let Some((_, reason)) = page.refused.last() {
            progress.reason = *reason;
        }
        let is_full = page.waits_for.is_some();
        if let Some(reason) = page.waits_for {
            progress.reason = reason;
        }
        let limit = job.row.order.limit;
        let is_over = page.end && !is_full || limit.is_some_and(|limit| progress.moved >= limit);
        if job.row.state == JobState::Running {
            if is_over {
                job.end(now, JobState::Done);
            } else if is_full {
                // The queue sets the pace.
                job.due = Some(now.saturating_add(JOB_PAUSE));
            } else {
                let pause = job.row.order.rate.map_or(Duration::ZERO, |rate| {
                    let moved = u32::try_from(page.moved).unwrap_or(u32::MAX);
                    let pause = Duration::from_secs(1).saturating_mul(moved);
                    pause.checked_div(rate.max(1)).unwrap_or_default()
                });
                job.due = Some(now.saturating_add(pause));
            }
        }
        job.dirty = false;
        plan.changes.push(job.change());
    }

    /// A job ends since it cannot or should not go on.
    fn stop_job(&mut self, step: &mut Step<'_>, id: u32, reason: ReasonCode) {
        let Some(job) = self.jobs.jobs.get_mut(&id) else {
            return;
        };
        job.busy = false;
        job.row.progress.reason = reason;
        job.end(step.now, JobState::Stopped);
        let change = job.change();
        let position = self.write(step, vec![change]);
        if let Some(job) = self.jobs.jobs.get_mut(&id) {
            job.position = position;
        }
        let event = crate::Event::JobStopped { job: id, reason };
        step.report(position, event);
    }

    /// Takes the next messages back that a job sent and nobody has got.
    fn undo_page(&mut self, step: &mut Step<'_>, id: u32) {
        let Some(from) = self.jobs.jobs.get(&id).map(|job| job.undone) else {
            return;
        };
        let out = self.jobs.out.range((Excluded(from), Unbounded));
        let mut apart = Vec::new();
        let mut next = None;
        for (place, job) in out {
            if apart.len() == SELECTION_ROWS_MAX {
                break;
            }
            next = Some(*place);
            let (queue, sequence) = *place;
            let is_free = || {
                let entry = self.entry(queue, sequence);
                entry.is_some_and(|entry| matches!(entry.state, State::Available | State::Delayed))
            };
            if *job == id && is_free() {
                apart.push(Apart {
                    queue,
                    sequence,
                    row: None,
                    why: Leaving::TakenBack,
                });
            }
        }
        let is_over = next.is_none();
        self.leave_apart(step, apart);
        let Some(job) = self.jobs.jobs.get_mut(&id) else {
            return;
        };
        match next {
            Some(next) => {
                job.undone = next;
                job.due = Some(Timestamp::ZERO);
            }
            None => job.end(step.now, JobState::Undone),
        }
        if is_over {
            let change = job.change();
            let position = self.write(step, vec![change]);
            if let Some(job) = self.jobs.jobs.get_mut(&id) {
                job.position = position;
            }
        }
    }

    /// Plans that a message that a job sent is again what it was, where it was.
    pub(crate) fn plan_taken_back(
        &mut self,
        step: &mut Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        row: Box<MessageRow>,
        plan: &mut Plan,
    ) {
        let Some(entry) = self.entry(queue, sequence) else {
            return;
        };
        let sent = row.descriptor.failure.as_ref().and_then(|f| f.sent.clone());
        let from = self.queues.get(&queue).map(|q| q.name.clone());
        let is_back = match (sent, from) {
            (Some(sent), Some(from)) => {
                let job = sent.job;
                let who = self
                    .jobs
                    .jobs
                    .get(&job)
                    .map(|job| job.row.order.who.clone());
                let who = format!("{} (job {job})", who.unwrap_or_default());
                let order = Order {
                    who: &who,
                    reason: AccountReason::Restored,
                    way: Way::Operator { anew: false },
                    expiry: MoveExpiry::Original,
                    header: false,
                    dry_run: false,
                };
                let moving = Moving {
                    queue,
                    from,
                    sequence,
                    origin: self.origin(&row),
                    row,
                    entry,
                    message: None,
                };
                // It hears no more of it: it was not got, and did not die.
                self.jobs.let_go(queue, sequence);
                let is_back = self.plan_unsent(step, moving, *sent, &order, plan).is_ok();
                if is_back && let Some(job) = self.jobs.jobs.get_mut(&job) {
                    job.row.progress.undone = job.row.progress.undone.saturating_add(1);
                    job.dirty = true;
                    self.jobs.dirty = true;
                } else {
                    self.jobs.sent(queue, sequence, job);
                }
                is_back
            }
            (Some(_) | None, Some(_) | None) => false,
        };
        if !is_back && entry.state == State::Fetching {
            plan.shown.push((queue, sequence));
        }
    }
}
