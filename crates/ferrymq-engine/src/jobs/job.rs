//! One redrive job: its batches, its rate and its failure gate.

use ferrymq_types::{Change, JobRow, JobState, ObjectId, Position, Sequence, Timestamp};

use crate::api::{Answer, Reply, Step};
use crate::journal::Journal;
use crate::limits::{JOB_GATE_WINDOW, SELECTION_ROWS_MAX};

/// The factor by which batches grow after the last canary batch.
const RAMP_FACTOR: u64 = 5;

#[derive(Debug)]
pub(super) struct Job {
    pub(super) row: JobRow,
    /// The write set that has it as it is.
    pub(super) position: Position,
    /// When there is something to do.
    pub(super) due: Option<Timestamp>,
    /// Whether a page is being read.
    pub(super) busy: bool,
    /// Whether its progress is newer than what is stored.
    pub(super) dirty: bool,
    /// How far the taking back is.
    pub(super) undone: (ObjectId, Sequence),
}

impl Job {
    pub(super) fn new(row: JobRow) -> Self {
        Self {
            due: row.state.is_active().then_some(Timestamp::ZERO),
            row,
            position: Position::ZERO,
            busy: false,
            dirty: false,
            undone: (ObjectId::ZERO, Sequence::ZERO),
        }
    }

    /// Messages that may go now, in a page.
    pub(super) fn page(&self) -> u64 {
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
    pub(super) fn batch_size(&self) -> Option<u64> {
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
    pub(super) fn group(&self) -> Option<u64> {
        let moved = (self.row.progress.moved).saturating_sub(self.row.progress.before[0]);
        Some(self.batch_size()?.saturating_sub(moved))
    }

    /// How many messages were consumed, and how many died, since the present batch began.
    pub(super) fn outcomes(&self) -> (u64, u64) {
        let progress = &self.row.progress;
        let [_, consumed, died] = progress.before;
        (
            progress.consumed.saturating_sub(consumed),
            progress.died.saturating_sub(died),
        )
    }

    /// Whether the present batch fails the gate even if all its remaining messages are consumed.
    pub(super) fn has_failed(&self) -> bool {
        let unsent = self.group().filter(|_| self.row.state != JobState::Done);
        let outstanding = self.row.progress.outstanding();
        self.fails_gate(outstanding.saturating_add(unsent.unwrap_or(0)))
    }

    /// Whether too many of the present batch have died, if `more` of its messages are yet consumed.
    pub(super) fn fails_gate(&self, more: u64) -> bool {
        let (consumed, died) = self.outcomes();
        let all = consumed.saturating_add(died).saturating_add(more);
        died.saturating_mul(100) > all.saturating_mul(self.row.order.gate.into())
    }

    /// The next group begins.
    pub(super) fn begin_group(&mut self) {
        let progress = &mut self.row.progress;
        progress.before = [progress.moved, progress.consumed, progress.died];
    }

    pub(super) fn end(&mut self, now: Timestamp, state: JobState) {
        self.row.state = state;
        self.row.progress.ended = Some(now);
        self.due = None;
    }

    pub(super) fn change(&self) -> Change {
        Change::SetJob(Box::new(self.row.clone()))
    }

    /// Stores the job as it is.
    pub(super) fn store(&mut self, journal: &mut Journal, step: &mut Step<'_>) -> Position {
        self.dirty = false;
        self.position = journal.write(step, vec![self.change()]);
        self.position
    }

    pub(super) fn reply(&self) -> Answer {
        Ok((self.position, Reply::Job(Box::new(self.row.clone()))))
    }
}
