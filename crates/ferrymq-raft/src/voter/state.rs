//! Keeps `voter.state` up to date, and compares it with the log at each start.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

use ferrymq_journal::{Disk, DiskFile};
use ferrymq_store::StoreError;
use parking_lot::Mutex;

use crate::voter::marker::{self, Marker};
use crate::voter::record::{FILE_BYTES, FILE_NAME, Record};
use crate::voter::recovery::Recovery;
use crate::voter::{Cause, Host, LogPoint, Report, Step};

const NEW_FILE_NAME: &str = "voter.state.new";

/// Under load, [`Voter::sync`] is due this often. A file system that loses its cache then leaves a record that is not much older than
/// the time of the file, and is not taken for a copy.
pub const SYNC_INTERVAL: Duration = Duration::from_millis(250);

/// A file that changed this much later than its record says was changed by another program.
const WRITE_DELAY_MAX: Duration = Duration::from_millis(500);

/// The same after a reboot. A power cut may keep a later change of the inode than of the data, which Linux writes within 35 seconds.
const WRITE_BACK_DELAY_MAX: Duration = Duration::from_secs(60);

/// What was read from a Raft log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Found {
    /// The term of the stored vote; 0 without one.
    pub term: u64,
    /// The last entry, or the last purged one.
    pub last: Option<LogPoint>,
    /// Whether the journal ends with a record that fails its checksum.
    pub has_discarded_tail: bool,
}

impl Found {
    /// From its fields.
    #[must_use]
    pub const fn new(term: u64, last: Option<LogPoint>, has_discarded_tail: bool) -> Self {
        Self {
            term,
            last,
            has_discarded_tail,
        }
    }
}

/// The memory of one member of a Raft group. The `note_` methods and [`Voter::sync`] write to the disk; no other waits for it.
#[derive(Debug)]
pub struct Voter<D: Disk> {
    host: Arc<dyn Host>,
    path: String,
    /// Locked before `state`. `None` once closed.
    file: Mutex<Option<Writer<D>>>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct Writer<D: Disk> {
    file: D::File,
    marker: Option<Marker<D>>,
    /// The file's change time after the last synced write. A later one, as from `chown`, would suggest an overwrite at the next start.
    changed: Option<Duration>,
    /// The record that is known to be durable.
    synced: Option<Record>,
}

impl<D: Disk> Writer<D> {
    fn store(&mut self, host: &dyn Host, mut record: Record, syncs: bool) -> io::Result<()> {
        if let Some(marker) = &mut self.marker {
            marker.label(&mut record, host.now(), syncs);
        }
        let number = record.number;
        write(&self.file, host, record)?;
        if let Some(marker) = &mut self.marker {
            marker.advance(number)?;
        }
        if syncs {
            self.file.sync()?;
            self.changed = change_time(host);
        }
        Ok(())
    }
}

fn change_time(host: &dyn Host) -> Option<Duration> {
    host.stamp(FILE_NAME).ok().map(|stamp| stamp.changed)
}

#[derive(Debug)]
struct State {
    record: Record,
    recovery: Option<Recovery>,
}

impl State {
    fn end_recovery_if_complete(&mut self) {
        let last = self.record.last();
        self.recovery.take_if(|recovery| recovery.is_complete(last));
    }

