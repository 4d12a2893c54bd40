//! The open units of work. They are in memory only, so a crash backs them out. Prepared ones are [`Branches`].
//!
//! Invariants:
//! - A unit of work belongs to one connection (invariant A6).
//! - The byte total is the sum over all open units of work (rule U18).
//! - Only this component changes an open unit of work. Commit and backout take it out first.

mod branch_record;
mod branches;
mod delivery_counts;
mod idle;
mod isolation;
mod keys;
mod unit;

use ferrymq_types::{
    MessageId, MessageRow, ObjectId, Position, ReasonCode, Sequence, Timestamp, TopicString,
    UnitOfWorkId, UnitOfWorkOutcome,
};

use crate::api::{Answer, ConnectionId, Failure, HandleId, Reply, id_range};
use crate::catalog::Catalog;
use crate::connections::{GroupMove, Taker};
use crate::journal::{Journal, Note};
use crate::limits::DELIVERY_NOTE_DELAY;
use crate::queues::Queues;
use crate::work::{BTreeMap, BTreeSet, Bookmark, Page, Rest, VecDeque};
use branches::Branches;
use unit::{LockedMessage, bytes_of_gets, properties_of};

pub use branch_record::prepared_branch;
pub(crate) use branch_record::{BRANCH_QUEUE, BranchRecord};
pub(crate) use isolation::{DELIVERED_MARK, Seen, blame, evidence_of};
pub(crate) use unit::{PendingReport, PendingTrigger, UnitOfWork};

#[derive(Debug, Default)]
pub(crate) struct Transactions {
    units: BTreeMap<UnitOfWorkId, UnitOfWork>,
    unit_of_work_bytes: u64,
    units_by_connection: BTreeSet<(ConnectionId, UnitOfWorkId)>,
    /// The queues on which each unit of work has puts.
    targets: BTreeSet<(ObjectId, UnitOfWorkId)>,
    /// The number of `targets` by queue.
    putters: BTreeMap<ObjectId, u32>,
    /// The units of work that have put a retained publication.
    retaining: BTreeSet<UnitOfWorkId>,
    /// When units of work are looked at next, and those that took too long, as long as their connection is there.
    units_seen: Timestamp,
    next_seen: Bookmark<UnitOfWorkId>,
    timed_out: BTreeSet<(ConnectionId, UnitOfWorkId)>,
    /// Deliveries that are to be journaled if they last (rule U14).
    notes: VecDeque<(Timestamp, ObjectId, Sequence)>,
    branches: Branches,
}

