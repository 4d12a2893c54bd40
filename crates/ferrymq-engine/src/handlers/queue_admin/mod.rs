//! Clears, closes, alters and deletes queues.

mod close;
mod cluster;
mod definitions;
mod dynamic;
mod purge;
mod set;

use ferrymq_types::{QueueName, ReasonCode};

use super::handler;
use crate::api::{Answer, Closing, Failure, Reply, RequestId, Step};
use crate::queues::PurgeWaiter;

pub use set::SETTABLE;

handler! {
    QueueAdminHandler, queue_admin_handler! in queue_admin;
    reads {}
    writes { catalog, journal, bodies, queues, routes, connections, topics, jobs, dead_letters, events, requests }
}

impl QueueAdminHandler<'_> {
    /// Unless it fails, the request is answered when the messages are gone.
    pub(crate) fn clear(
        &mut self,
        step: &mut Step<'_>,
        request: RequestId,
        queue: &QueueName,
        who: &str,
    ) -> Result<(), Failure> {
        let id = self.catalog.local_of(queue)?;
        self.queues.check_unused(id)?;
        let depth = self.queues.depth(id);
        self.purge(step, id, who, Some(PurgeWaiter::Clear(request, depth)));
        Ok(())
    }

    /// Unless it fails, the request is answered when the queue is empty or, if it is dynamic, deleted.
    pub(crate) fn close_queue(
        &mut self,
        step: &mut Step<'_>,
        request: RequestId,
        queue: &QueueName,
        closing: Closing,
        who: &str,
    ) -> Result<(), Failure> {
        let id = self.catalog.local_of(queue)?;
        self.queues.check_unused(id)?;
        let (deletes, purge) = match closing {
            Closing::Change => (false, false),
            Closing::Deletion { purge } => (true, purge),
        };
        // It would be made again with the next message that fails, without those that are there.
        if deletes && self.catalog.qmgr().fails_to(queue).is_some() {
            return Err(Failure::of(ReasonCode::OBJECT_IN_USE, queue));
        }
        if !purge && self.queues.depth(id) > 0 {
            return Err(Failure::of(ReasonCode::Q_NOT_EMPTY, queue));
        }
        if deletes && self.catalog.is_dynamic(id) {
            let position = self.end_dynamic(step, id, who, false);
            // The transmission queue of a channel that is still there is made again.
            self.adopt_clusters(step);
            step.reply(request, position, Ok(Reply::Done));
            return Ok(());
        }
        self.queues.set_closed(self.journal, step, id, true);
        self.purge(step, id, who, Some(PurgeWaiter::Close(request)));
        Ok(())
    }

    pub(crate) fn reopen_queue(&mut self, step: &mut Step<'_>, queue: &QueueName) -> Answer {
        let id = self.catalog.local_of(queue)?;
        self.queues.set_closed(self.journal, step, id, false);
        Ok((self.queues.last_change(id), Reply::Done))
    }
}
