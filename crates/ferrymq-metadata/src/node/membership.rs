//! Who is part of the cluster: nodes come, begin to vote, lead and go.
//!
//! The leader makes each change, one after another; any other node passes it on. A node that comes is a learner until it has caught up, and
//! is then made a voter by the leader. Numbers of nodes are never used again (invariant R4).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, Instant as _, RaftMetrics};
use tokio::time::{Instant, sleep, timeout};

use ferrymq_proto::raft_v1 as wire;
use ferrymq_proto::storage::FormatError;

use crate::config::{MEMBERS_MAX, Member, check_members};
use crate::error::MembershipError;
use crate::node::leader::{Attempt, Miss, PAUSE, redirect};
use crate::node::{Inner, Metadata};
use crate::peers::PeerClient;
use crate::sites::Sites;
use crate::types::{PeerNode, StoredMembership, TypeConfig};
use ferrymq_raft::Node as _;
use ferrymq_raft::stored_membership_from_proto;

/// Nodes that the leader makes voters: a majority of them has to have each definition. Others stay learners until a voter goes.
pub const VOTERS_MAX: usize = 7;
/// Entries that a learner may lack when it becomes a voter: it has them in no time, and under load there is always one.
const VOTER_LAG_MAX: u64 = 64;
/// Unknown callers have the others asked about them once in this time at most.
const ASK_PAUSE: Duration = Duration::from_secs(1);
/// How long the leader waits after a node could not be made a voter.
const PROMOTION_PAUSE: Duration = Duration::from_secs(1);

/// A change of who is part of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Change {
    /// A node comes, perhaps in place of another.
    Add {
        node: Box<PeerNode>,
        replaces: Option<u64>,
    },
    /// A node goes.
    Remove(u64),
    /// A voter is to lead.
    Lead(u64),
    /// A node has another address.
    Move { node: u64, address: String },
    /// The nodes of this site are to vote.
    SwitchSite(String),
}

/// The leader's decision: the number of the node that a change was about, or why the change must not be made.
pub(crate) type Changed = Result<u64, String>;

type Raft = RaftMetrics<TypeConfig>;

fn refused(why: impl Into<String>) -> Attempt<Changed> {
    Ok(Err(why.into()))
}

fn no<T>(leader: Option<u64>, why: impl Into<String>) -> Attempt<T> {
    Err(Miss::not_taken(leader, why))
}

impl Inner {
    /// The nodes of the cluster as this node knows them: by its log, or as others told it while it lagged. Until its log reaches its own
    /// admission, those that it was configured or joined with: the members of earlier entries may all be gone.
    pub(crate) fn nodes(&self) -> BTreeMap<u64, PeerNode> {
        self.nodes_among(|_| true)
    }

    /// One of [`Self::nodes`]. Each call from another node looks its caller up, so the others are not copied.
    pub(crate) fn node(&self, id: u64) -> Option<PeerNode> {
        self.nodes_among(|other| other == id).remove(&id)
    }

    fn nodes_among(&self, is_wanted: impl Fn(u64) -> bool) -> BTreeMap<u64, PeerNode> {
        let own = Arc::clone(&self.raft.metrics().borrow_watched().membership_config);
        let (own_id, highest) = (self.config.node, self.applied.borrow().highest_node);
        let told = self.told_members.lock();
        let newest = told.as_ref().filter(|told| told.log_id() > own.log_id());
        let newest = newest.unwrap_or(&own);
        let is_before_join = newest.get_node(&own_id).is_none() && highest < own_id;
        if newest.nodes().next().is_none() || is_before_join {
            let configured = self.config.members.iter().filter(|m| is_wanted(m.id));
            return configured.map(|m| (m.id, PeerNode::from(m))).collect();
        }
        let wanted = newest.nodes().filter(|(id, _)| is_wanted(**id));
        wanted.map(|(id, n)| (*id, n.clone())).collect()
    }

