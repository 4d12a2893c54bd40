//! Replicas in one process, with real stores and gRPC through relays that can hold traffic.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, tcp};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Status};

use crate::transport::Connecting;
use ferrymq_journal::JournalOptions;
use ferrymq_store::StoreOptions;
use ferrymq_store::conformance::message;
use ferrymq_store_rocksdb::RocksOptions;
use ferrymq_transport::{
    Listener, ListenerHandle, ListenerSecurity, ServerLimits, listener_server,
};
use ferrymq_types::{BodyId, Position, QueueManagerName, WriteSet};

use crate::group::{Event, GroupStatus, Proposer, Replica, ReplicaConfig, Replicas, Start};
use crate::storage::{ReplicaOptions, ReplicaStore};
use crate::transport::Transport;

const PATIENCE: Duration = Duration::from_secs(90);
const BODY_BYTES: usize = 64 << 10;

#[derive(Debug, Clone)]
struct Relays {
    node: u64,
    addresses: BTreeMap<u64, SocketAddr>,
    isolated: watch::Receiver<BTreeSet<u64>>,
    slow: watch::Receiver<Option<u64>>,
    forwarding: Arc<Mutex<JoinSet<Option<()>>>>,
}

impl Relays {
    async fn forward(
        mut self,
        peer: u64,
        mut from: tcp::OwnedReadHalf,
        mut to: tcp::OwnedWriteHalf,
    ) -> Option<()> {
        let ends = BTreeSet::from([self.node, peer]);
        let mut buffer = vec![0; 64 << 10];
        loop {
            let length = from
                .read(&mut buffer)
                .await
                .ok()
                .filter(|length| *length > 0)?;
            self.isolated
                .wait_for(|nodes| nodes.is_disjoint(&ends))
                .await
                .ok()?;
            let is_slow = *self.slow.borrow() == Some(peer);
            for packet in buffer[..length].chunks(if is_slow { 800 } else { length }) {
                if is_slow {
                    tokio::time::sleep(Duration::from_micros(packet.len() as u64 * 125)).await;
                }
                to.write_all(packet).await.ok()?;
            }
        }
    }
}

#[tonic::async_trait]
impl Transport for Relays {
    fn node(&self) -> u64 {
        self.node
    }

    fn connect(&self, node: u64) -> Connecting {
        let relays = self.clone();
        Box::pin(async move {
            let relay = TcpListener::bind("127.0.0.1:0").await?;
            let targets = [relay.local_addr()?.into()];
            let channel = ferrymq_transport::connect(&targets, None, PATIENCE)
                .await?
                .channel();
            let client = relay.accept().await?.0;
            let server = TcpStream::connect(relays.addresses[&node]).await?;
            client.set_nodelay(true)?;
            server.set_nodelay(true)?;
            let (client, server) = (client.into_split(), server.into_split());
            let mut tasks = relays.forwarding.lock();
            tasks.spawn(relays.clone().forward(node, client.0, server.1));
            tasks.spawn(relays.clone().forward(node, server.0, client.1));
            Ok(channel)
        })
    }

    fn headers(&self, _: u64) -> Result<MetadataMap, Status> {
        Ok(MetadataMap::new())
    }

    async fn admit(&self, _: &MetadataMap, _: &Extensions) -> Result<(), Status> {
        Ok(())
    }
}

pub(super) async fn in_time<T>(future: impl Future<Output = T>) -> T {
    let result = tokio::time::timeout(PATIENCE, future).await;
    result.expect("the awaited state is reached")
}

/// The body of the message that write set `number` puts. The third needs several entries.
pub(super) fn body(number: u64) -> Bytes {
    let length = if number == 3 {
        20 * BODY_BYTES
    } else {
        BODY_BYTES
    };
    number.to_le_bytes().repeat(length / 8).into()
}

/// Stands in for the engine of one epoch.
pub(super) struct Active {
    pub(super) node: u64,
    pub(super) epoch: u64,
    pub(super) position: u64,
    pub(super) proposer: Proposer,
    events: mpsc::UnboundedReceiver<Event>,
}

