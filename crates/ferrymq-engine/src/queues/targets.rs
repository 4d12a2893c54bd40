//! Finds the queues whose failed or expired messages go to a name.

use ferrymq_objects::{ExpiryAction, QueueManager, Usage};
use ferrymq_types::{ObjectId, QueueName};
use xxhash_rust::xxh3::xxh3_64;

use super::Queues;
use super::queue::QueueState;
use crate::catalog::Catalog;
use crate::work::BTreeSet;

/// Files each queue under the hashes of its targets' names, and of its subscription's label.
#[derive(Debug, Default)]
pub(super) struct Targets {
    by_hash: BTreeSet<(u64, ObjectId)>,
    by_queue: BTreeSet<(ObjectId, u64)>,
}

impl Targets {
    /// Follows the policy and the subscription of a queue.
    pub(super) fn file(&mut self, qmgr: &QueueManager, q: &QueueState) {
        self.forget(q.id);
        let mut add = |name: &str| {
            let hash = xxh3_64(name.as_bytes());
            self.by_hash.insert((hash, q.id));
            self.by_queue.insert((q.id, hash));
        };
        if let Some(policy) = q.redelivery() {
            if let Some(name) = &policy.dead_letter_queue {
                add(name);
            }
            if policy.expiry_action == ExpiryAction::ExpiryQueue {
                add(&policy.expiry_queue);
            }
        }
        if let Some(subscriber) = q.subscriber() {
            add(qmgr.subscription_label(subscriber).as_str());
            if let Some(name) = qmgr.subscription_poison_queue(subscriber) {
                add(name.as_str());
            }
        }
    }

    pub(super) fn forget(&mut self, queue: ObjectId) {
        while let Some(&(_, hash)) = self.by_queue.range((queue, 0)..=(queue, u64::MAX)).next() {
            self.by_queue.remove(&(queue, hash));
            self.by_hash.remove(&(hash, queue));
        }
    }
}

impl Queues {
    /// The use of `name`, if the failed or expired messages of an existing queue or subscription go there.
    pub(crate) fn usage_of_target(&self, catalog: &Catalog, name: &QueueName) -> Option<Usage> {
        let can_fail = |q: &&QueueState| !self.is_last(catalog, q.id());
        let filed = self.filed_under(name.as_str());
        let Some(origin) = name.poison_origin() else {
            return filed
                .filter(can_fail)
                .find_map(|q| q.redelivery()?.usage_of_target(name.as_str()));
        };
        let named = QueueName::new(origin)
            .ok()
            .and_then(|it| self.get(catalog.local(&it).ok()?));
        let exists = filed
            .chain(named)
            .filter(can_fail)
            .any(|q| match q.subscriber() {
                Some(subscriber) => catalog
                    .qmgr()
                    .subscription_poison_queue(subscriber)
                    .is_some_and(|it| it.as_str() == name.as_str()),
                None => q.name().as_str() == origin,
            });
        exists.then_some(Usage::Poison)
    }

    /// The queue of release 0.2.0 that some subscription uses in place of `name`.
    pub(crate) fn hashed_target(&self, qmgr: &QueueManager, name: &QueueName) -> Option<QueueName> {
        qmgr.possible_sources(name)
            .flat_map(|label| self.filed_under(label))
            .find_map(|q| qmgr.hashed_target(name, q.subscriber()?))
    }

    fn filed_under(&self, name: &str) -> impl Iterator<Item = &QueueState> {
        let hash = xxh3_64(name.as_bytes());
        let all = (hash, ObjectId::ZERO)..=(hash, ObjectId::new(u64::MAX));
        self.targets
            .by_hash
            .range(all)
            .filter_map(|(_, id)| self.get(*id))
    }
}
