//! How units of work ended, and puts with a token: kept for a while, for whoever lost the answer (invariants A6, I1).

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_types::{Change, Position, Timestamp, UnitOfWorkId, UnitOfWorkOutcome, UnitOfWorkRow};

use super::Journal;
use crate::api::{Reply, ScopedId, Step, id_range};
use crate::limits::{CHANGES_PER_WRITE_SET, OUTCOME_KEPT, OUTCOME_SCAN_INTERVAL};
use crate::ordered::Ordered;

/// The row whose time is [`Outcomes::horizon`]. It is written only when outcomes are forgotten early.
const HORIZON_ROW: UnitOfWorkId = UnitOfWorkId::new(*b"\0outcome horizon");

#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) row: UnitOfWorkRow,
    /// The write set that it depends on.
    pub(crate) position: Position,
    /// Whether the journal has a row for it.
    written: bool,
}

/// Outcomes by id and by age.
#[derive(Debug, Default)]
pub(crate) struct Outcomes {
    by_id: BTreeMap<UnitOfWorkId, Outcome>,
    by_time: Ordered<(Timestamp, UnitOfWorkId), ()>,
    /// Rows to delete with the next write set.
    forgotten: Vec<UnitOfWorkId>,
    scanned: Timestamp,
    /// When this run began. Who lost an answer could not ask before it, however long the queue manager was down or wherever the
    /// wall clock is now: nothing is forgotten earlier than its time after that.
    started: Timestamp,
    /// Every outcome after this time is still here.
    horizon: Timestamp,
    /// The next write set must store the horizon.
    horizon_unwritten: bool,
}

impl Outcomes {
    pub(crate) fn get(&self, id: UnitOfWorkId) -> Option<&Outcome> {
        let (first, last) = id_range(id);
        self.by_id
            .range(first..=last)
            .next()
            .map(|(_, outcome)| outcome)
    }

    /// Whether a commit at or after `time` would still be on record.
    fn is_complete_since(&self, time: Timestamp) -> bool {
        time > self.horizon
    }

    /// The stored ids that belong to no user.
    fn unscoped(&self) -> BTreeSet<UnitOfWorkId> {
        let stored = self.by_id.values().filter(|outcome| outcome.written);
        stored
            .map(|outcome| outcome.row.id)
            .filter(|id| ScopedId::of(*id).is_none())
            .collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// The queue manager starts.
    pub(crate) fn start(&mut self, now: Timestamp) {
        self.started = now;
        // Earlier runs forgot in order of age, and nothing younger than `OUTCOME_KEPT` without storing the horizon.
        let oldest = self.by_time.first().map_or(now, |((time, _), ())| time);
        self.horizon = self.horizon.max(oldest.min(earlier(now, OUTCOME_KEPT)));
    }

    pub(crate) fn insert(&mut self, row: UnitOfWorkRow, position: Position, written: bool) {
        if row.id == HORIZON_ROW {
            self.horizon = self.horizon.max(row.time);
            return;
        }
        self.by_time.insert((row.time, row.id), ());
        self.by_id.insert(
            row.id,
            Outcome {
                row,
                position,
                written,
            },
        );
    }

    fn forget_first(&mut self) {
        let Some(((time, id), ())) = self.by_time.pop_first() else {
            return;
        };
        self.horizon = self.horizon.max(time);
        if self
            .by_id
            .remove(&id)
            .is_some_and(|outcome| outcome.written)
        {
            self.forgotten.push(id);
        }
    }

    /// When old ones are to be looked for.
    pub(crate) fn due(&self) -> Option<Timestamp> {
        let ((oldest, _), ()) = self.by_time.first()?;
        let due = oldest.max(self.started).saturating_add(OUTCOME_KEPT);
        Some(due.max(self.scanned.saturating_add(OUTCOME_SCAN_INTERVAL)))
    }

    pub(super) fn take_forgotten(&mut self, changes: &mut Vec<Change>) {
        if !self.forgotten.is_empty() && std::mem::take(&mut self.horizon_unwritten) {
            changes.push(Change::SetUnitOfWork(UnitOfWorkRow {
                id: HORIZON_ROW,
                outcome: UnitOfWorkOutcome::BackedOut,
                time: self.horizon,
                message_id: None,
            }));
        }
        let some = self.forgotten.len().min(CHANGES_PER_WRITE_SET);
        changes.extend(
            self.forgotten
                .drain(..some)
                .map(|id| Change::DeleteUnitOfWork { id }),
        );
    }
}

/// The time `by` before `now`.
pub(crate) fn earlier(now: Timestamp, by: core::time::Duration) -> Timestamp {
    let by = u64::try_from(by.as_millis()).unwrap_or(u64::MAX);
    Timestamp::from_millis(now.as_millis().saturating_sub(by))
}

impl Journal {
    /// Keeps an outcome; `written` says whether the journal has a row for it. Of what had no effect it has none: an id that
    /// is not known was not committed.
    pub(crate) fn remember_outcome(
        &mut self,
        row: UnitOfWorkRow,
        position: Position,
        written: bool,
    ) {
        self.outcomes.insert(row, position, written);
        while self.outcomes.len() > self.limits.outcomes_max {
            self.outcomes.horizon_unwritten = true;
            self.outcomes.forget_first();
        }
    }

    /// Forgets what is past its time, with a write set for what has rows.
    pub(crate) fn forget_outcomes(&mut self, step: &mut Step<'_>) {
        let Some(due) = self.outcomes.due().filter(|due| *due <= step.now) else {
            return;
        };
        if due.saturating_add(OUTCOME_SCAN_INTERVAL) < step.now {
            // The clock jumped, so the outcomes that are dropped now may be recent.
            self.outcomes.horizon = step.now;
        }
        self.outcomes.scanned = step.now;
        while let Some(((time, _), ())) = self.outcomes.by_time.first()
            && time.saturating_add(OUTCOME_KEPT) <= step.now
        {
            self.outcomes.forget_first();
        }
        while !self.outcomes.forgotten.is_empty() {
            self.write(step, Vec::new());
        }
    }

    /// Keeps the timers running after the clock has gone back.
    pub(crate) fn clamp(&mut self, now: Timestamp) {
        self.outcomes.scanned = self.outcomes.scanned.min(now);
        self.outcomes.started = self.outcomes.started.min(now);
        self.outcomes.horizon = self.outcomes.horizon.min(now);
    }

    pub(crate) fn get_unit_of_work(&self, id: UnitOfWorkId) -> (Position, Reply) {
        match self.outcomes.get(id) {
            Some(outcome) => (
                outcome.position,
                Reply::UnitOfWork(Some(outcome.row.clone())),
            ),
            None => (Position::ZERO, Reply::UnitOfWork(None)),
        }
    }

    pub(crate) fn outcome(&self, id: UnitOfWorkId) -> Option<&Outcome> {
        self.outcomes.get(id)
    }

    pub(crate) fn next_tick(&self) -> Option<Timestamp> {
        self.outcomes.due()
    }

    /// Keeps every outcome for its full time from `now`.
    pub(crate) fn restart_retention(&mut self, now: Timestamp) {
        self.outcomes.start(now);
    }

    pub(crate) fn unscoped_outcomes(&self) -> BTreeSet<UnitOfWorkId> {
        self.outcomes.unscoped()
    }

    pub(crate) fn has_all_outcomes_since(&self, time: Timestamp) -> bool {
        self.outcomes.is_complete_since(time)
    }
}