    /// A node of the cluster.
    pub(crate) fn member(&self, id: u64) -> Option<Member> {
        self.node(id).map(|node| node.member(id))
    }

    /// The other nodes of the cluster.
    pub(crate) fn others(&self) -> Vec<Member> {
        let others = self
            .nodes()
            .into_iter()
            .filter(|(id, _)| *id != self.config.node);
        others.map(|(id, node)| node.member(id)).collect()
    }

    /// Whether a node was part of the cluster and surely is no more: every number up to the highest was some node's.
    pub(crate) fn was_removed(&self, id: u64) -> bool {
        let metrics = self.raft.metrics();
        let members = Arc::clone(&metrics.borrow_watched().committed_membership_config);
        members.voter_ids().next().is_some()
            && members.get_node(&id).is_none()
            && id <= self.applied.borrow().highest_node
    }

    /// Asks the nodes that this one knows who is part of the cluster: a caller that it does not know may have come while it was away.
    pub(crate) async fn ask_for_members(&self) {
        let mut asked = self.members_asked.lock().await;
        if asked.is_some_and(|at| at.elapsed() < ASK_PAUSE) {
            return;
        }
        self.probe_others().await;
        *asked = Some(Instant::now());
    }

    /// The status of each other node that answers. Takes note of a newer membership.
    pub(crate) async fn probe_others(&self) -> Vec<wire::GetStatusResponse> {
        let answers = self.probe_all(self.others()).await.into_iter();
        let mut answers: Vec<_> = answers.filter_map(|(_, answer)| answer.ok()).collect();
        for answer in &mut answers {
            let members = answer.membership.take();
            if let Some(Ok(members)) = members.map(stored_membership_from_proto) {
                self.tell_members(members);
            }
        }
        answers
    }

    fn tell_members(&self, members: StoredMembership) {
        let mut told = self.told_members.lock();
        if told.as_ref().is_none_or(|t| members.log_id() > t.log_id()) {
            *told = Some(members);
        }
    }

    /// Whether a node has answered this one, which leads, of late.
    fn answers(&self, metrics: &Raft, id: u64) -> bool {
        let patience = self.config.election_timeout.saturating_mul(2);
        let heard = metrics.heartbeat.as_ref().and_then(|h| h.get(&id));
        let recently = heard
            .and_then(|at| at.as_ref())
            .is_some_and(|at| at.elapsed() <= patience);
        id == self.config.node || recently
    }

    /// Makes a change if this node leads.
    pub(crate) async fn change_here(&self, change: &Change, time: Duration) -> Attempt<Changed> {
        let index = self.read_index_here(time).await?;
        // The number of a new node depends on all earlier memberships.
        if self
            .wait_applied(index, Instant::now() + time)
            .await
            .is_err()
        {
            return no(None, "the leader has not applied its log yet");
        }
        // Before the lock: an address that does not answer must not hold up other changes.
        if let Change::Move { node, address } = change
            && let Err(why) = self.check_move(*node, address, time / 2).await
        {
            return refused(why);
        }
        let one_at_a_time = timeout(time, self.changes.lock()).await;
        let Ok(_one_at_a_time) = one_at_a_time else {
            return no(None, "another membership change is in progress");
        };
        let changed = match change {
            Change::Add { node, replaces } => self.add(node, *replaces, time).await,
            Change::Remove(id) => self.remove(*id, time).await,
            Change::Lead(id) => self.hand_over(*id).await,
            Change::Move { node, address } => self.set_address(*node, address, time).await,
            Change::SwitchSite(site) => self.switch_site(site, time).await,
        };
        if let Ok(Ok(node)) = &changed {
            let what = change.word();
            tracing::info!(id = "FMQ9075I", node, what, "cluster membership changed");
        }
        changed
    }

