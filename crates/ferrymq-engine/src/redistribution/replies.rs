//! The reply queues of recent requests. A requester does not leave a suspended member before its reply, so that member must still serve it.

use ferrymq_types::{MessageDescriptor, ObjectId, QueueName, Timestamp};

use crate::catalog::Catalog;
use crate::limits::REPLY_WAIT;
use crate::work::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct ReplyQueues {
    /// When the last request expires.
    until: BTreeMap<ObjectId, Timestamp>,
}

impl ReplyQueues {
    /// Returns whether the message is a request with a new reply queue.
    pub(super) fn note_put(
        &mut self,
        catalog: &Catalog,
        message: &MessageDescriptor,
        now: Timestamp,
    ) -> bool {
        let Some(queue) = reply_queue(catalog, message) else {
            return false;
        };
        let until = message
            .expires_at
            .unwrap_or_else(|| now.saturating_add(REPLY_WAIT));
        let latest = self.until.get(&queue).map_or(until, |it| until.max(*it));
        self.until.insert(queue, latest).is_none()
    }

    pub(super) fn contains(&self, queue: ObjectId) -> bool {
        self.until.contains_key(&queue)
    }

    /// Whether a consumer may be waiting for a reply, or for the rest of a group.
    pub(super) fn is_requester(&self, queue: ObjectId, asks_by_id: bool) -> bool {
        asks_by_id || self.contains(queue)
    }

    /// Forgets a queue if all its requests have expired, and returns whether it did.
    pub(super) fn expire(&mut self, queue: ObjectId, now: Timestamp) -> bool {
        self.until.get(&queue).is_some_and(|it| *it <= now) && self.until.remove(&queue).is_some()
    }

    pub(super) fn forget(&mut self, queue: ObjectId) {
        self.until.remove(&queue);
    }
}

/// `None` for a dynamic queue, whose messages do not move.
fn reply_queue(catalog: &Catalog, message: &MessageDescriptor) -> Option<ObjectId> {
    // A message that is only passed on names its requester's queue manager.
    if message.reply_to_queue.is_empty() || !message.reply_to_queue_manager.is_empty() {
        return None;
    }
    let name = QueueName::new(&message.reply_to_queue).ok()?;
    let (name, _) = catalog.qmgr().resolve_reply_to(&name, None);
    let (queue, _) = catalog.qmgr().resolve_for_input(&name).ok()?;
    Some(queue.base.id).filter(|it| !catalog.is_dynamic(*it))
}
