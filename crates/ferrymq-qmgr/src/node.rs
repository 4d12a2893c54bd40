//! A node: its metadata, its queue managers, its listeners.

pub(crate) mod data_directory;
pub(crate) mod descriptors;
pub(crate) mod health;
pub(crate) mod monitor;
pub(crate) mod supervisor;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use ferrymq_authority::PeerPattern;
use ferrymq_metadata::{AppliedDefinitions, Metadata, ProposeError, ReadError};
use ferrymq_objects::{Action, Command, CommandError, QueueManager};
use ferrymq_proto::status::CallError;
use ferrymq_replica::Replicas;
use ferrymq_tls::TlsReloader;
use ferrymq_types::{QueueManagerId, QueueManagerName, ReasonCode};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{error, info, warn};

use crate::autoconfig::ScriptReport;
use crate::channels::ChannelInitiator;
use crate::clock::Clock;
use crate::config::NodeConfig;
use crate::connections::Connections;
use crate::engine_thread::Condition;
use crate::handle::QueueManagerHandle;
use crate::ids;
use crate::memory::Memory;
use crate::metadata_store::CopyDefinitions;
use crate::replication::{Registry, placement};
use crate::run::RunError;
use crate::security::Security;

use descriptors::ListenerLimits;
use monitor::Observations;

/// How long a definition may take from the leader to the queue manager that it concerns.
pub(crate) const APPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// A queue manager that runs here.
#[derive(Debug, Clone)]
pub(crate) struct LocalQueueManager {
    pub(crate) handle: QueueManagerHandle,
    pub(crate) channels: Arc<ChannelInitiator>,
    condition: Arc<Condition>,
}

/// A running node.
pub(crate) struct Node {
    config: NodeConfig,
    clock: Clock,
    metadata: Metadata,
    copy: CopyDefinitions,
    network: Arc<crate::network::Network>,
    connections: Arc<Connections>,
    security: Arc<Security>,
    administrators: Vec<PeerPattern>,
    monitors: Vec<PeerPattern>,
    /// Whether its queue managers serve.
    serves: AtomicBool,
    local: RwLock<BTreeMap<QueueManagerName, LocalQueueManager>>,
    /// The index of the last command that every local queue manager has.
    served: watch::Sender<u64>,
    tasks: TaskTracker,
    /// Cancelled when the node is to end.
    shutdown: CancellationToken,
    /// The queue managers that are down, and why. Changes with every start and failure.
    failed: watch::Sender<BTreeMap<QueueManagerName, String>>,
    /// Held while a queue manager is restarted.
    restarting: tokio::sync::Mutex<()>,
    /// It had been removed from its cluster before this start.
    was_removed: bool,
    listener_limits: ListenerLimits,
    memory: Arc<Memory>,
    observations: Observations,
    replication: Registry,
    replicas: Replicas,
    /// What became of the scripts that are run at the start.
    autoconfig: RwLock<BTreeMap<QueueManagerName, Vec<ScriptReport>>>,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node")
            .field("name", &self.config.node.name)
            .finish_non_exhaustive()
    }
}

impl Node {
    pub(crate) fn new(
        config: NodeConfig,
        clock: Clock,
        (metadata, copy): (Metadata, CopyDefinitions),
        network: Arc<crate::network::Network>,
        connections: Arc<Connections>,
        (security, administrators, monitors): (Security, Vec<PeerPattern>, Vec<PeerPattern>),
        shutdown: CancellationToken,
    ) -> Arc<Self> {
        Arc::new(Self {
            was_removed: crate::run::metadata_directory(&config)
                .join(monitor::REMOVED)
                .exists(),
            replicas: Replicas::of_cluster(&metadata),
            memory: Memory::new(&config),
            config,
            clock,
            metadata,
            copy,
            network,
            connections,
            security: Arc::new(security),
            administrators,
            monitors,
            serves: AtomicBool::new(false),
            local: RwLock::default(),
            served: watch::Sender::new(0),
            tasks: TaskTracker::new(),
            shutdown,
            failed: watch::Sender::default(),
            restarting: tokio::sync::Mutex::default(),
            listener_limits: ListenerLimits::default(),
            observations: Observations::default(),
            replication: Registry::default(),
            autoconfig: RwLock::default(),
        })
    }