    async fn add(
        &self,
        node: &PeerNode,
        replaces: Option<u64>,
        time: Duration,
    ) -> Attempt<Changed> {
        let members = self.metrics().membership_config;
        let same = |n: &PeerNode| n.instance.is_some() && n.instance == node.instance;
        if let Some((id, _)) = members.nodes().find(|(_, n)| same(n)) {
            // Asked again, since the answer was lost.
            return Ok(Ok(*id));
        }
        if let Err(why) = Sites(Arc::clone(&members)).check_join(node.site(), replaces) {
            return refused(why);
        }
        if let Some(old) = replaces.filter(|old| members.get_node(old).is_some())
            && let Err(why) = self.remove(old, time).await?
        {
            return refused(why);
        }
        let members = self.metrics().membership_config;
        for (id, other) in members.nodes() {
            if other.name == node.name {
                return refused(format!(
                    "node {} (node {id}) already exists; join under another name, or use a token created with --replace",
                    other.name
                ));
            }
            if !node.certificate.is_empty() && other.certificate == node.certificate {
                return refused(format!(
                    "node {} (node {id}) has this certificate ({}): each node needs its own",
                    other.name, node.certificate
                ));
            }
        }
        let numbers = members.nodes().map(|(id, _)| *id).max();
        let highest = numbers
            .unwrap_or(0)
            .max(self.applied.borrow().highest_node)
            .max(self.peers.identity.highest_met());
        let id = highest.saturating_add(1);
        if members.nodes().count() >= MEMBERS_MAX {
            return refused(format!("a cluster has at most {MEMBERS_MAX} nodes"));
        }
        if let Err(error) = check_members(&[node.member(id)], false) {
            return refused(error.to_string());
        }
        let adding = self.raft.add_learner(id, node.clone(), false);
        self.ended(id, timeout(time, adding).await)
    }

    async fn remove(&self, id: u64, time: Duration) -> Attempt<Changed> {
        let metrics = self.metrics();
        let members = &metrics.membership_config;
        if members.get_node(&id).is_none() {
            return if self.was_removed(id) {
                Ok(Ok(id))
            } else {
                refused(format!("there is no node {id}"))
            };
        }
        let mut voters: BTreeSet<u64> = members.voter_ids().collect();
        let change = if voters.remove(&id) {
            if voters.is_empty() {
                return refused(format!("node {id} is the last voter and cannot be removed"));
            }
            // They are asked now: a change that no majority confirms would hold up every other.
            let others = voters.iter().filter(|v| **v != self.config.node);
            let asked = others.filter_map(|v| self.member(*v));
            let answers = self.probe_all(asked.collect()).await;
            let up = |v: &u64| {
                let answered = |(m, a): &(Member, Result<_, _>)| m.id == *v && a.is_ok();
                *v == self.config.node || answers.iter().any(answered)
            };
            let (up, down): (Vec<u64>, Vec<u64>) = voters.iter().partition(|v| up(v));
            if up.len() <= voters.len() / 2 {
                return refused(format!(
                    "without node {id} there would be no majority, as these nodes do not answer: {down:?}; start them, or remove them first"
                ));
            }
            if id == self.config.node {
                // Who goes does not lead; the next leader is asked again.
                let matched = |id: &u64| metrics.replication.as_ref().and_then(|r| *r.get(id)?);
                let Some(next) = up.into_iter().max_by_key(matched) else {
                    return no(None, "no other node can become leader");
                };
                return match self.hand_over(next).await? {
                    Ok(next) => no(Some(next), "a leadership transfer is in progress"),
                    Err(why) => refused(why),
                };
            }
            ChangeMembers::ReplaceAllVoters(voters)
        } else {
            ChangeMembers::RemoveNodes([id].into())
        };
        let removing = self.raft.change_membership(change, false);
        self.ended(id, timeout(time, removing).await)
    }

