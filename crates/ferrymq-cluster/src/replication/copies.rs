//! The stored copy of a queue manager on each node, and the comparison that precedes a forced recovery. It needs no majority, and
//! covers stores that are not open as replicas.

use std::time::Duration;

use ferrymq_metadata::{Member, PeerNetwork as _};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::replication_client::ReplicationClient;
use ferrymq_replica::ReplicaStore;
use ferrymq_runtime::network::Network;
use ferrymq_types::{Epoch, Position, QueueManagerName};
use tokio::time::{Instant, sleep, timeout};

use super::{POLL_INTERVAL, ReplicaRole};
use crate::replication::Replication;

/// How long a node waits for its own disk, or for the first examination of its store.
const LOCAL_WAIT: Duration = Duration::from_secs(1);

/// How long another node has to answer, connecting included.
const ANSWER_WAIT: Duration = Duration::from_secs(4);

/// `StoredCopy.state`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CopyState {
    Empty,
    Restored,
    Active,
    Voter,
    Recovering,
    Learner,
    Damaged,
    Outdated,
    Unreachable,
    Unknown,
}

impl CopyState {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Empty => "empty",
            Self::Restored => "restored",
            Self::Active => "active",
            Self::Voter => "voter",
            Self::Recovering => "recovering",
            Self::Learner => "learner",
            Self::Damaged => "damaged",
            Self::Outdated => "outdated",
            Self::Unreachable => "unreachable",
            Self::Unknown => "unknown",
        }
    }
}

/// What is known of a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CopySummary {
    pub(super) state: CopyState,
    /// Its last write set.
    pub(super) end: Option<(Epoch, Position)>,
}

impl CopySummary {
    pub(super) const EMPTY: Self = Self {
        state: CopyState::Empty,
        end: Some((Epoch::ZERO, Position::ZERO)),
    };

    pub(super) const fn without_end(state: CopyState) -> Self {
        Self { state, end: None }
    }

    fn into_wire(self, node: &str, problem: Option<String>) -> pb::StoredCopy {
        pb::StoredCopy {
            node: node.to_owned(),
            state: self.state.name().to_owned(),
            position: self.end.map(|(_, position)| position.get()),
            epoch: self.end.map_or(0, |(epoch, _)| epoch.get()),
            definitions_index: 0,
            problem: problem.unwrap_or_default(),
        }
    }
}

/// The end of an open store's log; of its applied part if the rest cannot be read.
pub(super) async fn end_of(store: &ReplicaStore) -> (Epoch, Position) {
    let logged = timeout(LOCAL_WAIT, store.logged_state()).await;
    let state = logged.ok().and_then(Result::ok);
    let state = state.unwrap_or_else(|| store.state());
    (state.epoch, state.position)
}

async fn summary_of_open(
    replication: &Replication,
    name: &QueueManagerName,
    store: &ReplicaStore,
) -> CopySummary {
    let host = replication.host();
    let end = Some(end_of(store).await);
    let status = replication.status(name).unwrap_or_default();
    let votes = status
        .replicas
        .iter()
        .any(|r| r.node == host.config().node.name && r.role != ReplicaRole::Learner);
    let state = if store.health().damage.is_some() {
        CopyState::Damaged
    } else if end == CopySummary::EMPTY.end {
        CopyState::Empty
    } else if status.quorum && status.active.as_ref() == Some(&host.config().node.name) {
        CopyState::Active
    } else if votes && store.is_recovering() {
        CopyState::Recovering
    } else if votes {
        CopyState::Voter
    } else {
        CopyState::Learner
    };
    CopySummary { state, end }
}

/// The copy on this node.
pub async fn local(replication: &Replication, name: &QueueManagerName) -> pb::StoredCopy {
    let host = replication.host();
    let (registry, deadline) = (replication.registry(), Instant::now() + LOCAL_WAIT);
    let (summary, problem) = loop {
        if let Some(store) = registry.store(name) {
            let health = store.health();
            let problem = health.damage.or(health.problem).or(health.slow);
            break (summary_of_open(replication, name, &store).await, problem);
        }
        if let Some(summary) = registry.closed_copy(name) {
            break (summary, registry.problem(name));
        }
        if Instant::now() >= deadline {
            let why = "the node has not examined its store yet".to_owned();
            let why = (registry.problem(name).or(replication.site_problem())).unwrap_or(why);
            break (CopySummary::without_end(CopyState::Unknown), Some(why));
        }
        sleep(POLL_INTERVAL).await;
    };
    pb::StoredCopy {
        definitions_index: host.applied(),
        ..summary.into_wire(&host.config().node.name, problem)
    }
}

/// The copy on any node.
pub(super) async fn of_node(
    replication: &Replication,
    name: &QueueManagerName,
    member: &Member,
) -> pb::StoredCopy {
    if member.id == replication.host().config().node_id() {
        return local(replication, name).await;
    }
    of_other_node(replication.host().network(), name, member).await
}