    fn to_record(&self) -> Record {
        let mut record = self.record.clone();
        let recovery = self.recovery.as_ref();
        record.cause = recovery.map_or(0, |recovery| recovery.cause() as u32);
        record.is_term_unknown = recovery.is_some_and(|recovery| !recovery.knows_term());
        record
    }
}

impl<D: Disk> Voter<D> {
    /// Compares a log with the record in `disk`, and stores the result. `has` tells whether the log has an entry or has purged its
    /// index. A log without a record is trusted: it is new, or was written by a release that kept none.
    ///
    /// Call it before the journal is started, which overwrites a discarded tail.
    ///
    /// # Errors
    /// What the disk says.
    pub fn open(
        disk: &D,
        host: Arc<dyn Host>,
        found: Found,
        has: impl FnOnce(LogPoint) -> bool,
    ) -> Result<Self, StoreError> {
        let path = disk.path(FILE_NAME);
        let boot = host.boot_id().map(|id| xxh3_64(id.as_bytes()));
        let (mut record, stored_cause) =
            read(disk, &*host, boot).map_err(|e| StoreError::io("read", &path, e))?;
        let new_cause = [
            stored_cause,
            found.has_discarded_tail.then_some(Cause::DiscardedTail),
            record
                .last()
                .filter(|last| !has(*last))
                .map(|_| Cause::MissingEntries),
            (found.term < record.term && !record.is_term_unknown).then_some(Cause::OlderVote),
        ];
        let new_cause = new_cause.into_iter().flatten().max();
        let knows_term = !record.is_term_unknown && !new_cause.is_some_and(Cause::hides_votes);
        let recovery = new_cause
            .max(Cause::from_code(record.cause))
            .map(|cause| Recovery::new(cause, knows_term.then_some(found.term)));
        record.term = record.term.max(found.term);
        record.set_last(found.last);
        (record.boot, record.is_closed, record.marker) = (boot, false, None);
        let mut state = State { record, recovery };
        let file = replace(disk, &*host, &mut state);
        let file = file.map_err(|e| StoreError::io("create", &path, e))?;
        // Without one, as on a full disk, every change to the record's file counts as an overwrite.
        let marker = Marker::create(disk, &*host).ok();
        let voter = Self {
            host,
            path,
            file: Mutex::new(Some(Writer {
                file,
                marker,
                changed: None,
                synced: None,
            })),
            state: Mutex::new(state),
        };
        voter.sync()?;
        Ok(voter)
    }

    /// Records a vote that is durable in the log, before anybody is told of it.
    ///
    /// # Errors
    /// What the disk says.
    pub fn note_vote(&self, term: u64) -> Result<(), StoreError> {
        self.update(true, |record| record.term = record.term.max(term))
    }

    /// Records the last entry that is durable in the log or in a snapshot, before it is acknowledged. It does not sync.
    ///
    /// # Errors
    /// What the disk says.
    pub fn note_last(&self, last: LogPoint) -> Result<(), StoreError> {
        self.update(false, |record| record.set_last(Some(last)))
    }

    /// Records the last entry that a truncation will keep, before the log is truncated.
    ///
    /// # Errors
    /// What the disk says.
    pub fn note_truncation(&self, kept: Option<LogPoint>) -> Result<(), StoreError> {
        self.update(true, |record| record.set_last(kept.min(record.last())))
    }

    /// Makes the record durable, if it or its file has changed. Call it every second while the log is idle, and at each [`SYNC_INTERVAL`] while it is not.
    ///
    /// # Errors
    /// What the disk says.
    pub fn sync(&self) -> Result<(), StoreError> {
        self.update(true, |_| {})
    }

    /// Records an orderly stop, after the log's last sync. Nothing can be noted afterwards.
    ///
    /// # Errors
    /// What the disk says.
    pub fn close(&self) -> Result<(), StoreError> {
        let closed = self.update(true, |record| record.is_closed = true);
        *self.file.lock() = None;
        closed
    }

    fn update(&self, syncs: bool, change: impl FnOnce(&mut Record)) -> Result<(), StoreError> {
        let mut writer = self.file.lock();
        let writer = writer.as_mut().ok_or_else(|| StoreError::Failed {
            cause: format!("{} is closed", self.path),
        })?;
        let record = {
            let mut state = self.state.lock();
            change(&mut state.record);
            state.end_recovery_if_complete();
            state.to_record()
        };
        if writer.synced.as_ref() == Some(&record) && writer.changed == change_time(&*self.host) {
            return Ok(());
        }
        writer.synced = None;
        writer
            .store(&*self.host, record.clone(), syncs)
            .map_err(|e| StoreError::io("write", &self.path, e))?;
        writer.synced = syncs.then_some(record);
        Ok(())
    }

    /// Why the voter is in recovery. While it is, it must not stand for election or accept a transfer of leadership.
    #[must_use]
    pub fn recovery(&self) -> Option<Cause> {
        self.state.lock().recovery.as_ref().map(Recovery::cause)
    }

    /// Whether Raft may be given entries, heartbeats and snapshots. A voter that forgot a vote could follow a deposed leader.
    #[must_use]
    pub fn may_follow(&self) -> bool {
        let state = self.state.lock();
        state.recovery.as_ref().is_none_or(Recovery::knows_term)
    }

    /// Whether Raft may be given a vote or pre-vote request of a candidate whose log ends at `last`.
    #[must_use]
    pub fn may_vote_for(&self, last: Option<LogPoint>) -> bool {
        let state = self.state.lock();
        let recovery = state.recovery.as_ref();
        recovery.is_none_or(|recovery| recovery.is_complete(last))
    }

