//! Resolves the routes of messages to the local queues on which they end.
//!
//! Unlike a put, this includes every possible end: an undefined name may be a dynamic queue, and the other queue managers of a cluster are unknown.

use std::collections::BTreeSet;

use ferrymq_objects::{
    Clusters, DefinitionKey, ExpiryAction, KeptKind, KeptName, KeptObject, ObjectClass, Queue,
    QueueManager, RedeliveryPattern, TargetType, Usage,
};
use ferrymq_types::{ChannelName, ObjectName, QueueManagerName, QueueName};

/// Whether applications can use the queue's name as that of a queue manager.
pub(crate) fn leads_to_queue_manager(queue: &Queue) -> bool {
    match queue {
        Queue::Local(local) => local.usage == Usage::Transmission,
        Queue::Remote(remote) => remote.remote_name.is_none(),
        Queue::Alias(_) | Queue::Model(_) => false,
    }
}

/// Where messages can be read.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Place {
    Queue(QueueName),
    /// All topics count as one.
    Topics,
}

impl Place {
    pub(crate) const fn queue(&self) -> Option<&QueueName> {
        match self {
            Self::Queue(name) => Some(name),
            Self::Topics => None,
        }
    }

    /// What a get from `name` reaches.
    pub(crate) fn read_through(objects: &QueueManager, name: &QueueName) -> Option<Self> {
        let name = match objects.queues.get(name) {
            Some(Queue::Alias(it)) => it
                .target
                .as_ref()
                .filter(|_| it.target_type == TargetType::Queue)?,
            Some(_) | None => name,
        };
        matches!(objects.queues.get(name), Some(Queue::Local(_)) | None)
            .then(|| Self::Queue(name.clone()))
    }
}

/// Messages that the definitions route together.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Traffic {
    ToQueue(QueueName),
    /// `None` for those without a route of their own.
    ToQueueManager(Option<QueueName>),
    Backouts(QueueName),
    /// The copies that a queue makes for its `STREAMQ`.
    Copies(QueueName),
    /// The dead letters of a queue or pattern, by the redelivery policies.
    Failed(String),
    Expired(String),
    DeadLetters,
    Forwarded(ObjectName),
    Subscription(KeptName),
}

impl Traffic {
    /// The traffic that a change of one definition can redirect.
    pub(crate) fn of(
        before: &QueueManager,
        state: &QueueManager,
        key: &DefinitionKey,
    ) -> Vec<Self> {
        let (class, name) = match key {
            DefinitionKey::Object(class, name) => (class, name),
            DefinitionKey::QueueManager => {
                return vec![Self::DeadLetters, Self::ToQueueManager(None)];
            }
            DefinitionKey::ChannelRules(_) | DefinitionKey::Authorities(_) => return Vec::new(),
        };
        match class {
            ObjectClass::Queue => {
                let Ok(name) = QueueName::new(name) else {
                    return Vec::new();
                };
                let [old, new] = [before, state].map(|it| it.queues.get(&name));
                let mut found = Vec::from_iter(new.map(|_| Self::ToQueue(name.clone())));
                if old
                    .into_iter()
                    .chain(new)
                    .any(|it| named(it, "BOQNAME").is_some())
                {
                    found.push(Self::Backouts(name.clone()));
                }
                if old
                    .into_iter()
                    .chain(new)
                    .any(|it| named(it, "STREAMQ").is_some())
                {
                    found.push(Self::Copies(name.clone()));
                }
                if old.into_iter().chain(new).any(stands_for_queue_manager) {
                    found.push(Self::ToQueueManager(Some(name)));
                }
                found
            }
            ObjectClass::Redelivery => {
                let pattern = RedeliveryPattern::new(name).ok();
                let local = state
                    .queues
                    .values()
                    .filter(|it| matches!(it, Queue::Local(_)));
                let names = local.map(|it| &it.base().name).filter(|queue| {
                    pattern
                        .iter()
                        .any(|it| it.matches(queue.as_str()) || it.matches(queue.mq_name()))
                });
                let names = names.map(ToString::to_string).chain([name.clone()]);
                names
                    .flat_map(|it| [Self::Failed(it.clone()), Self::Expired(it)])
                    .collect()
            }
            ObjectClass::DeadLetterRule => {
                Vec::from_iter(ObjectName::new(name).map(Self::Forwarded))
            }
            ObjectClass::Kept(kind @ KeptKind::Subscription) => {
                Vec::from_iter(KeptName::new(*kind, name).map(Self::Subscription))
            }
            ObjectClass::Kept(KeptKind::Topic) => {
                match [before, state].map(|it| it.resolve_topic(name, "")) {
                    [Ok(old), Ok(new)] if old != new => Self::subscriptions(state).collect(),
                    _ => Vec::new(),
                }
            }
            ObjectClass::Channel | ObjectClass::Process | ObjectClass::Kept(_) => Vec::new(),
        }
    }

