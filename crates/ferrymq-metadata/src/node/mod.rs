//! A node of the definitions' Raft group. [`Metadata`] is its handle.

mod addresses;
mod conditional;
pub(crate) mod join;
mod leader;
pub(crate) mod membership;
mod participant;
mod peer_access;
pub(crate) mod propose;
mod records;
pub(crate) mod service;
mod site_switch;
pub(crate) mod status;
mod tasks;
mod versions;
mod voter_recovery;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{InitializeError as RaftInitializeError, RaftError};
use openraft::{Config, Raft, RaftMetrics, SnapshotPolicy};
use tokio::sync::{Mutex, RwLock, Semaphore, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use ferrymq_objects::{Command, Definitions};
use ferrymq_proto::raft_v1 as wire;
use ferrymq_store::RecordLog;

use self::join::Tokens;
use self::propose::Committed;
use self::service::{PeerServer, PeerService};
use self::status::ClusterStatus;
use self::versions::check_enabled;
use self::voter_recovery::VoterRecovery;
use crate::config::{
    Member, MetadataConfig, PEER_MESSAGE_BYTES_MAX, PeerNetwork, RAFT_QUEUE_MAX,
    REPLICATED_ENTRIES_MAX,
};
use crate::divergence::Divergence;
use crate::error::{InitializeError, MembershipError, OpenError, ProposeError, ReadError};
use crate::log::{LogThread, LogView};
use crate::network::Network;
use crate::peers::Peers;
use crate::placements::Placements;
use crate::shortage::Shortage;
use crate::state::{AppliedDefinitions, SnapshotDirectory, StateMachine};
use crate::storage::Opened;
use crate::store::StateStore;
use crate::types::{PeerNode, StoredMembership, TypeConfig, stored_site};
use crate::users::Users;

/// Snapshots that are received at once.
const SNAPSHOTS_RECEIVED_MAX: usize = 1;
/// How long the sending of a snapshot may take.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(300);
/// How long the making of a snapshot is waited for.
const SNAPSHOT_PATIENCE: Duration = Duration::from_secs(60);
/// How long the tasks of Raft may take to let go of the row store after its stop.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Nodes that are asked at once.
const PROBED_AT_ONCE: usize = 32;

/// A node's part in the cluster's metadata: the definitions as this node has them, and the way to change them.
///
/// Cheap to clone; all clones are one. The runtime mounts [`Metadata::service`] on the peer listener, calls [`Metadata::bootstrap`] once
/// that listens, and [`Metadata::shutdown`] at the end.
#[derive(Debug, Clone)]
pub struct Metadata {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) config: MetadataConfig,
    pub(crate) raft: Raft<TypeConfig, StateMachine>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) network: Network,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    pub(crate) snapshots_received: Semaphore,
    pub(crate) stopping: CancellationToken,
    pub(crate) applied: watch::Receiver<AppliedDefinitions>,
    pub(crate) users: watch::Receiver<Arc<Users>>,
    pub(crate) placements: watch::Receiver<Arc<Placements>>,
    /// Taken for each change of members.
    pub(crate) changes: Mutex<()>,
    /// Held while a proposal is handed to Raft; exclusively if it has preconditions.
    pub(crate) appending: RwLock<()>,
    /// When others were last asked who is part of the cluster.
    pub(crate) members_asked: Mutex<Option<Instant>>,
    /// What they said, if it is newer than what this node has.
    pub(crate) told_members: parking_lot::Mutex<Option<StoredMembership>>,
    pub(crate) tokens: Tokens,
    pub(crate) log_view: LogView,
    pub(crate) recovery: VoterRecovery,
    pub(crate) divergence: Divergence,
    shortage: Arc<Shortage>,
    log: Mutex<LogThread>,
    closed: Mutex<Option<oneshot::Receiver<!>>>,
    /// What runs beside Raft until the shutdown.
    tasks: Mutex<JoinSet<()>>,
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Inner")
            .field("node", &self.config.node)
            .finish_non_exhaustive()
    }
}

impl Inner {
    pub(crate) fn metrics(&self) -> RaftMetrics<TypeConfig> {
        // Cloned at once: a guard that is held blocks Raft.
        self.raft.metrics().borrow_watched().clone()
    }

