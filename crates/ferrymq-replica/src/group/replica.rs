//! The handle of a running replica.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{LogIdOptionExt as _, ServerState};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use ferrymq_raft::consensus::Elections;
use ferrymq_types::{BodyId, Epoch, Timestamp};

use super::agreement::Agreement;
use super::answer::Answer;
use super::config::ReplicaConfig;
use super::contacts::Contacts;
use super::error::{Ended, ReplicaError};
use super::founding::GroupId;
use super::heartbeat::LastTime;
use super::link::Links;
use super::network::{Network, Peer};
use super::proposer::Leadership;
use super::snapshot::Incoming;
use super::standby_disks::StandbyDisks;
use super::status::{GroupStatus, SpaceProblem};
use super::{Metrics, Raft};
use crate::storage::ReplicaStore;
use crate::types::TypeConfig;

/// How long a replica that ends waits for the entries that are being applied. The rest stay in the log.
const APPLY_GRACE: Duration = Duration::from_secs(2);

/// The parts of a replica that exist before Raft does, shared with its network.
pub(super) struct Local {
    pub(super) config: ReplicaConfig,
    pub(super) node: u64,
    pub(super) group: GroupId,
    pub(super) store: ReplicaStore,
    pub(super) links: Arc<Links>,
    pub(super) contacts: Contacts,
    pub(super) agreement: Agreement,
    pub(super) standby_disks: StandbyDisks,
    pub(super) elections: Elections<TypeConfig>,
    /// When a reply last asked for proof of leadership.
    pub(super) last_proof: LastTime,
    /// The current value of [`ReplicaConfig::remote`].
    pub(super) remote: Mutex<BTreeSet<u64>>,
}

impl Local {
    /// Asks `node` about its replica of this queue manager.
    pub(super) async fn inspect(&self, node: u64) -> Result<Answer, String> {
        let end = self.store.checksums().latest().end;
        let answer = self
            .links
            .inspect(&self.config.qmgr, node, Some(end))
            .await?;
        if answer.description.qmgr_id != self.config.qmgr_id {
            return Err("its node has another queue manager of this name".to_owned());
        }
        Ok(answer)
    }
}

/// One replica of a queue manager. Clones share it.
#[derive(Clone)]
pub struct Replica(Arc<Inner>);

struct Inner {
    local: Arc<Local>,
    raft: Raft,
    /// Closed when Raft's worker has dropped the state machine.
    machine: watch::Sender<()>,
    incoming: Arc<tokio::sync::Mutex<Incoming>>,
    wanted: Mutex<BTreeSet<u64>>,
    electable: AtomicBool,
    obstacle: Mutex<Option<String>>,
    /// The names of the nodes that its recovery waits for.
    awaited: Mutex<String>,
    /// Whether the other replicas give no reason against standing for election.
    is_cleared: AtomicBool,
    /// Ends the current [`Leadership`].
    leadership: Mutex<CancellationToken>,
    status: watch::Sender<GroupStatus>,
    space_problem: Mutex<Option<SpaceProblem>>,
    /// Wakes the monitor.
    changed: Notify,
    stopping: CancellationToken,
    ended: watch::Sender<Option<Ended>>,
}

impl fmt::Debug for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Replica({}, {})", self.local().config.qmgr, self.id())
    }
}

