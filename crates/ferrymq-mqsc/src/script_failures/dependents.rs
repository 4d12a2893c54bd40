//! Finds the commands that would strand messages, because they rely on others that do not run.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::{DefinitionKey, ObjectClass, Queue, QueueManager};
use ferrymq_types::{ChannelName, QueueName};

use crate::Statement;
use crate::routes::{Route, Traffic, sent_queue};

/// The commands that dismantle a route which the `unchanged` definitions were to leave.
pub(super) fn of_old_routes(
    script: &BTreeMap<usize, Statement>,
    moves: &BTreeMap<usize, Route>,
    unchanged: impl Iterator<Item = DefinitionKey>,
    [before, last, intended]: [&QueueManager; 3],
) -> BTreeMap<usize, String> {
    let (mut used, mut retargets) = (BTreeSet::new(), BTreeSet::new());
    for traffic in unchanged.flat_map(|it| Traffic::of(intended, last, &it)) {
        let [old, new] = [last, intended].map(|it| traffic.route(it).names);
        used.extend(old.difference(&new).cloned());
        if let Traffic::ToQueue(name) = traffic
            && let [Some(Queue::Alias(old)), Some(Queue::Alias(new))] =
                [last, intended].map(|it| it.queues.get(&name))
        {
            retargets.extend(old.target.as_ref().zip(new.target.as_ref()));
        }
    }
    let mut stopped = BTreeSet::new();
    for statement in script.values() {
        if let Statement::StopChannel { name, .. } = statement {
            stopped.insert(name);
        } else if let Statement::StartChannel { name, .. } = statement {
            stopped.remove(name);
        }
    }
    let runs =
        |channel: &ChannelName| last.channels.contains_key(channel) && !stopped.contains(channel);
    let served = BTreeSet::from_iter(
        last.channels
            .keys()
            .filter(|it| runs(it))
            .filter_map(|it| sent_queue(last, it)),
    );
    let abandoned =
        |channel: &ChannelName| sent_queue(before, channel).filter(|it| !served.contains(it));
    let needed = |position: usize, statement: &Statement| {
        if let Statement::MoveQueue { from, .. } = statement {
            let mut passed = moves.get(&position)?.names.iter();
            passed
                .any(|it| retargets.contains(&(from, it)))
                .then(|| from.clone())
        } else if let Statement::StopChannel { name, .. } = statement {
            abandoned(name).filter(|_| !runs(name))
        } else if let Statement::Alter {
            kind,
            name,
            attributes,
            ..
        }
        | Statement::Define {
            kind,
            name,
            attributes,
            replace: true,
            ..
        } = statement
        {
            let new = QueueName::new(
                attributes
                    .get("XMITQ")
                    .filter(|_| kind.is_channel())?
                    .as_str()?,
            )
            .ok();
            abandoned(&ChannelName::new(name).ok()?).filter(|old| Some(old) != new.as_ref())
        } else if let Statement::Delete { kind, name, .. } = statement {
            if kind.class() == ObjectClass::Channel {
                return abandoned(&ChannelName::new(name).ok()?);
            }
            QueueName::new(name)
                .ok()
                .filter(|it| kind.class() == ObjectClass::Queue && !last.queues.contains_key(it))
        } else {
            None
        }
    };
    let found = script.iter().filter_map(|(position, statement)| {
        let queue = needed(*position, statement).filter(|it| used.contains(it))?;
        Some((
            *position,
            format!("a route that was to change still leads to {queue}"),
        ))
    });
    found.collect()
}

/// The moves to a transmission queue that lacks its intended sender.
pub(super) fn of_missing_senders(
    moves: &BTreeMap<usize, Route>,
    states: [&QueueManager; 2],
) -> BTreeMap<usize, String> {
    let [last, intended] = states
        .map(|all| BTreeSet::from_iter(all.channels.keys().filter_map(|it| sent_queue(all, it))));
    let found = moves.iter().filter_map(|(position, route)| {
        let queue = route
            .names
            .iter()
            .find(|it| intended.contains(*it) && !last.contains(*it))?;
        Some((
            *position,
            format!("messages would go to {queue}, which has no sender"),
        ))
    });
    found.collect()
}

/// The deletions of objects that a `withheld` definition may replace.
///
/// A channel is replaced only by one of its name, a subscription by any other, and a queue by any new route.
pub(super) fn premature_deletions(
    script: &BTreeMap<usize, Statement>,
    withheld: &BTreeMap<usize, String>,
) -> BTreeMap<usize, String> {
    let (mut missing, mut deleted) = (BTreeSet::new(), BTreeMap::<_, Vec<_>>::new());
    for (position, statement) in script {
        let Some(DefinitionKey::Object(class, name)) = statement.action().and_then(|it| it.key())
        else {
            continue;
        };
        if withheld.contains_key(position) {
            missing.insert((class, name));
        } else if matches!(statement, Statement::Delete { .. }) {
            deleted.entry((class, name)).or_default().push(*position);
        } else if matches!(statement, Statement::Define { .. }) {
            deleted.remove(&(class, name));
        }
    }
    let mut found = BTreeMap::new();
    for ((class, name), positions) in deleted {
        let successor = missing.iter().find(|(other, other_name)| {
            if *other == ObjectClass::Channel {
                class == *other && name == *other_name
            } else {
                [*other, ObjectClass::Queue].contains(&class)
            }
        });
        if let Some((_, successor)) = successor {
            let cause =
                format!("{name} would be deleted without the new definition of {successor}");
            found.extend(positions.into_iter().map(|it| (it, cause.clone())));
        }
    }
    found
}
