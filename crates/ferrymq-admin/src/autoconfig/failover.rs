//! Adapts startup scripts to a queue manager whose other replica may have served for long, and may have run the same scripts.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_mqsc::{Statement, parse};
use ferrymq_objects::{
    AttributeValue, AuthorityObject, DeleteKind, KeptKind, KeptName, ObjectKind, QueueManager,
};
use ferrymq_scripts::Rehearsal;
use ferrymq_types::{QueueManagerName, QueueName};

use super::moves::{keep_messages, skip};
use crate::commands::SUBSCRIPTION;

const CAUSE: &str = "another replica has been active since this node started";

/// Takes out the commands that would discard or repeat messages.
pub(super) fn spare_all_queues(objects: &QueueManager, commands: &mut [String]) {
    let (queue_manager, mut defined_later) = (&objects.attributes.name, BTreeMap::new());
    let losing = queues_losing_records(objects, commands);
    for command in commands.iter_mut().rev() {
        match parse(command) {
            Ok(Statement::Define {
                kind: kind @ (SUBSCRIPTION | ObjectKind::LocalQueue),
                name,
                ..
            }) => {
                defined_later.insert((DeleteKind::Kind(kind), name), command);
            }
            Ok(Statement::Delete {
                kind, name, purge, ..
            }) => match defined_later.get_mut(&(kind, name.clone())) {
                // Without PURGE, the deletion of a queue could fail, and end a strict script.
                Some(definition)
                    if kind == DeleteKind::Kind(SUBSCRIPTION)
                        || (purge
                            && QueueName::new(&name).is_ok_and(|it| !losing.contains(&it))) =>
                {
                    skip(queue_manager, command, CAUSE);
                    add_replace(objects, definition);
                }
                Some(_) | None if purge => keep_messages(queue_manager, command, CAUSE),
                // A subscription that is meant to end must get no more publications.
                Some(_) | None => {}
            },
            Ok(_) | Err(_) => keep_messages(queue_manager, command, CAUSE),
        }
    }
}

/// The queues whose `DELETE PURGE` also deletes authority records that the commands do not set again.
fn queues_losing_records(objects: &QueueManager, commands: &[String]) -> BTreeSet<QueueName> {
    let statements = Vec::from_iter(commands.iter().flat_map(|it| parse(it)));
    let purges = |it: &Statement| matches!(it, Statement::Delete { purge: true, .. });
    if !statements.iter().any(purges) {
        return BTreeSet::new();
    }
    let [intended, kept] = [true, false].map(|deletes| {
        let mut state = Rehearsal::of(objects);
        for action in statements
            .iter()
            .filter(|it| deletes || !purges(it))
            .filter_map(Statement::action)
        {
            drop(state.apply(action));
        }
        state.queue_manager().authorities.clone()
    });
    let lost = kept
        .keys()
        .filter(|it| it.object() == AuthorityObject::Queue && kept.get(*it) != intended.get(*it));
    lost.flat_map(|it| QueueName::new(it.as_str())).collect()
}

/// Lets a `DEFINE` update the object that was not deleted, unless that would delete a managed queue.
fn add_replace(objects: &QueueManager, command: &mut String) {
    let Ok(mut statement) = parse(command) else {
        return;
    };
    let Statement::Define {
        kind,
        name,
        replace,
        attributes,
        ..
    } = &mut statement
    else {
        return;
    };
    let stored = KeptName::new(KeptKind::Subscription, name)
        .ok()
        .and_then(|it| objects.kept.get(&it));
    let [is_managed, stays_managed] = [
        stored.and_then(|it| it.kept.get("DESTCLAS")),
        attributes.get("DESTCLAS"),
    ]
    .map(|it| it.and_then(AttributeValue::as_str) == Some("MANAGED"));
    if *kind != SUBSCRIPTION || !is_managed || stays_managed {
        *replace = true;
        *command = statement.to_string();
    }
}

