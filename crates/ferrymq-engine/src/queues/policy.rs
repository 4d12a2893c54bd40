//! What definitions and redelivery policies say about the messages of a queue.

use std::time::Duration;

use ferrymq_objects::{ExpiryAction, QueueManager, Redelivery, Usage};
use ferrymq_types::{
    MessageDescriptor, MessageRow, ObjectId, QueueManagerName, QueueName, Sequence, Subscriber,
    Timestamp, TransmissionHeader,
};

use super::{QueueState, Queues};
use crate::catalog::Catalog;
use crate::entry::Entry;
use crate::limits::RELEASES_MAX;

/// A queue, and its queue manager.
pub(crate) type Place = (QueueName, QueueManagerName);

/// The policy for the dead letters of a queue or subscription that no longer exists.
pub(super) fn policy_of_deleted(
    qmgr: &QueueManager,
    name: &QueueName,
    subscriber: Option<&Subscriber>,
) -> Option<Redelivery> {
    match subscriber {
        Some(subscriber) => qmgr.redelivery_for_subscription(name, Usage::Normal, 0, subscriber),
        None => qmgr.redelivery_for(name.as_str(), Usage::Normal),
    }
}

fn keeps_failures(catalog: &Catalog, queue: &QueueState) -> bool {
    let definition = queue.definition();
    definition.is_some_and(|it| catalog.qmgr().usage_of(it).is_last())
}

impl Queues {
    /// How many failed deliveries take a message off a queue: `BOTHRESH`, or what the policies say. None on the queues that keep what
    /// failed, from which nothing is dead-lettered again.
    pub(crate) fn threshold(&self, catalog: &Catalog, queue: ObjectId) -> Option<u32> {
        let q = self.by_id.get(&queue)?;
        let definition = q.failure_definition()?;
        let threshold = match definition.backout_threshold {
            0 => q.redelivery.as_ref()?.max_failures?,
            threshold => threshold,
        };
        (!keeps_failures(catalog, q)).then_some(threshold)
    }

    /// Whether messages that fail on a queue stay there, whatever happens: it is one of those that keep what failed.
    pub(crate) fn is_last(&self, catalog: &Catalog, queue: ObjectId) -> bool {
        self.get(queue).is_some_and(|q| keeps_failures(catalog, q))
    }

    /// Whether a message was backed out so often that its queue gives it up.
    pub(crate) fn is_poisoned(&self, catalog: &Catalog, queue: ObjectId, entry: &Entry) -> bool {
        entry.backout_count > 0
            && self
                .threshold(catalog, queue)
                .is_some_and(|threshold| entry.backout_count >= threshold)
    }

    /// A message on a transmission queue as it is to be where it is going, and where that is: what becomes of it is what is said of that
    /// queue. `None` for others, and where an application made the header.
    pub(crate) fn as_addressed(
        &self,
        catalog: &Catalog,
        queue: ObjectId,
        row: &MessageRow,
        now: Timestamp,
    ) -> Option<(Box<MessageRow>, Place)> {
        let definition = self.by_id.get(&queue)?.definition.as_ref()?;
        if definition.usage != Usage::Transmission {
            return None;
        }
        let (mut sent, length) = TransmissionHeader::read(&row.header, now).ok()?;
        sent.descriptor
            .complete_reply_to(&row.descriptor.reply_to_queue);
        let mut properties = row.descriptor.properties.clone();
        let name = QueueName::new(&properties.take_destination(sent.remote_queue)).ok()?;
        // Without one a cluster is still to choose.
        let me = || catalog.qmgr().attributes.name.clone();
        let queue_manager = QueueManagerName::new(&sent.remote_queue_manager);
        let place = (
            catalog.storable(&name),
            queue_manager.unwrap_or_else(|_| me()),
        );
        let outer = &row.descriptor;
        let row = MessageRow {
            descriptor: MessageDescriptor {
                persistence: outer.persistence,
                properties,
                expires_at: outer.expires_at,
                failure: outer.failure.clone(),
                channel_hops: outer.hops(),
                put_queue_manager: outer.put_queue_manager.clone(),
                ..sent.descriptor
            },
            header: row.header.slice(length.min(row.header.len())..),
            ..row.clone()
        };
        Some((Box::new(row), place))
    }

