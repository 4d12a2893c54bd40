//! The directory of a replica. All of this blocks on the disk.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ferrymq_replica::{ReplicaStore, StoreKind};
use ferrymq_runtime::engine_thread::Note;
use ferrymq_runtime::engine_thread::handle::{CopyStore, PinCopy, WriteCopy};
use ferrymq_runtime::host::Host;
use ferrymq_runtime::known_stores::KnownStores;
use ferrymq_runtime::queue_manager::{self, Identity};
use ferrymq_runtime::store_files;
use ferrymq_store::StoreError;
use ferrymq_types::{Epoch, Position, QueueManagerId, QueueManagerName};

/// In the data directory: stores that were replaced, kept for the operator.
const SET_ASIDE: &str = "set-aside";

#[derive(Debug, Clone)]
pub(super) struct ReplicaDirectory {
    host: Arc<Host>,
    name: QueueManagerName,
    path: PathBuf,
}

impl ReplicaDirectory {
    pub(super) fn new(host: Arc<Host>, name: QueueManagerName) -> Self {
        let path = store_files::directory(&host.config().node.data_dir, &name);
        Self { host, name, path }
    }

    /// Calls one of the other methods on a thread that may block.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let this = self.clone();
        let done = tokio::task::spawn_blocking(move || work(&this)).await;
        done.map_err(|error| StoreError::Failed {
            cause: error.to_string(),
        })?
    }

    fn data_dir(&self) -> &Path {
        &self.host.config().node.data_dir
    }

    pub(super) fn inspect(&self) -> Result<StoreKind, StoreError> {
        match store_files::journal_missing(&self.path.join("journal"), &self.path.join("rows")) {
            Some(finding) => Err(StoreError::corrupt(finding.file, None, finding.what)),
            None => ferrymq_replica::inspect(&self.path),
        }
    }

    /// The last write set of a single copy that does not run; `None` if its journal is damaged.
    pub(super) fn single_copy_end(&self) -> Result<Option<(Epoch, Position)>, StoreError> {
        let examined = ferrymq_journal::check(&self.path.join("journal"))?;
        Ok(examined.recovered.map(|found| (found.epoch, found.last)))
    }

    /// Opens the store, creates an empty one, or converts a single copy.
    pub(super) fn open(&self) -> Result<ReplicaStore, StoreError> {
        create(&self.path)?;
        let definitions = self.host.metadata().definitions();
        if let Some(objects) = definitions.queue_managers.get(&self.name) {
            let identity = match Identity::read(&self.path, objects, definitions.next_object_id) {
                // Whether the id is damaged or the store is another's, the peers have the right one.
                Err(error) if !error.is_no_space() => {
                    let what = "its qmid file is unreadable, or is that of another queue manager";
                    return Err(StoreError::corrupt(self.path.display(), None, what));
                }
                identity => identity?,
            };
            identity.record()?;
        }
        // A replica that goes missing is rebuilt from its peers.
        KnownStores::forget(self.data_dir(), &self.path)?;
        ReplicaStore::open(
            &self.path,
            self.name.clone(),
            queue_manager::replica_options(self.host.config()),
        )
    }

    /// Moves the directory away in one step, and returns where it is now.
    pub(super) fn set_aside(&self) -> Result<PathBuf, StoreError> {
        let parent = self.data_dir().join(SET_ASIDE);
        create(&parent)?;
        let mut name = self.path.file_name().unwrap_or_default().to_owned();
        name.push(format!(".{}", self.host.clock().now().as_millis()));
        let target = parent.join(name);
        KnownStores::forget(self.data_dir(), &self.path)?;
        let moved = std::fs::rename(&self.path, &target).and_then(|()| {
            std::fs::File::open(&parent)?.sync_all()?;
            std::fs::File::open(self.path.with_file_name("."))?.sync_all()
        });
        moved.map_err(|e| StoreError::io("move aside", self.path.display(), e))?;
        Ok(target)
    }

    /// Moves it first, so that a crash leaves no partial store.
    pub(super) fn delete(&self) -> Result<(), StoreError> {
        let moved = self.set_aside()?;
        std::fs::remove_dir_all(&moved).map_err(|e| StoreError::io("remove", moved.display(), e))
    }

    /// Removes the store of deleted queue manager `id`, but not that of a later one of its name. Returns whether there was one.
    pub(super) fn delete_store_of(&self, id: QueueManagerId) -> Result<bool, StoreError> {
        let is_its_own = match Identity::stored(&self.path)? {
            Some(stored) => stored == id.to_string(),
            None => self.host.id_of(&self.name).is_none_or(|now| now == id),
        };
        let exists = self.path.exists();
        match (is_its_own, exists) {
            (true, true) => self.delete()?,
            (true, false) => KnownStores::forget(self.data_dir(), &self.path)?,
            (false, _) => {}
        }
        Ok(is_its_own && exists)
    }

    /// The backup of a replica is a single copy: it has no vote that could come back from the past.
    pub(super) fn copier(&self, store: ReplicaStore) -> CopyStore {
        let (name, source) = (self.name.clone(), self.path.clone());
        CopyStore(Arc::new(move |directory| {
            if store.state().epoch == Epoch::ZERO {
                let cause =
                    format!("the replica of {name} has no messages yet; wait until it is in sync");
                return Err(StoreError::Failed { cause });
            }
            store.prepare_copy()?;
            let (store, source, directory) = (store.clone(), source.clone(), directory.to_owned());
            let pin: PinCopy = Box::new(move || {
                let note = Note::from_bytes(&store.state().note)
                    .map_err(|cause| StoreError::Failed { cause })?;
                let write_store = store.pin_copy()?;
                let write: WriteCopy = Box::new(move |pace| {
                    let position = write_store(&directory, pace)?;
                    queue_manager::copy_small_files(&source, &directory, note.clock_steps)?;
                    Ok(position)
                });
                Ok(write)
            });
            Ok(pin)
        }))
    }
}

fn create(directory: &Path) -> Result<(), StoreError> {
    ferrymq_journal::create_directory(directory)
        .map_err(|e| StoreError::io("create", directory.display(), e))
}
