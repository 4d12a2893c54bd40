//! Warnings where `PAY.**` decides for `PAY`. It restricts that object, and does not open it, unlike in IBM MQ.

use std::collections::BTreeSet;

use ferrymq_authority::{entity_rights, records_decide};
use ferrymq_objects::{
    Authority, AuthorityObject, AuthorityProfile, Entity, KeptKind, QueueManager, quote,
};
use ferrymq_types::QueueName;

use crate::access_text::{access_words, describe};
use crate::routes::leads_to_queue_manager;

/// A record that decides for an object but cannot open it.
pub(crate) struct ShortMatch<'a> {
    pub(crate) profile: &'a AuthorityProfile,
    pub(crate) entity: &'a Entity,
    pub(crate) name: String,
    pub(crate) own: &'a BTreeSet<Authority>,
    /// What the user or group would have without it.
    pub(crate) wider: BTreeSet<Authority>,
}

impl ShortMatch<'_> {
    fn withheld_grant(&self) -> Option<String> {
        let lacking = access_words(self.own.difference(&self.wider))?;
        Some(format!(
            "unlike in IBM MQ, PROFILE({}) does not give {} {lacking} on {}; if that access is needed, give it a record with PROFILE({})",
            quote(self.profile.as_str()),
            describe(self.entity),
            self.name,
            quote(&self.name)
        ))
    }
}

/// The access to messages that IBM MQ would give, and FerryMQ refuses.
pub(crate) fn withheld_grants(objects: &QueueManager) -> Vec<String> {
    let all = short_matches(objects, &BTreeSet::new()).into_iter();
    all.filter_map(|it| it.withheld_grant()).collect()
}

/// The grants that IBM MQ would apply and FerryMQ does not, `after` a script and not `before` it.
#[must_use]
pub fn newly_withheld(before: &QueueManager, after: &QueueManager) -> Vec<String> {
    let (known, mut new) = (
        BTreeSet::from_iter(withheld_grants(before)),
        withheld_grants(after),
    );
    new.retain(|it| !known.contains(it));
    abridged(new)
}

pub(crate) fn short_matches<'a>(
    objects: &'a QueueManager,
    others: &BTreeSet<String>,
) -> Vec<ShortMatch<'a>> {
    let mut found = Vec::new();
    if !records_decide(objects) {
        return found;
    }
    for (profile, records) in &objects.authorities {
        for name in shorter_names(objects, others, profile) {
            for (entity, own) in records.iter() {
                let (mut profiles, _) = entity_rights(objects, entity, profile.object(), &name);
                if profiles.is_empty() || profiles.contains(&profile) {
                    profiles.retain(|it| *it != profile);
                    let rest = profiles
                        .iter()
                        .filter_map(|it| objects.authorities.get(*it)?.get(entity));
                    let wider = rest.cloned().reduce(|one, other| &one & &other);
                    found.push(ShortMatch {
                        profile,
                        entity,
                        name: name.clone(),
                        own,
                        wider: wider.unwrap_or_default(),
                    });
                }
            }
        }
    }
    found
}

/// The objects that `profile` covers only without a qualifier for its `**`.
fn shorter_names(
    objects: &QueueManager,
    others: &BTreeSet<String>,
    profile: &AuthorityProfile,
) -> Vec<String> {
    let (pattern, kind) = (profile.as_str(), profile.object());
    let short = Vec::from_iter(pattern.split('.').filter(|it| *it != "**")).join(".");
    if short.is_empty() || short == pattern {
        return Vec::new();
    }
    let has_one_name = kind == AuthorityObject::Queue && pattern.matches("**").count() == 1;
    let mut found = match QueueName::new(&short).ok().filter(|_| has_one_name) {
        Some(name) => {
            let exists = objects.queues.contains_key(&name) || others.contains(&short);
            Vec::from_iter(exists.then_some(short))
        }
        None => names(objects, others, kind),
    };
    found.retain(|it| profile.covers(it) && !profile.can_open(it));
    found
}

/// The queues, the topics, or the queue managers that have a route. No other objects lead to messages.
fn names(objects: &QueueManager, others: &BTreeSet<String>, kind: AuthorityObject) -> Vec<String> {
    if kind == AuthorityObject::Topic {
        let all = objects.kept.keys();
        let topics = all.filter(|it| it.kind() == KeptKind::Topic);
        return topics.map(|it| it.as_str().to_owned()).collect();
    }
    let is_queue = kind == AuthorityObject::Queue;
    let queues = objects.queues.values().filter(|it| {
        is_queue || (kind == AuthorityObject::RemoteQueueManager && leads_to_queue_manager(it))
    });
    let defined = queues.map(|it| it.base().name.to_string());
    let others = others.iter().filter(|_| is_queue).cloned();
    Vec::from_iter(BTreeSet::from_iter(defined.chain(others)))
}

fn abridged(mut warnings: Vec<String>) -> Vec<String> {
    const SHOWN_MAX: usize = 10;
    if let more @ 1.. = warnings.len().saturating_sub(SHOWN_MAX) {
        warnings.truncate(SHOWN_MAX);
        warnings.push(format!("and {more} more; `ferrymq config check` lists all"));
    }
    warnings
}
