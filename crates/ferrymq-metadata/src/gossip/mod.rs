//! Soft state and liveness, spread between the nodes without Raft (docs/adr/0016).
//!
//! Each node has a record: its entries and its neighbours. A changed record is passed from neighbour to neighbour, and an idle
//! link carries one empty frame a second. Nothing is stored.

mod link;
mod mesh;
mod ring;
mod table;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

use ferrymq_proto::gossip_v1::gossip_service_server::GossipServiceServer;

use crate::config::PEER_MESSAGE_BYTES_MAX;
use crate::node::Metadata;
use mesh::Mesh;

/// The entries of one node together, in bytes. Each counts its topic, key and value, and 64 bytes more.
pub const NODE_BYTES_MAX: usize = 2 * 1024 * 1024;

const TICK: Duration = Duration::from_secs(1);
/// Changes within this time for each member share a frame, or an update of the watchers. Every change reaches every node, so at
/// a fixed rate many elections at once would keep a large cluster too busy to end them.
const COALESCE_FOR_A_MEMBER: Duration = Duration::from_millis(3);
const COALESCE_MIN: Duration = Duration::from_millis(10);
const COALESCE_MAX: Duration = Duration::from_millis(200);
/// The least time between two warnings about [`NODE_BYTES_MAX`].
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A published value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The id of the node that published it.
    pub node: u64,
    /// In the topic's own encoding.
    pub value: Bytes,
}

impl Entry {
    /// The entry that `node` published.
    #[must_use]
    pub fn new(node: u64, value: Bytes) -> Self {
        Self { node, value }
    }
}

/// The entries of a topic, by key.
pub type Entries = Arc<BTreeMap<String, Entry>>;

/// A node's part in the gossip. Cheap to clone; all clones are one.
///
/// The runtime spawns [`Gossip::run`] and mounts [`Gossip::service`] on the peer listener, if it has one.
#[derive(Debug, Clone)]
pub struct Gossip(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    metadata: Metadata,
    stop: CancellationToken,
    mesh: Mutex<Mesh>,
    /// Signals a new revision of the mesh.
    changed: watch::Sender<()>,
    /// Locked before `mesh`.
    topics: Mutex<BTreeMap<&'static str, watch::Sender<Entries>>>,
    up: watch::Sender<BTreeSet<u64>>,
    warned_at: Mutex<Option<Instant>>,
}

impl Gossip {
    /// All links end when `stop` is cancelled.
    #[must_use]
    pub fn new(metadata: Metadata, stop: CancellationToken) -> Self {
        let mesh = Mesh::new(metadata.node_id(), now_micros(), members(&metadata));
        Self(Arc::new(Shared {
            metadata,
            stop,
            up: watch::Sender::new(mesh.up()),
            mesh: Mutex::new(mesh),
            changed: watch::Sender::new(()),
            topics: Mutex::default(),
            warned_at: Mutex::default(),
        }))
    }

