//! Backs out units of work: on request, on disconnect, or after a timeout. Also prepares and ends XA branches.

mod branches;
mod idle;
mod requests;
mod settle;

use std::time::Duration;

use ferrymq_types::{
    Change, DeliveryCount, Position, ReasonCode, UnitOfWorkId, UnitOfWorkOutcome, UnitOfWorkRow,
};

use super::handler;
use crate::api::{Answer, AttributedCause, ConnectionId, FailedCalls, Failure, Reply, State, Step};
use crate::handlers::availability::availability_handler;
use crate::handlers::commit::commit_handler;
use crate::handlers::messages::message_handler;
use crate::handlers::moves::move_handler;
use crate::handlers::readers::reader_handler;
use crate::handlers::relocation::{Apart, Plan, relocation_handler};
use crate::handlers::traffic::traffic_handler;
use crate::journal::{Producer, earlier};
use crate::limits::BACKOUT_THRESHOLD_REACHED;
use crate::queues::{Cause, Failed};
use crate::transactions::{Seen, blame, evidence_of};

handler! {
    BackoutHandler, backout_handler! in backout;
    reads {}
    writes {
        catalog, journal, bodies, queues, routes, connections, transactions, topics, jobs, dead_letters, events, requests, redistribution
    }
}

/// Added to the age that a client states, for the time that its request was under way.
const AGE_MARGIN: Duration = Duration::from_secs(2);

