//! The directory of a backup while it is written. Everything here blocks.

use std::io::{Read as _, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ferrymq_runtime::engine_thread::handle::{PinCopy, QueueManagerHandle, WriteCopy};
use ferrymq_runtime::store_files;
use ferrymq_store::StoreError;
use ferrymq_types::QueueManagerName;
use tracing::{debug, info, warn};

use super::{
    BackupError, BackupStore, Freshness, LastBackups, Manifest, freshness, manifest, pace,
    write_json,
};
use crate::replication::Replication;

/// A backup without its manifest. Its directory is removed if it is dropped unfinished.
pub(super) struct Draft {
    replication: Arc<Replication>,
    directory: PathBuf,
    begun_ms: u64,
    stores: Vec<BackupStore>,
    is_finished: bool,
}

/// The copy of one store, and its next step.
pub(super) struct StoreCopy<Step> {
    name: QueueManagerName,
    step: Step,
    /// Dropped after `step`, which keeps the journal's segments.
    single: Option<SingleCopy>,
}

struct SingleCopy(QueueManagerHandle);

impl Drop for SingleCopy {
    fn drop(&mut self) {
        self.0.copy_ended();
    }
}

impl<Step> StoreCopy<Step> {
    pub(super) const fn name(&self) -> &QueueManagerName {
        &self.name
    }
}

impl StoreCopy<PinCopy> {
    /// Fixes the position of the copy.
    pub(super) fn pin(self) -> Result<StoreCopy<WriteCopy>, BackupError> {
        let Self { name, step, single } = self;
        Ok(StoreCopy {
            name,
            step: step()?,
            single,
        })
    }
}

pub(super) fn check_absolute(directory: &Path) -> Result<(), BackupError> {
    if directory.is_absolute() {
        return Ok(());
    }
    let what = "the path must be absolute, because the node writes the backup on its own machine";
    Err(refused(directory, what))
}

pub(super) fn refused(directory: &Path, what: &'static str) -> BackupError {
    BackupError::Target {
        path: directory.to_owned(),
        what,
    }
}

impl Draft {
    /// Creates a directory that does not exist yet.
    pub(super) fn begin(
        replication: Arc<Replication>,
        directory: PathBuf,
    ) -> Result<Self, BackupError> {
        check_absolute(&directory)?;
        match std::fs::create_dir(&directory) {
            Ok(()) => {}
            Err(e) if e.kind() == std::io::ErrorKind::AlreadyExists => {
                return Err(refused(
                    &directory,
                    "it exists; choose a new directory for the backup",
                ));
            }
            Err(e) => return Err(StoreError::io("create", directory.display(), e).into()),
        }
        ferrymq_runtime::data_permissions::restrict(&directory);
        let draft = Self {
            begun_ms: replication.host().clock().now().as_millis(),
            replication,
            directory,
            stores: Vec::new(),
            is_finished: false,
        };
        let stores = draft.directory.join("qmgrs");
        std::fs::create_dir(&stores).map_err(|e| StoreError::io("create", stores.display(), e))?;
        Ok(draft)
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Begins the copy of a queue manager that runs or has a replica on this node.
    pub(super) fn prepare(
        &self,
        name: QueueManagerName,
    ) -> Result<StoreCopy<PinCopy>, BackupError> {
        let to = store_files::directory(&self.directory, &name);
        if let Some(replica) = self.replication.registry().copier(&name) {
            return Ok(StoreCopy {
                name,
                step: (replica.0)(&to)?,
                single: None,
            });
        }
        let local = self.replication.queue_managers().local(&name);
        let Some(local) = local.filter(|_| !self.replication.host().is_replicated(&name)) else {
            let what = "a queue manager of the node is down, so the backup would be incomplete; see /readyz";
            return Err(refused(&self.directory, what));
        };
        let single = SingleCopy(local.handle);
        Ok(StoreCopy {
            name,
            step: single.0.copy_store(&to)?,
            single: Some(single),
        })
    }

    pub(super) fn write_store(&mut self, copy: StoreCopy<WriteCopy>) -> Result<(), BackupError> {
        let StoreCopy { name, step, single } = copy;
        let position = step(&mut pace)?;
        if single.is_some() && self.replication.host().is_replicated(&name) {
            let what = "a queue manager was converted to replicas meanwhile; try again";
            return Err(refused(&self.directory, what));
        }
        info!(id = "FMQ9061I", qmgr = %name, position = %position, "copied for a backup");
        self.stores.push(BackupStore {
            qmgr: name.to_string(),
            directory: store_files::directory(Path::new(""), &name)
                .display()
                .to_string(),
            position: position.get(),
        });
        Ok(())
    }

    /// Call it after all stores are pinned, so that the definitions are at least as new as what refers to them (rule U15).
    pub(super) fn write_definitions(&self) -> Result<(), StoreError> {
        let definitions = self.replication.host().copy_definitions();
        definitions.copy(&self.directory.join("metadata"), &mut pace)
    }

    /// Writes the manifest, which makes it a backup.
    pub(super) fn finish(mut self, copies: &[Freshness]) -> Result<Manifest, BackupError> {
        let (host, directory) = (self.replication.host(), self.directory.as_path());
        write_json(&directory.join(freshness::NAME), &copies)?;
        for Freshness { qmgr, problem } in copies {
            if let Some(problem) = problem {
                let copy = qmgr.as_deref().unwrap_or("definitions");
                warn!(
                    id = "FMQ9063W",
                    copy, "the backup may lack acknowledged changes: {problem}"
                );
            }
        }
        for path in manifest::list(directory)? {
            replace_link(&directory.join(path))?;
        }
        let files = manifest::list(directory)?
            .iter()
            .map(|path| {
                manifest::describe(directory, path, &mut |piece| {
                    pace(piece.len());
                    Ok(())
                })
            })
            .collect::<Result<Vec<_>, _>>()?;
        let config = host.config();
        let manifest = Manifest {
            format: manifest::FORMAT,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            node: config.node.name.clone(),
            node_id: config.node_id(),
            cluster: config.cluster.name.clone(),
            members: host.metadata().nodes().len(),
            begun_ms: self.begun_ms,
            stores: self.stores.clone(),
            files,
        };
        sync_directories(directory)?;
        manifest.write(directory)?;
        // Makes the name of the backup itself durable.
        ferrymq_journal::create_directory(directory)
            .map_err(|e| StoreError::io("sync", directory.display(), e))?;
        info!(
            id = "FMQ9062I", directory = %directory.display(), bytes = manifest.bytes(), files = manifest.files.len(),
            "the backup is complete"
        );
        self.record_time(copies);
        self.is_finished = true;
        Ok(manifest)
    }

    /// A copy that may lack acknowledged changes does not count as the last backup.
    fn record_time(&self, copies: &[Freshness]) {
        let is_current = |name: &&str| {
            copies
                .iter()
                .all(|it| it.problem.is_none() || it.qmgr.as_deref() != Some(*name))
        };
        let names = self
            .stores
            .iter()
            .map(|it| it.qmgr.as_str())
            .filter(is_current)
            .collect();
        if let Err(error) = LastBackups::record(self.replication.host(), &names, self.begun_ms) {
            warn!(
                id = "FMQ9064W",
                "the backup is complete, but monitoring will not show its time: {}",
                ferrymq_runtime::text::with_causes(&error)
            );
        }
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if !self.is_finished
            && let Err(error) = std::fs::remove_dir_all(&self.directory)
        {
            debug!(%error, "remove an unfinished backup");
        }
    }
}

/// Replaces a hard link that RocksDB made with a copy: damage to the live file must not reach the backup. `fs::copy` would not do,
/// since it shares blocks where the file system can.
fn replace_link(path: &Path) -> Result<(), StoreError> {
    let error = |e| StoreError::io("read", path.display(), e);
    let mut linked = std::fs::File::open(path).map_err(error)?;
    if linked.metadata().map_err(error)?.nlink() == 1 {
        return Ok(());
    }
    let write_error = |e| StoreError::io("write", path.display(), e);
    std::fs::remove_file(path).map_err(write_error)?;
    let mut copy = std::fs::File::create_new(path).map_err(write_error)?;
    let mut piece = vec![0; 2 * 1024 * 1024];
    loop {
        let length = linked.read(&mut piece).map_err(error)?;
        if length == 0 {
            return Ok(());
        }
        copy.write_all(&piece[..length]).map_err(write_error)?;
        // On a shared disk, commits would wait behind the sync of a whole file.
        copy.sync_data().map_err(write_error)?;
        pace(length);
    }
}

/// Makes the names durable; files are by now.
pub(super) fn sync_directories(directory: &Path) -> Result<(), StoreError> {
    let error = |e| StoreError::io("sync", directory.display(), e);
    for entry in std::fs::read_dir(directory).map_err(error)? {
        let path = entry.map_err(error)?.path();
        if path.is_dir() {
            sync_directories(&path)?;
        } else {
            std::fs::File::open(&path)
                .and_then(|file| file.sync_all())
                .map_err(|e| StoreError::io("sync", path.display(), e))?;
        }
    }
    std::fs::File::open(directory)
        .and_then(|opened| opened.sync_all())
        .map_err(error)
}