    /// The scripts that are run at the start were run.
    pub(crate) fn configured(&self, name: &QueueManagerName, reports: Vec<ScriptReport>) {
        let mut all = self
            .autoconfig
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        all.insert(name.clone(), reports);
    }

    /// What became of the scripts that were run on a queue manager at the start.
    pub(crate) fn autoconfig(&self, name: &QueueManagerName) -> Vec<ScriptReport> {
        let all = self
            .autoconfig
            .read()
            .unwrap_or_else(PoisonError::into_inner);
        all.get(name).cloned().unwrap_or_default()
    }

    pub(crate) fn config(&self) -> &NodeConfig {
        &self.config
    }

    pub(crate) fn clock(&self) -> Clock {
        self.clock
    }

    pub(crate) fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    /// How the definitions are copied.
    pub(crate) fn copy_definitions(&self) -> &CopyDefinitions {
        &self.copy
    }

    pub(crate) fn network(&self) -> &Arc<crate::network::Network> {
        &self.network
    }

    /// What this node shows to clients and channels; `None`: plain text on loopback.
    pub(crate) fn tls(&self) -> Option<&Arc<TlsReloader>> {
        self.connections.tls()
    }

    pub(crate) fn connections(&self) -> &Connections {
        &self.connections
    }

    pub(crate) fn security(&self) -> &Arc<Security> {
        &self.security
    }

    pub(crate) fn administrators(&self) -> &[PeerPattern] {
        &self.administrators
    }

    /// Who may read metrics over TLS, beside administrators.
    pub(crate) fn monitors(&self) -> &[PeerPattern] {
        &self.monitors
    }

    /// Whether its queue managers serve.
    pub(crate) fn serves(&self) -> bool {
        self.serves.load(Ordering::Acquire)
    }

    /// Its queue managers serve from now on, or no more.
    pub(crate) fn set_serving(&self, serves: bool) {
        self.serves.store(serves, Ordering::Release);
    }

    pub(crate) fn tasks(&self) -> &TaskTracker {
        &self.tasks
    }

    /// Resolves when the node is to end.
    pub(crate) async fn cancelled(&self) {
        self.shutdown.cancelled().await;
    }

    /// Why a queue manager is down, if one is.
    pub(crate) fn failure(&self) -> Option<String> {
        self.failed.borrow().values().next().cloned()
    }

    /// Whether the node was removed from its cluster: its messages may leave, and none may arrive.
    pub(crate) fn is_removed(&self) -> bool {
        self.was_removed || self.metadata.status().removed
    }

    pub(crate) fn listener_limits(&self) -> &ListenerLimits {
        &self.listener_limits
    }

    pub(crate) fn memory(&self) -> &Arc<Memory> {
        &self.memory
    }

    pub(crate) fn observations(&self) -> &Observations {
        &self.observations
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.shutdown.is_cancelled()
    }

    /// The Raft groups of this node's replicas.
    pub(crate) fn replicas(&self) -> &Replicas {
        &self.replicas
    }

    pub(crate) fn replication(&self) -> &Registry {
        &self.replication
    }

    /// Changes when a queue manager starts or ends here.
    pub(crate) fn role_changes(&self) -> watch::Receiver<BTreeMap<QueueManagerName, String>> {
        self.failed.subscribe()
    }

    /// The queue managers that run here.
    pub(crate) fn all_local(&self) -> Vec<LocalQueueManager> {
        let local = self.local.read().unwrap_or_else(PoisonError::into_inner);
        local.values().cloned().collect()
    }

    /// A queue manager that runs here.
    pub(crate) fn local(&self, name: &QueueManagerName) -> Option<LocalQueueManager> {
        let local = self.local.read().unwrap_or_else(PoisonError::into_inner);
        local.get(name).cloned()
    }

    /// The name that a caller means: an empty one stands for the only entry of `node.qmgrs`.
    pub(crate) fn resolve_name(&self, name: &str) -> Option<QueueManagerName> {
        match self.config.node.qmgrs.as_slice() {
            [only] if name.is_empty() => QueueManagerName::new(only).ok(),
            _ => QueueManagerName::new(name).ok(),
        }
    }