impl Replica {
    pub(super) async fn new(local: Local, config: openraft::Config) -> Result<Self, ReplicaError> {
        let local = Arc::new(local);
        let store = &local.store;
        let incoming = Incoming::new(store.incoming_dir());
        let config = Arc::new(config);
        let machine = watch::Sender::new(());
        let start = || {
            let (config, network) = (Arc::clone(&config), Network(Arc::clone(&local)));
            Raft::new(
                store.replica_id(),
                config,
                network,
                store.log(),
                store.machine().holding(machine.subscribe()),
            )
        };
        let raft = store.start_despite_purges(start).await;
        Ok(Self(Arc::new(Inner {
            raft: raft.map_err(ReplicaError::start)?,
            machine,
            incoming: Arc::new(incoming.into()),
            wanted: Mutex::new(local.config.wanted.iter().copied().collect()),
            electable: AtomicBool::new(true),
            obstacle: Mutex::default(),
            awaited: Mutex::default(),
            is_cleared: AtomicBool::new(false),
            leadership: Mutex::default(),
            status: watch::Sender::new(GroupStatus {
                node: local.node,
                ..GroupStatus::default()
            }),
            space_problem: Mutex::default(),
            changed: Notify::new(),
            stopping: CancellationToken::new(),
            ended: watch::Sender::new(None),
            local,
        })))
    }

    /// Sets the nodes that should have a replica. The leader changes the membership to match.
    pub fn set_wanted(&self, nodes: Vec<u64>) {
        *self.0.wanted.lock() = nodes.into_iter().collect();
        self.0.changed.notify_one();
    }

    /// Sets [`ReplicaConfig::remote`]. The leader changes the voters to match, and stays in office until it hands over.
    pub fn set_remote(&self, nodes: Vec<u64>) {
        let nodes = BTreeSet::from_iter(nodes);
        if std::mem::replace(&mut *self.local().remote.lock(), nodes.clone()) != nodes {
            self.0.changed.notify_one();
        }
    }

    /// Sets whether this replica stands for election and accepts a transfer. It votes either way.
    pub fn set_electable(&self, electable: bool) {
        self.0.electable.store(electable, Ordering::Relaxed);
        self.0.changed.notify_one();
    }

    /// Sets why this node could not run the queue manager now. The replica then accepts no transfer, and stands for election only
    /// as a last resort. It votes either way.
    pub fn set_obstacle(&self, obstacle: Option<String>) {
        *self.0.obstacle.lock() = obstacle;
    }

    /// The group's state as this replica knows it.
    #[must_use]
    pub fn status(&self) -> GroupStatus {
        self.0.status.borrow().clone()
    }

    /// Follows [`Replica::status`].
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<GroupStatus> {
        self.0.status.subscribe()
    }

    /// The time of the last forced recovery before `epoch`. Commits up to then may be missing.
    #[must_use]
    pub fn forced_at(&self, epoch: Epoch) -> Option<Timestamp> {
        self.local().group.forced_at(epoch)
    }

    /// Why puts must be refused, if the leader's majority depends on a follower that is out of space.
    #[must_use]
    pub fn space_problem(&self) -> Option<String> {
        Some(self.0.space_problem.lock().as_ref()?.text.clone())
    }

