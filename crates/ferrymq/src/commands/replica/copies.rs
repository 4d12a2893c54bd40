//! The stored copies of queue managers that have no majority, as a table and as JSON.

use std::collections::BTreeMap;

use ferrymq_client::Client;
use ferrymq_client::admin_wire::{ListCopiesRequest, ReplicaSet, StoredCopy};
use ferrymq_operations::Transport as _;
use futures::future::try_join_all;
use serde_json::{Value, json};

use super::report;
use crate::failure::Failure;
use crate::layout::{or_dash, table};
use crate::output::Output;

/// By queue manager.
pub(crate) struct Copies(BTreeMap<String, Vec<StoredCopy>>);

impl Copies {
    pub(crate) async fn ask(client: &Client, sets: &[ReplicaSet]) -> Result<Self, Failure> {
        let calls = sets.iter().filter(|set| !set.quorum).map(|set| async move {
            let request = ListCopiesRequest {
                queue_manager: set.queue_manager.clone(),
                this_node_only: false,
            };
            let listed = client.admin().call(request).await;
            listed.map(|listed| (set.queue_manager.clone(), listed.copies))
        });
        Ok(Self(try_join_all(calls).await?.into_iter().collect()))
    }

    fn of(&self, set: &ReplicaSet) -> &[StoredCopy] {
        self.0.get(&set.queue_manager).map_or(&[], Vec::as_slice)
    }

    /// A node whose own replica is empty does not know which others vote.
    pub(super) fn correct_roles(&self, sets: &mut [ReplicaSet]) {
        for set in sets {
            let votes = |copy: &&StoredCopy| {
                ["active", "voter", "recovering"].contains(&copy.state.as_str())
            };
            for voter in self.of(set).iter().filter(votes) {
                for replica in set.replicas.iter_mut().filter(|r| r.node == voter.node) {
                    "replica".clone_into(&mut replica.role);
                }
            }
        }
    }

    /// The problems of the sets, corrected by what the other nodes say about their copies.
    pub(crate) fn problems(&self, sets: &[ReplicaSet]) -> Vec<String> {
        let of_set = |set: &ReplicaSet| {
            let (name, copies) = (&set.queue_manager, self.of(set));
            if let Some(active) = copies.iter().find(|copy| copy.state == "active") {
                return vec![format!(
                    "{name} is active on {0}, but the node that was asked does not hear from it; check the connections from {0} to that node's listen.peer",
                    active.node
                )];
            }
            if !copies.is_empty() && copies.iter().all(|copy| copy.state == "damaged") {
                return vec![format!(
                    "every copy of {name} is damaged, so none can be rebuilt; restore a backup"
                )];
            }
            report::problems(std::slice::from_ref(set))
        };
        sets.iter().flat_map(of_set).collect()
    }

    pub(super) fn print(&self, output: &mut Output) -> Result<(), Failure> {
        let all = self
            .0
            .iter()
            .flat_map(|(name, copies)| copies.iter().map(move |copy| (name, copy)));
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

    /// Empty for a queue manager with a majority.
    pub(super) fn document(&self, set: &ReplicaSet) -> Value {
        self.of(set).iter().map(document).collect()
    }
}

pub(super) fn document(copy: &StoredCopy) -> Value {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(states: [&str; 3]) -> String {
        let copies = (1..).zip(states).map(|(number, state)| StoredCopy {
            node: format!("node{number}"),
            state: state.to_owned(),
            ..StoredCopy::default()
        });
        let set = ReplicaSet {
            queue_manager: "QM1".to_owned(),
            ..ReplicaSet::default()
        };
        let copies = Copies([("QM1".to_owned(), copies.collect())].into());
        copies.problems(&[set]).join("\n")
    }

    #[test]
    fn a_missing_majority_is_explained_by_the_copies() {
        assert!(problem(["voter", "active", "voter"]).starts_with("QM1 is active on node2, but"));
        assert!(problem(["damaged"; 3]).ends_with("restore a backup"));
        assert!(
            problem(["damaged", "damaged", "unreachable"]).starts_with("QM1 has no active replica")
        );
    }
}
