//! The state of a group as operators see it.

use ferrymq_proto::replica_v1 as pb;

/// The state of a group. Followers show what the leader last reported.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct GroupStatus {
    /// The node whose view this is.
    pub node: u64,
    /// The node of the leader, if there is one with a quorum.
    pub active: Option<u64>,
    /// Whether a majority of the voters follows a leader.
    pub quorum: bool,
    /// The epoch of the last takeover.
    pub epoch: u64,
    /// Whether the voters are exactly the replicas of the wanted nodes. False without a quorum.
    pub settled: bool,
    /// One for each node that has or should have a replica, ordered by node id.
    pub members: Vec<MemberStatus>,
}

/// The state of one replica.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct MemberStatus {
    /// The id of its node.
    pub node: u64,
    /// Its own id; 0 if the group has no replica on the node yet.
    pub replica: u64,
    /// Its role.
    pub role: Role,
    /// Whether it responds.
    pub connected: bool,
    /// Whether it is connected and has everything that was committed about a second ago.
    pub in_sync: bool,
    /// Entries of the leader's log that it has not acknowledged.
    pub lag_entries: u64,
    /// The size of those entries that are still in the leader's journal.
    pub lag_bytes: u64,
    /// Why it does not keep up, if that is known.
    pub problem: Option<String>,
    /// `host:port` where clients reach its node; empty if unknown.
    pub client_address: String,
}

/// The role of a replica in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Role {
    /// The leader, which runs the queue manager.
    Active,
    /// Any other voter.
    Replica,
    /// It is being built and does not count towards a majority.
    #[default]
    Learner,
}

impl GroupStatus {
    /// The replica on `node`.
    #[must_use]
    pub fn member(&self, node: u64) -> Option<&MemberStatus> {
        self.members.iter().find(|member| member.node == node)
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

    pub(super) fn of(description: &pb::DescribeResponse) -> Self {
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
        });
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
