//! Decides whether a plan may run command by command, although that run can stop anywhere.
//!
//! It may if no change that widens access to a message comes before one that narrows it. Up to the last narrowing change, nobody then reaches
//! more than before the plan, and from there on no more than after it. A change whose direction is unknown, such as a new route, counts as both.

mod effects;
mod scopes;

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::{AttributeValue, KeptKind, ObjectKind, QueueManager};
use ferrymq_types::QueueName;

use crate::export::{Definition, Subject, definitions};
use crate::plan::Change;
use effects::Context;
use scopes::{Routes, Scope};

const SUBSCRIPTION: ObjectKind = ObjectKind::Kept(KeptKind::Subscription);
const TOPIC: ObjectKind = ObjectKind::Kept(KeptKind::Topic);

/// Returns the index of the last change that narrows access, if there is one. No later change may run unless all up to it have succeeded.
///
/// # Errors
/// The indexes of two changes: the first may expose or lose messages without the second.
pub fn check_partial_runs(
    before: &QueueManager,
    changes: &[Change],
) -> Result<Option<usize>, (usize, usize)> {
    check_subscriptions(changes)?;
    let old = definitions(before);
    let routes = Routes::new(old.iter().chain(changes.iter().map(Change::definition)));
    let old_targets = old.iter().filter_map(|it| word(it, "TARGET"));
    let old_targets = BTreeSet::from_iter(old_targets.map(QueueName::mq_form));
    let mut context = Context::new(&old, changes);
    let (mut widened, mut new_queue, mut last) = (BTreeMap::new(), None, None);
    for (index, change) in changes.iter().enumerate() {
        let (effect, scope) = (context.effect(change), routes.scope(change.definition()));
        context.note(change);
        if effect.narrows {
            let earlier = widened
                .iter()
                .find_map(|(other, at)| scope.overlaps(*other).then_some(*at));
            if let Some(earlier) =
                earlier.or(new_queue.filter(|_| !matches!(scope, Scope::Route(_))))
            {
                return Err((earlier, index));
            }
            last = Some(index);
        }
        if let (Change::Add(_), Some((ObjectKind::LocalQueue, name))) = (change, object(change))
            && !old_targets.contains(&QueueName::mq_form(name))
        {
            // It has its authority records by now, and no old alias reads it, so routes may still change.
            new_queue = Some(index);
        } else if effect.widens {
            widened.insert(scope, index);
        }
    }
    Ok(last)
}

/// Deletions come first. Publications would be missed from that of a subscription, or of its topic object or queue, until its successor is set.
fn check_subscriptions(changes: &[Change]) -> Result<(), (usize, usize)> {
    let (mut deleted, mut unsubscribed) = (BTreeMap::new(), BTreeMap::new());
    for (index, change) in changes.iter().enumerate() {
        match (change, object(change)) {
            (Change::Remove(old), Some((SUBSCRIPTION, _))) => {
                unsubscribed.insert(first_level(old), index);
            }
            (Change::Remove(_), Some((kind, name))) if kind == TOPIC || kind.is_queue() => {
                deleted.insert(
                    (if kind == TOPIC { "TOPICOBJ" } else { "DEST" }, name),
                    index,
                );
            }
            (Change::Add(from), Some((SUBSCRIPTION, _)))
            | (Change::Alter { from, .. }, Some((SUBSCRIPTION | TOPIC, _))) => {
                let mut needed = ["DEST", "TOPICOBJ"]
                    .into_iter()
                    .filter_map(|keyword| deleted.get(&(keyword, word(from, keyword)?)));
                let replaced = match first_level(change.definition()) {
                    None => unsubscribed.values().next(),
                    level => unsubscribed.get(&level).or(unsubscribed.get(&None)),
                };
                if let Some(earlier) = needed.next().or(replaced) {
                    return Err((*earlier, index));
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// That of the topics of a subscription or a topic object. `None` if it may be any.
fn first_level(definition: &Definition) -> Option<&str> {
    let level = word(definition, "TOPICSTR")?.split('/').next()?;
    (word(definition, "TOPICOBJ").is_none() && !level.contains(['#', '+', '*', '?', '%']))
        .then_some(level)
}

fn object(change: &Change) -> Option<(ObjectKind, &str)> {
    let Subject::Object { kind, name } = &change.definition().subject else {
        return None;
    };
    Some((*kind, name))
}

/// `None` if it is blank.
fn word<'a>(definition: &'a Definition, keyword: &str) -> Option<&'a str> {
    let value = definition
        .attributes
        .get(keyword)
        .and_then(AttributeValue::as_str);
    value.filter(|it| !it.trim().is_empty())
}
