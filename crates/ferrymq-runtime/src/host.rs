//! What the queue managers of a node share: its configuration, clock, definitions, connections, memory and tasks.

use std::collections::BTreeSet;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ferrymq_metadata::gossip::Gossip;
use ferrymq_metadata::{Metadata, ProposeError, ReadError};
use ferrymq_objects::QueueManager;
use ferrymq_proto::storage_v1::{PlacementProposal, placement_proposal::Change};
use ferrymq_tls::TlsReloader;
use ferrymq_transport::Target;
use ferrymq_types::{QueueManagerId, QueueManagerName};
use parking_lot::RwLock;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::info;

use crate::clock::Clock;
use crate::config::NodeConfig;
use crate::connections::Connections;
use crate::data_directory::{REMOVED, metadata_directory};
use crate::descriptors::ListenerLimits;
use crate::encryption::Keys;
use crate::error::RunError;
use crate::memory::Memory;
use crate::metadata_store::CopyDefinitions;
use crate::network::Network;

/// The resources of a node. It knows nothing of what runs on them.
pub struct Host {
    config: NodeConfig,
    clock: Clock,
    metadata: Metadata,
    gossip: Gossip,
    copy: CopyDefinitions,
    network: Arc<Network>,
    connections: Arc<Connections>,
    memory: Arc<Memory>,
    keys: Arc<Keys>,
    listener_limits: ListenerLimits,
    /// Whether its queue managers serve.
    serves: AtomicBool,
    /// The queue managers that run here.
    running: RwLock<BTreeSet<QueueManagerName>>,
    tasks: TaskTracker,
    /// Cancelled when the node is to end.
    shutdown: CancellationToken,
    /// It had been removed from its cluster before this start.
    was_removed: bool,
    /// It had no definitions at this start.
    is_new: bool,
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Host")
            .field("name", &self.config.node.name)
            .finish_non_exhaustive()
    }
}

impl Host {
    pub fn new(
        config: NodeConfig,
        clock: Clock,
        (metadata, copy): (Metadata, CopyDefinitions),
        network: Arc<Network>,
        connections: Arc<Connections>,
        shutdown: CancellationToken,
    ) -> Self {
        Self {
            was_removed: metadata_directory(&config).join(REMOVED).exists(),
            is_new: metadata.definitions().queue_managers.is_empty(),
            memory: Memory::new(&config),
            keys: Arc::new(Keys::new(config.storage.key_file.clone())),
            gossip: Gossip::new(metadata.clone(), shutdown.clone()),
            config,
            clock,
            metadata,
            copy,
            network,
            connections,
            listener_limits: ListenerLimits::default(),
            serves: AtomicBool::new(false),
            running: RwLock::default(),
            tasks: TaskTracker::new(),
            shutdown,
        }
    }

    /// Cancelled when the node is to end.
    pub fn shutdown(&self) -> &CancellationToken {
        &self.shutdown
    }

    pub fn config(&self) -> &NodeConfig {
        &self.config
    }

    pub fn clock(&self) -> Clock {
        self.clock
    }

    pub fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    /// Soft state that the nodes share, and which nodes are up.
    pub fn gossip(&self) -> &Gossip {
        &self.gossip
    }

    /// How the definitions are copied.
    pub fn copy_definitions(&self) -> &CopyDefinitions {
        &self.copy
    }

    pub fn network(&self) -> &Arc<Network> {
        &self.network
    }

    /// What this node shows to clients and channels; `None`: plain text on loopback.
    pub fn tls(&self) -> Option<&Arc<TlsReloader>> {
        self.connections.tls()
    }

    pub fn connections(&self) -> &Arc<Connections> {
        &self.connections
    }

    pub fn memory(&self) -> &Arc<Memory> {
        &self.memory
    }

    pub fn keys(&self) -> &Arc<Keys> {
        &self.keys
    }

    /// Reads the key file again, and encrypts with the key that the definitions name. It blocks on the disk.
    pub fn refresh_keys(&self) -> &Arc<Keys> {
        self.keys
            .refresh(|| self.metadata.placements().keys().to_vec());
        &self.keys
    }

    pub fn listener_limits(&self) -> &ListenerLimits {
        &self.listener_limits
    }

    /// Whether its queue managers serve.
    pub fn serves(&self) -> bool {
        self.serves.load(Ordering::Acquire)
    }

    /// Its queue managers serve from now on, or no more.
    pub fn set_serving(&self, serves: bool) {
        self.serves.store(serves, Ordering::Release);
    }

    pub fn tasks(&self) -> &TaskTracker {
        &self.tasks
    }

    /// Resolves when the node is to end.
    pub async fn cancelled(&self) {
        self.shutdown.cancelled().await;
    }

    pub fn is_stopping(&self) -> bool {
        self.shutdown.is_cancelled()
    }

    pub async fn pause(&self) -> Result<(), RunError> {
        tokio::select! {
            () = self.shutdown.cancelled() => Err(RunError::Cancelled),
            () = tokio::time::sleep(Duration::from_millis(200)) => Ok(()),
        }
    }

