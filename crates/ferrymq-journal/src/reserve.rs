//! `reserve.bin`: disk space that is given back when the disk is full (rule U18).

use std::io::ErrorKind;

use ferrymq_store::StoreError;

use crate::disk::{Disk, DiskFile as _};
use crate::segment;

/// The file in a journal's directory that may be removed to make room on a full disk.
pub const RESERVE_FILE: &str = "reserve.bin";

/// Free bytes that must remain after the reserve is taken: it must not cause the shortage that it is for.
const FREE_BESIDE_RESERVE: u64 = 64 * 1024 * 1024;

/// The size of the file, if there is one.
fn held_bytes(disk: &impl Disk) -> Result<Option<u64>, StoreError> {
    match disk.open_read_only(RESERVE_FILE).and_then(|f| f.length()) {
        Ok(length) => Ok(Some(length)),
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
        Err(e) => Err(StoreError::io("read", disk.path(RESERVE_FILE), e)),
    }
}

pub(crate) fn release(disk: &impl Disk) -> Result<(), StoreError> {
    match disk.remove(RESERVE_FILE) {
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed
            .and_then(|()| disk.sync_directory())
            .map_err(|e| StoreError::io("remove", disk.path(RESERVE_FILE), e)),
    }
}

/// Makes the file hold at least `bytes`. Returns false if the disk has no room for that and for `pending` bytes of segments.
pub(crate) fn restore(disk: &impl Disk, bytes: u64, pending: u64) -> Result<bool, StoreError> {
    if held_bytes(disk)?.unwrap_or(0) >= bytes {
        return Ok(true);
    }
    let needed = bytes.saturating_add(pending + FREE_BESIDE_RESERVE);
    if disk.free_bytes().is_some_and(|free| free < needed) {
        return Ok(false);
    }
    match replace(disk, bytes) {
        Ok(()) => Ok(true),
        Err(error) if error.is_no_space() => Ok(false),
        Err(error) => Err(error),
    }
}

/// Makes the file hold at most `bytes`.
pub(crate) fn shrink(disk: &impl Disk, bytes: u64) -> Result<(), StoreError> {
    if bytes > 0 && held_bytes(disk)?.is_some_and(|held| held > bytes) {
        replace(disk, bytes)?;
    }
    Ok(())
}

fn replace(disk: &impl Disk, bytes: u64) -> Result<(), StoreError> {
    segment::create_file(disk, RESERVE_FILE, 0, |file| file.allocate(bytes)).map(drop)
}
