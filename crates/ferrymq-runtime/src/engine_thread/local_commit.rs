//! The commit of a single copy. When nothing else waits, the sync is done in place; under load a second thread syncs while the
//! engine gathers the next batch.

use std::time::Duration;

use ferrymq_journal::{Journal, JournalSync, OsDisk};
use ferrymq_store::{LogSync as _, StoreError};
use ferrymq_store_rocksdb::ManagedStore;
use ferrymq_types::{Position, QueueManagerName, WriteSet};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::Condition;
use super::batch_timer::BatchTimer;
use super::commit::{Progress, Room};
use super::condition::WriteTimes;
use super::sync_delay::SyncDelay;
use crate::engine_thread::handle::CopyStore;
use crate::text::with_causes;

/// How long nothing comes before the guard is written (rule U12); under load the journal writes it by itself.
const GUARD_IDLE: Duration = Duration::from_millis(500);

/// So few write sets are synced in place even under load: changing threads would cost more than the overlap gains.
const SMALL_BATCH_SETS: u64 = 3;

/// A sync that takes longer is slow.
const FAST_SYNC_MAX: Duration = Duration::from_millis(1);

const FLUSHER_ENDED: &str = "the syncing thread has ended";

/// The thread that syncs while the engine gathers.
struct Flusher {
    begin: std::sync::mpsc::Sender<()>,
    results: mpsc::UnboundedReceiver<Result<Position, StoreError>>,
}

impl Flusher {
    fn start(syncer: JournalSync<OsDisk>, name: &QueueManagerName) -> std::io::Result<Self> {
        let (begin, begun) = std::sync::mpsc::channel();
        let (sender, results) = mpsc::unbounded_channel();
        let thread = std::thread::Builder::new().name(format!("sync-{name}"));
        thread.spawn(move || {
            while begun.recv().is_ok() {
                ferrymq_store::crash_point("engine.before_sync");
                if sender.send(syncer.sync()).is_err() {
                    return;
                }
            }
        })?;
        Ok(Self { begin, results })
    }
}

pub(super) struct LocalCommit {
    name: QueueManagerName,
    storage: ManagedStore<Journal>,
    syncer: JournalSync<OsDisk>,
    flusher: Option<Flusher>,
    /// When the running sync began.
    flushing: Option<Instant>,
    last_sync: Duration,
    delay: SyncDelay,
    commits: BatchTimer,
    /// Work arrived during the last sync.
    is_busy: bool,
    durable: Position,
    /// Set while the guard does not name what is durable (rule U12).
    pub(super) guard_due: Option<Instant>,
    /// Handles refer to it weakly, so that they do not keep the store's files open.
    _copy: CopyStore,
}

impl LocalCommit {
    pub(super) fn new(
        name: QueueManagerName,
        storage: ManagedStore<Journal>,
        copy: CopyStore,
    ) -> Self {
        let syncer = storage.store().syncer();
        Self {
            name,
            storage,
            durable: syncer.durable(),
            syncer,
            flusher: None,
            flushing: None,
            last_sync: Duration::ZERO,
            delay: SyncDelay::default(),
            commits: BatchTimer::default(),
            is_busy: false,
            guard_due: None,
            _copy: copy,
        }
    }

    pub(super) fn append(
        &mut self,
        sets: &mut Vec<WriteSet>,
        appended: impl FnMut(WriteSet),
    ) -> Result<(), String> {
        self.delay.appending(sets);
        if let Some(last) = sets.last() {
            self.commits.begin(last.position, Instant::now());
        }
        self.storage
            .append_and_return(sets, appended)
            .map_err(|e| with_causes(&e))
    }

    pub(super) fn raise_revision(&self, revision: u32) -> Result<(), StoreError> {
        self.syncer.raise_revision(revision)
    }

    pub(super) fn appended(&self) -> Position {
        self.storage.store().position()
    }

    fn wants_sync(&self) -> bool {
        self.flushing.is_none() && self.appended() > self.durable
    }

    pub(super) fn is_sync_slow(&self) -> bool {
        self.last_sync > FAST_SYNC_MAX
    }

    /// True once before each sync: requests that have reached the sockets meanwhile should share it.
    pub(super) fn polls_before_sync(&mut self) -> bool {
        self.wants_sync() && self.delay.take_poll()
    }