    /// Waits until this node has everything that was changed before.
    pub async fn catch_up(&self, name: &QueueManagerName) -> Result<(), RunError> {
        while let Err(error) = self.metadata().current().await {
            if matches!(error, ReadError::Stopped(_)) {
                return Err(RunError::metadata(&error));
            }
            log_wait_for_cluster(Some(name), &error);
            self.pause().await?;
        }
        Ok(())
    }

    /// Whether the node was removed from its cluster, or excluded by a forced recovery. The messages of its single copies may leave, and
    /// none may arrive. It runs no replica, because those queue managers continue elsewhere.
    pub fn is_removed(&self) -> bool {
        self.was_removed || self.metadata.removed_by().is_some()
    }

    /// Whether the node had no definitions when it started. Until it has caught up, it passes through those of the past.
    pub const fn is_new(&self) -> bool {
        self.is_new
    }

    /// Notes that a queue manager has started or ended here.
    pub fn set_running(&self, name: &QueueManagerName, runs: bool) {
        let mut running = self.running.write();
        if runs {
            running.insert(name.clone());
        } else {
            running.remove(name);
        }
    }

    /// The name that a caller means. An empty one stands for [`Self::preferred`], unless the node has a replica of another queue
    /// manager: the addresses of a queue manager must never lead to another. The members of a uniform cluster count as one.
    pub fn resolve_name(&self, name: &str) -> Option<QueueManagerName> {
        if !name.is_empty() {
            return QueueManagerName::new(name).ok();
        }
        let (name, definitions) = (self.preferred()?, self.metadata.definitions());
        let all = &definitions.queue_managers;
        let cluster = all.get(&name).and_then(|q| q.attributes.uniform_cluster());
        let mut others = all
            .values()
            .map(|q| &q.attributes)
            .filter(|q| q.name != name && (cluster.is_none() || q.uniform_cluster() != cluster));
        let is_ambiguous = others.any(|q| q.replicas().contains(&self.config.node.name));
        (!is_ambiguous).then_some(name)
    }

    /// Why [`Self::resolve_name`] has no answer to an empty name.
    pub fn name_needed(&self) -> String {
        const LISTED_MAX: usize = 20;
        let names = self.hosted();
        if names.len() < 2 {
            return "this node has no queue manager of its own; name one".to_owned();
        }
        let listed = names.iter().take(LISTED_MAX).map(QueueManagerName::as_str);
        let more = if names.len() > LISTED_MAX {
            " and more"
        } else {
            ""
        };
        let listed = Vec::from_iter(listed).join(", ");
        format!("this node has several queue managers ({listed}{more}); name one")
    }

    /// The queue manager for a client of a group, which accepts any.
    pub fn for_group(&self) -> Option<QueueManagerName> {
        self.preferred()
            .or_else(|| self.hosted().into_iter().next())
    }

    /// The queue managers of `node.qmgrs`, then all others that have a copy here.
    pub fn hosted(&self) -> Vec<QueueManagerName> {
        self.with_copies(true)
    }

    /// The only entry of `node.qmgrs`, a member of a uniform cluster that has a copy here, or the node's only queue manager.
    fn preferred(&self) -> Option<QueueManagerName> {
        let (configured, definitions) = (self.configured(), self.metadata.definitions());
        let is_member = |q: &QueueManager| q.attributes.uniform_cluster().is_some();
        if let [only] = configured.as_slice()
            && (definitions.queue_managers.get(only))
                .is_none_or(|q| !is_member(q) || self.has_copy(q))
        {
            return Some(only.clone());
        }
        let running = self.running.read();
        let all = definitions.queue_managers.values();
        let members = all.filter(|q| is_member(q) && self.has_copy(q));
        let member = members.map(|q| &q.attributes).min_by_key(|member| {
            let cluster = member.uniform_cluster();
            let is_suspended = cluster.is_some_and(|c| member.suspended.contains(&c));
            (is_suspended, !running.contains(&member.name))
        });
        member.map(|member| member.name.clone()).or_else(|| {
            let mut names = if configured.is_empty() {
                self.hosted()
            } else {
                configured
            };
            names.pop().filter(|_| names.is_empty())
        })
    }

    /// Whether the definitions put a queue manager, or a replica of it, on this node.
    fn has_copy(&self, defined: &QueueManager) -> bool {
        match defined.attributes.replicas() {
            [] => defined.node == self.config.node_id(),
            nodes => nodes.contains(&self.config.node.name),
        }
    }

    /// The entries of `node.qmgrs`. One has no effect once a queue manager of its name was deleted.
    pub fn configured(&self) -> Vec<QueueManagerName> {
        let mut names = self.config.queue_managers().unwrap_or_default();
        names.retain(|name| self.is_configured(name));
        names
    }

    /// Whether [`Self::configured`] has a queue manager.
    pub fn is_configured(&self, name: &QueueManagerName) -> bool {
        let (name, node) = (name.as_str(), &self.config.node);
        node.qmgrs.iter().any(|own| own == name)
            && !self
                .metadata
                .placements()
                .was_deleted_under(name, &node.name)
    }

