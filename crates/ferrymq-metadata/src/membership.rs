//! Who is part of the cluster: nodes come, begin to vote, lead and go.
//!
//! The leader makes each change, one after another; any other node passes it on. A node that comes is a learner until it has caught up, and
//! is then made a voter by the leader. Numbers of nodes are never used again (invariant R4).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, Instant as _, RaftMetrics};
use tokio::time::{Instant, sleep, timeout};

use ferrymq_proto::raft_v1 as wire;
use ferrymq_proto::storage::FormatError;

use crate::config::{MEMBERS_MAX, Member, check_members};
use crate::consensus::has_committed_in_term;
use crate::error::MembershipError;
use crate::handle::{Inner, Metadata};
use crate::network::{was_not_sent, was_refused};
use crate::peers::lock;
use crate::propose::{NotLeading, PAUSE};
use crate::raft::Node as _;
use crate::types::{PeerNode, StoredMembership, TypeConfig, stored_membership_from_proto};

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
}

/// What became of a change on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Changed {
    /// The number of the node that it was about.
    Done(u64),
    /// Surely not made; perhaps by who leads.
    No { leader: Option<u64>, why: String },
    /// It must not be made, for this reason.
    Refused(String),
    /// It may or may not take effect. Asking again is safe.
    Unknown(String),
}

type Raft = RaftMetrics<TypeConfig>;

pub(crate) fn no(leader: Option<u64>, why: impl Into<String>) -> Changed {
    let why = why.into();
    Changed::No { leader, why }
}

/// A node in words: its name, and its number.
struct Called<'a>(u64, &'a PeerNode);

