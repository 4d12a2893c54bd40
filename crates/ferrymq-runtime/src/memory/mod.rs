//! Keeps a node inside its memory limit.
//!
//! [`Sizes`] bounds the caches. The rest grows with the load, so the node measures its use and stops new messages in steps, by
//! [`Pressure`]. Gets, commits and administration are never refused, except a new `ORDERKEY` whose index would not fit.

mod key_indexes;
pub mod requests;
mod room;
mod sizes;
mod system;
mod trim;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::config::NodeConfig;
use crate::descriptors;

pub(crate) use room::Room;
pub use room::put_bytes;
pub(crate) use sizes::Sizes;
pub(crate) use trim::trim_thread_if_asked;
pub use trim::{set_memory_trim, set_thread_memory_trim};

const MIB: u64 = 1024 * 1024;

/// The percentages of the limit at which [`Pressure`] rises.
const REFUSE_PERCENT: u64 = 70;
const HOLD_PERCENT: u64 = 77;
const CRITICAL_PERCENT: u64 = 85;

/// The room below half the limit that lets a node spend memory on speed.
const AMPLE_BYTES: u64 = 512 * MIB;

/// How often the memory is measured, and how often while it is ample.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
const AMPLE_SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

/// A shortage is over when nothing has been refused for this long.
const CALM_AFTER: Duration = Duration::from_secs(5);

/// The most network threads that suit the memory limit of a node. Without a configuration, the system's limit applies.
#[must_use]
pub fn network_threads_max(config: Option<&NodeConfig>) -> usize {
    let limit = config.map(limit).or(*system::LIMIT);
    Sizes::new(limit.unwrap_or(u64::MAX), 1).network_threads()
}

/// The lower of `limits.memory` and the system's limit.
fn limit(config: &NodeConfig) -> u64 {
    let configured = config.limits.memory.map(|size| size.0);
    let limits = configured.into_iter().chain(*system::LIMIT);
    limits.min().unwrap_or(u64::MAX)
}

/// How short memory is. Each step includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Pressure {
    None,
    /// Applications can put only in a unit of work that has got a message.
    RefusePuts,
    /// Receiving channels begin no batch. This comes later, so that two full nodes can still empty their transmission queues.
    HoldChannels,
    /// Nothing is put, and long requests are cut off while they arrive.
    Critical,
}

impl Pressure {
    fn at(percent: u64) -> Self {
        match percent {
            0..REFUSE_PERCENT => Self::None,
            REFUSE_PERCENT..HOLD_PERCENT => Self::RefusePuts,
            HOLD_PERCENT..CRITICAL_PERCENT => Self::HoldChannels,
            _ => Self::Critical,
        }
    }
}

/// The memory of a node.
#[derive(Debug)]
pub struct Memory {
    limit: u64,
    stores: AtomicU64,
    /// As last measured.
    used: AtomicU64,
    /// The bytes that have arrived since then.
    arrived: AtomicU64,
    /// The bytes of open units of work. Their commits need more memory, and cannot be refused.
    uncommitted: AtomicU64,
    /// See [`ReadBytes`].
    read: AtomicU64,
    /// In KiB.
    uploads: Arc<Semaphore>,
    key_indexes: key_indexes::KeyIndexes,
    refused_puts: AtomicU64,
    /// A message was refused or held back since the last look of [`watch`].
    has_stopped_message: AtomicBool,
    is_short: AtomicBool,
}

fn kibibytes(bytes: u64) -> u32 {
    u32::try_from(bytes.div_ceil(1024)).unwrap_or(u32::MAX)
}

impl Memory {
    pub fn new(config: &NodeConfig) -> Arc<Self> {
        let uploads = kibibytes(Sizes::of(config).upload_bytes());
        Arc::new(Self {
            limit: limit(config),
            stores: descriptors::stores(config).into(),
            used: system::used().unwrap_or(0).into(),
            arrived: 0.into(),
            uncommitted: 0.into(),
            read: 0.into(),
            uploads: Arc::new(Semaphore::new(uploads as usize)),
            key_indexes: key_indexes::KeyIndexes::default(),
            refused_puts: 0.into(),
            has_stopped_message: false.into(),
            is_short: false.into(),
        })
    }

