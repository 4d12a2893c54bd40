//! The store of one replica: a journal that holds the Raft log, and a row store that holds its checkpoints.
//!
//! A message is written once, as part of a log entry, and is read from there until a checkpoint moves it. Only committed entries
//! reach the overlay, so a truncation undoes nothing. Each replica checkpoints and purges by itself: no peer can fill its journal.

mod applied_log;
mod checksum;
mod directory;
mod index;
mod latency;
mod log_storage;
mod maintenance;
mod offline;
mod raft_log;
mod record;
mod scrub;
mod shared;
pub mod sim;
mod snapshot;
mod state_file;
mod state_machine;
mod tail;
mod writer;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, watch};
use tracing::{debug, error, info};

use ferrymq_journal::{JournalOptions, JournalRead};
use ferrymq_raft::voter::Voter;
use ferrymq_store::{
    IgnoreRows, LogUsage, Pressure, QueueManagerStore, Reader, Recovered, StoreError, StoreOptions,
    SummaryOptions,
};
use ferrymq_store_rocksdb::{RocksOptions, UpkeepTask};
use ferrymq_types::{Position, QueueManagerName};

use self::applied_log::AppliedLog;
use self::maintenance::{AfterCheckpoint, Request};
use self::raft_log::RaftLog;
use self::shared::Shared;
use self::snapshot::Snapshots;
use self::state_machine::Snapshot;
use crate::fence::AppliedState;
use crate::platform::{Instant, ManagedStore, OsDisk, OsHost, RocksRows, mpsc, thread};
use crate::types::{LogId, Vote};

pub(crate) use checksum::{Checksum, Checksums};
pub use directory::{StoreKind, inspect};
pub(crate) use log_storage::LogStorage;
pub use offline::StoredReplica;
pub(crate) use state_machine::{SnapshotData, StateMachine};

/// A follower accepts no more entries while this many bytes wait to be written.
const UNWRITTEN_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// Reads a replica's messages.
pub type ReplicaReader = Reader<JournalRead<OsDisk>, RocksRows>;

/// Settings of a replica's store.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReplicaOptions {
    journal: JournalOptions,
    rocks: RocksOptions,
    store: StoreOptions,
    summaries: Option<SummaryOptions>,
}

impl ReplicaOptions {
    /// The same settings as for a single copy.
    #[must_use]
    pub const fn new(journal: JournalOptions, rocks: RocksOptions, store: StoreOptions) -> Self {
        Self {
            journal,
            rocks,
            store,
            summaries: None,
        }
    }

    /// Keeps summaries of deep queues, from which a takeover is faster.
    #[must_use]
    pub const fn with_summaries(mut self, summaries: SummaryOptions) -> Self {
        self.summaries = Some(summaries);
        self
    }
}

/// What is wrong with a replica's store, in words for the operator.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StoreHealth {
    /// The disk or the journal is full, and puts must be refused.
    pub problem: Option<String>,
    /// Data is damaged, and the replica must be rebuilt from its peers.
    pub damage: Option<String>,
    /// The store has stopped, and must be opened again.
    pub failure: Option<String>,
    /// Writes to the log are slow or hung.
    pub slow: Option<String>,
    /// Whether `problem` is a full disk, and not a journal that fills under load.
    is_full: bool,
}

impl StoreHealth {
    /// Whether the disk is full, and not just the journal.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.is_full
    }

    /// Why the disk holds writes up: it is full, slow or hung.
    #[must_use]
    pub fn disk_problem(&self) -> Option<String> {
        let full = self.problem.as_ref().filter(|_| self.is_full);
        full.or(self.slow.as_ref()).cloned()
    }
}

/// The open store of a replica. It closes when the last clone is dropped.
#[derive(Debug, Clone)]
pub struct ReplicaStore {
    replica_id: u64,
    shared: Arc<Shared>,
    threads: Arc<Threads>,
}