    /// Whether `node.qmgrs` names a queue manager.
    pub(crate) fn is_configured(&self, name: &QueueManagerName) -> bool {
        self.config
            .node
            .qmgrs
            .iter()
            .any(|own| own == name.as_str())
    }

    /// The queue manager that a caller means: by name, or the only one.
    pub(crate) fn queue_manager(&self, name: &str) -> Result<QueueManagerHandle, CallError> {
        let unknown = || CallError::new(ReasonCode::Q_MGR_NAME_ERROR, None, None);
        let name = self.resolve_name(name).ok_or_else(unknown)?;
        if let Some(error) = self.not_active(&name) {
            return Err(error);
        }
        match self.local(&name) {
            Some(local) => Ok(local.handle),
            None if self.is_configured(&name) || self.is_replicated(&name) => Err(CallError::new(
                ReasonCode::Q_MGR_NOT_AVAILABLE,
                None,
                Some(name.to_string()),
            )),
            None => Err(unknown()),
        }
    }

    /// Queue managers that a sender may mean.
    pub(crate) fn initiators_for(
        &self,
        partner: Option<&QueueManagerName>,
    ) -> Vec<Arc<ChannelInitiator>> {
        if self.shutdown.is_cancelled() || self.is_removed() {
            return Vec::new();
        }
        self.all_local()
            .into_iter()
            .filter(|local| partner.is_none_or(|p| p == local.handle.name()))
            .map(|local| local.channels)
            .collect()
    }

    /// Makes the queue managers of the configuration that do not exist yet, and starts those of this node. It fails only if none
    /// starts; the others are tried again.
    pub(crate) async fn start_queue_managers(self: &Arc<Self>) -> Result<(), RunError> {
        let names = self.config.queue_managers().map_err(RunError::Config)?;
        let mut started = Vec::new();
        for name in names {
            if !self.is_removed() && !self.is_created_elsewhere(&name) {
                self.host(&name).await?;
            }
            if !self.is_replicated(&name) && !self.is_created_elsewhere(&name) {
                let result = supervisor::start(self, &name, None).await;
                started.push((name, result));
            }
        }
        let definitions = self.metadata.definitions();
        let mut all = definitions.queue_managers.values();
        let has_replicas = all.any(|q| q.attributes.replicas().contains(&self.config.node.name));
        if !has_replicas && !started.is_empty() && started.iter().all(|(_, result)| result.is_err())
        {
            return started
                .into_iter()
                .try_for_each(|(_, result)| result.map(drop));
        }
        let singles = started.into_iter().map(|(name, result)| {
            (
                name.clone(),
                self.tasks
                    .spawn(supervisor::supervise(self.clone(), name, result)),
            )
        });
        self.tasks
            .spawn(placement::follow(self.clone(), singles.collect()));
        self.tasks.spawn(monitor::run(self.clone()));
        self.follow_definitions();
        Ok(())
    }

    /// Whether `replication.nodes` leaves a queue manager to another node until it is replicated.
    fn is_created_elsewhere(&self, name: &QueueManagerName) -> bool {
        let first = self.config.replication.nodes.first();
        let host = self
            .metadata
            .definitions()
            .queue_managers
            .get(name)
            .map(|q| q.node);
        first.is_some_and(|first| *first != self.config.node.name)
            && host != Some(self.config.node_id())
    }

    /// Makes this node the host of a queue manager in the definitions.
    async fn host(&self, name: &QueueManagerName) -> Result<(), RunError> {
        if !self
            .metadata
            .definitions()
            .queue_managers
            .contains_key(name)
        {
            self.create(name).await?;
        }
        let objects = self.wait_for_queue_manager(name, |_| true).await?;
        if objects.node != self.config.node_id() && !objects.attributes.is_replicated() {
            self.take_over(name, objects.node).await?;
        }
        Ok(())
    }

