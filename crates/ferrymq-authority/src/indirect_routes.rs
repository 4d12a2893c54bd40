//! The aliases, remote queues and defined subscriptions that lead to a name. Authority for one of them covers its target,
//! unless it comes from a pattern that matches the target too.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use ferrymq_objects::{
    Authority, AuthorityObject, KeptObject, Queue, QueueManager, SubscriptionTerms, Target,
    TargetType, TopicPattern, TopicTree,
};
use ferrymq_types::{QueueManagerName, QueueName};

use crate::rights::{ObjectName, opened};
use crate::routes::{Addressed, is_checked_there, topic_objects};

/// How many definitions in a row count, such as an alias and a remote queue on each of two members.
const STEPS_MAX: usize = 4;

/// Whether a user has an authority for any of some objects, by a profile that matches none of the queues to which they lead.
type May<'a> = dyn Fn(&QueueManager, &[ObjectName], Authority, &[&QueueName]) -> bool + 'a;

/// Those of all queue managers of a cluster, as one of them sees them.
#[derive(Debug)]
pub struct IndirectRoutes {
    own: Arc<QueueManager>,
    others: Vec<Arc<QueueManager>>,
    /// Built on first use, because few checks get this far.
    by_target: OnceLock<BTreeMap<QueueName, Vec<Route>>>,
}

#[derive(Debug)]
struct Route {
    owner: Arc<QueueManager>,
    start: Start,
    /// That of its target, as the definition has it.
    queue_manager: Option<QueueManagerName>,
}

#[derive(Debug)]
enum Start {
    Queue(QueueName),
    /// Whoever may publish on any of these reaches a subscription.
    Topics(Vec<ObjectName>),
}

impl IndirectRoutes {
    /// The routes of a queue manager by itself.
    #[must_use]
    pub const fn new(own: Arc<QueueManager>) -> Self {
        Self {
            own,
            others: Vec::new(),
            by_target: OnceLock::new(),
        }
    }

    /// Replaces the queue manager's own definitions.
    pub fn set_own(&mut self, own: Arc<QueueManager>) {
        (self.own, self.by_target) = (own, OnceLock::new());
    }

    /// Replaces those of the other queue managers. Returns whether any has changed.
    pub fn set_others(&mut self, others: Vec<Arc<QueueManager>>) -> bool {
        let has_changed = !(others.iter().map(Arc::as_ptr)).eq(self.others.iter().map(Arc::as_ptr));
        if has_changed {
            (self.others, self.by_target) = (others, OnceLock::new());
        }
        has_changed
    }

    /// The definitions of the other queue manager of this cluster that a name means.
    #[must_use]
    pub fn other(&self, name: Option<&QueueManagerName>) -> Option<&QueueManager> {
        let real = self.own.real_name(Some(name?));
        let mut others = self.others.iter().map(|it| &**it);
        others.find(|it| it.attributes.name == *real)
    }

    /// Whether the user `may` use a route that leads to `name`.
    pub(crate) fn any_open(&self, name: Addressed<'_>, may: &May<'_>) -> bool {
        self.any_open_before(name, &[], may)
    }

    /// Whether `name` is at another queue manager of this cluster, or leaves the uniform cluster through another member, and the
    /// user `may` put to it there.
    pub(crate) fn is_open_there(
        &self,
        objects: &QueueManager,
        (queue, queue_manager): Addressed<'_>,
        may: &May<'_>,
    ) -> bool {
        let there = objects.real_name(queue_manager);
        let is_open =
            |at: &QueueManager| may(at, &opened(at, queue, Some(there)), Authority::Put, &[]);
        let is_gateway = |member: &QueueManager| {
            let resolution = member.resolve_for_output(queue, Some(there));
            resolution.is_ok_and(|it| matches!(it.target, Target::Remote { .. }))
        };
        self.other(queue_manager).is_some_and(is_open)
            || !self.is_member(there)
                && queue_manager.is_some_and(|it| !is_checked_there(objects, queue, it))
                && (self.others.iter())
                    .any(|it| self.is_with_us(it) && is_gateway(it) && is_open(it))
    }

    /// `later` are the queues to which `name` leads.
    fn any_open_before(&self, name: Addressed<'_>, later: &[&QueueName], may: &May<'_>) -> bool {
        if later.len() >= STEPS_MAX {
            return false;
        }
        let later = [later, &[name.0]].concat();
        let routes = self.by_target.get_or_init(|| self.index()).get(name.0);
        let mut routes = (routes.into_iter().flatten()).filter(|it| self.leads_to(it, name));
        routes.any(|Route { owner, start, .. }| match start {
            Start::Topics(topics) => may(owner, topics, Authority::Publish, &[]),
            Start::Queue(queue) => {
                let names = [(AuthorityObject::Queue, queue.to_string())];
                may(owner, &names, Authority::Put, &later)
                    || self.any_open_before((queue, Some(&owner.attributes.name)), &later, may)
            }
        })
    }