impl ReplicaStore {
    /// Opens a replica's store. An empty directory becomes a new replica, and a single copy is converted with its messages.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] for damage; [`StoreError::InUse`]; [`StoreError::NewerFormat`]; I/O errors.
    pub fn open(
        directory: &Path,
        name: QueueManagerName,
        options: ReplicaOptions,
    ) -> Result<Self, StoreError> {
        let journal = directory.join(directory::JOURNAL);
        let disk = OsDisk::existing(&journal);
        let open_rows = |recovered: &Recovered| {
            RocksRows::open(&directory.join(directory::ROWS), recovered, options.rocks)
        };
        match inspect(directory)? {
            StoreKind::Empty => directory::create(directory, options.journal)?,
            StoreKind::Single => {
                directory::convert(&disk, open_rows, &options)?;
                info!(id = "FMQ9800I", qmgr = %name, "converted the message store to the replica format");
            }
            StoreKind::Replica => {}
        }
        let log = Arc::new(RaftLog::open(&disk, options.journal)?);
        let voter = log.open_voter(&disk, Arc::new(OsHost::new(&journal)))?;
        let durable = log.state_file().state().clone();
        directory::finish_install(directory, durable.installs)?;
        let snapshots = Snapshots::open(directory)?;
        let (store, _) = QueueManagerStore::open_summarised(
            AppliedLog::open(log.clone())?,
            open_rows,
            options.store,
            options.summaries,
            &mut IgnoreRows,
        )?;

        let ((writes, write_queue), (requests, request_queue)) = (mpsc::channel(), mpsc::channel());
        let (tasks, task_queue) = mpsc::channel::<UpkeepTask>();
        let (reader, state) = (store.reader(), store.log().settled().state);
        let mut store = ManagedStore::new(name.clone(), store, directory, move |task| {
            drop(tasks.send(task))
        });
        store.disable_rebuild();
        let shared = Arc::new(Shared {
            name,
            directory: directory.to_owned(),
            options,
            log,
            voter,
            store: Mutex::new(Some(store)),
            reader,
            snapshots,
            writes,
            requests,
            vote: Mutex::new(durable.vote),
            state: Mutex::new(state),
            divergence: Mutex::new(durable.divergence),
            latency: Mutex::default(),
            stall: Mutex::default(),
            written: Notify::new(),
            purged: watch::Sender::new(durable.purged.map(|id| id.index)),
            appended: watch::Sender::default(),
            health: Mutex::default(),
            is_stopped: AtomicBool::new(false),
            extra_reserve: AtomicU64::new(0),
        });
        let threads = Arc::new(Threads {
            shared: shared.clone(),
            handles: Mutex::default(),
        });
        threads.spawn("replica-log", move |shared| {
            writer::run(shared, &write_queue)
        })?;
        threads.spawn("replica-store", move |shared| {
            maintenance::run(shared, &request_queue)
        })?;
        threads.spawn("replica-upkeep", move |shared| {
            for task in task_queue {
                task();
                shared.request(Request::TaskDone);
            }
        })?;
        Ok(Self {
            replica_id: durable.replica_id,
            shared,
            threads,
        })
    }

    /// Closes the store and unlocks its directory, even if clones or readers remain. Blocks until its threads have ended.
    pub fn close(&self) {
        self.threads.join();
    }

    /// The random id that this store was created with. A wiped directory gets a new one.
    #[must_use]
    pub fn replica_id(&self) -> u64 {
        self.replica_id
    }

    /// Reads what has been applied.
    #[must_use]
    pub fn reader(&self) -> ReplicaReader {
        self.shared.reader.clone()
    }

    /// The state after the last applied entry.
    #[must_use]
    pub fn state(&self) -> AppliedState {
        self.shared.state.lock().clone()
    }

    /// How full the journal is, with `reserved` bytes for open units of work.
    #[must_use]
    pub fn pressure(&self, reserved: u64) -> Pressure {
        let LogUsage { used, limit } = self.shared.log.usage();
        Pressure {
            used,
            reserved,
            limit,
        }
    }

    /// Bytes that one write set may have.
    #[must_use]
    pub fn write_set_bytes_max(&self) -> u64 {
        self.shared.log.usage().limit / 2
    }

    /// What is wrong with the store now.
    #[must_use]
    pub fn health(&self) -> StoreHealth {
        let slow = self.shared.latency.lock().problem(Instant::now());
        StoreHealth {
            slow,
            ..self.shared.health.lock().clone()
        }
    }

    /// A running count of the journal bytes that entries have taken. Purges do not lower it.
    pub(crate) fn journal_end(&self) -> u64 {
        let log = &self.shared.log;
        log.index().journal_end(log.segment_bytes())
    }

    /// Reserves disk space for this many bytes of messages that may have to be stored later. The standbys of a leader do the same.
    pub fn set_extra_reserve(&self, bytes: u64) {
        // In whole mebibytes, so that few changes are sent. The smallest reserve covers the rest.
        let rounded = bytes >> 20 << 20;
        self.shared.extra_reserve.store(rounded, Ordering::Relaxed);
    }

    pub(crate) fn extra_reserve(&self) -> u64 {
        self.shared.extra_reserve.load(Ordering::Relaxed)
    }

