//! What a replica says about itself when it is polled.

use std::collections::BTreeMap;

use openraft::ServerState;

use ferrymq_proto::replica_v1 as pb;
use ferrymq_proto::slow_disk::SlowDisk;
use ferrymq_types::Epoch;

use super::replica::Replica;
use super::status::{CopyStatus, GroupStatus, MemberStatus};
use crate::storage::Checksum;
use crate::types::log_id_to_proto;

/// The answer of another node.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Answer {
    pub(super) description: pb::DescribeResponse,
    pub(super) state: pb::ReplicaState,
}

impl Answer {
    /// The group as the node sees it.
    pub(super) fn status(&self) -> GroupStatus {
        GroupStatus::of(&self.description, &self.state.members)
    }

    /// A replica is sick if its disk is full or slow, and reports a full one first.
    pub(super) fn is_disk_full(&self) -> bool {
        (self.own().sick).is_some_and(|sick| SlowDisk::decode(&sick).is_none())
    }

    /// The node's own entry in that.
    pub(super) fn own(&self) -> MemberStatus {
        let status = self.status();
        MemberStatus {
            electable: self.description.electable,
            ..status.member(status.node).cloned().unwrap_or_default()
        }
    }
}

impl From<pb::InspectResponse> for Answer {
    fn from(response: pb::InspectResponse) -> Self {
        Self {
            description: response.description.unwrap_or_default(),
            state: response.state.unwrap_or_default(),
        }
    }
}

impl From<Checksum> for pb::Checksum {
    fn from(Checksum { origin, end, sum }: Checksum) -> Self {
        Self { origin, end, sum }
    }
}

impl From<pb::Checksum> for Checksum {
    fn from(pb::Checksum { origin, end, sum }: pb::Checksum) -> Self {
        Self { origin, end, sum }
    }
}

impl Replica {
    /// The part of its status that a replica knows better than its leader.
    pub(super) fn own_status(&self) -> MemberStatus {
        let local = self.local();
        let (health, state) = (local.store.health(), local.store.state());
        let (last, recovery) = (local.store.last_entry(), self.recovery_problem());
        let sick = health.disk_problem();
        let unfit = [
            local.store.divergence(),
            health.damage,
            recovery.clone(),
            self.obstacle(),
        ];
        let unfit = unfit.into_iter().flatten().next();
        MemberStatus {
            node: local.node,
            replica: self.id(),
            connected: true,
            electable: self.is_electable() && unfit.is_none(),
            problem: unfit.or_else(|| sick.clone()).or(health.problem),
            sick,
            copy: Some(CopyStatus {
                is_empty: state.epoch == Epoch::ZERO,
                is_recovering: recovery.is_some(),
                term: last.map_or(0, |id| id.leader_id.term),
                index: last.map_or(0, |id| id.index),
                position: state.position.get(),
            }),
            client_address: local.config.client_address.clone(),
            amqp_address: local.config.amqp_address.clone(),
            ..MemberStatus::default()
        }
    }

    /// `end` asks for the checksum of the entries below it.
    pub(super) fn answer(&self, end: Option<u64>) -> pb::InspectResponse {
        let (local, metrics) = (self.local(), self.metrics());
        let (mut status, own) = (self.status(), self.own_status());
        let electable = own.electable;
        // A follower's status is the leader's, but only it knows the state of its own store.
        match status.members.iter_mut().find(|m| m.node == local.node) {
            Some(member) => member.take_own(own),
            None => status.members.push(own),
        }
        let (latest, requested) = {
            let checksums = local.store.checksums();
            (checksums.latest(), end.and_then(|end| checksums.at(end)))
        };
        let members = metrics.membership_config.membership();
        let node_of = |id| Some((id, members.get_node(&id)?.node));
        let voters: BTreeMap<u64, u64> = members.voter_ids().filter_map(node_of).collect();
        let voter_ids = voters.keys().copied().collect();
        let state = pb::ReplicaState {
            last: local.store.last_entry().as_ref().map(log_id_to_proto),
            leads: metrics.state == ServerState::Leader && metrics.vote.committed,
            confirmed_end: local
                .agreement
                .confirmed_end((self.id(), latest.end), &voter_ids),
            voters: voters.into_iter().collect(),
            latest: Some(latest.into()),
            requested: requested.map(Into::into),
            diverged: local.contacts.diverged().into_iter().collect(),
            members: status.members.iter().map(MemberStatus::details).collect(),
        };
        let description = pb::DescribeResponse {
            qmgr_id: local.config.qmgr_id.clone(),
            replica: self.id(),
            group: local.group.get(),
            term: metrics.current_term,
            electable,
            client_address: local.config.client_address.clone(),
            status: Some(status.into_proto()),
            reverted: local.contacts.rejected(),
            space_problem: local.store.health().problem,
        };
        pb::InspectResponse {
            description: Some(description),
            state: Some(state),
        }
    }
}