    pub fn limit(&self) -> u64 {
        self.limit
    }

    pub fn used(&self) -> u64 {
        self.used.load(Relaxed)
    }

    pub fn refused_puts(&self) -> u64 {
        self.refused_puts.load(Relaxed)
    }

    pub fn sizes(&self) -> Sizes {
        Sizes::new(self.limit, self.stores.load(Relaxed))
    }

    fn measure(&self) {
        self.arrived.store(0, Relaxed);
        if let Some(used) = system::used() {
            self.used.store(used, Relaxed);
        }
    }

    /// Counts bytes that have arrived, so that a flood is noticed between two regular measurements.
    pub(crate) fn note_arrival(&self, bytes: u64) {
        if self.arrived.fetch_add(bytes, Relaxed) + bytes > self.limit / 256 {
            self.measure();
        }
    }

    pub(crate) fn note_refused_put(&self) {
        self.refused_puts.fetch_add(1, Relaxed);
        self.has_stopped_message.store(true, Relaxed);
    }

    /// An engine's open units of work have changed in size.
    pub(crate) fn note_uncommitted(&self, before: u64, now: u64) {
        // The addition wraps around for a decrease.
        self.uncommitted
            .fetch_add(now.wrapping_sub(before), Relaxed);
    }

    /// The percentage of the limit in use once `bytes` more are stored, which copies them about twice.
    fn percent(&self, bytes: u64) -> u64 {
        let to_store = self.uncommitted.load(Relaxed) + bytes;
        (self.used() + 2 * to_store) / (self.limit / 100).max(1)
    }

    pub(crate) fn is_ample(&self) -> bool {
        self.used() + AMPLE_BYTES < self.limit / 2
    }

    pub(crate) fn pressure(&self) -> Pressure {
        Pressure::at(self.percent(0))
    }

    /// Reserves memory for a message that arrives in chunks. The engine decides on the put when it is complete.
    pub fn reserve_upload(&self, bytes: u64) -> Option<OwnedSemaphorePermit> {
        let has_room = Pressure::at(self.percent(bytes / 2)) < Pressure::Critical;
        let permit = self
            .uploads
            .clone()
            .try_acquire_many_owned(kibibytes(bytes));
        let permit = permit.ok().filter(|_| has_room);
        if permit.is_none() {
            self.note_refused_put();
        }
        permit
    }

    /// Whether another large message may be read, after `bytes` that are not counted yet.
    pub(crate) fn may_read(&self, bytes: u64) -> bool {
        let read = self.read.load(Relaxed) + bytes;
        read < self.limit / 16 || Pressure::at(self.percent(read)) == Pressure::None
    }

    pub(crate) fn count_read(self: &Arc<Self>, bytes: u64) -> ReadBytes {
        self.read.fetch_add(bytes, Relaxed);
        let memory = self.clone();
        ReadBytes { memory, bytes }
    }

    /// For readiness.
    pub fn problem(&self) -> Option<String> {
        self.is_short.load(Relaxed).then(|| self.shortage())
    }

    fn shortage(&self) -> String {
        format!(
            "puts are refused with 2071 for lack of memory: {} MiB of {} MiB are in use. Puts stop when that and the messages on their way reach {REFUSE_PERCENT}%, when too many large messages arrive at once, or when a replicated queue manager holds {} messages; drain deep queues, send fewer large messages at once, or raise the limit",
            self.used() / MIB,
            self.limit / MIB,
            self.sizes().replicated_messages(),
        )
    }
}

/// Counts large messages from the start of their read until they have been sent or dropped.
#[derive(Debug)]
pub(crate) struct ReadBytes {
    memory: Arc<Memory>,
    bytes: u64,
}

impl ReadBytes {
    /// Moves up to `bytes` into a count of their own.
    pub(crate) fn split(&mut self, bytes: u64) -> Self {
        let (memory, bytes) = (self.memory.clone(), bytes.min(self.bytes));
        self.bytes -= bytes;
        Self { memory, bytes }
    }
}

impl Drop for ReadBytes {
    fn drop(&mut self) {
        self.memory.read.fetch_sub(self.bytes, Relaxed);
    }
}