/// Asks a node for its copy. The caller need not be running.
pub async fn of_other_node(
    network: &Network,
    name: &QueueManagerName,
    member: &Member,
) -> pb::StoredCopy {
    let ask = async {
        let channel = network.connect(member).await;
        let channel = channel.map_err(|error| (CopyState::Unreachable, error.to_string()))?;
        let request = pb::ListCopiesRequest {
            queue_manager: name.to_string(),
            this_node_only: true,
        };
        let answer = ReplicationClient::new(channel).list_copies(request).await;
        let copy = answer.map_err(|status| status.message().to_owned());
        copy.and_then(|answer| answer.into_inner().copies.pop().ok_or_else(String::new))
            .map_err(|why| (CopyState::Unknown, why))
    };
    let silent = |_| {
        Err((
            CopyState::Unreachable,
            format!("no response within {ANSWER_WAIT:?}"),
        ))
    };
    let answer = timeout(ANSWER_WAIT, ask).await.unwrap_or_else(silent);
    answer.unwrap_or_else(|(state, why)| {
        CopySummary::without_end(state).into_wire(&member.name, Some(why))
    })
}

/// The epoch and position of the active replica's last write set, or why they are unknown.
pub(crate) async fn end_of_active(
    replication: &Replication,
    name: &QueueManagerName,
) -> Result<(u64, u64), String> {
    let host = replication.host();
    let active = super::leader(replication, name).await;
    let member = active.and_then(|id| host.metadata().member(id));
    let member = member.ok_or("this node reached no active replica to compare with")?;
    let copy = of_node(replication, name, &member).await;
    match copy.position {
        Some(_) => Ok(rank(&copy)),
        None => Err(format!(
            "the active replica on node {} did not report its position: {}",
            copy.node, copy.problem
        )),
    }
}

/// The copies on the nodes that have or should have a replica, sorted by node.
pub async fn all(replication: &Replication, name: &QueueManagerName) -> Vec<pb::StoredCopy> {
    let replicas = replication.status(name).unwrap_or_default().replicas;
    let mut holders = replication.host().replica_nodes(name);
    holders.extend(replicas.into_iter().map(|replica| replica.node));
    if replication.held().contains(name) {
        holders.push(replication.host().config().node.name.clone());
    }
    let mut members = replication.host().metadata().nodes();
    members.retain(|member| holders.contains(&member.name));
    // A node that is joining again is a member twice, and the higher id is the new one.
    members.sort_by_key(|member| (member.name.clone(), std::cmp::Reverse(member.id)));
    members.dedup_by(|later, first| later.name == first.name);
    let copies = members.iter().map(|it| of_node(replication, name, it));
    futures::future::join_all(copies).await
}

/// A later epoch wins over a higher position: the active replica of that epoch had all that was acknowledged before it.
fn rank(copy: &pb::StoredCopy) -> (u64, u64) {
    (copy.epoch, copy.position.unwrap_or(0))
}

/// The latest copy that has data and is not damaged. Of equal ones, the first.
pub fn latest(copies: Vec<pb::StoredCopy>) -> Option<pb::StoredCopy> {
    let is_usable =
        |copy: &pb::StoredCopy| copy.epoch > 0 && copy.state != CopyState::Damaged.name();
    copies.into_iter().filter(is_usable).rev().max_by_key(rank)
}

fn describe(copy: &pb::StoredCopy) -> String {
    match copy.position {
        Some(position) if copy.state != CopyState::Empty.name() => {
            format!("{}, epoch {}, position {position}", copy.state, copy.epoch)
        }
        _ => copy.state.clone(),
    }
}

/// Refuses to continue from `source` if a reachable node has later data, or may have.
pub(super) fn check_latest(
    name: &QueueManagerName,
    source: &pb::StoredCopy,
    others: &[pb::StoredCopy],
) -> Result<(), String> {
    let latest = others.iter().max_by_key(|copy| rank(copy));
    if let Some(later) = latest.filter(|copy| rank(copy) > rank(source)) {
        return Err(format!(
            "node {node} has a later copy of {name} ({}) than node {} ({}); recover with --from {node}, or give up its later data with --discard-later-data",
            describe(later),
            source.node,
            describe(source),
            node = later.node,
        ));
    }
    let is_unknown =
        |copy: &&pb::StoredCopy| copy.position.is_none() && copy.state == CopyState::Unknown.name();
    match others.iter().find(is_unknown) {
        Some(copy) => Err(format!(
            "node {} may have a later copy of {name}, but cannot tell: {}; try again, stop that node, or give up its copy with --discard-later-data",
            copy.node, copy.problem
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(other: CopySummary) -> Result<(), String> {
        let source = at(CopyState::Restored, 5, 100).into_wire("a", None);
        let others = [
            CopySummary::EMPTY.into_wire("b", None),
            other.into_wire("c", None),
        ];
        check_latest(&QueueManagerName::new("QM1").unwrap(), &source, &others)
    }

    fn at(state: CopyState, epoch: u64, position: u64) -> CopySummary {
        let end = Some((Epoch::new(epoch), Position::new(position)));
        CopySummary { state, end }
    }

    #[test]
    fn a_recovery_is_refused_only_for_a_reachable_copy_that_is_later_or_unknown() {
        for later in [
            at(CopyState::Voter, 5, 101),
            at(CopyState::Restored, 6, 90),
            at(CopyState::Damaged, 5, 101),
            CopySummary::without_end(CopyState::Unknown),
        ] {
            assert!(
                check(later).unwrap_err().starts_with("node c "),
                "{later:?}"
            );
        }
        for other in [
            at(CopyState::Voter, 5, 100),
            at(CopyState::Outdated, 4, 200),
            CopySummary::without_end(CopyState::Unreachable),
            CopySummary::without_end(CopyState::Damaged),
        ] {
            assert_eq!(check(other), Ok(()), "{other:?}");
        }
    }
}
