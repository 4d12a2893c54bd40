//! The homes of one uniform cluster, and which queues need one.

use ferrymq_types::{Home, HomeKey, QueueName};

use crate::policy::DeliveryOrder;
use crate::queue::{DefinitionType, LocalQueue, Queue, Usage};
use crate::queue_manager::{ObjectMap, QueueManager, changed_keys};

/// The names that have a home. Clones share their memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HomeTable(ObjectMap<HomeKey, Home>);

impl HomeTable {
    /// Most homes in one cluster. Beyond it a new subscription or client id gets 9004.
    pub const ROWS_MAX: usize = 1_000_000;

    /// The home of a name.
    #[must_use]
    pub fn get(&self, key: &HomeKey) -> Option<&Home> {
        self.0.get(key)
    }

    /// The home of an ordered queue. It may remain for a while after the queue has ceased to be ordered.
    #[must_use]
    pub fn of_queue(&self, queue: &QueueName) -> Option<&Home> {
        self.get(&HomeKey::Queue(queue.clone()))
    }

    /// The only member that may read a queue.
    #[must_use]
    pub fn of_input(&self, queue: &QueueName) -> Option<&Home> {
        self.get(&HomeKey::Input(queue.clone()))
    }

    /// All homes, by kind and name.
    pub fn iter(&self) -> impl Iterator<Item = (HomeKey, &Home)> {
        self.0.iter().map(|(key, home)| (key.clone(), home))
    }

    /// The names whose homes were added, changed or removed.
    pub fn changed_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = &'a HomeKey> {
        changed_keys(&before.0, &self.0)
    }

    /// Sets or removes a home.
    pub fn set(&mut self, key: HomeKey, home: Option<Home>) {
        match home {
            Some(home) => self.0.insert(key, home),
            None => self.0.remove(&key),
        };
    }

    /// The number of homes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there is no home.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl QueueManager {
    /// Whether the members' queues of this name act as one queue, if there is a uniform cluster.
    #[must_use]
    pub fn is_one_in_cluster(&self, queue: &LocalQueue) -> bool {
        queue.definition_type == DefinitionType::Predefined
            && queue.base.is_shared()
            && self.usage_of(queue) == Usage::Normal
            && !queue.base.name.as_str().starts_with("SYSTEM.")
    }

    /// Whether exclusive input from this local queue needs a [`HomeKey::Input`].
    #[must_use]
    pub fn has_input_home(&self, name: &QueueName) -> bool {
        matches!(self.queue(name), Some(Queue::Local(q)) if self.is_one_in_cluster(q) && !self.is_ordered_in_cluster(q))
    }

    /// Whether it acts as one queue and has `NOSHARE`, `ORDERKEY` or `ORDER(STRICT)`, so that only its home serves it.
    #[must_use]
    pub fn is_ordered_in_cluster(&self, queue: &LocalQueue) -> bool {
        let is_strict = || {
            let policy = self.redelivery_for(queue.base.name.as_str(), Usage::Normal);
            policy.is_some_and(|policy| policy.order == DeliveryOrder::Strict)
        };
        self.is_one_in_cluster(queue)
            && (!queue.share || queue.order_key().is_some() || is_strict())
    }
}
