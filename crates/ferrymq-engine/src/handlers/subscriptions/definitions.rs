//! Subscriptions that are there without an application's asking: those that commands define, and durable ones after a restart.

use std::sync::Arc;

use ferrymq_objects::{KeptKind, KeptName, KeptObject, Queue, QueueManager, changed_keys};
use ferrymq_types::{AttributeValue, CorrelationId, ObjectId, QueueName, ReasonCode, Timestamp};

use super::SubscriptionHandler;
use crate::api::Step;
use crate::handlers::queue_admin::queue_admin_handler;
use crate::topics::{DURABLE_QUEUES, Origin, Subscription, is_managed};
use crate::work::{BTreeMap, BTreeSet, Bookmark, Page, counted};

/// `DESCR` of a managed queue that had messages when its subscription got another destination. It stays until it is empty.
const KEPT_BACKLOG: &str = "Backlog of a changed subscription";

/// What is remembered of a subscription that a command defined.
struct Known {
    number: u64,
    id: CorrelationId,
    created: Timestamp,
    pub(crate) managed: Option<(ObjectId, QueueName)>,
    /// Its last topic string.
    topic: Option<String>,
    has_stand_in: bool,
}

impl Known {
    fn of(number: u64, subscription: &Subscription) -> Self {
        Self {
            number,
            id: subscription.id,
            created: subscription.created,
            managed: subscription.managed.clone(),
            topic: Some(subscription.terms.topic.to_string()),
            has_stand_in: subscription.stand_in.is_some(),
        }
    }
}