    /// What the policies say of a message on a queue, or on its way to another place.
    pub(crate) fn policy_for(
        &self,
        catalog: &Catalog,
        queue: ObjectId,
        to: Option<&Place>,
    ) -> Option<Redelivery> {
        if let Some((name, _)) = to {
            return catalog.qmgr().redelivery_for(name.as_str(), Usage::Normal);
        }
        let q = self.by_id.get(&queue)?;
        match q.subscriber() {
            // Its targets depend on which queues exist now.
            Some(_) => q.policy_under(catalog.qmgr()),
            None => q.redelivery.as_deref().cloned(),
        }
    }

    /// Whether a message whose time has passed failed before, where somebody said what becomes of such: then it is dead, not expired.
    pub(crate) fn expires_as_failed(
        &self,
        catalog: &Catalog,
        queue: ObjectId,
        entry: &Entry,
    ) -> bool {
        let is_wanted = || {
            catalog.dead_letter_queue().is_some()
                || self.threshold(catalog, queue).is_some()
                || self
                    .by_id
                    .get(&queue)
                    .is_some_and(|q| q.redelivery.is_some())
        };
        (entry.failed || entry.backout_count > 0) && is_wanted()
    }

    /// Whether a message whose time has passed is kept on another queue; if not, it is discarded.
    pub(crate) fn is_kept_expired(
        &self,
        catalog: &Catalog,
        queue: ObjectId,
        entry: &Entry,
    ) -> bool {
        if self.expires_as_failed(catalog, queue, entry) {
            return true;
        }
        let is_kept = |action| match action {
            Some(ExpiryAction::ExpiryQueue | ExpiryAction::DeadLetter) => true,
            Some(ExpiryAction::Discard) | None => false,
        };
        let Some(q) = self.by_id.get(&queue) else {
            return false;
        };
        let usage = q.definition.as_ref().map(|d| d.usage);
        if usage == Some(Usage::Transmission) {
            // Its row says where it is going, and which policy is for it.
            let mut policies = catalog.qmgr().redelivery.values();
            return policies.any(|policy| is_kept(policy.expiry_action));
        }
        is_kept(q.redelivery.as_deref().map(|r| r.expiry_action))
    }

    /// Whether arrivals and deliveries on a queue are reported: not on a transmission queue, where messages only pass, and not
    /// on the dead-letter queue, where they did not arrive.
    pub(crate) fn is_destination(&self, catalog: &Catalog, queue: ObjectId) -> bool {
        let Some(q) = self.by_id.get(&queue) else {
            return false;
        };
        let normal = q.definition.as_ref().is_some_and(|d| match d.usage {
            Usage::Normal | Usage::Backout => true,
            Usage::Transmission | Usage::DeadLetter | Usage::Expiry | Usage::Poison => false,
        });
        normal && catalog.dead_letter_queue() != Some(&q.name)
    }

    /// As [`Queues::kept_for`], for the origin of a group; policies apply only to queues of this queue manager.
    pub(crate) fn retention(
        &self,
        catalog: &Catalog,
        queue: &str,
        queue_manager: &str,
        subscriber: Option<&Subscriber>,
    ) -> Option<Duration> {
        let is_here =
            queue_manager.is_empty() || queue_manager == catalog.qmgr().attributes.name.as_str();
        self.kept_for(
            catalog,
            &QueueName::new(queue).ok().filter(|_| is_here)?,
            subscriber,
        )
    }

    /// How long dead messages of a queue are kept. `DLQEXPIRY`.
    pub(crate) fn kept_for(
        &self,
        catalog: &Catalog,
        name: &QueueName,
        subscriber: Option<&Subscriber>,
    ) -> Option<Duration> {
        let known = catalog.local(name).ok().and_then(|id| self.by_id.get(&id));
        match known {
            Some(q) => q.redelivery.as_ref()?.dead_letter_expiry,
            None => policy_of_deleted(catalog.qmgr(), name, subscriber)?.dead_letter_expiry,
        }
    }

    /// Whether a message may be given back once more without a failure. Counted while the queue manager runs.
    pub(crate) fn may_release(&mut self, queue: ObjectId, sequence: Sequence) -> bool {
        let Some(q) = self.by_id.get_mut(&queue) else {
            return true;
        };
        let releases = q.releases.entry(sequence).or_default();
        *releases = releases.saturating_add(1);
        *releases <= RELEASES_MAX
    }
}
