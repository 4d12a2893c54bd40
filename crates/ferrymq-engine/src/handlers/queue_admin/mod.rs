//! Clears, closes, alters and deletes queues.

mod close;
mod cluster;
mod definitions;
mod dynamic;
mod set;

use std::ops::Bound::Unbounded;

use ferrymq_types::{AccountReason, ObjectId, QueueName, ReasonCode, Sequence};

use super::handler;
use crate::api::{Answer, Closing, Failure, Reply, Step};
use crate::bodies::Bodies;
use crate::catalog::Catalog;
use crate::connections::Connections;
use crate::dead_letters::DeadLetters;
use crate::events::Events;
use crate::handlers::messages::message_handler;
use crate::jobs::Jobs;
use crate::journal::Journal;
use crate::limits::CHANGES_PER_WRITE_SET;
use crate::queues::Queues;
use crate::requests::Requests;
use crate::routes::Routes;
use crate::topics::Topics;

pub use set::SETTABLE;

handler! {
    QueueAdminHandler, queue_admin_handler! in queue_admin;
    reads {}
    writes {
        catalog: Catalog,
        journal: Journal,
        bodies: Bodies,
        queues: Queues,
        routes: Routes,
        connections: Connections,
        topics: Topics,
        jobs: Jobs,
        dead_letters: DeadLetters,
        events: Events,
        requests: Requests,
    }
}

impl QueueAdminHandler<'_> {
    /// Takes all messages away, a bounded write set at a time.
    fn take_all_away(&mut self, step: &mut Step<'_>, queue: ObjectId, who: &str) -> u64 {
        let mut cleared: u64 = 0;
        loop {
            let Some(q) = self.queues.get(queue) else {
                return cleared;
            };
            let some: Vec<(ObjectId, Sequence)> = q
                .entries(Unbounded)
                .take(CHANGES_PER_WRITE_SET)
                .map(|(sequence, _)| (queue, sequence))
                .collect();
            if some.is_empty() {
                return cleared;
            }
            cleared = cleared.saturating_add(some.len() as u64);
            let reason = AccountReason::Cleared;
            message_handler!(self).take_away(step, &some, &reason, who, Vec::new());
        }
    }

    pub(crate) fn clear(&mut self, step: &mut Step<'_>, queue: &QueueName, who: &str) -> Answer {
        let id = self.catalog.local_of(queue)?;
        self.queues.check_unused(id)?;
        let cleared = self.take_all_away(step, id, who);
        Ok((self.queues.last_change(id), Reply::Cleared(cleared)))
    }

    pub(crate) fn close_queue(
        &mut self,
        step: &mut Step<'_>,
        queue: &QueueName,
        closing: Closing,
        who: &str,
    ) -> Answer {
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
        if !purge && self.queues.get(id).is_some_and(|q| q.depth() > 0) {
            return Err(Failure::of(ReasonCode::Q_NOT_EMPTY, queue));
        }
        self.take_all_away(step, id, who);
        if deletes && self.catalog.is_dynamic(id) {
            let position = self.delete_dynamic(step, id, who);
            // The transmission queue of a channel that is still there is made again.
            self.adopt_clusters(step);
            return Ok((position, Reply::Done));
        }
        self.queues.set_closed(self.journal, step, id, true);
        Ok((self.queues.last_change(id), Reply::Done))
    }

    pub(crate) fn reopen_queue(&mut self, step: &mut Step<'_>, queue: &QueueName) -> Answer {
        let id = self.catalog.local_of(queue)?;
        self.queues.set_closed(self.journal, step, id, false);
        Ok((self.queues.last_change(id), Reply::Done))
    }
}
