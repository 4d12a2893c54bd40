//! The journal of the definitions, which reopens itself after a failed sync.
//!
//! A journal never repeats a failed sync, because Linux may have dropped the data (invariant S2). This log keeps a copy of each
//! record until it is durable. After a failure, the next call recovers the journal from the device and appends the records that
//! are missing there. Raft therefore sees a slow write instead of a fatal error.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use ferrymq_journal::{Journal, JournalOptions, JournalSync, OsDisk};
use ferrymq_store::{
    Appended, LogRead, LogSync, LogUsage, Place, Record, RecordLog, Recovered, RowCounts,
    StoreError,
};
use ferrymq_types::{Epoch, Position};
use parking_lot::Mutex;

/// The owner of the journal, which is closed when this is dropped.
#[derive(Debug)]
pub struct DefinitionsLog {
    handle: LogHandle,
    recovered: Recovered,
    payload_bytes_max: u64,
}

/// Syncs and reads whichever journal is open.
#[derive(Debug, Clone)]
pub struct LogHandle(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    directory: PathBuf,
    options: JournalOptions,
    /// `None` after a failure.
    journal: Option<Journal<OsDisk>>,
    is_closed: bool,
    durable: Position,
    unsynced: Vec<Unsynced>,
}

#[derive(Debug)]
struct Unsynced {
    last: Position,
    span: u64,
    payload: Vec<u8>,
}

impl State {
    /// Runs `operation`, on a newly recovered journal if the previous one has failed.
    fn run<T>(
        &mut self,
        operation: impl FnOnce(&mut Journal<OsDisk>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        // Only a journal that has failed refuses a copy. A backup's sync can fail it too.
        let is_sound = |journal: &Journal<OsDisk>| journal.syncer().begin_copy().is_ok();
        let journal = match self.journal.take().filter(is_sound) {
            Some(journal) => journal,
            None => self.reopen()?,
        };
        operation(self.journal.insert(journal))
    }

    fn reopen(&self) -> Result<Journal<OsDisk>, StoreError> {
        if self.is_closed {
            let cause = "the log of the definitions is closed".to_owned();
            return Err(StoreError::Failed { cause });
        }
        let mut journal = Journal::open_directory(&self.directory, self.options)?;
        let found = journal.recovered().last;
        if found < self.durable {
            let what = format!(
                "records up to position {} were synced, but the journal ends at {found}",
                self.durable
            );
            return Err(StoreError::corrupt(self.directory.display(), None, what));
        }
        journal.start()?;
        for record in self.unsynced.iter().filter(|record| record.last > found) {
            journal.append(record.span, &[&record.payload])?;
        }
        Ok(journal)
    }
}

impl DefinitionsLog {
    /// Takes over `journal`, which was opened in `directory` with `options` and is not started yet.
    pub(super) fn new(journal: Journal<OsDisk>, directory: &Path, options: JournalOptions) -> Self {
        Self {
            recovered: journal.recovered().clone(),
            payload_bytes_max: journal.payload_bytes_max(),
            handle: LogHandle(Arc::new(Mutex::new(State {
                directory: directory.to_owned(),
                options,
                durable: journal.recovered().last,
                journal: Some(journal),
                is_closed: false,
                unsynced: Vec::new(),
            }))),
        }
    }
}

impl Drop for DefinitionsLog {
    fn drop(&mut self) {
        let mut state = self.handle.0.lock();
        state.is_closed = true;
        state.journal = None;
    }
}

impl RecordLog for DefinitionsLog {
    type Sync = LogHandle;
    type Read = LogHandle;

    fn recovered(&self) -> &Recovered {
        &self.recovered
    }

    fn replay(
        &self,
        after: Position,
        visit: &mut dyn FnMut(Record) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        self.handle
            .0
            .lock()
            .run(|journal| journal.replay(after, visit))
    }

    fn start(&mut self) -> Result<Epoch, StoreError> {
        self.handle.0.lock().run(RecordLog::start)
    }

    fn append(&mut self, span: u64, parts: &[&[u8]]) -> Result<Appended, StoreError> {
        let mut state = self.handle.0.lock();
        let appended = state.run(|journal| journal.append(span, parts))?;
        state.unsynced.push(Unsynced {
            last: appended.last,
            span,
            payload: parts.concat(),
        });
        Ok(appended)
    }

    /// Refused: a record names its parts by place, and a part that is written again has another place.
    fn append_part(&mut self, _: &[&[u8]]) -> Result<Place, StoreError> {
        let cause = "the log of the definitions takes whole records only".to_owned();
        Err(StoreError::Failed { cause })
    }

