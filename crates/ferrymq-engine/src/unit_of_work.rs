//! Units of work: in memory until they are committed, then one write set.

mod isolation;

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_types::{
    Change, DeliveryCount, MessageRow, ObjectId, Position, ReasonCode, Sequence, Timestamp,
    TopicString, UnitOfWorkId, UnitOfWorkOutcome, UnitOfWorkRow,
};

use crate::account::Note;
use crate::engine::{Answer, Step};
use crate::failure::Failed;
use crate::idle_units::Idleness;
use crate::leaving::Apart;
use crate::limits::{BACKOUT_THRESHOLD_REACHED, RELEASES_MAX};
use crate::messages::row_of;
use crate::moves::Plan;
use crate::performance::Watched;
use crate::queue::State;
use crate::report::PendingReport;
use crate::trigger::{Cause, PendingTrigger};
use crate::{BackOutCause, ConnectionId, Engine, Failure, HandleId, Reply};
pub(crate) use isolation::{DELIVERED_MARK, Suspects};
use isolation::{Deliveries, Seen};

/// A unit of work that is open.
#[derive(Debug)]
pub(crate) struct UnitOfWork {
    pub(crate) connection: ConnectionId,
    pub(crate) puts: Vec<(ObjectId, Sequence)>,
    /// By sequence, which is unique for the queue manager.
    pub(crate) gets: BTreeMap<Sequence, LockedMessage>,
    /// What a receiving channel discarded in it.
    notes: Vec<Note>,
    /// Trigger messages that its puts made.
    triggers: Vec<PendingTrigger>,
    /// Publications that are retained, by their topics.
    pub(crate) retains: Vec<(TopicString, ObjectId, Sequence)>,
    /// Handles that it moved on in a group: a backout takes them back.
    pub(crate) moved_handles: BTreeSet<HandleId>,
    /// Bytes that it holds in memory.
    bytes: u64,
    /// Bytes of its write set, estimated.
    write_bytes: u64,
    /// Messages that were got in it so far.
    pub(crate) got: u64,
    /// How many of them the application was given, if it says that: the others cannot have failed.
    pub(crate) shown: Option<u64>,
    /// For how long nothing has happened in it.
    pub(crate) idleness: Idleness,
    deliveries: Deliveries,
    /// Puts and joins that were refused.
    pub(crate) failed_calls: u32,
    /// When its puts with a delivery delay are due.
    pub(crate) delays: BTreeMap<Sequence, Timestamp>,
}

#[derive(Debug)]
pub(crate) struct LockedMessage {
    pub(crate) queue: ObjectId,
    /// For the move to another queue, if its queue has a threshold or it was read for the get.
    pub(crate) row: Option<Box<MessageRow>>,
    /// The confirmation of its delivery, which shares its fate.
    pub(crate) report: Option<PendingReport>,
    /// Its place in the order in which messages were got, from 1.
    number: u64,
}

/// Bytes that the move of a message to a backout queue takes for its properties.
fn properties_of(row: Option<&MessageRow>) -> u64 {
    row.map_or(0, |row| row.descriptor.properties.length() as u64)
}

impl UnitOfWork {
    fn new(connection: ConnectionId) -> Self {
        Self {
            connection,
            puts: Vec::new(),
            gets: BTreeMap::new(),
            notes: Vec::new(),
            triggers: Vec::new(),
            retains: Vec::new(),
            moved_handles: BTreeSet::new(),
            bytes: 0,
            write_bytes: 0,
            got: 0,
            shown: None,
            idleness: Idleness::default(),
            deliveries: Deliveries::default(),
            failed_calls: 0,
            delays: BTreeMap::new(),
        }
    }

    /// Adds an account entry that becomes durable with the commit.
    pub(crate) fn note(&mut self, note: Note) {
        self.notes.push(note);
        self.write_bytes = self.write_bytes.saturating_add(crate::messages::ROW_BYTES);
    }

    /// Takes the locked messages out; none of them if one is not there.
    pub(crate) fn take_gets(
        &mut self,
        messages: &[Sequence],
    ) -> Option<Vec<(Sequence, LockedMessage)>> {
        let mut taken: Vec<(Sequence, LockedMessage)> = Vec::with_capacity(messages.len());
        for sequence in messages {
            match self.gets.remove(sequence) {
                Some(locked) => taken.push((*sequence, locked)),
                None => {
                    self.gets.extend(taken);
                    return None;
                }
            }
        }
        self.write_bytes = self.write_bytes.saturating_sub(bytes_of_gets(taken.len()));
        for (_, locked) in &taken {
            let properties = properties_of(locked.row.as_deref());
            self.write_bytes = self.write_bytes.saturating_sub(properties);
        }
        for report in taken.iter().filter_map(|(_, locked)| locked.report) {
            self.bytes = self.bytes.saturating_sub(report.bytes);
            self.write_bytes = self.write_bytes.saturating_sub(report.write_bytes);
        }
        Some(taken)
    }