impl Active {
    pub(super) fn submit(&mut self) {
        self.position += 1;
        let set = WriteSet {
            position: Position::new(self.position),
            changes: message(1, self.position, body(self.position)),
        };
        self.proposer.submit(&[set], None).unwrap();
    }

    pub(super) async fn event(&mut self) -> Event {
        in_time(self.events.recv()).await.unwrap()
    }
}

/// Five nodes, of which the first three are wanted by default.
pub(super) struct Cluster {
    pub(super) nodes: BTreeMap<u64, Replicas>,
    running: BTreeMap<u64, (Replica, ReplicaStore)>,
    wanted: Vec<u64>,
    isolated: watch::Sender<BTreeSet<u64>>,
    /// The node to which each connection has 64 kbit/s.
    pub(super) slow: watch::Sender<Option<u64>>,
    forwarding: Arc<Mutex<JoinSet<Option<()>>>>,
    _servers: Vec<ListenerHandle>,
    pub(super) acknowledged: u64,
    directory: tempfile::TempDir,
}

impl Cluster {
    pub(super) fn new() -> Self {
        let (any, limits) = (([127, 0, 0, 1], 0).into(), ServerLimits::default());
        let bind = || Listener::bind(any, ListenerSecurity::PlainLoopback, limits.clone()).unwrap();
        let listeners: Vec<(u64, Listener)> = (1..=5).map(|node| (node, bind())).collect();
        let addresses = listeners.iter().map(|(node, on)| (*node, on.local_addr()));
        let addresses: BTreeMap<_, _> = addresses.collect();
        let isolated = watch::Sender::default();
        let slow = watch::Sender::default();
        let forwarding = Arc::default();
        let (mut nodes, mut servers) = (BTreeMap::new(), Vec::new());
        for (node, listener) in listeners {
            let replicas = Replicas::new(Arc::new(Relays {
                node,
                addresses: addresses.clone(),
                isolated: isolated.subscribe(),
                slow: slow.subscribe(),
                forwarding: Arc::clone(&forwarding),
            }));
            let server = listener_server(&limits)
                .add_service(replicas.service())
                .add_service(replicas.batch_service());
            servers.push(listener.start(server));
            nodes.insert(node, replicas);
        }
        Self {
            nodes,
            running: BTreeMap::new(),
            wanted: vec![1, 2, 3],
            isolated,
            slow,
            forwarding,
            _servers: servers,
            acknowledged: 0,
            directory: tempfile::tempdir().unwrap(),
        }
    }

    pub(super) async fn of_three() -> Self {
        Self::of(3).await
    }

    /// A group with messages from before all but its first voter joined.
    pub(super) async fn of(voters: u64) -> Self {
        let mut cluster = Self::new();
        cluster.wanted = (1..=voters).collect();
        cluster.start(1, Start::Found).await;
        cluster.put(2).await;
        for node in 2..=voters {
            cluster.start(node, Start::Join).await;
        }
        cluster.converge().await;
        cluster
    }

    /// Closes every connection, as a restart of the nodes would.
    pub(super) async fn drop_connections(&self) {
        let mut tasks = std::mem::take(&mut *self.forwarding.lock());
        tasks.shutdown().await;
    }

    pub(super) fn directory(&self, node: u64) -> PathBuf {
        self.directory.path().join(node.to_string())
    }

    pub(super) async fn start(&mut self, node: u64, start: Start) {
        let journal = JournalOptions {
            segment_bytes: 2 << 20,
            segments_max: 12,
            reserve_bytes: 1 << 20,
            ..JournalOptions::DEFAULTS
        };
        let options = ReplicaOptions::new(journal, RocksOptions::DEFAULTS, StoreOptions::DEFAULTS);
        let directory = self.directory(node);
        let open =
            move || ReplicaStore::open(&directory, QueueManagerName::new("QM1").unwrap(), options);
        let store = tokio::task::spawn_blocking(open).await.unwrap().unwrap();
        let mut config = ReplicaConfig::new("QM1", "id");
        config.wanted = self.wanted.clone();
        let replica = self.nodes[&node].start(config, store.clone(), start).await;
        self.running.insert(node, (replica.unwrap(), store));
    }

