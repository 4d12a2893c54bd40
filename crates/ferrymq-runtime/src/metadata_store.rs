//! Log and state of the definitions: a journal of their own, and RocksDB under the state machine.

mod log;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ferrymq_journal::JournalOptions;
use ferrymq_metadata::{StateBatch, StateStore, VisitRow};
use ferrymq_store::StoreError;
use ferrymq_store_rocksdb::Kv;

use crate::store_files::open_journal;

use log::{DefinitionsLog, LogHandle};

/// Size of a segment of the definitions' log, in bytes: an entry has at most 64 KiB, or about 3 MiB if it is a plan.
const SEGMENT_BYTES: u64 = 4 * 1024 * 1024;

/// Segments of the definitions' log.
const SEGMENTS: u32 = 16;

/// What is given back when the disk is full, in bytes.
const RESERVE_BYTES: u64 = 4 * 1024 * 1024;

/// The table of the state machine's rows.
const TABLE: &str = "definitions";

/// The state machine's rows.
#[derive(Debug)]
pub struct RocksState {
    rows: Kv,
    /// The reserve file of the log.
    reserve: PathBuf,
}

/// Opens both under `directory`.
pub fn open(directory: &Path) -> Result<(DefinitionsLog, RocksState), StoreError> {
    let options = JournalOptions {
        segment_bytes: SEGMENT_BYTES,
        segments_max: SEGMENTS,
        reserve_bytes: RESERVE_BYTES,
        ..JournalOptions::DEFAULTS
    };
    let log = open_journal(&directory.join("log"), &directory.join("state"), options)?;
    let state = Kv::open(&directory.join("state"), TABLE)?;
    let reserve = directory.join("log").join(ferrymq_journal::RESERVE_FILE);
    Ok((
        DefinitionsLog::new(log, &directory.join("log"), options),
        RocksState {
            rows: state,
            reserve,
        },
    ))
}

/// Examines the state machine's rows and changes nothing.
///
/// # Errors
/// What is wrong with them, or what the disk says.
pub(crate) fn check_state(directory: &Path) -> Result<(), StoreError> {
    let state = directory.join("state");
    if !state.is_dir() {
        return Ok(());
    }
    let rows = Kv::open_read_only(&state, TABLE)?;
    rows.scan(&mut |_, _| Ok(()))
}

/// What a backup of the definitions is made from.
#[derive(Debug, Clone)]
pub struct CopyDefinitions {
    pub log: LogHandle,
    pub state: Arc<RocksState>,
    pub directory: PathBuf,
}

impl CopyDefinitions {
    /// Copies log, state and the small files beside them. The state comes last: it may be ahead of the log, as after a crash,
    /// and not behind what the log has given up.
    pub fn copy(&self, to: &Path, pace: &mut dyn FnMut(usize)) -> Result<(), StoreError> {
        std::fs::create_dir_all(to).map_err(|e| StoreError::io("create", to.display(), e))?;
        let log = self.log.current()?.begin_copy()?;
        log.write(&to.join("log"), pace)?;
        self.state.rows.checkpoint(&to.join("state"))?;
        let list = |e| StoreError::io("list", self.directory.display(), e);
        for entry in std::fs::read_dir(&self.directory).map_err(list)? {
            let from = entry.map_err(list)?.path();
            let Some(name) = from.file_name().filter(|_| from.is_file()) else {
                continue;
            };
            match std::fs::copy(&from, to.join(name)) {
                Ok(_) => {}
                // One that was being received.
                Err(e) if e.kind() == std::io::ErrorKind::NotFound => {}
                Err(e) => return Err(StoreError::io("copy", from.display(), e)),
            }
        }
        Ok(())
    }
}

impl StateStore for RocksState {
    fn scan(&self, visit: &mut VisitRow<'_>) -> Result<(), StoreError> {
        self.rows.scan(visit)
    }

    fn write(&self, batch: StateBatch) -> Result<(), StoreError> {
        let write = || self.rows.write(&batch.deletes, &batch.puts);
        match write() {
            // RocksDB refuses writes until it is reopened. A batch holds absolute values, so it can be written twice (rule U18).
            Err(error) if error.is_no_space() => {
                // A failure means that the reserve is used up already.
                drop(std::fs::remove_file(&self.reserve));
                self.rows.reopen()?;
                write()
            }
            // After a failed sync too: reopening moves the write-ahead log into new, synced files.
            Err(StoreError::Rows { .. }) => {
                self.rows.reopen()?;
                write()
            }
            written => written,
        }
    }
}
