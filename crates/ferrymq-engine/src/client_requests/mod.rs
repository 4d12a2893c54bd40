//! Requests for remote applications, which can lose an answer or send a call before they have read the previous answer.

mod backout_result;

use core::time::Duration;
use std::collections::BTreeSet;

use ferrymq_types::{
    AccountReason, Change, DeliveryCount, Position, QueueName, ReasonCode, Sequence, UnitOfWorkId,
    UnitOfWorkOutcome, UnitOfWorkRow,
};

use crate::account::{Detail, Note};
use crate::engine::{Answer, Step};
use crate::messages::row_of;
use crate::moves::Plan;
use crate::outcomes::earlier;
use crate::put::new_entry;
use crate::queue::State;
use crate::{BackOutCause, ConnectionId, Engine, Failure, Got, Reply, Settlement};
pub use backout_result::{BackoutAction, BackoutResult};

/// Added to the age that a client states, for the time that its request was under way.
const AGE_MARGIN: Duration = Duration::from_secs(2);

/// A request on behalf of a remote application.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum ClientRequest {
    /// Commit, unless more puts and joins have failed than the application knows of: then back out, with 2003. Reply: [`Reply::Done`].
    Commit {
        /// The unit of work.
        id: UnitOfWorkId,
        /// Failed puts and joins that the application has seen.
        failures_seen: u32,
        /// Puts and joins that never reached the engine.
        failures_outside: u32,
    },
    /// As [`crate::Request::BackOut`]. Reply: [`ClientReply::BackedOut`].
    BackOut {
        /// The unit of work.
        id: UnitOfWorkId,
        /// Why, if the application says so.
        cause: Option<Box<BackOutCause>>,
    },
    /// As [`crate::Request::Settle`] with [`Settlement::BackOut`]. Reply: [`ClientReply::BackedOut`].
    BackOutDeliveries {
        /// The unit of work that has the messages locked.
        of: UnitOfWorkId,
        /// The messages.
        messages: Vec<Sequence>,
        /// The id under which the outcome is kept.
        id: Option<UnitOfWorkId>,
        /// Why, if the application says so.
        cause: Option<Box<BackOutCause>>,
    },
    /// Look up a unit of work. Reply: [`ClientReply::Open`] or [`Reply::UnitOfWork`].
    Inquire {
        /// The unit of work.
        id: UnitOfWorkId,
    },
    /// Make an outcome final: unless it has committed, the unit of work is backed out and its id is refused from now on.
    /// Reply: [`Reply::UnitOfWork`], without a row if outcomes of that age are no longer kept.
    Resolve {
        /// The unit of work, or the token of a put.
        id: UnitOfWorkId,
        /// Time since the client first sent the request whose answer it lost.
        age: Duration,
    },
    /// The client closes in good order: it has reported every message that the application was shown. Reply: [`Reply::Done`].
    Closing,
    /// List the stored outcomes whose ids are not a [`crate::ScopedId`]. Reply: [`ClientReply::UnscopedIds`].
    UnscopedIds,
    /// Return a message that was got outside a unit of work and never sent. It goes to the end of its queue, whatever `MAXDEPTH` and
    /// `PUT` say. Reply: [`Reply::Done`].
    Restore {
        /// The name that the get used.
        queue: QueueName,
        /// The reply of the get.
        got: Got,
    },
}

/// The answer to a [`ClientRequest`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum ClientReply {
    /// What happened to each message of a backout.
    BackedOut(Vec<BackoutResult>),
    /// The unit of work is open.
    Open,
    /// Ids of outcomes that an older release stored.
    UnscopedIds(BTreeSet<UnitOfWorkId>),
}

