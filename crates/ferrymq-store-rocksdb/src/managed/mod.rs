//! The store of a running queue manager, with the rules for a journal or a disk that fills up (rules U18, U19).

mod disk_space;
mod idle;
mod reserve;
mod upkeep;

use std::path::Path;
use std::time::{Duration, Instant};

use ferrymq_store::{LogSync as _, QueueManagerStore, RecordLog, RowStore as _, StoreError};
use ferrymq_types::{QueueManagerName, WriteSet};
use tracing::{debug, error, info, warn};

use self::disk_space::{DiskSpace, Level, MIB};
use self::idle::Idle;
use self::upkeep::{Background, Upkeep};
use crate::RocksRows;

type Store<L> = QueueManagerStore<L, RocksRows>;

/// A checkpoint or a maintenance task, to be run on a thread that may block.
pub type UpkeepTask = Box<dyn FnOnce() + Send>;

/// Above this fraction of the journal a checkpoint goes as fast as it can: before puts have to wait for it.
const CHECKPOINT_HURRIES_ABOVE: f64 = 0.60;

/// Under load, free space is measured this often, and after each mebibyte of new messages.
const MEASURE_INTERVAL: Duration = Duration::from_millis(100);

/// How often an append that found no room is tried again.
const APPEND_RETRY: Duration = Duration::from_millis(200);

/// Why puts are refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Refusal {
    Journal,
    Resources,
}

/// A store that schedules its checkpoints and compactions and manages its disk space.
#[derive(Debug)]
pub struct ManagedStore<L: RecordLog> {
    name: QueueManagerName,
    store: Store<L>,
    space: DiskSpace,
    upkeep: Upkeep,
    idle: Idle,
    segment_bytes: u64,
    /// Space is measured again at this time, or at this backlog.
    next_measure: (Instant, u64),
    /// Why the last append failed, and when it is tried again.
    stall: Option<(String, Instant)>,
    refusal: Option<Refusal>,
    /// The journal's reserve may have been given up.
    was_short: bool,
    is_checkpoint_requested: bool,
    extra_reserve: u64,
}

impl<L: RecordLog> ManagedStore<L> {
    /// Manages the store in `directory`. `spawn` runs a task in the background and then has [`upkeep_done`](Self::upkeep_done) called.
    pub fn new(
        name: QueueManagerName,
        mut store: Store<L>,
        directory: &Path,
        spawn: impl Fn(UpkeepTask) + Send + 'static,
    ) -> Self {
        let segment_bytes =
            store.log_mut().payload_bytes_max() + ferrymq_journal::HEADER_BYTES as u64;
        Self {
            space: DiskSpace::new(directory, segment_bytes),
            upkeep: Upkeep::new(name.clone(), Background(Box::new(spawn)), &store),
            idle: Idle::new(Instant::now(), store.position()),
            name,
            store,
            segment_bytes,
            next_measure: (Instant::now(), 0),
            stall: None,
            refusal: None,
            was_short: false,
            is_checkpoint_requested: false,
            extra_reserve: 0,
        }
    }

    /// The store.
    pub fn store(&self) -> &Store<L> {
        &self.store
    }

    /// The store, for a replica that applies committed records.
    pub fn store_mut(&mut self) -> &mut Store<L> {
        &mut self.store
    }

    /// Never drops damaged bodies from the row store: a replica gets them back from its peers.
    pub fn disable_rebuild(&mut self) {
        self.upkeep.disable_rebuild();
    }

    /// Sets how long the store must be idle before it gives disk space back. Default 20 s.
    pub fn set_idle_after(&mut self, after: Duration) {
        self.idle.set_after(after);
    }

    /// Reserves disk space for this many bytes of messages that may have to be stored later.
    pub fn set_extra_reserve(&mut self, bytes: u64) {
        self.extra_reserve = bytes;
    }

    /// Lets more deletions wait for a checkpoint. That speeds up a drain, and takes up to about 256 MiB of memory.
    pub fn defer_deletions(&mut self, defers: bool) {
        self.upkeep.defer_deletions(defers);
    }

    /// Whether a background task is running.
    pub fn is_busy(&self) -> bool {
        self.upkeep.is_running()
    }

    /// Makes the next [`review`](Self::review) start a checkpoint, or hurry the running task.
    pub fn request_checkpoint(&mut self) {
        self.is_checkpoint_requested = true;
    }

    /// Why the last checkpoint failed for want of resources.
    pub fn checkpoint_failure(&self) -> Option<&str> {
        self.upkeep.failure()
    }

    /// Starts over from a row store whose content was replaced. No background task may be running.
    ///
    /// # Errors
    /// What reading the rows met.
    pub fn reload(&mut self) -> Result<(), StoreError> {
        self.upkeep.reset(self.store.rows().usage()?);
        self.store.reload()
    }