    /// Lets a voter lead, and waits until somebody else does.
    async fn hand_over(&self, to: u64) -> Attempt<Changed> {
        if to == self.config.node {
            return Ok(Ok(to));
        }
        let metrics = self.metrics();
        if !metrics.membership_config.voter_ids().any(|v| v == to) {
            return refused(format!("node {to} is not a voter and cannot become leader"));
        }
        if let Some(member) = self.member(to)
            && let Some(problem) = self.voter_problem_of(&member).await
        {
            return no(None, format!("node {to} cannot become leader: {problem}"));
        }
        if let Err(error) = self.raft.trigger().transfer_leader(to).await {
            return no(None, error.to_string());
        }
        let wait = self
            .raft
            .wait(Some(self.config.election_timeout.saturating_mul(3)));
        let has_moved = |it: &Raft| it.current_leader.is_some_and(|id| id != self.config.node);
        match wait
            .metrics(has_moved, "another leader")
            .await
            .ok()
            .and_then(|it| it.current_leader)
        {
            Some(leader) if leader == to => Ok(Ok(to)),
            Some(leader) => no(Some(leader), format!("node {leader} was elected")),
            None => no(None, format!("node {to} did not take over in time")),
        }
    }

    async fn set_address(&self, id: u64, address: &str, time: Duration) -> Attempt<Changed> {
        let members = self.metrics().membership_config;
        let Some(known) = members.get_node(&id) else {
            return refused(format!("there is no node {id}"));
        };
        if known.address == address {
            return Ok(Ok(id));
        }
        let moved = PeerNode {
            address: address.to_owned(),
            ..known.clone()
        };
        let change = ChangeMembers::SetNodes([(id, moved)].into());
        let moving = self.raft.change_membership(change, true);
        self.ended(id, timeout(time, moving).await)
    }

