//! Finds backout, dead-letter and redrive destinations, which may be on another queue manager.

use std::sync::Arc;

use bytes::Bytes;
use ferrymq_objects::{Enabled, LocalQueue, Queue, Target};
use ferrymq_types::{
    CHANNEL_HOPS_MAX, DeadLetterHeader, Message, MessageDescriptor, ObjectId, Persistence,
    QueueManagerName, QueueName, ReasonCode, TransmissionHeader,
};

use super::{RoutingHandler, with_transmission_header};
use crate::api::{ObjectName, Step};
use crate::bodies::memory_bytes;
use crate::catalog::Catalog;
use crate::dead_letters::{mark_local_failure, record_header, record_long_destination};
use crate::routes::Wish;

/// A queue that takes a message: a local one, or the transmission queue on the way to another queue manager.
pub(crate) struct Destination {
    pub(crate) queue: LocalQueue,
    pub(crate) remote: Option<(QueueName, QueueManagerName)>,
}

impl RoutingHandler<'_> {
    /// The way to a queue that is named for what fails, if it can take a message of this many bytes from `from`. It may be a queue of
    /// another queue manager.
    pub(crate) fn way_to(
        &mut self,
        from: ObjectId,
        name: &QueueName,
        descriptor: &MessageDescriptor,
        mut length: u64,
    ) -> Result<Destination, ReasonCode> {
        let way = self.destination(name, None)?;
        if let Some((queue, _)) = &way.remote {
            // Queue managers whose queues lead to each other (invariant D5).
            if descriptor.hops() >= CHANNEL_HOPS_MAX {
                return Err(ReasonCode::ROUTE_LOOP);
            }
            let own = &descriptor.properties;
            let mut addressed = own.clone();
            addressed.set_destination(queue);
            length = length
                .saturating_add(TransmissionHeader::LENGTH as u64)
                .saturating_add(addressed.length().saturating_sub(own.length()) as u64);
        }
        self.queues.check_target(from, &way.queue, length)?;
        Ok(way)
    }

    /// The way to the dead-letter queue of the queue manager, if it can take a message of this many bytes, header included, from `from`.
    pub(crate) fn way_to_dead_letters(
        &mut self,
        from: ObjectId,
        descriptor: &MessageDescriptor,
        length: u64,
    ) -> Result<Destination, ReasonCode> {
        let name = self
            .catalog
            .qmgr()
            .attributes
            .dead_letter_queue_name
            .clone();
        let is_remote = |name: &QueueName| {
            let queue = self.catalog.qmgr().queues.get(name);
            matches!(queue, Some(Queue::Remote(_)))
        };
        match name.filter(is_remote) {
            Some(name) => self.way_to(from, &name, descriptor, length),
            None => self
                .queues
                .dead_letter_target(self.catalog, from, length)
                .map(|queue| Destination {
                    queue,
                    remote: None,
                }),
        }
    }

    /// Gives a message that was made here the dead-letter header for the queue that has refused it, and an id if it has none.
    pub(crate) fn make_dead_letter(
        &mut self,
        step: &Step<'_>,
        message: &mut Message,
        (queue, queue_manager): (&str, &str),
        reason: ReasonCode,
    ) {
        let (descriptor, me) = (
            &mut message.descriptor,
            self.catalog.qmgr().attributes.name.as_str(),
        );
        message.header = DeadLetterHeader::wrap(
            descriptor,
            &message.header,
            reason,
            queue,
            queue_manager,
            me,
            step.now,
        );
        record_long_destination(self.catalog, descriptor, &message.header, queue);
        if descriptor.message_id.is_none() {
            descriptor.message_id = self.journal.next_message_id(self.catalog);
        }
    }

    /// A message that was made here and that its queue does not take: where it is put for the dead-letter queue of the queue manager, and
    /// as what.
    pub(crate) fn address_dead_letter(
        &mut self,
        step: &Step<'_>,
        from: ObjectId,
        message: Message,
    ) -> Result<(LocalQueue, Message), ReasonCode> {
        if message.descriptor.persistence == Persistence::Persistent && !self.catalog.puts_allowed()
        {
            return Err(ReasonCode::STORAGE_MEDIUM_FULL);
        }
        self.address_dead_letter_in_reserve(step, from, message)
    }

    /// The same for a report, which a full disk does not refuse.
    pub(super) fn address_dead_letter_in_reserve(
        &mut self,
        step: &Step<'_>,
        from: ObjectId,
        mut message: Message,
    ) -> Result<(LocalQueue, Message), ReasonCode> {
        let persistence = message.descriptor.persistence;
        let length = message.data_length() as u64;
        let way = self.way_to_dead_letters(from, &message.descriptor, length)?;
        let record = message.descriptor.failure.as_ref();
        if way.remote.is_some() && record.is_none_or(|it| it.current.is_none()) {
            // Only a record can carry the expiry.
            let (me, by) = (&self.catalog.qmgr().attributes.name, self.catalog.myself());
            record_header(&mut message.descriptor, &message.header, me, by);
        }
        let (descriptor, header) = on_way_as_dead(
            self.catalog,
            step,
            &way,
            (message.descriptor, message.header),
        );
        let message = Message {
            descriptor,
            header,
            body: message.body,
        };
        self.bodies
            .check_memory(persistence, memory_bytes(&message))?;
        Ok((way.queue, message))
    }

    /// The way to a queue of another queue manager over a given transmission queue, if messages can be put there.
    pub(crate) fn destination_over(
        &mut self,
        transmission_queue: &QueueName,
        remote: (QueueName, QueueManagerName),
    ) -> Result<Destination, ReasonCode> {
        self.catalog
            .transmission_queue(transmission_queue)
            .map_err(|failure| failure.reason)?;
        if remote.1 == self.catalog.qmgr().attributes.name {
            // As for a remote definition with this RQMNAME.
            return Err(ReasonCode::UNKNOWN_REMOTE_Q_MGR);
        }
        Ok(Destination {
            queue: self.destination(transmission_queue, None)?.queue,
            remote: Some(remote),
        })
    }

    /// The queue that is named, or the way to it, if messages can be put there. A queue here comes before other places of a cluster.
    pub(crate) fn destination(
        &mut self,
        name: &QueueName,
        queue_manager: Option<&QueueManagerName>,
    ) -> Result<Destination, ReasonCode> {
        let qmgr = Arc::clone(self.catalog.qmgr());
        let is_here = queue_manager.is_none() && qmgr.queues.contains_key(name);
        let me = is_here.then_some(&qmgr.attributes.name);
        let name = ObjectName {
            queue: name.clone(),
            queue_manager: queue_manager.or(me).cloned(),
        };
        let wish = Wish {
            is_fixed: true,
            ..Wish::default()
        };
        let resolved = self.routes.resolve(&qmgr, &name, &wish);
        let resolution = resolved.map_err(|failure| failure.reason)?.resolution;
        if resolution.path.iter().any(|q| q.base().put == Enabled::No) {
            return Err(ReasonCode::PUT_INHIBITED);
        }
        let (queue, remote) = match resolution.target {
            Target::Local(local) => (local, None),
            Target::Remote {
                transmission_queue,
                remote_queue,
                remote_queue_manager,
            } => {
                self.check_enabled_on(&remote_queue, &remote_queue_manager)
                    .map_err(|failure| failure.reason)?;
                (
                    transmission_queue,
                    Some((remote_queue, remote_queue_manager)),
                )
            }
            // Choosing has ended.
            Target::Cluster(_) => return Err(ReasonCode::UNEXPECTED_ERROR),
        };
        let queue = queue.clone();
        Ok(Destination { queue, remote })
    }
}