impl SubscriptionHandler<'_> {
    /// Follows the changed topic and subscription objects.
    pub(crate) fn adopt_topics(&mut self, step: &mut Step<'_>, before: &QueueManager) {
        let qmgr = Arc::clone(self.catalog.qmgr());
        let changed = Vec::from_iter(changed_keys(&before.kept, &qmgr.kept));
        let (old, new) = (&before.clusters, &qmgr.clusters);
        if !changed.is_empty() || old.members != new.members || old.topics != new.topics {
            self.topics.distrust_all(self.catalog);
        }
        let has_topics = changed.iter().any(|name| name.kind() == KeptKind::Topic);
        self.topics.adopt_tree(self.catalog, has_topics);
        let mut concerned = QueueManager::clone(&qmgr);
        let present = changed.iter().filter_map(|name| qmgr.kept.get(*name));
        concerned.kept = present.map(|it| (it.name.clone(), it.clone())).collect();
        self.adopt_subscriptions(step, &concerned, BTreeMap::new());
        for old in changed.iter().filter_map(|name| before.kept.get(*name)) {
            if qmgr.kept.get(&old.name).is_none_or(|new| new.id != old.id)
                && let Some(number) = self.topics.number_of_object(old.id)
                && self
                    .topics
                    .subscription(number)
                    .is_some_and(|it| !it.has_ended())
            {
                self.end_subscription(step, number);
            }
        }
        self.provide_queues(step);
    }

    /// Resolves `TOPICOBJ` again for a page of the defined subscriptions. Returns whether it was the last.
    pub(crate) fn follow_topic_objects(
        &mut self,
        step: &mut Step<'_>,
        page: &mut Page,
        mark: &mut Bookmark<KeptName>,
    ) -> bool {
        let qmgr = Arc::clone(self.catalog.qmgr());
        let mut concerned = QueueManager::clone(&qmgr);
        concerned.kept.clear();
        let is_last = page.visit(
            mark,
            |rest| qmgr.kept.range::<_, KeptName>(rest),
            |name, object| {
                concerned.kept.insert(name.clone(), object.clone());
            },
        );
        self.adopt_subscriptions(step, &concerned, BTreeMap::new());
        is_last
    }

    /// Whether a durable subscription to this topic can get a managed queue now.
    pub(crate) fn check_room(&self, topic: &str) -> Result<(), ReasonCode> {
        let model = self
            .catalog
            .qmgr()
            .queues
            .get(&self.topics.attributes(topic).durable_model);
        if !matches!(model, None | Some(Queue::Model(_))) {
            return Err(ReasonCode::OBJECT_TYPE_ERROR);
        }
        self.check_room_for(1)
    }

    pub(crate) fn check_room_for(&self, count: usize) -> Result<(), ReasonCode> {
        if self.catalog.dynamic_room(DURABLE_QUEUES) < count {
            Err(ReasonCode::RESOURCE_PROBLEM)
        } else if !self.catalog.puts_allowed() {
            Err(ReasonCode::STORAGE_MEDIUM_FULL)
        } else {
            Ok(())
        }
    }

    /// Tries again to create the queues that defined subscriptions lack.
    pub(crate) fn provide_queues(&mut self, step: &mut Step<'_>) {
        for number in self.topics.without_queue() {
            let found = self.topics.subscription(number);
            if found.is_some_and(|s| self.check_room(s.terms.topic.as_str()).is_ok())
                && let Some(subscription) = self.topics.take(number)
            {
                self.add_defined(step, number, subscription);
            }
        }
    }

    /// Files a defined subscription even if it gets no queue, so that publications for it fail and do not pass it by.
    fn add_defined(&mut self, step: &mut Step<'_>, number: u64, mut subscription: Subscription) {
        match self.provide_queue(step, &mut subscription) {
            Ok(queue_row) => {
                self.file_subscription(step, number, subscription, queue_row);
            }
            Err(reason) => {
                self.topics
                    .report_without_queue(self.catalog, step, subscription.name(), reason);
                self.topics.add(number, subscription);
            }
        }
    }

    /// A subscription that has lost its topic object gets no more publications, but keeps the messages on its managed queue. A command
    /// is refused for them, so these arrived after its check.
    fn stand_in(&self, object: &KeptObject, before: &Known) -> Option<Box<KeptObject>> {
        let (queue, _) = before.managed.as_ref()?;
        // The queue stays once it is empty, so that a purge can be undone.
        self.queues
            .get(*queue)
            .filter(|it| before.has_stand_in || it.depth() > 0)?;
        let replaced = [
            ("TOPICSTR", AttributeValue::text(before.topic.as_ref()?)),
            ("REQONLY", AttributeValue::Word("YES".into())),
        ];
        let others = object
            .kept
            .iter()
            .filter(|(k, _)| !matches!(*k, "TOPICOBJ" | "TOPICSTR" | "REQONLY" | "EXPIRY"));
        let stand_in = KeptObject {
            kept: others
                .map(|(k, v)| (k, v.clone()))
                .chain(replaced)
                .collect(),
            ..object.clone()
        };
        let terms = stand_in.terms(self.catalog.qmgr()).ok()?;
        terms.destination.is_none().then(|| Box::new(stand_in))
    }

    /// Returns a recovered subscription, unless it is the stand-in of a definition. `known` has the rows of defined subscriptions.
    fn recover_stand_in(
        &mut self,
        step: &mut Step<'_>,
        number: u64,
        mut subscription: Subscription,
        known: &mut BTreeMap<ObjectId, Known>,
    ) -> Option<Subscription> {
        let stored = &mut subscription.definition;
        let defined = self.catalog.qmgr().kept.get(&stored.name);
        let Some(object) =
            defined.filter(|it| it.id == stored.id && subscription.terms.request_only)
        else {
            return Some(subscription);
        };
        if known.contains_key(&object.id) {
            // The topic came back under release 0.2.0, which gave the definition a second queue.
            let name = format!("{}.KEPT.{number}", stored.name.as_str());
            if let Ok(name) = KeptName::new(KeptKind::Subscription, &name) {
                stored.name = name;
            }
            self.file_subscription(step, number, subscription, None);
            return None;
        }
        let before = Known {
            has_stand_in: true,
            ..Known::of(number, &subscription)
        };
        known.insert(object.id, before);
        None
    }

    /// Makes the subscriptions that `concerned` defines, and changes those that are there. One that
    /// asks for what is not possible is none, until somebody mends it.
    fn adopt_subscriptions(
        &mut self,
        step: &mut Step<'_>,
        concerned: &QueueManager,
        mut known: BTreeMap<ObjectId, Known>,
    ) {
        let qmgr = Arc::clone(self.catalog.qmgr());
        for object in counted(KeptObject::subscriptions(concerned)) {
            let number = self.topics.number_of_object(object.id);
            let current = number.and_then(|number| self.topics.subscription(number));
            let before = number
                .zip(current)
                .map(|(number, it)| Known::of(number, it));
            let before = before.or_else(|| known.remove(&object.id));
            let terms = object.terms(&qmgr).ok();
            let has_lost_topic = before.as_ref().filter(|_| terms.is_none());
            let stand_in = has_lost_topic.and_then(|before| self.stand_in(object, before));
            let terms = terms.or_else(|| stand_in.as_ref()?.terms(&qmgr).ok());
            if let (Some(current), Some(terms)) = (current, &terms)
                && current.terms == *terms
                && current.definition == *object
                && current.stand_in == stand_in
            {
                continue;
            }
            let received = current.map_or((0, None), |it| (it.messages, it.last_message));
            if let Some(number) = number {
                self.topics.take(number);
            }
            let Some(terms) = terms else {
                self.forget(step, before);
                continue;
            };
            let (id, created) = match &before {
                Some(before) => (before.id, before.created),
                None => {
                    let id =
                        CorrelationId::new(*self.journal.next_message_id(self.catalog).as_bytes());
                    (id, object.altered)
                }
            };
            let origin = Origin::Command(object.id);
            let made = Subscription::new(object.clone(), terms, id, origin, created);
            let Ok(mut subscription) = made else {
                self.forget(step, before);
                continue;
            };
            (subscription.messages, subscription.last_message) = received;
            subscription.stand_in = stand_in;
            let number = before.as_ref().map(|before| before.number);
            let mut unused = None;
            if let Some(before) = before {
                if subscription.terms.destination.is_none() {
                    subscription.managed = before.managed;
                } else {
                    unused = before.managed;
                }
            }
            let number = number.unwrap_or_else(|| self.journal.next_sequence().get());
            // The command is refused for a backlog, so these messages arrived after its check. They stay for the operator.
            unused.take_if(|(queue, name)| {
                let mark = [("DESCR", AttributeValue::text(KEPT_BACKLOG))];
                self.queues.get(*queue).is_some_and(|it| it.depth() > 0)
                    && queue_admin_handler!(self)
                        .alter_queue(step, name, &mark.into_iter().collect())
                        .is_ok()
            });
            self.add_defined(step, number, subscription);
            if let Some((queue, _)) = unused {
                queue_admin_handler!(self).delete_dynamic(
                    step,
                    queue,
                    "change of a subscription to DESTCLAS(PROVIDED)",
                );
            }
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
        self.journal.write(
            step,
            vec![ferrymq_types::Change::DeleteSubscription { number }],
        );
        if let Some((queue, _)) = known.managed {
            queue_admin_handler!(self).delete_dynamic(step, queue, "end of a subscription");
        }
    }

    /// Durable subscriptions are there again after a restart; queues without a subscription go, unless they keep a backlog.
    pub(crate) fn recover_subscriptions(&mut self, step: &mut Step<'_>) {
        self.bodies.recovered();
        self.topics.restart_promises(self.catalog, step.now);
        let mut rows = self.topics.recovered(self.queues);
        // Defined subscriptions come before their stand-ins.
        rows.sort_by_key(|row| row.object.is_none());
        let used: BTreeSet<ObjectId> = rows.iter().filter_map(|row| row.managed_queue).collect();
        let mut known = BTreeMap::new();
        for row in rows {
            let managed = row.managed_queue.and_then(|queue| {
                let q = self
                    .queues
                    .get(queue)
                    .filter(|_| !self.queues.is_purging_deleted(queue))?;
                Some((queue, q.name().clone()))
            });
            if let Some(object) = row.object {
                let row = Known {
                    number: row.number,
                    id: row.id,
                    created: row.created,
                    managed,
                    topic: Subscription::stored_topic(&row),
                    has_stand_in: false,
                };
                known.insert(object, row);
                continue;
            }
            let number = row.number;
            // What cannot be read, since a newer build wrote it, is kept as it is.
            if let Some(mut subscription) = Subscription::from_row(self.catalog, row) {
                if subscription.has_ended() {
                    subscription.end(self.catalog, step.now);
                    self.file_subscription(step, number, subscription, None);
                    continue;
                }
                subscription.managed = managed;
                let Some(subscription) =
                    self.recover_stand_in(step, number, subscription, &mut known)
                else {
                    continue;
                };
                self.protect_queue(&subscription);
                self.topics.add(number, subscription);
                self.topics
                    .adopt_subscription_policy(self.catalog, self.queues, number);
            }
        }
        let qmgr = Arc::clone(self.catalog.qmgr());
        self.adopt_subscriptions(step, &qmgr, known);
        let left: Vec<ObjectId> = self
            .queues
            .iter()
            .filter(|q| {
                is_managed(q.name()) && self.catalog.is_dynamic(q.id()) && !used.contains(&q.id())
            })
            .filter(|q| {
                q.depth() == 0
                    || q.definition()
                        .is_none_or(|it| it.base.description != KEPT_BACKLOG)
            })
            .map(|q| q.id())
            .filter(|queue| !self.topics.uses(*queue))
            .collect();
        for queue in left {
            queue_admin_handler!(self).delete_dynamic(
                step,
                queue,
                "cleanup of a managed queue without a subscription",
            );
        }
    }
}
