//! Subscriptions that are there without an application's asking: those that commands define, and durable ones after a restart.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::{Attributes, KeptObject, QueueManager, TopicTree};
use ferrymq_types::{CorrelationId, ObjectId, QueueName, SubscriptionRow, Timestamp};

use super::subscribing::is_managed;
use super::subscription::{Origin, Subscription};
use crate::Engine;
use crate::engine::Step;

/// Rows of subscriptions that wait until everything else was read.
#[derive(Debug, Default)]
pub(crate) struct Remembered(Vec<SubscriptionRow>);

impl Remembered {
    pub(crate) fn add(&mut self, row: SubscriptionRow) {
        self.0.push(row);
    }
}

/// What is remembered of a subscription that a command defined.
struct Known {
    number: u64,
    id: CorrelationId,
    created: Timestamp,
    managed: Option<(ObjectId, QueueName)>,
}

impl Engine {
    /// The definitions changed: topics are as they say now, and so are the subscriptions that they make.
    pub(crate) fn adopt_topics(&mut self, step: &mut Step<'_>, before: &QueueManager) {
        if before.kept == self.qmgr.kept {
            return;
        }
        self.topics.tree = TopicTree::new(&self.qmgr);
        self.adopt_subscriptions(step, BTreeMap::new());
    }

    /// Makes the subscriptions that commands define, changes those that are there, and ends those whose definition is gone. One that
    /// asks for what is not possible is none, until somebody mends it.
    fn adopt_subscriptions(&mut self, step: &mut Step<'_>, mut known: BTreeMap<ObjectId, Known>) {
        let qmgr = std::sync::Arc::clone(&self.qmgr);
        let mut defined = BTreeSet::new();
        for object in KeptObject::subscriptions(&qmgr) {
            let number = self.topics.number_of_object(object.id);
            let terms = object.terms(&qmgr);
            let current = number.and_then(|number| self.topics.subscription(number));
            if let (Some(current), Ok(terms)) = (current, &terms)
                && current.terms == *terms
                && current.definition == *object
            {
                defined.insert(object.id);
                continue;
            }
            let before = match number.and_then(|number| Some((number, self.topics.take(number)?))) {
                Some((number, taken)) => Some(Known {
                    number,
                    id: taken.id,
                    created: taken.created,
                    managed: taken.managed,
                }),
                None => known.remove(&object.id),
            };
            let Ok(terms) = terms else {
                self.forget(step, before);
                continue;
            };
            let (id, created) = match &before {
                Some(before) => (before.id, before.created),
                None => {
                    let id = CorrelationId::new(*self.next_message_id().as_bytes());
                    (id, object.altered)
                }
            };
            let origin = Origin::Command(object.id);
            let made = Subscription::new(object.clone(), terms, id, origin, created);
            let Ok(mut subscription) = made else {
                self.forget(step, before);
                continue;
            };
            let number = before.as_ref().map(|before| before.number);
            let mut unused = None;
            if let Some(before) = before {
                if subscription.terms.destination.is_none() {
                    subscription.managed = before.managed;
                } else {
                    unused = before.managed;
                }
            }
            let number = number.unwrap_or_else(|| self.next_sequence().get());
            let topic = subscription.terms.topic.as_str();
            let attributes = std::sync::Arc::clone(self.topics.tree.attributes(topic));
            if self
                .add_subscription(step, number, subscription, &attributes)
                .is_ok()
            {
                defined.insert(object.id);
            }
            if let Some((queue, _)) = unused {
                self.delete_dynamic(step, queue, "a subscription that names its queue now");
            }
        }
        let gone = self
            .topics
            .subscriptions()
            .filter_map(|(number, s)| match s.origin {
                Origin::Command(object) => (!defined.contains(&object)).then_some(number),
                Origin::Durable | Origin::NonDurable => None,
            });
        let gone: Vec<u64> = gone.collect();
        for number in gone {
            self.end_subscription(step, number);
        }
        for before in known.into_values() {
            self.forget(step, Some(before));
        }
    }

    /// What is left of a subscription that is none any more goes.
    fn forget(&mut self, step: &mut Step<'_>, known: Option<Known>) {
        let Some(known) = known else {
            return;
        };
        let number = known.number;
        self.write(
            step,
            vec![ferrymq_types::Change::DeleteSubscription { number }],
        );
        if let Some((queue, _)) = known.managed {
            self.delete_dynamic(step, queue, "end of a subscription");
        }
    }

    /// Durable subscriptions are there again after a restart; queues that were made for one that is not go.
    pub(crate) fn recover_subscriptions(&mut self, step: &mut Step<'_>) {
        self.shared_bodies.recovered();
        self.topics.retained.recovered(&self.queues);
        let rows = core::mem::take(&mut self.topics.remembered).0;
        let used: BTreeSet<ObjectId> = rows.iter().filter_map(|row| row.managed_queue).collect();
        let mut known = BTreeMap::new();
        for row in rows {
            let managed = row.managed_queue.and_then(|queue| {
                let name = self.queues.get(&queue)?.name.clone();
                Some((queue, name))
            });
            if let Some(object) = row.object {
                let row = Known {
                    number: row.number,
                    id: row.id,
                    created: row.created,
                    managed,
                };
                known.insert(object, row);
                continue;
            }
            // What cannot be read, since a newer build wrote it, is kept as it is.
            let attributes: Attributes = row.definition.into_iter().collect();
            let Ok(definition) = KeptObject::from_attributes(&attributes) else {
                continue;
            };
            let Ok(terms) = definition.terms(&self.qmgr) else {
                continue;
            };
            let made = Subscription::new(definition, terms, row.id, Origin::Durable, row.created);
            if let Ok(mut subscription) = made {
                subscription.managed = managed;
                self.topics.add(row.number, subscription, step.now);
                self.adopt_subscription_policy(row.number);
            }
        }
        self.adopt_subscriptions(step, known);
        let left: Vec<ObjectId> = self
            .queues
            .values()
            .filter(|q| is_managed(&q.name) && self.is_dynamic(q.id) && !used.contains(&q.id))
            .map(|q| q.id)
            .filter(|queue| !self.topics.uses(*queue))
            .collect();
        for queue in left {
            self.delete_dynamic(step, queue, "a subscription that was not made");
        }
    }
}

impl super::Topics {
    /// Whether a queue was made for a subscription that is there.
    fn uses(&self, queue: ObjectId) -> bool {
        let mut all = self.subscriptions();
        all.any(|(_, s)| s.managed.as_ref().is_some_and(|(id, _)| *id == queue))
    }
}
