//! Receives a message that another member has moved here.
//!
//! This is not a put: the cluster has accepted the message before. `MAXDEPTH`, `PUT`, `CAPEXPRY` and the length limits do not
//! apply again, and its arrival is not reported again.

use std::sync::Arc;

use ferrymq_objects::{ClusterMember, DefinitionType, Queue, QueueManager};
use ferrymq_selector::QueuedFields;
use ferrymq_types::{
    FailureRecord, Message, ObjectId, Persistence, Placement, Position, QueueManagerName,
    QueueName, ReasonCode, Sequence, UnitOfWorkId,
};

use super::RedistributeHandler;
use crate::api::{Answer, ConnectionId, Failure, Object, Put, PutDone, Reply, Step};
use crate::bodies::memory_bytes;
use crate::catalog::{Catalog, ID_BIT};
use crate::entry::{Member, ROW_BYTES};
use crate::handlers::commit::commit_handler;
use crate::limits::MOVE_STALL;
use crate::redistribution::Wish;
use crate::redistribution::transit::DeliveryState;

/// Makes the dead letter of another member one of this member, so that it is retried here.
fn inherit_death(qmgr: &QueueManager, record: &mut FailureRecord, is_bound: bool) {
    let is_of_member = record.foreign().is_none();
    let Some(death) = record
        .current
        .as_mut()
        .filter(|it| is_of_member && qmgr.is_uniform_peer(&it.queue_manager))
    else {
        return;
    };
    let is_shared = qmgr
        .queue(&death.queue)
        .is_some_and(|it| it.base().is_shared() && it.base().id.get() & ID_BIT == 0);
    let mut peers = qmgr.uniform_peers();
    if (is_bound || !is_shared)
        && peers.any(|it| it.queue_manager == death.queue_manager && !it.is_suspended)
    {
        // Its retry must return to that member.
        return;
    }
    if qmgr
        .queue(&death.queue)
        .is_some_and(|it| !it.base().is_shared())
    {
        // The queue of that name here is another one.
        return record.forbid_return();
    }
    (death.queue_manager, death.sequence) = (qmgr.attributes.name.clone(), Sequence::ZERO);
}

/// Whether the name means the same queue on every member, although this one may have to create it.
fn is_common(qmgr: &QueueManager, name: &QueueName) -> bool {
    match qmgr.queue(name).map(|it| it.base()) {
        Some(defined) if defined.id.get() & ID_BIT == 0 => defined.is_shared(),
        _ => name.is_poison_queue() || qmgr.usage_by_policy(name).is_some(),
    }
}

/// Adapts the record of another member, and the earlier records to which an undo returns.
fn inherit_record(catalog: &Catalog, record: &mut FailureRecord, is_bound: bool) {
    // Jobs and removals belong to one queue manager.
    (record.sent, record.removed) = (None, None);
    if let Some(done) = &mut record.intervention {
        if let Some(moved) = done.moved.as_mut()
            && let Some(state) = &mut moved.undo
        {
            state.has_put_queue_manager = true;
            inherit_record(catalog, &mut moved.before, is_bound);
            // The operation stays, so that its undo reports the message as refused.
            done.moved
                .take_if(|it| !is_common(catalog.qmgr(), &it.from));
        } else {
            (done.moved, done.operation) = (None, None);
        }
    }
    if record.details.transmission_queue.is_some() {
        // The queue of that name here may lead elsewhere.
        record.forbid_return();
    }
    inherit_death(catalog.qmgr(), record, is_bound);
    catalog.complete_record_names(record);
}

