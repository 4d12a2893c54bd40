//! How units of work ended, and puts with a token: kept for a while, for whoever lost the answer (invariants A6, I1).

use std::ops::Bound::{Excluded, Unbounded};
use std::time::Duration;

use ferrymq_types::{Change, Position, Timestamp, UnitOfWorkId, UnitOfWorkOutcome, UnitOfWorkRow};

use super::Journal;
use super::retention::{Key, Producer, Retention};
use crate::api::{ConnectionId, Reply, ScopedId, Step, id_range};
use crate::limits::{CHANGES_PER_WRITE_SET, OUTCOME_KEPT, OUTCOME_SCAN_INTERVAL};
use crate::work::{BTreeMap, BTreeSet};

/// The row whose time is [`Outcomes::horizon`]. It is written only when outcomes are forgotten early or adopted.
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
    retention: Retention,
    /// When an outcome was last dropped early, and its age.
    last_dropped: Option<(Timestamp, Duration)>,
    /// The age at which early dropping began, until it is logged.
    unreported: Option<Duration>,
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

    fn insert(&mut self, row: UnitOfWorkRow, position: Position, written: bool) {
        self.by_id.insert(
            row.id,
            Outcome {
                row,
                position,
                written,
            },
        );
    }

    /// The age at which an outcome was last dropped early, unless that was long ago.
    fn shortened_window(&self, now: Timestamp) -> Option<Duration> {
        let (at, age) = self.last_dropped?;
        (now.since(at) < OUTCOME_KEPT).then_some(age)
    }

    fn forget_early(&mut self, key: Key, now: Timestamp) {
        let age = now.since(key.0).min(OUTCOME_KEPT);
        if self.shortened_window(now).is_none() {
            self.unreported = Some(age);
        }
        self.last_dropped = Some((now, age));
        self.horizon_unwritten = true;
        self.forget(key);
    }

    fn forget(&mut self, (time, id): Key) {
        self.retention.remove((time, id));
        self.horizon = self.horizon.max(time);
        if self
            .by_id
            .remove(&id)
            .is_some_and(|outcome| outcome.written)
        {
            self.forgotten.push(id);
        }
    }

    const fn horizon_change(&self) -> Change {
        Change::SetUnitOfWork(UnitOfWorkRow {
            id: HORIZON_ROW,
            outcome: UnitOfWorkOutcome::BackedOut,
            time: self.horizon,
            message_id: None,
        })
    }

    pub(super) fn take_forgotten(&mut self, changes: &mut Vec<Change>) {
        if !self.forgotten.is_empty() && std::mem::take(&mut self.horizon_unwritten) {
            changes.push(self.horizon_change());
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
pub(crate) fn earlier(now: Timestamp, by: Duration) -> Timestamp {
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
        producer: Producer,
    ) {
        let (outcomes, now) = (&mut self.outcomes, row.time);
        outcomes.retention.insert((now, row.id), producer);
        outcomes.insert(row, position, written);
        while let Some(key) = outcomes.retention.next_excess(self.limits.outcomes_max) {
            outcomes.forget_early(key, now);
        }
    }

    /// The next page of commits, and the time up to which some have been forgotten.
    pub(crate) fn commits(&self, after: Option<UnitOfWorkId>) -> (Vec<UnitOfWorkRow>, Timestamp) {
        let later = (after.map_or(Unbounded, Excluded), Unbounded);
        let rows = self.outcomes.by_id.range(later).map(|(_, it)| &it.row);
        let commits = rows.filter(|row| row.outcome == UnitOfWorkOutcome::Committed);
        let page = commits.take(CHANGES_PER_WRITE_SET / 2).cloned().collect();
        (page, self.outcomes.horizon)
    }

    /// Keeps the commits of a member that leaves, like those of an earlier run.
    pub(crate) fn adopt_commits(
        &mut self,
        step: &mut Step<'_>,
        mut rows: Vec<UnitOfWorkRow>,
        horizon: Timestamp,
    ) -> Position {
        let outcomes = &mut self.outcomes;
        outcomes.horizon = outcomes.horizon.max(horizon);
        let mut changes = vec![outcomes.horizon_change()];
        rows.retain(|row| {
            let Some(known) = outcomes.get(row.id).map(|it| it.row.clone()) else {
                return true;
            };
            // A put that was fenced here may have been repeated there.
            let is_replaced = known.outcome == UnitOfWorkOutcome::BackedOut;
            if is_replaced {
                outcomes.retention.remove((known.time, known.id));
                let old = outcomes.by_id.remove(&known.id);
                if old.is_some_and(|it| it.written) && known.id != row.id {
                    changes.push(Change::DeleteUnitOfWork { id: known.id });
                }
            }
            is_replaced
        });
        changes.extend(rows.iter().cloned().map(Change::SetUnitOfWork));
        let position = self.write(step, changes);
        for row in rows {
            self.outcomes.retention.recover((row.time, row.id));
            self.outcomes.insert(row, position, true);
        }
        position
    }

    pub(crate) fn raise_horizon(&mut self, time: Timestamp) {
        self.outcomes.horizon = self.outcomes.horizon.max(time);
    }

    pub(crate) fn note_orderly_close(&mut self, connection: ConnectionId) {
        self.outcomes.retention.note_closed(connection);
    }

    /// How long the outcomes of the busiest producer are kept.
    pub(crate) fn outcome_window(&self, now: Timestamp) -> Duration {
        self.outcomes.shortened_window(now).unwrap_or(OUTCOME_KEPT)
    }

    pub(crate) const fn take_shortened_window(&mut self) -> Option<Duration> {
        self.outcomes.unreported.take()
    }

    /// Forgets what is past its time, with a write set for what has rows.
    pub(crate) fn forget_outcomes(&mut self, step: &mut Step<'_>) {
        let Some(due) = self.next_tick().filter(|due| *due <= step.now) else {
            return;
        };
        if due.saturating_add(OUTCOME_SCAN_INTERVAL) < step.now {
            // The clock jumped, so the outcomes that are dropped now may be recent.
            self.outcomes.horizon = step.now;
        }
        self.outcomes.scanned = step.now;
        while let Some((time, id)) = self.outcomes.retention.oldest()
            && time.saturating_add(OUTCOME_KEPT) <= step.now
        {
            self.outcomes.forget((time, id));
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

    /// An outcome, and the write set that has it.
    pub(crate) fn stored_outcome(&self, id: UnitOfWorkId) -> Option<(Position, UnitOfWorkRow)> {
        self.outcomes
            .get(id)
            .map(|it| (it.position, it.row.clone()))
    }

    pub(crate) fn get_unit_of_work(&self, id: UnitOfWorkId) -> (Position, Reply) {
        let (after, row) = self.stored_outcome(id).unzip();
        (after.unwrap_or(Position::ZERO), Reply::UnitOfWork(row))
    }

    pub(crate) fn outcome(&self, id: UnitOfWorkId) -> Option<&Outcome> {
        self.outcomes.get(id)
    }

    /// When old outcomes are to be looked for.
    pub(crate) fn next_tick(&self) -> Option<Timestamp> {
        let outcomes = &self.outcomes;
        let (oldest, _) = outcomes.retention.oldest()?;
        let due = oldest.max(outcomes.started).saturating_add(OUTCOME_KEPT);
        Some(due.max(outcomes.scanned.saturating_add(OUTCOME_SCAN_INTERVAL)))
    }

    pub(crate) fn recover_outcome(&mut self, row: UnitOfWorkRow) {
        if row.id == HORIZON_ROW {
            return self.raise_horizon(row.time);
        }
        self.outcomes.retention.recover((row.time, row.id));
        self.outcomes.insert(row, Position::ZERO, true);
    }

    /// Keeps every outcome for its full time from `now`.
    pub(crate) fn restart_retention(&mut self, now: Timestamp) {
        self.outcomes.started = now;
        // Earlier runs stored the horizon, or forgot in order of age and nothing younger than `OUTCOME_KEPT`.
        let oldest = self.outcomes.retention.oldest().map_or(now, |it| it.0);
        self.raise_horizon(oldest.min(earlier(now, OUTCOME_KEPT)));
    }

    /// The stored ids that belong to no user.
    pub(crate) fn unscoped_outcomes(&self) -> BTreeSet<UnitOfWorkId> {
        let stored = self.outcomes.by_id.values().filter(|it| it.written);
        let ids = stored.map(|it| it.row.id);
        ids.filter(|id| ScopedId::of(*id).is_none()).collect()
    }

    /// Whether a commit at or after `time` would still be on record.
    pub(crate) fn has_all_outcomes_since(&self, time: Timestamp) -> bool {
        time > self.outcomes.horizon
    }
}
