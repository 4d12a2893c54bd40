//! The nodes of one group: starts and kills them, and waits for their progress.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use openraft::storage::RaftLogReader as _;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use ferrymq_journal::JournalOptions;
use ferrymq_store::{RowKey, StoreOptions, Table};
use ferrymq_store_rocksdb::RocksOptions;
use ferrymq_types::QueueManagerName;

use crate::engine::{Engine, Load};
use crate::ledger::Ledger;
use crate::platform::disk::{Device, Speed};
use crate::platform::network::{self, Route};
use crate::platform::scheduler::Process;
use crate::platform::task;
use crate::{Replica, ReplicaConfig, ReplicaOptions, ReplicaStore, Role, Start, trace};

/// The simulated time within which a group without faults must make progress.
const PATIENCE: Duration = Duration::from_secs(30);
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// A small journal, so that a few puts cause checkpoints and purges. Nothing in it depends on the real clock.
const OPTIONS: ReplicaOptions = ReplicaOptions::new(
    JournalOptions {
        segment_bytes: 64 << 10,
        segments_max: 5,
        reserve_bytes: 0,
        guard_interval: Duration::MAX,
        prepare_in_background: false,
    },
    RocksOptions::DEFAULTS,
    StoreOptions::DEFAULTS,
);

struct Running {
    process: Process,
    replica: Replica,
    store: ReplicaStore,
}

pub struct Cluster {
    directory: PathBuf,
    size: u64,
    /// The nodes outside the active site.
    remote: Vec<u64>,
    running: BTreeMap<u64, Running>,
    ledger: Arc<Mutex<Ledger>>,
    load: watch::Sender<Load>,
}

impl Cluster {
    /// Founds a group on node 1, and waits until all nodes have a replica. The last `remote` are a recovery site.
    pub async fn found(directory: PathBuf, size: u64, remote: u64) -> Self {
        let mut cluster = Self {
            directory,
            size: size + remote,
            remote: (size + 1..=size + remote).collect(),
            running: BTreeMap::new(),
            ledger: Arc::default(),
            load: watch::Sender::new(Load::Light),
        };
        network::reset();
        cluster.nodes().into_iter().for_each(Device::replace);
        cluster.start(1, Start::Found).await;
        cluster.heal().await;
        cluster.wait_until("the founding", Self::is_settled).await;
        trace::reset_counts();
        cluster
    }

    pub fn nodes(&self) -> Vec<u64> {
        (1..=self.size).collect()
    }

    pub fn others(&self, node: u64) -> Vec<u64> {
        (1..=self.size).filter(|other| *other != node).collect()
    }

    /// The routes to and from `node`.
    pub fn routes(&self, node: u64) -> Vec<Arc<Route>> {
        let both = |other| [Route::between(node, other), Route::between(other, node)];
        self.others(node).into_iter().flat_map(both).collect()
    }