    pub(crate) async fn wait_applied(
        &self,
        index: u64,
        deadline: Instant,
    ) -> Result<Arc<Definitions>, ReadError> {
        let mut applied = self.applied.clone();
        let reached = timeout_at(deadline, applied.wait_for(|a| a.index >= index)).await;
        match reached {
            Ok(Ok(found)) => Ok(Arc::clone(&found.definitions)),
            Ok(Err(_)) => Err(ReadError::Stopped("its state machine has ended".to_owned())),
            Err(_) => Err(ReadError::Lagging {
                applied: self.applied.borrow().index,
                wanted: index,
            }),
        }
    }

    /// Asks a node how it is.
    pub(crate) async fn probe(&self, member: &Member) -> Result<wire::GetStatusResponse, String> {
        if let Some(problem) = self.node(member.id).as_ref().and_then(PeerNode::exclusion) {
            return Err(problem);
        }
        self.peers.status(member).await
    }

    /// Asks nodes how they are, and pairs each with its answer.
    pub(crate) async fn probe_all(
        &self,
        members: Vec<Member>,
    ) -> Vec<(Member, Result<wire::GetStatusResponse, String>)> {
        stream::iter(members)
            .map(|member| async move {
                let answer = self.probe(&member).await;
                (member, answer)
            })
            .buffer_unordered(PROBED_AT_ONCE)
            .collect()
            .await
    }
}

pub(crate) fn raft_config(config: &MetadataConfig) -> Result<Config, OpenError> {
    let millis = |d: Duration| u64::try_from(d.as_millis()).unwrap_or(u64::MAX);
    Config {
        cluster_name: config.cluster.clone(),
        install_snapshot_timeout: millis(SNAPSHOT_TIMEOUT),
        max_payload_entries: REPLICATED_ENTRIES_MAX,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(config.snapshot_every),
        max_in_snapshot_log_to_keep: config.entries_kept,
        replication_lag_threshold: config
            .snapshot_every
            .saturating_add(config.entries_kept)
            .saturating_add(1),
        api_channel_size: Some(RAFT_QUEUE_MAX),
        notification_channel_size: Some(RAFT_QUEUE_MAX),
        state_machine_channel_size: Some(RAFT_QUEUE_MAX),
        // Raft learns of a lost entry only when the follower is in recovery: see `Connection::appended`.
        allow_log_reversion: Some(true),
        ..config.timing().raft_config()
    }
    .validate()
    .map_err(|e| OpenError::Raft(e.to_string()))
}

impl Metadata {
    /// Opens a node's metadata: reads log and rows, starts Raft. `log` and `state` are this node's own, opened and not started; `network`
    /// is how other nodes are reached.
    ///
    /// A node that is alone makes its cluster here. Any other waits for [`Metadata::bootstrap`], or a leader that calls.
    ///
    /// # Errors
    /// [`OpenError`]: nothing was started.
    pub async fn open<L: RecordLog>(
        config: MetadataConfig,
        log: L,
        state: Arc<dyn StateStore>,
        network: Arc<dyn PeerNetwork>,
    ) -> Result<Self, OpenError> {
        config.validate()?;
        let raft_config = raft_config(&config)?;
        let opening = config.clone();
        let opened = tokio::task::spawn_blocking(move || Opened::open(&opening, log, state)).await;
        let opened = opened.map_err(|e| OpenError::Raft(e.to_string()))??;
        let peers = Arc::new(Peers::new(opened.identity, network));
        let network = Network::new(Arc::clone(&peers), &config);
        let mut storage = opened.storage;
        let log_view = storage.log.view();
        let closed = storage.machine.closed();
        let applied = storage.machine.watch();
        let users = storage.machine.watch_users();
        let placements = storage.machine.watch_placements();
        let crowding = storage.thread.crowding.clone();
        let mut thread = storage.thread;
        let raft = Raft::new(
            config.node,
            Arc::new(raft_config),
            network.clone(),
            storage.log,
            storage.machine,
        )
        .await;
        let raft = match raft {
            Ok(raft) => raft,
            Err(error) => {
                thread.stop().await;
                return Err(OpenError::Raft(error.to_string()));
            }
        };
        let alone = config.is_alone();
        let metadata = Self {
            inner: Arc::new(Inner {
                config,
                raft,
                peers,
                network,
                snapshots: storage.snapshots,
                snapshots_received: Semaphore::new(SNAPSHOTS_RECEIVED_MAX),
                stopping: CancellationToken::new(),
                applied,
                users,
                placements,
                changes: Mutex::default(),
                appending: RwLock::default(),
                members_asked: Mutex::default(),
                told_members: parking_lot::Mutex::default(),
                tokens: Tokens::default(),
                log_view,
                recovery: VoterRecovery::new(opened.voter),
                divergence: opened.divergence,
                shortage: storage.shortage,
                log: Mutex::new(thread),
                closed: Mutex::new(closed),
                tasks: Mutex::default(),
            }),
        };
        *metadata.inner.tasks.lock().await = tasks::start(&metadata.inner, crowding);
        if alone && let Err(error) = metadata.make_cluster().await {
            metadata.shutdown().await;
            return Err(OpenError::Raft(error.to_string()));
        }
        // Raising the version uses up object ids for each existing queue manager. It must precede the first command, so that the
        // same MQSC always produces the same ids ("Lost definitions" in docs/reference/backup.md).
        if alone && metadata.nodes().len() == 1 {
            metadata.wait_newest_commands().await;
        }
        Ok(metadata)
    }

