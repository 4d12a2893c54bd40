//! Moves to and from temporary queues. Such a queue holds a persistent message in memory only: it is *demoted* there, and stored
//! again when it moves to a permanent queue.

use bytes::Bytes;
use ferrymq_objects::LocalQueue;
use ferrymq_types::{
    AccountReason, MessageDescriptor, MessageRow, ObjectId, Persistence, ReasonCode, Sequence,
};

use super::redrive::{Moving, Order};
use super::{Apart, Moved, Plan, PlanningHandler};
use crate::api::{State, Step};
use crate::bodies::bytes_of_length;
use crate::catalog::Catalog;
use crate::dead_letters::Origin;
use crate::entry::{Entry, ROW_BYTES, length_of};
use crate::handlers::publish::Room;
use crate::handlers::routing::may_demote;
use crate::queues::Failed;
use crate::topics::is_managed;

impl Entry {
    /// Whether its sender made it persistent.
    pub(super) fn is_sent_persistent(&self) -> bool {
        self.is_persistent() || self.is_demoted
    }

    /// The persistence that the message has after a move to `target`.
    pub(super) fn persistence_on(&self, target: &LocalQueue) -> Persistence {
        if self.is_sent_persistent() && !target.definition_type.is_temporary() {
            Persistence::Persistent
        } else {
            Persistence::NonPersistent
        }
    }
}

impl Origin {
    /// Whether a retry may lead to a temporary queue, and so needs the body.
    pub(crate) fn is_temporary(&self, catalog: &Catalog) -> bool {
        match &self.subscriber {
            Some(subscriber) => !subscriber.durable,
            None => (self.queue.as_ref()).is_some_and(|name| catalog.is_temporary_queue(name)),
        }
    }
}

impl PlanningHandler<'_> {
    /// Whether a failed message can leave in `plan`. A demoted one is planned apart, because its body needs a write set.
    ///
    /// Without room in the journal it leaves all the same, since its queue may end at any moment, and is stored later.
    pub(super) fn prepare_storing(
        &mut self,
        step: &Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        row: &MessageRow,
        failed: &Failed,
        plan: &mut Plan,
    ) -> bool {
        let entry = self.queues.entry(queue, sequence);
        if entry.is_none_or(|entry| !entry.is_demoted) {
            return true;
        }
        if !plan.is_alone {
            plan.apart.push(Apart {
                queue,
                sequence,
                row: None,
                why: failed.clone().leaving(),
            });
            return false;
        }
        if self.reserve_body(row, false, plan).is_err() {
            plan.is_unstorable = true;
            self.dead_letters.retry_storing(step.now);
        }
        true
    }

    /// Stores a demoted dead letter for which the journal had no room. It goes to the end of its queue.
    pub(super) fn plan_storing(
        &mut self,
        (queue, sequence): (ObjectId, Sequence),
        row: &MessageRow,
        plan: &mut Plan,
    ) {
        let own = self.queues.get(queue).and_then(|q| q.definition()).cloned();
        if let Some(own) = own
            && self.reserve_body(row, false, plan).is_ok()
        {
            let moved = Moved {
                descriptor: row.descriptor.clone(),
                header: row.header.clone(),
                new_body: None,
                reason: AccountReason::Moved,
                who: self.catalog.myself(),
            };
            return self.plan_move(queue, sequence, row, &own, moved, plan);
        }
        let entry = self.queues.entry(queue, sequence);
        if entry.is_some_and(|entry| entry.state == State::Fetching) {
            plan.shown.push((queue, sequence));
        }
    }

    fn reserve_body(
        &mut self,
        row: &MessageRow,
        dry_run: bool,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        if !self.catalog.puts_allowed() {
            return Err(ReasonCode::STORAGE_MEDIUM_FULL);
        }
        let room = Room {
            write_bytes: ROW_BYTES
                .saturating_add(length_of(row).into())
                .saturating_add(row.descriptor.properties.length() as u64),
            ..Room::default()
        };
        self.reserve_bytes(room, dry_run, plan)
    }

    /// 2048 unless the temporary queue `target` would accept this persistent message from its sender.
    pub(super) fn check_demotion(
        &self,
        target: &LocalQueue,
        descriptor: &MessageDescriptor,
    ) -> Result<(), ReasonCode> {
        if is_managed(&target.base.name) || may_demote(self.catalog, target, descriptor) {
            Ok(())
        } else {
            Err(ReasonCode::PERSISTENT_NOT_ALLOWED)
        }
    }

    /// Checks a move that may change whether the message is stored. Returns the body if it leaves the store.
    pub(super) fn prepare_persistence(
        &mut self,
        moving: &Moving,
        target: &LocalQueue,
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<Option<Bytes>, ReasonCode> {
        let entry = &moving.entry;
        if entry.persistence_on(target) == entry.persistence {
            return Ok(None);
        }
        if entry.is_demoted {
            self.reserve_body(&moving.row, order.dry_run, plan)?;
            return Ok(None);
        }
        self.check_demotion(target, &moving.row.descriptor)?;
        let bytes = bytes_of_length(entry.length.into());
        self.bodies
            .check_memory(Persistence::NonPersistent, bytes)?;
        match moving.body() {
            None if !order.dry_run => Err(ReasonCode::PERSISTENT_NOT_ALLOWED),
            body => Ok(body),
        }
    }
}
