//! Derives a group's state from Raft's metrics and the other nodes' descriptions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::{Instant as _, LogIdOptionExt as _, LogIndexOptionExt as _, ServerState};

use ferrymq_proto::replica_v1 as pb;

use super::Metrics;
use super::contacts::REVERTED;
use super::error::Ended;
use super::membership::{self, Change, Targets};
use super::replica::Replica;
use super::status::{GroupStatus, MemberStatus, Role};
use crate::types::{LogId, Members};

/// The result of the last poll of each other node.
pub(super) type Polled = BTreeMap<u64, Result<pb::DescribeResponse, String>>;

/// The time since a leader sent the last request that a majority has acknowledged.
pub(super) fn quorum_age(metrics: &Metrics) -> Duration {
    let voters = metrics.membership_config.membership().get_joint_config();
    if voters.iter().flatten().all(|id| *id == metrics.id) {
        return Duration::ZERO;
    }
    metrics
        .last_quorum_acked
        .as_ref()
        .map_or(Duration::MAX, |at| at.elapsed())
}

/// What a replica knows at one moment.
pub(super) struct View<'a> {
    replica: &'a Replica,
    metrics: &'a Metrics,
    polled: &'a Polled,
    wanted: BTreeSet<u64>,
    /// The entry that a replica must have to be in sync.
    sync_mark: Option<LogId>,
}

impl<'a> View<'a> {
    pub(super) fn new(
        replica: &'a Replica,
        metrics: &'a Metrics,
        polled: &'a Polled,
        sync_mark: Option<LogId>,
    ) -> Self {
        Self {
            replica,
            metrics,
            polled,
            wanted: replica.wanted(),
            sync_mark: sync_mark.max(metrics.purged),
        }
    }

    fn members(&self) -> &Members {
        self.metrics.membership_config.membership()
    }

    /// The nodes that have or should have a replica.
    pub(super) fn nodes(&self) -> BTreeSet<u64> {
        let members = self.members().nodes().map(|(_, on)| on.node);
        members.chain(self.wanted.iter().copied()).collect()
    }

    fn description(&self, node: u64) -> Option<&pb::DescribeResponse> {
        self.polled.get(&node)?.as_ref().ok()
    }

    fn leads(&self) -> bool {
        self.metrics.state == ServerState::Leader
            && quorum_age(self.metrics) < self.replica.local().config.silence_max()
    }

    fn matched(&self, replica: u64) -> Option<LogId> {
        *self.metrics.replication.as_ref()?.get(&replica)?
    }

    fn follows(&self, replica: u64) -> bool {
        let heard = self
            .metrics
            .heartbeat
            .as_ref()
            .and_then(|all| all.get(&replica)?.as_ref());
        replica == self.metrics.id
            || heard.is_some_and(|at| at.elapsed() < self.replica.local().config.silence_max())
    }

    fn is_in_sync(&self, replica: u64) -> bool {
        let matched = self.matched(replica);
        replica == self.metrics.id
            || (self.follows(replica) && matched.is_some() && matched >= self.sync_mark)
    }

    pub(super) fn is_catching_up(&self, replica: u64) -> bool {
        // Not by heartbeats: a replica does not acknowledge them while it installs a snapshot.
        let runs = self
            .polled
            .values()
            .flatten()
            .any(|other| other.replica == replica);
        runs && self.members().get_node(&replica).is_some()
            && self.leads()
            && !self.is_in_sync(replica)
    }

    fn targets(&self) -> Targets {
        let group = self.replica.local().group.get();
        let targets = self.wanted.iter().map(|&node| {
            let found = self
                .description(node)
                .filter(|other| [0, group].contains(&other.group));
            let found = found.map(|other| other.replica);
            (
                node,
                found.or_else(|| membership::member_on(self.members(), node)),
            )
        });
        targets.collect()
    }

    fn is_membership_committed(&self) -> bool {
        self.metrics.membership_config == self.metrics.committed_membership_config
    }

    pub(super) fn next_change(&self) -> Option<Change> {
        if !self.leads() || !self.is_membership_committed() {
            return None;
        }
        membership::next_change(self.members(), &self.targets(), |id| self.is_in_sync(id))
    }

    /// Why this replica must end, according to the others.
    pub(super) fn verdict(&self) -> Option<Ended> {
        let local = self.replica.local();
        let group = local.group.get();
        self.polled.iter().find_map(|(node, other)| {
            let other = other.as_ref().ok()?;
            if group != 0 && other.group > group {
                let node = local.names.of(*node);
                let cause =
                    format!("node {node} belongs to a newer group, made by a forced recovery");
                return Some(Ended::Outdated(cause));
            }
            let status = GroupStatus::of(other);
            if !status.is_from_leader() || other.term < self.metrics.current_term {
                return None;
            }
            if other.reverted.contains(&self.metrics.id) {
                return Some(Ended::Outdated(REVERTED.to_owned()));
            }
            let removed = status.settled
                && status.member(local.node).is_none()
                && !self.wanted.contains(&local.node);
            removed.then_some(Ended::Removed)
        })
    }

