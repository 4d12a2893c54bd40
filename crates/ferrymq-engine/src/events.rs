//! The initiation queues that triggers use, and counts of dropped event messages.
//!
//! Invariants:
//! - The index lists the queues whose triggers put a message, not those that start a channel.
//! - A drop count covers the events since the event queue last accepted one.

use ferrymq_objects::{LocalQueue, Queue, QueueManager};
use ferrymq_types::{ObjectId, QueueName};

use crate::catalog::{Catalog, initiated_by};
use crate::queues::{Cause, Queues};
use crate::work::{BTreeMap, BTreeSet, counted};

#[derive(Debug, Default)]
pub(crate) struct Events {
    /// Events that their queue did not take since it last took one.
    events_dropped: BTreeMap<&'static str, u64>,
    /// Queues with a trigger, by their initiation queue.
    initiated: BTreeMap<QueueName, BTreeSet<ObjectId>>,
}

impl Events {
    /// Counts an event that `queue` refused, and returns how many it has refused in a row.
    pub(crate) fn count_dropped(&mut self, queue: &'static str) -> u64 {
        let dropped = self.events_dropped.entry(queue).or_default();
        *dropped = dropped.saturating_add(1);
        *dropped
    }

    pub(crate) fn take_dropped(&mut self, queue: &str) -> u64 {
        self.events_dropped.remove(queue).unwrap_or(0)
    }

    /// A queue is new: if it has a trigger, its initiation queue is to be watched.
    pub(crate) fn note_initiation(&mut self, queue: &LocalQueue) {
        if let Some(initiation) = initiated_by(queue) {
            let queues = self.initiated.entry(initiation.clone()).or_default();
            queues.insert(queue.base.id);
        }
    }

    /// A queue was opened for input, by a handle or by a wait: if it is an initiation queue, what waits on its queues triggers.
    pub(crate) fn opened_for_input(&self, queues: &mut Queues, queue: ObjectId, cause: Cause) {
        if self.initiated.is_empty() {
            return;
        }
        let Some(q) = queues.get(queue) else {
            return;
        };
        for queue in self.initiated.get(q.name()).cloned().unwrap_or_default() {
            queues.check_trigger(queue, cause);
        }
    }

    /// Rebuilds the index of initiation queues.
    pub(crate) fn reindex(&mut self, catalog: &Catalog) {
        self.initiated = initiated(catalog.qmgr());
    }

    pub(crate) fn forget_initiation(&mut self, definition: &LocalQueue) {
        if let Some(initiation) = &definition.initiation_queue
            && let Some(queues) = self.initiated.get_mut(initiation)
        {
            queues.remove(&definition.base.id);
            if queues.is_empty() {
                self.initiated.remove(initiation);
            }
        }
    }
}

/// The queues of each initiation queue, without those whose triggers start channels.
fn initiated(qmgr: &QueueManager) -> BTreeMap<QueueName, BTreeSet<ObjectId>> {
    let mut all: BTreeMap<QueueName, BTreeSet<ObjectId>> = BTreeMap::new();
    for queue in counted(qmgr.queues.values()) {
        if let Queue::Local(q) = queue
            && let Some(initiation) = initiated_by(q)
        {
            all.entry(initiation.clone()).or_default().insert(q.base.id);
        }
    }
    all
}
