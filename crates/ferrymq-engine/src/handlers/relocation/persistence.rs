//! Moves to and from temporary queues. Such a queue holds a persistent message in memory only: it is *demoted* there, and stored
//! again when it moves to a permanent queue.

use bytes::Bytes;
use ferrymq_objects::{LocalQueue, Usage};
use ferrymq_types::{MessageDescriptor, MessageRow, ObjectId, Persistence, ReasonCode, Sequence};

use super::redrive::{Moving, Order};
use super::{Apart, Plan, RelocationHandler};
use crate::api::{FALLBACK_QUEUE, Step};
use crate::bodies::bytes_of_length;
use crate::catalog::Catalog;
use crate::dead_letters::Origin;
use crate::entry::{Entry, ROW_BYTES, length_of};
use crate::handlers::publish::Room;
use crate::handlers::routing::may_demote;
use crate::queues::Failed;
use crate::topics::is_managed;

fn stored_length(row: &MessageRow) -> u64 {
    u64::from(length_of(row))
        .saturating_add(row.descriptor.properties.total_length() as u64)
        .saturating_add(row.descriptor.failure_length() as u64)
}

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

impl RelocationHandler<'_> {
    /// Whether a failed message can leave in `plan`. A demoted one is planned apart, because its body needs a write set.
    ///
    /// It is stored even if the journal or the disk is full, because a held one would not survive a crash. Its send has reserved the
    /// disk space, and its write set waits for a checkpoint like that of a commit.
    pub(super) fn prepare_storing(
        &mut self,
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
            plan.apart
                .push(Apart::unread(queue, sequence, failed.clone().leaving()));
            return false;
        }
        if !self.catalog.puts_allowed() {
            self.queues
                .spend_reserve(stored_length(row).saturating_add(2 * ROW_BYTES));
        }
        true
    }

    /// The queue for a failed message that all its targets refused. `None` if a hold keeps it as safe as its sender asked.
    pub(super) fn fallback_queue(
        &mut self,
        step: &Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        length: u64,
        plan: &mut Plan,
    ) -> Option<LocalQueue> {
        let q = self.queues.get(queue)?;
        if !q.has_ended() && !q.entry(sequence)?.is_demoted {
            return None;
        }
        self.policy_target(step, queue, FALLBACK_QUEUE, Usage::DeadLetter, length, plan)
            .ok()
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
        // It fitted when it was demoted. A conversion to replicas may have halved the limit since, but not that of the journal.
        let limit = self.catalog.limits().write_set_bytes_max;
        let room = Room {
            write_bytes: stored_length(row).saturating_add(ROW_BYTES).min(limit),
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
        self.catalog.check_storable(stored_length(&moving.row))?;
        let bytes = bytes_of_length(entry.length.into());
        self.bodies
            .check_memory(Persistence::NonPersistent, bytes)?;
        match moving.body() {
            None if !order.dry_run => Err(ReasonCode::PERSISTENT_NOT_ALLOWED),
            body => Ok(body),
        }
    }
}