    fn messages(&self) -> usize {
        self.puts
            .len()
            .saturating_add(self.gets.len())
            .saturating_add(self.notes.len())
            .saturating_add(self.triggers.len())
    }
}

/// What locked messages add to a write set: the deletion of row and body.
fn bytes_of_gets(gets: usize) -> u64 {
    crate::messages::DELETE_BYTES
        .saturating_mul(2)
        .saturating_mul(gets as u64)
}

/// What a commit adds to the write set.
pub(crate) enum CommitRecord {
    /// The outcome, for whoever asks.
    Outcome,
    /// Nothing: nobody knows an id to ask by.
    Nothing,
    /// The outcome of a put with a token.
    Token(UnitOfWorkRow),
    /// The state of a receiving channel (rule U5).
    Channel(Change),
}

impl Engine {
    pub(crate) fn begin(&mut self, connection: ConnectionId, id: UnitOfWorkId) -> Answer {
        if self.units.contains_key(&id) || self.outcomes.get(id).is_some() {
            return Err(Failure::of(ReasonCode::UOW_NOT_AVAILABLE, &id));
        }
        if self.units.len() >= self.limits.units_of_work_max {
            return Err(ReasonCode::LIMIT_EXCEEDED.into());
        }
        self.units.insert(id, UnitOfWork::new(connection));
        self.units_by_connection.insert((connection, id));
        Ok((Position::ZERO, Reply::Done))
    }

    /// Whether a unit of work is open and this connection's (invariant A6). 2003 if it was backed out since it took too long.
    pub(crate) fn own_unit(
        &self,
        connection: ConnectionId,
        id: UnitOfWorkId,
    ) -> Result<(), Failure> {
        if self
            .units
            .get(&id)
            .is_some_and(|unit| unit.connection == connection)
        {
            Ok(())
        } else if self.timed_out.contains(&(connection, id)) {
            Err(Failure::of(ReasonCode::BACKED_OUT, &id))
        } else {
            Err(Failure::of(ReasonCode::UOW_NOT_AVAILABLE, &id))
        }
    }

    /// The application was given so many of the messages that were got in a unit of work.
    pub(crate) fn shown_in(&mut self, connection: ConnectionId, id: UnitOfWorkId, messages: u64) {
        let unit = self.units.get_mut(&id);
        if let Some(unit) = unit.filter(|unit| unit.connection == connection) {
            unit.shown = unit.shown.max(Some(messages));
        }
    }

    /// Whether a unit of work can grow by one message: `MAXUMSGS`, the bytes that all hold together, the largest write set
    /// (rules U18, U20).
    pub(crate) fn check_unit_room(
        &self,
        id: UnitOfWorkId,
        bytes: u64,
        write_bytes: u64,
    ) -> Result<(), Failure> {
        self.check_unit_room_for(id, 1, bytes, write_bytes)
    }

    /// As [`Engine::check_unit_room`], for several messages together.
    pub(crate) fn check_unit_room_for(
        &self,
        id: UnitOfWorkId,
        messages: u64,
        bytes: u64,
        write_bytes: u64,
    ) -> Result<(), Failure> {
        let Some(unit) = self.units.get(&id) else {
            return Err(Failure::of(ReasonCode::UOW_NOT_AVAILABLE, &id));
        };
        let messages = messages.saturating_add(unit.messages() as u64);
        if messages > u64::from(self.qmgr.attributes.max_uncommitted_messages)
            || self.unit_of_work_bytes.saturating_add(bytes) > self.limits.unit_of_work_bytes_max
            || unit.write_bytes.saturating_add(write_bytes) > self.limits.write_set_bytes_max
        {
            return Err(Failure::of(ReasonCode::SYNCPOINT_LIMIT_REACHED, &id));
        }
        Ok(())
    }

