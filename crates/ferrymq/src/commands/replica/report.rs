//! The state of replicas as a table, as JSON and as a list of problems.

use ferrymq_client::admin_wire::{Replica, ReplicaSet};
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::layout::{or_dash, table};
use crate::output::Output;

/// Prints a row for each replica, and the problems on stderr.
pub(crate) fn print(
    output: &mut Output,
    sets: &[ReplicaSet],
    problems: &[String],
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
    });
    table.print(output)?;
    output.flush()?;
    for problem in problems {
        output.remark(problem);
    }
    Ok(())
}

fn quorum(set: &ReplicaSet) -> String {
    if !set.quorum {
        return "none".to_owned();
    }
    let in_sync = set.replicas.iter().filter(|replica| replica.in_sync);
    format!("{}/{}", in_sync.count(), set.replicas.len())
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

/// Empty if every queue manager has all its configured replicas in sync.
pub(crate) fn problems(sets: &[ReplicaSet]) -> Vec<String> {
    sets.iter().flat_map(problems_of).collect()
}

fn problems_of(set: &ReplicaSet) -> Vec<String> {
    let (name, nodes) = (&set.queue_manager, set.configured_nodes.join(", "));
    let own_problem = |r: &Replica| format!("the replica of {name} on {}: {}", r.node, r.problem);
    if set.active_node.is_empty() {
        let mut problems = vec![format!(
            "{name} has no active replica; it needs a majority of {nodes}"
        )];
        // A majority may be up, and wait because one of them is in recovery.
        let running = set.replicas.iter().filter(|r| r.connected);
        problems.extend(running.filter(|r| !r.problem.is_empty()).map(own_problem));
        return problems;
    }
    let behind = set.replicas.iter().filter(|replica| !replica.in_sync);
    let mut problems: Vec<_> = behind
        .map(|replica| {
            let cause = match replica.problem.as_str() {
                "" if replica.connected => "it is catching up",
                "" => "it is not connected",
                problem => problem,
            };
            format!(
                "the replica of {name} on {} is not in sync: {cause}",
                replica.node
            )
        })
        .collect();
    let impaired = set
        .replicas
        .iter()
        .filter(|r| r.in_sync && !r.problem.is_empty());
    problems.extend(impaired.map(own_problem));
    if problems.is_empty() && (!set.settled || set.replicas.len() > set.configured_nodes.len()) {
        problems.push(format!("{name} is changing its replicas to {nodes}"));
    }
    problems
}