    /// Makes a queue manager, unless another node does so at the same time.
    async fn create(&self, name: &QueueManagerName) -> Result<(), RunError> {
        let id = ids::random().map_err(|_| no_random_bytes())?;
        let action = Action::CreateQueueManager {
            id: QueueManagerId::new(id),
            node: self.config.node_id(),
        };
        self.propose(name, action).await
    }

    /// Takes a queue manager over from a node that is no longer part of the cluster.
    async fn take_over(&self, name: &QueueManagerName, from: u64) -> Result<(), RunError> {
        // Who is part of the cluster is known once this node has everything that was changed before.
        while let Err(error) = self.metadata.current().await {
            if matches!(error, ReadError::Stopped(_)) {
                return Err(RunError::metadata(&error));
            }
            info!(id = "FMQ9040I", qmgr = %name, "the queue manager is waiting for the cluster: {error}");
            self.pause().await?;
        }
        // The other replicas have its messages, whatever is in this node's directory.
        if self.is_replicated(name) {
            return Ok(());
        }
        if self.metadata.nodes().iter().any(|node| node.id == from) {
            return Err(RunError::Config(format!(
                "node.qmgrs names {name}, but node {from} hosts it; remove it from one of the two"
            )));
        }
        let node = self.config.node_id();
        self.propose(name, Action::HostQueueManager { from, node })
            .await?;
        let objects = self
            .wait_for_queue_manager(name, |q| q.node != from)
            .await?;
        if objects.node != node {
            return Err(RunError::Config(format!(
                "node.qmgrs names {name}, which node {} has taken over",
                objects.node
            )));
        }
        warn!(
            id = "FMQ9052W", qmgr = %name, from,
            "this node took over the queue manager, with the data in its local directory, \
             because its previous node left the cluster"
        );
        Ok(())
    }

    pub(crate) async fn pause(&self) -> Result<(), RunError> {
        tokio::select! {
            () = self.shutdown.cancelled() => Err(RunError::Cancelled),
            () = tokio::time::sleep(Duration::from_millis(200)) => Ok(()),
        }
    }

    /// Proposes a change until it is made, or another node was first: at the first start of a cluster there may be no majority for a
    /// while.
    async fn propose(&self, name: &QueueManagerName, action: Action) -> Result<(), RunError> {
        let command = Command::new(
            name.clone(),
            self.clock.now(),
            ids::random().map_err(|_| no_random_bytes())?,
            None,
            action,
        );
        loop {
            match self.metadata.propose(&command).await {
                Ok(_) | Err(ProposeError::Refused(CommandError::QueueManagerExists { .. })) => {
                    return Ok(());
                }
                Err(error) if is_transient(&error) => {
                    info!(id = "FMQ9040I", qmgr = %name, "the queue manager is waiting for the cluster: {error}");
                }
                Err(error) => return Err(RunError::Metadata(error.to_string())),
            }
            self.pause().await?;
        }
    }

    /// Waits until this node has a queue manager that is as wanted.
    async fn wait_for_queue_manager(
        &self,
        name: &QueueManagerName,
        is_wanted: impl Fn(&QueueManager) -> bool,
    ) -> Result<Arc<QueueManager>, RunError> {
        let mut definitions = self.metadata.watch();
        loop {
            let current = Arc::clone(&definitions.borrow_and_update().definitions);
            let found = current.queue_managers.get(name);
            if let Some(found) = found.filter(|q| is_wanted(q)) {
                return Ok(Arc::clone(found));
            }
            tokio::select! {
                () = self.shutdown.cancelled() => return Err(RunError::Cancelled),
                changed = definitions.changed() => {
                    changed.map_err(|_| RunError::Metadata("Raft has stopped".into()))?;
                }
            }
        }
    }

    /// Gives every local queue manager the definitions as they are applied.
    fn follow_definitions(self: &Arc<Self>) {
        let node = self.clone();
        let mut definitions = self.metadata.watch();
        self.tasks.spawn(async move {
            let mut served = BTreeMap::new();
            let mut restarts = node.failed.subscribe();
            loop {
                let current = definitions.borrow_and_update().clone();
                node.serve_definitions(&current, &mut served).await;
                tokio::select! {
                    () = node.shutdown.cancelled() => return,
                    changed = definitions.changed() => if changed.is_err() { return },
                    _ = restarts.changed() => served.clear(),
                }
            }
        });
    }

