//! Backups in the form of the `Admin` service.

use std::path::PathBuf;

use ferrymq_cluster::backup::{BackupError, BackupStore, Freshness, ListedBackup, list_backups};
use ferrymq_proto::admin_v1 as pb;

pub(super) fn list(directory: PathBuf) -> Result<pb::ListBackupsResponse, BackupError> {
    if !directory.is_absolute() || !directory.is_dir() {
        return Err(BackupError::Target {
            path: directory,
            what: "give the absolute path of an existing directory on the node's machine",
        });
    }
    let backups = list_backups(&directory)?.into_iter().map(summary).collect();
    Ok(pb::ListBackupsResponse { backups })
}

fn summary(backup: ListedBackup) -> pb::BackupSummary {
    let directory = backup.directory.display().to_string();
    match (backup.manifest, Freshness::read(&backup.directory)) {
        (Ok(manifest), Ok(copies)) => pb::BackupSummary {
            directory,
            problem: String::new(),
            begun_ms: manifest.begun_ms,
            bytes: manifest.bytes(),
            stores: manifest.stores.iter().map(store).collect(),
            copies: copies.into_iter().map(freshness).collect(),
            node: manifest.node,
        },
        (Err(error), _) | (_, Err(error)) => pb::BackupSummary {
            directory,
            problem: error.to_string(),
            ..Default::default()
        },
    }
}

pub(super) fn store(store: &BackupStore) -> pb::BackupStore {
    pb::BackupStore {
        queue_manager: store.qmgr.clone(),
        position: store.position,
    }
}

pub(super) fn freshness(copy: Freshness) -> pb::BackupFreshness {
    pb::BackupFreshness {
        queue_manager: copy.qmgr.unwrap_or_default(),
        problem: copy.problem.unwrap_or_default(),
    }
}
