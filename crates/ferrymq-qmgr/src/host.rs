//! What the queue managers of a node share: its configuration, clock, definitions, connections, memory and tasks.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ferrymq_metadata::Metadata;
use ferrymq_metadata::gossip::Gossip;
use ferrymq_objects::QueueManager;
use ferrymq_tls::TlsReloader;
use ferrymq_transport::Target;
use ferrymq_types::QueueManagerName;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::clock::Clock;
use crate::config::NodeConfig;
use crate::connections::Connections;
use crate::data_directory::{REMOVED, metadata_directory};
use crate::descriptors::ListenerLimits;
use crate::error::RunError;
use crate::memory::Memory;
use crate::metadata_store::CopyDefinitions;
use crate::network::Network;

/// The resources of a node. It knows nothing of what runs on them.
pub(crate) struct Host {
    config: NodeConfig,
    clock: Clock,
    metadata: Metadata,
    gossip: Gossip,
    copy: CopyDefinitions,
    network: Arc<Network>,
    connections: Arc<Connections>,
    memory: Arc<Memory>,
    listener_limits: ListenerLimits,
    /// Whether its queue managers serve.
    serves: AtomicBool,
    tasks: TaskTracker,
    /// Cancelled when the node is to end.
    shutdown: CancellationToken,
    /// It had been removed from its cluster before this start.
    was_removed: bool,
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Host")
            .field("name", &self.config.node.name)
            .finish_non_exhaustive()
    }
}

impl Host {
    pub(crate) fn new(
        config: NodeConfig,
        clock: Clock,
        (metadata, copy): (Metadata, CopyDefinitions),
        network: Arc<Network>,
        connections: Arc<Connections>,
        shutdown: CancellationToken,
    ) -> Self {
        Self {
            was_removed: metadata_directory(&config).join(REMOVED).exists(),
            memory: Memory::new(&config),
            gossip: Gossip::new(metadata.clone(), shutdown.clone()),
            config,
            clock,
            metadata,
            copy,
            network,
            connections,
            listener_limits: ListenerLimits::default(),
            serves: AtomicBool::new(false),
            tasks: TaskTracker::new(),
            shutdown,
        }
    }

    /// Cancelled when the node is to end.
    pub(crate) fn shutdown(&self) -> &CancellationToken {
        &self.shutdown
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

    /// Soft state that the nodes share, and which nodes are up.
    pub(crate) fn gossip(&self) -> &Gossip {
        &self.gossip
    }

    /// How the definitions are copied.
    pub(crate) fn copy_definitions(&self) -> &CopyDefinitions {
        &self.copy
    }

    pub(crate) fn network(&self) -> &Arc<Network> {
        &self.network
    }

    /// What this node shows to clients and channels; `None`: plain text on loopback.
    pub(crate) fn tls(&self) -> Option<&Arc<TlsReloader>> {
        self.connections.tls()
    }

    pub(crate) fn connections(&self) -> &Arc<Connections> {
        &self.connections
    }

    pub(crate) fn memory(&self) -> &Arc<Memory> {
        &self.memory
    }

    pub(crate) fn listener_limits(&self) -> &ListenerLimits {
        &self.listener_limits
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

    pub(crate) fn is_stopping(&self) -> bool {
        self.shutdown.is_cancelled()
    }

    pub(crate) async fn pause(&self) -> Result<(), RunError> {
        tokio::select! {
            () = self.shutdown.cancelled() => Err(RunError::Cancelled),
            () = tokio::time::sleep(Duration::from_millis(200)) => Ok(()),
        }
    }

    /// Whether the node was removed from its cluster: its messages may leave, and none may arrive.
    pub(crate) fn is_removed(&self) -> bool {
        self.was_removed || self.metadata.status().removed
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

    /// The index of the last command that this node has applied.
    pub(crate) fn applied(&self) -> u64 {
        self.metadata.watch().borrow().index
    }

    /// Waits until this node has a queue manager that is as wanted.
    pub(crate) async fn wait_for_queue_manager(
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
    pub(crate) fn replica_nodes(&self, name: &QueueManagerName) -> Vec<String> {
        let definitions = self.metadata().definitions();
        let objects = definitions.queue_managers.get(name);
        objects.map_or_else(Vec::new, |q| q.attributes.replicas().to_vec())
    }

    pub(crate) fn is_replicated(&self, name: &QueueManagerName) -> bool {
        !self.replica_nodes(name).is_empty()
    }

    /// As a `CONNAME`: `advertise.address`, or the address of `listen.mq`.
    pub(crate) fn client_address(&self) -> String {
        let advertised = self.config().additions().advertise.address();
        let Target { host, port } =
            advertised.unwrap_or_else(|| self.address_of(self.config().listen.mq));
        format!("{host}({port})")
    }

    /// `advertise.amqp`, or the address of `listen.amqp`. `None` without that listener, or if other keys of `[advertise]` say that
    /// clients cannot reach the node's own addresses.
    pub(crate) fn amqp_address(&self) -> Option<Target> {
        let additions = self.config().additions();
        let (listener, advertise) = (additions.amqp?.get(), &additions.advertise);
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
            Some(
                own.address
                    .rsplit_once(':')?
                    .0
                    .trim_matches(['[', ']'])
                    .to_owned(),
            )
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
