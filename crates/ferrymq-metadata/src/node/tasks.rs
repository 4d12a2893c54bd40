//! What runs beside Raft until the shutdown.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{LogIdOptionExt as _, RaftMetrics};
use tokio::sync::watch;
use tokio::task::JoinSet;

use ferrymq_raft::consensus::{self, Participant as _};
use ferrymq_raft::log_id_from_proto;

use super::{Inner, addresses, status};
use crate::config::Member;
use crate::types::TypeConfig;

/// How long a leader may apply none of its committed entries before it hands over.
const STALL_MAX: Duration = Duration::from_secs(5);

/// A connection is closed after one to two times this long without a call.
const UNUSED: Duration = Duration::from_secs(5);

pub(super) fn start(inner: &Arc<Inner>, crowding: watch::Receiver<u64>) -> JoinSet<()> {
    let (mut tasks, member) = (JoinSet::new(), Arc::clone(inner));
    tasks.spawn(async move { consensus::run(&*member).await });
    tasks.spawn(relieve_log(Arc::clone(inner), crowding));
    tasks.spawn(close_unused_connections(Arc::clone(inner)));
    tasks.spawn(follow_learners(Arc::clone(inner)));
    tasks.spawn(yield_during_shortage(Arc::clone(inner)));
    tasks.spawn(yield_when_stalled(Arc::clone(inner)));
    tasks.spawn(yield_when_demoted(Arc::clone(inner)));
    tasks.spawn(Arc::clone(inner).recover_voter());
    tasks.spawn(Arc::clone(inner).promote());
    tasks.spawn(addresses::announce(Arc::clone(inner)));
    tasks.spawn(Arc::clone(inner).raise_version());
    tasks.spawn(report_removal(Arc::clone(inner)));
    tasks
}

/// Purges up to each index that `crowding` gives. openraft only counts entries, and a few plans can fill the log.
async fn relieve_log(inner: Arc<Inner>, mut crowding: watch::Receiver<u64>) {
    while crowding.changed().await.is_ok() {
        let (index, wait) = (*crowding.borrow_and_update(), inner.raft.wait(None));
        let is_applied = |it: &RaftMetrics<TypeConfig>| it.last_applied.index() >= Some(index);
        if wait.metrics(is_applied, "entries to purge").await.is_err()
            || ferrymq_raft::purge(&inner.raft, index).await.is_err()
        {
            return;
        }
    }
}

async fn report_removal(inner: Arc<Inner>) {
    inner.peers.removed().cancelled().await;
    tracing::error!(
        id = "FMQ9072E",
        node = inner.config.node,
        "this node was removed from the cluster, or excluded by a forced recovery; it runs no replica, and its \
         single copies refuse new messages and can be drained. To rejoin, use an empty data directory"
    );
}

/// A start and a listing of the members call every node. Only the leader's connections are in constant use.
async fn close_unused_connections(inner: Arc<Inner>) {
    // A leader's heartbeats must count as use, however rare they are.
    let unused = UNUSED.max(inner.config.election_timeout.saturating_mul(2));
    loop {
        tokio::time::sleep(unused).await;
        inner.peers.close_unused(unused);
    }
}

/// Tells the network which nodes are learners.
async fn follow_learners(inner: Arc<Inner>) {
    let mut server = inner.raft.server_metrics();
    loop {
        let current = server.borrow_watched().clone();
        let members = current.membership_config.membership();
        let learners: BTreeSet<u64> = members.non_write_voter_ids().collect();
        inner.peers.set_learners(learners);
        if server.changed().await.is_err() {
            return;
        }
    }
}

/// Lets another node lead while this one cannot write, so that the cluster can still change definitions.
async fn yield_during_shortage(inner: Arc<Inner>) {
    let mut waiting = inner.shortage.watch();
    while waiting.wait_for(|causes| !causes.is_empty()).await.is_ok() {
        if !hand_over(&inner, successors(&inner).first()).await {
            return;
        }
        tokio::time::sleep(inner.config.election_timeout.saturating_mul(3)).await;
    }
}

/// Lets another node lead while this one's disk hangs: the others commit changes, but the leader cannot apply and answer them.
async fn yield_when_stalled(inner: Arc<Inner>) {
    let (mut applied, mut progress_at) = (None, Duration::ZERO);
    loop {
        tokio::time::sleep(STALL_MAX / 10).await;
        let (metrics, now) = (inner.metrics(), inner.elections().running_time());
        let leads = metrics.current_leader == Some(inner.config.node);
        if !leads || metrics.last_applied != applied || applied >= metrics.local_committed {
            (applied, progress_at) = (metrics.last_applied, now);
        } else if now - progress_at >= STALL_MAX {
            tracing::warn!(
                id = "FMQ9515W",
                "this node has stored no change of the definitions for {STALL_MAX:?}, and lets another lead if there is one; check its disk, unless `config apply` is running a large plan"
            );
            progress_at = now;
            // If the other disks hang too, a handover gains nothing.
            let answers = inner.probe_all(successors(&inner)).await;
            let next = answers.iter().find_map(|(member, answer)| {
                let theirs = log_id_from_proto(&answer.as_ref().ok()?.applied?);
                (Some(theirs) >= metrics.local_committed).then_some(member)
            });
            if inner.metrics().last_applied == applied && !hand_over(&inner, next).await {
                return;
            }
        }
    }
}

/// Lets a voter lead after a switch of sites. openraft keeps a leader in office that has become a learner.
async fn yield_when_demoted(inner: Arc<Inner>) {
    let (mut server, own) = (inner.raft.server_metrics(), inner.config.node);
    loop {
        let now = server.borrow_watched().clone();
        let votes = now
            .committed_membership_config
            .voter_ids()
            .any(|id| id == own)
            || now.membership_config.voter_ids().any(|id| id == own);
        if now.current_leader == Some(own) && !votes {
            if !hand_over(&inner, successors(&inner).first()).await {
                return;
            }
            tokio::time::sleep(inner.config.election_timeout).await;
        } else if server.changed().await.is_err() {
            return;
        }
    }
}

/// The other voters that answer, the most current first.
fn successors(inner: &Inner) -> Vec<Member> {
    let mut others = status::known(inner, &inner.metrics()).members;
    others.retain(|m| m.voter && m.reachable && !m.leader);
    others.sort_by_key(|m| m.matched_index);
    others.into_iter().rev().map(|m| m.member).collect()
}

/// If this node leads, asks `next` to take over. Returns false once Raft has stopped.
async fn hand_over(inner: &Inner, next: Option<&Member>) -> bool {
    match next {
        Some(next) if inner.metrics().current_leader == Some(inner.config.node) => {
            inner.raft.trigger().transfer_leader(next.id).await.is_ok()
        }
        _ => true,
    }
}