    /// How long the slowest of the log's last writes took.
    pub(crate) fn write_time(&self) -> std::time::Duration {
        self.shared.latency.lock().longest(Instant::now())
    }

    /// Whether it may have lost entries that it acknowledged, and has not caught up yet.
    #[must_use]
    pub fn is_recovering(&self) -> bool {
        self.voter().recovery().is_some()
    }

    /// Records damage that a reader found.
    pub fn report_damage(&self, what: String) {
        self.shared.report_damage(what);
    }

    /// How this replica was found to differ from the others. It takes no part in its group any more, also after a restart.
    #[must_use]
    pub fn divergence(&self) -> Option<String> {
        self.shared.divergence.lock().clone()
    }

    /// Takes effect at once. [`Self::save_divergence`] makes it last.
    pub(crate) fn report_divergence(&self, cause: String) {
        self.shared.divergence.lock().get_or_insert_with(|| {
            error!(id = "FMQ9834E", qmgr = %self.shared.name, "this replica differs from the others, and stops until it is rebuilt: {cause}");
            cause
        });
    }

    pub(crate) async fn save_divergence(&self) -> std::io::Result<()> {
        self.log().change(writer::Change::Divergence).await
    }

    /// Declares this copy the right one, in a forced recovery.
    pub(crate) async fn trust(&self) -> std::io::Result<()> {
        self.voter().trust();
        *self.shared.divergence.lock() = None;
        self.save_divergence().await
    }

    pub(crate) fn voter(&self) -> &Voter<OsDisk> {
        &self.shared.voter
    }

    /// The term of the durable vote.
    pub(crate) fn voted_term(&self) -> u64 {
        self.shared
            .vote
            .lock()
            .map_or(0, |vote| vote.leader_id.term)
    }

    /// The stored vote.
    pub(crate) fn vote(&self) -> Option<Vote> {
        *self.shared.vote.lock()
    }

