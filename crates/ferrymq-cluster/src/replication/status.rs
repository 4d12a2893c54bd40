//! The state of a replicated queue manager, as operators and clients are told it.

use std::time::Duration;

use ferrymq_channel::{Address, parse_connection_name};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_replica::{GroupStatus, Role};
use ferrymq_transport::Target;
use ferrymq_types::QueueManagerName;

use crate::replication::Replication;

/// One node's view of the replicas of a queue manager.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplicationStatus {
    /// The name of the node that leads.
    pub active: Option<String>,
    /// Its client address, as `host(port)`.
    pub(crate) active_address: Option<String>,
    pub quorum: bool,
    /// Rises with every takeover.
    pub epoch: u64,
    /// Whether the voting replicas are those of `REPLICAS`.
    pub settled: bool,
    pub replicas: Vec<ReplicaStatus>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaStatus {
    pub node: String,
    /// Its client address, as `host(port)`; empty if unknown.
    pub address: String,
    /// Where AMQP clients reach it, if that is known.
    pub amqp_address: Option<Target>,
    pub role: Role,
    /// Whether it is a learner outside the active site.
    pub is_recovery: bool,
    pub connected: bool,
    /// Whether it is active, or has caught up and could take over with a healthy disk.
    pub in_sync: bool,
    pub lag_entries: u64,
    pub lag_bytes: u64,
    pub lag: Duration,
    pub problem: Option<String>,
}

/// The name of a node; its number if it has left the cluster.
pub(super) fn node_name(replication: &Replication, id: u64) -> String {
    let member = replication.host().metadata().member(id);
    member.map_or_else(|| format!("#{id}"), |member| member.name)
}

impl ReplicationStatus {
    pub(super) fn of(replication: &Replication, group: &GroupStatus) -> Self {
        let active = group
            .members
            .iter()
            .find(|m| Some(m.node) == group.active && m.connected && !m.client_address.is_empty());
        let sites = replication.host().metadata().sites();
        // A queue manager without a replica in the active site has no recovery copies.
        let stays = group.members.iter().all(|it| sites.is_remote(it.node));
        let replicas = group.members.iter().map(|member| ReplicaStatus {
            node: node_name(replication, member.node),
            address: member.client_address.clone(),
            amqp_address: member.amqp_address.parse().ok(),
            role: member.role,
            is_recovery: member.role == Role::Learner && sites.is_remote(member.node) && !stays,
            connected: member.connected,
            in_sync: member.in_sync
                && (member.role == Role::Active || (member.electable && member.sick.is_none())),
            lag_entries: member.lag_entries,
            lag_bytes: member.lag_bytes,
            lag: member.lag,
            problem: member.problem.clone(),
        });
        Self {
            active: group.active.map(|id| node_name(replication, id)),
            active_address: active.map(|member| member.client_address.clone()),
            quorum: group.quorum,
            epoch: group.epoch,
            settled: group.settled,
            replicas: replicas.collect(),
        }
    }
}

impl Replication {
    /// The client addresses of a queue manager's replicas, as far as they are known here.
    pub fn replica_addresses(&self, name: &QueueManagerName) -> Vec<Address> {
        let replicas = self.status(name).unwrap_or_default().replicas;
        let known = replicas.into_iter().map(|replica| replica.address);
        let parsed = known
            .chain(self.survivor_address())
            .filter_map(|address| parse_connection_name(&address).ok());
        let mut addresses: Vec<_> = parsed.flatten().collect();
        addresses.sort();
        addresses.dedup();
        addresses
    }

    /// This node's view, with one entry for each node that has or should have a replica. `None` for a single copy.
    pub fn replica_set(&self, name: &QueueManagerName) -> Option<pb::ReplicaSet> {
        let status = self.status(name)?;
        let configured_nodes = self.host().replica_nodes(name);
        let sites = self.host().metadata().sites();
        let has_sites = sites.are_several();
        let site = |node: &str| {
            has_sites
                .then(|| sites.of_name(node))
                .flatten()
                .unwrap_or("")
                .to_owned()
        };
        let members = status.replicas.into_iter().map(|replica| pb::Replica {
            role: match replica.role {
                Role::Active if status.quorum => "active",
                Role::Active | Role::Replica => "replica",
                Role::Learner if replica.is_recovery => "recovery",
                Role::Learner => "learner",
            }
            .to_owned(),
            site: site(&replica.node),
            node: replica.node,
            connected: replica.connected,
            in_sync: replica.in_sync && (replica.role != Role::Learner || replica.is_recovery),
            lag_entries: replica.lag_entries,
            lag_bytes: replica.lag_bytes,
            lag_ms: u64::try_from(replica.lag.as_millis()).unwrap_or(u64::MAX),
            problem: replica.problem.unwrap_or_default(),
        });
        // A copy in the recovery site is never counted among the voters, even before it is known.
        let has_voter = configured_nodes.iter().any(|it| !sites.is_remote_name(it));
        let missing = configured_nodes.iter().map(|node| pb::Replica {
            node: node.clone(),
            role: if has_voter && sites.is_remote_name(node) {
                "recovery"
            } else {
                "missing"
            }
            .to_owned(),
            site: site(node),
            ..pb::Replica::default()
        });
        let mut replicas: Vec<_> = members.chain(missing).collect();
        // During a rebuild a node is a member twice. The connected one is the new replica.
        replicas.sort_by_key(|replica| (replica.node.clone(), !replica.connected));
        replicas.dedup_by(|later, first| later.node == first.node);
        Some(pb::ReplicaSet {
            queue_manager: name.to_string(),
            active_node: status.active.filter(|_| status.quorum).unwrap_or_default(),
            quorum: status.quorum,
            epoch: status.epoch,
            configured_nodes,
            settled: status.settled,
            replicas,
        })
    }
}