impl Transactions {
    pub(crate) fn next_tick(&self, catalog: &Catalog) -> Option<Timestamp> {
        [
            self.idle_units_due(catalog),
            self.notes.front().map(|(due, ..)| *due),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    pub(crate) fn get(&self, id: UnitOfWorkId) -> Option<&UnitOfWork> {
        self.units.get(&id)
    }

    /// The open units of work from a place on.
    pub(crate) fn units_in(
        &self,
        rest: Rest<UnitOfWorkId>,
    ) -> impl Iterator<Item = (&UnitOfWorkId, &UnitOfWork)> {
        self.units.range(rest)
    }

    /// The open and the prepared units of work.
    pub(crate) fn unfinished(&self) -> impl Iterator<Item = &UnitOfWork> {
        self.units.values().chain(self.branches.units())
    }

    pub(crate) const fn branches(&self) -> &Branches {
        &self.branches
    }

    pub(crate) const fn branches_mut(&mut self) -> &mut Branches {
        &mut self.branches
    }

    pub(crate) fn is_open(&self, id: UnitOfWorkId) -> bool {
        self.units.contains_key(&id)
    }

    pub(crate) fn open_count(&self) -> usize {
        self.units.len()
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.unit_of_work_bytes
    }

    /// Adds a message log entry that is written with the commit.
    pub(crate) fn note(&mut self, id: UnitOfWorkId, note: Note) {
        if let Some(unit) = self.unit(id) {
            unit.note(note);
        }
    }

    pub(crate) fn note_published(&mut self, id: UnitOfWorkId, copy: (Sequence, MessageId)) {
        if let Some(unit) = self.unit(id) {
            unit.published.push(copy);
        }
    }

    /// Marks a put of the unit of work as the next retained publication of `topic`.
    pub(crate) fn retain(
        &mut self,
        id: UnitOfWorkId,
        topic: TopicString,
        queue: ObjectId,
        sequence: Sequence,
    ) {
        if let Some(unit) = self.unit(id) {
            unit.retains.push((topic, queue, sequence));
            self.retaining.insert(id);
        }
    }

    pub(crate) fn take_retained(
        &mut self,
        id: UnitOfWorkId,
    ) -> Vec<(TopicString, ObjectId, Sequence)> {
        self.unit(id)
            .map(|unit| std::mem::take(&mut unit.retains))
            .unwrap_or_default()
    }

    /// The queue manager backs this unit of work out: its connection gets 2003 for it from now on.
    pub(crate) fn revoke(&mut self, connection: ConnectionId, id: UnitOfWorkId) {
        self.timed_out.insert((connection, id));
    }

    /// Adds up the puts and the gets in each connection's units of work.
    pub(crate) fn uncommitted(
        &self,
        mark: &mut Bookmark<UnitOfWorkId>,
        counts: &mut BTreeMap<ConnectionId, (u64, u64)>,
    ) -> bool {
        Page::new().visit(
            mark,
            |rest| self.units.range(rest),
            |_, unit| {
                let (puts, gets) = counts.entry(unit.connection).or_default();
                *puts = puts.saturating_add(unit.puts.len() as u64);
                *gets = gets.saturating_add(unit.gets.len() as u64);
            },
        )
    }

    /// The connections that have locked messages.
    pub(crate) fn holders(&self) -> BTreeSet<ConnectionId> {
        let holders = self.units.values().filter(|unit| !unit.gets.is_empty());
        holders.map(|unit| unit.connection).collect()
    }

    /// Counts a failed put or join against its unit of work.
    pub(crate) fn note_failed_call(
        &mut self,
        connection: ConnectionId,
        id: Option<UnitOfWorkId>,
        why: &Failure,
    ) {
        let unit = id.and_then(|id| self.units.get_mut(&id));
        if let Some(unit) = unit.filter(|unit| unit.connection == connection) {
            unit.failed_calls = unit.failed_calls.saturating_add(1);
            unit.first_failure
                .get_or_insert_with(|| Box::new(why.clone()));
        }
    }

    /// Gives the latest put of a unit of work its delivery time, if it has one.
    pub(crate) fn delay_last_put(
        &mut self,
        queues: &mut Queues,
        unit: UnitOfWorkId,
        due: Option<Timestamp>,
    ) {
        if let Some(due) = due
            && let Some(unit) = self.units.get_mut(&unit)
            && let Some(&(_, sequence)) = unit.puts.last()
        {
            unit.delays.insert(sequence, due);
            queues.discard_arrival(sequence);
        }
    }

    /// A unit of work takes the handle back if it is backed out.
    pub(crate) fn unit_moves(&mut self, to: &GroupMove) {
        if let Some(unit) = to.syncpoint.and_then(|unit| self.unit(unit)) {
            unit.moved_handles.insert(to.handle);
        }
    }

    /// What an earlier put with a token came to; `None` if there was none. 2255 if the id is that of something else.
    pub(crate) fn token_used(
        &self,
        journal: &Journal,
        token: UnitOfWorkId,
    ) -> Option<Result<(Position, MessageId), Failure>> {
        let refused = || Some(Err(Failure::of(ReasonCode::UOW_NOT_AVAILABLE, &token)));
        if self.units.contains_key(&id_range(token).0) {
            return refused();
        }
        let outcome = journal.outcome(token)?;
        match (outcome.row.outcome, outcome.row.message_id) {
            (UnitOfWorkOutcome::Committed, Some(_)) if outcome.row.id != token => {
                Some(Err(Failure::of(ReasonCode::PUT_ID_REUSED, &token)))
            }
            (UnitOfWorkOutcome::Committed, Some(id)) => Some(Ok((outcome.position, id))),
            (UnitOfWorkOutcome::Committed | UnitOfWorkOutcome::BackedOut, _) => refused(),
        }
    }

    /// Lets an open unit of work have the messages.
    pub(crate) fn join(
        &mut self,
        catalog: &Catalog,
        queues: &mut Queues,
        connection: ConnectionId,
        of: UnitOfWorkId,
        messages: &[Sequence],
        into: UnitOfWorkId,
    ) -> Answer {
        self.own_unit(connection, of)?;
        self.own_unit(connection, into)?;
        if of == into {
            return Err(Failure::of(ReasonCode::UOW_NOT_AVAILABLE, &into));
        }
        // Before they are taken: given back, they would count as got once more, and as not shown to the application.
        let reports = self.units.get(&of).map_or(0, |unit| {
            let locked = messages.iter().filter_map(|m| unit.gets.get(*m)?.report);
            locked.fold(0_u64, |sum, report| sum.saturating_add(report.write_bytes))
        });
        self.check_unit_gets(catalog, into, messages.len(), reports)?;
        let locked = self.take_locked(of, messages)?;
        self.note_transacted(queues, of);
        self.join_keys(queues, connection, into, &locked);
        self.give_locked(queues, into, locked);
        Ok((Position::ZERO, Reply::Done))
    }

    /// Ends a unit of work by moving all its work to another, or changes nothing. Returns the handles that it had moved on in a group.
    pub(crate) fn merge(
        &mut self,
        catalog: &Catalog,
        queues: &mut Queues,
        of: UnitOfWorkId,
        into: UnitOfWorkId,
    ) -> Result<BTreeSet<HandleId>, Failure> {
        let missing = || Failure::of(ReasonCode::UOW_NOT_AVAILABLE, &of);
        let part = self.get(of).ok_or_else(missing)?;
        // Its bytes in memory are in the total already.
        self.check_unit_room_for(catalog, into, part.messages() as u64, 0, part.write_bytes)?;
        let mut part = self.close_unit(queues, of).ok_or_else(missing)?;
        for (queue, sequence) in std::mem::take(&mut part.puts) {
            self.add_put(queues, into, queue, sequence, 0, 0);
        }
        for (topic, queue, sequence) in std::mem::take(&mut part.retains) {
            self.retain(into, topic, queue, sequence);
        }
        for (sequence, locked) in part.gets.iter() {
            // Its consumer goes on to other transactions, which must not overtake this one.
            queues.prepare_key(locked.queue, sequence);
        }
        self.unit_of_work_bytes = self.unit_of_work_bytes.saturating_add(part.bytes);
        let handles = std::mem::take(&mut part.moved_handles);
        if let Some(whole) = self.unit(into) {
            whole.absorb(part);
        }
        Ok(handles)
    }

    /// Takes the messages out of a unit of work; none of them if one is not there.
    pub(crate) fn take_locked(
        &mut self,
        of: UnitOfWorkId,
        messages: &[Sequence],
    ) -> Result<Vec<(Sequence, LockedMessage)>, Failure> {
        let unit = self
            .unit(of)
            .ok_or_else(|| Failure::of(ReasonCode::UOW_NOT_AVAILABLE, &of))?;
        let taken = unit
            .take_gets(messages)
            .ok_or(ReasonCode::NO_MSG_UNDER_CURSOR)?;
        for report in taken.iter().filter_map(|(_, locked)| locked.report) {
            self.unit_of_work_bytes = self.unit_of_work_bytes.saturating_sub(report.bytes);
        }
        Ok(taken)
    }

    pub(crate) fn give_locked(
        &mut self,
        queues: &mut Queues,
        to: UnitOfWorkId,
        locked: Vec<(Sequence, LockedMessage)>,
    ) {
        for (sequence, message) in locked {
            let LockedMessage {
                queue,
                taker,
                row,
                report,
                ..
            } = message;
            queues.wake_isolated(queue);
            self.add_get(queues, (to, taker), queue, sequence, row, report);
        }
    }

    pub(crate) fn begin(
        &mut self,
        catalog: &Catalog,
        journal: &Journal,
        connection: ConnectionId,
        id: UnitOfWorkId,
    ) -> Answer {
        if self.units.contains_key(&id) || journal.outcome(id).is_some() {
            return Err(Failure::of(ReasonCode::UOW_NOT_AVAILABLE, &id));
        }
        if self.units.len() >= catalog.limits().units_of_work_max {
            return Err(ReasonCode::LIMIT_EXCEEDED.into());
        }
        self.units.insert(id, UnitOfWork::new(connection));
        self.units_by_connection.insert((connection, id));
        Ok((Position::ZERO, Reply::Done))
    }

    /// The retained publications in the open batches of receiving channels.
    pub(crate) fn arriving_retained(&self) -> Vec<(UnitOfWorkId, Sequence)> {
        let mut arriving = Vec::new();
        let units = self
            .retaining
            .iter()
            .filter_map(|id| self.units.get_key_value(id));
        for (id, unit) in units.filter(|(_, unit)| unit.is_batch) {
            arriving.extend(unit.retains.iter().map(|(_, _, sequence)| (*id, *sequence)));
        }
        arriving
    }

    /// Marks a unit of work as the batch of a receiving channel.
    pub(crate) fn mark_batch(&mut self, id: UnitOfWorkId) {
        if let Some(unit) = self.unit(id) {
            unit.is_batch = true;
        }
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
        catalog: &Catalog,
        id: UnitOfWorkId,
        bytes: u64,
        write_bytes: u64,
    ) -> Result<(), Failure> {
        self.check_unit_room_for(catalog, id, 1, bytes, write_bytes)
    }

    /// As [`Transactions::check_unit_room`], for several messages together.
    pub(crate) fn check_unit_room_for(
        &self,
        catalog: &Catalog,
        id: UnitOfWorkId,
        messages: u64,
        bytes: u64,
        write_bytes: u64,
    ) -> Result<(), Failure> {
        let Some(unit) = self.units.get(&id) else {
            return Err(Failure::of(ReasonCode::UOW_NOT_AVAILABLE, &id));
        };
        let messages = messages.saturating_add(unit.messages() as u64);
        let limits = catalog.limits();
        let fits_alone = messages <= u64::from(catalog.qmgr().attributes.max_uncommitted_messages)
            && unit.bytes.saturating_add(bytes) <= limits.unit_of_work_bytes_max
            && unit.write_bytes.saturating_add(write_bytes) <= limits.write_set_bytes_max;
        if !fits_alone
            || self.unit_of_work_bytes.saturating_add(bytes) > limits.unit_of_work_bytes_max
        {
            // A channel must not dead-letter a message because other units of work hold the memory.
            let reason = if fits_alone && unit.is_batch {
                ReasonCode::STORAGE_NOT_AVAILABLE
            } else {
                ReasonCode::SYNCPOINT_LIMIT_REACHED
            };
            return Err(Failure::of(reason, &id));
        }
        Ok(())
    }

    pub(crate) fn add_put(
        &mut self,
        queues: &mut Queues,
        id: UnitOfWorkId,
        queue: ObjectId,
        sequence: Sequence,
        bytes: u64,
        write_bytes: u64,
    ) {
        queues.arrived_in(id, sequence);
        if let Some(unit) = self.units.get_mut(&id) {
            if unit.puts.last().is_none_or(|(last, _)| *last != queue)
                && self.targets.insert((queue, id))
            {
                let units = self.putters.entry(queue).or_default();
                *units = units.saturating_add(1);
            }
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
        queues: &mut Queues,
        (id, taker): (UnitOfWorkId, Taker),
        queue: ObjectId,
        sequence: Sequence,
        row: Option<Box<MessageRow>>,
        report: Option<PendingReport>,
    ) {
        if let Some(report) = report {
            queues.arrived_in(id, report.sequence);
        }
        if let Some(unit) = self.units.get_mut(&id) {
            let (bytes, write_bytes) = report.map_or((0, 0), |r| (r.bytes, r.write_bytes));
            let properties = properties_of(row.as_deref());
            unit.got = unit.got.saturating_add(1);
            let locked = LockedMessage {
                queue,
                taker,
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
        self.reopen(UnitOfWork::new(connection))
    }

    /// As [`Self::begin_own`], with the work of an XA branch.
    pub(crate) fn reopen(&mut self, unit: UnitOfWork) -> UnitOfWorkId {
        let id = UnitOfWorkId::NONE;
        self.units_by_connection.insert((unit.connection, id));
        self.units.insert(id, unit);
        id
    }

    pub(crate) fn close_unit(
        &mut self,
        queues: &mut Queues,
        id: UnitOfWorkId,
    ) -> Option<UnitOfWork> {
        let unit = self.units.remove(&id)?;
        self.units_by_connection.remove(&(unit.connection, id));
        self.unit_of_work_bytes = self.unit_of_work_bytes.saturating_sub(unit.bytes);
        self.retaining.remove(&id);
        for run in unit.puts.chunk_by(|a, b| a.0 == b.0) {
            if let Some(&(queue, _)) = run.first()
                && self.targets.remove(&(queue, id))
                && let Some(units @ 2..) = self.putters.remove(&queue)
            {
                self.putters.insert(queue, units.saturating_sub(1));
            }
        }
        self.release_keys(queues, &unit);
        for locked in unit.gets.values() {
            queues.wake_isolated(locked.queue);
        }
        Some(unit)
    }

    /// Whether a unit of work can have so many locked messages more: as [`Transactions::check_unit_room`].
    fn check_unit_gets(
        &self,
        catalog: &Catalog,
        id: UnitOfWorkId,
        gets: usize,
        report_bytes: u64,
    ) -> Result<(), Failure> {
        let Some(unit) = self.units.get(&id) else {
            return Err(Failure::of(ReasonCode::UOW_NOT_AVAILABLE, &id));
        };
        let messages = unit.messages().saturating_add(gets) as u64;
        let more = bytes_of_gets(gets).saturating_add(report_bytes);
        if messages > u64::from(catalog.qmgr().attributes.max_uncommitted_messages)
            || unit.write_bytes.saturating_add(more) > catalog.limits().write_set_bytes_max
        {
            return Err(Failure::of(ReasonCode::SYNCPOINT_LIMIT_REACHED, &id));
        }
        Ok(())
    }

    /// An open unit of work.
    fn unit(&mut self, id: UnitOfWorkId) -> Option<&mut UnitOfWork> {
        self.units.get_mut(&id)
    }

    /// The open units of work of a connection.
    pub(crate) fn units_of(&self, connection: ConnectionId) -> Vec<UnitOfWorkId> {
        let (first, last) = (UnitOfWorkId::NONE, UnitOfWorkId::new([u8::MAX; 16]));
        let open = self
            .units_by_connection
            .range((connection, first)..=(connection, last));
        open.map(|(_, id)| *id).collect()
    }

    /// How many units of work have uncommitted puts on the queue.
    pub(crate) fn putters(&self, queue: ObjectId) -> u32 {
        self.putters.get(&queue).copied().unwrap_or(0)
    }

    /// Keeps the timers running after the clock has gone back.
    pub(crate) fn clamp(&mut self, catalog: &Catalog, now: Timestamp) {
        if let Some(idle_max) = catalog.limits().unit_of_work_idle_max {
            self.units_seen = self.units_seen.min(now.saturating_add(idle_max));
        }
        let latest = now.saturating_add(DELIVERY_NOTE_DELAY);
        if self.notes.front().is_some_and(|(due, ..)| *due > latest) {
            for (due, ..) in &mut self.notes {
                *due = (*due).min(latest);
            }
        }
    }

    /// Forgets a connection that has no open unit of work left.
    pub(crate) fn forget(&mut self, connection: ConnectionId) {
        self.timed_out.retain(|(of, _)| *of != connection);
    }

    #[cfg(test)]
    pub(crate) fn timed_out(&self) -> &BTreeSet<(ConnectionId, UnitOfWorkId)> {
        &self.timed_out
    }
}
