//! The background work of a store, one task at a time: checkpoints, and the maintenance of the row store between them.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use ferrymq_store::{CheckpointDone, RecordLog, StoreError, with_cause};
use ferrymq_types::QueueManagerName;
use tracing::{debug, error, warn};

use super::disk_space::{DiskSpace, Level, MIB};
use super::{Store, UpkeepTask};
use crate::RowUsage;

/// Bytes a second that a checkpoint writes at most while it need not hurry: it shares the disk with the journal (rule U19).
const CHECKPOINT_BYTES_PER_SECOND: f64 = 256.0 * 1024.0 * 1024.0;

/// Deletions that start a checkpoint. They take far more memory than journal, so the journal's size does not bound them well.
const DELETIONS_MAX: u64 = 100_000;

/// The same while deletions are deferred. An early checkpoint copies the journal's messages, which a drain would soon remove.
const DEFERRED_DELETIONS_MAX: u64 = 1_000_000;

/// Pause after a failed checkpoint.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Least pause between two maintenance tasks, and how long gets must rest before their space is reclaimed without need.
const MAINTENANCE_PAUSE: Duration = Duration::from_secs(2);

/// Pause after a failed rebuild.
const REBUILD_PAUSE: Duration = Duration::from_secs(300);

/// The largest row store that is rebuilt: checkpoints wait meanwhile.
const REBUILD_BYTES_MAX: u64 = 1024 * MIB;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Maintenance {
    Reclaim,
    Rebuild,
    ResumeCompaction,
}

#[derive(Debug)]
enum Done {
    /// With the maintenance that it prepares.
    Checkpoint(CheckpointDone, Option<Maintenance>),
    Maintenance(Maintenance, Result<(), StoreError>),
    Summaries(Result<(), StoreError>),
}

/// Runs a task on another thread.
pub(super) struct Background(pub(super) Box<dyn Fn(UpkeepTask) + Send>);

impl std::fmt::Debug for Background {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Background")
    }
}

#[derive(Debug)]
pub(super) struct Upkeep {
    name: QueueManagerName,
    background: Background,
    running: Option<mpsc::Receiver<Done>>,
    /// The journal is filling up: a checkpoint goes at full speed, and maintenance gives way.
    hurries: Arc<AtomicBool>,
    usage: RowUsage,
    /// Why the last checkpoint failed, and when it is tried again.
    failure: Option<(String, Instant)>,
    is_compaction_paused: bool,
    /// Deletions that wait for a checkpoint, and since when their number is unchanged.
    deletions: (u64, Instant),
    deletions_max: u64,
    next_maintenance: Instant,
    /// `None` if the row store is never rebuilt.
    next_rebuild: Option<Instant>,
}

impl Upkeep {
    pub(super) fn new(
        name: QueueManagerName,
        background: Background,
        store: &Store<impl RecordLog>,
    ) -> Self {
        let now = Instant::now();
        Self {
            name,
            background,
            running: None,
            hurries: Arc::default(),
            usage: store.rows().usage().unwrap_or_default(),
            failure: None,
            is_compaction_paused: false,
            deletions: (0, now),
            deletions_max: DELETIONS_MAX,
            next_maintenance: now,
            next_rebuild: Some(now),
        }
    }

    pub(super) fn disable_rebuild(&mut self) {
        self.next_rebuild = None;
    }

