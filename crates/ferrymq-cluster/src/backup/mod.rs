//! Backups of a node: its queue managers and its definitions, made while it runs, verified and restored while it does not.
//!
//! A backup is a directory in the shape of a data directory, with a manifest that names every file and its checksum. Each queue
//! manager is in it as of one position of its own; what a node does with it is what it does after a crash at that position.
//! A cluster backup is one such directory for each node, with positions that `coordinator` has made to fit together.

mod coordinator;
mod create;
mod cut;
mod draft;
mod freshness;
mod last;
mod list;
mod manifest;
mod participant;
mod prepared;
mod restore;

use std::path::{Path, PathBuf};

use ferrymq_runtime::small_file;
use ferrymq_runtime::store_check::CheckError;
use ferrymq_store::StoreError;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use coordinator::back_up_cluster;
pub use create::create;
pub use cut::Cut;
pub use freshness::Freshness;
pub use last::LastBackups;
pub use list::{ListedBackup, list_backups, parts_in};
pub use manifest::{BackupFile, BackupStore, Manifest};
pub use participant::{BackupResults, join};
pub use restore::{BackupReport, restore_backup, verify_backup};

/// Bytes a second that a backup copies at most: it shares the disk with the journal.
const BYTES_PER_SECOND: f64 = 256.0 * 1024.0 * 1024.0;

/// Takes the time that so many bytes are to take.
fn pace(bytes: usize) {
    #[allow(clippy::cast_precision_loss, reason = "a pace, not a sum")]
    let seconds = bytes as f64 / BYTES_PER_SECOND;
    std::thread::sleep(std::time::Duration::from_secs_f64(seconds));
}

/// `None` if the file does not exist.
fn read_json<T: DeserializeOwned>(path: PathBuf) -> Result<Option<T>, BackupError> {
    let read = small_file::read(&path)?.map(|text| serde_json::from_str(&text));
    read.transpose().map_err(|error| {
        let what = error.to_string();
        BackupError::Manifest { path, what }
    })
}

/// Writes durably, whole or not at all.
fn write_json(path: &Path, value: &impl Serialize) -> Result<(), StoreError> {
    small_file::write_with(path, |file| {
        serde_json::to_writer_pretty(&mut *file, value)?;
        file.write_all(b"\n")
    })
}

/// Runs work on files off the async runtime.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, BackupError> + Send + 'static,
) -> Result<T, BackupError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|error| {
        let cause = format!("the backup thread failed: {error}");
        Err(StoreError::Failed { cause }.into())
    })
}

/// Why there is no backup, or nothing was restored.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The directory for the backup cannot be used.
    #[error("{}: {what}", path.display())]
    Target {
        /// The directory.
        path: PathBuf,
        /// What is wrong with it.
        what: &'static str,
    },
    /// There is no backup, or one that did not end.
    #[error("{} holds no backup: it has no manifest.json, which is written last", .0.display())]
    NoBackup(PathBuf),
    /// The manifest cannot be read.
    #[error("{}: {what}", path.display())]
    Manifest {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        what: String,
    },
    /// The backup is not what it was.
    #[error("the backup is damaged: {}", .0.join("; "))]
    Damaged(Vec<String>),
    /// The node is one of several, and restoring its definitions needs to be wanted.
    #[error(
        "the backup is of a node in a cluster of {members}, and restoring its older \
         definitions could undo committed changes. Use --definitions only if every node of \
         the cluster is restored from a backup"
    )]
    OneOfSeveral {
        /// Members of the cluster.
        members: usize,
    },
    /// The disk, or the store.
    #[error("{}", ferrymq_runtime::text::with_causes(.0))]
    Store(#[from] StoreError),
    /// The stores in it cannot be examined.
    #[error(transparent)]
    Check(#[from] CheckError),
}