    /// Reports why another thread's write to the journal waits for room, if it does.
    ///
    /// # Errors
    /// A failure after which the store must be opened again.
    pub fn set_stall(&mut self, cause: Option<String>) -> Result<(), StoreError> {
        let is_retry = self.stall.is_some();
        self.stall = cause.map(|cause| (cause, Instant::now()));
        if is_retry && self.stall.is_some() && self.is_beyond_checkpoints() {
            self.grow_journal()?;
        }
        Ok(())
    }

    /// Appends write sets and removes them. Those without room stay, and so do their answers, until there is some.
    ///
    /// # Errors
    /// A failure after which the store must be opened again.
    pub fn append(&mut self, sets: &mut Vec<WriteSet>) -> Result<(), StoreError> {
        self.append_and_return(sets, drop)
    }

    /// As [`ManagedStore::append`], and passes the appended write sets to `appended`.
    ///
    /// # Errors
    /// As [`ManagedStore::append`].
    pub fn append_and_return(
        &mut self,
        sets: &mut Vec<WriteSet>,
        mut appended: impl FnMut(WriteSet),
    ) -> Result<(), StoreError> {
        if sets.is_empty()
            || self
                .stall
                .as_ref()
                .is_some_and(|(_, at)| Instant::now() < *at)
        {
            return Ok(());
        }
        let is_retry = self.stall.is_some();
        self.try_append(sets, &mut appended)?;
        if is_retry && self.stall.is_some() && self.is_beyond_checkpoints() {
            self.grow_journal()?;
            self.try_append(sets, &mut appended)?;
        }
        Ok(())
    }

    fn try_append(
        &mut self,
        sets: &mut Vec<WriteSet>,
        appended: impl FnMut(WriteSet),
    ) -> Result<(), StoreError> {
        self.stall = match self.store.append(sets) {
            Ok(_) => None,
            Err(error) if error.is_no_space() => Some((
                ferrymq_store::with_cause(&error),
                Instant::now() + APPEND_RETRY,
            )),
            Err(error) => return Err(error),
        };
        let last = self.store.position();
        let count = sets.partition_point(|set| set.position <= last);
        sets.drain(..count).for_each(appended);
        Ok(())
    }

    /// Whether no checkpoint can make room in the journal.
    fn is_beyond_checkpoints(&self) -> bool {
        !self.upkeep.is_running()
            && (self.upkeep.failure().is_some() || self.store.backlog().bytes == 0)
    }

    /// Lets the journal take another segment, from the reserve if need be.
    fn grow_journal(&mut self) -> Result<(), StoreError> {
        // Recycles the parts of a large write set whose append failed.
        self.store.copied()?;
        let log = self.store.log_mut();
        log.allow_growth(true);
        if self.space.available() < self.segment_bytes + MIB
            && let Err(error) = log.release_reserve()
        {
            debug!(%error, "release the journal's reserve");
        }
        Ok(())
    }

    /// The last append, which cannot wait.
    ///
    /// # Errors
    /// A failure after which the store must be opened again.
    pub fn append_now(&mut self, sets: &[WriteSet]) -> Result<(), StoreError> {
        self.store.log_mut().allow_growth(true);
        self.store.append(sets).map(drop)
    }

    /// Measures journal and disk, starts the background work that is due, and decides whether puts are taken. `uncommitted` is the
    /// bytes of open units of work. Returns how much puts are to be slowed: not at all up to 0, the most at 1.
    ///
    /// # Errors
    /// A failure after which the store must be opened again.
    pub fn review(&mut self, uncommitted: u64) -> Result<f64, StoreError> {
        self.store.set_reserved(uncommitted);
        self.measure(self.store.backlog().bytes + uncommitted + self.extra_reserve)?;
        let (pressure, level) = (self.store.pressure(), self.space.level());
        let fraction = pressure.fraction();
        let is_urgent = std::mem::take(&mut self.is_checkpoint_requested)
            || self.stall.is_some()
            || (level <= Level::Low && pressure.used > self.segment_bytes);
        self.store
            .log_mut()
            .allow_growth(self.space.allows_growth());
        self.upkeep
            .set_hurry(is_urgent || fraction > CHECKPOINT_HURRIES_ABOVE);
        self.upkeep
            .start(&mut self.store, &mut self.space, is_urgent)?;
        let lacks = self.lacks_space() || (self.stall.is_some() && !pressure.is_full());
        self.set_refusal(if lacks {
            Some(Refusal::Resources)
        } else {
            pressure.is_full().then_some(Refusal::Journal)
        });
        Ok(pressure.slowdown())
    }