    pub(crate) fn add_put(
        &mut self,
        id: UnitOfWorkId,
        queue: ObjectId,
        sequence: Sequence,
        bytes: u64,
        write_bytes: u64,
    ) {
        self.arrived_in(id, sequence);
        if let Some(unit) = self.units.get_mut(&id) {
            unit.puts.push((queue, sequence));
            unit.bytes = unit.bytes.saturating_add(bytes);
            unit.write_bytes = unit.write_bytes.saturating_add(write_bytes);
            self.unit_of_work_bytes = self.unit_of_work_bytes.saturating_add(bytes);
        }
    }

    /// Adds a trigger message that is seen when the unit of work ends.
    pub(crate) fn add_trigger(&mut self, id: UnitOfWorkId, trigger: PendingTrigger, bytes: u64) {
        if let Some(unit) = self.units.get_mut(&id) {
            unit.triggers.push(trigger);
            unit.bytes = unit.bytes.saturating_add(bytes);
            self.unit_of_work_bytes = self.unit_of_work_bytes.saturating_add(bytes);
        }
    }

    pub(crate) fn add_get(
        &mut self,
        id: UnitOfWorkId,
        queue: ObjectId,
        sequence: Sequence,
        row: Option<Box<MessageRow>>,
        report: Option<PendingReport>,
    ) {
        if let Some(report) = report {
            self.arrived_in(id, report.sequence);
        }
        if let Some(unit) = self.units.get_mut(&id) {
            let (bytes, write_bytes) = report.map_or((0, 0), |r| (r.bytes, r.write_bytes));
            let properties = properties_of(row.as_deref());
            unit.got = unit.got.saturating_add(1);
            let locked = LockedMessage {
                queue,
                row,
                report,
                number: unit.got,
            };
            unit.gets.insert(sequence, locked);
            unit.bytes = unit.bytes.saturating_add(bytes);
            unit.write_bytes = unit
                .write_bytes
                .saturating_add(bytes_of_gets(1))
                .saturating_add(properties)
                .saturating_add(write_bytes);
            self.unit_of_work_bytes = self.unit_of_work_bytes.saturating_add(bytes);
        }
    }

    /// A unit of work of this step alone, which nobody else knows: it is committed before the step ends.
    pub(crate) fn begin_own(&mut self, connection: ConnectionId) -> UnitOfWorkId {
        let id = UnitOfWorkId::NONE;
        self.units.insert(id, UnitOfWork::new(connection));
        self.units_by_connection.insert((connection, id));
        id
    }

    pub(crate) fn close_unit(&mut self, id: UnitOfWorkId) -> Option<UnitOfWork> {
        let unit = self.units.remove(&id)?;
        self.units_by_connection.remove(&(unit.connection, id));
        self.unit_of_work_bytes = self.unit_of_work_bytes.saturating_sub(unit.bytes);
        for locked in unit.gets.values() {
            self.wake_isolated(locked.queue);
        }
        Some(unit)
    }

    fn moved_handles_of(&mut self, unit: &UnitOfWork, id: UnitOfWorkId, committed: bool) {
        for handle in &unit.moved_handles {
            let open = self.handles.get_mut(&(unit.connection, *handle));
            if let Some(grouping) = open.and_then(|open| open.grouping.as_mut()) {
                grouping.unit_ended(id, committed);
            }
        }
    }

    pub(crate) fn commit(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        id: UnitOfWorkId,
    ) -> Answer {
        if let Some(outcome) = self.outcomes.get(id) {
            // Asked again: answered as the first time, if this was a unit of work and it committed.
            return match (outcome.row.outcome, outcome.row.message_id) {
                (UnitOfWorkOutcome::Committed, None) => Ok((outcome.position, Reply::Done)),
                (UnitOfWorkOutcome::BackedOut, _) => Err(Failure::of(ReasonCode::BACKED_OUT, &id)),
                (UnitOfWorkOutcome::Committed, Some(_)) => {
                    Err(Failure::of(ReasonCode::UOW_NOT_AVAILABLE, &id))
                }
            };
        }
        self.own_unit(connection, id)?;
        let position = self.commit_unit(step, id, CommitRecord::Outcome);
        Ok((position, Reply::Done))
    }

