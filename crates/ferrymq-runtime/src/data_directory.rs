//! Checks of a data directory as a whole: missing or partial state is not taken for a new node.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use ferrymq_store::{Finding, StoreError};
use nix::unistd::{AccessFlags, access};

use crate::config::NodeConfig;
use crate::error::RunError;
use crate::known_stores::KnownStores;
use crate::small_file;
use crate::store_files::{has_files, has_store};

/// Exists while a backup is being restored.
pub const RESTORING: &str = "restore-in-progress";

/// Allows one start without definitions under `storage.require_existing`. It is lost with the directory.
pub const NEW_NODE: &str = "new-node";

/// Exists in the metadata directory of a node that was removed from its cluster.
pub const REMOVED: &str = "removed";

/// In the metadata directory of the node that has forced a switch of sites, until the queue managers have followed.
pub const SITE_RECOVERY: &str = "site-recovery";

/// Why a node must not start with this data directory.
pub(crate) fn incomplete(data_dir: &Path) -> Option<Finding> {
    let mut stores = std::fs::read_dir(data_dir.join("qmgrs"))
        .into_iter()
        .flatten()
        .flatten();
    let (file, what) = if data_dir.join(RESTORING).exists() {
        (
            RESTORING,
            "a restore was interrupted: remove this file and the directories that it lists, and restore again",
        )
    } else if !has_files(&data_dir.join("metadata")) && stores.any(|s| has_store(&s.path())) {
        (
            "metadata",
            "the definitions are missing, but message stores exist: join the cluster with `ferrymq cluster join`, restore the directory, or see \"Lost definitions\" in docs/reference/backup.md",
        )
    } else {
        return None;
    };
    Some(Finding {
        file: data_dir.join(file).display().to_string(),
        offset: None,
        what: what.to_owned(),
        refuses_open: true,
    })
}

/// Refuses a start with missing or partial state, before anything is created.
pub fn check(config: &NodeConfig) -> Result<(), RunError> {
    if let Some(Finding { file, what, .. }) = incomplete(&config.node.data_dir) {
        return Err(RunError::Metadata(format!("{file}: {what}")));
    }
    let data_dir = &config.node.data_dir;
    if !config.storage.require_existing
        || has_files(&metadata_directory(config))
        || data_dir.join(NEW_NODE).exists()
    {
        return Ok(());
    }
    Err(RunError::Metadata(format!(
        "{} holds no data, and storage.require_existing is set. Mount its volume. \
         If the disk is lost, restore a backup, or join again with `ferrymq cluster token --replace {}` (\"A disk is lost\" in docs/operate/recover.md). \
         If this is a new installation, run `ferrymq store create` with this configuration",
        data_dir.display(),
        config.node.name
    )))
}

/// Creates the data directory of a new node, and allows its first start.
///
/// # Errors
/// [`RunError::Config`] if it holds a node's data, or what the disk says.
pub fn create_data_directory(data_dir: &Path) -> Result<(), RunError> {
    if has_files(&data_dir.join("metadata")) || has_files(&data_dir.join("qmgrs")) {
        return Err(RunError::Config(format!(
            "{} already holds data; start the node with `ferrymq serve`",
            data_dir.display()
        )));
    }
    create_if_missing(data_dir)?;
    let text = "The node may create its data here. Its first start removes this file.\n";
    small_file::write(&data_dir.join(NEW_NODE), text).map_err(|error| RunError::metadata(&error))
}

pub fn create_if_missing(data_dir: &Path) -> Result<(), RunError> {
    if data_dir.is_dir() {
        return Ok(());
    }
    ferrymq_journal::create_directory(data_dir).map_err(|source| RunError::DataDirectory {
        path: data_dir.to_owned(),
        source,
    })
}

/// Call this once the definitions exist.
pub fn end_first_start(data_dir: &Path) -> Result<(), StoreError> {
    let marker = data_dir.join(NEW_NODE);
    if marker.exists() {
        small_file::remove(&marker)?;
    }
    Ok(())
}

/// For `serve --check`, which may run as another user than the node. Returns a warning for each store that is missing.
pub fn check_without_writing(config: &NodeConfig) -> Result<Vec<String>, RunError> {
    let data_dir = &config.node.data_dir;
    check_writable(data_dir).map_err(|source| RunError::DataDirectory {
        path: data_dir.clone(),
        source,
    })?;
    check(config)?;
    let known = KnownStores::read(data_dir).map_err(|error| RunError::metadata(&error))?;
    let missing = known.all_missing(&data_dir.join("qmgrs")).into_iter();
    Ok(missing
        .map(|(_, Finding { file, what, .. })| format!("{file}: {what}"))
        .collect())
}

/// Whether this user can write to a directory, or create it.
fn check_writable(directory: &Path) -> io::Result<()> {
    for path in std::path::absolute(directory)?.ancestors() {
        match path.metadata() {
            Ok(found) if found.is_dir() => {
                return Ok(access(path, AccessFlags::W_OK | AccessFlags::X_OK)?);
            }
            Ok(_) => return Err(io::ErrorKind::NotADirectory.into()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Whether a running node holds the lock of this data directory's metadata log.
pub fn is_in_use(config: &NodeConfig) -> bool {
    File::open(metadata_directory(config).join("log/LOCK"))
        .is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// Where a node keeps its definitions.
pub fn metadata_directory(config: &NodeConfig) -> PathBuf {
    config.node.data_dir.join("metadata")
}