    /// Measures free space if that is due, and takes or returns some.
    fn measure(&mut self, backlog: u64) -> Result<(), StoreError> {
        let now = Instant::now();
        if now < self.next_measure.0 && backlog < self.next_measure.1 {
            return Ok(());
        }
        self.next_measure = (now + MEASURE_INTERVAL, backlog + MIB);
        let is_idle = self.idle.observe(now, self.store.position());
        let unclaimed = self.store.log().unclaimed_bytes();
        self.space.set_journal(unclaimed, is_idle);
        let is_writing = self.upkeep.is_running() || self.stall.is_some();
        self.space
            .measure(backlog, self.upkeep.stored_bytes(), is_writing);
        if self.space.level() < Level::Ample {
            self.was_short = true;
        } else if self.was_short {
            self.was_short = !self.store.log_mut().restore_reserve().unwrap_or(false);
        }
        if is_idle {
            self.shrink_if_due(backlog)?;
        }
        Ok(())
    }

    /// Checkpoints an idle store and shrinks its journal.
    ///
    /// The journal stays while messages take more than a segment, or a mebibyte on a full disk. It is then needed to drain them,
    /// and saves a lagging replica a large snapshot.
    fn shrink_if_due(&mut self, backlog: u64) -> Result<(), StoreError> {
        let now = Instant::now();
        let messages_max = match self.space.level() {
            Level::Full => MIB,
            _ => self.segment_bytes,
        };
        if !self.idle.may_shrink(now)
            || self.upkeep.is_running()
            || self.upkeep.failure().is_some()
            || self.upkeep.stored_bytes() + backlog > messages_max
            || !self.store.log().is_oversized()
        {
            return Ok(());
        }
        if !self.store.is_checkpointed() {
            self.request_checkpoint();
            return Ok(());
        }
        self.idle.note_shrink(now);
        // A replica's entries without write sets are released only by this.
        let (position, counts) = (self.store.position(), self.store.rows().state()?.counts);
        self.store.syncer().checkpoint(position, &counts)?;
        let log = self.store.log_mut();
        if let Err(error) = log.recycle(position).and_then(|()| log.shrink()) {
            // If the journal has failed, its next use reports that.
            debug!(%error, "shrink the journal");
        }
        Ok(())
    }

    fn set_refusal(&mut self, refusal: Option<Refusal>) {
        let before = std::mem::replace(&mut self.refusal, refusal);
        if before == refusal {
            return;
        }
        let (qmgr, why) = (&self.name, self.problem().unwrap_or_default());
        match (before, refusal) {
            (_, Some(Refusal::Resources)) => error!(id = "FMQ9014E", %qmgr, "{why}"),
            (_, Some(Refusal::Journal)) => log_journal_shortage(qmgr, Some(&why)),
            (Some(Refusal::Resources), None) => {
                info!(id = "FMQ9013I", %qmgr, "there is room again: puts are accepted")
            }
            (_, None) => log_journal_shortage(qmgr, None),
        }
    }

    /// Whether persistent puts are accepted.
    pub fn takes_puts(&self) -> bool {
        self.refusal.is_none()
    }

    /// Whether puts are refused because the disk is full or cannot be written. A journal that fills under load does not count.
    pub fn lacks_space(&self) -> bool {
        self.space.level() == Level::Full || self.upkeep.failure().is_some()
    }

    /// Why puts are refused, for the operator.
    pub fn problem(&self) -> Option<String> {
        if self.refusal? == Refusal::Journal {
            return Some("the journal is nearly full: puts wait for a checkpoint, and are refused with 2192 if it makes no room".to_owned());
        }
        let cause = self
            .space
            .shortage()
            .or_else(|| self.upkeep.failure().map(str::to_owned));
        Some(match &self.stall {
            Some((why, _)) if cause.is_none() => format!(
                "{why}: calls wait for a checkpoint, and puts are refused with 2192 if it makes no room"
            ),
            Some(_) => format!(
                "{}: persistent puts are refused with 2192, and other calls wait",
                cause?
            ),
            None => format!(
                "{}: persistent puts are refused with 2192; consume messages or add resources",
                cause?
            ),
        })
    }

    /// A background task has ended.
    ///
    /// # Errors
    /// A failure after which the store must be opened again.
    pub fn upkeep_done(&mut self) -> Result<(), StoreError> {
        let now = Instant::now();
        self.next_measure.0 = now;
        if let Some((_, retry)) = &mut self.stall {
            *retry = now;
        }
        self.upkeep.finish(&mut self.store)
    }

    /// A backup has ended.
    ///
    /// # Errors
    /// A failure after which the store must be opened again.
    pub fn copied(&mut self) -> Result<(), StoreError> {
        self.store.copied()
    }
}

impl<L: RecordLog> Drop for ManagedStore<L> {
    /// Handles of the queue manager outlive it, and its successor opens the same directory.
    fn drop(&mut self) {
        self.store.rows().close();
        self.upkeep.abandon();
    }
}

/// Logs why puts wait for room in a journal, or with `None` that they no longer do.
pub fn log_journal_shortage(qmgr: &impl std::fmt::Display, cause: Option<&str>) {
    if let Some(cause) = cause {
        warn!(id = "FMQ9012W", %qmgr, "{cause}");
    } else {
        info!(id = "FMQ9011I", %qmgr, "the journal has room: puts are accepted again");
    }
}