    /// The gRPC service that other nodes call, for the peer listener.
    #[must_use]
    pub fn service(&self) -> PeerServer {
        PeerServer::new(PeerService::new(Arc::clone(&self.inner)))
            .max_decoding_message_size(PEER_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(PEER_MESSAGE_BYTES_MAX)
    }

    /// What is to be done at a start once the peer listener listens: makes the cluster if the configuration says that this node does so
    /// and it is part of none. Returns whether it made one.
    ///
    /// A node that is part of no cluster also asks its peers whether they know it with another data directory.
    ///
    /// # Errors
    /// [`InitializeError::DirectoryLost`]: they do (invariant R4). [`InitializeError::ClusterExists`]: bootstrap was asked for, but there
    /// is a cluster. [`InitializeError::Removed`]: this node was taken out of its cluster. Nodes that do not answer are waited for a second
    /// to learn that.
    pub async fn bootstrap(&self) -> Result<bool, InitializeError> {
        let initialized = self.inner.raft.is_initialized().await;
        if initialized.map_err(|e| InitializeError::Stopped(e.to_string()))? {
            // Who was taken out is told so.
            self.inner.ask_for_members().await;
            let node = self.inner.config.node;
            return if self.inner.peers.removed().is_cancelled() {
                Err(InitializeError::Removed { node })
            } else {
                Ok(false)
            };
        }
        let others = self.ask_others().await?;
        match others {
            Some(peer) if self.inner.config.bootstrap => {
                Err(InitializeError::ClusterExists { peer })
            }
            None if self.inner.config.bootstrap => {
                self.make_cluster().await?;
                Ok(true)
            }
            Some(_) | None => Ok(false),
        }
    }

    /// Asks other nodes whether there is a cluster. Returns one that says so.
    async fn ask_others(&self) -> Result<Option<u64>, InitializeError> {
        let identity = &self.inner.peers.identity;
        let others = self
            .inner
            .config
            .members
            .iter()
            .filter(|m| m.id != identity.node);
        let mut exists = None;
        for (member, answer) in self.inner.probe_all(others.cloned().collect()).await {
            // Who does not answer is no hindrance: a second cluster cannot come to be, since its members would not elect this node.
            let Ok(answer) = answer else { continue };
            let known = answer.known_instance;
            if !known.is_empty() && known.as_ref() != identity.instance.as_slice() {
                return Err(InitializeError::DirectoryLost {
                    node: identity.node,
                    peer: member.id,
                });
            }
            if answer.initialized {
                exists = Some(member.id);
            }
        }
        Ok(exists)
    }

    /// Makes a cluster in which all configured nodes vote, unless this node is part of one.
    async fn make_cluster(&self) -> Result<(), InitializeError> {
        let config = &self.inner.config;
        let node = |member: &Member| PeerNode {
            site: config
                .sites
                .get(&member.id)
                .map(|it| stored_site(it))
                .unwrap_or_default(),
            ..member.into()
        };
        let nodes = BTreeMap::from_iter(config.members.iter().map(|m| (m.id, node(m))));
        match self.inner.raft.initialize(nodes).await {
            Ok(()) | Err(RaftError::APIError(RaftInitializeError::NotAllowed(_))) => Ok(()),
            Err(error) => Err(InitializeError::Stopped(error.to_string())),
        }
    }

    /// Proposes a command and waits until it is applied, on the cluster and, for as long as the time allows, on this node.
    ///
    /// Any node may be asked: it passes the command on to the leader, and asks again through elections and lost connections, for at most
    /// `propose_timeout`. The command's request id makes that safe: it takes effect once. A command that is not enabled yet
    /// first [waits](Self::wait_newest_commands) for that.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] with the reason of the refusal, [`ProposeError::NoQuorum`] (9001), [`ProposeError::InDoubt`] (9002),
    /// [`ProposeError::TooLarge`] (9004), [`ProposeError::Stopped`] (9007).
    pub async fn propose(&self, command: &Command) -> Result<Committed, ProposeError> {
        let enabled = self.wait_enabled(std::slice::from_ref(command)).await;
        check_enabled(command, enabled)?;
        self.inner.propose(command).await
    }

    /// Proposes commands in their order, one right behind the other, so that they share what they wait for. At most
    /// [`PROPOSED_TOGETHER_MAX`](crate::PROPOSED_TOGETHER_MAX); the answers are as many as the commands.
    pub async fn propose_all(&self, commands: &[Command]) -> Vec<Result<Committed, ProposeError>> {
        let enabled = self.wait_enabled(commands).await;
        let mut answers = Vec::with_capacity(commands.len());
        // A command that is not enabled is a run of its own.
        for run in commands.chunk_by(|a, b| a.version.max(b.version) <= enabled) {
            match run
                .iter()
                .try_for_each(|command| check_enabled(command, enabled))
            {
                Ok(()) => answers.extend(Box::pin(self.inner.propose_all(run)).await),
                Err(error) => answers.push(Err(error.into())),
            }
        }
        answers
    }

    /// The definitions as this node has them. They may be old: a node that is cut off goes on with what it has. See
    /// [`Metadata::current`].
    #[must_use]
    pub fn definitions(&self) -> Arc<Definitions> {
        Arc::clone(&self.inner.applied.borrow().definitions)
    }

    /// Follows the definitions as this node applies them. What is shown is durable on this node.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<AppliedDefinitions> {
        self.inner.applied.clone()
    }

