//! The task beside each replica's Raft: polls the other nodes, publishes the status, changes the membership and follows purges.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::error::Error;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use openraft::async_runtime::WatchReceiver as _;
use openraft::{ChangeMembers, Instant as _, LogIdOptionExt as _};
use tokio::time::{Instant, MissedTickBehavior};

use ferrymq_proto::replica_v1 as pb;
use ferrymq_raft::purge;

use super::answer::Answer;
use super::beat::next_beat;
use super::commit_times::CommitTimes;
use super::error::Ended;
use super::membership::Change;
use super::recovery::{Recovery, raise_term};
use super::replica::Replica;
use super::status::{GroupStatus, MemberStatus};
use super::view::{Polled, View};
use super::{comparison, standby_disks};
use crate::types::{LogId, ReplicaNode};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A sound group in which nothing has changed for [`IDLE_AFTER`] is polled at this interval instead.
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(1);
const IDLE_AFTER: Duration = Duration::from_secs(2);
/// A replica is in sync if it has what was committed this long ago.
const LAG_MAX: Duration = Duration::from_secs(1);

type Failure = Box<dyn Error + Send + Sync>;
type Poll<'a> = BoxFuture<'a, (u64, Result<Answer, String>)>;

/// Runs until the replica must end.
pub(super) async fn run(replica: &Replica) -> Ended {
    let monitor = Monitor {
        replica,
        polled: Polled::new(),
        polling: BTreeSet::new(),
        polls: FuturesUnordered::new(),
        change: FuturesUnordered::new(),
        commits: VecDeque::new(),
        commit_times: CommitTimes::default(),
        has_polled_all: false,
        recovery: Recovery::default(),
        reviewed_at: Instant::now(),
        leader_seen_at: Instant::now(),
        progress: (None, None),
        active_at: Instant::now(),
        idle_poll_due: Instant::now(),
    };
    let ended = tokio::select! {
        biased;
        () = replica.stopping().cancelled() => Ended::Shutdown,
        ended = monitor.run() => ended,
        Err(error) = follow_purges(replica) => Ended::Failed(error.to_string()),
        never = Box::pin(comparison::run(replica)) => never,
        never = Box::pin(standby_disks::run(replica)) => never,
    };
    let store = &replica.local().store;
    if store.divergence().is_some() {
        // A store that cannot write has logged that, and the others find the difference again.
        drop(store.save_divergence().await);
    }
    ended
}

struct Monitor<'a> {
    replica: &'a Replica,
    polled: Polled,
    /// The nodes that `polls` wait for.
    polling: BTreeSet<u64>,
    polls: FuturesUnordered<Poll<'a>>,
    /// At most one.
    change: FuturesUnordered<BoxFuture<'a, ()>>,
    /// Samples of the committed log id during the last [`LAG_MAX`].
    commits: VecDeque<(Instant, Option<LogId>)>,
    commit_times: CommitTimes,
    has_polled_all: bool,
    recovery: Recovery,
    reviewed_at: Instant,
    leader_seen_at: Instant,
    /// The last index of the log and the last applied entry, at the last tick.
    progress: (Option<u64>, Option<LogId>),
    /// When the group last changed or had a problem.
    active_at: Instant,
    idle_poll_due: Instant,
}

