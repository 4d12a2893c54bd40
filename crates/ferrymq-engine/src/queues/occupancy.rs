//! Which queues hold messages or dead letters, so that totals and searches skip the others.

use ferrymq_types::ObjectId;

use super::Queues;
use super::queue::QueueState;
use crate::work::{BTreeSet, Rest};

#[derive(Debug, Default)]
pub(super) struct Occupancy {
    messages: u64,
    filled: BTreeSet<ObjectId>,
    /// The queues that have had dead letters in this run.
    with_dead: BTreeSet<ObjectId>,
    /// While somebody watches: the queues that have ceased to be empty.
    refilled: Option<BTreeSet<ObjectId>>,
}

impl Occupancy {
    /// `queue` has just gained so many messages.
    pub(super) fn add(&mut self, queue: &QueueState, messages: u64) {
        self.messages = self.messages.saturating_add(messages);
        if messages > 0 && queue.depth() == messages {
            self.filled.insert(queue.id);
            if let Some(refilled) = &mut self.refilled {
                refilled.insert(queue.id);
            }
        }
        self.note_dead(queue);
    }

    pub(super) fn note_dead(&mut self, queue: &QueueState) {
        if queue.dead.is_some() {
            self.with_dead.insert(queue.id);
        }
    }

    /// `queue` has just lost a message.
    pub(super) fn remove(&mut self, queue: &QueueState) {
        self.messages = self.messages.saturating_sub(1);
        if queue.depth() == 0 {
            self.filled.remove(&queue.id);
        }
    }

    /// Messages that go with their queue must show in the conservation check.
    pub(super) fn forget(&mut self, queue: &QueueState) {
        self.messages = self.messages.saturating_sub(queue.depth());
        self.filled.remove(&queue.id);
        self.with_dead.remove(&queue.id);
    }
}

impl Queues {
    pub(crate) const fn message_count(&self) -> u64 {
        self.occupancy.messages
    }

    /// The queues that hold messages.
    pub(crate) fn filled(
        &self,
        ids: Rest<ObjectId>,
    ) -> impl Iterator<Item = (&ObjectId, &QueueState)> {
        let filled = self.occupancy.filled.range(ids);
        filled.filter_map(|id| self.by_id.get_key_value(id))
    }

    /// The queues that have had dead letters.
    pub(super) fn with_dead(
        &self,
        ids: Rest<ObjectId>,
    ) -> impl Iterator<Item = (&ObjectId, &QueueState)> {
        let with_dead = self.occupancy.with_dead.range(ids);
        with_dead.filter_map(|id| self.by_id.get_key_value(id))
    }

    /// The queues that have ceased to be empty since the last call, if that one asked to `watch`.
    pub(crate) fn take_refilled(&mut self, watch: bool) -> BTreeSet<ObjectId> {
        std::mem::replace(&mut self.occupancy.refilled, watch.then(BTreeSet::new))
            .unwrap_or_default()
    }
}
