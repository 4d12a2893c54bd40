//! Checks of a data directory as a whole: missing or partial state is not taken for a new node.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use ferrymq_store::{Finding, StoreError};
use nix::unistd::{AccessFlags, access};

use crate::config::NodeConfig;
use crate::error::RunError;
use crate::known_stores::KnownStores;
use crate::store_files::{has_files, has_store};

/// Exists while a backup is being restored.
pub(crate) const RESTORING: &str = "restore-in-progress";

/// Exists in the metadata directory of a node that was removed from its cluster.
pub(crate) const REMOVED: &str = "removed";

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
            "the definitions are missing, but message stores exist: join the cluster with `ferrymq cluster join`, restore the directory, or see \"Lost definitions\" in docs/backup.md",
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
pub(crate) fn check(config: &NodeConfig) -> Result<(), RunError> {
    if let Some(Finding { file, what, .. }) = incomplete(&config.node.data_dir) {
        return Err(RunError::Metadata(format!("{file}: {what}")));
    }
    let metadata = metadata_directory(config);
    if has_files(&metadata) {
        return Ok(());
    }
    check_may_create(config, &metadata).map_err(|error| RunError::metadata(&error))
}

/// For `serve --check`, which may run as another user than the node. Returns a warning for each store that is missing.
pub(crate) fn check_without_writing(config: &NodeConfig) -> Result<Vec<String>, RunError> {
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
pub(crate) fn is_in_use(config: &NodeConfig) -> bool {
    File::open(metadata_directory(config).join("log/LOCK"))
        .is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// Refuses to create a store in `directory` under `storage.require_existing`.
pub(crate) fn check_may_create(config: &NodeConfig, directory: &Path) -> Result<(), StoreError> {
    if !config.storage.require_existing {
        return Ok(());
    }
    let why = "it holds no data, and storage.require_existing is set: mount the volume, or unset the key to start empty";
    Err(StoreError::io(
        "open",
        directory.display(),
        io::Error::new(io::ErrorKind::NotFound, why),
    ))
}

/// Where a node keeps its definitions.
pub(crate) fn metadata_directory(config: &NodeConfig) -> PathBuf {
    config.node.data_dir.join("metadata")
}