impl RedistributeHandler<'_> {
    /// The batch, the queue and the sender of a moved message; `None` unless a member has sent it over the receiver of the uniform cluster.
    pub(crate) fn destination(
        &self,
        connection: ConnectionId,
        put: &Put,
    ) -> Option<(UnitOfWorkId, ObjectId, QueueManagerName)> {
        let qmgr = self.catalog.qmgr();
        let mut receivers = self.channels.receivers();
        let receiver = receivers.find(|receiver| receiver.bound == Some(connection))?;
        let Object::Named(name) = &put.object else {
            return None;
        };
        let cluster = qmgr.attributes.uniform_cluster()?;

        let is_uniform = |m: &Arc<ClusterMember>| {
            m.is_local && m.cluster == cluster && *m.channel_name() == receiver.row.channel
        };
        // The instances of one queue need no check, but this member may have a queue of its own by that name now.
        let is_own = matches!(qmgr.queue(&name.queue), Some(Queue::Local(it))
            if it.definition_type == DefinitionType::Predefined && !it.base.is_shared());
        let is_move = name.queue_manager.as_ref() == Some(&qmgr.attributes.name)
            && qmgr.clusters.members.iter().any(is_uniform)
            && qmgr.clusters.ways.contains_key(&receiver.row.sender_name)
            && (!is_own || self.catalog.may_arrive(&put.descriptor, name));
        let queue = self.catalog.local(&name.queue).ok().filter(|_| is_move)?;
        Some((put.syncpoint?, queue, receiver.row.sender_name.clone()))
    }

    /// Adds the message to its batch. A failure backs the batch out and dead-letters nothing, so the sender keeps the message.
    pub(crate) fn receive(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        (unit, id, sender): (UnitOfWorkId, ObjectId, QueueManagerName),
        put: Put,
        DeliveryState { delivery, pardons }: &DeliveryState,
    ) -> Answer {
        self.transactions.own_unit(connection, unit)?;
        let queue = self.queues.get(id).filter(|queue| !queue.is_closed());
        let queue = queue.ok_or(ReasonCode::RESOURCE_PROBLEM)?;
        let me = &self.catalog.qmgr().attributes.name;
        let mut message = Message {
            descriptor: put.descriptor,
            header: put.header,
            body: put.body,
        };
        let descriptor = &mut message.descriptor;
        descriptor.properties.clear_transit();
        let is_bound = descriptor.placement() == Placement::Bound;
        // The hop limit is for routes that loop, not for messages that follow their consumers.
        descriptor.channel_hops = descriptor.hops().saturating_sub(1);
        descriptor.put_queue_manager.take_if(|name| name == me);
        if let Some(failure) = &mut descriptor.failure {
            let is_ours = |it: &FailureRecord| {
                it.current
                    .as_ref()
                    .is_some_and(|it| it.queue_manager == *me)
            };
            let was_ours = is_ours(failure);
            inherit_record(self.catalog, failure, is_bound);
            // A binding ends when this member takes the place of a suspended one.
            if is_bound && was_ours == is_ours(failure) {
                descriptor.set_placement(Placement::Bound);
            }
        }

        let (descriptor, bytes) = (&message.descriptor, memory_bytes(&message));
        let (write_bytes, has_room) = match descriptor.persistence {
            Persistence::Persistent => (
                (message.total_length() as u64).saturating_add(ROW_BYTES),
                self.catalog.puts_allowed(),
            ),
            Persistence::NonPersistent => {
                let room = self.bodies.check_memory(descriptor.persistence, bytes);
                (0, room.is_ok())
            }
        };
        if !has_room {
            return Err(Failure::of(ReasonCode::STORAGE_NOT_AVAILABLE, queue.name()));
        }
        self.transactions
            .check_unit_room(self.catalog, unit, bytes, write_bytes)?;

        let done = PutDone {
            message_id: descriptor.message_id,
            correlation_id: descriptor.correlation_id,
            group_id: descriptor.group_id,
            message_sequence_number: descriptor.message_sequence_number,
            warning: ReasonCode::NONE,
            resolved_queue: queue.name().to_string(),
            resolved_queue_manager: me.to_string(),
        };
        let wish = Wish {
            message: QueuedFields::new(descriptor, message.front(), delivery.count, step.now),
            length: 0,
            is_addressed: false,
            is_delayed: false,
        };
        let next = Sequence::new(self.journal.last_sequence().saturating_add(1));
        self.redistribution
            .note_arrival(&sender, (queue, next), &wish, step.now);
        if let Some(member) = Member::of(descriptor) {
            self.redistribution.note_group_arrival(id, member);
        }
        // A put that was just forwarded to its home is a new message, not one that an operator's command has missed.
        if !queue.needs_home(self.catalog) || step.now.since(descriptor.put_time) >= MOVE_STALL {
            self.redistribution.note_new_place(id, next);
        }
        commit_handler!(self).put_in_unit(unit, id, message, false, bytes, write_bytes);
        let sequence = Sequence::new(self.journal.last_sequence());
        self.queues
            .restore_attempts(self.catalog, (id, sequence), delivery.count, *pardons);
        self.transactions
            .delay_last_put(self.queues, unit, delivery.due);
        Ok((Position::ZERO, Reply::Put(done)))
    }
}
