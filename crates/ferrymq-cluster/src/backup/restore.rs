//! Verifying and restoring a backup, without a node.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;

use ferrymq_runtime::data_directory::{NEW_NODE, RESTORING};
use ferrymq_runtime::small_file;
use ferrymq_runtime::store_check::{StoreReport, check_stores};
use ferrymq_store::StoreError;

use super::list::parts_in;
use super::{BackupError, Manifest, cut, draft::sync_directories, freshness, manifest};

/// What a backup holds, as far as looking at it says.
#[derive(Debug, Clone)]
pub struct BackupReport {
    /// Its manifest.
    pub manifest: Manifest,
    /// What `store check` says of each store in it.
    pub stores: Vec<StoreReport>,
}

/// Compares every file of a backup with its manifest and examines its stores as a node that is started with them would.
///
/// # Errors
/// [`BackupError::Damaged`] with everything that is wrong; [`BackupError::NoBackup`]; what the disk says.
pub fn verify_backup(backup: &Path) -> Result<BackupReport, BackupError> {
    let manifest = read_manifest(backup)?;
    let mut wrong = compare(backup, &manifest)?;
    if !wrong.is_empty() {
        return Err(BackupError::Damaged(wrong));
    }
    let stores = check_stores(backup)?;
    for report in &stores {
        let findings = report.findings.iter().filter(|f| f.refuses_open);
        wrong.extend(findings.map(|f| format!("{}: {}", f.file, f.what)));
    }
    for store in &manifest.stores {
        let directory = backup.join(&store.directory);
        let found = stores.iter().find(|r| r.directory == directory);
        match found.and_then(|report| report.position) {
            Some(position) if position == store.position => {}
            Some(position) => wrong.push(format!(
                "{} ends at position {position}, not {}",
                store.qmgr, store.position
            )),
            None => wrong.push(format!("{} is missing", store.qmgr)),
        }
    }
    if wrong.is_empty() {
        Ok(BackupReport { manifest, stores })
    } else {
        Err(BackupError::Damaged(wrong))
    }
}

fn read_manifest(backup: &Path) -> Result<Manifest, BackupError> {
    match Manifest::read(backup) {
        Err(BackupError::NoBackup(path)) if parts_in(&path).next().is_some() => {
            let what = "it holds the parts of a cluster backup; name one of those that `ferrymq backup list` shows";
            Err(BackupError::Target { path, what })
        }
        other => other,
    }
}

fn compare(backup: &Path, manifest: &Manifest) -> Result<Vec<String>, StoreError> {
    let mut wrong = Vec::new();
    let mut named: BTreeMap<&str, _> = manifest
        .files
        .iter()
        .map(|file| (file.path.as_str(), file))
        .collect();
    for path in manifest::list(backup)? {
        let Some(expected) = named.remove(path.as_str()) else {
            wrong.push(format!("{path} is not in the manifest"));
            continue;
        };
        let found = manifest::describe(backup, &path, &mut |_| Ok(()))?;
        if found.length != expected.length {
            wrong.push(format!(
                "{path} has {} bytes instead of {}",
                found.length, expected.length
            ));
        } else if found != *expected {
            wrong.push(format!("{path} does not pass its checksum"));
        }
    }
    wrong.extend(named.keys().map(|path| format!("{path} is missing")));
    Ok(wrong)
}

/// Verifies a backup and copies it into a data directory.
///
/// The backup of a node that is alone, or any with `definitions_too`, is restored whole, into a directory that is empty or does not
/// exist. Otherwise only the queue managers are restored, before or after the node joins its cluster.
///
/// # Errors
/// [`BackupError::Target`] if a directory to be restored is not empty; what [`verify_backup`] says.
pub fn restore_backup(
    backup: &Path,
    data_dir: &Path,
    definitions_too: bool,
) -> Result<BackupReport, BackupError> {
    let manifest = read_manifest(backup)?;
    let is_whole = definitions_too || manifest.members <= 1;
    let mut parts: Vec<&str> = manifest
        .stores
        .iter()
        .map(|s| s.directory.as_str())
        .collect();
    if is_whole {
        check_empty(data_dir)?;
        parts = vec!["metadata", "qmgrs"];
    }
    for part in &parts {
        check_empty(&data_dir.join(part))?;
    }
    let report = verify_backup(backup)?;
    ferrymq_journal::create_directory(data_dir)
        .map_err(|e| StoreError::io("create", data_dir.display(), e))?;
    ferrymq_runtime::data_permissions::restrict(data_dir);
    let marker = data_dir.join(RESTORING);
    small_file::write(&marker, &format!("{}\n", parts.join("\n")))?;
    let is_wanted =
        |path: &str| is_whole || parts.iter().any(|part| Path::new(path).starts_with(part));
    for expected in report.manifest.files.iter().filter(|file| {
        is_wanted(&file.path) && ![freshness::NAME, cut::NAME].contains(&file.path.as_str())
    }) {
        let to = data_dir.join(&expected.path);
        let error = |e| StoreError::io("write", to.display(), e);
        let parent = to.parent().unwrap_or(data_dir);
        std::fs::create_dir_all(parent).map_err(error)?;
        let mut file = File::create_new(&to).map_err(error)?;
        // All of a segment is written, zeros too: a node does not have to make room in it later.
        let found = manifest::describe(backup, &expected.path, &mut |piece| file.write_all(piece))?;
        file.sync_all().map_err(error)?;
        if found != *expected {
            let what = format!("{} changed while it was restored", expected.path);
            return Err(BackupError::Damaged(vec![what]));
        }
    }
    for part in parts.iter().map(|part| data_dir.join(part)) {
        ferrymq_journal::create_directory(&part)
            .map_err(|e| StoreError::io("sync", part.display(), e))?;
        sync_directories(&part)?;
    }
    small_file::remove(&marker)?;
    Ok(report)
}

fn check_empty(directory: &Path) -> Result<(), BackupError> {
    match std::fs::read_dir(directory) {
        Ok(entries) => {
            // A new volume has the first, and a node that has never started the second.
            if entries
                .flatten()
                .all(|entry| entry.file_name() == "lost+found" || entry.file_name() == NEW_NODE)
            {
                return Ok(());
            }
            Err(BackupError::Target {
                path: directory.to_owned(),
                what: "it is not empty; move its contents away or restore into an empty directory",
            })
        }
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(e) => Err(StoreError::io("list", directory.display(), e).into()),
    }
}
