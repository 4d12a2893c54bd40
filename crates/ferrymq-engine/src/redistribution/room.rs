//! Which members have room. A put is refused or redirected where the application is, so that no channel waits for a full queue.

use ferrymq_objects::DefaultInputUse;
use ferrymq_types::{QueueManagerName, QueueName, ReasonCode, Timestamp};

use super::{Redistribution, Target, takes_part};
use crate::catalog::Catalog;
use crate::queues::{QueueState, Queues};

impl Redistribution {
    /// A message is about to be added to a queue here.
    pub(crate) fn note_put(&mut self, queue: &QueueState, now: Timestamp) {
        if (self.announcement).note_depth(queue, queue.depth().saturating_add(1)) {
            self.review_soon(now);
        }
    }

    /// Tells the other members that a queue takes no more bytes.
    pub(crate) fn note_full(&mut self, queue: &QueueState, now: Timestamp) {
        if self.announcement.note_depth(queue, u64::MAX) {
            self.review_soon(now);
        }
    }

    /// Whether gossip shows another member as running.
    pub(crate) fn is_present(&self, member: &QueueManagerName) -> bool {
        self.peers.presence(member).is_some()
    }

    /// 2053 if another member has announced that its queue is full, or else 2192 if its disk is.
    pub(crate) fn refusal_at(
        &self,
        member: &QueueManagerName,
        queue: &QueueName,
    ) -> Option<ReasonCode> {
        let presence = self.peers.presence(member)?;
        if presence.full.contains(queue) {
            return Some(ReasonCode::Q_FULL);
        }
        presence
            .lacks_space
            .then_some(ReasonCode::STORAGE_MEDIUM_FULL)
    }

    /// The member that takes a put of `length` bytes in place of the full queue here.
    pub(crate) fn overflow(
        &mut self,
        catalog: &Catalog,
        queues: &Queues,
        queue: &QueueState,
        length: u64,
        now: Timestamp,
    ) -> Option<Target> {
        let definition = queue.definition()?;
        // An exclusive consumer expects the order of the puts.
        let is_exclusive = !definition.share
            || definition.default_input_use == DefaultInputUse::Exclusive
            || queue.exclusive();
        if is_exclusive || !takes_part(catalog, queue) {
            return None;
        }
        // A member without a consumer would only send it back, out of order.
        let needs_consumer = self.demand.keeps_all(queue.id()).is_some();
        let target = self
            .peers
            .choose_with_room(queues, definition, needs_consumer);
        let target = target.filter(|target| length <= u64::from(target.length_max))?;
        self.note_sent(queue, &target, None, now);
        Some(target)
    }
}
