//! The problems of replicated queue managers.

use std::collections::BTreeMap;

use ferrymq_proto::admin_v1::{ListCopiesRequest, Problem, Replica, ReplicaSet, StoredCopy};
use ferrymq_proto::problems::{Severity, problem};
use futures::future::try_join_all;

use crate::Transport;

/// The stored copies of the queue managers that have no majority.
#[derive(Debug, Clone, Default)]
pub struct Copies(pub BTreeMap<String, Vec<StoredCopy>>);

impl Copies {
    /// Asks all nodes.
    ///
    /// # Errors
    /// The node that asks them failed.
    pub async fn ask<T: Transport>(client: &T, sets: &[ReplicaSet]) -> Result<Self, T::Error> {
        let calls = Vec::from_iter(sets.iter().filter(|set| !set.quorum).map(|set| {
            client.call(ListCopiesRequest {
                queue_manager: set.queue_manager.clone(),
                this_node_only: false,
            })
        }));
        let listed = try_join_all(calls).await?.into_iter().map(|it| it.copies);
        let names = sets
            .iter()
            .filter(|set| !set.quorum)
            .map(|set| set.queue_manager.clone());
        Ok(Self(names.zip(listed).collect()))
    }

    /// Empty for a queue manager with a majority.
    #[must_use]
    pub fn of(&self, set: &ReplicaSet) -> &[StoredCopy] {
        self.0.get(&set.queue_manager).map_or(&[], Vec::as_slice)
    }
}

/// Empty if every queue manager has all its configured replicas in sync.
#[must_use]
pub fn replica_problems(sets: &[ReplicaSet], copies: &Copies) -> Vec<Problem> {
    let of_set = |set| of_set(set, if set.quorum { &[] } else { copies.of(set) });
    sets.iter().flat_map(of_set).collect()
}

fn of_set(set: &ReplicaSet, copies: &[StoredCopy]) -> Vec<Problem> {
    let is_recovery = |node: &&String| {
        set.replicas
            .iter()
            .any(|it| it.node == **node && it.is_recovery())
    };
    let nodes = set
        .configured_nodes
        .iter()
        .filter(|node| !is_recovery(node));
    let (name, nodes) = (
        &set.queue_manager,
        Vec::from_iter(nodes.cloned()).join(", "),
    );
    let on = |kind, node: &str, title| Problem {
        queue_manager: name.clone(),
        node: node.to_owned(),
        ..problem(kind, Severity::Critical, title)
    };
    if let Some(StoredCopy { node, .. }) = copies.iter().find(|copy| copy.state == "active") {
        let title = format!(
            "{name} is active on {node}, but the node that was asked does not hear from it"
        );
        let remedy = format!("Check the connections from {node} to that node's listen.peer");
        return vec![on("down", node, title).because("", remedy)];
    }
    if !copies.is_empty() && copies.iter().all(|copy| copy.state == "damaged") {
        let title = format!("Every copy of {name} is damaged");
        return vec![on("down", "", title).because("none can be rebuilt", "Restore a backup")];
    }
    let impaired = |it: &Replica| {
        let title = format!("The replica of {name} on {}", it.node);
        on("replica", &it.node, title).because(&it.problem, "")
    };
    let with_problem = set.replicas.iter().filter(|it| !it.problem.is_empty());
    if set.active_node.is_empty() {
        let down = on("down", "", format!("{name} has no active replica"));
        let remedy = match set
            .replicas
            .iter()
            .find(|it| it.is_recovery() && it.connected)
        {
            Some(copy) => format!(
                "Start those nodes, or repair the network. If their site is lost, see `ferrymq cluster recover --site {}`",
                copy.site
            ),
            None => "Start those nodes, or repair the network".to_owned(),
        };
        let down = down.because(format!("it needs a majority of {nodes}"), remedy);
        // A majority may be up, and wait because one of them is in recovery.
        let running = with_problem.filter(|it| it.connected).map(impaired);
        return [down].into_iter().chain(running).collect();
    }
    let behind = set.replicas.iter().filter(|it| !it.in_sync).map(|it| {
        let cause = match it.problem.as_str() {
            "" if it.connected => "it is catching up",
            "" => "it is not connected",
            problem => problem,
        };
        if it.is_recovery() {
            let title = format!(
                "The recovery copy of {name} on {} is {} s behind",
                it.node,
                it.lag_ms / 1000
            );
            let lagging = on("replica", &it.node, title);
            return Problem {
                severity: Severity::Warning.word().to_owned(),
                ..lagging
            }
            .because(cause, "");
        }
        let title = format!("The replica of {name} on {} is not in sync", it.node);
        on("replica", &it.node, title).because(cause, "")
    });
    let mut problems =
        Vec::from_iter(behind.chain(with_problem.filter(|it| it.in_sync).map(impaired)));
    if problems.is_empty() && (!set.settled || set.replicas.len() > set.configured_nodes.len()) {
        problems.push(on(
            "replica",
            "",
            format!("{name} is changing its replicas to {nodes}"),
        ));
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(states: [&str; 3]) -> String {
        let copies = Vec::from_iter((1..).zip(states).map(|(number, state)| StoredCopy {
            node: format!("node{number}"),
            state: state.to_owned(),
            ..StoredCopy::default()
        }));
        let set = ReplicaSet {
            queue_manager: "QM1".to_owned(),
            ..ReplicaSet::default()
        };
        let [problem] = of_set(&set, &copies).try_into().unwrap();
        problem.to_string()
    }

    #[test]
    fn a_missing_majority_is_explained_by_the_copies() {
        assert!(problem(["voter", "active", "voter"]).starts_with("QM1 is active on node2, but"));
        assert!(problem(["damaged"; 3]).ends_with("Restore a backup"));
        assert!(
            problem(["damaged", "damaged", "unreachable"]).starts_with("QM1 has no active replica")
        );
    }
}
