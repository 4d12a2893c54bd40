//! Finds the failed commands without which a `MOVE` would take its messages to another place.

use std::collections::BTreeSet;

use ferrymq_objects::{Queue, QueueManager, Usage};
use ferrymq_types::{ChannelName, QueueName};

use super::{Restrictions, clauses, exists, is_for_clients, subject};
use crate::routes::{Route, is_local, sent_queue};
use crate::{Rehearsal, Statement, parse};

pub(super) fn misdirects_move(
    script: &Restrictions,
    objects: &QueueManager,
    command: &str,
) -> bool {
    if script.summary().moved.is_empty() {
        return false;
    }
    let passed = script.passed.get_or_init(|| {
        let routes = routes_of_moves(script, script.before.clone(), 0);
        routes
            .into_iter()
            .flatten()
            .flat_map(|it| it.names)
            .collect()
    });
    // If a valid change fails, `ScriptFailures` knows what it was meant to do.
    let is_valid = || {
        let action = parse(command).ok().and_then(|it| it.action());
        action.is_some_and(|it| Rehearsal::of(objects).apply(it).is_ok())
    };
    finds_other_route(script, objects, passed, command)
        || (changes_address(script, objects, passed, command) && !is_valid())
}

/// Rehearses the commands from position `first` on. `None` is a `MOVE` whose source an earlier run of the script has deleted.
fn routes_of_moves(
    script: &Restrictions,
    mut state: Rehearsal,
    first: usize,
) -> Vec<Option<Route>> {
    let mut routes = Vec::new();
    for statement in script.commands.iter().skip(first).flat_map(|it| parse(it)) {
        if let Statement::MoveQueue { from, to, .. } = &statement {
            let objects = state.queue_manager();
            let runs = is_local(objects, from) || !script.summary().settled.contains(from.as_str());
            routes.push(runs.then(|| Route::of(objects, to)));
        } else if let Some(action) = statement.action() {
            drop(state.apply(action));
        }
    }
    routes
}

/// Whether it defines one of the `passed` queues, and a later `MOVE` takes another route without it.
fn finds_other_route(
    script: &Restrictions,
    objects: &QueueManager,
    passed: &BTreeSet<QueueName>,
    command: &str,
) -> bool {
    if let Ok(statement) = parse(command)
        && let Statement::Define { name, .. } = &statement
        && let Some(name) = QueueName::new(name).ok().filter(|it| passed.contains(it))
    {
        let mut intended = Rehearsal::of(objects);
        intended.force(statement);
        let mut rests = (1..).zip(&script.commands).filter(|(_, it)| *it == command);
        return Route::of(intended.queue_manager(), &name) != Route::of(objects, &name)
            && rests.any(|(next, _)| {
                let [meant, taken] = [intended.clone(), Rehearsal::of(objects)]
                    .map(|it| routes_of_moves(script, it, next));
                meant
                    .iter()
                    .zip(&taken)
                    .any(|(meant, taken)| taken.is_some() && meant != taken)
            });
    }
    false
}

/// Whether its words change a `passed` remote queue, or the sender of a `passed` queue. An unknown name may be a misspelling of one.
fn changes_address(
    script: &Restrictions,
    objects: &QueueManager,
    passed: &BTreeSet<QueueName>,
    command: &str,
) -> bool {
    let clauses = clauses(command);
    let (Some((verb, name)), Some(noun)) = (subject(&clauses), clauses.get(1)) else {
        return false;
    };
    let has = |words: &[&str]| {
        clauses
            .iter()
            .any(|it| words.contains(&it.keyword.as_str()))
    };
    let queue = match noun.keyword.as_str() {
        _ if !(verb.starts_with("ALT") || has(&["REPLACE"])) || is_for_clients(&clauses) => {
            return false;
        }
        "CHL" | "CHANNEL" => ChannelName::new(name)
            .ok()
            .and_then(|it| sent_queue(objects, &it)),
        "QR" | "QREMOTE" => QueueName::new(name).ok(),
        _ => return false,
    };
    let may_be_misspelt = verb.starts_with("ALT")
        && has(&["CONNAME", "RNAME", "RQMNAME", "XMITQ"])
        && !(exists(objects, name) || script.summary().settled.contains(name));
    let leaves = |name: &QueueName| match objects.queues.get(name) {
        Some(Queue::Local(it)) => it.usage == Usage::Transmission,
        other => matches!(other, Some(Queue::Remote(_))),
    };
    passed
        .iter()
        .any(|it| leaves(it) && (may_be_misspelt || Some(it) == queue.as_ref()))
}
