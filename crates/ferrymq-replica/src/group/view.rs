//! Derives a group's state from Raft's metrics and the other nodes' descriptions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::{Instant as _, LogIdOptionExt as _, LogIndexOptionExt as _};

use ferrymq_proto::replica_v1 as pb;

use super::Metrics;
use super::answer::Answer;
use super::commit_times::CommitTimes;
use super::contacts::REVERTED;
use super::error::Ended;
use super::membership::{self, Change, Targets};
use super::recovery::DIFFERENT;
use super::replica::Replica;
use super::status::{GroupStatus, MemberStatus, Role, SpaceProblem};
use crate::types::{LogId, Members};

/// The result of the last poll of each other node.
pub(super) type Polled = BTreeMap<u64, Result<Answer, String>>;

/// What a replica knows at one moment.
pub(super) struct View<'a> {
    replica: &'a Replica,
    metrics: &'a Metrics,
    polled: &'a Polled,
    wanted: BTreeSet<u64>,
    remote: BTreeSet<u64>,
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
            remote: replica.remote(),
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
        Some(&self.answer(node)?.description)
    }

    fn answer(&self, node: u64) -> Option<&Answer> {
        self.polled.get(&node)?.as_ref().ok()
    }

    fn answer_of(&self, replica: u64) -> Option<&Answer> {
        let mut answers = self.polled.values().flatten();
        answers.find(|answer| answer.description.replica == replica)
    }

    fn leads(&self) -> bool {
        self.replica.local().elections.has_majority(self.metrics)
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
            || (self.follows(replica)
                && matched.is_some()
                && matched >= self.sync_mark
                && self.is_verified(replica))
    }

    /// Whether its checksum is this replica's, and it has lost nothing.
    fn is_verified(&self, replica: u64) -> bool {
        let local = self.replica.local();
        local.contacts.rejection(replica).is_none()
            && self.answer_of(replica).is_some_and(|answer| {
                local.agreement.is_equal(replica)
                    && answer.own().copy.is_some_and(|copy| !copy.is_recovering)
            })
    }

    /// Whether another voter is fit to lead, and has a log that is at least as recent as this one's.
    pub(super) fn has_better_candidate(&self) -> bool {
        let own = self.replica.own_status();
        let last = |member: &MemberStatus| member.copy.map(|copy| (copy.term, copy.index));
        let others = self
            .members()
            .voter_ids()
            .filter_map(|id| self.answer_of(id));
        (!own.electable || own.sick.is_some())
            && others
                .map(Answer::own)
                .any(|other| other.electable && other.sick.is_none() && last(&other) >= last(&own))
    }

    /// How this replica differs from a majority, according to the others.
    pub(super) fn divergence(&self) -> Option<String> {
        let local = self.replica.local();
        self.polled.iter().find_map(|(node, answer)| {
            let answer = answer.as_ref().ok().filter(|answer| answer.description.group == local.group.get())?;
            let state = &answer.state;
            if local.agreement.is_outvoted_by(answer.description.replica, state.confirmed_end) {
                let node = local.links.name_of(*node);
                return Some(format!("the checksum of its applied entries is not that of node {node}, which a majority confirms"));
            }
            state.diverged.get(&self.metrics.id).cloned()
        })
    }

    /// Whether writes may be slowed for it.
    pub(super) fn is_catching_up(&self, replica: u64) -> bool {
        self.answer_of(replica).is_some()
            && (self.members().get_node(&replica)).is_some_and(|on| !self.remote.contains(&on.node))
            && self.leads()
            && !self.is_in_sync(replica)
    }

    fn targets(&self) -> Targets {
        let group = self.replica.local().group.get();
        let targets = self.wanted.iter().map(|&node| {
            let found = self
                .description(node)
                .filter(|other| [0, group].contains(&other.group))
                .filter(|other| self.former_node(other.replica, node).is_none());
            let found = found.map(|other| other.replica);
            (
                node,
                found.or_else(|| membership::member_on(self.members(), node)),
            )
        });
        targets.collect()
    }

    /// The node on which the group knows a replica, if that is not the `node` where it runs.
    fn former_node(&self, replica: u64, node: u64) -> Option<u64> {
        let known = self.members().get_node(&replica)?.node;
        (known != node).then_some(known)
    }

    fn is_membership_committed(&self) -> bool {
        self.metrics.membership_config == self.metrics.committed_membership_config
    }

    pub(super) fn next_change(&self) -> Option<Change> {
        if !self.leads() || !self.is_membership_committed() {
            return None;
        }
        membership::next_change(self.members(), &self.targets(), &self.remote, |id| {
            self.is_in_sync(id)
        })
    }

    /// Why this replica must end, according to the others.
    pub(super) fn verdict(&self) -> Option<Ended> {
        let local = self.replica.local();
        let group = local.group.get();
        if let Some(former) = self.former_node(self.metrics.id, local.node) {
            return Some(Ended::Outdated(format!(
                "its group knows it on node id {former}, but this node has id {}: the node has joined the cluster again, or the directory is another node's",
                local.node
            )));
        }
        self.polled.iter().find_map(|(node, answer)| {
            let answer = answer.as_ref().ok()?;
            let other = &answer.description;
            if group != 0 && other.group > group {
                let node = local.links.name_of(*node);
                let cause =
                    format!("node {node} belongs to a newer group, made by a forced recovery");
                return Some(Ended::Outdated(cause));
            }
            let status = answer.status();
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
    pub(super) fn space_problem(&self) -> Option<SpaceProblem> {
        let (mut with_room, mut problem) = (0, None);
        for id in self.members().voter_ids().filter(|id| self.follows(*id)) {
            let node = self.members().get_node(&id)?.node;
            match self
                .description(node)
                .and_then(|other| other.space_problem.as_ref())
            {
                Some(cause) => {
                    let name = self.replica.local().links.name_of(node);
                    problem = Some(SpaceProblem {
                        text: format!("the replica on node {name}: {cause}"),
                        is_disk_full: self.answer(node).is_some_and(Answer::is_disk_full),
                    });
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
        // Raft's metrics name a new leader only once its vote is stored.
        let local = self.replica.local();
        let heard = local
            .elections
            .leader_within(local.config.silence_max())?
            .leader_id;
        let leader = (heard.term >= self.metrics.current_term).then_some(heard.voted_for)?;
        // An empty replica has no membership yet.
        let is_on = |node: &u64| {
            self.description(*node)
                .is_some_and(|other| other.replica == leader)
        };
        let member = self.members().get_node(&leader).map(|on| on.node);
        member.or_else(|| self.polled.keys().copied().find(is_on))
    }

    pub(super) fn status(&self, commits: &CommitTimes) -> GroupStatus {
        let local = self.replica.local();
        let mut active = self.active();
        if let Some(leader) = active.and_then(|node| self.answer(node)) {
            let status = leader.status();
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
                self.with_progress(member, commits)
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
                && membership::is_settled(self.members(), &self.targets(), &self.remote),
            members: members.collect(),
        }
    }

    /// What any replica can say about the one on `node`.
    fn member(&self, node: u64, active: Option<u64>) -> MemberStatus {
        let local = self.replica.local();
        let replica = membership::member_on(self.members(), node).unwrap_or(0);
        let own = match self.polled.get(&node) {
            Some(Ok(answer)) => MemberStatus {
                connected: true,
                client_address: answer.description.client_address.clone(),
                ..answer.own()
            },
            Some(Err(problem)) => MemberStatus {
                problem: Some(problem.clone()),
                ..MemberStatus::default()
            },
            None if node == local.node => self.replica.own_status(),
            None => MemberStatus::default(),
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
            in_sync: active == Some(node),
            lag_entries: 0,
            lag_bytes: 0,
            lag: Duration::ZERO,
            ..own
        }
    }

    /// Adds what only the leader knows.
    fn with_progress(&self, mut member: MemberStatus, commits: &CommitTimes) -> MemberStatus {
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
        member.lag = commits.age_of(matched.next_index());
        if local.agreement.differs(id) || local.contacts.is_disputed(id) {
            member.in_sync = false;
            member.problem = Some(DIFFERENT.to_owned());
        }
        if !member.in_sync {
            let problem = local.contacts.rejection(id).or(member.problem);
            member.problem = problem.or_else(|| local.contacts.problem(id));
        }
        member
    }
}
