//! The state of a replicated queue manager, as operators and clients are told it.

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