impl Engine {
    pub(crate) fn client_request(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        request: ClientRequest,
    ) -> Answer {
        match request {
            ClientRequest::Commit {
                id,
                failures_seen,
                failures_outside,
            } => {
                let unit = self
                    .units
                    .get(&id)
                    .filter(|unit| unit.connection == connection);
                if unit.is_some_and(|unit| {
                    unit.failed_calls.saturating_add(failures_outside) > failures_seen
                }) {
                    self.back_out_unit(step, id, &BackOutCause::call_failed());
                    return Err(Failure::of(ReasonCode::BACKED_OUT, &id));
                }
                self.commit(step, connection, id)
            }
            ClientRequest::BackOut { id, cause } => {
                let cause = BackOutCause::said(cause);
                let before = self.before_backout(step, id, None, &cause);
                let (after, _) = self.back_out(step, connection, id, &cause)?;
                Ok((after, self.backout_reply(step, before)))
            }
            ClientRequest::BackOutDeliveries {
                of,
                messages,
                id,
                cause,
            } => {
                let (settlement, cause) = (Settlement::BackOut(id), BackOutCause::said(cause));
                let before = self.before_backout(step, of, Some(&messages), &cause);
                let (after, _) =
                    self.settle(step, connection, of, &messages, settlement, &cause)?;
                Ok((after, self.backout_reply(step, before)))
            }
            ClientRequest::Inquire { id } if self.units.contains_key(&id) => {
                Ok((Position::ZERO, Reply::Client(ClientReply::Open)))
            }
            ClientRequest::Inquire { id } => Ok(self.get_unit_of_work(id)),
            ClientRequest::Resolve { id, age } => {
                self.fence(step, id, age);
                Ok(self.get_unit_of_work(id))
            }
            ClientRequest::Closing => {
                for id in self.units_of(connection) {
                    if let Some(unit) = self.unit(id) {
                        unit.note_orderly_close();
                    }
                }
                Ok((Position::ZERO, Reply::Done))
            }
            ClientRequest::UnscopedIds => {
                let ids = ClientReply::UnscopedIds(self.outcomes.unscoped());
                Ok((Position::ZERO, Reply::Client(ids)))
            }
            ClientRequest::Restore { queue, got } => {
                Ok((self.restore(step, queue, got), Reply::Done))
            }
        }
    }

    /// Counts a failed put or join against its unit of work.
    pub(crate) fn note_failed_call(&mut self, connection: ConnectionId, id: Option<UnitOfWorkId>) {
        let unit = id.and_then(|id| self.units.get_mut(&id));
        if let Some(unit) = unit.filter(|unit| unit.connection == connection) {
            unit.failed_calls = unit.failed_calls.saturating_add(1);
        }
    }

    /// Ensures that `id` cannot commit from now on. The fence needs no write: a late request dies with this process's sockets.
    fn fence(&mut self, step: &mut Step<'_>, id: UnitOfWorkId, age: Duration) {
        let sent = earlier(step.now, age.saturating_add(AGE_MARGIN));
        if let Some(connection) = self.units.get(&id).map(|unit| unit.connection) {
            self.timed_out.insert((connection, id));
            self.back_out_unit(step, id, &BackOutCause::resolved());
            self.fail_gets_in(step, connection, id);
        } else if self.outcomes.get(id).is_none() && self.outcomes.is_complete_since(sent) {
            let row = UnitOfWorkRow {
                id,
                outcome: UnitOfWorkOutcome::BackedOut,
                time: step.now,
                message_id: None,
            };
            self.remember_outcome(row, Position::ZERO, false);
        }
    }

    fn restore(&mut self, step: &mut Step<'_>, name: QueueName, got: Got) -> Position {
        let sequence = self.next_sequence();
        let mut entry = new_entry(&got.message, sequence, State::Available);
        let queue = self
            .qmgr
            .resolve_for_input(&name)
            .ok()
            .map(|(local, _)| local.base.id);
        let Some(queue) = queue.filter(|id| self.queues.get(id).is_some_and(|q| !q.closed)) else {
            let mut plan = Plan::default();
            plan.notes.push(Note {
                message_id: entry.message_id,
                from: name,
                to: None,
                reason: AccountReason::Discarded(ReasonCode::Q_DELETED),
                who: "a cancelled get".to_owned(),
                cause_hash: 0,
                durable: entry.is_persistent(),
                detail: Detail::default(),
            });
            return self.carry_out(step, plan);
        };
        entry.backout_count = got.backout_count;
        let mut changes = Vec::new();
        if entry.is_persistent() {
            let (row, body) = (row_of(&got.message, entry.body), got.message.body.clone());
            self.changes_of_put(queue, sequence, row, Some(body), &mut changes);
            if got.backout_count > 0 {
                entry.journaled_count = got.backout_count;
                let delivery = DeliveryCount::of(got.backout_count);
                changes.push(Change::SetDeliveryCount {
                    queue,
                    sequence,
                    delivery,
                });
            }
        }
        let position = self.write_any(step, changes);
        if let Some(q) = self.queue(queue) {
            q.puts.count(step.now);
        }
        self.insert_shown(queue, sequence, entry, got.message, position);
        position
    }
}
