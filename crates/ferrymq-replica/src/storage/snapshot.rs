//! Snapshots: hard links to the files of the row store at a complete checkpoint, and a file that describes the checkpoint.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ferrymq_journal::{JournalOptions, OsDisk, create_at_checkpoint, create_directory};
use ferrymq_store::{RowState, RowStore as _, StoreError};
use ferrymq_store_rocksdb::RocksOptions;
use parking_lot::Mutex;

use super::directory::{JOURNAL, ROWS, remove};
use super::state_file::Checkpoint;
use crate::platform::{Instant, RocksRows};
use crate::types::SnapshotMeta;

const DESCRIPTION: &str = "SNAPSHOT";

/// Time for a replica to catch up from the log after it has installed a snapshot.
const CATCH_UP: Duration = Duration::from_secs(10);

/// The `snapshots` directory of a replica. Its content does not outlive a restart.
#[derive(Debug)]
pub(super) struct Snapshots {
    directory: PathBuf,
    next_number: AtomicU64,
    /// When the last snapshot was dropped. Each live snapshot holds a reference.
    last_use: Arc<Mutex<Option<Instant>>>,
}

impl Snapshots {
    pub(super) fn open(store: &Path) -> Result<Self, StoreError> {
        let directory = store.join("snapshots");
        remove(&directory)?;
        fs::create_dir(&directory).map_err(|e| StoreError::io("create", directory.display(), e))?;
        Ok(Self {
            directory,
            next_number: AtomicU64::new(1),
            last_use: Arc::default(),
        })
    }

    pub(super) fn incoming(&self) -> PathBuf {
        self.directory.join("incoming")
    }

    /// Whether a replica may soon need the entries that follow a snapshot.
    pub(super) fn is_catching_up(&self) -> bool {
        Arc::strong_count(&self.last_use) > 1
            || self
                .last_use
                .lock()
                .is_some_and(|at| at.elapsed() < CATCH_UP)
    }

    fn allocate(&self, checkpoint: Checkpoint) -> SnapshotFiles {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        // A snapshot may outlive its store, and must not remove a directory of the store's successor.
        let name = format!(
            "{}-{number}",
            std::time::UNIX_EPOCH
                .elapsed()
                .unwrap_or_default()
                .as_nanos()
        );
        SnapshotFiles {
            directory: self.directory.join(name),
            checkpoint,
            last_use: self.last_use.clone(),
        }
    }

    /// Makes a snapshot of rows that hold exactly `checkpoint`.
    pub(super) fn export(
        &self,
        rows: &RocksRows,
        checkpoint: Checkpoint,
    ) -> Result<SnapshotFiles, StoreError> {
        let files = self.allocate(checkpoint);
        rows.copy(&files.directory)?;
        let path = files.directory.join(DESCRIPTION);
        fs::write(&path, files.checkpoint.encode())
            .map_err(|e| StoreError::io("write", path.display(), e))?;
        Ok(files)
    }

    /// Makes a durable snapshot of the files in [`Self::incoming`], and verifies every row of it.
    pub(super) fn import(&self, options: RocksOptions) -> Result<SnapshotFiles, StoreError> {
        let path = self.incoming().join(DESCRIPTION);
        let damaged = |what| StoreError::corrupt(path.display(), None, what);
        let bytes = fs::read(&path).map_err(|e| StoreError::io("read", path.display(), e))?;
        let files = self
            .allocate(Checkpoint::decode(&bytes).ok_or_else(|| damaged("it cannot be decoded"))?);
        copy_rows(&self.incoming(), &files.directory, &mut |_| {})?;
        if let Some(finding) = RocksRows::check(&files.directory, None, options)?.pop() {
            return Err(StoreError::corrupt(
                finding.file,
                finding.offset,
                finding.what,
            ));
        }
        let found = RocksRows::for_reading(&files.directory, options)?
            .map(|rows| rows.state())
            .transpose()?;
        let expected = files.row_state();
        if !found.is_some_and(|found| {
            found.position == expected.position && found.counts == expected.counts
        }) {
            return Err(damaged("it does not match the rows of the snapshot"));
        }
        Ok(files)
    }
}

/// A flat directory that holds a snapshot. It is removed on drop.
#[derive(Debug)]
pub(crate) struct SnapshotFiles {
    directory: PathBuf,
    checkpoint: Checkpoint,
    last_use: Arc<Mutex<Option<Instant>>>,
}

impl SnapshotFiles {
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(crate) fn meta(&self) -> &SnapshotMeta {
        &self.checkpoint.applied.meta
    }

    pub(super) fn checkpoint(&self) -> &Checkpoint {
        &self.checkpoint
    }

    fn row_state(&self) -> RowState {
        let Checkpoint { applied, counts } = &self.checkpoint;
        RowState {
            position: applied.state.position,
            counts: counts.clone(),
            counts_now: counts.clone(),
        }
    }

    /// Writes a single-copy store with the content of the snapshot.
    pub(super) fn write_store(
        &self,
        to: &Path,
        options: JournalOptions,
        pace: &mut dyn FnMut(usize),
    ) -> Result<(), StoreError> {
        copy_rows(&self.directory, &to.join(ROWS), pace)?;
        let journal = to.join(JOURNAL);
        let disk =
            OsDisk::create(&journal).map_err(|e| StoreError::io("create", journal.display(), e))?;
        create_at_checkpoint(
            &disk,
            options,
            &self.row_state(),
            self.checkpoint.applied.state.epoch,
        )
    }
}

impl Drop for SnapshotFiles {
    fn drop(&mut self) {
        *self.last_use.lock() = Some(Instant::now());
        if let Err(error) = remove(&self.directory) {
            tracing::debug!(%error, "remove a snapshot");
        }
    }
}

/// Copies a row store durably. Table files never change, so they are linked where the file system allows it.
fn copy_rows(from: &Path, to: &Path, pace: &mut dyn FnMut(usize)) -> Result<(), StoreError> {
    let mut copy = || -> io::Result<()> {
        create_directory(to)?;
        for entry in fs::read_dir(from)? {
            let name = entry?.file_name();
            if name == DESCRIPTION {
                continue;
            }
            let (source, target) = (from.join(&name), to.join(&name));
            let is_table = source
                .extension()
                .is_some_and(|extension| extension == "sst");
            if !is_table || fs::hard_link(&source, &target).is_err() {
                let bytes = io::copy(&mut File::open(&source)?, &mut File::create_new(&target)?)?;
                pace(usize::try_from(bytes).unwrap_or(usize::MAX));
            }
            File::open(&target)?.sync_all()?;
        }
        File::open(to)?.sync_all()
    };
    copy().map_err(|e| StoreError::io("copy a snapshot to", to.display(), e))
}