    /// Whether a route to a queue of this name ends at this queue manager, or at another instance of the same queue.
    fn leads_to(&self, route: &Route, (queue, queue_manager): Addressed<'_>) -> bool {
        let own = &*self.own;
        let sent_to = route.owner.real_name(route.queue_manager.as_ref());
        let (end, wanted) = (own.real_name(Some(sent_to)), own.real_name(queue_manager));
        let is_shared = own.queue(queue).is_some_and(|it| it.base().is_shared());
        end == wanted
            || is_shared && self.is_member(end) && self.is_member(wanted)
            || route.queue_manager.is_none() && is_cluster_route(route, own, queue)
    }

    /// Whether it is this queue manager, or another of its uniform cluster.
    fn is_member(&self, name: &QueueManagerName) -> bool {
        *name == self.own.attributes.name
            || (self.others.iter()).any(|it| it.attributes.name == *name && self.is_with_us(it))
    }

    fn is_with_us(&self, other: &QueueManager) -> bool {
        let cluster = self.own.attributes.uniform_cluster();
        cluster.is_some() && other.attributes.uniform_cluster() == cluster
    }

    fn index(&self) -> BTreeMap<QueueName, Vec<Route>> {
        let mut by_target = BTreeMap::<_, Vec<_>>::new();
        for owner in self.others.iter().chain([&self.own]) {
            let is_copy = !Arc::ptr_eq(owner, &self.own) && self.is_with_us(owner);
            let mut add = |start, (queue, queue_manager): Addressed<'_>| {
                by_target.entry(queue.clone()).or_default().push(Route {
                    owner: Arc::clone(owner),
                    start,
                    queue_manager: queue_manager.cloned(),
                });
            };
            let is_private = |name| owner.queue(name).is_some_and(|it| !it.base().is_shared());
            for queue in owner.queues.values() {
                // A shared definition is indexed once, unless it leads to one that only this member has.
                if let Some(target) = target_of(owner, queue)
                    && (!is_copy || !queue.base().is_shared() || is_private(target.0))
                {
                    add(Start::Queue(queue.base().name.clone()), target);
                }
            }
            let tree = OnceLock::new();
            for subscription in KeptObject::subscriptions(owner) {
                if let Ok(terms) = subscription.terms(owner)
                    && !terms.request_only
                    && let Some((queue, queue_manager)) = &terms.destination
                {
                    let topics = topics_of(tree.get_or_init(|| TopicTree::new(owner)), &terms);
                    add(Start::Topics(topics), (queue, queue_manager.as_ref()));
                }
            }
        }
        by_target
    }
}

/// Whether a route that names no queue manager can end at an instance of this cluster queue.
fn is_cluster_route(route: &Route, own: &QueueManager, queue: &QueueName) -> bool {
    let (owner, clusters) = (&route.owner.attributes.name, &own.clusters);
    clusters.queues.contains_key(queue)
        && (clusters.members.iter()).any(|it| it.queue_manager == *owner)
}

/// Where an alias or a remote queue leads. `PUT(DISABLED)` does not count: it would refuse the messages in transit.
fn target_of<'a>(owner: &QueueManager, queue: &'a Queue) -> Option<Addressed<'a>> {
    match queue {
        Queue::Alias(alias) if alias.target_type != TargetType::Topic => {
            let target = alias.target.as_ref()?;
            // An alias of an alias refuses puts.
            (!matches!(owner.queue(target), Some(Queue::Alias(_)))).then_some((target, None))
        }
        Queue::Remote(remote) => Some((
            remote.remote_name.as_ref()?,
            remote.remote_queue_manager.as_ref(),
        )),
        Queue::Alias(_) | Queue::Local(_) | Queue::Model(_) => None,
    }
}

/// The topic objects that decide about the topics on which a publication can reach a subscription.
fn topics_of(tree: &TopicTree, terms: &SubscriptionTerms) -> Vec<ObjectName> {
    let pattern = TopicPattern::new(terms.topic.as_str(), terms.schema);
    let is_below = |topic: &str, pattern: &TopicPattern| {
        pattern.levels_named().is_some_and(|named| {
            topic.split('/').count() > named
                && tree.levels_blocked(topic) <= named
                && pattern.matches_at_or_below(topic)
        })
    };
    let below = (tree.topics()).filter(|it| pattern.as_ref().is_some_and(|p| is_below(it, p)));
    let topics = below.chain([terms.topic.as_str()]);
    topics.flat_map(|it| topic_objects(tree, it)).collect()
}
