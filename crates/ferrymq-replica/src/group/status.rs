//! The state of a group as operators see it.

use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;

use ferrymq_proto::replica_v1 as pb;

use super::answer::Answer;

/// The state of a group. Followers show what the leader last reported.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GroupStatus {
    /// The node whose view this is.
    pub node: u64,
    /// The node of the leader, if there is one with a quorum.
    pub active: Option<u64>,
    /// Whether a majority of the voters follows a leader.
    pub quorum: bool,
    /// The epoch of the last takeover.
    pub epoch: u64,
    /// Whether the voters are exactly the replicas of the wanted nodes in the active site. False without a quorum.
    pub settled: bool,
    /// One for each node that has or should have a replica, ordered by node id.
    pub members: Vec<MemberStatus>,
}

/// The state of one replica.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MemberStatus {
    /// The id of its node.
    pub node: u64,
    /// Its own id; 0 if the group has no replica on the node yet.
    pub replica: u64,
    /// Its role.
    pub role: Role,
    /// Whether it responds.
    pub connected: bool,
    /// Whether it is connected, has everything that was committed about a second ago, and has applied it as the leader did.
    pub in_sync: bool,
    /// Entries of the leader's log that it has not acknowledged.
    pub lag_entries: u64,
    /// The size of those entries that are still in the leader's journal.
    pub lag_bytes: u64,
    /// The age of the oldest committed entry that it lacks.
    pub lag: Duration,
    /// Why it does not keep up, if that is known.
    pub problem: Option<String>,
    /// `host:port` where clients reach its node; empty if unknown.
    pub client_address: String,
    /// `host:port` where AMQP clients reach its node; empty if unknown.
    pub amqp_address: String,
    /// Why its disk holds writes up: it is full, slow or hung.
    pub sick: Option<String>,
    /// Whether it would accept the lead.
    pub electable: bool,
    /// How current its copy is. `None` if it does not respond.
    pub copy: Option<CopyStatus>,
}

/// Why a follower has no room for new messages.
#[derive(Debug)]
pub(super) struct SpaceProblem {
    pub(super) text: String,
    /// False if only its journal is full.
    pub(super) is_disk_full: bool,
}

/// How current the copy of one replica is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CopyStatus {
    /// It has not received the queue manager's contents yet.
    pub is_empty: bool,
    /// It may have lost entries that it acknowledged, and has not caught up yet.
    pub is_recovering: bool,
    /// The term of its last log entry. Of two copies, that with the higher term and then index is the newer.
    pub term: u64,
    /// The index of its last log entry.
    pub index: u64,
    /// The last write set that it has applied.
    pub position: u64,
}

impl MemberStatus {
    /// Takes over what the replica says about itself.
    pub(super) fn take_own(&mut self, own: Self) {
        (self.problem, self.sick) = (own.problem, own.sick);
        (self.electable, self.copy) = (own.electable, own.copy);
        self.amqp_address = own.amqp_address;
    }

    pub(super) fn details(&self) -> pb::MemberDetails {
        pb::MemberDetails {
            node: self.node,
            amqp_address: self.amqp_address.clone(),
            sick: self.sick.clone(),
            electable: self.electable,
            lag_ms: u64::try_from(self.lag.as_millis()).unwrap_or(u64::MAX),
            copy: self.copy.map(|copy| pb::CopyStatus {
                empty: copy.is_empty,
                recovering: copy.is_recovering,
                term: copy.term,
                index: copy.index,
                position: copy.position,
            }),
        }
    }

    fn with_details(self, details: &[pb::MemberDetails]) -> Self {
        let Some(details) = details.iter().find(|details| details.node == self.node) else {
            return self;
        };
        Self {
            amqp_address: details.amqp_address.clone(),
            sick: details.sick.clone(),
            electable: details.electable,
            lag: Duration::from_millis(details.lag_ms),
            copy: details.copy.map(|copy| CopyStatus {
                is_empty: copy.empty,
                is_recovering: copy.recovering,
                term: copy.term,
                index: copy.index,
                position: copy.position,
            }),
            ..self
        }
    }
}

/// The role of a replica in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Role {
    /// The leader, which runs the queue manager.
    Active,
    /// Any other voter.
    Replica,
    /// It is being built, or is outside the active site. It does not count towards a majority.
    #[default]
    Learner,
}

impl GroupStatus {
    /// The replica on `node`.
    #[must_use]
    pub fn member(&self, node: u64) -> Option<&MemberStatus> {
        self.members.iter().find(|member| member.node == node)
    }

    /// The status as bytes for another node, in the encoding of a poll's answer.
    #[must_use]
    pub fn encode(self) -> Bytes {
        let state = pb::ReplicaState {
            members: self.members.iter().map(MemberStatus::details).collect(),
            ..pb::ReplicaState::default()
        };
        let description = pb::DescribeResponse {
            status: Some(self.into_proto()),
            ..pb::DescribeResponse::default()
        };
        let response = pb::InspectResponse {
            description: Some(description),
            state: Some(state),
        };
        response.encode_to_vec().into()
    }

    /// Reads the result of [`Self::encode`]. `None` if it is malformed.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        Some(Answer::from(pb::InspectResponse::decode(bytes).ok()?).status())
    }

    /// Whether this is the view of a leader with a quorum.
    pub(super) fn is_from_leader(&self) -> bool {
        self.active == Some(self.node)
    }

    pub(super) fn into_proto(self) -> pb::GroupStatus {
        let members = self.members.into_iter().map(|member| pb::MemberStatus {
            node: member.node,
            replica: member.replica,
            voter: member.role != Role::Learner,
            connected: member.connected,
            in_sync: member.in_sync,
            lag_entries: member.lag_entries,
            lag_bytes: member.lag_bytes,
            problem: member.problem,
            client_address: member.client_address,
        });
        pb::GroupStatus {
            node: self.node,
            active: self.active,
            quorum: self.quorum,
            epoch: self.epoch,
            settled: self.settled,
            members: members.collect(),
        }
    }

    pub(super) fn of(description: &pb::DescribeResponse, details: &[pb::MemberDetails]) -> Self {
        let status = description.status.clone().unwrap_or_default();
        let members = status.members.into_iter().map(|member| MemberStatus {
            node: member.node,
            replica: member.replica,
            role: if status.active == Some(member.node) {
                Role::Active
            } else if member.voter {
                Role::Replica
            } else {
                Role::Learner
            },
            connected: member.connected,
            in_sync: member.in_sync,
            lag_entries: member.lag_entries,
            lag_bytes: member.lag_bytes,
            problem: member.problem,
            client_address: member.client_address,
            amqp_address: String::new(),
            lag: Duration::ZERO,
            sick: None,
            electable: member.connected,
            copy: None,
        });
        let members = members.map(|member| member.with_details(details));
        Self {
            node: status.node,
            active: status.active,
            quorum: status.quorum,
            epoch: status.epoch,
            settled: status.settled,
            members: members.collect(),
        }
    }
}
