//! The aliases, remote queues and defined subscriptions that lead to a name. Authority for one of them covers its target.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use ferrymq_objects::{
    Authority, AuthorityObject, Enabled, KeptObject, Queue, QueueManager, SubscriptionTerms,
    TargetType, TopicTree, WildcardSchema,
};
use ferrymq_types::{QueueManagerName, QueueName};

use crate::rights::ObjectName;
use crate::routes::{Addressed, topic_objects};

/// How many definitions in a row count, such as an alias and a remote queue on each of two members.
const STEPS_MAX: u32 = 4;

/// Whether a user has an authority for any of some objects.
type May<'a> = dyn Fn(&QueueManager, &[ObjectName], Authority) -> bool + 'a;

/// Those of a queue manager and of the other members of its uniform cluster.
#[derive(Debug)]
pub struct IndirectRoutes {
    own: Arc<QueueManager>,
    members: Vec<Arc<QueueManager>>,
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
            members: Vec::new(),
            by_target: OnceLock::new(),
        }
    }

    /// Replaces the queue manager's own definitions.
    pub fn set_own(&mut self, own: Arc<QueueManager>) {
        (self.own, self.by_target) = (own, OnceLock::new());
    }

    /// Replaces those of the other members.
    pub fn set_members(&mut self, members: Vec<Arc<QueueManager>>) {
        (self.members, self.by_target) = (members, OnceLock::new());
    }

    /// Whether the user `may` use a route that leads to `name`.
    pub(crate) fn any_open(&self, name: Addressed<'_>, may: &May<'_>) -> bool {
        self.any_open_within(name, may, STEPS_MAX)
    }

    fn any_open_within(&self, name: Addressed<'_>, may: &May<'_>, steps: u32) -> bool {
        let Some(steps) = steps.checked_sub(1) else {
            return false;
        };
        let routes = self.by_target.get_or_init(|| self.index()).get(name.0);
        let mut routes = (routes.into_iter().flatten()).filter(|it| self.leads_to(it, name));
        routes.any(|Route { owner, start, .. }| match start {
            Start::Topics(topics) => may(owner, topics, Authority::Publish),
            Start::Queue(queue) => {
                let names = [(AuthorityObject::Queue, queue.to_string())];
                may(owner, &names, Authority::Put)
                    || self.any_open_within((queue, Some(&owner.attributes.name)), may, steps)
            }
        })
    }

    /// Whether a route to a queue of this name ends at this queue manager, or at another instance of the same queue.
    fn leads_to(&self, route: &Route, (queue, queue_manager): Addressed<'_>) -> bool {
        let own = &*self.own;
        let sent_to = real_name(&route.owner, route.queue_manager.as_ref());
        let (end, wanted) = (real_name(own, Some(sent_to)), real_name(own, queue_manager));
        let is_member = |name: &QueueManagerName| {
            let mut all = self.members.iter().chain([&self.own]);
            all.any(|it| it.attributes.name == *name)
        };
        let is_one_queue = own.queue(queue).is_some_and(|it| it.base().is_shared())
            || route.queue_manager.is_none() && own.clusters.queues.contains_key(queue);
        end == wanted || is_one_queue && is_member(end) && is_member(wanted)
    }

    fn index(&self) -> BTreeMap<QueueName, Vec<Route>> {
        let mut by_target = BTreeMap::<_, Vec<_>>::new();
        for owner in self.members.iter().chain([&self.own]) {
            let is_own = Arc::ptr_eq(owner, &self.own);
            let mut add = |start, (queue, queue_manager): Addressed<'_>| {
                by_target.entry(queue.clone()).or_default().push(Route {
                    owner: Arc::clone(owner),
                    start,
                    queue_manager: queue_manager.cloned(),
                });
            };
            for queue in owner.queues.values() {
                if let Some(target) = target_of(owner, queue)
                    && (is_own || !queue.base().is_shared())
                {
                    add(Start::Queue(queue.base().name.clone()), target);
                }
            }
            let tree = OnceLock::new();
            for subscription in KeptObject::subscriptions(owner) {
                if let Ok(terms) = subscription.terms(owner)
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

/// Where an alias or a remote queue leads, if it takes puts.
fn target_of<'a>(owner: &QueueManager, queue: &'a Queue) -> Option<Addressed<'a>> {
    match queue {
        _ if queue.base().put == Enabled::No => None,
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

/// The queue manager that a name means after a queue manager alias.
fn real_name<'a>(
    objects: &'a QueueManager,
    name: Option<&'a QueueManagerName>,
) -> &'a QueueManagerName {
    let me = &objects.attributes.name;
    let Some(name) = name.filter(|it| *it != me) else {
        return me;
    };
    match objects.queue(&name.as_queue_name()) {
        Some(Queue::Remote(alias)) if alias.remote_name.is_none() => {
            alias.remote_queue_manager.as_ref().unwrap_or(me)
        }
        Some(_) | None => name,
    }
}

/// The topic objects above a subscription's topic, and those that its final wildcard covers.
fn topics_of(tree: &TopicTree, terms: &SubscriptionTerms) -> Vec<ObjectName> {
    let topic = terms.topic.as_str();
    let prefix = match terms.schema {
        WildcardSchema::Topic => topic
            .strip_suffix('#')
            .filter(|it| it.is_empty() || it.ends_with('/')),
        WildcardSchema::Character => topic.strip_suffix('*').filter(|it| !it.ends_with('%')),
    };
    let below = (tree.topics()).filter(|it| prefix.is_some_and(|prefix| it.starts_with(prefix)));
    let below = below.filter_map(|it| tree.object_at(it));
    let mut objects = topic_objects(tree, topic);
    objects.extend(below.map(|name| (AuthorityObject::Topic, name.to_owned())));
    objects
}
