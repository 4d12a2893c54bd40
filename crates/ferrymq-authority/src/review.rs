//! Refuses a change that would make channel authentication records ambiguous.

use ferrymq_objects::{ChannelRule, ChannelRuleType, QueueManager, RuleChange};

use crate::channel_rules::describe_rule;
use crate::precedence::{Matcher, effect, profile_rank};

/// Checks a `SET CHLAUTH` against the stored records. This runs before a command is proposed, so logged commands keep their effect.
///
/// # Errors
/// The keyword to correct, and the cause with the next step.
pub fn check_rule_change(
    queue_manager: &QueueManager,
    given: &ChannelRule,
    change: RuleChange,
) -> Result<(), (&'static str, String)> {
    let stored = || queue_manager.channel_rules.values().flatten();
    let existing = stored().find(|rule| key(rule) == key(given));
    match (change, existing) {
        (RuleChange::Remove | RuleChange::RemoveAll, _) => return Ok(()),
        (RuleChange::Add, Some(list)) if !list.rule_type.is_map() && list.warn != given.warn => {
            let (list, warn) = (describe_rule(list), if list.warn { "YES" } else { "NO" });
            let why = format!(
                "WARN applies to the whole list of {list}. Add the entries with WARN({warn}), or set the whole list with ACTION(REPLACE)"
            );
            return Err(("WARN", why));
        }
        // Repeating a stored record changes nothing.
        (_, Some(rule)) if rule.warn == given.warn && effect(rule) == effect(given) => {
            return Ok(());
        }
        (RuleChange::Add | RuleChange::Replace, _) => {}
    }
    let Some(matcher) = Matcher::new(given).filter(|_| !given.warn) else {
        return Ok(());
    };
    let rank = matcher.rank();
    let rival = stored().find(|rule| {
        !rule.warn
            && rule.rule_type == given.rule_type
            && profile_rank(&rule.profile) == profile_rank(&given.profile)
            && effect(rule) != effect(given)
            && key(rule) != key(given)
            && Matcher::new(rule).is_some_and(|rule| rule.overlaps(&matcher) && rule.rank() == rank)
    });
    rival.map_or(Ok(()), |rival| {
        let why = format!(
            "{} can match the same connection with another result, and neither record is more specific. Narrow one of them, or remove that one first",
            describe_rule(rival)
        );
        Err(("USERSRC", why))
    })
}

/// The attributes that identify a record.
fn key(rule: &ChannelRule) -> (ChannelRuleType, [&String; 6]) {
    let texts = [
        &rule.profile,
        &rule.peer_name,
        &rule.issuer_name,
        &rule.client_user,
        &rule.queue_manager,
        &rule.address,
    ];
    (rule.rule_type, texts)
}
