//! The commit of a replicated queue manager: write sets go through the group's log, for one epoch.

use std::fmt;

use bytes::Bytes;
use ferrymq_replica::{Event, Leadership, Proposer, Replica, ReplicaStore};
use ferrymq_store::{Pressure, ReplyGate};
use ferrymq_types::{Epoch, Position, WriteSet};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::batch_timer::BatchTimer;
use super::commit::{Progress, Room, log_bytes};
use super::condition::WriteTimes;
use super::pipeline::{BATCH_BYTES, Pipeline};
use super::removal_delay::RemovalDelay;
use super::{Condition, Held};
use crate::text::with_causes;

pub struct GroupCommit {
    proposer: Proposer,
    events: mpsc::UnboundedReceiver<Event>,
    pub(super) replica: Replica,
    store: ReplicaStore,
    epoch: Epoch,
    pub(crate) committed: Position,
    /// The note for the next batch.
    note: Option<Bytes>,
    pipeline: Pipeline,
    /// When to submit again, even if nothing is committed until then.
    pub(super) batch_due: Option<Instant>,
    notes_in_flight: usize,
    /// Of the write sets that are not submitted yet.
    waiting_bytes: u64,
    delay: RemovalDelay,
    commits: BatchTimer,
    proposals: BatchTimer,
}

impl fmt::Debug for GroupCommit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GroupCommit")
            .field("epoch", &self.epoch)
            .finish_non_exhaustive()
    }
}

impl GroupCommit {
    pub fn new(leadership: Leadership, replica: Replica, store: ReplicaStore) -> Self {
        let (sender, events) = mpsc::unbounded_channel();
        Self {
            epoch: leadership.epoch(),
            committed: leadership.position(),
            // A failure means that the engine has stopped.
            proposer: leadership.into_proposer(move |event| drop(sender.send(event))),
            events,
            replica,
            store,
            waiting_bytes: 0,
            delay: RemovalDelay::default(),
            commits: BatchTimer::default(),
            proposals: BatchTimer::default(),
            note: None,
            pipeline: Pipeline::new(Instant::now()),
            batch_due: None,
            notes_in_flight: 0,
        }
    }

    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    pub fn store(&self) -> &ReplicaStore {
        &self.store
    }

    /// No reply that is made from now on leaves before this note is committed.
    pub(super) fn set_note(&mut self, note: Bytes) {
        self.note = Some(note);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.pipeline.waiting_since().is_none() && self.delay.deadline().is_none()
    }

    fn takes_batch(&self, now: Instant) -> bool {
        !self.proposer.is_congested() && self.pipeline.takes(self.waiting_bytes, now)
    }

    /// Proposes a batch or, for replies that no batch will confirm, begins a leadership proof.
    pub(super) fn submit(
        &mut self,
        sets: &mut Vec<WriteSet>,
        gate: &mut ReplyGate<Held>,
        mut submitted: impl FnMut(WriteSet),
    ) -> Result<(), String> {
        let now = Instant::now();
        if let Some(last) = sets.last() {
            self.commits.begin(last.position, now);
        }
        self.waiting_bytes = sets.iter().map(log_bytes).sum();
        let has_room = self.takes_batch(now);
        // A note, or a reply that only needs the leader confirmed, wants a batch now.
        let may_wait = |first: &WriteSet| {
            has_room && self.note.is_none() && !gate.has_uncovered_before(first.position)
        };
        let delayable = if sets.first().is_some_and(may_wait) {
            &sets[..]
        } else {
            &[]
        };
        let waits = self.delay.delays(delayable, now);
        while !waits && (!sets.is_empty() || self.note.is_some()) && self.takes_batch(now) {
            let mut bytes = 0;
            let fitting = sets.iter().take_while(|set| {
                let is_first = bytes == 0;
                bytes += log_bytes(set);
                is_first || bytes <= BATCH_BYTES
            });
            let count = fitting.count();
            let batch = sets.drain(..count);
            self.waiting_bytes -= batch.as_slice().iter().map(log_bytes).sum::<u64>();
            self.pipeline.submitted(now);
            self.notes_in_flight += usize::from(self.note.is_some());
            self.proposer
                .submit(batch.as_slice(), self.note.take())
                .map_err(|e| with_causes(&e))?;
            if let Some(last) = batch.as_slice().last() {
                gate.submitted(last.position);
                self.proposals.begin(last.position, now);
            }
            self.delay.submitted(batch.as_slice());
            batch.for_each(&mut submitted);
        }
        let gathers = !waits && !sets.is_empty() && !self.proposer.is_congested();
        self.batch_due = self.pipeline.gathers_until().filter(|_| gathers);
        // A proof could overtake a note.
        if sets.is_empty() && self.note.is_none() && self.notes_in_flight == 0 && gate.wants_proof()
        {
            gate.proving(self.proposer.prove());
        }
        Ok(())
    }

    pub(super) fn poll(&mut self) -> Option<Result<Progress, String>> {
        let event = self.events.try_recv().ok()?;
        Some(self.progress(event))
    }

    pub(super) async fn next(&mut self) -> Result<Progress, String> {
        let event = match self.delay.deadline() {
            None => self.events.recv().await,
            Some(deadline) => match timeout_at(deadline, self.events.recv()).await {
                Ok(event) => event,
                // Nothing is new, but the caller submits again.
                Err(_) => return Ok(Progress::Durable(self.committed)),
            },
        };
        self.progress(event.ok_or("its replica has stopped")?)
    }

    fn progress(&mut self, event: Event) -> Result<Progress, String> {
        match event {
            Event::Committed { position, note } => {
                self.committed = position;
                let now = Instant::now();
                self.delay.committed(position, now);
                self.pipeline.committed(now);
                self.commits.end(position, now);
                self.proposals.end(position, now);
                self.notes_in_flight -= usize::from(note.is_some());
                Ok(Progress::Durable(position))
            }
            Event::Proved(ticket) => Ok(Progress::Proved(ticket)),
            Event::Deposed(cause) => Err(cause),
        }
    }

    pub(super) fn room(&self, uncommitted: u64, extra_reserve: u64) -> Room {
        self.store.set_extra_reserve(extra_reserve);
        let with_pending = |journal: Pressure| Pressure {
            used: journal.used.saturating_add(self.waiting_bytes),
            reserved: uncommitted,
            ..journal
        };
        let own = with_pending(self.store.pressure(0));
        let standby = self.replica.standby_pressure().map(with_pending);
        let fuller = standby.filter(|standby| standby.room() < own.room());
        let journal = fuller.unwrap_or(own);
        let takes_puts = !journal.is_full() && self.space_problem().is_none();
        let is_disk_full = !takes_puts && self.replica.is_disk_full();
        Room {
            is_of_standby: fuller.is_some(),
            ..Room::new(journal, takes_puts, is_disk_full)
        }
    }

    fn space_problem(&self) -> Option<String> {
        self.store
            .health()
            .problem
            .or_else(|| self.replica.space_problem())
    }

    pub(super) fn report(&self, condition: &Condition, shortage: Option<String>) {
        let progress = self.pipeline.waiting_since().unwrap_or_else(Instant::now);
        condition.note_write_times(&WriteTimes {
            commit: self.commits.times(),
            sync: None,
            replication: Some(self.proposals.times()),
        });
        condition.update(
            self.space_problem().or(shortage),
            self.store.health().damage.is_some(),
            progress.into_std(),
        );
    }
}