    /// Sets an entry of this node, or withdraws it with `None`. Does not block. Repeating a value sends nothing, unless another
    /// node has published the key since.
    ///
    /// A value that would exceed [`NODE_BYTES_MAX`] withdraws the entry and logs FMQ9610W.
    pub fn publish(&self, topic: &'static str, key: &str, value: Option<Bytes>) {
        let published = self.with(|mesh| mesh.publish(now_micros(), (topic, key), value));
        if published.is_ok() {
            return;
        }
        let mut warned_at = self.0.warned_at.lock();
        if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *warned_at = Some(Instant::now());
            tracing::warn!(
                id = "FMQ9610W",
                topic,
                key,
                "the status that this node shares with the others exceeds {NODE_BYTES_MAX} bytes, so a part of it is left out; \
                 move queue managers to another node"
            );
        }
    }

    /// Follows the entries of all live nodes, this one included. If several publish a key, the latest publication is shown.
    #[must_use]
    pub fn watch(&self, topic: &'static str) -> watch::Receiver<Entries> {
        let mut topics = self.0.topics.lock();
        let current = || watch::Sender::new(Arc::new(self.0.mesh.lock().entries(topic)));
        topics.entry(topic).or_insert_with(current).subscribe()
    }

    /// Follows the ids of the nodes that are up, this one included. Nodes of releases without gossip are never among them.
    #[must_use]
    pub fn watch_up(&self) -> watch::Receiver<BTreeSet<u64>> {
        self.0.up.subscribe()
    }

    /// Each node that is up now, with its value in a topic where it has at most one entry.
    #[must_use]
    pub fn of_each_node(&self, topic: &'static str) -> BTreeMap<u64, Option<Bytes>> {
        let (up, entries) = self.with(|mesh| (mesh.up(), mesh.entries(topic)));
        let mut values: BTreeMap<_, _> = entries
            .into_values()
            .map(|it| (it.node, it.value))
            .collect();
        up.into_iter()
            .map(|node| (node, values.remove(&node)))
            .collect()
    }

    /// The gRPC service that other nodes call, for the peer listener.
    #[must_use]
    pub fn service(&self) -> GossipServiceServer<Self> {
        GossipServiceServer::new(self.clone()).max_decoding_message_size(PEER_MESSAGE_BYTES_MAX)
    }

    /// Keeps the links to the neighbours and updates the watchers, until the stop.
    pub async fn run(self) {
        let mut links = JoinSet::new();
        let mut changed = self.0.changed.subscribe();
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut pace = Pace::default();
        loop {
            tokio::select! {
                () = self.0.stop.cancelled() => return,
                _ = ticks.tick() => {
                    let members = members(&self.0.metadata);
                    self.with(|mesh| mesh.tick(members));
                }
                _ = changed.changed() => pace.wait(&self).await,
            }
            changed.mark_unchanged();
            while links.try_join_next().is_some() {}
            for (id, node) in self.with(Mesh::calls) {
                links.spawn(link::call(self.clone(), id, node));
            }
            self.update_watchers();
        }
    }

    fn update_watchers(&self) {
        let topics = self.0.topics.lock();
        let (changed, up) = self.with(|mesh| (mesh.take_changed_topics(), mesh.up()));
        for topic in changed {
            if let Some(watchers) = topics.get(topic.as_str()) {
                let entries = self.with(|mesh| mesh.entries(&topic));
                send_if_new(watchers, Arc::new(entries));
            }
        }
        send_if_new(&self.0.up, up);
    }

    /// Runs `action` on the mesh, and wakes the tasks if that gave them work.
    fn with<T>(&self, action: impl FnOnce(&mut Mesh) -> T) -> T {
        let mut mesh = self.0.mesh.lock();
        let before = mesh.revision();
        let result = action(&mut mesh);
        if mesh.revision() != before {
            self.0.changed.send_replace(());
        }
        result
    }
}

/// Keeps some time between two rounds of a loop. A round after a quiet time starts at once.
#[derive(Debug, Default)]
struct Pace(Option<Instant>);

impl Pace {
    async fn wait(&mut self, gossip: &Gossip) {
        if let Some(next) = self.0.filter(|next| *next > Instant::now()) {
            tokio::time::sleep_until(next).await;
        }
        let members = u32::try_from(gossip.with(|mesh| mesh.member_count())).unwrap_or(u32::MAX);
        let pause = COALESCE_FOR_A_MEMBER.saturating_mul(members);
        self.0 = Some(Instant::now() + pause.clamp(COALESCE_MIN, COALESCE_MAX));
    }
}

fn send_if_new<T: PartialEq>(watchers: &watch::Sender<T>, value: T) {
    if *watchers.borrow() != value {
        watchers.send_replace(value);
    }
}

/// The nodes that may be neighbours.
fn members(metadata: &Metadata) -> BTreeSet<u64> {
    let nodes = metadata.inner.nodes().into_iter();
    let nodes = nodes.filter(|(_, node)| !node.is_excluded());
    nodes.map(|(id, _)| id).collect()
}

fn now_micros() -> u64 {
    let elapsed = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX)
}
