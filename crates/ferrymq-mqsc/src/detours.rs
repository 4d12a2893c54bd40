//! Definitions that lead to a queue manager which an `RQMNAME` record closes. That record is checked only if a put names the
//! queue manager, so a remote queue, an alias or a subscription bypasses it.

use std::collections::BTreeSet;

use ferrymq_authority::{entity_rights, records_decide};
use ferrymq_objects::{
    Authority, AuthorityObject, Entity, KeptObject, Queue, QueueManager, Target, quote,
};
use ferrymq_types::{QueueManagerName, QueueName};

use crate::access_text::{describe, set_record};

/// `PUB` on this object applies to every topic, whatever the records of the others.
const ROOT_TOPIC: &str = "SYSTEM.BASE.TOPIC";

/// A warning, with its remedy, for each user or group to which a broad record opens such a definition.
/// `only` limits the search to the definitions of that name.
pub(crate) fn detours(objects: &QueueManager, only: Option<&str>) -> Vec<String> {
    let closed = closed_queue_managers(objects);
    if closed.is_empty() || !records_decide(objects) {
        return Vec::new();
    }
    let closed_target = |queue: &QueueName, named: Option<&QueueManagerName>| {
        let Target::Remote {
            remote_queue_manager,
            ..
        } = objects.resolve_for_output(queue, named).ok()?.target
        else {
            return None;
        };
        closed.get(remote_queue_manager.as_str()).copied()
    };
    let records = objects.authorities.values();
    let entities: BTreeSet<&Entity> = records.flat_map(|it| it.keys()).collect();
    let is_searched = |name: &str| only.is_none_or(|only| only == name);
    let mut warnings = Vec::new();

    let queues = objects.queues.iter();
    for (name, queue) in queues.filter(|(name, _)| is_searched(name.as_str())) {
        let (object, target) = match queue {
            Queue::Remote(alias) if alias.remote_name.is_none() => {
                let named = QueueManagerName::new(name.as_str()).ok();
                let target = closed_target(name, named.as_ref());
                (AuthorityObject::RemoteQueueManager, target)
            }
            Queue::Remote(_) | Queue::Alias(_) => {
                (AuthorityObject::Queue, closed_target(name, None))
            }
            Queue::Local(_) | Queue::Model(_) => continue,
        };
        let Some(target) = target.filter(|it| *it != name.as_str()) else {
            continue;
        };
        for entity in &entities {
            let (profiles, allowed) = entity_rights(objects, entity, object, name.as_str());
            if let Some(profile) = profiles.first()
                && profiles.iter().all(|it| it.is_generic())
                && allowed.contains(&Authority::Put)
            {
                warnings.push(format!(
                    "PROFILE({}) lets {} send through {name} to {target}, which an RQMNAME record restricts; close it with {} AUTHADD(NONE)",
                    quote(profile.as_str()),
                    describe(entity),
                    set_record(profile, name.as_str(), entity)
                ));
            }
        }
    }

    let subscriptions = KeptObject::subscriptions(objects);
    for subscription in subscriptions.filter(|it| is_searched(it.name.as_str())) {
        let destination = subscription
            .terms(objects)
            .ok()
            .and_then(|it| it.destination);
        let Some(target) = destination.and_then(|(queue, at)| closed_target(&queue, at.as_ref()))
        else {
            continue;
        };
        for entity in &entities {
            let (profiles, allowed) =
                entity_rights(objects, entity, AuthorityObject::Topic, ROOT_TOPIC);
            if let Some(profile) = profiles.first()
                && allowed.contains(&Authority::Publish)
            {
                warnings.push(format!(
                    "PROFILE({}) lets {} publish on every topic, and so send through SUB({}) to {target}, which an RQMNAME record restricts; grant PUB on the topics that it needs, then close it with {} AUTHRMV(PUB)",
                    quote(profile.as_str()),
                    describe(entity),
                    quote(subscription.name.as_str()),
                    set_record(profile, profile.as_str(), entity)
                ));
            }
        }
    }
    warnings
}

/// The queue managers to which an exact record denies some user or group a put.
fn closed_queue_managers(objects: &QueueManager) -> BTreeSet<&str> {
    let closing = objects.authorities.iter().filter(|(profile, records)| {
        profile.object() == AuthorityObject::RemoteQueueManager
            && !profile.is_generic()
            && records.values().any(|it| !it.contains(&Authority::Put))
    });
    closing.map(|(profile, _)| profile.as_str()).collect()
}