    /// How a change of the membership ended.
    pub(super) fn ended<T, E>(
        &self,
        id: u64,
        ended: Result<Result<T, RaftError<TypeConfig, ClientWriteError<TypeConfig>>>, E>,
    ) -> Attempt<Changed> {
        match ended {
            Ok(Ok(_)) => Ok(Ok(id)),
            Ok(Err(RaftError::APIError(error))) => match error {
                ClientWriteError::ForwardToLeader(to) => Err(self.not_leading(to.leader_id)),
                ClientWriteError::ChangeMembershipError(
                    error @ (ChangeMembershipError::InProgress(_)
                    | ChangeMembershipError::UncommittedLeaderLog(_)),
                ) => no(None, error.to_string()),
                ClientWriteError::LogEntryDiscarded(_) => {
                    Err(Miss::in_doubt(None, "the leader lost its leadership"))
                }
                error @ (ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_)) => refused(error.to_string()),
            },
            Ok(Err(RaftError::Fatal(error))) => Err(Miss::in_doubt(None, error.to_string())),
            Err(_) => Err(Miss::in_doubt(None, "no majority confirmed it in time")),
        }
    }

    /// Has the node that leads make a change, by what this node knows.
    pub(crate) async fn change_there(
        &self,
        leader: u64,
        change: &Change,
        time: Duration,
    ) -> Attempt<Changed> {
        use wire::change_members_response::Result as Pb;

        let ask =
            |mut client: PeerClient, request| async move { client.change_members(request).await };
        match self
            .call_leader(leader, time, change.to_proto(), ask)
            .await?
            .result
        {
            Some(Pb::Done(id)) => Ok(Ok(id)),
            Some(Pb::Refused(why)) => refused(why),
            Some(Pb::Redirect(to)) => Err(Miss::redirected(leader, to)),
            Some(Pb::InDoubt(why)) => Err(Miss::in_doubt(None, why)),
            None => Err(Miss::malformed(leader)),
        }
    }

    /// Has a change made, wherever the leader is, and returns the number of the node that it was about.
    pub(crate) async fn change(&self, change: &Change) -> Result<u64, MembershipError> {
        let attempt = |leader, time| async move {
            if leader == self.config.node {
                self.change_here(change, time).await
            } else {
                self.change_there(leader, change, time).await
            }
        };
        let deadline = Instant::now() + self.config.propose_timeout;
        match self.at_leader(deadline, attempt).await {
            Ok((changed, _)) => changed.map_err(MembershipError::Refused),
            Err(Miss::InDoubt { why, .. }) => Err(MembershipError::InDoubt(why)),
            Err(miss) => Err(MembershipError::NoQuorum(miss.why())),
        }
    }

    fn leads(&self, metrics: &Raft) -> bool {
        metrics.current_leader == Some(self.config.node)
    }

    /// Whether a node answers this one, which leads, and has nearly all of its log.
    pub(super) fn has_caught_up(&self, metrics: &Raft, id: u64) -> bool {
        let matched = metrics.replication.as_ref().and_then(|all| *all.get(&id)?);
        let reach = matched.map(|it| it.index.saturating_add(VOTER_LAG_MAX));
        id == self.config.node || (reach >= metrics.last_log_index && self.answers(metrics, id))
    }

    /// The learner that is to vote next, if this node leads.
    fn next_voter(&self, metrics: &Raft) -> Option<u64> {
        let members = &metrics.membership_config;
        let voters: BTreeSet<u64> = members.voter_ids().collect();
        if !self.leads(metrics) || voters.len() >= VOTERS_MAX {
            return None;
        }
        let sites = Sites(Arc::clone(members));
        let mut learners = members.nodes().filter(|(id, node)| {
            !node.stays_learner && !voters.contains(*id) && !sites.is_remote(**id)
        });
        learners
            .find(|(id, _)| self.has_caught_up(metrics, **id))
            .map(|(id, _)| *id)
    }

    /// Whether this node leads and a change is unfinished. A change of voters is two log entries, and the leader that
    /// wrote the first may have failed before the second.
    fn has_unfinished_change(&self, metrics: &Raft) -> bool {
        let sets = metrics.membership_config.membership().get_joint_config();
        sets.len() > 1 && self.leads(metrics)
    }

    async fn finish_change(&self) {
        let _one_at_a_time = self.changes.lock().await;
        let metrics = self.metrics();
        if !self.has_unfinished_change(&metrics) {
            return;
        }
        // Voters that lose their vote leave the cluster, except in a switch of sites.
        let retains = Sites(metrics.membership_config).have_remote_voters();
        // No change of its own, so it is harmless if the metrics lag.
        let finishing = self
            .raft
            .change_membership(ChangeMembers::AddVoterIds(BTreeSet::new()), retains);
        if let Ok(Ok(_)) = timeout(self.config.propose_timeout, finishing).await {
            tracing::info!(
                id = "FMQ9510I",
                "finished an interrupted change of the cluster's voters"
            );
        }
    }

    /// Finishes interrupted changes and makes learners that have caught up voters, for as long as Raft runs.
    pub(crate) async fn promote(self: Arc<Self>) {
        let mut metrics = self.raft.metrics();
        loop {
            let now = metrics.borrow_watched().clone();
            if self.has_unfinished_change(&now) {
                self.finish_change().await;
                sleep(PAUSE).await;
                continue;
            }
            let sites = Sites(Arc::clone(&now.membership_config));
            if self.leads(&now) && sites.have_remote_voters() {
                // A new cluster begins with all its nodes as voters.
                let one_at_a_time = self.changes.lock().await;
                let sites = Sites(self.metrics().membership_config);
                drop(
                    self.switch_site(sites.active(), self.config.propose_timeout)
                        .await,
                );
                drop(one_at_a_time);
                sleep(PAUSE).await;
                continue;
            }
            if let Some(id) = self.next_voter(&now) {
                let one_at_a_time = self.changes.lock().await;
                let change = ChangeMembers::AddVoterIds([id].into());
                let promoting = self.raft.change_membership(change, true);
                let ended = timeout(self.config.propose_timeout, promoting).await;
                drop(one_at_a_time);
                match self.ended(id, ended) {
                    Ok(Ok(_)) => {
                        tracing::info!(id = "FMQ9076I", node = id, "node promoted to voter");
                    }
                    problem => {
                        tracing::info!(node = id, ?problem, "node not yet promoted to voter");
                        sleep(PROMOTION_PAUSE).await;
                    }
                }
            }
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }
}

