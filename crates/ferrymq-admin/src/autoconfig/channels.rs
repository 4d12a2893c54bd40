//! The starts and stops of channels that still run when startup scripts end early.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_mqsc::{Definition, Statement, export, parse};
use ferrymq_objects::{Action, QueueManager};
use ferrymq_scripts::{Change, Rehearsal, plan};
use ferrymq_types::ChannelName;

/// The attributes that decide which channel sends a message.
const ROUTING: &[&str] = &[
    "CLUSNL", "CLUSTER", "DEFXMITQ", "DEST", "DESTQMGR", "RQMNAME", "TARGET", "TRIGDATA", "XMITQ",
];

/// Takes the remaining commands with their positions, and the channels that earlier ones have `stopped`.
///
/// Only the last start or stop of a channel counts. Without `local`, only those stops are undone.
pub(super) fn still_to_run<'a>(
    rest: impl Iterator<Item = (usize, &'a String)>,
    stopped: &BTreeSet<String>,
    local: Option<&LocalQueueManager>,
) -> BTreeSet<usize> {
    let objects = local.map(|it| it.handle.objects());
    let channel = |name: &str| {
        objects
            .as_ref()?
            .channels
            .get(&ChannelName::new(name).ok()?)
    };
    let (mut starts, mut stops, mut changed) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    let mut skipped = Vec::new();
    for (position, command) in rest {
        let statement = parse(command);
        skipped.extend(statement.iter().filter_map(Statement::action));
        match statement {
            Ok(Statement::StartChannel { name, .. }) => {
                stops.remove(&name);
                starts.insert(name, position);
            }
            Ok(Statement::StopChannel { name, .. }) => {
                starts.remove(&name);
                stops.insert(name, position);
            }
            Ok(
                Statement::Define {
                    kind,
                    name,
                    attributes,
                    ..
                }
                | Statement::Alter {
                    kind,
                    name,
                    attributes,
                    ..
                },
            ) if kind.is_channel() => {
                let is_same = channel(&name).is_some_and(|old| {
                    attributes
                        .iter()
                        .all(|(keyword, it)| old.setting(keyword).as_ref() == Some(it))
                });
                changed.extend((!is_same).then_some((name, kind)));
            }
            Ok(_) | Err(_) => {}
        }
    }
    let wanted = starts.len();
    starts.retain(|name, _| {
        stopped.contains(name.as_str())
            || (!changed.contains_key(name.as_str())
                && local.is_some_and(|it| !it.channels.is_stopped(name)))
    });
    let reroutes = starts.len() < wanted
        || (!stops.is_empty() && objects.as_ref().is_none_or(|it| changes_route(it, skipped)));
    stops.retain(|name, _| {
        channel(name.as_str()).is_some_and(|it| {
            let has_successor = changed
                .iter()
                .any(|(other, kind)| other != name.as_str() && *kind == it.kind());
            let strands =
                reroutes && matches!(it.type_word(), "SDR" | "SVR" | "CLUSSDR" | "CLUSRCVR");
            !(has_successor || strands)
        })
    });
    starts.into_values().chain(stops.into_values()).collect()
}

fn changes_route(objects: &QueueManager, actions: Vec<Action>) -> bool {
    let Ok(before) = Rehearsal::of_export(&export(objects)) else {
        return true;
    };
    let mut after = before.clone();
    for action in actions {
        drop(after.apply(action));
    }
    let has = |definition: &Definition, keywords: &[&str]| {
        keywords
            .iter()
            .filter_map(|it| definition.attributes.get(it)?.as_str())
            .any(|it| !it.trim().is_empty())
    };
    plan(before.queue_manager(), after.queue_manager())
        .iter()
        .any(|change| match change {
            Change::Alter { from, to } => ROUTING
                .iter()
                .any(|it| from.attributes.get(it) != to.attributes.get(it)),
            // A new name for a queue redirects no existing traffic.
            Change::Add(new) => has(new, ROUTING) && !has(new, &["DEST", "RNAME", "TARGET"]),
            // Another queue may take the place of an alias or a remote queue.
            Change::Remove(old) => has(old, &["DEST", "RQMNAME", "TARGET"]),
        })
}