impl Monitor<'_> {
    async fn run(mut self) -> Ended {
        let mut role = self.replica.local().elections.watch_role();
        let mut ticks = tokio::time::interval_at(next_beat(POLL_INTERVAL), POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut poll = true;
        loop {
            if let Err(ended) = self.review(poll) {
                return ended;
            }
            poll = loop {
                tokio::select! {
                    _ = ticks.tick() => if self.is_poll_due() {
                        break true;
                    },
                    Ok(()) = role.changed() => break true,
                    () = self.replica.changed() => break true,
                    Some(()) = self.change.next() => break false,
                    Some((node, result)) = self.polls.next() => if self.record_poll(node, result) {
                        break false;
                    },
                }
            };
        }
    }

    /// Returns whether the result differs from the node's previous one.
    fn record_poll(&mut self, node: u64, result: Result<Answer, String>) -> bool {
        self.polling.remove(&node);
        if let Ok(answer) = &result {
            compare_checksums(self.replica, node, answer);
        }
        let is_new = self.polled.get(&node) != Some(&result);
        if is_new {
            self.polled.insert(node, result);
            self.active_at = Instant::now();
        }
        is_new
    }

    /// Every tick polls, unless the group is idle. A write or a missing heartbeat ends that at the next tick.
    fn is_poll_due(&mut self) -> bool {
        let (replica, now) = (self.replica, Instant::now());
        let (progress, committed, has_contact) = {
            let metrics = replica.raft().metrics();
            let metrics = metrics.borrow_watched();
            let recent = replica.local().config.heartbeat_interval() * 2;
            let has_contact = match &metrics.heartbeat {
                Some(followers) => followers.iter().all(|(id, at)| {
                    *id == metrics.id || at.as_ref().is_some_and(|at| at.elapsed() < recent)
                }),
                None => replica.has_recent_heartbeat(),
            };
            let progress = (metrics.last_log_index, metrics.last_applied);
            (progress, metrics.local_committed, has_contact)
        };
        if std::mem::replace(&mut self.progress, progress) != progress || !has_contact {
            self.active_at = now;
        }
        if now < self.active_at + IDLE_AFTER || now >= self.idle_poll_due {
            self.idle_poll_due = next_beat(IDLE_POLL_INTERVAL);
            return true;
        }
        self.sync_mark(committed);
        false
    }

    fn review(&mut self, poll: bool) -> Result<(), Ended> {
        let replica = self.replica;
        let (local, metrics) = (replica.local(), replica.metrics());
        let fatal = metrics
            .running_state
            .as_ref()
            .err()
            .map(ToString::to_string);
        if let Some(cause) = local.store.health().failure.or(fatal) {
            return Err(Ended::Failed(cause));
        }
        let elapsed = std::mem::replace(&mut self.reviewed_at, Instant::now()).elapsed();
        let term = self
            .recovery
            .review(replica, (&metrics, &self.polled), elapsed);
        if let Some(term) = term.filter(|_| self.change.is_empty()) {
            self.change.push(raise_term(replica, term).boxed());
        }
        let sync_mark = self.sync_mark(metrics.local_committed);
        let view = View::new(replica, &metrics, &self.polled, sync_mark);
        if let Some(cause) = view.divergence() {
            local.store.report_divergence(cause);
        }
        let diverged = local.store.divergence().map(Ended::Outdated);
        if let Some(ended) = diverged.or_else(|| view.verdict()) {
            return Err(ended);
        }
        let (previous, mut status) = (replica.status(), view.status(&self.commit_times));
        keep_addresses(&previous, &mut status);
        if status.quorum {
            let lag = status.members.iter().map(|it| it.lag_entries).max();
            let end = metrics.local_committed.next_index();
            self.commit_times
                .forget(end.saturating_sub(lag.unwrap_or(0)));
        } else {
            grow_remote_lag(replica, (&previous, &mut status), elapsed);
        }
        log_changes(&local.config.qmgr, &previous, &status);
        let members = metrics.membership_config.membership();
        let ids = members.nodes().map(|(id, _)| *id);
        let catching_up: Vec<u64> = ids.filter(|id| view.is_catching_up(*id)).collect();
        local
            .contacts
            .retain_catch_up(|id| catching_up.contains(&id));
        for member in status.members.iter().filter(|member| member.in_sync) {
            local.contacts.set_problem(member.replica, None);
            if member.replica == replica.id() {
                delete_snapshot_files(replica);
            }
        }
        if status.quorum {
            self.leader_seen_at = Instant::now();
        }
        let is_sound = |member: &MemberStatus| member.in_sync && member.problem.is_none();
        if status != previous || !status.settled || !status.members.iter().all(is_sound) {
            self.active_at = Instant::now();
        }
        let defers = self.leader_seen_at.elapsed() < local.config.silence_max() * 2
            && view.has_better_candidate();
        replica.publish(status, view.space_problem());
        if self.change.is_empty()
            && let Some(change) = view.next_change()
        {
            self.change.push(change_membership(replica, change).boxed());
        }

        let mut others = view.nodes();
        others.remove(&local.node);
        self.polled.retain(|node, _| others.contains(node));
        local.agreement.retain(|id| members.get_node(&id).is_some());
        // Replicas that return after a forced recovery must learn of it before they elect a leader among themselves.
        self.has_polled_all |= self.polled.len() == others.len();
        replica.clear_for_election(self.has_polled_all && !defers);
        for node in others {
            if poll && self.polling.insert(node) {
                self.polls
                    .push(async move { (node, local.inspect(node).await) }.boxed());
            }
        }
        Ok(())
    }

    fn sync_mark(&mut self, committed: Option<LogId>) -> Option<LogId> {
        self.commit_times.record(committed.next_index());
        self.commits.retain(|(at, _)| at.elapsed() <= LAG_MAX);
        self.commits.push_back((Instant::now(), committed));
        self.commits.front()?.1
    }
}

