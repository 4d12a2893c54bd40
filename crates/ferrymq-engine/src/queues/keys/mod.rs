//! Order per key (`ORDERKEY`). Nothing of it is stored.
//!
//! Invariants:
//! - The locked messages of a key have one holder.
//! - A get takes only the oldest message of a key that is not locked. If that one is delayed, held or being read, the key waits.
//!   Uncommitted and scheduled puts do not count. A get by id may pass available messages.
//! - A message is delivered only once the removal of those before it is durable.
//! - A blocked message is still available, so browses, expiry and operators treat it like any other.

mod backlog;
mod claim;
mod hash;
mod index;
mod offers;
mod scan;
mod sessions;
mod table;

use ferrymq_objects::LocalQueue;
use ferrymq_types::{
    MessageDescriptor, ObjectId, Position, QueueName, Sequence, Timestamp, UnitOfWorkId,
};

use super::criteria::{Reach, Wanted};
use super::facts::Woken;
use super::ready_index::RestingMessages;
use super::{QueueState, Queues};
use crate::entry::Key;
use crate::work::{BTreeMap, BTreeSet, VecDeque};
use hash::KeyHash;
use scan::Scan;
use sessions::CHECK_INTERVAL;

pub(crate) use claim::{Holder, Style};
pub(super) use index::KeyIndex;

/// The pending work of all queues.
#[derive(Debug, Default)]
pub(super) struct KeyWork {
    scans: BTreeMap<ObjectId, Scan>,
    /// Queues whose JMS consumers hold keys, and when they were last checked.
    watched: BTreeSet<ObjectId>,
    checked_at: Timestamp,
    /// Queues that lack an `ORDERKEY`, until the runtime logs them.
    unordered: BTreeSet<QueueName>,
}

impl QueueState {
    pub(crate) fn order_key(&self) -> Option<&str> {
        self.definition()?.order_key()
    }

    fn key_hash(&self, descriptor: &MessageDescriptor) -> Option<KeyHash> {
        let generation = self.keys.as_ref()?.generation();
        Some(KeyHash::of(self.order_key()?, descriptor)?.in_generation(generation))
    }

    pub(crate) const fn is_keyed(&self) -> bool {
        self.keys.is_some()
    }

    pub(crate) fn has_key_for(&self, descriptor: &MessageDescriptor) -> bool {
        self.key_hash(descriptor).is_some()
    }

    /// Whether `ORDERACT(HOLD)` keeps this message here when it has failed.
    pub(crate) fn holds_failed(&self, descriptor: &MessageDescriptor) -> bool {
        self.has_key_for(descriptor) && self.definition().is_some_and(LocalQueue::holds_failed_keys)
    }

    pub(super) fn add_key(&mut self, sequence: Sequence, descriptor: &MessageDescriptor) {
        if let (Some(key), Some(keys)) = (self.key_hash(descriptor), &mut self.keys) {
            keys.add(sequence, key);
        }
    }

    /// The available messages that have a key.
    pub(super) fn keyed(&self) -> Option<&RestingMessages> {
        self.keys.as_deref().map(KeyIndex::ready)
    }

    /// Whether order per key lets this request have the message.
    pub(crate) fn is_within_reach(&self, wanted: &Wanted, sequence: Sequence) -> bool {
        match (&self.keys, wanted.reach) {
            (Some(keys), Reach::Get(unit)) => keys.is_next_for(sequence, unit),
            (None, _) | (_, Reach::All | Reach::ById(_)) => true,
        }
    }

    /// Whether a get by id must wait for the key of this message.
    pub(crate) fn is_key_busy(&self, wanted: &Wanted, sequence: Sequence) -> bool {
        match (&self.keys, wanted.reach) {
            (Some(keys), Reach::ById(unit)) => keys.is_busy_for(sequence, unit),
            (None, _) | (_, Reach::All | Reach::Get(_)) => false,
        }
    }

    pub(super) fn is_blocked(&self, place: Key) -> bool {
        self.keys
            .as_ref()
            .is_some_and(|keys| keys.is_blocked(place))
    }

    /// The available messages with a key, if every key is blocked; else 0.
    pub(super) fn stalled(&self) -> u64 {
        self.keys.as_ref().map_or(0, |keys| keys.stalled() as u64)
    }

    /// Whether a JMS consumer must stop at this message until it has settled the one before. It does not skip to another key, because
    /// JMS promises a single consumer the order of the whole queue.
    pub(crate) fn awaits_settlement(
        &self,
        sequence: Sequence,
        holder: Option<Holder>,
        drains: bool,
    ) -> bool {
        (self.keys.as_ref().zip(holder))
            .is_some_and(|(keys, holder)| keys.awaits_settlement(sequence, holder, drains))
    }

    /// Whether a JMS consumer without a transaction has settled nothing for a second.
    pub(crate) fn is_quiet(&self, holder: Option<Holder>) -> bool {
        (self.keys.as_ref().zip(holder))
            .is_some_and(|(keys, holder)| keys.sessions().is_quiet(holder.unit))
    }

    /// The position at which the earlier messages of this one's key are durably gone.
    pub(crate) fn predecessors_removed_at(&self, sequence: Sequence) -> Position {
        self.keys.as_ref().map_or(Position::ZERO, |keys| {
            keys.removed_at(sequence).min(self.last_change)
        })
    }

    /// About how many messages are delivered before one that is put now. Waiting selectors need it at once.
    pub(crate) fn backlog_of_put(&self, descriptor: &MessageDescriptor) -> u64 {
        if self.waiters.need_properties() {
            return 0;
        }
        let overtaken = self.keys.as_ref().map_or(0, |keys| {
            keys.overtaken_by(keys.slot_of_key(self.key_hash(descriptor)))
        });
        self.depth().saturating_sub(overtaken)
    }

