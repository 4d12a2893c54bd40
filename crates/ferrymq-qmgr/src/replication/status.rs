//! The state of a replicated queue manager, as operators and clients are told it.

use ferrymq_replica::{GroupStatus, Role};

use crate::node::Node;

/// One node's view of the replicas of a queue manager.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ReplicationStatus {
    /// The name of the node that leads.
    pub(crate) active: Option<String>,
    /// Its client address, as `host(port)`.
    pub(crate) active_address: Option<String>,
    pub(crate) quorum: bool,
    /// Rises with every takeover.
    pub(crate) epoch: u64,
    /// Whether the voting replicas are those of `REPLICAS`.
    pub(crate) settled: bool,
    pub(crate) replicas: Vec<ReplicaStatus>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReplicaStatus {
    pub(crate) node: String,
    /// Its client address, as `host(port)`; empty if unknown.
    pub(crate) address: String,
    pub(crate) role: ReplicaRole,
    pub(crate) connected: bool,
    /// Whether it is active, or has caught up and could take over with a healthy disk.
    pub(crate) in_sync: bool,
    pub(crate) lag_entries: u64,
    pub(crate) lag_bytes: u64,
    pub(crate) problem: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReplicaRole {
    Active,
    Replica,
    /// It is catching up and has no vote yet.
    Learner,
}

/// The name of a node; its number if it has left the cluster.
pub(super) fn node_name(node: &Node, id: u64) -> String {
    let member = node.metadata().nodes().into_iter().find(|m| m.id == id);
    member.map_or_else(|| format!("#{id}"), |member| member.name)
}

impl ReplicationStatus {
    pub(super) fn of(node: &Node, group: &GroupStatus) -> Self {
        let active = group
            .members
            .iter()
            .find(|m| Some(m.node) == group.active && m.connected && !m.client_address.is_empty());
        let replicas = group.members.iter().map(|member| ReplicaStatus {
            node: node_name(node, member.node),
            address: member.client_address.clone(),
            role: match member.role {
                Role::Active => ReplicaRole::Active,
                Role::Replica => ReplicaRole::Replica,
                Role::Learner => ReplicaRole::Learner,
            },
            connected: member.connected,
            in_sync: member.in_sync
                && (member.role == Role::Active || (member.electable && member.sick.is_none())),
            lag_entries: member.lag_entries,
            lag_bytes: member.lag_bytes,
            problem: member.problem.clone(),
        });
        Self {
            active: group.active.map(|id| node_name(node, id)),
            active_address: active.map(|member| member.client_address.clone()),
            quorum: group.quorum,
            epoch: group.epoch,
            settled: group.settled,
            replicas: replicas.collect(),
        }
    }
}
