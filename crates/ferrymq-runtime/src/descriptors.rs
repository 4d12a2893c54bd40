//! The file descriptors of the process. Stores get theirs first, and listeners share the rest, so that connections cannot keep a
//! store from opening a file.

use std::sync::{Arc, LazyLock};

use ferrymq_store_rocksdb::RocksOptions;
use ferrymq_transport::{CONNECTIONS_MAX, ListenerStats};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use parking_lot::Mutex;

use crate::config::NodeConfig;

/// For the runtime, the definitions, listening sockets and files that are open for a moment.
const FOR_THE_NODE: u64 = 64;

/// For a queue manager, beside its segments and table files.
const FOR_A_STORE: u64 = 16;

/// Each listener takes at least this many connections.
const CONNECTIONS_MIN: u64 = 8;

/// The soft limit, raised to the hard one at first use.
static LIMIT: LazyLock<u64> = LazyLock::new(|| {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap_or((1024, 1024));
    let wanted = hard.min(1 << 20).max(soft);
    setrlimit(Resource::RLIMIT_NOFILE, wanted, hard).map_or(soft, |()| wanted)
});

/// The stores to plan for. Replicas need no entry in `node.qmgrs`, so the directories count too.
pub(crate) fn stores(config: &NodeConfig) -> u64 {
    let existing = std::fs::read_dir(config.node.data_dir.join("qmgrs")).map_or(0, Iterator::count);
    let configured = config.node.qmgrs.len() * config.replication.nodes.len().max(1);
    existing.max(configured).max(1) as u64
}

/// Table files that one queue manager keeps open.
pub(crate) fn row_store_files(config: &NodeConfig) -> u16 {
    let share = *LIMIT / 8 / stores(config);
    u16::try_from(share)
        .unwrap_or(u16::MAX)
        .clamp(32, RocksOptions::DEFAULTS.open_files_max)
}

/// The descriptors that the stores leave for connections.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    descriptors: u64,
    has_amqp: bool,
}

impl Budget {
    pub fn of(config: &NodeConfig) -> Self {
        let segments = config.storage.journal.0 / config.storage.segment.0.max(1);
        let store = FOR_A_STORE + segments + u64::from(row_store_files(config));
        Self {
            descriptors: LIMIT.saturating_sub(FOR_THE_NODE + store * stores(config)),
            has_amqp: config.listen.amqp.is_some(),
        }
    }

    /// The share of the listener of a configuration key. One eighth is left for outgoing connections and spill files.
    pub fn connections_max(self, key: &str) -> usize {
        let sixteenths = match key {
            "listen.mq" | "listen.amqp" if self.has_amqp => 5,
            "listen.mq" => 9,
            "listen.bindings" if self.has_amqp => 1,
            "listen.bindings" => 2,
            _ => 1,
        };
        let share = (self.descriptors / 16 * sixteenths).max(CONNECTIONS_MIN);
        usize::try_from(share)
            .unwrap_or(usize::MAX)
            .min(CONNECTIONS_MAX)
    }
}

/// The listeners of applications, for readiness.
#[derive(Debug, Default)]
pub struct ListenerLimits(Mutex<Vec<(&'static str, Arc<ListenerStats>, usize)>>);

impl ListenerLimits {
    pub fn watch(&self, key: &'static str, stats: Arc<ListenerStats>, budget: Budget) {
        self.0
            .lock()
            .push((key, stats, budget.connections_max(key)));
    }

    /// Why new connections are refused.
    pub fn problem(&self) -> Option<String> {
        let listeners = self.0.lock();
        let (key, _, limit) = listeners
            .iter()
            .find(|(_, stats, limit)| stats.open() >= *limit)?;
        Some(format!(
            "{key} is at its limit of {limit} connections; the process may have {} open files (ulimit -Hn)",
            *LIMIT
        ))
    }
}
