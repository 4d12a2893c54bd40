//! The grants that all applications have.

use ferrymq_authority::{EVERYBODY, entity_rights, records_decide};
use ferrymq_objects::{AuthorityObject, BASE_TOPIC, Entity, QueueManager, quote};

use crate::access_text::{access_words, describe, set_record};

/// The group of all users, and the one that the channels of `ferrymq init` demand of an application's certificate.
fn common_groups() -> [Entity; 2] {
    [EVERYBODY, "Applications"].map(|name| Entity::Group(name.to_owned()))
}

/// Each record of those groups that reaches messages, if records are enforced.
#[must_use]
pub fn common_grants(objects: &QueueManager) -> Vec<String> {
    let mut found = Vec::new();
    for group in common_groups().iter().filter(|_| records_decide(objects)) {
        found.extend(objects.authorities.iter().filter_map(|(profile, records)| {
            let (access, kind) = (access_words(records.get(group)?)?, profile.object());
            let (kind, name) = (kind.type_word(), quote(profile.as_str()));
            Some(format!("{} has {access} on {kind} {name}", describe(group)))
        }));
    }
    found
}

/// Why all applications could use the queues or the topic of a team with this prefix, each with the remedy.
#[must_use]
pub fn obstacles_to_teams(objects: &QueueManager, prefix: &str) -> Vec<String> {
    if !records_decide(objects) {
        let text = "authority records are not enforced; give the applications their records, and run ALTER QMGR AUTHREC(ENABLED)";
        return vec![text.to_owned()];
    }
    // No exact profile has these names, so one queue that the team shares is no obstacle.
    let queues = ["", "DLQ.", "EXP."].map(|it| (AuthorityObject::Queue, format!("{it}{prefix}.%")));
    let topic = (AuthorityObject::Topic, BASE_TOPIC.to_owned());
    let mut found = Vec::new();
    for group in &common_groups() {
        for (kind, name) in queues.iter().chain([&topic]) {
            let (profiles, allowed) = entity_rights(objects, group, *kind, name);
            if let Some((profile, access)) = profiles.first().zip(access_words(&allowed)) {
                let (name, record) = (
                    profile.as_str(),
                    set_record(profile, profile.as_str(), group),
                );
                found.push(format!(
                    "all applications have {access} on {}; revoke that with {record} AUTHRMV(ALL)",
                    quote(name)
                ));
            }
        }
    }
    found.dedup();
    found
}
