//! Drives the timed work of order per key.

use ferrymq_types::{ObjectId, QueueName};

use super::Engine;
use crate::api::{RequestId, Step};
use crate::queues::KeyScan;
use crate::requests::{Pending, RowsFor};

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
            match self.queues.scan_keys(&self.bodies, queue) {
                KeyScan::Continues => {}
                KeyScan::Needs(rows) => {
                    self.requests
                        .read_rows(step, RowsFor::Keys(queue), queue, rows);
                }
                KeyScan::Done => self.restart_gets(step, queue),
            }
        }
    }

    /// Has every get of a queue search it from the start.
    fn restart_gets(&mut self, step: &mut Step<'_>, queue: ObjectId) {
        let gets: Vec<RequestId> = self.requests.restart_gets(queue);
        for id in gets {
            if let Some(Pending::Get(p)) = self.requests.resume(&mut self.queues, id) {
                self.run_get(step, id, p);
            }
        }
    }
}
