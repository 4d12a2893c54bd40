//! Orders a plan so that each command is valid after the earlier ones.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_authority::entity_rights;
use ferrymq_mqsc::Subject;
use ferrymq_objects::{AttributeValue, AuthorityObject, AuthorityProfile, Entity, QueueManager};

use super::Change;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    /// First, so that the other members keep their definitions.
    LeaveUniformCluster,
    /// A removed object frees its name, and a removed CHLAUTH record may contradict a new one.
    Remove,
    Set,
    /// A queue for failed messages cannot be deleted while a policy names it.
    RemoveQueuesOfFailures,
}

impl Stage {
    pub(super) fn of(change: &Change) -> Self {
        match change {
            Change::Remove(old) => {
                match old.attributes.get("USAGE").and_then(AttributeValue::as_str) {
                    Some("DLQ" | "EXPIRY") => Self::RemoveQueuesOfFailures,
                    _ => Self::Remove,
                }
            }
            Change::Alter { .. } if change.leaves_uniform_cluster() => Self::LeaveUniformCluster,
            Change::Add(_) | Change::Alter { .. } => Self::Set,
        }
    }
}

const fn record(change: &Change) -> Option<(&AuthorityProfile, &Entity)> {
    match &change.definition().subject {
        Subject::Authority { profile, entity } => Some((profile, entity)),
        Subject::QueueManager | Subject::Object { .. } | Subject::ChannelRule { .. } => None,
    }
}

/// The indexes of the `changes` that remove an authority record without which a user or group would gain authority on one of the queues
/// `kept`. A plan must leave these out if it cannot delete those queues.
#[must_use]
pub fn protecting_records(
    before: &QueueManager,
    changes: &[Change],
    kept: &[&str],
) -> BTreeSet<usize> {
    let (mut after, mut removed) = (before.clone(), BTreeMap::new());
    for (index, change) in changes.iter().enumerate() {
        let Some((profile, entity)) = record(change) else {
            continue;
        };
        let mut records = after.authorities.get(profile).cloned().unwrap_or_default();
        if let Change::Remove(_) = change {
            records.remove(entity);
            removed.insert((profile, entity), index);
        } else {
            records.insert(entity.clone(), change.definition().authorities.clone());
        }
        after.authorities.insert(profile.clone(), records);
    }
    let entities: BTreeSet<&Entity> = removed.keys().map(|(_, entity)| *entity).collect();
    let mut found = BTreeSet::new();
    for queue in kept {
        for entity in &entities {
            let (profiles, old) = entity_rights(before, entity, AuthorityObject::Queue, queue);
            if !entity_rights(&after, entity, AuthorityObject::Queue, queue)
                .1
                .is_subset(&old)
            {
                let of_profile = |profile| removed.get(&(profile, *entity)).copied();
                found.extend(profiles.into_iter().filter_map(of_profile));
            }
        }
    }
    found
}
