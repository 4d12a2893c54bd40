//! Decides whether a plan may run command by command, although that run can stop anywhere.
//!
//! It may if no change that widens access to a message comes before one that narrows it. Up to the last narrowing change, nobody then reaches
//! more than before the plan, and from there on no more than after it. A change whose direction is unknown, such as a new route, counts as both.
//! Nor may a plan take several steps to reroute publications, because one without a subscriber is discarded.

mod effects;
mod scopes;

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::{AttributeValue, KeptKind, ObjectKind, QueueManager};
use ferrymq_types::QueueName;

use crate::export::{Definition, Subject, definitions};
use crate::plan::Change;
use effects::{Context, Effect};
use scopes::{Routes, Scope};

const SUBSCRIPTION: ObjectKind = ObjectKind::Kept(KeptKind::Subscription);

/// Returns the index of the last change that narrows access, if there is one. No later change may run unless all up to it have succeeded.
///
/// # Errors
/// The indexes of two changes: the first may expose or lose messages without the second.
pub fn check_partial_runs(
    before: &QueueManager,
    changes: &[Change],
) -> Result<Option<usize>, (usize, usize)> {
    let old = definitions(before);
    let routes = Routes::new(old.iter().chain(changes.iter().map(Change::definition)));
    let old_targets = old.iter().filter_map(|it| word(it, "TARGET"));
    let old_targets = BTreeSet::from_iter(old_targets.map(QueueName::mq_form));
    let (mut context, mut gaps) = (Context::new(&old, changes), Gaps::default());
    let (mut widened, mut new_queue, mut last) = (BTreeMap::new(), None, None);
    for (index, change) in changes.iter().enumerate() {
        let (effect, scope) = (context.effect(change), routes.scope(change.definition()));
        context.note(change);
        let is_old_target =
            object(change).is_some_and(|(_, name)| old_targets.contains(&QueueName::mq_form(name)));
        if routes.has_publications(change.definition()) {
            gaps.check(index, change, effect, is_old_target)?;
        }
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
        if let (Change::Add(_), Some((ObjectKind::LocalQueue, _))) = (change, object(change))
            && !is_old_target
        {
            // It has its authority records by now, and no old alias reads it, so routes may still change.
            new_queue = Some(index);
        } else if effect.widens {
            widened.insert(scope, index);
        }
    }
    Ok(last)
}

/// The changes after which a publication may be accepted and reach no subscriber.
#[derive(Default)]
struct Gaps {
    rerouted: Option<usize>,
    /// It is new, or its target is.
    new_topic_alias: Option<usize>,
}

impl Gaps {
    /// For a change on the route of publications. Fails if it may be the one that closes a gap.
    fn check(
        &mut self,
        index: usize,
        change: &Change,
        effect: Effect,
        is_old_target: bool,
    ) -> Result<(), (usize, usize)> {
        let subscribes = matches!(object(change), Some((SUBSCRIPTION, _)));
        let gap = self
            .rerouted
            .or(self.new_topic_alias.filter(|_| subscribes));
        match (change, gap) {
            (Change::Remove(_), _) => self.rerouted = Some(index),
            (_, Some(earlier)) if effect.widens => return Err((earlier, index)),
            (Change::Alter { .. }, _) if effect.widens => self.rerouted = Some(index),
            (Change::Add(new), _) if is_old_target || word(new, "TARGTYPE") == Some("TOPIC") => {
                self.new_topic_alias = Some(index)
            }
            _ => {}
        }
        Ok(())
    }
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
