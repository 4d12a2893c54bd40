//! The stored copies of queue managers that have no majority, as a table and as JSON.

use ferrymq_client::admin_wire::{ReplicaSet, StoredCopy};
use ferrymq_operations::Copies;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::layout::{or_dash, table};
use crate::output::Output;

/// A node whose own replica is empty does not know which others vote.
pub(super) fn correct_roles(copies: &Copies, sets: &mut [ReplicaSet]) {
    for set in sets {
        let votes =
            |copy: &&StoredCopy| ["active", "voter", "recovering"].contains(&copy.state.as_str());
        for voter in copies.of(set).iter().filter(votes) {
            for replica in set.replicas.iter_mut().filter(|r| r.node == voter.node) {
                "replica".clone_into(&mut replica.role);
            }
        }
    }
}

pub(super) fn print(copies: &Copies, output: &mut Output) -> Result<(), Failure> {
    let all =
        (copies.0.iter()).flat_map(|(name, copies)| copies.iter().map(move |copy| (name, copy)));
    let table = table!(all.clone(), |(name, copy)| {
        "QMGR" => name,
        "NODE" => copy.node,
        "COPY" => copy.state,
        "EPOCH" => or_dash(copy.position.map(|_| copy.epoch)),
        "POSITION" => or_dash(copy.position),
    });
    if table.rows.is_empty() {
        return Ok(());
    }
    output.line("")?;
    table.print(output)?;
    output.flush()?;
    for (name, copy) in all.filter(|(_, copy)| !copy.problem.is_empty()) {
        output.remark(&format!(
            "the copy of {name} on {}: {}",
            copy.node, copy.problem
        ));
    }
    Ok(())
}

pub(crate) fn document(copy: &StoredCopy) -> Value {
    json!({
        "node": copy.node,
        "state": copy.state,
        "epoch": copy.position.map(|_| copy.epoch),
        "position": copy.position,
        "problem": Some(&copy.problem).filter(|text| !text.is_empty()),
    })
}

pub(super) fn end(copy: &StoredCopy) -> Option<String> {
    Some(format!("epoch {}, position {}", copy.epoch, copy.position?))
}

/// Says if a recovery from `source` has given up later data in `other`, or may have.
pub(super) fn warning(source: &StoredCopy, other: &StoredCopy) -> Option<String> {
    let node = &other.node;
    match end(other) {
        None => Some(format!(
            "the copy on {node} was not compared ({}), and may have later data",
            other.state
        )),
        Some(end) => ((other.epoch, other.position) > (source.epoch, source.position))
            .then(|| format!("the later copy on {node} ({end}) is set aside")),
    }
}
