//! The Raft log in a journal. All calls are synchronous. One thread writes and compacts; any thread reads.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use xxhash_rust::xxh3::xxh3_64;

use ferrymq_journal::{Disk, HEADER_BYTES, Journal, JournalOptions, JournalRead, JournalSync};
use ferrymq_raft::voter::{Found, Host, Voter};
use ferrymq_store::{
    LogRead as _, LogSync as _, LogUsage, Place, RecordLog as _, RowCounts, StoreError, crash_point,
};
use ferrymq_types::Position;
use parking_lot::{Mutex, MutexGuard};

use super::checksum::Checksums;
use super::closed;
use super::index::{Extent, LogIndex, Source};
use super::record::{Fragment, LogRecord};
use super::state_file::{DurableState, StateFile};
use crate::types::{Entry, decode_entry, log_point};

/// Called when the journal has no room. The write is tried again if it returns `Ok`.
pub(super) type OnFull<'a> = dyn FnMut(StoreError) -> Result<(), StoreError> + 'a;

#[derive(Debug)]
pub(super) struct RaftLog<D: Disk> {
    /// `None` once closed.
    journal: Mutex<Option<Journal<D>>>,
    index: Mutex<LogIndex>,
    state_file: Mutex<StateFile<D>>,
    checksums: Mutex<Checksums>,
    syncer: JournalSync<D>,
    reader: JournalRead<D>,
    directory: String,
    segment_bytes: u64,
    record_bytes: usize,
    limit: u64,
    may_grow: AtomicBool,
    /// Copies that are read without waiting for a write to the journal.
    unclaimed_bytes: AtomicU64,
    is_oversized: AtomicBool,
    is_shrink_requested: AtomicBool,
    /// Entries below this index are written and committed. It is saved with the next record.
    committed_end: AtomicU64,
}

impl<D: Disk> RaftLog<D> {
    /// Reads the log and changes nothing.
    pub(super) fn open(disk: &D, options: JournalOptions) -> Result<Self, StoreError> {
        let journal = Journal::open_replica(disk.clone(), options)?;
        let state_file = StateFile::open(disk)?;
        let (state, directory) = (state_file.state(), disk.path(""));
        let (index, committed_end) = replay(&journal, state, &directory)?;
        let records = journal.recovered().guard.checkpoint..=journal.last();
        if index.has_gap()
            || committed_end > index.next_index()
            || !records.contains(&state.obsolete_records)
        {
            return Err(StoreError::corrupt(
                state_file.path(),
                None,
                "it does not match the journal: log entries are missing",
            ));
        }
        Ok(Self {
            index: Mutex::new(index),
            state_file: Mutex::new(state_file),
            checksums: Mutex::default(),
            syncer: journal.syncer(),
            reader: journal.reader(),
            directory,
            segment_bytes: journal.payload_bytes_max() + HEADER_BYTES as u64,
            record_bytes: usize::try_from(journal.part_bytes_max()).unwrap_or(usize::MAX),
            limit: journal.usage().limit,
            may_grow: AtomicBool::new(true),
            unclaimed_bytes: AtomicU64::new(journal.unclaimed_bytes()),
            is_oversized: AtomicBool::new(journal.is_oversized()),
            is_shrink_requested: AtomicBool::new(false),
            committed_end: AtomicU64::new(committed_end),
            journal: Mutex::new(Some(journal)),
        })
    }

