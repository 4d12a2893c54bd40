//! Keeps messages on their member while an operator's command goes through the cluster, and tells it of those that moved anyway.

use std::ops::Bound::Excluded;

use ferrymq_types::{ObjectId, Sequence, Timestamp};

use super::Redistribution;
use super::sharing::is_within;
use crate::limits::MOVE_PAUSE_MAX;
use crate::queues::QueueState;
use crate::work::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Pauses {
    /// The queues of each operation, and since when they are paused.
    operations: BTreeMap<u64, (Vec<ObjectId>, Timestamp)>,
    /// The last message of each queue that came from another member, or back from the way to one.
    arrivals: BTreeMap<ObjectId, Sequence>,
}

impl Pauses {
    pub(super) fn review(&mut self, now: Timestamp) {
        self.operations
            .retain(|_, (_, since)| is_within(Some(*since), MOVE_PAUSE_MAX, now));
    }

    pub(super) fn queues(&self) -> impl Iterator<Item = ObjectId> {
        self.arrivals.keys().copied()
    }

    pub(super) fn forget(&mut self, queue: ObjectId) {
        self.arrivals.remove(&queue);
    }
}

impl Redistribution {
    /// A move has put a message at the end of a queue.
    pub(crate) fn note_new_place(&mut self, queue: ObjectId, sequence: Sequence) {
        self.pauses.arrivals.insert(queue, sequence);
    }

    /// Replaces the queues that an operation has paused.
    pub(crate) fn pause(&mut self, operation: u64, queues: Vec<ObjectId>, now: Timestamp) {
        self.pauses.operations.insert(operation, (queues, now));
        self.review_soon(now);
    }

    pub(crate) fn is_paused(&self, queue: ObjectId) -> bool {
        self.pauses
            .operations
            .values()
            .any(|(queues, _)| queues.contains(&queue))
    }

    /// Whether a message that moved here may be behind this position.
    pub(crate) fn has_arrivals(&self, queue: &QueueState, after: Sequence) -> bool {
        let next = queue.entries(Excluded(after)).next();
        let last = self.pauses.arrivals.get(&queue.id());
        next.zip(last)
            .is_some_and(|((next, _), last)| next <= *last)
    }
}
