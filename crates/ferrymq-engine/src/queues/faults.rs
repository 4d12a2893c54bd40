//! Queues that a poison message has stopped (`POISONACT(FAULT)`). Only an explicit `GET(ENABLED)` releases one.

use ferrymq_types::{ObjectId, Position, QueueName, Timestamp};

use super::Queues;
use super::queue::QueueState;
use super::trigger::Cause;
use crate::api::Step;
use crate::catalog::Catalog;
use crate::journal::Journal;
use crate::migrate;

/// The stored mark of a faulted queue.
const UNTIL_RELEASED: Timestamp = Timestamp::from_millis(u64::MAX);

impl QueueState {
    pub(crate) fn fault(&mut self) {
        self.faulted = Some(UNTIL_RELEASED);
    }

    pub(crate) fn is_faulted(&self) -> bool {
        self.faulted == Some(UNTIL_RELEASED)
    }
}

impl Queues {
    /// Ends the fault of a queue. Returns the position of that change, or `None` if the queue is not faulted.
    pub(crate) fn release_fault(
        &mut self,
        catalog: &Catalog,
        journal: &mut Journal,
        step: &mut Step<'_>,
        name: &QueueName,
    ) -> Option<Position> {
        let id = catalog.local(name).ok()?;
        self.get_mut(id).filter(|q| q.is_faulted())?.faulted = None;
        self.check_trigger(id, Cause::Changed);
        Some(self.write_queue_row(journal, step, id))
    }

    /// Converts the marks of an earlier release that are still in force.
    pub(crate) fn upgrade_faults(&mut self, journal: &mut Journal, step: &mut Step<'_>) {
        let mut converted: Vec<ObjectId> = Vec::new();
        for q in self.by_id.values_mut() {
            if q.definition
                .as_ref()
                .is_some_and(|d| migrate::is_faulted(q.faulted, d.base.altered))
            {
                q.faulted = Some(UNTIL_RELEASED);
                converted.push(q.id);
            }
        }
        for id in converted {
            self.write_queue_row(journal, step, id);
        }
    }
}