    /// Until when the next sync should wait for more requests, if it should.
    pub(super) fn sync_deadline(&mut self) -> Option<std::time::Instant> {
        self.wants_sync()
            .then(|| self.delay.deadline(std::time::Instant::now()))?
    }

    /// Makes what was appended durable. Returns the position if that was done in place.
    pub(super) fn sync(&mut self, has_work: impl Fn() -> bool) -> Result<Option<Progress>, String> {
        if !self.wants_sync() {
            return Ok(None);
        }
        self.delay.sync_begins();
        self.flushing = Some(Instant::now());
        let is_small = self.appended().get() - self.durable.get() <= SMALL_BATCH_SETS;
        if !has_work() && (is_small || !self.is_busy) {
            ferrymq_store::crash_point("engine.before_sync");
            let progress = self.synced(self.syncer.sync())?;
            self.is_busy = has_work();
            return Ok(Some(progress));
        }
        let flusher = match &mut self.flusher {
            Some(flusher) => flusher,
            none => none.insert(
                Flusher::start(self.syncer.clone(), &self.name).map_err(|e| with_causes(&e))?,
            ),
        };
        flusher.begin.send(()).map_err(|_| FLUSHER_ENDED)?;
        Ok(None)
    }

    /// The last append and sync, which cannot wait for room.
    pub(super) fn finish(&mut self, sets: &mut Vec<WriteSet>) -> Result<Progress, String> {
        if !sets.is_empty() {
            self.storage.append_now(sets).map_err(|e| with_causes(&e))?;
            sets.clear();
        }
        self.synced(self.syncer.sync())
    }

    fn synced(&mut self, result: Result<Position, StoreError>) -> Result<Progress, String> {
        if let Some(began) = self.flushing.take() {
            self.last_sync = began.elapsed();
            self.delay.sync_took(self.last_sync);
        }
        let durable = result.map_err(|e| with_causes(&e))?;
        self.is_busy = self.appended() > durable;
        if durable > self.durable {
            self.durable = durable;
            let now = Instant::now();
            self.commits.end(durable, now);
            self.guard_due = Some(now + GUARD_IDLE);
        }
        Ok(Progress::Durable(durable))
    }

    pub(super) fn poll(&mut self) -> Option<Result<Progress, String>> {
        let result = self.flusher.as_mut()?.results.try_recv().ok()?;
        Some(self.synced(result))
    }

    pub(super) async fn next(&mut self) -> Result<Progress, String> {
        let Some(flusher) = &mut self.flusher else {
            return std::future::pending().await;
        };
        let result = flusher.results.recv().await.ok_or(FLUSHER_ENDED)?;
        self.synced(result)
    }

    pub(super) fn sync_guard(&mut self) -> Result<(), String> {
        self.guard_due = None;
        self.syncer.sync_guard().map_err(|e| with_causes(&e))
    }

    pub(super) fn upkeep_done(&mut self) -> Result<(), String> {
        self.storage.upkeep_done().map_err(|e| with_causes(&e))
    }

    pub(super) fn copied(&mut self) -> Result<(), String> {
        self.storage.copied().map_err(|e| with_causes(&e))
    }

    pub(super) fn defer_deletions(&mut self, defers: bool) {
        self.storage.defer_deletions(defers);
    }

    pub(super) fn room(&mut self, uncommitted: u64, extra_reserve: u64) -> Result<Room, String> {
        let storage = &mut self.storage;
        storage.set_extra_reserve(extra_reserve);
        storage.review(uncommitted).map_err(|e| with_causes(&e))?;
        let journal = storage.store().pressure();
        Ok(Room::new(
            journal,
            storage.takes_puts(),
            storage.lacks_space(),
        ))
    }

    pub(super) fn report(&self, condition: &Condition, shortage: Option<String>) {
        let is_damaged = self.storage.store().rows().is_damaged();
        let progress = self.flushing.unwrap_or_else(Instant::now).into_std();
        condition.note_write_times(&WriteTimes {
            commit: self.commits.times(),
            sync: Some(self.syncer.sync_times()),
            replication: None,
        });
        condition.update(self.storage.problem().or(shortage), is_damaged, progress);
    }
}
