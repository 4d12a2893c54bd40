//! Drives the timed work of order per key.

use ferrymq_types::{ObjectId, QueueName};

use super::Engine;
use crate::api::Step;
use crate::requests::RowsFor;

impl Engine {
    /// Takes the next queue that has no `ORDERKEY` and has given a message with `JMSXGroupID` to one of several consumers. Each queue is
    /// returned once.
    pub fn next_unordered_queue(&mut self) -> Option<QueueName> {
        self.queues.next_unordered()
    }

    pub(super) fn tick_keys(&mut self, step: &mut Step<'_>) {
        self.queues.check_key_holders(step.now);
        let due: Vec<ObjectId> = self.queues.due_key_scans().collect();
        for queue in due {
            let rows = self.queues.scan_keys(&self.bodies, queue);
            if !rows.is_empty() {
                self.requests
                    .read_rows(step, RowsFor::Keys(queue), queue, rows);
            }
        }
    }
}
