//! Redrive jobs: dead messages that are sent on their way again page by page, each page in one write set with what the job remembers,
//! so that a restart goes on where it ended.
//!
//! A few messages can go first. What becomes of each is told to its job: somebody got it and committed, or it died again. If too many
//! die, the job stops, and the others stay where they are. While nobody has got a message it can be taken back.
//!
//! Invariants:
//! - A job has at most one page under way.
//! - A message that a job sent is tracked until its outcome has been counted, once.

mod job;

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::time::Duration;

use ferrymq_selector::Selector;
use ferrymq_types::{
    Change, JobFilter, JobOrder, JobProgress, JobRow, JobState, ObjectId, Position, ReasonCode,
    Sequence, Timestamp,
};

use crate::api::{
    Answer, Event, Failure, JobControl, Move, MoveFilter, MoveTo, MovedPage, Reply, Step,
};
use crate::catalog::Catalog;
use crate::entry::Entry;
use crate::journal::Journal;
use crate::limits::{JOB_GATE_WINDOW, JOB_PAUSE, JOBS_MAX, SELECTION_ROWS_MAX};
use crate::queues::Queues;
use crate::work::BTreeMap;
use job::Job;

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

/// What became of a message that a job sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    Consumed,
    Died,
    Gone,
    /// A channel transferred it, or it was published; its outcome is not known here.
    Forwarded,
}