    /// Forgets what was known of a row store that has been replaced.
    pub(super) fn reset(&mut self, usage: RowUsage) {
        self.usage = usage;
        self.failure = None;
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub(super) fn stored_bytes(&self) -> u64 {
        self.usage.bytes
    }

    /// Why the last checkpoint failed for want of resources.
    pub(super) fn failure(&self) -> Option<&str> {
        self.failure.as_ref().map(|(why, _)| why.as_str())
    }

    pub(super) fn defer_deletions(&mut self, defers: bool) {
        self.deletions_max = if defers {
            DEFERRED_DELETIONS_MAX
        } else {
            DELETIONS_MAX
        };
    }

    pub(super) fn set_hurry(&self, hurries: bool) {
        self.hurries.store(hurries, Ordering::Relaxed);
    }

    /// Starts the next task if one is due; a checkpoint in any case if `is_urgent`.
    pub(super) fn start(
        &mut self,
        store: &mut Store<impl RecordLog>,
        space: &mut DiskSpace,
        is_urgent: bool,
    ) -> Result<(), StoreError> {
        let now = Instant::now();
        if self.is_running() || self.failure.as_ref().is_some_and(|(_, at)| now < *at) {
            return Ok(());
        }
        let maintenance = self.maintenance_due(store, space, now);
        let is_due =
            store.wants_checkpoint() || store.backlog().deleted_messages >= self.deletions_max;
        if !is_urgent && !is_due && maintenance.is_none() {
            return Ok(());
        }
        let job = store.begin_checkpoint()?;
        if job.is_some() || maintenance.is_some() {
            space.measure(store.backlog().bytes, self.usage.bytes, true);
        }
        let Some(job) = job else {
            self.maintain(store, maintenance);
            return Ok(());
        };
        let hurries = self.hurries.clone();
        self.spawn(move || {
            let done = job.run(&mut |bytes| {
                if !hurries.load(Ordering::Relaxed) {
                    std::thread::sleep(Duration::from_secs_f64(
                        bytes as f64 / CHECKPOINT_BYTES_PER_SECOND,
                    ));
                }
            });
            Done::Checkpoint(done, maintenance)
        });
        Ok(())
    }

    fn maintenance_due(
        &mut self,
        store: &Store<impl RecordLog>,
        space: &DiskSpace,
        now: Instant,
    ) -> Option<Maintenance> {
        if now < self.next_maintenance {
            return None;
        }
        let deletions = store.backlog().deleted_bodies;
        if deletions != self.deletions.0 {
            self.deletions = (deletions, now);
        }
        let RowUsage {
            bytes,
            garbage_bytes,
            messages,
            ..
        } = self.usage;
        let per_message = bytes.saturating_sub(garbage_bytes) / messages.max(1);
        let garbage = garbage_bytes + per_message * deletions.min(messages);
        let live = bytes.saturating_sub(garbage);
        let is_damaged = store.rows().is_damaged();
        let is_drained = garbage >= live && now >= self.deletions.1 + MAINTENANCE_PAUSE;
        if is_damaged
            && self.next_rebuild.is_some_and(|at| now >= at)
            && live <= REBUILD_BYTES_MAX.min(space.available() / 2)
        {
            Some(Maintenance::Rebuild)
        } else if garbage >= MIB && (is_drained || space.level() <= Level::Tight) {
            Some(Maintenance::Reclaim)
        } else if self.is_compaction_paused && !is_damaged && space.level() > Level::Full {
            Some(Maintenance::ResumeCompaction)
        } else {
            None
        }
    }

    fn maintain(&mut self, store: &Store<impl RecordLog>, task: Option<Maintenance>) {
        let Some(task) = task else { return };
        let (reader, hurries, name) = (store.reader(), self.hurries.clone(), self.name.clone());
        self.spawn(move || {
            let rows = reader.rows();
            let result = match task {
                Maintenance::Reclaim => rows.reclaim(&|| hurries.load(Ordering::Relaxed)),
                Maintenance::ResumeCompaction => rows.resume_compaction(),
                Maintenance::Rebuild => rows.rebuild().map(|bodies| {
                    warn!(id = "FMQ9502W", qmgr = %name, bodies, "rebuilt the row store without its unreadable message bodies; their files are kept in rows.damaged");
                }),
            };
            Done::Maintenance(task, result)
        });
    }

    fn spawn(&mut self, work: impl FnOnce() -> Done + Send + 'static) {
        let (sender, receiver) = mpsc::channel();
        self.running = Some(receiver);
        // A failure means that the store is closed.
        (self.background.0)(Box::new(move || drop(sender.send(work()))));
    }

    /// Takes the result of the running task. An error is final for the store.
    pub(super) fn finish(&mut self, store: &mut Store<impl RecordLog>) -> Result<(), StoreError> {
        let Some(done) = self.running.take().and_then(|running| running.recv().ok()) else {
            return Ok(());
        };
        self.usage = store.rows().usage().unwrap_or(self.usage);
        let now = Instant::now();
        match done {
            Done::Checkpoint(done, maintenance) => {
                let has_failed = done.error().is_some();
                self.is_compaction_paused |= has_failed;
                self.failure = None;
                match store.finish_checkpoint(done) {
                    Ok(()) => {
                        self.set_hurry(false);
                        self.maintain(store, maintenance);
                        let reader = store.reader();
                        if maintenance.is_none() && reader.wants_summaries() {
                            self.spawn(move || Done::Summaries(reader.summarise()));
                        }
                    }
                    Err(error) if store.has_failed() => return Err(error),
                    Err(error @ StoreError::Corrupt { .. }) => {
                        error!(id = "FMQ9501E", qmgr = %self.name, "compaction is paused until the row store is rebuilt: {error}");
                    }
                    Err(error) if has_failed => {
                        self.failure = Some((with_cause(&error), now + RETRY_PAUSE))
                    }
                    Err(error) => debug!(%error, "restore the journal's reserve"),
                }
            }
            Done::Summaries(Ok(())) => {}
            // The next checkpoint or read reports a fault that lasts.
            Done::Summaries(Err(error)) => debug!(%error, "summarise stored messages"),
            Done::Maintenance(task, result) => {
                self.next_maintenance = now + MAINTENANCE_PAUSE;
                match result {
                    Ok(()) => self.is_compaction_paused &= task == Maintenance::Reclaim,
                    Err(error) => self.maintenance_failed(store, task, &error),
                }
            }
        }
        Ok(())
    }

    fn maintenance_failed(
        &mut self,
        store: &mut Store<impl RecordLog>,
        task: Maintenance,
        error: &StoreError,
    ) {
        self.is_compaction_paused = true;
        self.next_maintenance += MAINTENANCE_PAUSE;
        if error.is_no_space() {
            let released = store.log_mut().release_reserve();
            debug!(?task, %error, ?released, "maintenance waits for disk space");
        } else if task == Maintenance::Rebuild {
            self.next_rebuild = Some(Instant::now() + REBUILD_PAUSE);
            error!(id = "FMQ9501E", qmgr = %self.name, "cannot rebuild the row store; drain the queue manager before its next restart: {}", with_cause(error));
        } else {
            warn!(id = "FMQ9501W", qmgr = %self.name, "cannot compact the row store: {}", with_cause(error));
        }
    }

    /// Waits for the running task, which ends soon once the row store is closed.
    pub(super) fn abandon(&mut self) {
        self.set_hurry(true);
        drop(self.running.take().map(|running| running.recv()));
    }
}
