//! The types that Raft is set up with, and their protobuf encoding.

use std::fmt;

use bytes::Bytes;
use openraft::type_config::alias::SnapshotMetaOf;
use prost::Message as _;

use ferrymq_proto::storage::FormatError;
use ferrymq_proto::storage_v1 as pb;
pub(crate) use ferrymq_raft::{
    LogId, Vote, log_id_from_proto, log_id_to_proto, log_point, stored_membership_to_proto,
    vote_from_proto, vote_to_proto,
};

use crate::command::Command;
use crate::fence::AppliedState;

openraft::declare_raft_types!(
    /// A Raft node id is a replica id.
    pub(crate) TypeConfig:
        D = Command,
        R = Reply,
        NodeId = u64,
        Node = ReplicaNode,
        Term = u64,
        LeaderId = ferrymq_raft::LeaderId,
        AsyncRuntime = crate::platform::RaftRuntime,
);

impl ferrymq_raft::Group for TypeConfig {
    type Member = ReplicaNode;
}

pub(crate) type Entry = ferrymq_raft::Entry<Command, ReplicaNode>;
pub(crate) type Members = ferrymq_raft::Members<ReplicaNode>;
pub(crate) type StoredMembership = ferrymq_raft::StoredMembership<ReplicaNode>;
pub(crate) type SnapshotMeta = SnapshotMetaOf<TypeConfig>;

/// Where a replica runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct ReplicaNode {
    /// The id of the cluster node.
    pub(crate) node: u64,
}

/// The result of applying an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reply {
    /// With the state after it.
    Applied(AppliedState),
    /// The fence rejected it.
    Skipped,
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Applied(state) => write!(f, "applied at position {}", state.position),
            Self::Skipped => f.write_str("skipped"),
        }
    }
}

/// A replica's `address` is the id of its node.
impl ferrymq_raft::Node for ReplicaNode {
    fn to_proto(&self, id: u64) -> pb::RaftNode {
        pb::RaftNode {
            id,
            address: self.node.to_string(),
            ..pb::RaftNode::default()
        }
    }

    fn from_proto(replica: pb::RaftNode) -> Result<(u64, Self), FormatError> {
        let node = replica.address.parse().map_err(|_| FormatError::Value {
            field: "membership",
            value: replica.address,
        })?;
        Ok((replica.id, Self { node }))
    }
}

impl ferrymq_raft::Data for Command {
    fn to_proto(&self) -> Bytes {
        self.bytes().clone()
    }

    fn from_proto(bytes: Bytes) -> Result<Self, FormatError> {
        Self::decode(bytes)
    }
}

pub(crate) fn stored_membership_from_proto(
    stored: pb::RaftStoredMembership,
) -> Result<StoredMembership, FormatError> {
    match stored.log_id {
        Some(_) => ferrymq_raft::stored_membership_from_proto(stored),
        None => Ok(StoredMembership::default()),
    }
}

/// Encodes an entry for the journal and the network. The bytes of a command come last.
pub(crate) fn encode_entry(entry: &Entry) -> Bytes {
    ferrymq_raft::entry_to_proto(entry).encode_to_vec().into()
}

pub(crate) fn decode_entry(bytes: Bytes) -> Result<Entry, FormatError> {
    ferrymq_raft::entry_from_proto(pb::RaftEntry::decode(bytes)?)
}