impl Change {
    /// What becomes of the node, for the log.
    const fn word(&self) -> &'static str {
        match self {
            Self::Add { .. } => "joins",
            Self::Remove(_) => "leaves",
            Self::Lead(_) => "leads",
            Self::Move { .. } => "has another address",
            Self::SwitchSite(_) => "is in the active site",
        }
    }

    fn to_proto(&self) -> wire::ChangeMembersRequest {
        use wire::change_members_request::Change as Pb;

        let change = match self {
            Self::Add { node, replaces } => Pb::Add(wire::AddMember {
                node: Some(node.to_proto(0)),
                replaces: replaces.unwrap_or(0),
            }),
            Self::Remove(id) => Pb::Remove(*id),
            Self::Lead(id) => Pb::Lead(*id),
            Self::SwitchSite(site) => Pb::SwitchSite(site.clone()),
            Self::Move { node, address } => {
                let moved = PeerNode {
                    address: address.clone(),
                    ..PeerNode::default()
                };
                Pb::Move(moved.to_proto(*node))
            }
        };
        wire::ChangeMembersRequest {
            change: Some(change),
        }
    }

    /// Reads a change that another node passes on.
    pub(crate) fn from_proto(request: wire::ChangeMembersRequest) -> Result<Self, FormatError> {
        use wire::change_members_request::Change as Pb;

        Ok(
            match request.change.ok_or(FormatError::Missing("change"))? {
                Pb::Add(add) => {
                    let node = add.node.ok_or(FormatError::Missing("node"))?;
                    Self::Add {
                        node: Box::new(PeerNode::from_proto(node)?.1),
                        replaces: Some(add.replaces).filter(|id| *id != 0),
                    }
                }
                Pb::Remove(id) => Self::Remove(id),
                Pb::Lead(id) => Self::Lead(id),
                Pb::SwitchSite(site) => Self::SwitchSite(site),
                Pb::Move(node) => Self::Move {
                    node: node.id,
                    address: node.address,
                },
            },
        )
    }
}

/// What the leader answers.
pub(crate) fn changed_to_proto(changed: Attempt<Changed>) -> wire::ChangeMembersResponse {
    use wire::change_members_response::Result as Pb;

    let result = Some(match changed {
        Ok(Ok(id)) => Pb::Done(id),
        Ok(Err(why)) => Pb::Refused(why),
        Err(Miss::NotTaken { leader, .. }) => Pb::Redirect(redirect(leader)),
        Err(Miss::Stopped(_)) => Pb::Redirect(redirect(None)),
        Err(Miss::InDoubt { why, .. }) => Pb::InDoubt(why),
    });
    wire::ChangeMembersResponse { result }
}

impl Metadata {
    /// The nodes of the cluster as this node knows them, by number.
    #[must_use]
    pub fn nodes(&self) -> Vec<Member> {
        let nodes = self.inner.nodes();
        nodes.iter().map(|(id, node)| node.member(*id)).collect()
    }

    /// One of [`Metadata::nodes`].
    #[must_use]
    pub fn member(&self, id: u64) -> Option<Member> {
        self.inner.member(id)
    }

    /// Takes a node out of the cluster, wherever the leader is. The others go on; if it leads, another one leads first.
    ///
    /// # Errors
    /// [`MembershipError::Refused`] for the last voter, for one without which there would be no majority, and for a node that never was;
    /// [`MembershipError::NoQuorum`], [`MembershipError::InDoubt`].
    pub async fn remove(&self, node: u64) -> Result<(), MembershipError> {
        self.inner.change(&Change::Remove(node)).await.map(drop)
    }

    /// Hands leadership to a voter, wherever the leader is, and returns once it leads.
    ///
    /// # Errors
    /// As [`Metadata::remove`].
    pub async fn lead(&self, node: u64) -> Result<(), MembershipError> {
        self.inner.change(&Change::Lead(node)).await.map(drop)
    }
}