    fn subscriptions(objects: &QueueManager) -> impl Iterator<Item = Self> {
        KeptObject::subscriptions(objects).map(|it| Self::Subscription(it.name.clone()))
    }

    pub(crate) fn route(&self, objects: &QueueManager) -> Route {
        let mut route = Route::default();
        if let Self::ToQueueManager(name) = self {
            route.add_queue_manager(objects, name.as_ref());
        } else if let Some((queue, manager)) = self.address(objects) {
            route.add_address(objects, Some(&queue), manager.as_ref());
        }
        route
    }

    fn address(&self, objects: &QueueManager) -> Option<(QueueName, Option<QueueManagerName>)> {
        let policy = |name: &str| {
            let usage = QueueName::new(name).ok().and_then(|it| usage(objects, &it));
            objects.redelivery_for(name, usage.unwrap_or(Usage::Normal))
        };
        let queue = match self {
            Self::ToQueue(name) => name.clone(),
            Self::ToQueueManager(_) => return None,
            Self::Backouts(name) => {
                let queue = objects
                    .queues
                    .get(name)
                    .filter(|it| matches!(it, Queue::Local(_) | Queue::Model(_)))?;
                match named(queue, "BOQNAME") {
                    Some(own) => own,
                    None => return Self::Failed(queue.base().name.to_string()).address(objects),
                }
            }
            Self::Copies(name) => named(objects.queues.get(name)?, "STREAMQ")?,
            Self::Failed(name) => match policy(name).and_then(|it| it.dead_letter_queue) {
                Some(own) => QueueName::new(&own).ok()?,
                None => return Self::DeadLetters.address(objects),
            },
            Self::Expired(name) => {
                let policy = policy(name)?;
                match policy.expiry_action {
                    ExpiryAction::Discard => return None,
                    ExpiryAction::DeadLetter => return Self::Failed(name.clone()).address(objects),
                    ExpiryAction::ExpiryQueue => QueueName::new(&policy.expiry_queue).ok()?,
                }
            }
            Self::DeadLetters => objects.attributes.dead_letter_queue_name.clone()?,
            Self::Forwarded(name) => {
                let rule = objects
                    .dead_letter_rules
                    .get(name)
                    .filter(|it| !it.observe)?;
                return Some((
                    rule.forward_queue.clone()?,
                    rule.forward_queue_manager.clone(),
                ));
            }
            Self::Subscription(name) => {
                return objects.kept.get(name)?.terms(objects).ok()?.destination;
            }
        };
        Some((queue, None))
    }
}

/// Whether `name` is a defined local queue.
#[must_use]
pub fn is_local(objects: &QueueManager, name: &QueueName) -> bool {
    matches!(objects.queues.get(name), Some(Queue::Local(_)))
}

fn usage(objects: &QueueManager, queue: &QueueName) -> Option<Usage> {
    let Queue::Local(local) = objects.queues.get(queue)? else {
        return None;
    };
    Some(objects.usage_of(local))
}

/// The transmission queue of a sender or server channel.
pub(crate) fn sent_queue(objects: &QueueManager, channel: &ChannelName) -> Option<QueueName> {
    QueueName::new(objects.channels.get(channel)?.setting("XMITQ")?.as_str()?).ok()
}

/// The queue that an attribute names.
fn named(queue: &Queue, keyword: &str) -> Option<QueueName> {
    QueueName::new(queue.setting(keyword)?.as_str()?).ok()
}