pub(crate) fn filter_of(filter: &JobFilter) -> Result<MoveFilter, ReasonCode> {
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

/// What a job needs next.
#[derive(Debug)]
pub(crate) enum JobWork {
    Wait,
    Stop(ReasonCode),
    /// Take the next page of messages back.
    Undo,
    /// Move this page.
    Move(Box<Move>),
}

/// A message, by its queue and sequence.
type Place = (ObjectId, Sequence);

impl Jobs {
    /// A job that is stored.
    pub(crate) fn recover(&mut self, row: JobRow) {
        self.last = self.last.max(row.id);
        self.jobs.insert(row.id, Job::new(row));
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

    /// Makes room for a job: the oldest that is over goes. 9004 if none is.
    fn forget_jobs(&mut self, journal: &mut Journal, step: &mut Step<'_>) -> Result<(), Failure> {
        while self.jobs.len() >= JOBS_MAX {
            let mut jobs = self.jobs.iter();
            let over = jobs.find(|(_, job)| !job.row.state.is_active());
            let id = *over.ok_or(ReasonCode::LIMIT_EXCEEDED)?.0;
            self.jobs.remove(&id);
            journal.write(step, vec![Change::DeleteJob { id }]);
        }
        Ok(())
    }

    /// All jobs, the oldest first.
    pub(crate) fn list_jobs(&self) -> (Position, Reply) {
        let jobs = self.jobs.values();
        let position = jobs.clone().map(|job| job.position).max();
        let rows = jobs.map(|job| job.row.clone()).collect();
        (position.unwrap_or(Position::ZERO), Reply::Jobs(rows))
    }

    /// Starts, halts or ends a job. 2085 if there is none, 2046 if that cannot be done as it is, 2042 if another job is at work on the
    /// queue.
    pub(crate) fn control_job(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        id: u32,
        control: JobControl,
    ) -> Answer {
        use JobState::{
            Cancelled, Done, Paused, Planned, Running, Stopped, Undoing, Undone, Watching,
        };

        let job = self.jobs.get(&id);
        let job = job.ok_or_else(|| Failure::of(ReasonCode::UNKNOWN_OBJECT_NAME, &id))?;
        let state = job.row.state;
        let next = match (control, state) {
            (JobControl::Start, Planned | Paused | Stopped) => Running,
            (JobControl::Pause, Running | Watching) => Paused,
            (JobControl::Cancel, Planned | Running | Watching | Paused | Stopped) => Cancelled,
            (JobControl::Undo, Running | Watching | Paused | Done | Cancelled | Stopped) => Undoing,
            // Messages that were locked or refused the last time may be free now.
            (JobControl::Undo, Undone) if job.row.progress.outstanding() > 0 => Undoing,
            (JobControl::Start, Running | Watching)
            | (JobControl::Pause, Paused)
            | (JobControl::Cancel, Cancelled)
            | (JobControl::Undo, Undoing | Undone) => return job.reply(),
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
            if let Some(other) = self.jobs.values().find(|other| is_at_work(other)) {
                let other = format!("job {}", other.row.id);
                return Err(Failure::of(ReasonCode::OBJECT_IN_USE, &other));
            }
        }
        let job = self
            .jobs
            .get_mut(&id)
            .ok_or(ReasonCode::UNKNOWN_OBJECT_NAME)?;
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
        job.store(journal, step);
        job.reply()
    }

    /// Stores what became of messages since a while.
    fn store_jobs(&mut self, journal: &mut Journal, step: &mut Step<'_>) {
        // A clock that went back does not hold it up.
        self.stored = self.stored.min(step.now);
        if !self.dirty || self.stored.saturating_add(JOB_PAUSE) > step.now {
            return;
        }
        (self.dirty, self.stored) = (false, step.now);
        let jobs = self.jobs.values_mut().filter(|job| job.dirty);
        let changes = jobs.map(|job| {
            job.dirty = false;
            job.change()
        });
        let changes = changes.collect();
        journal.write_any(step, changes);
    }

    /// Advances a job that is due, and returns what must be done for it.
    pub(crate) fn advance(&mut self, catalog: &Catalog, now: Timestamp, id: u32) -> JobWork {
        let puts_allowed = catalog.puts_allowed();
        let Some(job) = self.jobs.get_mut(&id) else {
            return JobWork::Wait;
        };
        job.due = None;
        let is_sending = matches!(job.row.state, JobState::Running | JobState::Watching);
        if is_sending && job.batch_size().is_some() && job.has_failed() {
            return JobWork::Stop(ReasonCode::TOO_MANY_DIED);
        }
        match job.row.state {
            JobState::Undoing => return JobWork::Undo,
            JobState::Watching => {
                if job.row.progress.outstanding() > 0 {
                    // Whoever gets the next one wakes it.
                    return JobWork::Wait;
                }
                // A batch that only expired or was cleared proves nothing: the next one is no larger.
                let (consumed, died) = job.outcomes();
                let progress = &mut job.row.progress;
                if progress.forwarded > 0
                    && (consumed, died) == (0, 0)
                    && catalog.qmgr().attributes.uniform_cluster().is_some()
                {
                    // The batch has moved to a consumer on another member, where its outcome cannot be observed.
                    return JobWork::Stop(ReasonCode::OPTION_NOT_VALID_FOR_TYPE);
                }
                progress.stage = progress.stage.saturating_add((consumed > 0).into());
                job.begin_group();
                job.row.state = JobState::Running;
            }
            JobState::Running => {}
            JobState::Planned
            | JobState::Paused
            | JobState::Done
            | JobState::Cancelled
            | JobState::Stopped
            | JobState::Undone => return JobWork::Wait,
        }
        if !puts_allowed {
            job.due = Some(now.saturating_add(JOB_PAUSE));
            return JobWork::Wait;
        }
        let (consumed, died) = job.outcomes();
        if job.group().is_none() && consumed.saturating_add(died) >= JOB_GATE_WINDOW {
            if job.fails_gate(0) {
                return JobWork::Stop(ReasonCode::TOO_MANY_DIED);
            }
            job.begin_group();
        }
        if job.group() == Some(0) {
            job.row.state = JobState::Watching;
            job.due = Some(Timestamp::ZERO);
            return JobWork::Wait;
        }
        let (order, page) = (job.row.order.clone(), job.page());
        let filter = match filter_of(&order.filter) {
            Ok(filter) => filter,
            Err(reason) => return JobWork::Stop(reason),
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
        if let Err(reason) = catalog.local(&request.from) {
            return JobWork::Stop(reason);
        }
        JobWork::Move(Box::new(request))
    }

    /// A page of a job is planned: what the job remembers goes with it.
    pub(crate) fn job_moved(
        &mut self,
        now: Timestamp,
        id: u32,
        page: &MovedPage,
        changes: &mut Vec<Change>,
    ) {
        let Some(job) = self.jobs.get_mut(&id) else {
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
        changes.push(job.change());
    }

    /// A job ends since it cannot or should not go on.
    pub(crate) fn stop_job(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        id: u32,
        reason: ReasonCode,
    ) {
        let Some(job) = self.jobs.get_mut(&id) else {
            return;
        };
        job.busy = false;
        job.row.progress.reason = reason;
        job.end(step.now, JobState::Stopped);
        let position = job.store(journal, step);
        let event = Event::JobStopped { job: id, reason };
        step.report(position, event);
    }

    /// Stores a job that waits to be started.
    pub(crate) fn create(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        order: JobOrder,
        last: Option<Sequence>,
    ) -> Answer {
        self.forget_jobs(journal, step)?;
        self.last = self.last.saturating_add(1);
        let row = JobRow {
            id: self.last,
            state: JobState::Planned,
            order,
            progress: JobProgress {
                last,
                ..JobProgress::default()
            },
            created: step.now,
        };
        let job = self.jobs.entry(row.id).or_insert(Job::new(row));
        job.store(journal, step);
        job.reply()
    }

    /// Stores progress if that is due, and returns the jobs that have work to do.
    pub(crate) fn tick(&mut self, journal: &mut Journal, step: &mut Step<'_>) -> Vec<u32> {
        if self.due().is_none_or(|due| due > step.now) {
            return Vec::new();
        }
        self.store_jobs(journal, step);
        let due = self
            .jobs
            .iter()
            .filter(|(_, job)| !job.busy && job.due.is_some_and(|due| due <= step.now));
        due.map(|(id, _)| *id).collect()
    }

    /// The next messages that an undo can take back, and where it continues; `None` at the end.
    pub(crate) fn next_to_undo(&self, queues: &Queues, id: u32) -> (Vec<Place>, Option<Place>) {
        let Some(from) = self.jobs.get(&id).map(|job| job.undone) else {
            return (Vec::new(), None);
        };
        let out = self.out.range((Excluded(from), Unbounded));
        let mut found = Vec::new();
        let mut next = None;
        for (place, job) in out {
            if found.len() == SELECTION_ROWS_MAX {
                break;
            }
            next = Some(*place);
            let (queue, sequence) = *place;
            let is_free = |entry: Entry| entry.state.is_free();
            if *job == id && queues.entry(queue, sequence).is_some_and(is_free) {
                found.push(*place);
            }
        }
        (found, next)
    }

    /// Records how far an undo has come, or with `None` that it is complete.
    pub(crate) fn undone_to(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        id: u32,
        next: Option<Place>,
    ) {
        let Some(job) = self.jobs.get_mut(&id) else {
            return;
        };
        match next {
            Some(next) => {
                job.undone = next;
                job.due = Some(Timestamp::ZERO);
            }
            None => {
                job.end(step.now, JobState::Undone);
                job.store(journal, step);
            }
        }
    }

    pub(crate) fn author(&self, job: u32) -> &str {
        self.jobs.get(&job).map_or("", |job| &job.row.order.who)
    }

    pub(crate) fn count_undone(&mut self, job: u32) {
        if let Some(job) = self.jobs.get_mut(&job) {
            job.row.progress.undone = job.row.progress.undone.saturating_add(1);
            job.dirty = true;
            self.dirty = true;
        }
    }
}