/// Measures the node's memory and reports shortages, until the node ends. `stores` counts the stores on this node.
pub async fn watch(memory: Arc<Memory>, stores: impl Fn() -> usize, shutdown: CancellationToken) {
    info!(
        id = "FMQ9520I",
        limit_mib = memory.limit / MIB,
        "caches are sized for the node's memory limit"
    );
    info!(
        id = "FMQ9523I",
        threads = tokio::runtime::Handle::current().metrics().num_workers(),
        allowed_by_memory = memory.sizes().network_threads(),
        "network threads started"
    );
    if system::used().is_none() {
        warn!(
            id = "FMQ9524W",
            "cannot read RssAnon from /proc/self/status, so puts do not stop at the memory limit; run the node on Linux with /proc mounted"
        );
    }
    let mut trimmer = trim::Trimmer::new();
    let planned = memory.stores.load(Relaxed);
    let mut last_short = None;
    loop {
        let interval = if memory.is_ample() {
            AMPLE_SAMPLE_INTERVAL
        } else {
            SAMPLE_INTERVAL
        };
        if timeout(interval, shutdown.cancelled()).await.is_ok() {
            return;
        }
        trimmer.review(memory.percent(0)).await;
        memory.measure();
        // Replicas can be added while the node runs.
        let stores = stores() as u64;
        memory.stores.store(stores.max(planned), Relaxed);
        if memory.has_stopped_message.swap(false, Relaxed) || memory.pressure() > Pressure::None {
            last_short = Some(Instant::now());
        }
        let is_short = last_short.is_some_and(|at| at.elapsed() < CALM_AFTER);
        match (memory.is_short.swap(is_short, Relaxed), is_short) {
            (false, true) => warn!(id = "FMQ9521W", "{}", memory.shortage()),
            (true, false) => info!(id = "FMQ9522I", "the node has memory for puts again"),
            (false, false) | (true, true) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use ferrymq_engine::Request;
    use ferrymq_proto::status::CallError;
    use ferrymq_types::{ReasonCode, UnitOfWorkId};

    use super::*;

    const LIMIT: u64 = 500 * MIB;

    fn using(percent: u64) -> Arc<Memory> {
        Arc::new(Memory {
            limit: LIMIT,
            stores: 1.into(),
            used: (LIMIT / 100 * percent).into(),
            arrived: 0.into(),
            uncommitted: 0.into(),
            read: 0.into(),
            uploads: Arc::new(Semaphore::new(1024)),
            key_indexes: key_indexes::KeyIndexes::default(),
            refused_puts: 0.into(),
            has_stopped_message: false.into(),
            is_short: false.into(),
        })
    }

    #[test]
    fn memory_is_ample_only_far_below_half_the_limit() {
        assert!(!using(0).is_ample());
        let mut large = Arc::into_inner(using(100)).unwrap();
        large.limit = 2048 * MIB;
        assert!(large.is_ample());
        large.used = (512 * MIB).into();
        assert!(!large.is_ample());
    }

    #[test]
    fn long_requests_and_uploads_are_cut_off_from_85_percent() {
        let (below, at) = (using(84), using(85));
        assert!(below.reserve_upload(1).is_some());
        assert!(at.reserve_upload(1).is_none());
        assert!(requests::grpc_gate(below)(1).is_ok());
        let refusal = requests::grpc_gate(at)(1).unwrap_err();
        assert_eq!(
            CallError::from_status(&refusal).reason,
            ReasonCode::STORAGE_NOT_AVAILABLE
        );
    }

    #[test]
    fn the_depth_of_a_replicated_queue_manager_stops_applications_and_then_channels() {
        let room = Room::new(using(10));
        let cap = room.memory().sizes().replicated_messages();
        let id = UnitOfWorkId::new([1; 16]);
        let batch = Request::from(ferrymq_engine::request::Begin { id });
        for (depth, pressure, holds_channels) in [
            (cap - 1, Pressure::None, false),
            (cap, Pressure::RefusePuts, false),
            (cap + cap / 8, Pressure::HoldChannels, true),
            (0, Pressure::None, false),
        ] {
            room.set_replicated_messages(depth);
            assert_eq!(
                (room.pressure(0), room.holds_back(&batch)),
                (pressure, holds_channels),
                "{depth}"
            );
        }
    }
}
