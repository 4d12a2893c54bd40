//! `MQCLOSE` of a queue, which may delete it.

use ferrymq_types::{ObjectId, Position, ReasonCode};

use super::QueueAdminHandler;
use crate::api::{Answer, CloseOption, ConnectionId, Failure, HandleId, Reply, Step};
use crate::catalog::ID_BIT;
use crate::connections::QueueUse;
use crate::handlers::readers::reader_handler;
use crate::queues::{Cause, ChannelCause};
use crate::topics::is_managed;

impl QueueAdminHandler<'_> {
    /// Closes a handle; the dynamic queue that it made, or that the option is about, is deleted.
    pub(crate) fn close(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        handle: HandleId,
        option: CloseOption,
    ) -> Answer {
        let queue = self.connections.handle(connection, handle)?.queue;
        let lock = reader_handler!(self).unlock_cursor(connection, handle);
        let deletes = match self.closing_deletes((connection, handle), queue, option) {
            Ok(deletes) => deletes,
            Err(failure) => {
                // It stays open.
                lock.into_iter()
                    .for_each(|lock| self.connections.lock_again(self.queues, lock));
                return Err(failure);
            }
        };
        let Some(closed) = self.connections.remove((connection, handle)) else {
            return Err(ReasonCode::HOBJ_ERROR.into());
        };
        if let Some(queue) = queue {
            self.requests.forget_parked(queue, connection, handle);
        }
        if closed.options.input.is_some() || closed.options.browse {
            reader_handler!(self).end_reads_through(step, connection, handle);
        }
        if let Some(queue) = queue.filter(|_| closed.options.browse) {
            self.queues
                .close_marks(queue, (connection, handle), closed.options.co_operative);
        }
        if let Some(q) = closed.queue.and_then(|id| self.queues.get_mut(id)) {
            q.closed_by(closed.options.input, closed.options.output);
        }
        let mut after = Position::ZERO;
        if let Some(queue) = queue.filter(|_| deletes) {
            let who = self.catalog.myself();
            after = self.delete_dynamic(step, queue, &who);
        }
        if let (Some(_), Some(queue)) = (closed.options.input, closed.queue)
            && self.queues.get(queue).is_some_and(|q| q.inputs() == 0)
        {
            // What waits now has nobody who reads it.
            self.queues
                .trigger_channel(self.catalog, step, queue, ChannelCause::Check);
            self.queues.check_trigger(queue, Cause::Closed);
        }
        // What it left incomplete stays as it is.
        let warning = match closed.grouping {
            Some(grouping) if grouping.is_incomplete() => ReasonCode::INCOMPLETE_GROUP,
            Some(_) | None => ReasonCode::NONE,
        };
        Ok((after, Reply::Closed(warning)))
    }

    /// The connection is gone: everything that it had open is closed.
    pub(crate) fn close_all(&mut self, step: &mut Step<'_>, connection: ConnectionId) {
        for handle in self.connections.handles_of(connection) {
            // It is there.
            drop(self.close(step, connection, handle, CloseOption::None));
        }
    }

    /// What the closing of a handle is to do with its queue: `true` deletes it. 2045 where the option does not go with the
    /// queue, as with those that keep what failed; 2035 where who opened it may not; 2055 where a permanent queue has messages that the
    /// option keeps, or that somebody has in hand.
    fn closing_deletes(
        &self,
        handle: (ConnectionId, HandleId),
        queue: Option<ObjectId>,
        option: CloseOption,
    ) -> Result<bool, Failure> {
        let not_valid = || Failure::from(ReasonCode::OPTION_NOT_VALID_FOR_TYPE);
        let is_kept = match option {
            CloseOption::None => true,
            CloseOption::Delete | CloseOption::DeletePurge => false,
            CloseOption::KeepSubscription | CloseOption::RemoveSubscription => {
                return Err(not_valid());
            }
        };
        let Some(id) = queue.filter(|id| id.get() & ID_BIT != 0) else {
            return if is_kept { Ok(false) } else { Err(not_valid()) };
        };
        // Somebody has deleted it: there is no more to do.
        let Some(dynamic) = self.catalog.dynamic(id) else {
            return Ok(false);
        };
        if dynamic.creator == Some(handle) {
            return Ok(true);
        }
        if is_kept {
            return Ok(false);
        }
        let purges = option == CloseOption::DeletePurge;
        let definition = &dynamic.definition;
        // Nobody asked for these: they are the queue manager's.
        let keeps_failed = self.catalog.qmgr().usage_of(definition).is_last();
        if dynamic.creator.is_some() || keeps_failed || is_managed(&definition.base.name) {
            return Err(not_valid());
        }
        if self
            .connections
            .find(handle)
            .is_none_or(|open| !open.options.may_delete)
        {
            return Err(ReasonCode::NOT_AUTHORIZED.into());
        }
        let queue = (id, &definition.base.name);
        self.connections
            .check_private(self.catalog, handle.0, queue, QueueUse::Change)?;
        let in_the_way = self
            .queues
            .get(id)
            .is_some_and(|q| q.is_held() || (!purges && q.depth() > 0));
        if in_the_way {
            return Err(Failure::of(ReasonCode::Q_NOT_EMPTY, &definition.base.name));
        }
        Ok(true)
    }
}
