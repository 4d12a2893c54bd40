//! The types that Raft is set up with, and their protobuf encoding.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use openraft::impls::leader_id_std;
use openraft::type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, StoredMembershipOf, VoteOf};
use openraft::vote::RaftLeaderId as _;
use openraft::{EntryPayload, Membership};
use prost::Message as _;

use ferrymq_proto::storage::FormatError;
use ferrymq_proto::storage_v1 as pb;
use ferrymq_voter::LogPoint;

use crate::{AppliedState, Command};

openraft::declare_raft_types!(
    /// A Raft node id is a replica id. There is one leader per term, so a log id is (term, index).
    pub(crate) TypeConfig:
        D = Command,
        R = Reply,
        NodeId = u64,
        Node = ReplicaNode,
        Term = u64,
        LeaderId = leader_id_std::LeaderId<u64, u64>,
);

pub(crate) type LogId = LogIdOf<TypeConfig>;
pub(crate) type Vote = VoteOf<TypeConfig>;
pub(crate) type Entry = EntryOf<TypeConfig>;
pub(crate) type Members = Membership<u64, ReplicaNode>;
pub(crate) type StoredMembership = StoredMembershipOf<TypeConfig>;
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

pub(crate) fn log_id_to_proto(id: &LogId) -> pb::RaftLogId {
    pb::RaftLogId {
        term: id.leader_id.term,
        index: id.index,
    }
}

pub(crate) fn log_id_from_proto(id: &pb::RaftLogId) -> LogId {
    LogId::new_term_index(id.term, id.index)
}

pub(crate) fn log_point(id: LogId) -> LogPoint {
    LogPoint::new(id.leader_id.term, id.index)
}

pub(crate) fn vote_to_proto(vote: &Vote) -> pb::RaftVote {
    pb::RaftVote {
        term: vote.leader_id.term(),
        node_id: *vote.leader_id.node_id(),
        committed: vote.committed,
    }
}

pub(crate) fn vote_from_proto(vote: &pb::RaftVote) -> Vote {
    Vote {
        leader_id: leader_id_std::LeaderId::new(vote.term, vote.node_id),
        committed: vote.committed,
    }
}

/// A replica's `address` is the id of its node.
fn membership_to_proto(members: &Members) -> pb::RaftMembership {
    let voters = members
        .get_joint_config()
        .iter()
        .map(|set| pb::RaftNodeSet {
            ids: set.iter().copied().collect(),
        });
    let nodes = members.nodes().map(|(id, replica)| pb::RaftNode {
        id: *id,
        address: replica.node.to_string(),
        ..pb::RaftNode::default()
    });
    pb::RaftMembership {
        voters: voters.collect(),
        nodes: nodes.collect(),
    }
}

fn membership_from_proto(members: pb::RaftMembership) -> Result<Members, FormatError> {
    let invalid = |value| FormatError::Value {
        field: "membership",
        value,
    };
    let mut nodes = BTreeMap::new();
    for replica in members.nodes {
        let node = replica
            .address
            .parse()
            .map_err(|_| invalid(replica.address))?;
        nodes.insert(replica.id, ReplicaNode { node });
    }
    let voters = members
        .voters
        .into_iter()
        .map(|set| set.ids.into_iter().collect());
    Members::new(voters.collect(), nodes).map_err(|e| invalid(e.to_string()))
}

pub(crate) fn stored_membership_to_proto(stored: &StoredMembership) -> pb::RaftStoredMembership {
    pb::RaftStoredMembership {
        log_id: stored.log_id().as_ref().map(log_id_to_proto),
        membership: Some(membership_to_proto(stored.membership())),
    }
}

pub(crate) fn stored_membership_from_proto(
    stored: pb::RaftStoredMembership,
) -> Result<StoredMembership, FormatError> {
    let Some(log_id) = stored.log_id else {
        return Ok(StoredMembership::default());
    };
    let members = membership_from_proto(stored.membership.unwrap_or_default())?;
    Ok(StoredMembership::new(
        Some(log_id_from_proto(&log_id)),
        members,
    ))
}

/// Encodes an entry for the journal and the network. The bytes of a command come last.
pub(crate) fn encode_entry(entry: &Entry) -> Bytes {
    let payload = match &entry.payload {
        EntryPayload::Blank => pb::raft_entry::Payload::Blank(pb::RaftBlank {}),
        EntryPayload::Normal(command) => pb::raft_entry::Payload::Proposal(command.bytes().clone()),
        EntryPayload::Membership(members) => {
            pb::raft_entry::Payload::Membership(membership_to_proto(members))
        }
    };
    let entry = pb::RaftEntry {
        log_id: Some(log_id_to_proto(&entry.log_id)),
        payload: Some(payload),
    };
    entry.encode_to_vec().into()
}

pub(crate) fn decode_entry(bytes: Bytes) -> Result<Entry, FormatError> {
    let entry = pb::RaftEntry::decode(bytes)?;
    let log_id = log_id_from_proto(&entry.log_id.ok_or(FormatError::Missing("log_id"))?);
    let payload = match entry.payload.ok_or(FormatError::Missing("payload"))? {
        pb::raft_entry::Payload::Blank(_) => EntryPayload::Blank,
        pb::raft_entry::Payload::Proposal(bytes) => EntryPayload::Normal(Command::decode(bytes)?),
        pb::raft_entry::Payload::Membership(members) => {
            EntryPayload::Membership(membership_from_proto(members)?)
        }
    };
    Ok(Entry { log_id, payload })
}
