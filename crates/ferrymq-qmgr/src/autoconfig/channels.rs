//! The starts and stops of channels that still run when startup scripts end early.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_mqsc::{Statement, parse};
use ferrymq_types::ChannelName;

use crate::queue_managers::LocalQueueManager;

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
    for (position, command) in rest {
        match parse(command) {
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
    starts.retain(|name, _| {
        stopped.contains(name.as_str())
            || (!changed.contains_key(name.as_str())
                && local.is_some_and(|it| !it.channels.is_stopped(name)))
    });
    // The skipped commands may have given it a successor, or given a sender's messages another route.
    stops.retain(|name, _| {
        channel(name.as_str()).is_some_and(|it| {
            !changed
                .iter()
                .any(|(other, kind)| other != name.as_str() && *kind == it.kind())
                && !matches!(it.type_word(), "SDR" | "SVR" | "CLUSSDR" | "CLUSRCVR")
        })
    });
    starts.into_values().chain(stops.into_values()).collect()
}
