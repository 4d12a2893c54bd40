//! A pattern cannot go around a closed queue.
//!
//! An alias or a remote queue is linked to its target, and a queue for failed messages to its sources. A profile that also matches the
//! linked name grants only what the user has there. `**` grants nothing on a queue that holds the messages of all queues.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::{
    Authority, AuthorityObject, AuthorityProfile, Entity, Queue, QueueManager, TargetType, Usage,
};
use ferrymq_types::{QueueManagerName, QueueName};

use crate::rights::{Grant, ObjectName, User, allowed_by, deciding, entities, words};

/// Links in a row. Beyond them a pattern grants nothing.
const DEPTH_MAX: usize = 16;

/// The beginnings of the names of such queues that the queue manager creates, and that the definitions therefore lack.
const HOLDING_PREFIXES: [&str; 3] = [
    "SYSTEM.CLUSTER.TRANSMIT.",
    "SYSTEM.FALLBACK.DEAD.LETTERS",
    "SYSTEM.REMOVED.MESSAGES",
];

#[derive(Debug, Default)]
struct Links {
    names: Vec<ObjectName>,
    /// It holds the messages of queues or topics that its name and the definitions do not tell.
    holds_any: bool,
}

impl Links {
    fn of(objects: &QueueManager, (object, name): &ObjectName) -> Self {
        let mut links = Self::default();
        let Ok(queue) = QueueName::new(name) else {
            return links;
        };
        if *object == AuthorityObject::Queue {
            links.add_target(objects, &queue);
            links.add_sources(objects, &queue);
        } else if *object == AuthorityObject::RemoteQueueManager
            && let Ok(alias) = QueueManagerName::new(name)
        {
            links.add_queue_manager(objects, objects.real_name(Some(&alias)));
        }
        links.names.retain(|it| (it.0, &it.1) != (*object, name));
        links
    }

    fn add_queue(&mut self, name: &str) {
        self.names.push((AuthorityObject::Queue, name.to_owned()));
    }

    fn add_queue_manager(&mut self, objects: &QueueManager, name: &QueueManagerName) {
        if !objects.answers_to(name) && !objects.is_uniform_peer(name) {
            let object = AuthorityObject::RemoteQueueManager;
            self.names.push((object, name.to_string()));
        }
    }

    /// The receiver judges the queue to which a remote queue leads on another queue manager.
    fn add_target(&mut self, objects: &QueueManager, queue: &QueueName) {
        let (target, queue_manager) = match objects.queues.get(queue) {
            Some(Queue::Alias(it)) if it.target_type != TargetType::Topic => (&it.target, None),
            Some(Queue::Remote(it)) => (&it.remote_name, it.remote_queue_manager.as_ref()),
            Some(Queue::Alias(_) | Queue::Local(_) | Queue::Model(_)) | None => return,
        };
        let real = objects.real_name(queue_manager);
        if *real != objects.attributes.name && !objects.is_uniform_peer(real) {
            for name in BTreeSet::from_iter(queue_manager.into_iter().chain([real])) {
                self.add_queue_manager(objects, name);
            }
        } else if let Some(target) = target {
            self.add_queue(target.as_str());
        }
    }

    fn add_sources(&mut self, objects: &QueueManager, queue: &QueueName) {
        let backout_sources = objects.backout_sources(queue);
        let current = objects.current_name(queue);
        let name = objects.full_name(current.as_ref().unwrap_or(queue));
        let by_policy = objects.sources_by_policy(name.as_str());
        let poison = name.poison_origin();
        let sources = backout_sources.iter().map(QueueName::as_str);
        let sources = sources.chain(by_policy.iter().flatten().copied());
        let sources = Vec::from_iter(sources.chain(poison));
        let usage = match objects.queues.get(queue) {
            Some(Queue::Local(local)) => local.usage,
            Some(Queue::Alias(_) | Queue::Remote(_) | Queue::Model(_)) | None => Usage::Normal,
        };
        let policies = objects.redelivery.values();
        let shared = policies.flat_map(|it| it.dead_letter_name.iter().chain(&it.expiry_name));
        let mut shared = shared.chain([&objects.attributes.dead_letter_queue_name]);
        self.holds_any = usage == Usage::Transmission
            || usage != Usage::Normal && sources.is_empty()
            || by_policy.contains(&None)
            || shared.any(|it| it.as_ref() == Some(queue))
            || (HOLDING_PREFIXES.iter()).any(|it| name.as_str().starts_with(it));
        sources.into_iter().for_each(|it| self.add_queue(it));
    }
}

/// Whether links can narrow what a pattern grants on a queue.
#[must_use]
pub fn is_linked(objects: &QueueManager, queue: &str) -> bool {
    let links = Links::of(objects, &(AuthorityObject::Queue, queue.to_owned()));
    links.holds_any || !links.names.is_empty()
}