    /// Whether this store's lack of space, or else [`Replica::space_problem`], is a full disk, which no checkpoint relieves.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        let health = self.local().store.health();
        if health.problem.is_some() {
            return health.is_disk_full();
        }
        (self.0.space_problem.lock().as_ref()).is_some_and(|problem| problem.is_disk_full)
    }

    /// Ends any earlier [`Leadership`], and waits until this replica is elected and has applied everything that was ever
    /// committed. Cancel safe.
    ///
    /// # Errors
    /// The replica ended first.
    pub async fn lead(&self) -> Result<Leadership, Ended> {
        let token = self.stopping().child_token();
        std::mem::replace(&mut *self.0.leadership.lock(), token.clone()).cancel();
        tokio::select! {
            Some(leadership) = Leadership::acquire(self, token) => {
                self.0.changed.notify_one();
                Ok(leadership)
            }
            ended = self.ended() => Err(ended),
        }
    }

    /// Transfers leadership to the replica on `to_node`, or to any that is in sync. Returns the new leader's node.
    ///
    /// Batches that are uncommitted at this point have an unknown outcome.
    ///
    /// # Errors
    /// [`ReplicaError::NotLeader`] and [`ReplicaError::NoSuccessor`] change nothing; [`ReplicaError::TransferTimeout`].
    pub async fn transfer(&self, to_node: Option<u64>) -> Result<u64, ReplicaError> {
        if self.metrics().state != ServerState::Leader {
            return Err(ReplicaError::NotLeader);
        }
        if to_node == Some(self.local().node) {
            return Ok(self.local().node);
        }
        // The other disks may be slow too, and the successor's election needs several syncs.
        let time = match self.local().store.health().slow {
            Some(_) => self.local().config.stall_max(),
            None => self.local().config.silence_max(),
        };
        let successor = timeout(time, self.find_successor(to_node)).await;
        let (replica, node) = successor.ok().flatten().ok_or(ReplicaError::NoSuccessor)?;
        let triggered = self.raft().trigger().transfer_leader(replica).await;
        triggered.map_err(|_| ReplicaError::NotLeader)?;
        self.0.leadership.lock().cancel();

        let mut status = self.watch();
        let moved = status.wait_for(|status| status.quorum && !status.is_from_leader());
        let moved = timeout(time * 2, moved).await.ok();
        let active = moved.and_then(|status| status.ok()?.active);
        active.ok_or_else(|| ReplicaError::TransferTimeout(self.local().links.name_of(node)))
    }

    /// Replica and node id of the first voter that is electable and has the log as it is now.
    async fn find_successor(&self, to_node: Option<u64>) -> Option<(u64, u64)> {
        let metrics = self.metrics();
        let last = metrics.last_log_index;
        let mut candidates = FuturesUnordered::new();
        for (replica, node) in self.other_voters(&metrics) {
            if to_node.is_some_and(|to| to != node) {
                continue;
            }
            candidates.push(async move {
                let other = self.local().inspect(node).await.ok();
                let other = other.map(|other| other.description);
                other.filter(|other| other.replica == replica && other.electable)?;
                let has_log = |metrics: &Metrics| {
                    let matched = metrics
                        .replication
                        .as_ref()
                        .and_then(|all| all.get(&replica));
                    matched.is_some_and(|matched| matched.index() >= last)
                };
                self.raft()
                    .wait(None)
                    .metrics(has_log, "successor")
                    .await
                    .ok()?;
                Some((replica, node))
            });
        }
        loop {
            if let Some(found) = candidates.next().await? {
                return Some(found);
            }
        }
    }

    /// Reads a body from another replica, which verifies its checksum. `None` if none of them can provide it.
    pub async fn fetch_body(&self, body: BodyId) -> Option<Bytes> {
        let (qmgr, status) = (&self.local().config.qmgr, self.status());
        let mut voters = self.other_voters(&self.metrics());
        voters.sort_by_key(|(_, node)| !status.member(*node).is_some_and(|member| member.in_sync));
        for (replica, node) in voters {
            match Peer::new(&self.0.local, replica, node)
                .fetch_body(body.get())
                .await
            {
                Ok(bytes) => {
                    tracing::info!(id = "FMQ9825I", qmgr, node, %body, "read a message body from another replica");
                    return Some(bytes.into());
                }
                Err(problem) => {
                    tracing::info!(id = "FMQ9826I", qmgr, node, %body, problem, "cannot read a message body from another replica");
                }
            }
        }
        None
    }

    fn other_voters(&self, metrics: &Metrics) -> Vec<(u64, u64)> {
        let members = metrics.membership_config.membership();
        let others = members.voter_ids().filter(|id| *id != self.id());
        others
            .filter_map(|id| Some((id, members.get_node(&id)?.node)))
            .collect()
    }

    /// Waits until the replica has ended and Raft has stopped.
    pub async fn ended(&self) -> Ended {
        let mut ended = self.0.ended.subscribe();
        let ended = ended.wait_for(Option::is_some).await.ok();
        ended
            .and_then(|ended| ended.clone())
            .unwrap_or(Ended::Shutdown)
    }

    /// Stops the replica without a transfer. The store stays open.
    pub async fn shutdown(&self) {
        self.stopping().cancel();
        self.ended().await;
    }

    pub(super) async fn finish(&self, ended: Ended) {
        self.stopping().cancel();
        if let Err(error) = self.raft().try_shutdown().await {
            tracing::debug!(%error, "Raft did not stop cleanly");
        }
        // Raft does not wait for its worker, which logs an error if the store closes under it.
        timeout(APPLY_GRACE, self.0.machine.closed())
            .await
            .unwrap_or_default();
        // The caller may move the directory once no snapshot file is being written.
        drop(self.0.incoming.lock().await);
        self.0.status.send_modify(|status| {
            *status = GroupStatus {
                node: status.node,
                epoch: status.epoch,
                ..GroupStatus::default()
            };
        });
        self.0.ended.send_replace(Some(ended));
    }

    /// Ends this replica, and keeps it out of its group until it is rebuilt.
    pub(super) fn diverge(&self, cause: String) {
        self.local().store.report_divergence(cause);
        self.0.changed.notify_one();
    }

    pub(super) fn obstacle(&self) -> Option<String> {
        self.0.obstacle.lock().clone()
    }

    pub(super) fn set_awaited(&self, nodes: String) {
        *self.0.awaited.lock() = nodes;
    }

    pub(super) fn recovery_problem(&self) -> Option<String> {
        let cause = self.local().store.voter().recovery()?;
        Some(match self.0.awaited.lock().as_str() {
            "" => format!("it is catching up, because {cause}"),
            nodes => format!("it may have lost entries, because {cause}, and waits for {nodes}"),
        })
    }

    pub(super) fn publish(&self, status: GroupStatus, space_problem: Option<SpaceProblem>) {
        *self.0.space_problem.lock() = space_problem;
        if *self.0.status.borrow() != status {
            self.0.status.send_replace(status);
        }
    }

    pub(super) fn clear_for_election(&self, is_cleared: bool) {
        if !self.0.is_cleared.swap(is_cleared, Ordering::Relaxed) && is_cleared {
            self.local().elections.wake();
        }
    }

    pub(super) fn may_stand(&self) -> bool {
        self.0.is_cleared.load(Ordering::Relaxed) && self.is_electable() && !self.is_barred()
    }

    pub(super) async fn changed(&self) {
        self.0.changed.notified().await;
    }

    pub(super) fn id(&self) -> u64 {
        *self.raft().node_id()
    }

    pub(super) fn local(&self) -> &Arc<Local> {
        &self.0.local
    }

    pub(super) fn raft(&self) -> &Raft {
        &self.0.raft
    }

    pub(super) fn metrics(&self) -> Metrics {
        self.raft().metrics().borrow_watched().clone()
    }

    pub(super) fn incoming(&self) -> Arc<tokio::sync::Mutex<Incoming>> {
        Arc::clone(&self.0.incoming)
    }

    pub(super) fn wanted(&self) -> BTreeSet<u64> {
        self.0.wanted.lock().clone()
    }

    pub(super) fn remote(&self) -> BTreeSet<u64> {
        self.local().remote.lock().clone()
    }

    pub(super) fn is_remote(&self, node: u64) -> bool {
        self.local().remote.lock().contains(&node)
    }

    /// A copy in the other site takes nothing that its node's definitions do not cover: after the loss of the active site, it
    /// could not be used. `None` stands for a snapshot.
    pub(super) async fn wait_for_definitions(&self, note: Option<&[u8]>) {
        if self.is_remote(self.local().node) {
            self.local().links.transport().definitions_for(note).await;
        }
    }

    pub(super) fn is_electable(&self) -> bool {
        self.0.electable.load(Ordering::Relaxed)
    }

    pub(super) fn stopping(&self) -> &CancellationToken {
        &self.0.stopping
    }
}