impl fmt::Display for Called<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (node {})", self.1.name, self.0)
    }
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
        let told = lock(&self.told_members);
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

    /// As [`Self::member`], but `None` until this node is part of a cluster.
    pub(crate) fn stored_member(&self, id: u64) -> Option<Member> {
        let members = Arc::clone(&self.raft.metrics().borrow_watched().membership_config);
        members.get_node(&id).and_then(|_| self.member(id))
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
        let others = self.nodes().into_iter();
        let others = others.filter(|(id, _)| *id != self.config.node);
        let others = others.map(|(id, node)| node.member(id)).collect();
        let answers = self.probe_all(others).await.into_iter();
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
        let mut told = lock(&self.told_members);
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
    pub(crate) async fn change_here(&self, change: &Change, time: Duration) -> Changed {
        match self.read_index_here(time).await {
            Ok(index) => {
                // openraft would let a new leader change the members before that.
                if self
                    .wait_applied(index, Instant::now() + time)
                    .await
                    .is_err()
                {
                    return no(None, "the leader has not committed its first entry yet");
                }
            }
            Err(NotLeading::Other { leader, why }) => return no(leader, why),
            Err(NotLeading::Stopped(why)) => return no(None, why),
        }
        // Before the lock: an address that does not answer must not hold up other changes.
        if let Change::Move { node, address } = change
            && let Err(why) = self.check_move(*node, address, time / 2).await
        {
            return Changed::Refused(why);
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
        };
        if let Changed::Done(node) = &changed {
            let what = change.word();
            tracing::info!(id = "FMQ9075I", node, what, "cluster membership changed");
        }
        changed
    }

    async fn add(&self, node: &PeerNode, replaces: Option<u64>, time: Duration) -> Changed {
        let members = self.metrics().membership_config;
        let same = |n: &PeerNode| n.instance.is_some() && n.instance == node.instance;
        if let Some((id, _)) = members.nodes().find(|(_, n)| same(n)) {
            // Asked again, since the answer was lost.
            return Changed::Done(*id);
        }
        if let Some(old) = replaces.filter(|old| members.get_node(old).is_some()) {
            match self.remove(old, time).await {
                Changed::Done(_) => {}
                other => return other,
            }
        }
        let members = self.metrics().membership_config;
        for (id, other) in members.nodes() {
            if other.name == node.name {
                return Changed::Refused(format!(
                    "node {} already exists; join under another name, or use a token created with --replace",
                    Called(*id, other)
                ));
            }
            if !node.certificate.is_empty() && other.certificate == node.certificate {
                return Changed::Refused(format!(
                    "node {} has this certificate ({}): each node needs its own",
                    Called(*id, other),
                    node.certificate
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
            return Changed::Refused(format!("a cluster has at most {MEMBERS_MAX} nodes"));
        }
        if let Err(error) = check_members(&[node.member(id)], false) {
            return Changed::Refused(error.to_string());
        }
        let adding = self.raft.add_learner(id, node.clone(), false);
        self.ended(id, timeout(time, adding).await)
    }

    async fn remove(&self, id: u64, time: Duration) -> Changed {
        let metrics = self.metrics();
        let members = &metrics.membership_config;
        if members.get_node(&id).is_none() {
            return if self.was_removed(id) {
                Changed::Done(id)
            } else {
                Changed::Refused(format!("there is no node {id}"))
            };
        }
        let mut voters: BTreeSet<u64> = members.voter_ids().collect();
        let change = if voters.remove(&id) {
            if voters.is_empty() {
                return Changed::Refused(format!(
                    "node {id} is the last voter and cannot be removed"
                ));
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
                return Changed::Refused(format!(
                    "without node {id} there would be no majority, as these nodes do not answer: {down:?}; start them, or remove them first"
                ));
            }
            if id == self.config.node {
                // Who goes does not lead; the next leader is asked again.
                let matched = |id: &u64| metrics.replication.as_ref().and_then(|r| *r.get(id)?);
                let next = up.into_iter().max_by_key(matched);
                return match next {
                    Some(next) => match self.hand_over(next).await {
                        Changed::Done(next) => {
                            no(Some(next), "a leadership transfer is in progress")
                        }
                        other => other,
                    },
                    None => no(None, "no other node can become leader"),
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
    async fn hand_over(&self, to: u64) -> Changed {
        if to == self.config.node {
            return Changed::Done(to);
        }
        let metrics = self.metrics();
        if !metrics.membership_config.voter_ids().any(|v| v == to) {
            return Changed::Refused(format!("node {to} is not a voter and cannot become leader"));
        }
        if let Some(member) = self.member(to)
            && let Some(problem) = self.voter_problem_of(&member).await
        {
            return no(None, format!("node {to} cannot become leader: {problem}"));
        }
        if let Err(error) = self.raft.trigger().transfer_leader(to).await {
            return no(None, error.to_string());
        }
        let mut metrics = self.raft.metrics();
        let patience = self.config.election_timeout.saturating_mul(3);
        let led_by_another = async {
            loop {
                let leader = metrics.borrow_watched().current_leader;
                if let Some(leader) = leader.filter(|l| *l != self.config.node) {
                    return leader;
                }
                if metrics.changed().await.is_err() {
                    return core::future::pending().await;
                }
            }
        };
        match timeout(patience, led_by_another).await {
            Ok(leader) if leader == to => Changed::Done(to),
            Ok(leader) => no(Some(leader), format!("node {leader} was elected")),
            Err(_) => no(None, format!("node {to} did not take over in time")),
        }
    }

    async fn set_address(&self, id: u64, address: &str, time: Duration) -> Changed {
        let members = self.metrics().membership_config;
        let Some(known) = members.get_node(&id) else {
            return Changed::Refused(format!("there is no node {id}"));
        };
        if known.address == address {
            return Changed::Done(id);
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
    fn ended<T, E>(
        &self,
        id: u64,
        ended: Result<Result<T, RaftError<TypeConfig, ClientWriteError<TypeConfig>>>, E>,
    ) -> Changed {
        match ended {
            Ok(Ok(_)) => Changed::Done(id),
            Ok(Err(RaftError::APIError(error))) => match error {
                ClientWriteError::ForwardToLeader(to) => no(
                    to.leader_id,
                    format!("node {} is not the leader", self.config.node),
                ),
                ClientWriteError::ChangeMembershipError(
                    error @ (ChangeMembershipError::InProgress(_)
                    | ChangeMembershipError::UncommittedLeaderLog(_)),
                ) => no(None, error.to_string()),
                ClientWriteError::LogEntryDiscarded(_) => {
                    Changed::Unknown("the leader lost its leadership".to_owned())
                }
                error @ (ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_)) => Changed::Refused(error.to_string()),
            },
            Ok(Err(RaftError::Fatal(error))) => Changed::Unknown(error.to_string()),
            Err(_) => Changed::Unknown("no majority confirmed it in time".to_owned()),
        }
    }

    /// Has the node that leads make a change, by what this node knows.
    pub(crate) async fn change_there(
        &self,
        leader: u64,
        change: &Change,
        time: Duration,
    ) -> Changed {
        let Some(member) = self.member(leader) else {
            return no(None, format!("node {leader} is not known"));
        };
        let mut client = match timeout(time, self.peers.client(&member)).await {
            Ok(Ok(client)) => client,
            Ok(Err(why)) => return no(None, why),
            Err(_) => return no(None, format!("no connection to node {leader} in time")),
        };
        let mut request = tonic::Request::new(change.to_proto());
        request.set_timeout(time);
        match timeout(time, client.change_members(request)).await {
            Ok(Ok(response)) => match self.peers.check_answer(leader, response.metadata()) {
                Ok(()) => Changed::from_proto(response.into_inner()),
                Err(why) => Changed::Unknown(why),
            },
            Ok(Err(status)) => {
                let why = self.peers.failed(leader, &status);
                self.peers.note(leader, Some(&why));
                if was_not_sent(&status) || was_refused(&status) {
                    no(None, why)
                } else {
                    Changed::Unknown(why)
                }
            }
            Err(_) => Changed::Unknown(format!("node {leader} did not answer in time")),
        }
    }

    /// Has a change made, wherever the leader is, and returns the number of the node that it was about.
    pub(crate) async fn change(&self, change: &Change) -> Result<u64, MembershipError> {
        let deadline = Instant::now() + self.config.propose_timeout;
        let mut in_doubt = None;
        let mut asked = None;
        loop {
            let target = asked.take().or(self.metrics().current_leader);
            let left = deadline.saturating_duration_since(Instant::now());
            let changed = match target {
                None => no(None, "the cluster has no leader"),
                Some(id) if id == self.config.node => self.change_here(change, left).await,
                Some(id) => self.change_there(id, change, left).await,
            };
            let why = match changed {
                Changed::Done(node) => return Ok(node),
                Changed::Refused(why) => return Err(MembershipError::Refused(why)),
                Changed::No { leader, why } => {
                    asked = leader;
                    why
                }
                Changed::Unknown(why) => {
                    in_doubt = Some(why.clone());
                    why
                }
            };
            let now = Instant::now();
            if now >= deadline {
                return Err(match in_doubt {
                    Some(doubt) => MembershipError::InDoubt(doubt),
                    None => MembershipError::NoQuorum(why),
                });
            }
            sleep(PAUSE.min(deadline.saturating_duration_since(now))).await;
        }
    }

    /// Whether this node leads and has committed an entry of its term.
    fn may_change(&self, metrics: &Raft) -> bool {
        metrics.current_leader == Some(self.config.node) && has_committed_in_term(metrics)
    }

    /// The learner that is to vote next, if this node leads.
    fn next_voter(&self, metrics: &Raft) -> Option<u64> {
        let matched = metrics.replication.as_ref()?;
        let members = &metrics.membership_config;
        let voters: BTreeSet<u64> = members.voter_ids().collect();
        if !self.may_change(metrics) || voters.len() >= VOTERS_MAX {
            return None;
        }
        let last = metrics.last_log_index?;
        let has_caught_up = |id: &u64| {
            let index = matched.get(id).and_then(|m| m.as_ref()).map(|m| m.index);
            index.is_some_and(|i| i.saturating_add(VOTER_LAG_MAX) >= last)
        };
        let mut learners = members
            .nodes()
            .filter(|(id, node)| !node.stays_learner && !voters.contains(*id));
        learners
            .find(|(id, _)| has_caught_up(id) && self.answers(metrics, **id))
            .map(|(id, _)| *id)
    }

    /// Whether this node leads and a change is unfinished. A change of voters is two log entries, and the leader that
    /// wrote the first may have failed before the second.
    fn has_unfinished_change(&self, metrics: &Raft) -> bool {
        let sets = metrics.membership_config.membership().get_joint_config();
        sets.len() > 1 && self.may_change(metrics)
    }

    async fn finish_change(&self) {
        let _one_at_a_time = self.changes.lock().await;
        if !self.has_unfinished_change(&self.metrics()) {
            return;
        }
        // No change of its own, so it is harmless if the metrics lag.
        let finishing = self
            .raft
            .change_membership(ChangeMembers::AddVoterIds(BTreeSet::new()), false);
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
            if let Some(id) = self.next_voter(&now) {
                let one_at_a_time = self.changes.lock().await;
                let change = ChangeMembers::AddVoterIds([id].into());
                let promoting = self.raft.change_membership(change, true);
                let ended = timeout(self.config.propose_timeout, promoting).await;
                drop(one_at_a_time);
                match self.ended(id, ended) {
                    Changed::Done(_) => {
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

    /// Reports when this node is no longer part of the cluster.
    pub(crate) async fn rest_when_removed(self: Arc<Self>) {
        self.peers.removed().cancelled().await;
        tracing::error!(
            id = "FMQ9072E",
            node = self.config.node,
            "this node was removed from the cluster, or excluded by a forced recovery; it runs no replica, and its \
             single copies refuse new messages and can be drained. To rejoin, use an empty data directory"
        );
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
                Pb::Move(node) => Self::Move {
                    node: node.id,
                    address: node.address,
                },
            },
        )
    }
}

impl Changed {
    /// What the leader answers.
    pub(crate) fn into_proto(self) -> wire::ChangeMembersResponse {
        use wire::change_members_response::Result as Pb;

        let result = match self {
            Self::Done(id) => Pb::Done(id),
            Self::No { leader, .. } => Pb::Redirect(wire::Redirect {
                leader: leader.unwrap_or(0),
            }),
            Self::Refused(why) => Pb::Refused(why),
            Self::Unknown(why) => Pb::InDoubt(why),
        };
        wire::ChangeMembersResponse {
            result: Some(result),
        }
    }

    fn from_proto(response: wire::ChangeMembersResponse) -> Self {
        use wire::change_members_response::Result as Pb;

        match response.result {
            Some(Pb::Done(id)) => Self::Done(id),
            Some(Pb::Redirect(to)) => {
                let leader = Some(to.leader).filter(|id| *id != 0);
                no(
                    leader,
                    "the contacted node is not the leader or has no quorum",
                )
            }
            Some(Pb::Refused(why)) => Self::Refused(why),
            Some(Pb::InDoubt(why)) => Self::Unknown(why),
            None => Self::Unknown("the response is malformed".to_owned()),
        }
    }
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