    /// Commits: all puts become visible and all gets final in one write set (invariants A2, A3). A unit of work that changed
    /// nothing durable writes nothing, and its outcome is remembered in memory only: after a crash there is nothing that it
    /// could tell.
    pub(crate) fn commit_unit(
        &mut self,
        step: &mut Step<'_>,
        id: UnitOfWorkId,
        record: CommitRecord,
    ) -> Position {
        let Some(mut unit) = self.close_unit(id) else {
            return Position::ZERO;
        };
        self.moved_handles_of(&unit, id, true);
        // A report of a delivery is put by what delivers.
        let reports = unit.gets.values().filter_map(|locked| locked.report);
        unit.puts.extend(reports.map(|r| (r.queue, r.sequence)));
        let mut changes = Vec::new();
        for &(queue, sequence) in &unit.puts {
            if let Some(entry) = self.entry(queue, sequence)
                && entry.is_persistent()
                && let Some(message) = self.memory.get(sequence).cloned()
            {
                let row = row_of(&message, entry.body);
                let is_first = self.shared_bodies.is_first(entry.body);
                let body = is_first.then(|| message.body.clone());
                self.changes_of_put(queue, sequence, row, body, &mut changes);
                if let Some(due) = unit.delays.get(&sequence) {
                    let delivery = DeliveryCount {
                        due: Some(*due),
                        ..DeliveryCount::of(0)
                    };
                    changes.push(Change::SetDeliveryCount {
                        queue,
                        sequence,
                        delivery,
                    });
                }
            }
        }
        for (sequence, locked) in &unit.gets {
            if let Some(entry) = self.entry(locked.queue, *sequence) {
                self.changes_of_removal(locked.queue, *sequence, &entry, &mut changes);
            }
        }
        let replaced = self.replace_retained(unit.retains, &mut changes);
        let entries = self.account_entries(step.now, unit.notes, &mut changes);
        let outcome = match record {
            CommitRecord::Outcome => Some(UnitOfWorkRow {
                id,
                outcome: UnitOfWorkOutcome::Committed,
                time: step.now,
                message_id: None,
            }),
            CommitRecord::Nothing => None,
            CommitRecord::Token(row) => Some(row),
            CommitRecord::Channel(change) => {
                changes.push(change);
                None
            }
        };
        if let (Some(row), false) = (&outcome, changes.is_empty()) {
            changes.push(Change::SetUnitOfWork(row.clone()));
        }
        let position = self.write_any(step, changes);
        let mut after = position;
        for (sequence, locked) in &unit.gets {
            // A commit that writes nothing still says that these messages were there (rule U7).
            if let Some(removed) = self.remove(locked.queue, *sequence) {
                after = after.max(removed.entry.position);
            }
            self.watch(locked.queue, Watched::Left);
            if let Some(q) = self.queue(locked.queue) {
                q.changed(position);
            }
        }
        for (queue, sequence) in replaced {
            self.remove(queue, sequence);
            if let Some(q) = self.queue(queue) {
                q.changed(position);
            }
        }
        for (queue, sequence) in unit.puts {
            if let Some(q) = self.queue(queue) {
                q.puts.count(step.now);
                if q.missed_trigger() {
                    self.check_trigger(queue, Cause::Missed);
                }
            }
            self.show(queue, sequence, position);
            if let Some(due) = unit.delays.get(&sequence) {
                self.delay(queue, sequence, *due);
                if id != UnitOfWorkId::NONE {
                    // While uncommitted it counted for the trigger, and may have kept another message from being the first.
                    self.check_trigger(queue, Cause::Closed);
                }
            }
        }
        self.show_triggers(step, &unit.triggers, true, after);
        self.account_written(step, entries, position);
        if let Some(row) = outcome {
            self.remember_outcome(row, after, position > Position::ZERO);
        }
        after
    }

    /// Shows the trigger messages of a unit of work that ended, however it did; those of `TRIGTYPE(EVERY)` only if it was
    /// committed.
    fn show_triggers(
        &mut self,
        step: &Step<'_>,
        triggers: &[PendingTrigger],
        committed: bool,
        after: Position,
    ) {
        for trigger in triggers {
            let (queue, sequence) = (trigger.queue, trigger.sequence);
            if committed || trigger.if_backed_out {
                if let Some(q) = self.queue(queue) {
                    q.puts.count(step.now);
                }
                self.show(queue, sequence, after);
            } else {
                self.remove(queue, sequence);
            }
        }
    }

    pub(crate) fn back_out(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        id: UnitOfWorkId,
        cause: &BackOutCause,
    ) -> Answer {
        if let Some(outcome) = self.outcomes.get(id) {
            return match outcome.row.outcome {
                UnitOfWorkOutcome::BackedOut => Ok((outcome.position, Reply::Done)),
                UnitOfWorkOutcome::Committed => {
                    Err(Failure::of(ReasonCode::UOW_NOT_AVAILABLE, &id))
                }
            };
        }
        match self.own_unit(connection, id) {
            // It took too long: that is done.
            Err(failure) if failure.reason == ReasonCode::BACKED_OUT => {
                return Ok((Position::ZERO, Reply::Done));
            }
            other => other?,
        }
        let position = self.back_out_unit(step, id, cause);
        Ok((position, Reply::Done))
    }

