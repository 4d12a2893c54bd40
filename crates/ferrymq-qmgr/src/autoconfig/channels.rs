//! The starts and stops of channels that still run when startup scripts end early.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_mqsc::{Statement, parse};
use ferrymq_objects::{AttributeValue, Attributes, ObjectClass, Queue, QueueManager};
use ferrymq_types::{ChannelName, QueueName};

use crate::queue_managers::LocalQueueManager;

/// The attributes that decide which channel sends a message.
const ROUTING: &[&str] = &[
    "CLUSNL", "CLUSTER", "DEFXMITQ", "RQMNAME", "TARGET", "TRIGDATA", "XMITQ",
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
    let mut reroutes = false;
    for (position, command) in rest {
        let statement = parse(command);
        if let (Some(objects), Ok(statement)) = (&objects, &statement) {
            reroutes |= changes_route(objects, statement);
        }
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
    reroutes |= starts.len() < wanted;
    // The skipped commands may have given it a successor, or given a sender's messages another route.
    stops.retain(|name, _| {
        channel(name.as_str()).is_some_and(|it| {
            !changed
                .iter()
                .any(|(other, kind)| other != name.as_str() && *kind == it.kind())
                && !(reroutes && matches!(it.type_word(), "SDR" | "SVR" | "CLUSSDR" | "CLUSRCVR"))
        })
    });
    starts.into_values().chain(stops.into_values()).collect()
}

fn changes_route(objects: &QueueManager, statement: &Statement) -> bool {
    let queue = |name: &str| objects.queues.get(&QueueName::new(name).ok()?);
    let differs = |new: &Attributes, old: &dyn Fn(&str) -> Option<AttributeValue>| {
        new.iter().any(|(keyword, it)| {
            ROUTING.contains(&keyword)
                && old(keyword).unwrap_or_else(|| AttributeValue::text("")) != *it
        })
    };
    match statement {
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
        } => differs(attributes, &|keyword| {
            if kind.is_channel() {
                objects
                    .channels
                    .get(&ChannelName::new(name).ok()?)?
                    .setting(keyword)
            } else {
                queue(name)?.setting(keyword)
            }
        }),
        Statement::AlterQueueManager { attributes, .. } => differs(attributes, &|keyword| {
            objects.attributes.settings().get(keyword).cloned()
        }),
        // A local queue or a cluster queue may take its place.
        Statement::Delete { kind, name, .. } => {
            kind.class() == ObjectClass::Queue
                && matches!(queue(name), Some(Queue::Alias(_) | Queue::Remote(_)))
        }
        _ => false,
    }
}