fn is_everything(profile: &AuthorityProfile) -> bool {
    profile.as_str() == "**"
}

/// Whether the deciding records of one user or group are patterns that match this name too.
fn all_match(records: &[Grant<'_>], name: &str) -> bool {
    records.iter().all(|Grant { profile, .. }| {
        profile.is_generic() && (profile.covers(name) || profile.covers(&QueueName::mq_form(name)))
    })
}

/// One question about a user's authorities, with the linked names that it leads to.
pub(crate) struct Evaluation<'a> {
    objects: &'a QueueManager,
    /// The user and its groups.
    entities: Vec<Entity>,
    /// The names that are being evaluated. A link back to one of them restricts nothing further.
    path: Vec<ObjectName>,
    /// The answers for linked names. `None` restricts nothing.
    known: BTreeMap<ObjectName, Option<BTreeSet<Authority>>>,
    /// Why the first name lost authorities.
    reasons: BTreeSet<String>,
}

impl<'a> Evaluation<'a> {
    pub(crate) fn new(objects: &'a QueueManager, user: &User) -> Self {
        Self {
            objects,
            entities: entities(user),
            path: Vec::new(),
            known: BTreeMap::new(),
            reasons: BTreeSet::new(),
        }
    }

    /// Everything that the records allow with an object. It also leads to the queues `closed`, which the user may not use.
    pub(crate) fn rights(
        &mut self,
        name: &ObjectName,
        closed: &[&QueueName],
    ) -> BTreeSet<Authority> {
        let all = deciding(self.objects, &self.entities, name.0, &name.1);
        let links = if all.iter().any(|it| it.profile.is_generic()) {
            Links::of(self.objects, name)
        } else {
            Links::default()
        };
        self.path.push(name.clone());
        let mut sum = BTreeSet::new();
        for records in all.chunk_by(|a, b| a.entity == b.entity) {
            if !closed.iter().any(|it| all_match(records, it.as_str())) {
                sum.extend(self.allowed(name, records, &links));
            }
        }
        self.path.pop();
        sum
    }

    fn allowed(
        &mut self,
        name: &ObjectName,
        records: &[Grant<'_>],
        links: &Links,
    ) -> BTreeSet<Authority> {
        let mut allowed = allowed_by(records, name);
        if links.holds_any && records.iter().all(|it| is_everything(it.profile)) {
            self.note(records, &allowed, || {
                "it holds the messages of other queues".to_owned()
            });
            return BTreeSet::new();
        }
        for link in &links.names {
            if !allowed.is_empty()
                && all_match(records, &link.1)
                && let Some(mut there) = self.linked(link)
            {
                if link.0 == AuthorityObject::RemoteQueueManager {
                    // Its records decide only about puts.
                    there.extend(allowed.iter().filter(|it| **it != Authority::Put));
                }
                self.note(
                    records,
                    &allowed.difference(&there).copied().collect(),
                    || {
                        let (kind, name) = (link.0.type_word(), &link.1);
                        format!("it is linked to {kind} '{name}', where the user lacks that")
                    },
                );
                allowed.retain(|it| there.contains(it));
            }
        }
        allowed
    }

    fn linked(&mut self, name: &ObjectName) -> Option<BTreeSet<Authority>> {
        if self.path.contains(name) {
            return None;
        }
        if let Some(known) = self.known.get(name) {
            return known.clone();
        }
        // A remote queue is the usual route to a queue manager that applications may not name. So only a record for that one closes it.
        let is_open = name.0 == AuthorityObject::RemoteQueueManager
            && (deciding(self.objects, &self.entities, name.0, &name.1).iter())
                .all(|it| is_everything(it.profile));
        let found = if is_open {
            None
        } else if self.path.len() >= DEPTH_MAX {
            Some(BTreeSet::new())
        } else {
            Some(self.rights(name, &[]))
        };
        self.known.insert(name.clone(), found.clone());
        found
    }

    fn note(
        &mut self,
        records: &[Grant<'_>],
        lost: &BTreeSet<Authority>,
        why: impl FnOnce() -> String,
    ) {
        if let ([(_, name)], Some(record)) = (&self.path[..], records.first())
            && !lost.is_empty()
            && self.reasons.len() < DEPTH_MAX
        {
            self.reasons.insert(format!(
                "PROFILE({}) grants no {} on '{name}', because {}; a record with PROFILE('{name}') would",
                record.profile.as_str(),
                words(lost),
                why()
            ));
        }
    }
}

/// Why patterns that match an object grant the user less than they list.
#[must_use]
pub fn withheld_by_links(
    objects: &QueueManager,
    user: &User,
    object: AuthorityObject,
    name: &str,
) -> BTreeSet<String> {
    let mut evaluation = Evaluation::new(objects, user);
    evaluation.rights(&(object, name.to_owned()), &[]);
    evaluation.reasons
}