    pub(super) fn index(&self) -> MutexGuard<'_, LogIndex> {
        self.index.lock()
    }

    pub(super) fn checksums(&self) -> MutexGuard<'_, Checksums> {
        self.checksums.lock()
    }

    /// Checks the log against the voter's record. It must precede the start of the journal.
    pub(super) fn open_voter(&self, disk: &D, host: Arc<dyn Host>) -> Result<Voter<D>, StoreError> {
        let vote = self.state_file().state().vote;
        let found = Found::new(
            vote.map_or(0, |vote| vote.leader_id.term),
            self.index().last().map(log_point),
            self.with_journal(|journal| Ok(journal.recovered().cut.is_some()))?,
        );
        Voter::open(disk, host, found, |entry| {
            self.index().has(ferrymq_raft::log_id(entry))
        })
    }

    /// Waits while another thread syncs the file.
    pub(super) fn state_file(&self) -> MutexGuard<'_, StateFile<D>> {
        self.state_file.lock()
    }

    pub(super) fn with_journal<T>(
        &self,
        work: impl FnOnce(&mut Journal<D>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let mut journal = self.journal.lock();
        let journal = journal.as_mut().ok_or_else(closed)?;
        let result = work(journal);
        self.unclaimed_bytes
            .store(journal.unclaimed_bytes(), Ordering::Relaxed);
        self.is_oversized
            .store(journal.is_oversized(), Ordering::Relaxed);
        result
    }

    pub(super) fn syncer(&self) -> &JournalSync<D> {
        &self.syncer
    }

    pub(super) fn reader(&self) -> &JournalRead<D> {
        &self.reader
    }

    pub(super) fn segment_bytes(&self) -> u64 {
        self.segment_bytes
    }

    pub(super) fn segments_max(&self) -> u64 {
        self.limit / self.segment_bytes
    }

    /// Entries that are kept only for lagging replicas do not count: they give way to new ones.
    pub(super) fn usage(&self) -> LogUsage {
        LogUsage {
            used: self.index().pinned_bytes(self.segment_bytes),
            limit: self.limit,
        }
    }

    pub(super) fn allow_growth(&self, allowed: bool) {
        self.may_grow.store(allowed, Ordering::Relaxed);
    }

    pub(super) fn unclaimed_bytes(&self) -> u64 {
        self.unclaimed_bytes.load(Ordering::Relaxed)
    }

    pub(super) fn is_oversized(&self) -> bool {
        self.is_oversized.load(Ordering::Relaxed)
    }

    /// Asks the thread that writes to shrink the journal.
    pub(super) fn request_shrink(&self) {
        self.is_shrink_requested.store(true, Ordering::Relaxed);
    }

    /// Purges all checkpointed entries and gives their disk space back, if that was requested.
    pub(super) fn shrink_if_requested(&self) -> Result<(), StoreError> {
        if !self.is_shrink_requested.swap(false, Ordering::Relaxed) {
            return Ok(());
        }
        self.index().purge_released();
        self.compact(u64::MAX)?;
        let used = self.with_journal(|journal| {
            if let Err(error) = journal.shrink() {
                // If the journal has failed, its next use reports that.
                tracing::debug!(%error, "shrink the journal");
            }
            Ok(journal.usage().used)
        })?;
        if used == 0 {
            self.index().set_end_empty();
        }
        Ok(())
    }

    pub(super) fn committed_end(&self) -> u64 {
        self.committed_end.load(Ordering::Acquire)
    }

    pub(super) fn commit(&self, end: u64) {
        self.committed_end.fetch_max(end, Ordering::AcqRel);
    }

    /// Writes entries that were pushed to the index. They are durable after the next sync.
    pub(super) fn write(
        &self,
        entries: &[Entry],
        on_full: &mut OnFull<'_>,
    ) -> Result<(), StoreError> {
        LogRecord::pack(entries, self.record_bytes)
            .into_iter()
            .try_for_each(|record| self.write_record(record, on_full))
    }

    /// Durably removes the entries from index `from` on.
    pub(super) fn truncate(&self, from: u64, on_full: &mut OnFull<'_>) -> Result<(), StoreError> {
        self.index().truncate_from(from);
        self.write_record(
            LogRecord {
                truncate_from: Some(from),
                ..LogRecord::default()
            },
            on_full,
        )?;
        self.syncer.sync().map(drop)
    }

    /// Writes a record. An empty one saves the commit index.
    pub(super) fn write_record(
        &self,
        mut record: LogRecord,
        on_full: &mut OnFull<'_>,
    ) -> Result<(), StoreError> {
        record.committed_end = self.committed_end();
        let pieces = record.encode();
        let pieces: Vec<&[u8]> = pieces.iter().map(|piece| &piece[..]).collect();
        let appended = loop {
            let appended = self.with_journal(|journal| {
                journal.allow_growth(self.may_grow.load(Ordering::Relaxed));
                journal.append(1, &pieces)
            });
            match appended {
                Err(error) if error.is_no_space() => {
                    let segments = self.index().segments_from(0);
                    if !self.compact(segments.saturating_sub(1))? {
                        on_full(error)?;
                    }
                }
                appended => break appended?,
            }
        };
        self.index().set_end(appended.place);
        for (fragment, place) in record.placed(appended.place) {
            let extent = extent(appended.last, fragment, place);
            self.index()
                .add_extent(fragment.log_id.index, extent, fragment.is_last);
        }
        Ok(())
    }

    /// Purges checkpointed entries that are more than `segments` segments old, and recycles the records of all purged entries.
    /// Returns whether there were any such records.
    pub(super) fn compact(&self, segments: u64) -> Result<bool, StoreError> {
        let last = self.with_journal(|journal| Ok(journal.last()))?;
        let (purged, obsolete) = {
            let mut index = self.index();
            index.retain_segments(segments);
            (
                index.purged(),
                index
                    .first_record()
                    .map_or(last, |first| Position::new(first.get() - 1)),
            )
        };
        let before = self.state_file().state().clone();
        if purged <= before.purged && obsolete <= before.obsolete_records {
            return Ok(false);
        }
        self.syncer.sync()?;
        self.state_file().update(|state| {
            state.purged = state.purged.max(purged);
            state.obsolete_records = obsolete;
        })?;
        crash_point("replica.after_purge");
        self.recycle()?;
        Ok(true)
    }

    /// Gives the obsolete records back to the journal.
    pub(super) fn recycle(&self) -> Result<(), StoreError> {
        let obsolete = self.state_file().state().obsolete_records;
        self.syncer.checkpoint(obsolete, &RowCounts::default())?;
        self.with_journal(|journal| journal.recycle(obsolete))
    }

    /// Reads entries. The result is a suffix of them if some were purged meanwhile.
    pub(super) fn read(&self, sources: Vec<Source>) -> Result<Vec<Entry>, StoreError> {
        let mut entries = Vec::with_capacity(sources.len());
        for source in sources {
            match source {
                Source::Memory(entry) => entries.push(entry),
                Source::Journal(extents) => match self.read_extents(&extents)? {
                    Some(entry) => entries.push(entry),
                    None => entries.clear(),
                },
            }
        }
        Ok(entries)
    }

    fn read_extents(&self, extents: &[Extent]) -> Result<Option<Entry>, StoreError> {
        let mut fragments = Vec::with_capacity(extents.len());
        for Extent {
            place, checksum, ..
        } in extents
        {
            let Some(bytes) = self.reader.read(place)? else {
                return Ok(None);
            };
            if xxh3_64(&bytes) != *checksum {
                return Err(damaged(
                    &self.directory,
                    place,
                    "a log entry fails its checksum",
                ));
            }
            fragments.push(bytes);
        }
        let bytes = match &fragments[..] {
            [whole] => whole.clone(),
            several => several.concat().into(),
        };
        decode_entry(bytes)
            .map(Some)
            .map_err(|source| StoreError::Format {
                what: format!("a log entry in {}", self.directory),
                source,
            })
    }

    /// Unlocks the directory. Handles that remain can no longer write.
    pub(super) fn close(&self) {
        self.state_file().close();
        *self.journal.lock() = None;
    }
}

