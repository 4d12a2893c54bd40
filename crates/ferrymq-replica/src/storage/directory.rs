//! Changes to a store's directory that must be atomic: creation, conversion of a single copy, and replacement of the rows.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use ferrymq_journal::{Disk, Journal, JournalOptions, OsDisk, RESERVE_FILE};
use ferrymq_store::{
    QueueManagerStore, RecordLog as _, Recovered, RowStore, StoreError, crash_point,
};

use super::ReplicaOptions;
use super::state_file::{self, Checkpoint, DurableState, StateFile};
use crate::platform::random_id;

pub(super) const JOURNAL: &str = "journal";
pub(super) const ROWS: &str = "rows";

/// What a queue manager's directory holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreKind {
    /// No store.
    Empty,
    /// A single-copy store.
    Single,
    /// A replica's store.
    Replica,
}

/// Finds out what a queue manager's directory holds, without locking or changing it.
///
/// # Errors
/// [`StoreError::Corrupt`] for the remains of a store; [`StoreError::NewerFormat`]; I/O errors.
pub fn inspect(directory: &Path) -> Result<StoreKind, StoreError> {
    let journal = directory.join(JOURNAL);
    if !has_data(&journal)? && !has_data(&directory.join(ROWS))? {
        return Ok(StoreKind::Empty);
    }
    match ferrymq_journal::is_replica(&OsDisk::existing(&journal)) {
        Ok(true) => Ok(StoreKind::Replica),
        Ok(false) => Ok(StoreKind::Single),
        // A single copy whose creation was interrupted, or which is damaged: opening it tells which.
        Err(StoreError::Corrupt { .. })
            if has_data(&journal)? && !journal.join(state_file::NAME).exists() =>
        {
            Ok(StoreKind::Single)
        }
        Err(error) => Err(error),
    }
}

fn has_data(directory: &Path) -> Result<bool, StoreError> {
    match OsDisk::existing(directory).list() {
        Ok(names) => Ok(names
            .iter()
            .any(|name| !["LOCK", RESERVE_FILE, "lost+found"].contains(&name.as_str()))),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(e) => Err(StoreError::io("list", directory.display(), e)),
    }
}

/// Creates an empty replica. Its journal is prepared under another name, so a crash never leaves an empty single copy.
pub(super) fn create(directory: &Path, options: JournalOptions) -> Result<(), StoreError> {
    let (new, journal) = (directory.join("journal.new"), directory.join(JOURNAL));
    remove(&new)?;
    mark_as_replica(
        &OsDisk::existing(&new),
        &Journal::open_directory(&new, options)?,
        Checkpoint::default(),
    )?;
    remove(&journal)?;
    rename(&new, &journal)
}

/// Converts a single copy in place: moves all write sets to the row store, then starts an empty Raft log in the same journal.
pub(super) fn convert<D: Disk, R: RowStore>(
    disk: &D,
    open_rows: impl FnOnce(&Recovered) -> Result<R, StoreError>,
    options: &ReplicaOptions,
) -> Result<(), StoreError> {
    let journal = Journal::open(disk.clone(), options.journal)?;
    let (mut store, opened) =
        QueueManagerStore::open(journal, open_rows, options.store, &mut |_| Ok(()))?;
    if let Some(job) = store.begin_checkpoint()? {
        store.finish_checkpoint(job.run(&mut |_| {}))?;
    }
    let mut checkpoint = Checkpoint {
        counts: store.rows().state()?.counts,
        ..Checkpoint::default()
    };
    checkpoint.applied.state.epoch = opened.epoch;
    checkpoint.applied.state.position = opened.position;
    mark_as_replica(disk, store.log(), checkpoint)
}

/// Gives the store a new replica id. The change of the journal's format is the commit point.
fn mark_as_replica<D: Disk>(
    disk: &D,
    journal: &Journal<D>,
    checkpoint: Checkpoint,
) -> Result<(), StoreError> {
    let random = random_id().map_err(|e| {
        StoreError::io(
            "generate a replica id for",
            disk.path(""),
            io::Error::other(e.to_string()),
        )
    })?;
    let state = DurableState {
        replica_id: random.max(1),
        checkpoint,
        obsolete_records: journal.last(),
        ..DurableState::default()
    };
    StateFile::create(disk, &state)?;
    crash_point("replica.before_mark");
    journal.mark_as_replica()?;
    crash_point("replica.after_mark");
    Ok(())
}

fn staged(directory: &Path, install: u64) -> PathBuf {
    directory.join(format!("rows.install-{install}"))
}

/// Where the rows are after so many committed installs.
pub(super) fn current_rows(directory: &Path, installs: u64) -> PathBuf {
    Some(staged(directory, installs))
        .filter(|staged| staged.exists())
        .unwrap_or_else(|| directory.join(ROWS))
}

pub(super) fn stage_install(
    directory: &Path,
    snapshot: &Path,
    install: u64,
) -> Result<(), StoreError> {
    rename(snapshot, &staged(directory, install))
}

/// Completes the last committed install, and discards one that was only staged.
pub(super) fn finish_install(directory: &Path, installs: u64) -> Result<(), StoreError> {
    let (current, rows) = (current_rows(directory, installs), directory.join(ROWS));
    if current != rows {
        remove(&rows)?;
        crash_point("replica.install_rows_removed");
        rename(&current, &rows)?;
    }
    remove(&staged(directory, installs + 1))
}

/// Removes a directory if it exists.
pub(super) fn remove(directory: &Path) -> Result<(), StoreError> {
    match fs::remove_dir_all(directory) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => {
            Err(StoreError::io("remove", directory.display(), e))
        }
        _ => Ok(()),
    }
}

fn rename(from: &Path, to: &Path) -> Result<(), StoreError> {
    let renamed = fs::rename(from, to).and_then(|()| File::open(to.join(".."))?.sync_all());
    renamed.map_err(|e| StoreError::io("rename", from.display(), e))
}