    /// As [`Self::backlog_of_put`], for a message that has just been added.
    pub(super) fn backlog_of(&self, sequence: Sequence) -> u64 {
        if self.waiters.need_properties() {
            return 0;
        }
        let overtaken = self
            .keys
            .as_ref()
            .map_or(0, |keys| keys.overtaken_by(keys.slot_of(sequence)));
        self.depth().saturating_sub(overtaken).saturating_sub(1)
    }

    /// Tells waiting gets about the messages that are no longer blocked.
    pub(super) fn announce_offers(
        &mut self,
        woken: &mut VecDeque<Woken>,
        released: &mut BTreeSet<ObjectId>,
    ) {
        if let Some(keys) = &mut self.keys {
            keys.announce(self.id, woken, released);
        }
    }

    #[cfg(test)]
    pub(crate) fn has_keys(&self) -> bool {
        self.keys.as_ref().is_some_and(|keys| !keys.is_empty())
    }
}

impl Queues {
    /// Records the key of a message that is about to be inserted.
    pub(crate) fn add_key(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        descriptor: &MessageDescriptor,
    ) {
        if let Some(q) = self.by_id.get_mut(&queue) {
            q.add_key(sequence, descriptor);
        }
    }

    fn update_keys<T>(
        &mut self,
        queue: ObjectId,
        update: impl FnOnce(&mut KeyIndex) -> T,
    ) -> Option<T> {
        let keys = self.by_id.get_mut(&queue)?.keys.as_deref_mut()?;
        let result = update(keys);
        keys.announce(queue, &mut self.woken, &mut self.released);
        Some(result)
    }

    /// Records who has just locked a message, if that holder may get more of its key.
    pub(crate) fn claim_key(&mut self, queue: ObjectId, sequence: Sequence, holder: Holder) {
        if holder.style == Style::Prefetches {
            return;
        }
        let has_key = self.update_keys(queue, |keys| keys.claim(sequence, holder)) == Some(true);
        if has_key && holder.style == Style::JmsAcknowledged {
            self.key_work.watched.insert(queue);
        }
    }

    /// A prefetched message has joined a transaction. Returns whether it overtakes a message of its key that was backed out.
    pub(crate) fn join_key(&mut self, queue: ObjectId, sequence: Sequence) -> bool {
        self.update_keys(queue, |keys| keys.joined(sequence)) == Some(true)
    }

    /// A locked message belongs to an XA branch now, and blocks its key for its holder too.
    pub(crate) fn prepare_key(&mut self, queue: ObjectId, sequence: Sequence) {
        self.update_keys(queue, |keys| keys.prepare(sequence));
    }

    /// Has the waiting gets look again when the key of this message changes.
    pub(crate) fn await_key(&mut self, queue: ObjectId, sequence: Sequence) {
        self.update_keys(queue, |keys| keys.await_key_of(sequence));
    }

    /// A consumer has found no message that it wants.
    pub(crate) fn decline_keys(&mut self, queue: ObjectId, unit: UnitOfWorkId) {
        self.update_keys(queue, |keys| keys.declined(unit));
    }

    /// A JMS consumer has settled messages.
    pub(crate) fn note_progress(&mut self, queue: ObjectId, unit: UnitOfWorkId) {
        self.update_keys(queue, |keys| keys.sessions_mut().note_progress(unit));
    }

    /// A JMS consumer has ended.
    pub(crate) fn release_keys(&mut self, queue: ObjectId, unit: UnitOfWorkId) {
        self.update_keys(queue, |keys| keys.end_session(unit));
    }

    pub(super) fn key_work_due(&self) -> Option<Timestamp> {
        (!self.key_work.watched.is_empty())
            .then(|| self.key_work.checked_at.saturating_add(CHECK_INTERVAL))
    }

    pub(super) fn clamp_key_work(&mut self, now: Timestamp) {
        self.key_work.checked_at = self.key_work.checked_at.min(now);
    }

    /// Wakes the JMS consumers that may wait for a batch to fill, and frees the keys of idle ones.
    pub(crate) fn check_key_holders(&mut self, now: Timestamp) {
        if now.since(self.key_work.checked_at) < CHECK_INTERVAL {
            return;
        }
        self.key_work.checked_at = now;
        for queue in std::mem::take(&mut self.key_work.watched) {
            if self.update_keys(queue, KeyIndex::check_sessions) == Some(true) {
                self.key_work.watched.insert(queue);
                self.wake_isolated(queue);
            }
        }
    }

    /// Counts a delivery, and notes the first JMS group that a queue without `ORDERKEY` gives to one of several consumers. Returns
    /// whether this is that one.
    pub(crate) fn count_delivery(
        &mut self,
        queue: ObjectId,
        descriptor: &MessageDescriptor,
        now: Timestamp,
    ) -> bool {
        let Some(q) = self.by_id.get_mut(&queue) else {
            return false;
        };
        q.gets.count(now);
        let is_watched =
            q.inputs() > 1 && q.keys.is_none() && !q.unordered_reported && !q.keeps_expired;
        let is_first = is_watched && descriptor.properties.get("JMSXGroupID").is_some();
        if is_first {
            q.unordered_reported = true;
            self.key_work.unordered.insert(q.name.clone());
        }
        is_first
    }

    pub(crate) fn next_unordered(&mut self) -> Option<QueueName> {
        self.key_work.unordered.pop_first()
    }
}