    /// Whether a unit of work can have so many locked messages more: as [`Engine::check_unit_room`].
    pub(crate) fn check_unit_gets(
        &self,
        id: UnitOfWorkId,
        gets: usize,
        report_bytes: u64,
    ) -> Result<(), Failure> {
        let Some(unit) = self.units.get(&id) else {
            return Err(Failure::of(ReasonCode::UOW_NOT_AVAILABLE, &id));
        };
        let messages = unit.messages().saturating_add(gets) as u64;
        let more = bytes_of_gets(gets).saturating_add(report_bytes);
        if messages > u64::from(self.qmgr.attributes.max_uncommitted_messages)
            || unit.write_bytes.saturating_add(more) > self.limits.write_set_bytes_max
        {
            return Err(Failure::of(ReasonCode::SYNCPOINT_LIMIT_REACHED, &id));
        }
        Ok(())
    }

    /// An open unit of work.
    pub(crate) fn unit(&mut self, id: UnitOfWorkId) -> Option<&mut UnitOfWork> {
        self.units.get_mut(&id)
    }

    /// Backs out: its puts are gone, its gets are back in their places with one backout more, and those whose count reached
    /// the threshold are moved, in one write set (invariants B1, B2, O3).
    pub(crate) fn back_out_unit(
        &mut self,
        step: &mut Step<'_>,
        id: UnitOfWorkId,
        cause: &BackOutCause,
    ) -> Position {
        let after = self.back_out_quietly(step, id, cause);
        self.remember_outcome(
            UnitOfWorkRow {
                id,
                outcome: UnitOfWorkOutcome::BackedOut,
                time: step.now,
                message_id: None,
            },
            after,
            false,
        );
        after
    }

    /// As [`Engine::back_out_unit`], for one whose outcome nobody can ask for.
    pub(crate) fn back_out_quietly(
        &mut self,
        step: &mut Step<'_>,
        id: UnitOfWorkId,
        cause: &BackOutCause,
    ) -> Position {
        let Some(mut unit) = self.close_unit(id) else {
            return Position::ZERO;
        };
        self.moved_handles_of(&unit, id, false);
        let evidence = self.evidence(&unit);
        for &(queue, sequence) in &unit.puts {
            if let Some(removed) = self.remove(queue, sequence) {
                self.shared_bodies.let_go(removed.entry.body);
            }
        }
        let mut plan = Plan::default();
        let mut returned = Vec::new();
        let mut failure: Option<Failed> = None;
        for (sequence, locked) in std::mem::take(&mut unit.gets) {
            let queue = locked.queue;
            if let Some(report) = locked.report {
                self.remove(report.queue, report.sequence);
            }
            let seen = unit.seen(&locked);
            let attempted =
                seen != Seen::No && !(cause.released && self.may_release(queue, sequence));
            let counts =
                attempted && (cause.rejected || self.blame(queue, sequence, seen, evidence));
            let entry = self.queues.get_mut(&queue).and_then(|q| {
                q.change(sequence, |entry| {
                    let failures = u32::from(counts);
                    entry.backout_count = entry.backout_count.saturating_add(failures);
                })
            });
            let Some(entry) = entry else {
                continue;
            };
            let count = entry.backout_count;
            if counts {
                self.remember_cause(sequence, cause, unit.connection);
            }
            let reason = if !counts {
                None
            } else if cause.rejected && !self.is_last(queue) {
                Some(ReasonCode::MESSAGE_REJECTED)
            } else if self.is_poisoned(queue, &entry) {
                Some(BACKOUT_THRESHOLD_REACHED)
            } else {
                None
            };
            let failed = reason.map(|reason| {
                let new = || Failed::new(reason, &cause.text, &self.consumer(unit.connection));
                failure.get_or_insert_with(new).for_reason(reason)
            });
            let row = failed
                .as_ref()
                .and_then(|_| self.row_at_hand(sequence, &entry, locked.row));
            let moved = match (&failed, row) {
                (Some(failed), Some(row)) => {
                    self.plan_failed(step, queue, sequence, row, failed.clone(), &mut plan)
                }
                // It moves when its row has been read. Until then a crash finds what is journaled below.
                (Some(failed), None) => {
                    plan.apart.push(Apart {
                        queue,
                        sequence,
                        row: None,
                        why: failed.clone().leaving(),
                    });
                    false
                }
                (None, _) => false,
            };
            if moved {
                continue;
            }
            let delivery = DeliveryCount {
                count,
                due: match failed {
                    Some(_) => None,
                    None if !attempted || count == 0 => None,
                    None => self
                        .redelivery_delay(queue, &entry.message_id, count)
                        .map(|delay| step.now.saturating_add(delay)),
                },
                rejection: failed
                    .as_ref()
                    .map(|failed| failed.rejection(false))
                    .or_else(|| self.last_causes.stored(sequence)),
            };
            let due = delivery.due;
            let says_more = due.is_some() || delivery.rejection.is_some();
            let to_journal = entry.is_persistent() && (entry.journaled_count != count || says_more);
            let is_held = self.is_held(queue, sequence);
            // If it is held, that is in the plan.
            if to_journal && !is_held {
                plan.changes.push(Change::SetDeliveryCount {
                    queue,
                    sequence,
                    delivery,
                });
            }
            returned.push((queue, sequence, count, due, to_journal));
        }
        let mut after = self.carry_out(step, plan);
        for (queue, sequence, count, due, journaled) in returned {
            if journaled {
                self.counted(queue, sequence, count, after);
            } else if let Some(entry) = self.entry(queue, sequence) {
                // Its count was journaled when it was shown: whoever hears of the backout waits for that.
                after = after.max(entry.position);
            }
            let is_locked = self
                .entry(queue, sequence)
                .is_some_and(|e| e.state == State::Locked);
            match due {
                Some(due) if is_locked => {
                    self.delay(queue, sequence, due);
                    self.check_trigger(queue, Cause::Closed);
                }
                None if is_locked => self.show(queue, sequence, Position::ZERO),
                Some(_) | None => {}
            }
        }
        self.show_triggers(step, &unit.triggers, false, after);
        after
    }