    /// Waits until this node has applied the log up to `index`, and returns the definitions that it has then.
    ///
    /// # Errors
    /// [`ReadError::Lagging`] if it takes longer than `time`; [`ReadError::Stopped`].
    pub async fn wait_applied(
        &self,
        index: u64,
        time: Duration,
    ) -> Result<Arc<Definitions>, ReadError> {
        self.inner.wait_applied(index, Instant::now() + time).await
    }

    /// The definitions with every change that was acknowledged before this call (invariant R1): asks the leader how far that is and waits
    /// for it, for at most `propose_timeout`.
    ///
    /// # Errors
    /// [`ReadError`], 9001 without a majority.
    pub async fn current(&self) -> Result<Arc<Definitions>, ReadError> {
        let deadline = Instant::now() + self.inner.config.propose_timeout;
        let index = self.inner.read_index(deadline).await?;
        self.inner.wait_applied(index, deadline).await
    }

    /// How the cluster and its nodes are, by what this node knows. Asks nobody.
    #[must_use]
    pub fn status(&self) -> ClusterStatus {
        status::known(&self.inner, &self.inner.metrics())
    }

    /// How the cluster and its nodes are. Asks the other nodes, for at most a second.
    pub async fn members(&self) -> ClusterStatus {
        status::asked(&self.inner).await
    }

    /// Waits until the status is as wanted. It is looked at whenever Raft's changes, and at each heartbeat interval.
    ///
    /// # Errors
    /// The status after `time`, or when Raft has ended.
    pub async fn wait_status(
        &self,
        time: Duration,
        is_wanted: impl Fn(&ClusterStatus) -> bool + Send,
    ) -> Result<ClusterStatus, Box<ClusterStatus>> {
        let deadline = Instant::now() + time;
        let mut metrics = self.inner.raft.metrics();
        loop {
            let status = status::known(&self.inner, &metrics.borrow_watched().clone());
            if is_wanted(&status) {
                return Ok(status);
            }
            let now = Instant::now();
            let next = deadline.min(now + self.inner.config.heartbeat);
            if now >= deadline || matches!(timeout_at(next, metrics.changed()).await, Ok(Err(_))) {
                return Err(Box::new(status));
            }
        }
    }

