//! Changes authority records and channel authentication records.

use std::sync::Arc;

use crate::attribute::{Attributes, shorten};
use crate::authority_record::{
    AuthorityChange, AuthorityProblem, AuthorityProfile, AuthorityRecords, ENTITIES_OF_PROFILE_MAX,
    Entity,
};
use crate::channel_rule::{
    ChannelRule, ChannelRuleProblem, RULE_LIST_MAX, RULES_OF_PROFILE_MAX, RuleChange,
    is_channel_profile,
};
use crate::command::Applied;
use crate::error::CommandError;
use crate::queue_manager::QueueManager;

pub(super) fn set_authorities(
    queue_manager: &mut Arc<QueueManager>,
    profile: &AuthorityProfile,
    entities: &[Entity],
    change: &AuthorityChange,
) -> Result<Applied, CommandError> {
    let mut records = queue_manager.authorities.get(profile).cloned();
    change_authorities(records.get_or_insert_default(), profile, entities, change)?;
    let all = &mut Arc::make_mut(queue_manager).authorities;
    match records.filter(|r| !r.is_empty()) {
        Some(records) => all.insert(profile.clone(), records),
        None => all.remove(profile),
    };
    Ok(Applied::AuthoritiesChanged {
        profile: profile.clone(),
        deleted: *change == AuthorityChange::Delete,
    })
}

/// Changes the records of a profile.
fn change_authorities(
    records: &mut AuthorityRecords,
    profile: &AuthorityProfile,
    entities: &[Entity],
    change: &AuthorityChange,
) -> Result<(), CommandError> {
    let refused = |problem| CommandError::Authority {
        profile: profile.as_str().to_owned(),
        problem,
    };
    for entity in entities {
        match change {
            AuthorityChange::Set { add, remove } => {
                let record = records.entry(entity.clone()).or_default();
                record.retain(|a| !remove.contains(a));
                record.extend(add);
            }
            AuthorityChange::Delete => {
                if records.remove(entity).is_none() {
                    return Err(refused(AuthorityProblem::NotFound));
                }
            }
        }
    }
    if records.len() > ENTITIES_OF_PROFILE_MAX {
        return Err(refused(AuthorityProblem::TooMany));
    }
    Ok(())
}

pub(super) fn set_channel_rule(
    queue_manager: &mut Arc<QueueManager>,
    rule: ChannelRule,
    change: RuleChange,
    attributes: &Attributes,
) -> Result<Applied, CommandError> {
    let profile = rule.profile.clone();
    if !is_channel_profile(&profile) {
        return Err(CommandError::Name {
            name: shorten(&profile),
            why: "a profile is a channel name or a pattern with *, at most 20 characters"
                .to_owned(),
        });
    }
    let found = queue_manager.channel_rules.get(&profile);
    let mut rules = found.cloned().unwrap_or_default();
    let describes = attributes.get("DESCR").is_some();
    change_rules(&mut rules, rule, change, describes)?;
    let all = &mut Arc::make_mut(queue_manager).channel_rules;
    if rules.is_empty() {
        all.remove(&profile);
    } else {
        all.insert(profile.clone(), rules);
    }
    Ok(Applied::ChannelRulesSet { profile })
}

/// Changes the records of a profile as `SET CHLAUTH` asks.
fn change_rules(
    rules: &mut Vec<ChannelRule>,
    given: ChannelRule,
    change: RuleChange,
    sets_description: bool,
) -> Result<(), CommandError> {
    let profile = given.profile.clone();
    let refused = |problem| CommandError::ChannelRule { profile, problem };
    let place = rules.iter().position(|r| r.is_same(&given));
    match change {
        RuleChange::Add | RuleChange::Replace => {
            let rule = match (place.and_then(|at| rules.get(at)), change) {
                (Some(old), RuleChange::Add) if !given.rule_type.is_map() => {
                    let mut rule = old.clone();
                    add_to(&mut rule.users, given.users);
                    add_to(&mut rule.addresses, given.addresses);
                    if sets_description {
                        rule.description = given.description;
                    }
                    // New commands with another WARN are refused before they are proposed. Logged ones keep this effect.
                    rule.warn |= given.warn;
                    rule.altered = given.altered;
                    rule
                }
                (Some(_), RuleChange::Add) => {
                    return Err(refused(ChannelRuleProblem::Exists));
                }
                (Some(_) | None, _) => given,
            };
            rule.check()?;
            if rule.users.len().max(rule.addresses.len()) > RULE_LIST_MAX
                || (place.is_none() && rules.len() >= RULES_OF_PROFILE_MAX)
            {
                return Err(refused(ChannelRuleProblem::TooMany));
            }
            match place.and_then(|at| rules.get_mut(at)) {
                Some(slot) => *slot = rule,
                None => rules.push(rule),
            }
        }
        RuleChange::Remove => {
            let Some(old) = place.and_then(|at| rules.get_mut(at)) else {
                return Err(refused(ChannelRuleProblem::NotFound));
            };
            let before = old.users.len().saturating_add(old.addresses.len());
            old.users.retain(|u| !given.users.contains(u));
            old.addresses.retain(|a| !given.addresses.contains(a));
            let left = old.users.len().saturating_add(old.addresses.len());
            old.altered = given.altered;
            if !given.rule_type.is_map() && left == before {
                return Err(refused(ChannelRuleProblem::NotFound));
            }
            if left == 0 {
                rules.retain(|r| !r.is_same(&given));
            }
        }
        RuleChange::RemoveAll => {
            let before = rules.len();
            rules.retain(|r| r.rule_type != given.rule_type);
            if rules.len() == before {
                return Err(refused(ChannelRuleProblem::NotFound));
            }
        }
    }
    Ok(())
}

fn add_to(list: &mut Vec<String>, more: Vec<String>) {
    for item in more {
        if !list.contains(&item) {
            list.push(item);
        }
    }
}