    pub fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock()
    }

    pub fn active(&self) -> Option<u64> {
        self.ledger().active()
    }

    pub fn set_load(&self, load: Load) {
        self.load.send_replace(load);
    }

    /// Does nothing if the node runs.
    pub async fn start(&mut self, node: u64, start: Start) {
        if self.running.contains_key(&node) {
            return;
        }
        let (process, directory) = (Process::start(node), self.directory.join(node.to_string()));
        let mut config = ReplicaConfig::new("QM1", "id");
        config.wanted = self.nodes();
        config.remote = self.remote.clone();
        let started = task::spawn_in(process, async move {
            trace::note("starts");
            let name = QueueManagerName::new("QM1").unwrap();
            let store = ReplicaStore::open(&directory, name, OPTIONS).unwrap();
            let replica = network::listen().start(config, store.clone(), start).await;
            (replica.unwrap(), store)
        });
        let (replica, store) = started.await.unwrap();
        let engine = Engine {
            replica: replica.clone(),
            store: store.clone(),
            ledger: self.ledger.clone(),
            load: self.load.subscribe(),
        };
        process.spawn(engine.run());
        process.spawn(report_votes(
            replica.clone(),
            store.clone(),
            self.ledger.clone(),
        ));
        let running = Running {
            process,
            replica,
            store,
        };
        self.running.insert(node, running);
    }

    pub fn kill(&mut self, node: u64) {
        if let Some(running) = self.running.remove(&node) {
            Device::of(node).close_files();
            Device::of(node).set_speed(Speed::Normal);
            running.process.kill();
            self.ledger().stopped(node, "its node was killed");
        }
    }

    /// Restarts `node` with an empty disk.
    pub async fn replace_disk(&mut self, node: u64) {
        self.erase(node);
        self.start(node, Start::Join).await;
    }

    pub fn erase(&mut self, node: u64) {
        self.kill(node);
        Device::replace(node);
        std::fs::remove_dir_all(self.directory.join(node.to_string())).unwrap();
    }

    /// The nodes of the active site, and the others.
    pub fn sites(&self) -> (Vec<u64>, Vec<u64>) {
        self.nodes()
            .into_iter()
            .partition(|node| !self.remote.contains(node))
    }

    /// Changes the active site in the definitions. A running node learns that at [`Self::tell_sites`].
    pub fn switch_sites(&mut self) {
        self.remote = self.sites().0;
        trace::note(format_args!(
            "{:?} are no longer the active site",
            self.remote
        ));
    }

    pub fn tell_sites(&self, node: u64) {
        if let Some(running) = self.running.get(&node) {
            running.replica.set_remote(self.remote.clone());
        }
    }

    /// The standbys that vote, as the active replica sees them.
    pub fn voting_nodes(&self) -> Vec<u64> {
        let status = self
            .active()
            .map(|node| self.running[&node].replica.status());
        let members = status.unwrap_or_default().members.into_iter();
        members
            .filter(|it| it.role == Role::Replica)
            .map(|it| it.node)
            .collect()
    }

    /// The epoch and position at which the log of a running node ends.
    pub async fn end_of(&self, node: u64) -> (u64, u64) {
        let Running { process, store, .. } = &self.running[&node];
        let store = store.clone();
        let state = task::spawn_in(*process, async move { store.logged_state().await });
        let state = state.await.unwrap().unwrap();
        (state.epoch.get(), state.position.get())
    }

    pub fn freeze(&self, node: u64, time: Duration) {
        if let Some(running) = self.running.get(&node) {
            running.process.freeze(time);
        }
    }

    /// Begins a handover, if a replica is active.
    pub fn hand_over(&self, to: Option<u64>) {
        if let Some(running) = self.active().map(|node| &self.running[&node]) {
            let replica = running.replica.clone();
            running.process.spawn(async move {
                let outcome = replica.transfer(to).await;
                trace::note(format_args!("handover: {outcome:?}"));
                if outcome.is_ok_and(|node| node != Process::current().node()) {
                    trace::count("handover");
                }
            });
        }
    }

    /// Ends all faults.
    pub async fn heal(&mut self) {
        trace::note("the faults end");
        for node in self.nodes() {
            Device::of(node).set_speed(Speed::Normal);
            for route in self.routes(node) {
                route.set_blocked(false);
                route.set_delay(0);
            }
        }
        for node in self.nodes() {
            self.start(node, Start::Join).await;
        }
    }

    pub async fn wait_until(&self, what: &str, is_reached: impl Fn(&Self) -> bool) {
        let start = Instant::now();
        while !is_reached(self) {
            if start.elapsed() > PATIENCE {
                for running in self.running.values() {
                    trace::note(format_args!("{:?}", running.replica.status()));
                }
                panic!("{what} takes more than {PATIENCE:?}");
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    pub async fn wait_for_commits(&self, count: u64) {
        let goal = self.ledger().last_acknowledged() + count;
        self.wait_until("a commit", |this| this.ledger().last_acknowledged() >= goal)
            .await;
    }

    /// Whether the replicas that run now are the voters, and in sync.
    pub fn is_settled(&self) -> bool {
        self.active().is_some_and(|node| {
            let status = self.running[&node].replica.status();
            let is_in_sync = |(node, running): (&u64, &Running)| {
                let member = status.member(*node);
                member.is_some_and(|it| it.in_sync && it.replica == running.store.replica_id())
            };
            status.settled && self.running.iter().all(is_in_sync)
        })
    }

    /// Ends all faults. The group must then commit again, and all replicas must get the same rows, with every acknowledged put.
    pub async fn check_recovery(&mut self) {
        self.heal().await;
        self.set_load(Load::Light);
        self.wait_for_commits(1).await;
        self.set_load(Load::None);
        let first = &self.running[&1].store;
        let is_level = |Running { store, .. }: &Running| {
            store.state() == first.state()
                && store.last_entry().map(|id| id.index + 1) == Some(store.checksums().latest().end)
        };
        self.wait_until("catching up", |this| {
            this.is_settled() && this.running.values().all(is_level)
        })
        .await;
        self.ledger().check_puts(first, u64::MAX);
        let expected = (rows(first), first.checksums().latest());
        for node in self.others(1) {
            let store = &self.running[&node].store;
            assert!(rows(store) == expected.0, "the rows of node {node} differ");
            let is_equal = store.checksums().compare(expected.1);
            assert_ne!(is_equal, Some(false), "node {node} applied other entries");
        }
    }
}

/// The digest of every row.
fn rows(store: &ReplicaStore) -> Vec<(RowKey, u64)> {
    let mut rows = Vec::new();
    for table in Table::ALL {
        let mut next = Some(RowKey::EMPTY);
        while let Some(from) = next {
            let range = store.reader().digests(table, &from).unwrap();
            next = range.next;
            rows.extend(range.rows);
        }
    }
    rows
}

async fn report_votes(replica: Replica, store: ReplicaStore, ledger: Arc<Mutex<Ledger>>) {
    let mut status = replica.watch();
    loop {
        if let Some(vote) = store.log().read_vote().await.unwrap() {
            ledger.lock().voted(store.replica_id(), vote);
        }
        drop(timeout(CHECK_INTERVAL * 4, status.changed()).await);
    }
}