    /// Repeats a start of Raft that failed while the store purged entries, as it does when idle. Raft reads the bounds of the log
    /// once, and then expects every entry between them. Nothing is appended meanwhile, so the purges end.
    pub(crate) async fn start_despite_purges<T, E, F>(&self, start: impl Fn() -> F) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        let purged = || self.shared.log.index().purged();
        loop {
            let before = purged();
            let result = start().await;
            if result.is_ok() || purged() == before {
                return result;
            }
        }
    }

    /// Whether the log has the entry, or has purged its index.
    pub(crate) fn has_entry(&self, id: LogId) -> bool {
        self.shared.log.index().has(id)
    }

    /// The last entry of the log, written or not.
    pub(crate) fn last_entry(&self) -> Option<LogId> {
        self.shared.log.index().last()
    }

    pub(crate) fn checksums(&self) -> MutexGuard<'_, Checksums> {
        self.shared.log.checksums()
    }

    /// Writes all that is applied to `directory` as a single-copy store, and returns its position. `pace` is told the size of each
    /// copied file. Blocks.
    ///
    /// # Errors
    /// [`StoreError::NoSpace`]; I/O errors; [`StoreError::Failed`] if the store stops.
    pub fn copy(
        &self,
        directory: &Path,
        pace: &mut dyn FnMut(usize),
    ) -> Result<Position, StoreError> {
        self.pin_copy()?(directory, pace)
    }

    /// Finishes the work on the row store that would delay [`Self::pin_copy`]. Blocks.
    ///
    /// # Errors
    /// As [`Self::copy`].
    pub fn prepare_copy(&self) -> Result<(), StoreError> {
        let done = self
            .shared
            .ask(|reply| Request::Checkpoint(AfterCheckpoint::Report(reply)));
        futures::executor::block_on(done).map(drop)
    }

    /// Fixes the position of a copy at one that the store has during this call, which blocks until a checkpoint can start.
    /// The result does the rest of [`Self::copy`].
    ///
    /// # Errors
    /// As [`Self::copy`].
    #[allow(clippy::type_complexity, reason = "`impl Trait` cannot have an alias")]
    pub fn pin_copy(
        &self,
    ) -> Result<
        impl FnOnce(&Path, &mut dyn FnMut(usize)) -> Result<Position, StoreError> + use<>,
        StoreError,
    > {
        let shared = self.shared.clone();
        let (export, exported) = tokio::sync::oneshot::channel();
        let pinned = futures::executor::block_on(shared.ask(|pin| Request::Pin(pin, export)))?;
        Ok(move |directory: &Path, pace: &mut dyn FnMut(usize)| {
            let files =
                futures::executor::block_on(exported).map_err(|_| shared.stop_cause())??;
            let position = files.checkpoint().applied.state.position;
            if position > pinned {
                let cause = "the replica installed a snapshot during the copy".to_owned();
                return Err(StoreError::Failed { cause });
            }
            files.write_store(directory, shared.options.journal, pace)?;
            let journal = OsDisk::existing(&directory.join(directory::JOURNAL));
            shared.log.syncer().copy_revision(&journal)?;
            Ok(position)
        })
    }

    /// Makes the releases that do not know `revision` of the rows refuse this store. Blocks.
    ///
    /// # Errors
    /// As [`ferrymq_journal::JournalSync::raise_revision`].
    pub fn raise_revision(&self, revision: u32) -> Result<(), StoreError> {
        self.shared.log.syncer().raise_revision(revision)
    }

    /// As [`ferrymq_journal::JournalSync::sync_times`].
    #[must_use]
    pub fn sync_times(&self) -> ferrymq_journal::Latencies {
        self.shared.log.syncer().sync_times()
    }

    pub(crate) fn log(&self) -> LogStorage {
        LogStorage(self.shared.clone())
    }

    pub(crate) fn machine(&self) -> StateMachine {
        StateMachine::new(self.shared.clone())
    }

    /// Approximate bytes of the entries after `index` that are still in the log.
    pub(crate) fn bytes_after(&self, index: Option<u64>) -> u64 {
        self.shared
            .log
            .index()
            .bytes_from(index.map_or(0, |index| index + 1))
    }

    /// Waits until a follower may accept more entries, or the store has stopped. This bounds its memory when its disk is slow or full.
    pub(crate) async fn wait_for_room(&self) {
        let has_room = |index: &index::LogIndex| index.unwritten_bytes() < UNWRITTEN_BYTES_MAX;
        // Raft reports a stopped store at the append.
        drop(self.shared.wait_for_writer(has_room).await);
    }

    /// Follows the index of the last entry that was appended since the store was opened.
    pub(crate) fn watch_appended(&self) -> watch::Receiver<Option<u64>> {
        self.shared.appended.subscribe()
    }

    /// The entries below this index are committed and applied.
    pub(crate) fn committed_end(&self) -> u64 {
        self.shared.log.committed_end()
    }

    /// Follows the index of the last entry that the store has purged. Raft must be told of it.
    pub(crate) fn watch_purged(&self) -> watch::Receiver<Option<u64>> {
        self.shared.purged.subscribe()
    }

    /// Checkpoints all complete batches that are applied, and returns the last entry in the checkpoint.
    pub(crate) async fn checkpoint(&self) -> Result<Option<LogId>, StoreError> {
        self.shared
            .ask(|reply| Request::Checkpoint(AfterCheckpoint::Report(reply)))
            .await
    }

    /// Where the files of a snapshot are received. Table files in it must not be changed in place: the rows may link to them.
    pub(crate) fn incoming_dir(&self) -> PathBuf {
        self.shared.snapshots.incoming()
    }

    /// Verifies the files in [`Self::incoming_dir`] and returns them as a snapshot to install. They remain for the next transfer.
    pub(crate) async fn received_snapshot(&self) -> Result<Snapshot, StoreError> {
        let files = self
            .shared
            .blocking(|shared| shared.snapshots.import(shared.options.rocks))
            .await?;
        Ok(Snapshot {
            meta: files.meta().clone(),
            snapshot: SnapshotData::Received(Box::new(files)),
        })
    }
}

#[derive(Debug)]
struct Threads {
    shared: Arc<Shared>,
    handles: Mutex<Vec<thread::JoinHandle<()>>>,
}

impl Threads {
    fn spawn(
        &self,
        name: &str,
        run: impl FnOnce(&Shared) + Send + 'static,
    ) -> Result<(), StoreError> {
        let shared = self.shared.clone();
        let spawned = thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || run(&shared));
        self.handles
            .lock()
            .push(spawned.map_err(|e| StoreError::io("start thread", name, e))?);
        Ok(())
    }

    fn join(&self) {
        self.shared.stop();
        for handle in self.handles.lock().drain(..) {
            if handle.join().is_err() {
                debug!("a thread of the replica's store panicked");
            }
        }
        self.shared.log.close();
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.join();
    }
}

fn closed() -> StoreError {
    StoreError::Failed {
        cause: "the replica's store is closed".to_owned(),
    }
}

#[cfg(test)]
crate::platform::unless_simulated! { #[cfg(test)] mod tests; }