    /// The space problem of a follower without which the leader has no majority.
    pub(super) fn space_problem(&self) -> Option<String> {
        let (mut with_room, mut problem) = (0, None);
        for id in self.members().voter_ids().filter(|id| self.follows(*id)) {
            let node = self.members().get_node(&id)?.node;
            match self
                .description(node)
                .and_then(|other| other.space_problem.as_ref())
            {
                Some(cause) => {
                    let node = self.replica.local().names.of(node);
                    problem = Some(format!("the replica on node {node}: {cause}"));
                }
                None => with_room += 1,
            }
        }
        problem.filter(|_| with_room <= self.members().voter_ids().count() / 2)
    }

    fn active(&self) -> Option<u64> {
        if self.leads() {
            return Some(self.replica.local().node);
        }
        let leader = self.metrics.current_leader;
        let leader = leader.filter(|id| *id != self.metrics.id && self.replica.hears_leader())?;
        // An empty replica has no membership yet.
        let is_on = |node: &u64| {
            self.description(*node)
                .is_some_and(|other| other.replica == leader)
        };
        let member = self.members().get_node(&leader).map(|on| on.node);
        member.or_else(|| self.polled.keys().copied().find(is_on))
    }

    pub(super) fn status(&self) -> GroupStatus {
        let local = self.replica.local();
        let mut active = self.active();
        if let Some(leader) = active.and_then(|node| self.description(node)) {
            let status = GroupStatus::of(leader);
            if status.is_from_leader() {
                return GroupStatus {
                    node: local.node,
                    ..status
                };
            }
            // A leader without a majority still sends heartbeats. Only a voter among three completes a majority by itself.
            let voters: Vec<u64> = self.members().voter_ids().collect();
            active = active.filter(|_| voters.len() <= 3 && voters.contains(&self.metrics.id));
        }
        let leads = active == Some(local.node);
        let members = self.nodes().into_iter().map(|node| {
            let member = self.member(node, active);
            if leads {
                self.with_progress(member)
            } else {
                member
            }
        });
        GroupStatus {
            node: local.node,
            active,
            quorum: active.is_some(),
            epoch: local.store.state().epoch.get(),
            settled: leads
                && self.is_membership_committed()
                && membership::is_settled(self.members(), &self.targets()),
            members: members.collect(),
        }
    }

    /// What any replica can say about the one on `node`.
    fn member(&self, node: u64, active: Option<u64>) -> MemberStatus {
        let local = self.replica.local();
        let replica = membership::member_on(self.members(), node).unwrap_or(0);
        let (connected, problem, client_address) = match self.polled.get(&node) {
            Some(Ok(other)) => (
                true,
                GroupStatus::of(other)
                    .member(node)
                    .and_then(|own| own.problem.clone()),
                other.client_address.clone(),
            ),
            Some(Err(problem)) => (false, Some(problem.clone()), String::new()),
            None if node == local.node => {
                let health = local.store.health();
                (
                    true,
                    health.damage.or(health.problem),
                    local.config.client_address.clone(),
                )
            }
            None => (false, None, String::new()),
        };
        MemberStatus {
            node,
            replica,
            role: if active == Some(node) {
                Role::Active
            } else if self.members().voter_ids().any(|id| id == replica) {
                Role::Replica
            } else {
                Role::Learner
            },
            connected,
            in_sync: active == Some(node),
            problem,
            client_address,
            ..MemberStatus::default()
        }
    }

    /// Adds what only the leader knows.
    fn with_progress(&self, mut member: MemberStatus) -> MemberStatus {
        let (local, id) = (self.replica.local(), member.replica);
        if member.node == local.node {
            return member;
        }
        let matched = self.matched(id);
        let runs = self
            .description(member.node)
            .is_some_and(|other| other.replica == id);
        member.connected = runs && self.follows(id);
        member.in_sync = runs && self.is_in_sync(id);
        member.lag_entries = self
            .metrics
            .last_log_index
            .next_index()
            .saturating_sub(matched.next_index());
        member.lag_bytes = local.store.bytes_after(matched.index());
        if !member.in_sync {
            member.problem = member.problem.or_else(|| local.contacts.problem(id));
        }
        member
    }
}
