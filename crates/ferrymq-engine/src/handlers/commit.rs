//! Adds puts to a unit of work, and commits it in one write set.

use std::sync::Arc;

use ferrymq_types::{
    Change, DeliveryCount, Message, ObjectId, Position, ReasonCode, Sequence, UnitOfWorkId,
    UnitOfWorkOutcome, UnitOfWorkRow,
};

use super::handler;
use crate::api::{Answer, ConnectionId, Failure, Reply, State, Step};
use crate::bodies::memory_bytes;
use crate::entry::{Entry, ROW_BYTES, new_entry};
use crate::handlers::availability::availability_handler;
use crate::handlers::messages::message_handler;
use crate::handlers::routing::Report;
use crate::handlers::traffic::traffic_handler;
use crate::queues::{Cause, Watched};
use crate::topics::Topics;
use crate::transactions::{PendingTrigger, UnitOfWork};

handler! {
    CommitHandler, commit_handler! in commit;
    reads { catalog }
    writes { journal, bodies, queues, connections, transactions, jobs, dead_letters }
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

impl CommitHandler<'_> {
    pub(crate) fn commit(
        &mut self,
        topics: &mut Topics,
        step: &mut Step<'_>,
        connection: ConnectionId,
        id: UnitOfWorkId,
    ) -> Answer {
        if let Some(outcome) = self.journal.outcome(id) {
            // Asked again: answered as the first time, if this was a unit of work and it committed.
            return match (outcome.row.outcome, outcome.row.message_id) {
                (UnitOfWorkOutcome::Committed, None) => Ok((outcome.position, Reply::Done)),
                (UnitOfWorkOutcome::BackedOut, _) => Err(Failure::of(ReasonCode::BACKED_OUT, &id)),
                (UnitOfWorkOutcome::Committed, Some(_)) => {
                    Err(Failure::of(ReasonCode::UOW_NOT_AVAILABLE, &id))
                }
            };
        }
        self.transactions.own_unit(connection, id)?;
        let position = self.commit_publishing(topics, step, id, CommitRecord::Outcome);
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
        self.commit_replacing(step, id, record, Vec::new())
    }

    /// As [`Self::commit_unit`], for a unit of work that may contain retained publications.
    pub(crate) fn commit_publishing(
        &mut self,
        topics: &mut Topics,
        step: &mut Step<'_>,
        id: UnitOfWorkId,
        record: CommitRecord,
    ) -> Position {
        let retained = self.transactions.take_retained(id);
        let replaced = topics.replace_retained(self.queues, self.bodies, retained);
        self.commit_replacing(step, id, record, replaced)
    }

    /// Commits, and removes the `replaced` retained publications in the same write set.
    fn commit_replacing(
        &mut self,
        step: &mut Step<'_>,
        id: UnitOfWorkId,
        record: CommitRecord,
        replaced: Vec<(ObjectId, Sequence, Entry)>,
    ) -> Position {
        let Some(mut unit) = self.transactions.close_unit(self.queues, id) else {
            return Position::ZERO;
        };
        self.connections
            .unit_ended(unit.connection, &unit.moved_handles, id, true);
        let destination = unit.puts.first().map(|(queue, _)| *queue);
        // A report of a delivery is put by what delivers.
        let reports = unit.gets.values().filter_map(|locked| locked.report);
        unit.puts.extend(reports.map(|r| (r.queue, r.sequence)));
        self.share_report_bodies(&unit);
        // A row and a body for each message, and the outcome.
        let messages = unit.puts.len().saturating_add(unit.gets.len());
        let mut changes = Vec::with_capacity(messages.saturating_mul(2).saturating_add(2));
        match unit.branch_end.take() {
            Some(record) => changes.extend(record),
            None => self.store_puts(&unit, &mut changes),
        }
        for (sequence, locked) in unit.gets.iter() {
            if let Some(entry) = self.queues.entry(locked.queue, sequence) {
                self.bodies
                    .changes_of_removal(locked.queue, sequence, &entry, &mut changes);
            }
        }
        #[cfg(test)]
        assert!(
            unit.retains.is_empty(),
            "publications need commit_publishing"
        );
        for (queue, sequence, entry) in &replaced {
            self.bodies
                .changes_of_removal(*queue, *sequence, entry, &mut changes);
        }
        let mut notes = std::mem::take(&mut unit.notes);
        traffic_handler!(self).add_commit(self.connections, &unit, &mut notes);
        self.queues.label_notes(self.catalog, &mut notes);
        let entries = self.journal.account_entries(step.now, notes, &mut changes);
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
        let position = self.journal.write_any(step, changes);
        let mut after = position;
        for (sequence, locked) in unit.gets.iter() {
            // A commit that writes nothing still says that these messages were there (rule U7).
            if let Some(removed) = message_handler!(self).remove(locked.queue, sequence) {
                after = after.max(removed.entry.position);
            }
            self.queues.watch(self.catalog, locked.queue, Watched::Left);
            self.connections
                .count_settled(locked.taker, locked.queue, step.now, true);
            self.queues.changed(locked.queue, position);
        }
        for (queue, sequence, _) in replaced {
            message_handler!(self).remove(queue, sequence);
            self.queues.changed(queue, position);
        }
        for (queue, sequence) in unit.puts {
            self.queues.count_committed_put(queue, step.now);
            availability_handler!(self).show(queue, sequence, position);
            if let Some(due) = unit.delays.get(&sequence) {
                self.queues.delay(queue, sequence, *due);
                if id != UnitOfWorkId::NONE {
                    // While uncommitted it counted for the trigger, and may have kept another message from being the first.
                    self.queues.check_trigger(queue, Cause::Closed);
                }
            }
        }
        self.show_triggers(step, &unit.triggers, true, after);
        self.journal.account_written(step, entries, position);
        if let Some(row) = outcome {
            let producer = self.connections.producer(unit.connection, destination);
            self.journal
                .remember_outcome(row, after, position > Position::ZERO, producer);
        }
        after
    }

    /// Lets each delivery report use the stored body of its message, so that draining a full disk needs no room for data.
    pub(crate) fn share_report_bodies(&mut self, unit: &UnitOfWork) {
        for (sequence, locked) in unit.gets.iter() {
            if let Some(report) = locked.report
                && let Some(body) = report.body
                && (self.queues.entry(locked.queue, sequence)).is_some_and(|it| it.body == body)
                && self.queues.set_body(report.queue, report.sequence, body)
            {
                self.bodies.add_reference(body);
            }
        }
    }

    /// Adds the rows and bodies of the persistent puts.
    pub(crate) fn store_puts(&mut self, unit: &UnitOfWork, changes: &mut Vec<Change>) {
        for &(queue, sequence) in &unit.puts {
            if let Some(entry) = self.queues.entry(queue, sequence)
                && entry.is_persistent()
                && let Some(message) = self.bodies.get(sequence)
            {
                let (row, body) = (
                    self.journal.new_row(message, entry.body),
                    message.body.clone(),
                );
                let body = self.bodies.is_first_reference(entry.body).then_some(body);
                self.queues
                    .changes_of_put(queue, sequence, row, body, changes);
                // A message that another member has moved here brings its backout count.
                let due = unit.delays.get(&sequence).copied();
                if due.is_some() || entry.backout_count > 0 {
                    let delivery = DeliveryCount {
                        due,
                        ..DeliveryCount::of(entry.backout_count)
                    };
                    changes.push(delivery.change(queue, sequence));
                }
            }
        }
    }

    /// Shows the trigger messages of a unit of work that ended, however it did; those of `TRIGTYPE(EVERY)` only if it was
    /// committed.
    pub(crate) fn show_triggers(
        &mut self,
        step: &Step<'_>,
        triggers: &[PendingTrigger],
        committed: bool,
        after: Position,
    ) {
        for trigger in triggers {
            let (queue, sequence) = (trigger.queue, trigger.sequence);
            if committed || trigger.if_backed_out {
                self.queues.count_put(queue, step.now);
                availability_handler!(self).show(queue, sequence, after);
            } else {
                message_handler!(self).remove(queue, sequence);
            }
        }
    }

    /// A report that becomes visible with the unit of work.
    pub(crate) fn report_in_unit(&mut self, unit: UnitOfWorkId, report: Report) {
        match report {
            Report::To { queue, message } => {
                let bytes = memory_bytes(&message);
                let write_bytes = (message.total_length() as u64).saturating_add(ROW_BYTES);
                self.put_in_unit(unit, queue, *message, false, bytes, write_bytes);
            }
            Report::Nowhere(note) => {
                self.transactions.note(unit, note);
            }
        }
    }

    pub(crate) fn put_in_unit(
        &mut self,
        unit: UnitOfWorkId,
        queue: ObjectId,
        message: Message,
        is_demoted: bool,
        bytes: u64,
        write_bytes: u64,
    ) {
        let sequence = self.journal.next_sequence();
        let mut entry = new_entry(&message, sequence, State::Uncommitted);
        entry.is_demoted = is_demoted;
        message_handler!(self).insert(queue, sequence, entry, Some(Arc::new(message)));
        self.transactions
            .add_put(self.queues, unit, queue, sequence, bytes, write_bytes);
    }
}
