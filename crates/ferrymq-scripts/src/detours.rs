//! Definitions that lead to a queue manager which an `RQMNAME` record closes. That record is checked only if a put names the
//! queue manager, so a remote queue, an alias or a subscription bypasses it.

use std::collections::BTreeSet;

use ferrymq_authority::{entity_rights, records_decide};
use ferrymq_objects::{
    Action, Authority, AuthorityObject, AuthorityProfile, BASE_TOPIC, Entity, KeptKind, KeptObject,
    ObjectKind, Queue, QueueManager, Target, quote,
};
use ferrymq_types::{QueueManagerName, QueueName};

use crate::access_text::{describe, set_record};

/// A warning, with its remedy, for each user or group to which a broad record opens such a definition.
pub(crate) fn detours(objects: &QueueManager) -> Vec<String> {
    search(objects, None)
}

/// Those of [`detours`] that concern an applied `action`.
pub(crate) fn detours_of(objects: &QueueManager, action: &Action) -> Vec<String> {
    if let Action::ChangeAuthorities { profile, .. } = action {
        if profile.object() == AuthorityObject::RemoteQueueManager {
            return search(objects, Some(profile));
        }
        if profile.object() != AuthorityObject::Queue || !profile.is_generic() {
            return Vec::new();
        }
        let queues = objects.queues.iter();
        let covered = queues.filter(|(name, _)| profile.covers(name.as_str()));
        return Vec::from_iter(covered.flat_map(|(_, it)| through_queue(objects, it, None)));
    }
    let (Action::Define { kind, name, .. } | Action::Alter { kind, name, .. }) = action else {
        return Vec::new();
    };
    if *kind == ObjectKind::Kept(KeptKind::Subscription) {
        let found = KeptObject::subscriptions(objects).find(|it| it.name.as_str() == name);
        return found.map_or_else(Vec::new, |it| through_subscription(objects, it, None));
    }
    let name = QueueName::new(name).ok().filter(|_| kind.is_queue());
    let found = name.and_then(|name| objects.queues.get(&name));
    found.map_or_else(Vec::new, |it| through_queue(objects, it, None))
}

/// Limits a search to the queue managers that a profile covers.
type Only<'a> = Option<&'a AuthorityProfile>;

fn search(objects: &QueueManager, only: Only<'_>) -> Vec<String> {
    if !records_decide(objects) {
        return Vec::new();
    }
    let queues = objects.queues.values();
    let of_queues = queues.flat_map(|it| through_queue(objects, it, only));
    let subscriptions = KeptObject::subscriptions(objects);
    let of_subscriptions = subscriptions.flat_map(|it| through_subscription(objects, it, only));
    of_queues.chain(of_subscriptions).collect()
}

fn through_queue(objects: &QueueManager, queue: &Queue, only: Only<'_>) -> Vec<String> {
    let name = &queue.base().name;
    let (object, named) = match queue {
        Queue::Remote(alias) if alias.remote_name.is_none() => (
            AuthorityObject::RemoteQueueManager,
            QueueManagerName::new(name.as_str()).ok(),
        ),
        Queue::Remote(_) | Queue::Alias(_) => (AuthorityObject::Queue, None),
        Queue::Local(_) | Queue::Model(_) => return Vec::new(),
    };
    let targets = restricted_targets(objects, name, named.as_ref(), only);
    let mut warnings = Vec::new();
    for (target, entity) in targets.iter().filter(|it| it.0.as_str() != name.as_str()) {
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
    warnings
}

fn through_subscription(
    objects: &QueueManager,
    subscription: &KeptObject,
    only: Only<'_>,
) -> Vec<String> {
    let terms = subscription.terms(objects).ok();
    let Some((queue, named)) = terms.and_then(|it| it.destination) else {
        return Vec::new();
    };
    let mut warnings = Vec::new();
    for (target, entity) in restricted_targets(objects, &queue, named.as_ref(), only) {
        // `PUB` on this object applies to every topic, whatever the records of the others.
        let (profiles, allowed) =
            entity_rights(objects, entity, AuthorityObject::Topic, BASE_TOPIC);
        if let Some(profile) = profiles.first()
            && allowed.contains(&Authority::Publish)
        {
            warnings.push(format!(
                "PROFILE({}) lets {} publish on every topic, and so send through SUB({}) to {target}, which an RQMNAME record restricts; grant it PUB on its other topics, then close it with {} AUTHRMV(PUB)",
                quote(profile.as_str()),
                describe(entity),
                quote(subscription.name.as_str()),
                set_record(profile, profile.as_str(), entity)
            ));
        }
    }
    warnings
}

/// The other queue managers to which a put leads, each with the users and groups that must not reach it.
fn restricted_targets<'a>(
    objects: &'a QueueManager,
    queue: &QueueName,
    named: Option<&QueueManagerName>,
    only: Only<'_>,
) -> Vec<(QueueManagerName, &'a Entity)> {
    let own = objects.queues.get(queue).filter(|_| named.is_none());
    // Without a queue manager's name, a definition that is shared in a cluster resolves to its instances.
    let named = named.or(own.map(|_| &objects.attributes.name));
    let target = objects.resolve_for_output(queue, named).map(|it| it.target);
    let mut targets = match target {
        Ok(Target::Remote {
            remote_queue_manager,
            ..
        }) => BTreeSet::from([remote_queue_manager]),
        Ok(Target::Cluster(cluster)) => {
            let members = cluster.places.iter().map(|it| &it.member.queue_manager);
            // `RQMNAME` records do not apply to the members of a uniform cluster.
            let outsiders = members.filter(|it| !objects.is_uniform_peer(it));
            outsiders.cloned().collect()
        }
        Ok(Target::Local(_)) => BTreeSet::new(),
        // Its transmission queue may be defined later.
        Err(_) => match own {
            Some(Queue::Remote(remote)) => remote.remote_queue_manager.iter().cloned().collect(),
            _ => BTreeSet::new(),
        },
    };
    targets.retain(|it| only.is_none_or(|profile| profile.covers(it.as_str())));
    let with_entities = |target: QueueManagerName| {
        let entities = kept_out(objects, &target).into_iter();
        entities.map(move |entity| (target.clone(), entity))
    };
    targets.into_iter().flat_map(with_entities).collect()
}

/// The users and groups to which a record for `target` denies a put. If a group is among them, so are the users of receiving
/// channels, which put for its members on other queue managers.
fn kept_out<'a>(objects: &'a QueueManager, target: &QueueManagerName) -> BTreeSet<&'a Entity> {
    let records_of = |object| {
        let of_kind = objects.authorities.iter();
        of_kind.filter(move |(profile, _)| profile.object() == object)
    };
    let object = AuthorityObject::RemoteQueueManager;
    // With `**` closed, remote definitions are the intended route.
    let specific = records_of(object)
        .filter(|(profile, _)| profile.as_str() != "**" && profile.covers(target.as_str()));
    let is_denied = |entity: &&Entity| {
        let (_, allowed) = entity_rights(objects, entity, object, target.as_str());
        !allowed.contains(&Authority::Put)
    };
    let named = specific.flat_map(|(_, records)| records.keys());
    let mut denied: BTreeSet<_> = named.filter(is_denied).collect();
    if denied.iter().any(|it| matches!(it, Entity::Group(_))) {
        let own = records_of(AuthorityObject::QueueManager).flat_map(|(_, records)| records);
        let receivers = own.filter(|(_, allowed)| allowed.contains(&Authority::SetAll));
        denied.extend(receivers.map(|(entity, _)| entity));
    }
    denied
}
