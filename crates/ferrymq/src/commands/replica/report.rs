//! The state of replicas as a table and as JSON.

use std::time::Duration;

use ferrymq_client::admin_wire::{Problem, Replica, ReplicaSet};
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::layout::{given, or_dash, table};
use crate::output::Output;

/// Prints a row for each replica, and the problems on stderr.
pub(crate) fn print(
    output: &mut Output,
    sets: &[ReplicaSet],
    problems: &[Problem],
) -> Result<(), Failure> {
    let yes_no = |value| if value { "yes" } else { "no" };
    let replicas = sets
        .iter()
        .flat_map(|set| set.replicas.iter().map(move |replica| (set, replica)));
    let table = table!(replicas, |(set, replica)| {
        "QMGR" => set.queue_manager,
        "REPLICA" => replica.node,
        "ROLE" => replica.role,
        "CONNECTED" => yes_no(replica.connected),
        "IN SYNC" => yes_no(replica.in_sync),
        // Only an active replica can measure these.
        "LAG BYTES" => or_dash(set.quorum.then_some(replica.lag_bytes)),
        "QUORUM" => quorum(set),
        "SITE" => replica.site,
        "LAG SECONDS" => format!("{:.1}", lag_seconds(replica)),
    });
    let has_sites = sets
        .iter()
        .flat_map(|set| &set.replicas)
        .any(|it| !it.site.is_empty());
    let table = table.optional("SITE", has_sites);
    table.optional("LAG SECONDS", has_sites).print(output)?;
    output.flush()?;
    for problem in problems {
        output.remark(&problem.to_string());
    }
    Ok(())
}

fn quorum(set: &ReplicaSet) -> String {
    if !set.quorum {
        return "none".to_owned();
    }
    let in_sync = set.voting().filter(|replica| replica.in_sync);
    format!("{}/{}", in_sync.count(), set.voting().count())
}

fn lag_seconds(replica: &Replica) -> f64 {
    Duration::from_millis(replica.lag_ms).as_secs_f64()
}

pub(crate) fn document(set: &ReplicaSet) -> Value {
    let replica = |replica: &Replica| {
        json!({
            "node": replica.node,
            "role": replica.role,
            "connected": replica.connected,
            "in_sync": replica.in_sync,
            "lag_entries": replica.lag_entries,
            "lag_bytes": replica.lag_bytes,
            "lag_seconds": lag_seconds(replica),
            "site": given(&replica.site),
            "problem": Some(&replica.problem).filter(|text| !text.is_empty()),
        })
    };
    json!({
        "qmgr": set.queue_manager,
        "active": Some(&set.active_node).filter(|node| !node.is_empty()),
        "quorum": set.quorum,
        "epoch": set.epoch,
        "settled": set.settled,
        "replicas": set.replicas.iter().map(replica).collect::<Vec<_>>(),
    })
}
