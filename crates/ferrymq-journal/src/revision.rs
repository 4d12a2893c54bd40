//! The revision of a store's rows. It is part of the journal's format, so a release that would drop their new fields refuses the store.

use ferrymq_store::StoreError;

use crate::meta::{self, Meta, REPLICA_FORMAT, REVISION_MAX};
use crate::{Disk, JournalSync};

impl<D: Disk> JournalSync<D> {
    /// Atomically and durably raises the revision, unless it is that high already. A new journal has revision 0.
    ///
    /// # Errors
    /// [`StoreError::NewerFormat`] for a revision that this release cannot read; [`StoreError::Failed`] if the journal has failed
    /// or is closed; I/O errors, after which the journal stays usable.
    pub fn raise_revision(&self, revision: u32) -> Result<(), StoreError> {
        let _serial = self.0.serial.lock();
        self.0.state.lock().check()?;
        raise(&self.0.disk, revision)
    }

    /// Raises the closed journal on `copy` to the revision of this one.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] if either `journal.meta` is damaged; I/O errors.
    pub fn copy_revision(&self, copy: &impl Disk) -> Result<(), StoreError> {
        raise(copy, Meta::read(&self.0.disk, REPLICA_FORMAT)?.revision)
    }
}

fn raise(disk: &impl Disk, revision: u32) -> Result<(), StoreError> {
    if revision > REVISION_MAX {
        return Err(StoreError::NewerFormat {
            file: disk.path(meta::NAME),
            found: revision,
            supported: REVISION_MAX,
        });
    }
    let meta = Meta::read(disk, REPLICA_FORMAT)?;
    if meta.revision < revision {
        return Meta { revision, ..meta }.create(disk);
    }
    // An earlier attempt may have ended between its rename and its sync.
    disk.sync_directory()
        .map_err(|e| StoreError::io("sync", disk.path(""), e))
}
