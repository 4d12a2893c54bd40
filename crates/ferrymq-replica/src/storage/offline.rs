//! Read-only access to the store of a stopped replica.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ferrymq_journal::{JournalOptions, OsDisk};
use ferrymq_store::{RecordLog, StoreError};

use super::applied_log::AppliedLog;
use super::directory::{JOURNAL, current_rows};
use super::raft_log::RaftLog;

/// A stopped replica, locked for an examination.
#[derive(Debug)]
pub struct StoredReplica {
    log: AppliedLog<OsDisk>,
    rows: PathBuf,
}

impl StoredReplica {
    /// Reads a replica's log and changes nothing. Entries count even if their commit is unknown here, as in a forced recovery.
    ///
    /// # Errors
    /// [`StoreError::InUse`]; [`StoreError::Corrupt`]; I/O errors.
    pub fn open(directory: &Path) -> Result<Self, StoreError> {
        let log = RaftLog::open(
            &OsDisk::existing(&directory.join(JOURNAL)),
            JournalOptions::DEFAULTS,
        )?;
        log.commit(log.index().next_index());
        let rows = current_rows(directory, log.state_file().state().installs);
        Ok(Self {
            log: AppliedLog::open(Arc::new(log))?,
            rows,
        })
    }

    /// The write sets since the checkpoint.
    #[must_use]
    pub fn log(&self) -> &impl RecordLog {
        &self.log
    }

    /// The directory of the row store.
    #[must_use]
    pub fn rows(&self) -> &Path {
        &self.rows
    }
}
