//! Finds the invalid commands without which a `MOVE` would take its messages to another place.

use std::collections::BTreeSet;

use ferrymq_objects::{Queue, QueueManager, Usage};
use ferrymq_types::{ChannelName, QueueName};

use super::{Restrictions, clauses, exists, is_for_clients, subject};
use crate::routes::{Route, is_local, sent_queue};
use crate::{Rehearsal, Statement, parse};

/// False for a command that is valid on `objects`. If that fails, [`crate::ScriptFailures`] knows what it was meant to do.
pub(super) fn misdirects_move(
    script: &Restrictions,
    objects: &QueueManager,
    command: &str,
) -> bool {
    let passed = passed_queues(script, objects);
    let is_valid = || {
        let action = parse(command).ok().and_then(|it| it.action());
        action.is_some_and(|it| Rehearsal::of(objects).apply(it).is_ok())
    };
    (finds_other_route(objects, &passed, command)
        || changes_address(script, objects, &passed, command))
        && !is_valid()
}

/// The names on the routes of the moves, except of those whose source an earlier run of the script has deleted.
fn passed_queues(script: &Restrictions, objects: &QueueManager) -> BTreeSet<QueueName> {
    let summary = script.summary();
    let is_gone =
        |name: &QueueName| !is_local(objects, name) && summary.settled.contains(name.as_str());
    let filled = BTreeSet::from_iter(
        summary
            .moved
            .iter()
            .filter(|(from, _)| !is_gone(from))
            .map(|(_, to)| to),
    );
    let moves = summary
        .moved
        .iter()
        .filter(|(from, _)| !is_gone(from) || filled.contains(from));
    moves
        .flat_map(|(_, to)| Route::of(objects, to).names)
        .collect()
}

/// Whether it defines one of the `passed` queues, whose name now leads elsewhere.
fn finds_other_route(objects: &QueueManager, passed: &BTreeSet<QueueName>, command: &str) -> bool {
    if let Ok(statement) = parse(command)
        && let Statement::Define { name, .. } = &statement
        && let Some(name) = QueueName::new(name).ok().filter(|it| passed.contains(it))
    {
        let mut intended = Rehearsal::of(objects);
        intended.force(statement);
        return Route::of(intended.queue_manager(), &name) != Route::of(objects, &name);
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