    pub(super) async fn stop(&mut self, node: u64) {
        let (replica, store) = self.running.remove(&node).unwrap();
        in_time(replica.shutdown()).await;
        tokio::task::spawn_blocking(move || store.close())
            .await
            .unwrap();
    }

    pub(super) async fn restart_empty(&mut self, node: u64) {
        self.stop(node).await;
        std::fs::remove_dir_all(self.directory(node)).unwrap();
        self.start(node, Start::Join).await;
    }

    pub(super) fn replica(&self, node: u64) -> &Replica {
        &self.running[&node].0
    }

    pub(super) fn isolate(&self, nodes: &[u64]) {
        self.isolated.send_replace(nodes.iter().copied().collect());
    }

    pub(super) fn set_wanted(&mut self, nodes: &[u64]) {
        self.wanted = nodes.to_vec();
        for (replica, _) in self.running.values() {
            replica.set_wanted(nodes.to_vec());
        }
    }

    /// Takes over on whichever reachable replica is elected, and checks that it has every acknowledged message.
    pub(super) async fn lead(&self) -> Active {
        let isolated = self.isolated.borrow().clone();
        let reachable = self.running.keys().filter(|node| !isolated.contains(node));
        let attempts = reachable.map(|&node| {
            Box::pin(async move { self.replica(node).lead().await.map(|led| (node, led)) })
        });
        let ((node, leadership), _) = in_time(futures::future::select_ok(attempts)).await.unwrap();
        self.check_messages(node);
        let (sender, events) = mpsc::unbounded_channel();
        Active {
            node,
            epoch: leadership.epoch().get(),
            position: leadership.position().get(),
            proposer: leadership.into_proposer(move |event| drop(sender.send(event))),
            events,
        }
    }

    /// Commits `count` more messages, pipelined, through any elections.
    pub(super) async fn put(&mut self, count: u64) -> Active {
        let mut active = self.lead().await;
        self.acknowledged = active.position;
        let goal = self.acknowledged + count;
        while self.acknowledged < goal {
            in_time(self.running[&active.node].1.wait_for_room()).await;
            while active.position < goal.min(self.acknowledged + 4) {
                active.submit();
            }
            if let Event::Committed { position, .. } = active.event().await {
                self.acknowledged += 1;
                assert_eq!(position.get(), self.acknowledged);
            } else {
                active = self.lead().await;
                self.acknowledged = active.position;
            }
        }
        active
    }

    pub(super) async fn wait_status(
        &self,
        node: u64,
        reached: impl Fn(&GroupStatus) -> bool,
    ) -> GroupStatus {
        let mut status = self.replica(node).watch();
        match tokio::time::timeout(PATIENCE, status.wait_for(reached)).await {
            Ok(status) => status.unwrap().clone(),
            Err(_) => panic!(
                "{:#?}\n{}",
                self.replica(node).status(),
                self.replica(node).metrics()
            ),
        }
    }

    /// Waits until the wanted replicas are the voters and have every acknowledged message.
    pub(super) async fn converge(&self) {
        let ids: BTreeSet<u64> = self
            .wanted
            .iter()
            .map(|node| self.replica(*node).id())
            .collect();
        for &node in &self.wanted {
            self.wait_status(node, |status| {
                let current = status
                    .members
                    .iter()
                    .filter(|m| m.in_sync && m.lag_entries == 0);
                status.settled && current.map(|m| m.replica).collect::<BTreeSet<_>>() == ids
            })
            .await;
            let (replica, store) = &self.running[&node];
            let wait = replica.raft().wait(Some(PATIENCE));
            let applied = wait.metrics(
                |_| store.state().position.get() >= self.acknowledged,
                "apply",
            );
            applied.await.unwrap();
            self.check_messages(node);
        }
    }

    fn check_messages(&self, node: u64) {
        let reader = self.running[&node].1.reader();
        for number in 1..=self.acknowledged {
            let stored = reader.fetch_body(BodyId::new(number)).unwrap();
            assert!(
                stored == Some(body(number)),
                "message {number} on node {node}"
            );
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for (replica, store) in self.running.values() {
            replica.stopping().cancel();
            store.close();
        }
    }
}