fn compare_checksums(replica: &Replica, node: u64, answer: &Answer) {
    let (local, other) = (replica.local(), &answer.description);
    if other.group != local.group.get() || other.group == 0 {
        return;
    }
    let state = &answer.state;
    let compare = |checksum: Option<pb::Checksum>| {
        Some((
            checksum?.end,
            local.store.checksums().compare(checksum?.into())?,
        ))
    };
    if let Some((end, is_equal)) = compare(state.latest).or_else(|| compare(state.requested))
        && local.agreement.record(other.replica, end, is_equal)
    {
        let (qmgr, node) = (&local.config.qmgr, local.links.name_of(node));
        tracing::error!(
            id = "FMQ9830E",
            qmgr,
            node,
            end,
            "this replica and that of another node have applied different entries; they stop working together until a majority shows which must be rebuilt"
        );
    }
}

/// A client that connects while a node is down needs its address too: that node may take over next.
fn keep_addresses(old: &GroupStatus, new: &mut GroupStatus) {
    for member in &mut new.members {
        if member.client_address.is_empty()
            && let Some(known) = old.member(member.node)
        {
            member.client_address.clone_from(&known.client_address);
            member.amqp_address.clone_from(&known.amqp_address);
        }
    }
}

/// A copy that does not hear from the active site must assume that commits go on there.
fn grow_remote_lag(
    replica: &Replica,
    (old, new): (&GroupStatus, &mut GroupStatus),
    elapsed: Duration,
) {
    for member in new
        .members
        .iter_mut()
        .filter(|it| replica.is_remote(it.node))
    {
        if let Some(known) = old.member(member.node) {
            (member.lag, member.lag_bytes) = (known.lag + elapsed, known.lag_bytes);
        }
    }
}

fn log_changes(qmgr: &str, old: &GroupStatus, new: &GroupStatus) {
    if !(old.is_from_leader() && new.is_from_leader()) {
        return;
    }
    for member in &new.members {
        let (node, problem) = (member.node, member.problem.as_deref());
        match (
            old.member(node).is_some_and(|old| old.in_sync),
            member.in_sync,
        ) {
            (false, true) => tracing::info!(id = "FMQ9822I", qmgr, node, "a replica is in sync"),
            (true, false) => {
                tracing::info!(
                    id = "FMQ9823I",
                    qmgr,
                    node,
                    problem,
                    "a replica is no longer in sync"
                );
            }
            _ => {}
        }
    }
}

fn delete_snapshot_files(replica: &Replica) {
    if let Ok(mut incoming) = replica.incoming().try_lock_owned()
        && incoming.has_files()
    {
        let qmgr = replica.local().config.qmgr.clone();
        tokio::task::spawn_blocking(move || {
            if let Err(error) = incoming.clear() {
                tracing::warn!(id = "FMQ9827W", qmgr, %error, "cannot delete a received snapshot: it uses disk space until the next start");
            }
        });
    }
}

async fn change_membership(replica: &Replica, change: Change) {
    if let Err(error) = try_change_membership(replica, change).await {
        tracing::debug!(%error, "a membership change failed and will be planned again");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn try_change_membership(replica: &Replica, change: Change) -> Result<(), Failure> {
    let (raft, local) = (replica.raft(), replica.local());
    let qmgr = &local.config.qmgr;
    match change {
        Change::AddLearner { replica: id, node } => {
            // The founder's messages are not in the log. A learner that was sent the log from its start would lack them.
            if replica.metrics().purged.is_none() {
                let applied = local
                    .store
                    .checkpoint()
                    .await?
                    .ok_or("nothing is applied yet")?;
                purge(raft, applied.index).await?;
                let wait = raft.wait(Some(local.config.stall_max()));
                wait.metrics(|metrics| metrics.purged.is_some(), "purge")
                    .await?;
            }
            let learner = BTreeMap::from([(id, ReplicaNode { node })]);
            raft.change_membership(ChangeMembers::AddNodes(learner), false)
                .await?;
            tracing::info!(id = "FMQ9820I", qmgr, node, "building a new replica");
        }
        Change::RemoveLearner { replica: id } => {
            raft.change_membership(ChangeMembers::RemoveNodes([id].into()), false)
                .await?;
        }
        Change::SetVoters {
            voters,
            keeps_former,
        } => {
            let changed = raft
                .change_membership(ChangeMembers::ReplaceAllVoters(voters), keeps_former)
                .await?;
            let members = changed.membership.unwrap_or_default();
            let nodes: BTreeSet<u64> = members
                .voter_ids()
                .filter_map(|id| Some(members.get_node(&id)?.node))
                .collect();
            tracing::info!(
                id = "FMQ9821I",
                qmgr,
                ?nodes,
                "the voting replicas have changed"
            );
        }
    }
    Ok(())
}

/// Tells Raft what the store has purged, so that it sends a snapshot to followers that are further behind.
async fn follow_purges(replica: &Replica) -> Result<(), Failure> {
    let mut purged = replica.local().store.watch_purged();
    loop {
        let index = *purged.borrow_and_update();
        if let Some(index) = index {
            purge(replica.raft(), index).await?;
        }
        purged.changed().await?;
    }
}
