//! The policies of managed subscriptions, whose generated queue names mean nothing to an operator.

use ferrymq_types::{QueueName, Subscriber};

use super::Redelivery;
use super::targets::TargetName;
use crate::queue::{Queue, Usage};
use crate::queue_manager::QueueManager;

/// Precedes a topic in the name that patterns match.
pub(super) const TOPICS: &str = "SYSTEM.TOPIC.";

/// The starts of labels under `SUBDLQ(SUB)`.
pub(super) const DURABLE: &str = "SUB.";
pub(super) const NON_DURABLE: &str = "TOPIC.";

/// Precedes a label in the name of a poison queue.
const RESERVED: &str = "SYSTEM.";

fn dotted(topic: &str) -> String {
    topic.trim_start_matches('/').replace('/', ".")
}

/// The name by which patterns match the managed queue of a subscription.
pub(crate) fn name_by_topic(subscriber: &Subscriber) -> String {
    [TOPICS, &dotted(&subscriber.topic)].concat()
}

fn own_label(subscriber: &Subscriber, topic: &str) -> String {
    if subscriber.durable {
        [DURABLE, &subscriber.name].concat()
    } else {
        [NON_DURABLE, &dotted(topic)].concat()
    }
}

/// A consumer's address cannot have wildcards.
fn plain_topic(subscriber: &Subscriber) -> String {
    subscriber.topic.replace(['#', '+', '*', '?'], "_")
}

fn name_of_label(label: &str) -> QueueName {
    let name = QueueName::from_address(label);
    if name.is_poison_queue() {
        return QueueName::from_address(&label.replace(';', " "));
    }
    name
}

impl QueueManager {
    /// The name that stands for a subscription in the names of its dead-letter and expiry queues.
    #[must_use]
    pub fn subscription_label(&self, subscriber: &Subscriber) -> QueueName {
        let topic = plain_topic(subscriber);
        if self.attributes.names_dead_letters_by_topic() {
            name_of_label(&topic)
        } else {
            name_of_label(&own_label(subscriber, &topic))
        }
    }

    /// The poison queue of a subscription, unless a queue has the same one. No application can create a queue with the same origin,
    /// and `SUBDLQ` does not apply, so authority checks can recognise the name.
    #[must_use]
    pub fn subscription_poison_queue(&self, subscriber: &Subscriber) -> Option<QueueName> {
        let own = own_label(subscriber, &plain_topic(subscriber));
        let label = name_of_label(&[RESERVED, &own].concat());
        self.is_subscription_label(label.as_str())
            .then(|| label.poison_queue())
    }

    /// Whether the origin in a poison queue's name stands for a subscription.
    #[must_use]
    pub fn is_subscription_label(&self, origin: &str) -> bool {
        let own = origin.strip_prefix(RESERVED).unwrap_or_default();
        (own.starts_with(DURABLE) || own.starts_with(NON_DURABLE))
            && !QueueName::new(origin).is_ok_and(|name| self.queues.contains_key(&name))
    }

    /// As [`Self::redelivery_with_threshold`], for the managed `queue` of a subscription, which may have ended.
    #[must_use]
    pub fn redelivery_for_subscription(
        &self,
        queue: &QueueName,
        usage: Usage,
        backout_threshold: u32,
        subscriber: &Subscriber,
    ) -> Option<Redelivery> {
        let is_named = self.redelivery.keys().any(|pattern| {
            pattern.as_str().starts_with("SYSTEM.MANAGED.") && pattern.matches(queue.as_str())
        });
        let matched = if is_named {
            queue.to_string()
        } else {
            name_by_topic(subscriber)
        };
        let mut policy = self.redelivery_with_threshold(&matched, usage, backout_threshold)?;
        let dead = policy.dead_letter_queue.iter_mut();
        for name in dead.chain([&mut policy.expiry_queue]) {
            let affixes = name.split_once(&matched);
            if let Some(own) = affixes.and_then(|it| self.individual_queue(it, subscriber)) {
                *name = own.to_string();
            }
        }
        Some(policy)
    }

    /// The queue of release 0.2.0 that a subscription uses in place of `name`.
    #[must_use]
    pub fn hashed_target(&self, name: &QueueName, subscriber: &Subscriber) -> Option<QueueName> {
        let label = self.subscription_label(subscriber);
        let affixes = name.as_str().split_once(label.as_str())?;
        self.individual_queue(affixes, subscriber)
            .filter(|used| used != name)
    }

    /// A queue that release 0.2.0 created stays in use, unless one with the current name exists.
    fn individual_queue(
        &self,
        (prefix, suffix): (&str, &str),
        subscriber: &Subscriber,
    ) -> Option<QueueName> {
        let parts = TargetName {
            prefix,
            source: &own_label(subscriber, &subscriber.topic),
            suffix,
        };
        let current = parts.with_source(&self.subscription_label(subscriber))?;
        if self.attributes.names_dead_letters_by_topic() || self.queues.contains_key(&current) {
            return Some(current);
        }
        let exists = |name: &QueueName| matches!(self.queues.get(name), Some(Queue::Local(local)) if local.usage.keeps_failed());
        Some(parts.hashed().filter(exists).unwrap_or(current))
    }
}