    /// Advances a recovery with the latest reports of the peers that answer, by id. `own` is the id and the state of this member,
    /// with the term of its durable vote. `elapsed` is the time since the previous call.
    pub fn review(
        &self,
        own: (u64, &Report),
        peers: &BTreeMap<u64, Report>,
        elapsed: Duration,
    ) -> Step {
        let mut state = self.state.lock();
        let term = state.record.term;
        let Some(recovery) = &mut state.recovery else {
            return Step::Done;
        };
        let step = recovery.review(own, term, peers, elapsed);
        state.end_recovery_if_complete();
        match (step, state.recovery.is_some()) {
            (Step::StoppedWaiting(_), true) => Step::CatchingUp,
            (step @ Step::StoppedWaiting(_), false) | (step, true) => step,
            (_, false) => Step::Done,
        }
    }

    /// Begins a recovery as for a copy: a leader has missed an acknowledged entry, and the record went back with the log.
    ///
    /// # Errors
    /// What the disk says. The recovery has begun all the same.
    pub fn distrust(&self) -> Result<(), StoreError> {
        self.state.lock().recovery = Some(Recovery::new(Cause::Copied, None));
        self.sync()
    }

    /// Ends a recovery on the operator's word, in a forced recovery.
    pub fn trust(&self) {
        self.state.lock().recovery = None;
    }
}

fn write(file: &impl DiskFile, host: &dyn Host, mut record: Record) -> io::Result<()> {
    record.written = u64::try_from(host.now().as_millis()).unwrap_or(u64::MAX);
    file.write_at(&record.to_file(), 0)
}

/// The stored record, and what the file itself gives cause to doubt.
fn read(
    disk: &impl Disk,
    host: &dyn Host,
    boot: Option<u64>,
) -> io::Result<(Record, Option<Cause>)> {
    let mut bytes = [0; FILE_BYTES];
    let read = disk
        .open_read_only(FILE_NAME)
        .and_then(|file| file.read_at(&mut bytes, 0));
    let record = match read {
        Ok(()) => Record::from_file(&bytes),
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok((Record::default(), None)),
        Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => None,
        Err(e) => return Err(e),
    };
    let Some(record) = record else {
        return Ok((Record::default(), Some(Cause::DamagedRecord)));
    };
    let stamp = host.stamp(FILE_NAME)?;
    // Each run has a new file, so only a copy from the last run can be written back without changing the identity.
    let is_same_boot = boot.is_some() && boot == record.boot;
    let delay_max = if is_same_boot {
        WRITE_DELAY_MAX
    } else {
        WRITE_BACK_DELAY_MAX
    };
    let written = Duration::from_millis(record.written.saturating_add(record.clock_ahead));
    let is_confirmed = is_same_boot && marker::confirms(disk, host, &record)?;
    let is_overwritten = !record.is_closed && stamp.changed > written + delay_max && !is_confirmed;
    let cause = if stamp.identity != record.file || is_overwritten {
        Some(Cause::Copied)
    } else {
        (!record.is_closed && !is_same_boot).then_some(Cause::PowerCut)
    };
    Ok((record, cause))
}

/// Moves the record to a new file, so that no earlier copy matches its identity.
fn replace<D: Disk>(disk: &D, host: &dyn Host, state: &mut State) -> io::Result<D::File> {
    let mut create = || {
        let file = disk.create(NEW_FILE_NAME)?;
        let stamp = host.stamp(NEW_FILE_NAME)?;
        let ahead = stamp.changed.saturating_sub(host.now());
        state.record.file = stamp.identity;
        state.record.clock_ahead = u64::try_from(ahead.as_millis()).unwrap_or_default();
        write(&file, host, state.to_record())?;
        file.sync()?;
        disk.rename(NEW_FILE_NAME, FILE_NAME)?;
        disk.sync_directory().map(|()| file)
    };
    match create() {
        // A full disk must not keep a store from opening: only consumers can free it.
        Err(full)
            if matches!(
                full.kind(),
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
            ) =>
        {
            let file = disk.open(FILE_NAME).map_err(|_| full)?;
            state.record.file = host.stamp(FILE_NAME)?.identity;
            Ok(file)
        }
        created => created,
    }
}