    /// Has a snapshot of what this node has applied made, and returns the last entry that is in it. The log is purged of what it covers.
    ///
    /// # Errors
    /// [`MembershipError::Refused`] if Raft has stopped; [`MembershipError::InDoubt`] if it takes longer than a minute.
    pub async fn snapshot(&self) -> Result<u64, MembershipError> {
        let applied = self.status().applied_index.unwrap_or(0);
        let asked = self.inner.raft.trigger().snapshot().await;
        asked.map_err(|e| MembershipError::Refused(e.to_string()))?;
        let has_it = |s: &ClusterStatus| s.snapshot_index >= Some(applied) || s.stopped.is_some();
        let mut waiting = self.inner.shortage.watch();
        let status = tokio::select! {
            status = self.wait_status(SNAPSHOT_PATIENCE, has_it) => status,
            Ok(causes) = waiting.wait_for(|causes| !causes.is_empty()) => {
                return Err(MembershipError::Refused(format!("the snapshot is postponed: {}", causes.join("; "))));
            }
        };
        match status {
            Ok(ClusterStatus {
                stopped: Some(why), ..
            }) => Err(MembershipError::Refused(why)),
            Ok(status) => Ok(status.snapshot_index.unwrap_or(applied)),
            Err(_) => Err(MembershipError::InDoubt(
                "timed out waiting for the snapshot".into(),
            )),
        }
    }

    /// Why this node cannot write changes at present: a full disk, or no file descriptors. It goes on by itself afterwards.
    #[must_use]
    pub fn shortage(&self) -> Option<String> {
        self.inner.shortage.watch().borrow().first().cloned()
    }

    /// Whether this node's definitions have contradicted a leader's. Their index then says nothing about their contents.
    #[must_use]
    pub fn has_diverged(&self) -> bool {
        self.inner.divergence.problem().is_some()
    }

    /// Waits until Raft has stopped on this node and says why: after a failed write nothing else helps than to restart the node.
    pub async fn stopped(&self) -> String {
        let mut metrics = self.inner.raft.metrics();
        loop {
            let state = metrics.borrow_watched().running_state.clone();
            if let Err(error) = state {
                return error.to_string();
            }
            if metrics.changed().await.is_err() {
                return "Raft has ended".to_owned();
            }
        }
    }

    /// Stops Raft on this node, and ends the thread of its log. Afterwards log and rows may be opened anew.
    pub async fn shutdown(&self) {
        self.inner.stopping.cancel();
        self.inner.shortage.stop();
        // First, because they would report a stopped Raft or a closed file as a failure.
        self.inner.tasks.lock().await.shutdown().await;
        if let Err(error) = self.inner.raft.try_shutdown().await {
            tracing::error!(%error, "Raft did not stop cleanly");
        }
        self.inner.log.lock().await.stop().await;
        if let Some(closed) = self.inner.closed.lock().await.take()
            && timeout(CLOSE_TIMEOUT, closed).await.is_err()
        {
            tracing::error!("the definitions store is still in use after Raft stopped");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::node::Node;

    /// Reports, when its task ends, whether Raft still runs.
    struct Witness(Metadata, std::sync::mpsc::Sender<Option<String>>);

    impl Drop for Witness {
        fn drop(&mut self) {
            self.1.send(self.0.status().stopped).unwrap();
        }
    }

    #[tokio::test]
    async fn regression_background_tasks_end_before_raft_and_its_log() {
        let node = Node::new();
        let metadata = node.open().await;
        let (report, reported) = std::sync::mpsc::channel();
        let witness = Witness(metadata.clone(), report);
        metadata.inner.tasks.lock().await.spawn(async move {
            let _witness = witness;
            std::future::pending::<()>().await;
        });
        metadata.shutdown().await;
        assert_eq!(reported.try_recv(), Ok(None));
        assert!(metadata.status().stopped.is_some());
    }
}
