//! Read-only queries that span components.

mod backout_result;
mod consumers;
mod queues;

use ferrymq_objects::Queue;
use ferrymq_types::{ObjectId, Position, QueueName, ReasonCode, Sequence};

use super::handler;
use crate::api::{Answer, ConnectionId, Failure, HandleId, Inquired, MessageState, Reply};
use crate::connections::Access;
use crate::queues::QueueState;

handler! {
    StatusHandler, status_handler! in status;
    reads { catalog, queues, connections, transactions, dead_letters }
    writes {}
}

impl StatusHandler<'_> {
    pub(crate) fn message_length(&self, queue: &QueueName, sequence: Sequence) -> Option<u32> {
        let queue = self.catalog.local(queue).ok()?;
        Some(self.queues.entry(queue, sequence)?.length)
    }

    pub(crate) fn message_state(
        &self,
        queue: ObjectId,
        sequence: Sequence,
    ) -> Option<MessageState> {
        let entry = self.queues.entry(queue, sequence)?;
        Some(MessageState {
            due: entry.due,
            last_cause: self
                .dead_letters
                .last_cause(self.queues, queue, sequence)
                .to_owned(),
            holder: self.holder(queue, sequence, entry.state),
            state: entry.state,
            is_dead: self.queues.is_dead(queue, sequence),
        })
    }

    /// Answers a question about a local queue, once its last change is durable.
    pub(crate) fn examine(
        &self,
        name: &QueueName,
        question: impl FnOnce(&QueueState) -> Reply,
    ) -> Answer {
        let q = self.queues.get(self.catalog.local_of(name)?);
        let q = q.ok_or_else(|| Failure::of(ReasonCode::Q_DELETED, name))?;
        Ok((q.last_change(), question(q)))
    }

    /// The attributes of what a handle has open, and what is on it now.
    pub(crate) fn inquire(&self, connection: ConnectionId, handle: HandleId) -> Answer {
        let open = self
            .connections
            .handle_for(self.queues, connection, handle, Access::Inquire)?;
        let name = &open.name;
        // Of one that clusters have, the first place answers for all.
        let in_cluster = || {
            let places = self.catalog.qmgr().clusters.queues.get(&name.queue)?;
            places.first().map(|q| &*q.definition)
        };
        let queue = self
            .catalog
            .qmgr()
            .queues
            .get(&name.queue)
            .or_else(in_cluster)
            .ok_or_else(|| Failure::of(ReasonCode::Q_DELETED, &name.queue))?;
        let state = match queue {
            Queue::Local(local) => self.queues.get(local.base.id),
            Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_) => None,
        };
        let inquired = Inquired {
            queue: Box::new(queue.clone()),
            depth: state.map(|q| q.depth()),
            inputs: state.map_or(0, |q| q.inputs()),
            outputs: state.map_or(0, |q| q.outputs()),
        };
        let after = state.map_or(Position::ZERO, |q| q.last_change());
        Ok((after, Reply::Inquired(inquired)))
    }
}
