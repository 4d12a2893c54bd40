//! Tells an operator which access an earlier release gave, and this one refuses.

use std::collections::BTreeSet;

use ferrymq_authority::{User, entity_rights, is_linked, records_decide, rights};
use ferrymq_objects::{AuthorityObject, ExpiryAction, QueueManager, Usage, quote};

use crate::access_text::{describe, set_record, words};
use crate::short_matches::{ShortMatch, short_matches};

impl ShortMatch<'_> {
    fn restriction(&self) -> Option<String> {
        let lost = words(self.wider.difference(self.own))?;
        let kept = words(self.wider.intersection(self.own));
        let (profile, name) = (quote(self.profile.as_str()), &self.name);
        let command = set_record(self.profile, name, self.entity);
        Some(format!(
            "unlike in earlier releases, PROFILE({profile}) takes {lost} on {name} from {}; accept that with {command} AUTHADD({}), or restore the access with {command} AUTHADD({})",
            describe(self.entity),
            kept.as_deref().unwrap_or("NONE"),
            words(&self.wider)?,
        ))
    }
}

/// The authorities that release 0.2.0 gave and this one refuses, with both remedies. `others` are queues that the definitions lack.
#[must_use]
pub fn lost_access(objects: &QueueManager, others: &[String]) -> Vec<String> {
    let others = others.iter().cloned().chain(policy_targets(objects));
    let all = short_matches(objects, &others.collect()).into_iter();
    all.filter_map(|it| it.restriction()).collect()
}

/// The authorities that patterns gave on aliases, remote queues, transmission queues and queues of failed messages up to release 0.3.0,
/// each with the command that restores them.
#[must_use]
pub fn narrowed_grants(objects: &QueueManager) -> Vec<String> {
    let kind = AuthorityObject::Queue;
    let patterns = objects.authorities.iter();
    let patterns = patterns.filter(|(profile, _)| profile.object() == kind && profile.is_generic());
    let entities = BTreeSet::from_iter(patterns.flat_map(|(_, records)| records.keys()));
    let defined = objects.queues.values().map(|it| it.base().name.to_string());
    let mut queues = BTreeSet::from_iter(defined.chain(policy_targets(objects)));
    queues.retain(|it| records_decide(objects) && is_linked(objects, it));
    let narrowed = |name: &String, entity| {
        let (profiles, listed) = entity_rights(objects, entity, kind, name);
        let lost = words(listed.difference(&rights(objects, &User::of(entity), kind, name)))?;
        let profile = profiles.first()?;
        Some(format!(
            "PROFILE({}) no longer gives {} {lost} on {name}; to keep that, run {} AUTHADD({})",
            quote(profile.as_str()),
            describe(entity),
            set_record(profile, name, entity),
            words(&listed)?
        ))
    };
    let of_queue = |name| entities.iter().filter_map(move |it| narrowed(name, it));
    queues.iter().flat_map(of_queue).collect()
}

/// The queues that redelivery policies create when they are first needed.
fn policy_targets(objects: &QueueManager) -> impl Iterator<Item = String> {
    let names = objects.queues.keys().map(|it| it.as_str());
    let names = names.filter(|it| !it.starts_with("SYSTEM."));
    let policies = names.filter_map(|it| objects.redelivery_for(it, Usage::Normal));
    let own = policies.flat_map(|it| {
        let expiry = (it.expiry_action == ExpiryAction::ExpiryQueue).then_some(it.expiry_queue);
        it.dead_letter_queue.into_iter().chain(expiry)
    });
    // A policy may match only dynamic queues or subscriptions.
    let policies = objects.redelivery.values();
    let shared = policies.flat_map(|it| it.dead_letter_name.iter().chain(&it.expiry_name));
    own.chain(shared.flatten().map(ToString::to_string))
}