impl BackoutHandler<'_> {
    pub(crate) fn back_out(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        id: UnitOfWorkId,
        cause: &AttributedCause,
    ) -> Answer {
        if let Some(outcome) = self.journal.outcome(id) {
            return match outcome.row.outcome {
                UnitOfWorkOutcome::BackedOut => Ok((outcome.position, Reply::Done)),
                UnitOfWorkOutcome::Committed => {
                    Err(Failure::of(ReasonCode::UOW_NOT_AVAILABLE, &id))
                }
            };
        }
        match self.transactions.own_unit(connection, id) {
            // It took too long: that is done.
            Err(failure) if failure.reason == ReasonCode::BACKED_OUT => {
                return Ok((Position::ZERO, Reply::Done));
            }
            other => other?,
        }
        let position = self.back_out_unit(step, id, cause);
        Ok((position, Reply::Done))
    }

    /// Backs out a unit of work in which more puts and joins have failed than its application knows of.
    fn check_complete(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        id: UnitOfWorkId,
        FailedCalls { seen, outside }: FailedCalls,
    ) -> Result<(), Failure> {
        if let Some(unit) = self.transactions.get(id)
            && unit.connection == connection
            && unit.failed_calls.saturating_add(outside) > seen
        {
            let cause = AttributedCause::call_failed(unit.first_failure.as_deref());
            self.back_out_unit(step, id, &cause);
            return Err(Failure::of(ReasonCode::BACKED_OUT, &id));
        }
        Ok(())
    }

    /// Backs out: its puts are gone, its gets are back in their places with one backout more, and those whose count reached
    /// the threshold are moved, in one write set (invariants B1, B2, O3).
    pub(crate) fn back_out_unit(
        &mut self,
        step: &mut Step<'_>,
        id: UnitOfWorkId,
        cause: &AttributedCause,
    ) -> Position {
        let unit = self.transactions.get(id);
        let producer = unit.map(|unit| self.connections.producer(unit.connection, None));
        let after = self.back_out_quietly(step, id, cause);
        self.journal.remember_outcome(
            UnitOfWorkRow {
                id,
                outcome: UnitOfWorkOutcome::BackedOut,
                time: step.now,
                message_id: None,
            },
            after,
            false,
            producer.unwrap_or_default(),
        );
        after
    }

    /// As [`BackoutHandler::back_out_unit`], for one whose outcome nobody can ask for.
    fn back_out_quietly(
        &mut self,
        step: &mut Step<'_>,
        id: UnitOfWorkId,
        cause: &AttributedCause,
    ) -> Position {
        let Some(mut unit) = self.transactions.close_unit(self.queues, id) else {
            return Position::ZERO;
        };
        self.connections
            .unit_ended(unit.connection, &unit.moved_handles, id, false);
        let evidence = evidence_of(self.queues, &unit);
        let mut plan = Plan::default();
        for &(queue, sequence) in &unit.puts {
            let Some(removed) = message_handler!(self).remove(queue, sequence) else {
                continue;
            };
            if unit.branch_end.is_some() {
                self.bodies
                    .changes_of_removal(queue, sequence, &removed.entry, &mut plan.changes);
                plan.touched.extend([queue]);
            } else {
                self.bodies.drop_reference(removed.entry.body);
            }
        }
        plan.changes
            .extend(unit.branch_end.take().unwrap_or_default());
        let mut returned = Vec::new();
        let mut failure: Option<Failed> = None;
        for (sequence, locked) in std::mem::take(&mut unit.gets).into_iter() {
            let queue = locked.queue;
            if let Some(report) = locked.report {
                message_handler!(self).remove(report.queue, report.sequence);
            }
            let seen = unit.seen(&locked);
            if seen == Seen::Yes {
                self.redistribution.note_failure(queue, sequence);
            }
            let attempted =
                seen != Seen::No && !(cause.released && self.queues.may_release(queue, sequence));
            let counts = attempted
                && (cause.rejected
                    || blame(self.catalog, self.queues, queue, sequence, seen, evidence));
            let entry = self.queues.count_backout(queue, sequence, counts);
            let Some(entry) = entry else {
                continue;
            };
            let count = entry.backout_count;
            if counts {
                self.connections
                    .count_settled(locked.taker, queue, step.now, false);
                let who = || self.connections.actor(unit.connection);
                plan.notes
                    .extend(traffic_handler!(self).failed((queue, &entry), &cause.text, who));
                self.dead_letters.remember_cause(
                    self.connections,
                    sequence,
                    cause,
                    unit.connection,
                );
            }
            let reason = if !counts {
                None
            } else if cause.rejected && !self.queues.is_last(self.catalog, queue) {
                Some(ReasonCode::MESSAGE_REJECTED)
            } else if self.queues.is_poisoned(self.catalog, queue, &entry) {
                Some(BACKOUT_THRESHOLD_REACHED)
            } else {
                None
            };
            let failed = reason.map(|reason| {
                let new = || {
                    Failed::new(
                        reason,
                        &cause.text,
                        &self.connections.consumer(unit.connection),
                    )
                };
                failure.get_or_insert_with(new).for_reason(reason)
            });
            let row = failed
                .as_ref()
                .and_then(|_| self.bodies.row_at_hand(sequence, &entry, locked.row));
            let moved = match (&failed, row) {
                (Some(failed), Some(row)) => relocation_handler!(self).plan_failed(
                    step,
                    queue,
                    sequence,
                    row,
                    failed.clone(),
                    &mut plan,
                ),
                // It moves when its row has been read. Until then a crash finds what is journaled below.
                (Some(failed), None) => {
                    plan.apart
                        .push(Apart::unread(queue, sequence, failed.clone().leaving()));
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
                        .queues
                        .redelivery_delay(self.catalog, queue, &entry.message_id, count)
                        .map(|delay| step.now.saturating_add(delay)),
                },
                rejection: failed
                    .as_ref()
                    .map(|failed| failed.rejection(false))
                    .or_else(|| self.dead_letters.stored_cause(sequence)),
            };
            let due = delivery.due;
            let says_more = due.is_some() || delivery.rejection.is_some();
            // With a threshold of 1 its delivery was journaled as a mark, which a restart would take for an attempt.
            let clears_mark = seen == Seen::No
                && self.queues.threshold(self.catalog, queue) == Some(1)
                && !self.queues.is_suspect(queue, sequence);
            let to_journal = entry.is_persistent()
                && (entry.journaled_count != count || says_more || clears_mark);
            let is_held = self.queues.is_held(queue, sequence);
            // If it is held, that is in the plan.
            if to_journal && !is_held {
                plan.changes.push(delivery.change(queue, sequence));
            }
            returned.push((queue, sequence, count, due, to_journal));
        }
        let failures = plan.notes.iter_mut().filter(|it| it.reason.is_traffic());
        traffic_handler!(self).limit(&unit, failures);
        let mut after = move_handler!(self).carry_out(step, plan);
        for (queue, sequence, count, due, journaled) in returned {
            if journaled {
                self.queues.counted(queue, sequence, count, after);
            } else if let Some(entry) = self.queues.entry(queue, sequence) {
                // Its count was journaled when it was shown: whoever hears of the backout waits for that.
                after = after.max(entry.position);
            }
            let is_locked = self
                .queues
                .entry(queue, sequence)
                .is_some_and(|e| e.state == State::Locked);
            match due {
                Some(due) if is_locked => {
                    self.queues.delay(queue, sequence, due);
                    self.dead_letters
                        .became_delayed(self.queues, queue, sequence);
                    self.queues.check_trigger(queue, Cause::Closed);
                }
                None if is_locked => {
                    availability_handler!(self).show(queue, sequence, Position::ZERO)
                }
                Some(_) | None => {}
            }
        }
        commit_handler!(self).show_triggers(step, &unit.triggers, false, after);
        after
    }

    /// Backs out everything that a connection has open.
    pub(crate) fn back_out_all(&mut self, step: &mut Step<'_>, connection: ConnectionId) {
        let open = self.transactions.units_of(connection);
        self.transactions.note_disconnect(self.catalog, &open);
        for id in open {
            self.back_out_unit(step, id, &AttributedCause::connection_lost());
        }
    }

    /// Ensures that `id` cannot commit from now on. An unseen id is journaled, because a delayed put can reach a later engine.
    pub(crate) fn fence(&mut self, step: &mut Step<'_>, id: UnitOfWorkId, age: Duration) {
        let sent = earlier(step.now, age.saturating_add(AGE_MARGIN));
        if let Some(connection) = self.transactions.get(id).map(|unit| unit.connection) {
            self.transactions.revoke(connection, id);
            self.back_out_unit(step, id, &AttributedCause::resolved());
            reader_handler!(self).fail_gets_in(step, connection, id);
        } else if self.journal.outcome(id).is_none() && self.journal.has_all_outcomes_since(sent) {
            let row = UnitOfWorkRow {
                id,
                outcome: UnitOfWorkOutcome::BackedOut,
                time: step.now,
                message_id: None,
            };
            let change = Change::SetUnitOfWork(row.clone());
            let position = self.journal.write(step, vec![change]);
            self.journal
                .remember_outcome(row, position, true, Producer::default());
        }
    }
}