fn extent(record: Position, fragment: &Fragment, place: Place) -> Extent {
    Extent {
        record,
        place,
        checksum: xxh3_64(&fragment.bytes),
    }
}

fn damaged(directory: &str, place: &Place, what: &str) -> StoreError {
    StoreError::corrupt(
        format!("segment {} of {directory}", place.segment),
        Some(place.offset),
        what,
    )
}

/// Rebuilds the index, and finds the end of the entries that are known to be committed.
fn replay<D: Disk>(
    journal: &Journal<D>,
    state: &DurableState,
    directory: &str,
) -> Result<(LogIndex, u64), StoreError> {
    let checkpoint_end = state.checkpoint.applied.next_index();
    let (mut index, mut committed_end) =
        (LogIndex::default(), state.committed_end.max(checkpoint_end));
    // The first fragments of an entry may have been purged, and its last ones lost in a crash.
    let mut partial: Option<Vec<Extent>> = None;
    journal.replay(state.obsolete_records, &mut |stored| {
        let record = LogRecord::decode(stored.payload).ok_or_else(|| {
            damaged(
                directory,
                &stored.place,
                "a record is not a Raft log record",
            )
        })?;
        committed_end = committed_end.max(record.committed_end);
        index.set_end(stored.place);
        if let Some(from) = record.truncate_from {
            index.truncate_from(from);
        }
        for (fragment, place) in record.placed(stored.place) {
            if fragment.is_first {
                partial = Some(Vec::with_capacity(1));
            }
            if let Some(extents) = &mut partial {
                extents.push(extent(stored.last, fragment, place));
            }
            if let Some(extents) = partial.take_if(|_| fragment.is_last) {
                index.push_written(fragment.log_id, extents);
            }
        }
        Ok(())
    })?;
    index.purge(state.purged);
    index.release(checkpoint_end);
    Ok((index, committed_end))
}