/// No time passes for what failed on its way to another queue manager, as none does on queues for it here.
pub(crate) fn on_way_as_dead(
    catalog: &Catalog,
    step: &Step<'_>,
    way: &Destination,
    (mut descriptor, header): (MessageDescriptor, Bytes),
) -> (MessageDescriptor, Bytes) {
    if way.remote.is_some() {
        descriptor.record_expiry();
        descriptor.expires_at = None;
        if let Some(record) = &mut descriptor.failure {
            catalog.complete_record_names(record);
        }
    }
    on_its_way(catalog, step, way, (descriptor, header))
}

/// A message as it is on its way: behind a transmission header, if that leads to another queue manager.
pub(crate) fn on_its_way(
    catalog: &Catalog,
    step: &Step<'_>,
    destination: &Destination,
    (mut descriptor, header): (MessageDescriptor, Bytes),
) -> (MessageDescriptor, Bytes) {
    let Some((queue, queue_manager)) = &destination.remote else {
        return (descriptor, header);
    };
    let me = &catalog.qmgr().attributes.name;
    let header = mark_local_failure(me, &mut descriptor, header);
    let names = (queue, Some(queue_manager));
    let wrapped = with_transmission_header(catalog, descriptor, &header, Bytes::new(), names, step);
    (wrapped.descriptor, wrapped.header)
}
