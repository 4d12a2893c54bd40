//! Orders a plan so that each command is valid after the earlier ones. A cluster whose upgrade is not confirmed may run them one by one, so
//! the order must also keep the security if that run stops early.
//!
//! The most specific record decides. So records are set from the most specific to the least, and then removed from the least specific
//! to the most: at each step, the record that decides for an object is the one that decided before, or the one that decides afterwards.
//! Queues and channels appear only after the records that protect them, and are deleted before those.
//!
//! New CHLAUTH records of one profile keep their order, because exports show it and release 0.2.0 breaks ties by it.
//! No order is safe for every plan, so this one runs only with `--allow-partial`, where [`crate::stepwise_order`] finds none.

use core::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use ferrymq_authority::{compare_channel_profiles, compare_profiles, compare_rules, entity_rights};
use ferrymq_objects::{
    AttributeValue, AuthorityObject, AuthorityProfile, ChannelRule, Entity, KeptKind, ObjectKind,
    QueueManager,
};

use crate::export::Subject;
use crate::plan::Change;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    /// First, so that the other members keep their definitions.
    LeaveUniformCluster,
    RemoveObjects,
    QueueManager,
    SetPolicies,
    SetRules,
    SetAuthorities,
    RemoveAuthorities,
    SetObjects,
    /// They cannot be deleted while a policy names them for another queue. No new object has such a name: a script that gives it to
    /// another kind of queue is refused.
    RemoveQueuesOfFailures,
    AlterChannels,
    RemoveRules,
    AddChannels,
}

struct Placed {
    stage: Stage,
    rule: Option<ChannelRule>,
    change: Change,
}

impl Placed {
    fn new(change: Change) -> Self {
        let definition = change.definition();
        let removes = matches!(change, Change::Remove(_));
        let usage = definition.attributes.get("USAGE");
        let mut rule = None;
        let stage = match &definition.subject {
            Subject::QueueManager if change.leaves_uniform_cluster() => Stage::LeaveUniformCluster,
            Subject::QueueManager => Stage::QueueManager,
            Subject::Authority { .. } if removes => Stage::RemoveAuthorities,
            Subject::Authority { .. } => Stage::SetAuthorities,
            Subject::ChannelRule {
                profile, rule_type, ..
            } => {
                rule = ChannelRule::from_command(profile, *rule_type, &definition.attributes).ok();
                if removes {
                    Stage::RemoveRules
                } else {
                    Stage::SetRules
                }
            }
            Subject::Object { .. } if removes => match usage.and_then(AttributeValue::as_str) {
                Some("DLQ" | "EXPIRY") => Stage::RemoveQueuesOfFailures,
                _ => Stage::RemoveObjects,
            },
            Subject::Object { kind, .. } if *kind == ObjectKind::Kept(KeptKind::Policy) => {
                Stage::SetPolicies
            }
            Subject::Object { kind, .. } if !kind.is_channel() => Stage::SetObjects,
            Subject::Object { .. } if matches!(change, Change::Add(_)) => Stage::AddChannels,
            Subject::Object { .. } => Stage::AlterChannels,
        };
        Self {
            stage,
            rule,
            change,
        }
    }

    const fn removes(&self) -> bool {
        matches!(self.change, Change::Remove(_))
    }

    /// Of two changes in one stage. `Greater` is the more specific record.
    fn specificity(&self, other: &Self) -> Ordering {
        match (&self.rule, &other.rule) {
            (Some(one), Some(other)) if self.stage == Stage::SetRules => {
                compare_channel_profiles(&one.profile, &other.profile)
            }
            (Some(one), Some(other)) => compare_rules(one, other),
            (None, None) => match (record(&self.change), record(&other.change)) {
                (Some((one, _)), Some((other, _))) => compare_profiles(one, other),
                _ => Ordering::Equal,
            },
            (one, other) => one.is_some().cmp(&other.is_some()),
        }
    }
}

const fn record(change: &Change) -> Option<(&AuthorityProfile, &Entity)> {
    match &change.definition().subject {
        Subject::Authority { profile, entity } => Some((profile, entity)),
        Subject::QueueManager | Subject::Object { .. } | Subject::ChannelRule { .. } => None,
    }
}

/// Objects keep their order within a stage.
pub(crate) fn ordered(before: &QueueManager, changes: Vec<Change>) -> Vec<Change> {
    let mut all: Vec<Placed> = changes.into_iter().map(Placed::new).collect();
    // A CHLAUTH record is refused while an equally specific one contradicts it, so that one goes just before.
    let is_refused = |change: &Change| {
        let statements = change.statements();
        statements
            .iter()
            .any(|it| it.check_against(before).is_err())
    };
    let contested = all
        .iter()
        .filter(|it| it.stage == Stage::SetRules && is_refused(&it.change));
    let contested: Vec<ChannelRule> = contested.filter_map(|it| it.rule.clone()).collect();
    for placed in all.iter_mut().filter(|it| it.stage == Stage::RemoveRules) {
        if let Some(rule) = &placed.rule
            && contested.iter().any(|it| compare_rules(it, rule).is_eq())
        {
            placed.stage = Stage::SetRules;
        }
    }
    all.sort_by(|one, other| {
        one.stage.cmp(&other.stage).then_with(|| {
            let order = one.specificity(other);
            if matches!(one.stage, Stage::RemoveAuthorities | Stage::RemoveRules) {
                order
            } else {
                order.reverse().then(other.removes().cmp(&one.removes()))
            }
        })
    });
    all.into_iter().map(|it| it.change).collect()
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
