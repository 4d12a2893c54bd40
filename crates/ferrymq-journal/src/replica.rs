//! The journal of a replica has a format number of its own, so that it is never opened as a single copy.

use ferrymq_store::{Guard, RecordLog as _, RowState, StoreError};
use ferrymq_types::Epoch;

use crate::guard::{self, Block};
use crate::meta::{Meta, REPLICA_FORMAT};
use crate::{Disk, Journal, JournalOptions};

/// Whether an existing journal belongs to a replica.
///
/// # Errors
/// [`StoreError::Corrupt`] if `journal.meta` is missing or damaged; [`StoreError::NewerFormat`]; what the disk says.
pub fn is_replica<D: Disk>(disk: &D) -> Result<bool, StoreError> {
    Ok(Meta::read(disk, REPLICA_FORMAT)?.format == REPLICA_FORMAT)
}

/// Creates a single-copy journal without records, for a row store that holds a complete checkpoint.
///
/// # Errors
/// What the disk says.
pub fn create_at_checkpoint<D: Disk>(
    disk: &D,
    options: JournalOptions,
    rows: &RowState,
    epoch: Epoch,
) -> Result<(), StoreError> {
    let meta = Meta::new(options.checked().segment_bytes)?;
    let block = Block {
        generation: 1,
        guard: Guard {
            acknowledged: rows.position,
            checkpoint: rows.position,
            counts: rows.counts.clone(),
        },
        epoch,
        segments: Vec::new(),
    };
    guard::create(disk, meta.secret, &block)?;
    meta.create(disk)
}

impl<D: Disk> Journal<D> {
    /// Opens the journal of a replica.
    ///
    /// # Errors
    /// As [`Journal::open`].
    pub fn open_replica(disk: D, options: JournalOptions) -> Result<Self, StoreError> {
        Self::open_format(disk, options, REPLICA_FORMAT)
    }

    /// Atomically marks the journal as a replica's. [`Journal::open`] and older releases refuse it from then on.
    ///
    /// # Errors
    /// What the disk says.
    pub fn mark_as_replica(&self) -> Result<(), StoreError> {
        let shared = self.syncer().0;
        let _serial = shared.serial.lock();
        let meta = Meta {
            format: REPLICA_FORMAT,
            ..Meta::read(&shared.disk, REPLICA_FORMAT)?
        };
        meta.create(&shared.disk)
    }
}