/// For the commands that go to another node: a failure between a `STOP` and its `START` would leave the channel stopped.
pub(super) fn skip_restarts(queue_manager: &QueueManagerName, commands: &mut [String]) {
    let mut started_later = BTreeSet::new();
    for command in commands.iter_mut().rev() {
        match parse(command) {
            Ok(Statement::StartChannel { name, .. }) => started_later.extend([name.to_string()]),
            // The STOP may be meant to close the handles of former readers.
            Ok(Statement::MoveQueue { .. } | Statement::ChangeAuthorities { .. }) => {
                started_later.clear()
            }
            // A change of the channel needs its STOP.
            Ok(Statement::Define { kind, name, .. } | Statement::Alter { kind, name, .. })
                if kind.is_channel() =>
            {
                started_later.remove(&name);
            }
            Ok(Statement::StopChannel { name, .. }) if started_later.contains(name.as_str()) => {
                skip(queue_manager, command, CAUSE)
            }
            Ok(_) | Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `-` marks a skipped command, and `>` precedes a changed one.
    const SCRIPT: &str = "\
-DELETE QLOCAL(RESET) PURGE
DEFINE QLOCAL(RESET)>DEFINE QLOCAL(RESET) REPLACE
SET AUTHREC PROFILE(RESET) OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET)
STOP CHANNEL(READERS)
MOVE QLOCAL(X) TOQLOCAL(Y)
START CHANNEL(READERS)
-STOP CHANNEL(SAME)
STOP CHANNEL(CHANGED)
STOP CHANNEL(ENDED)
ALTER CHANNEL(CHANGED) CHLTYPE(RCVR) MCAUSER('few')
-RESET CHANNEL(SAME)
-CLEAR QLOCAL(A)
-DELETE QLOCAL(A) PURGE
DEFINE QLOCAL(A) MAXDEPTH(7)>DEFINE QLOCAL(A) MAXDEPTH(7) REPLACE
DELETE QLOCAL(GRANTED) PURGE>DELETE QLOCAL(GRANTED)
DEFINE QLOCAL(GRANTED)
DELETE QLOCAL(B)
DELETE QLOCAL(C) PURGE>DELETE QLOCAL(C)
DEFINE QALIAS(C) TARGET(B)
DELETE SUB(ENDED)
-DELETE SUB(SAME)
DEFINE SUB(SAME) TOPICSTR('u') DESTCLAS(MANAGED)>DEFINE SUB(SAME) TOPICSTR('u') DESTCLAS(MANAGED) REPLACE
-DELETE SUB(PROVIDED)
DEFINE SUB(PROVIDED) TOPICSTR('t') DEST(A)>DEFINE SUB(PROVIDED) TOPICSTR('t') DEST(A) REPLACE
-DELETE SUB(MANAGED)
DEFINE SUB(MANAGED) TOPICSTR('t') DEST(A)
START CHANNEL(SAME)
START CHANNEL(CHANGED)";

    #[test]
    fn another_replica_gets_only_the_commands_that_are_safe_to_run_late() {
        let mut before = Rehearsal::new();
        for command in [
            "DEFINE SUB(SAME) TOPICSTR('t') DESTCLAS(MANAGED)",
            "DEFINE SUB(MANAGED) TOPICSTR('t') DESTCLAS(MANAGED)",
            "DEFINE SUB(PROVIDED) TOPICSTR('t') DEST(B)",
            "DEFINE QLOCAL(RESET)",
            "SET AUTHREC PROFILE(RESET) OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET)",
            "DEFINE QLOCAL(GRANTED)",
            "SET AUTHREC PROFILE(GRANTED) OBJTYPE(QUEUE) GROUP('g') AUTHADD(GET)",
        ] {
            before
                .apply(parse(command).unwrap().action().unwrap())
                .unwrap();
        }
        let pairs = SCRIPT.lines().map(|line| match line.strip_prefix('-') {
            Some(skipped) => (skipped, "PING QMGR"),
            None => line.split_once('>').unwrap_or((line, line)),
        });
        let (mut commands, expected): (Vec<_>, Vec<_>) = pairs
            .map(|(written, run)| (written.to_owned(), run))
            .unzip();
        spare_all_queues(before.queue_manager(), &mut commands);
        skip_restarts(&before.queue_manager().attributes.name, &mut commands);
        for (command, expected) in commands.iter().zip(expected) {
            assert_eq!(parse(command).unwrap(), parse(expected).unwrap());
        }
    }
}