    /// `served` is what each queue manager was given last, without what it knows of others.
    async fn serve_definitions(
        &self,
        applied: &AppliedDefinitions,
        served: &mut BTreeMap<QueueManagerName, Arc<QueueManager>>,
    ) {
        for local in self.all_local() {
            let name = local.handle.name();
            let Some(own) = applied.definitions.queue_managers.get(name) else {
                continue;
            };
            let clusters = applied.definitions.clusters_of(own);
            let before = served.insert(name.clone(), own.clone());
            let current = local.handle.objects();
            let is_served = Arc::ptr_eq(own, &current)
                || before.is_some_and(|before| Arc::ptr_eq(&before, own));
            if is_served && *current.clusters == clusters {
                continue;
            }
            let objects = own.knowing(clusters);
            if let Err(failure) = local
                .handle
                .set_objects(objects.clone(), applied.index)
                .await
            {
                // The next active replica starts with them.
                if local.handle.is_replicated() {
                    continue;
                }
                error!(
                    id = "FMQ9041E", qmgr = %local.handle.name(),
                    "new definitions did not reach the queue manager: {}", failure.reason
                );
                continue;
            }
            local.channels.definitions_changed(&objects);
        }
        self.served.send_replace(applied.index);
    }

    /// The index of the last command that every local queue manager has; 0 at the very start.
    pub(crate) fn served(&self) -> u64 {
        *self.served.borrow()
    }

    /// The index of the last command that this node has applied.
    pub(crate) fn applied(&self) -> u64 {
        self.metadata.watch().borrow().index
    }

    /// Waits until every local queue manager has the command at `index`.
    pub(crate) async fn wait_served(&self, index: u64) -> bool {
        let mut served = self.served.subscribe();
        let wait = served.wait_for(|at| *at >= index);
        matches!(tokio::time::timeout(APPLY_TIMEOUT, wait).await, Ok(Ok(_)))
    }

    /// Lets queue managers quiesce, before what serves clients ends.
    pub(crate) fn quiesce(&self) {
        for local in self.all_local() {
            local.handle.quiesce();
        }
    }

    /// Ends all channels in good order. Receivers need their listener for that.
    pub(crate) async fn stop_channels(&self) {
        let locals = self.all_local();
        for local in &locals {
            local.channels.quiesce();
        }
        // Channels finish their batch; whoever does not answer in time is backed out by recovery or at the next bind.
        let quiesced = tokio::time::timeout(Duration::from_secs(5), self.wait_channels(&locals));
        if quiesced.await.is_err() {
            info!(
                id = "FMQ9042I",
                "some channels did not end in time; their batches are settled at the next start"
            );
            for local in &locals {
                local.channels.break_off();
            }
            // They say what is lost with them.
            drop(tokio::time::timeout(Duration::from_secs(1), self.wait_channels(&locals)).await);
        }
    }

    /// Stops channels, then queue managers, then Raft, each in good order.
    pub(crate) async fn stop(&self) {
        self.shutdown.cancel();
        self.replication.stopped().await;
        let _no_restart = self.restarting.lock().await;
        self.tasks.close();
        self.stop_channels().await;
        let locals = self.all_local();
        for local in &locals {
            local.handle.stop();
        }
        for local in &locals {
            local.handle.stopped().await;
        }
        self.metadata.shutdown().await;
    }

    pub(crate) async fn wait_channels(&self, locals: &[LocalQueueManager]) {
        while locals.iter().any(|local| local.channels.any_active()) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

fn no_random_bytes() -> RunError {
    RunError::Config("the operating system provides no random bytes".into())
}

/// Whether proposing again may help.
fn is_transient(error: &ProposeError) -> bool {
    match error {
        ProposeError::NoQuorum(_) | ProposeError::InDoubt(_) => true,
        ProposeError::Refused(_)
        | ProposeError::TooLarge { .. }
        | ProposeError::Format(_)
        | ProposeError::Stopped(_) => false,
    }
}
