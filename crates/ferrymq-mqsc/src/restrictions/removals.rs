//! Finds the commands of a script that would open an undeleted object, by removing the records that protect it.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_authority::{blocks_partners_of, entity_rights};
use ferrymq_objects::{
    Action, AuthorityChange, AuthorityObject, ChannelRule, Entity, QueueManager, RuleChange,
};
use ferrymq_types::{ChannelName, Glob, QueueName};

use crate::admission::Admission;
use crate::interim_access::reads;
use crate::{Rehearsal, Restrictions};

/// A command and its position.
type Step = (usize, Action);

/// The result of removing records.
#[derive(PartialEq)]
enum Effect {
    Harmless,
    Opens,
    /// It opens, but must run because it also revokes reading.
    Mixed,
}

pub(super) fn of_authorities(
    script: &Restrictions,
    kind: AuthorityObject,
    name: &str,
) -> Vec<usize> {
    let adapted = QueueName::mq_form(name);
    let mut by_entity: BTreeMap<&Entity, Vec<&Step>> = BTreeMap::new();
    for step in script.actions() {
        if let Action::ChangeAuthorities {
            profile, entities, ..
        } = &step.1
            && (profile.covers(name) || profile.covers(&adapted))
        {
            for entity in entities {
                by_entity.entry(entity).or_default().push(step);
            }
        }
    }
    let found = by_entity.into_iter().flat_map(|(entity, steps)| {
        opening(script.before(), &steps, |states| {
            let [kept, removed] = states.map(|it| entity_rights(it, entity, kind, name).1);
            if removed.is_subset(&kept) {
                Effect::Harmless
            } else if kept.difference(&removed).any(|it| reads(*it)) {
                Effect::Mixed
            } else {
                Effect::Opens
            }
        })
    });
    found.collect()
}

pub(super) fn of_channel_rules(script: &Restrictions, channel: &str) -> Vec<usize> {
    let applies = |profile: &str| Glob::Asterisk.matches(profile, channel);
    let steps = Vec::from_iter(script.actions().iter().filter(|(_, it)| {
        matches!(it, Action::SetChannelRule { profile, .. } if applies(profile))
            || matches!(it, Action::Define { kind, name, .. } if kind.is_channel() && name == channel)
    }));
    opening(script.before(), &steps, |[kept, removed]| {
        let is_replaced_or_blocked = |rule: &ChannelRule| {
            let mut remaining = removed
                .channel_rules
                .get(&rule.profile)
                .into_iter()
                .flatten();
            remaining.any(|it| it.is_same(rule)) || blocks_partners_of(removed, channel, rule)
        };
        let mut mappings = kept
            .channel_rules
            .values()
            .flatten()
            .filter(|it| it.rule_type.is_map() && !it.warn && applies(&it.profile));
        let [old, new] =
            [kept, removed].map(|it| Admission::of(it, &ChannelName::new(channel).ok()?));
        let is_harmless = old.zip(new).is_none_or(|(old, new)| {
            !new.takes_calls() || (new.has_limits_of(&old) && mappings.all(is_replaced_or_blocked))
        });
        if is_harmless {
            Effect::Harmless
        } else {
            Effect::Opens
        }
    })
}

/// `effect` compares the final states without and with some removals.
fn opening(
    before: &Rehearsal,
    steps: &[&Step],
    effect: impl Fn([&QueueManager; 2]) -> Effect,
) -> Vec<usize> {
    let removals = BTreeSet::from_iter(steps.iter().filter(|it| removes(&it.1)).map(|it| it.0));
    let without = |omitted: &BTreeSet<usize>| {
        let mut state = before.clone();
        for (_, action) in steps.iter().filter(|it| !omitted.contains(&it.0)) {
            drop(state.apply(action.clone()));
        }
        state
    };
    let compare = |omitted: [&BTreeSet<usize>; 2]| {
        effect(
            omitted
                .map(without)
                .each_ref()
                .map(Rehearsal::queue_manager),
        )
    };
    // One removal may close what another opens.
    if removals.is_empty() || compare([&removals, &BTreeSet::new()]) == Effect::Harmless {
        return Vec::new();
    }
    let mut withheld = removals.clone();
    for position in removals {
        let mut fewer = withheld.clone();
        fewer.remove(&position);
        if compare([&withheld, &fewer]) != Effect::Opens {
            withheld = fewer;
        }
    }
    Vec::from_iter(withheld)
}

/// Whether it removes authority or CHLAUTH records.
pub(crate) const fn removes(action: &Action) -> bool {
    matches!(
        action,
        Action::ChangeAuthorities {
            change: AuthorityChange::Delete,
            ..
        } | Action::SetChannelRule {
            change: RuleChange::Remove | RuleChange::RemoveAll,
            ..
        }
    )
}