fn stands_for_queue_manager(queue: &Queue) -> bool {
    match queue {
        Queue::Local(it) => it.usage == Usage::Transmission,
        Queue::Remote(it) => it.remote_name.is_none(),
        Queue::Alias(_) | Queue::Model(_) => false,
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Route {
    /// The names on the way, including the last.
    pub(crate) names: BTreeSet<QueueName>,
    pub(crate) ends: BTreeSet<Place>,
    /// Whether it depends on `DEFXMITQ`.
    pub(crate) uses_default: bool,
    /// The `RNAME` and `RQMNAME` of the remote queues on the way, so that routes to different addresses are unequal.
    addresses: Vec<(Option<QueueName>, Option<QueueManagerName>)>,
}

impl Route {
    pub(crate) fn of(objects: &QueueManager, queue: &QueueName) -> Self {
        Traffic::ToQueue(queue.clone()).route(objects)
    }

    /// Its ends, and those of all subscriptions if it publishes.
    pub(crate) fn places(&self, objects: &QueueManager) -> BTreeSet<Place> {
        let mut places = self.ends.clone();
        if places.contains(&Place::Topics) {
            places.extend(Traffic::subscriptions(objects).flat_map(|it| it.route(objects).ends));
        }
        places
    }

    fn add_queue(&mut self, objects: &QueueManager, name: Option<&QueueName>) {
        let Some(name) = name.filter(|it| self.names.insert((*it).clone())) else {
            return;
        };
        match objects.queues.get(name) {
            Some(Queue::Local(_)) => self.ends.extend([Place::Queue(name.clone())]),
            Some(Queue::Alias(it)) if it.target_type == TargetType::Topic => {
                self.names.extend(it.target.clone());
                self.ends.insert(Place::Topics);
            }
            Some(Queue::Alias(it)) => self.add_queue(objects, it.target.as_ref()),
            Some(Queue::Remote(it)) => {
                let (queue, manager) = (&it.remote_name, &it.remote_queue_manager);
                self.addresses.push((queue.clone(), manager.clone()));
                match &it.transmission_queue {
                    Some(own) => self.add_queue(objects, Some(own)),
                    None => self.add_address(objects, queue.as_ref(), manager.as_ref()),
                }
            }
            Some(Queue::Model(_)) => {}
            None => {
                self.ends.insert(Place::Queue(name.clone()));
                self.add_clusters(objects);
            }
        }
    }

    fn add_address(
        &mut self,
        objects: &QueueManager,
        queue: Option<&QueueName>,
        manager: Option<&QueueManagerName>,
    ) {
        // Another member of a uniform cluster has the same definitions.
        if manager.is_none_or(|it| objects.answers_to(it))
            || objects.attributes.uniform_cluster().is_some()
        {
            self.add_queue(objects, queue);
        }
        if let Some(other) = manager.filter(|it| **it != objects.attributes.name) {
            self.add_queue_manager(objects, Some(&other.as_queue_name()));
        }
    }

    fn add_queue_manager(&mut self, objects: &QueueManager, name: Option<&QueueName>) {
        if name.is_some_and(|it| objects.queues.contains_key(it)) {
            self.add_queue(objects, name);
        } else {
            self.names.extend(name.cloned());
            self.uses_default = true;
            self.add_queue(
                objects,
                objects.attributes.default_transmission_queue.as_ref(),
            );
            self.add_clusters(objects);
        }
    }

    fn add_clusters(&mut self, objects: &QueueManager) {
        let mut channels = objects.channels.iter();
        if channels.any(|(name, it)| {
            it.type_word() == "CLUSRCVR" && !name.as_str().starts_with("SYSTEM.DEF.")
        }) {
            // They are named after the channels of other queue managers. So this takes one example, and those that have records of their own.
            let (example, profiles) = (
                format!("{}CHANNEL", Clusters::TRANSMISSION_QUEUE_PREFIX),
                objects.authorities.keys(),
            );
            let names = profiles
                .map(|it| it.as_str())
                .filter(|it| it.starts_with(Clusters::TRANSMISSION_QUEUE_PREFIX))
                .chain([example.as_str()]);
            self.ends.extend(
                names
                    .flat_map(|it| QueueName::new(&it.replace(['*', '?'], "X")))
                    .map(Place::Queue),
            );
        }
    }
}
