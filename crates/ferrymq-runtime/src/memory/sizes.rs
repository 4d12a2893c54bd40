//! The sizes of caches and buffers under a memory limit. Each has its default size once the limit is high enough.

use ferrymq_engine::Limits;
use ferrymq_store_rocksdb::RocksOptions;
use ferrymq_transport::{STREAM_WINDOW_BYTES, ServerLimits};

use super::MIB;
use crate::config::NodeConfig;
use crate::descriptors;

/// The memory of a queued message's index entry, with room for the growth of its collections.
const INDEX_BYTES: u64 = 128;

/// The memory of a unit of work's outcome.
const OUTCOME_BYTES: u64 = 192;
const OUTCOMES_MIN: usize = 50_000;

/// The memory of a subscription with an empty managed queue.
const SUBSCRIPTION_BYTES: u64 = 8 * 1024;
const MANAGED_QUEUES_MIN: usize = 10_000;

/// The part of the limit for each network thread. A busy one keeps partly used pages for every size of message.
const NETWORK_THREAD_BYTES: u64 = 64 * MIB;

/// A memory limit, divided among the stores of a node. Standbys count, because they may all take over.
#[derive(Debug, Clone, Copy)]
pub struct Sizes {
    limit: u64,
    share: u64,
}

fn size(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

impl Sizes {
    pub fn of(config: &NodeConfig) -> Self {
        Self::new(super::limit(config), descriptors::stores(config))
    }

    pub(super) fn new(limit: u64, stores: u64) -> Self {
        Self {
            limit,
            share: limit / stores.max(1),
        }
    }

    /// Lowers the configured limits of an engine.
    pub fn engine(self, configured: Limits, is_replicated: bool) -> Limits {
        // A standby cannot refuse a write set, so it needs room for several copies of the largest.
        let write_set = self.limit / if is_replicated { 16 } else { 8 };
        let non_persistent = match configured.spill_window_bytes {
            // Without spill files a lower limit would only refuse puts earlier.
            0 => u64::MAX,
            _ => self.share / 12,
        };
        let outcomes = size(self.share / 16 / OUTCOME_BYTES).max(OUTCOMES_MIN);
        Limits {
            write_set_bytes_max: configured.write_set_bytes_max.min(write_set),
            non_persistent_bytes_max: configured.non_persistent_bytes_max.min(non_persistent),
            cache_bytes_max: configured.cache_bytes_max.min(self.share / 12),
            outcomes_max: configured.outcomes_max.min(outcomes),
            ..configured
        }
    }

    pub(crate) fn managed_queues(self) -> usize {
        size(self.share / 4 / SUBSCRIPTION_BYTES).max(MANAGED_QUEUES_MIN)
    }

    pub(super) fn network_threads(self) -> usize {
        size(self.limit / NETWORK_THREAD_BYTES).max(1)
    }

    pub(crate) fn row_store(self) -> RocksOptions {
        let defaults = RocksOptions::DEFAULTS;
        let write_buffer = size((self.share / 24).max(4 * MIB));
        RocksOptions {
            write_buffer_bytes: defaults.write_buffer_bytes.min(write_buffer),
            cache_bytes: defaults.cache_bytes.min(write_buffer / 2),
            ..defaults
        }
    }

    /// The bytes of one queue manager's puts that are not durable yet. They also fill its replica log's buffers.
    pub(crate) fn in_flight_bytes(self) -> u64 {
        (self.share / 24).clamp(MIB, 1024 * MIB)
    }

    /// The messages of a replicated queue manager. A standby has no index, and must have room to build one.
    pub(crate) fn replicated_messages(self) -> u64 {
        (self.share / 5 / INDEX_BYTES).max(1)
    }

    /// The bytes of all messages that are arriving in chunks.
    pub(super) fn upload_bytes(self) -> u64 {
        (self.limit / 8).min(1024 * MIB)
    }

    /// The flow-control windows of the listeners for applications and channels.
    pub fn server_limits(self) -> ServerLimits {
        let window = u32::try_from(self.limit / 512).unwrap_or(u32::MAX);
        let window = window.clamp(256 * 1024, STREAM_WINDOW_BYTES);
        ServerLimits {
            stream_window_bytes: window,
            connection_window_bytes: window * 2,
            ..ServerLimits::default()
        }
    }
}