    fn has_room(&self, parts: u64) -> bool {
        let state = self.handle.0.lock();
        parts == 0
            && state
                .journal
                .as_ref()
                .is_some_and(|journal| journal.has_room(0))
    }

    fn last(&self) -> Position {
        let state = self.handle.0.lock();
        state
            .unsynced
            .last()
            .map_or(state.durable, |record| record.last)
    }

    fn payload_bytes_max(&self) -> u64 {
        self.payload_bytes_max
    }

    fn part_bytes_max(&self) -> u64 {
        0
    }

    fn syncer(&self) -> LogHandle {
        self.handle.clone()
    }

    fn reader(&self) -> LogHandle {
        self.handle.clone()
    }

    fn recycle(&mut self, position: Position) -> Result<(), StoreError> {
        self.handle
            .0
            .lock()
            .run(|journal| journal.recycle(position))
    }

    fn usage(&self) -> LogUsage {
        let state = self.handle.0.lock();
        state
            .journal
            .as_ref()
            .map(RecordLog::usage)
            .unwrap_or_default()
    }

    fn release_reserve(&mut self) -> Result<(), StoreError> {
        self.handle.0.lock().run(RecordLog::release_reserve)
    }

    fn restore_reserve(&mut self) -> Result<bool, StoreError> {
        self.handle.0.lock().run(RecordLog::restore_reserve)
    }
}

impl LogHandle {
    /// As [`JournalSync::raise_revision`].
    pub fn raise_revision(&self, revision: u32) -> Result<(), StoreError> {
        self.0
            .lock()
            .run(|journal| journal.syncer().raise_revision(revision))
    }

    /// The journal that is open now, for a backup.
    pub(super) fn current(&self) -> Result<JournalSync<OsDisk>, StoreError> {
        self.0.lock().run(|journal| Ok(journal.syncer()))
    }
}

impl LogSync for LogHandle {
    fn sync(&self) -> Result<Position, StoreError> {
        let mut state = self.0.lock();
        state.durable = state.run(|journal| journal.syncer().sync())?;
        state.unsynced.clear();
        Ok(state.durable)
    }

    fn durable(&self) -> Position {
        self.0.lock().durable
    }

    fn sync_guard(&self) -> Result<(), StoreError> {
        self.current()?.sync_guard()
    }

    fn checkpoint(&self, position: Position, counts: &RowCounts) -> Result<(), StoreError> {
        self.current()?.checkpoint(position, counts)
    }
}

impl LogRead for LogHandle {
    fn read(&self, place: &Place) -> Result<Option<Bytes>, StoreError> {
        self.0.lock().run(|journal| journal.reader().read(place))
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    /// A started log with the synced record "a" and the unsynced "b" and "c", whose journal fails and loses one of them.
    fn after_losing(directory: &Path, lost: usize) -> DefinitionsLog {
        let (mut log, _) = crate::metadata_store::open(directory).unwrap();
        log.start().unwrap();
        let mut places = vec![log.append(1, &[b"a"]).unwrap().place];
        log.syncer().sync().unwrap();
        places.extend([b"b", b"c"].map(|text| log.append(1, &[text]).unwrap().place));
        log.handle.0.lock().journal = None;
        let segment = directory.join(format!("log/segment-{:08}.journal", places[lost].segment));
        let segment = std::fs::File::options().write(true).open(segment).unwrap();
        segment.write_all_at(&[0], places[lost].offset).unwrap();
        log
    }

    #[test]
    fn records_that_a_failed_sync_dropped_are_written_again() {
        for lost in [1, 2] {
            let directory = tempfile::tempdir().unwrap();
            let log = after_losing(directory.path(), lost);
            assert_eq!(log.syncer().sync().unwrap(), Position::new(3));
            drop(log);
            let (log, _) = crate::metadata_store::open(directory.path()).unwrap();
            let mut found = Vec::new();
            let mut visit = |record: Record| {
                found.push(record.payload);
                Ok(())
            };
            log.replay(Position::ZERO, &mut visit).unwrap();
            assert_eq!(found, ["a", "b", "c"]);
        }
    }

    #[test]
    fn the_loss_of_a_synced_record_is_damage() {
        let directory = tempfile::tempdir().unwrap();
        let log = after_losing(directory.path(), 0);
        let error = log.syncer().sync().unwrap_err();
        assert!(matches!(error, StoreError::Corrupt { .. }), "{error}");
    }
}
