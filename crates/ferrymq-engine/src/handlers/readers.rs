//! Ends waiting gets and browses, and releases browse locks.

use ferrymq_types::{ObjectId, Position, ReasonCode, UnitOfWorkId};

use super::handler;
use crate::api::{Answer, ConnectionId, Cursor, Failure, HandleId, Reply, RequestId, State, Step};
use crate::connections::BrowseLock;
use crate::handlers::availability::availability_handler;
use crate::queues::Cause;
use crate::requests::{Pending, PendingGet, Reader};

handler! {
    ReaderHandler, reader_handler! in readers;
    reads {}
    writes { bodies, queues, connections, dead_letters, requests }
}

impl ReaderHandler<'_> {
    pub(crate) fn end_reads_of(&mut self, step: &mut Step<'_>, queue: ObjectId) {
        let ids = self.requests.of_queue(queue).into_iter();
        self.fail_reads(
            step,
            ids.map(|id| (id, ReasonCode::Q_DELETED.into())).collect(),
        );
    }

    pub(crate) fn end_reads_through(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        handle: HandleId,
    ) {
        let ids = self.requests.of_handle(connection, handle).into_iter();
        self.fail_reads(
            step,
            ids.map(|id| (id, ReasonCode::HOBJ_ERROR.into())).collect(),
        );
    }

    /// Ends gets and browses that are under way, as `failure` says.
    pub(crate) fn end_reads(
        &mut self,
        step: &mut Step<'_>,
        failure: impl Fn(&Reader<'_>) -> Option<Failure>,
    ) {
        let over: Vec<(RequestId, Failure)> = self
            .requests
            .iter()
            .filter_map(|(id, pending)| Some((*id, failure(&pending.reader()?)?)))
            .collect();
        self.fail_reads(step, over);
    }

    /// One whose message was being read gives it back: it would wait for the next one otherwise, and nobody would end it.
    pub(crate) fn fail_reads(&mut self, step: &mut Step<'_>, over: Vec<(RequestId, Failure)>) {
        for (id, failure) in over {
            if let Some(Pending::Get(p)) = self.requests.resume(self.queues, id) {
                self.abandon_get(&p);
            }
            step.reply(id, Position::ZERO, Err(failure));
        }
    }

    /// Lets the message under the cursor go that a browse has locked. Returns it, for `lock_again`.
    pub(crate) fn unlock_cursor(
        &mut self,
        connection: ConnectionId,
        handle: HandleId,
    ) -> Option<BrowseLock> {
        let (queue, sequence) = self.connections.take_lock(connection, handle)?;
        if self.queues.entry(queue, sequence)?.state != State::Browsed {
            return None;
        }
        availability_handler!(self).show(queue, sequence, Position::ZERO);
        Some(BrowseLock {
            connection,
            handle,
            sequence,
        })
    }

    /// The cursor stands on a message now; with `lock` nobody else has it until the cursor moves.
    pub(crate) fn set_cursor(
        &mut self,
        connection: ConnectionId,
        handle: HandleId,
        cursor: Cursor,
        lock: bool,
    ) {
        // Two browses of one handle may have been under way together.
        self.unlock_cursor(connection, handle);
        self.connections
            .move_cursor(self.queues, connection, handle, cursor, lock);
    }

    /// Unlock, without moving: `MQGMO_UNLOCK`. 2209 if nothing is locked.
    pub(crate) fn unlock_browsed(&mut self, connection: ConnectionId, handle: HandleId) -> Answer {
        let open = self.connections.handle(connection, handle)?;
        if open.locked.is_none() {
            return Err(Failure::of(ReasonCode::NO_MSG_LOCKED, &open.name.queue));
        }
        self.unlock_cursor(connection, handle);
        Ok((Position::ZERO, Reply::Done))
    }

    /// Ends, with 2003, the gets that wait in a unit of work that the queue manager backed out.
    pub(crate) fn fail_gets_in(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        id: UnitOfWorkId,
    ) {
        let asked = self.requests.of_connection(connection);
        let waits_there = |request: &RequestId| match self.requests.get(*request) {
            Some(Pending::Get(p)) => p.get.syncpoint == Some(id),
            Some(_) | None => false,
        };
        let over = asked
            .filter(waits_there)
            .map(|request| (request, Failure::of(ReasonCode::BACKED_OUT, &id)));
        let over = over.collect();
        self.fail_reads(step, over);
    }

    /// Gives back the message that was being read for a get which has ended.
    pub(crate) fn abandon_get(&mut self, p: &PendingGet) {
        if let Some((fetch, sequence)) = p.fetch {
            self.requests.take_fetch(fetch);
            availability_handler!(self).show(p.queue, sequence, Position::ZERO);
            self.queues.check_trigger(p.queue, Cause::Closed);
            if let Some(lock) = p.lock {
                self.connections.lock_again(self.queues, lock);
            }
        }
    }
}
