//! Queues that a poison message has stopped (`POISONACT(FAULT)`). Only an explicit `GET(ENABLED)` releases one.

use ferrymq_types::{ObjectId, Position, QueueName, Timestamp};

use crate::Engine;
use crate::engine::Step;
use crate::queue::QueueState;
use crate::trigger::Cause;

/// The stored mark of a faulted queue. Earlier releases stored the queue's alteration time, so that any `ALTER` ended the fault.
pub(crate) const UNTIL_RELEASED: Timestamp = Timestamp::from_millis(u64::MAX);

impl QueueState {
    pub(crate) fn is_faulted(&self) -> bool {
        self.faulted == Some(UNTIL_RELEASED)
    }
}

impl Engine {
    /// Ends the fault of a queue. Returns the position of that change, or `None` if the queue is not faulted.
    pub(crate) fn release_fault(
        &mut self,
        step: &mut Step<'_>,
        name: &QueueName,
    ) -> Option<Position> {
        let id = self.local(name).ok()?;
        self.queue(id).filter(|q| q.is_faulted())?.faulted = None;
        self.check_trigger(id, Cause::Changed);
        Some(self.write_queue_row(step, id))
    }

    /// Converts the marks of an earlier release that are still in force.
    pub(crate) fn upgrade_faults(&mut self, step: &mut Step<'_>) {
        let mut converted: Vec<ObjectId> = Vec::new();
        for q in self.queues.values_mut() {
            if q.definition
                .as_ref()
                .is_some_and(|d| q.faulted == Some(d.base.altered))
            {
                q.faulted = Some(UNTIL_RELEASED);
                converted.push(q.id);
            }
        }
        for id in converted {
            self.write_queue_row(step, id);
        }
    }
}