    /// The queue managers of `node.qmgrs`, then those that a command has created and that have a copy here.
    pub fn own_queue_managers(&self) -> Vec<QueueManagerName> {
        self.with_copies(false)
    }

    fn with_copies(&self, of_all_replicas: bool) -> Vec<QueueManagerName> {
        let mut names = self.configured();
        let (definitions, placements) = (self.metadata.definitions(), self.metadata.placements());
        for (name, defined) in &definitions.queue_managers {
            let is_listed = (of_all_replicas && defined.attributes.is_replicated())
                || placements.is_created_by_command(defined.attributes.id);
            if is_listed && self.has_copy(defined) && !names.contains(name) {
                names.push(name.clone());
            }
        }
        names
    }

    /// The id of the queue manager that has this name now.
    pub fn id_of(&self, name: &QueueManagerName) -> Option<QueueManagerId> {
        let definitions = self.metadata.definitions();
        Some(definitions.queue_managers.get(name)?.attributes.id)
    }

    /// Whether the queue manager with this id is gone. Without an id it was gone already.
    pub fn is_deleted(&self, id: Option<QueueManagerId>) -> bool {
        id.is_none_or(|id| self.metadata.placements().is_deleted(id))
    }

    /// Resolves when [`Self::is_deleted`] holds.
    pub async fn deleted(&self, id: Option<QueueManagerId>) {
        let mut applied = self.metadata.watch();
        while !self.is_deleted(id) {
            if applied.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Whether a queue manager admits no application and no channel, because it is being deleted.
    pub fn is_closed(&self, objects: &QueueManager) -> bool {
        let (placements, id) = (self.metadata.placements(), objects.attributes.id);
        placements.closed(id).is_some() || placements.is_deleted(id)
    }

    /// Changes the placement of a queue manager, and returns whether the change took effect.
    pub async fn change_placement(
        &self,
        name: &QueueManagerName,
        id: QueueManagerId,
        change: Change,
    ) -> Result<bool, ProposeError> {
        let proposal = PlacementProposal {
            // Only a creation is remembered as a request, and a queue manager's id is random.
            request_id: Bytes::copy_from_slice(id.as_bytes()),
            queue_manager: name.to_string(),
            queue_manager_id: Bytes::copy_from_slice(id.as_bytes()),
            time_ms: self.clock.now().as_millis(),
            change: Some(change),
            ..PlacementProposal::default()
        };
        self.metadata.change_placement(proposal).await
    }

    /// The index of the last command that this node has applied.
    pub fn applied(&self) -> u64 {
        self.metadata.watch().borrow().index
    }

    /// Waits until this node has a queue manager that is as wanted.
    pub async fn wait_for_queue_manager(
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

    /// `REPLICAS` of a queue manager; empty for a single copy.
    pub fn replica_nodes(&self, name: &QueueManagerName) -> Vec<String> {
        let definitions = self.metadata().definitions();
        let objects = definitions.queue_managers.get(name);
        objects.map_or_else(Vec::new, |q| q.attributes.replicas().to_vec())
    }

    pub fn is_replicated(&self, name: &QueueManagerName) -> bool {
        !self.replica_nodes(name).is_empty()
    }

    /// As a `CONNAME`: `advertise.address`, or the address of `listen.mq`.
    pub fn client_address(&self) -> String {
        let advertised = self.config().advertise.address();
        let Target { host, port } =
            advertised.unwrap_or_else(|| self.address_of(self.config().listen.mq));
        format!("{host}({port})")
    }

    /// `advertise.amqp`, or the address of `listen.amqp`. `None` without that listener, or if other keys of `[advertise]` say that
    /// clients cannot reach the node's own addresses.
    pub fn amqp_address(&self) -> Option<Target> {
        let config = self.config();
        let (listener, advertise) = (config.listen.amqp?, &config.advertise);
        let is_direct = advertise.targets().next().is_none();
        advertise
            .amqp()
            .or_else(|| is_direct.then(|| self.address_of(listener)))
    }

    /// A wildcard becomes the host by which the cluster knows the node, or its host name.
    fn address_of(&self, listener: SocketAddr) -> Target {
        let known_host = || {
            let members = self.metadata().nodes();
            let own = members
                .iter()
                .find(|member| member.id == self.config().node_id())?;
            // The cluster may not have stored a new address yet.
            let entry = self.config().own_peer_entry();
            let address = entry.map_or(&own.address, |entry| &entry.peer);
            let (host, _) = address.rsplit_once(':')?;
            Some(host.trim_matches(['[', ']']).to_owned())
        };
        let host = if listener.ip().is_unspecified() {
            known_host().or_else(|| nix::unistd::gethostname().ok()?.into_string().ok())
        } else {
            None
        };
        Target {
            host: host.unwrap_or_else(|| listener.ip().to_string()),
            port: listener.port(),
        }
    }
}

/// Without a name, the whole node waits.
pub fn log_wait_for_cluster(name: Option<&QueueManagerName>, cause: &dyn fmt::Display) {
    let qmgr = name.map(tracing::field::display);
    info!(id = "FMQ9040I", qmgr, "waiting for the cluster: {cause}");
}