    /// Whether a message may be given back once more without a failure. Counted while the queue manager runs.
    fn may_release(&mut self, queue: ObjectId, sequence: Sequence) -> bool {
        let Some(q) = self.queues.get_mut(&queue) else {
            return true;
        };
        let releases = q.releases.entry(sequence).or_default();
        *releases = releases.saturating_add(1);
        *releases <= RELEASES_MAX
    }

    /// The open units of work of a connection.
    pub(crate) fn units_of(&self, connection: ConnectionId) -> Vec<UnitOfWorkId> {
        let (first, last) = (UnitOfWorkId::NONE, UnitOfWorkId::new([u8::MAX; 16]));
        let open = self
            .units_by_connection
            .range((connection, first)..=(connection, last));
        open.map(|(_, id)| *id).collect()
    }

    /// Backs out everything that a connection has open.
    pub(crate) fn back_out_all(&mut self, step: &mut Step<'_>, connection: ConnectionId) {
        let open = self.units_of(connection);
        self.note_disconnect(&open);
        for id in open {
            self.back_out_unit(step, id, &BackOutCause::connection_lost());
        }
    }

    /// An orderly stop: returns the messages of sessions that have not ended yet, so that the next start does not take it for a crash.
    pub(crate) fn stop(&mut self, step: &mut Step<'_>) {
        self.quiescing = true;
        // No waiting get may take what returns now.
        let gets = self
            .pending
            .iter()
            .filter(|(_, pending)| pending.reader().is_some());
        let gets = gets
            .map(|(id, _)| (*id, ReasonCode::STOPPING.into()))
            .collect();
        self.fail_reads(step, gets);
        let holders = self.units.values().filter(|unit| !unit.gets.is_empty());
        for connection in holders.map(|unit| unit.connection).collect::<BTreeSet<_>>() {
            self.back_out_all(step, connection);
        }
        self.report_stopping(step);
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

    /// How many units of work have uncommitted puts on each queue.
    pub(crate) fn putters(&self) -> BTreeMap<ObjectId, u32> {
        let mut putters = BTreeMap::new();
        for unit in self.units.values() {
            let queues: BTreeSet<ObjectId> = unit.puts.iter().map(|(queue, _)| *queue).collect();
            for queue in queues {
                let n: &mut u32 = putters.entry(queue).or_default();
                *n = n.saturating_add(1);
            }
        }
        putters
    }
}
