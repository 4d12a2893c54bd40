//! Keeps messages on their member while an operator's command goes through the cluster, and tells it of those that moved anyway.

use std::ops::Bound::Excluded;

use ferrymq_types::{ObjectId, Sequence, Timestamp};

use super::{Redistribution, is_within};
use crate::limits::MOVE_PAUSE_MAX;
use crate::queues::QueueState;
use crate::work::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Pauses {
    /// The queues of each operation, and since when they are paused.
    operations: BTreeMap<u64, (Vec<ObjectId>, Timestamp)>,
    arrivals: BTreeMap<ObjectId, Arrivals>,
}

#[derive(Debug, Default)]
struct Arrivals {
    /// The last message that came from another member.
    last: Sequence,
    /// The newest sequence number when a message last came back from the way to one.
    returned: Sequence,
}

impl Pauses {
    pub(super) fn review(&mut self, now: Timestamp) {
        self.operations
            .retain(|_, (_, since)| is_within(Some(*since), MOVE_PAUSE_MAX, now));
    }

    pub(super) fn note_return(&mut self, queue: ObjectId, newest: Sequence) {
        self.arrivals.entry(queue).or_default().returned = newest;
    }

    pub(super) fn forget(&mut self, queue: ObjectId) {
        self.arrivals.remove(&queue);
    }
}

impl Redistribution {
    /// A move has put a message at the end of a queue.
    pub(crate) fn note_new_place(&mut self, queue: ObjectId, sequence: Sequence) {
        self.pauses.arrivals.entry(queue).or_default().last = sequence;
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

    /// Whether a message that moved here may be behind this position, or may have returned since.
    pub(crate) fn has_arrivals(&self, queue: &QueueState, after: Sequence) -> bool {
        let next = queue.entries(Excluded(after)).next();
        self.pauses.arrivals.get(&queue.id()).is_some_and(|it| {
            next.is_some_and(|(next, _)| next <= it.last)
                || (it.returned > after && queue.depth() > 0)
        })
    }
}
