//! Segment files: their blocks are filled with zeros before they are used.

use std::ops::Range;
use std::sync::Arc;

use ferrymq_store::StoreError;

use crate::disk::{Disk, DiskFile};

/// Records start on blocks of this many bytes, and a block that holds acknowledged bytes is never written again (rule U11).
pub const BLOCK_BYTES: u64 = BLOCK as u64;

/// The same, for slices.
pub(crate) const BLOCK: usize = 4096;

/// Bytes of one write of zeros. Linux caches the file in folios of this size, and each later sync walks a whole folio.
pub(crate) const ZEROS_BYTES: u64 = ZEROS.len() as u64;

static ZEROS: [u8; 64 * 1024] = [0; 64 * 1024];

/// A new file is synced in steps of this many bytes: a sync of the active segment waits behind what the device was given.
const SYNC_STEP_BYTES: u64 = 1024 * 1024;

const PREFIX: &str = "segment-";
const SUFFIX: &str = ".journal";

pub(crate) fn name(number: u32) -> String {
    format!("{PREFIX}{number:08}{SUFFIX}")
}

/// The number in the name of a segment file.
pub(crate) fn number(name: &str) -> Option<u32> {
    let digits = name.strip_prefix(PREFIX)?.strip_suffix(SUFFIX)?;
    let number = digits.parse().ok()?;
    (self::name(number) == name).then_some(number)
}

/// Creates a segment file of `length` bytes: its first `filled` bytes written, synced, and only then under its name. Blocks that
/// are new, or merely allocated, cost 1.4 to 2 times as much per sync (measured).
pub(crate) fn create<D: Disk>(
    disk: &D,
    number: u32,
    filled: u64,
    length: u64,
) -> Result<Arc<D::File>, StoreError> {
    let file = create_file(disk, &name(number), filled, |file| {
        if filled < length {
            file.extend(length)?;
        }
        Ok(())
    })?;
    Ok(Arc::new(file))
}

/// Creates a file of zeros in which `fill` writes something, durably: whole under its name, or not at all.
pub(crate) fn create_file<D: Disk>(
    disk: &D,
    name: &str,
    bytes: u64,
    fill: impl FnOnce(&D::File) -> std::io::Result<()>,
) -> Result<D::File, StoreError> {
    let new = format!("{name}.new");
    let error = |operation, source| StoreError::io(operation, disk.path(name), source);
    let write = || -> std::io::Result<D::File> {
        let file = disk.create(&new)?;
        write_zeros_synced(&file, bytes)?;
        fill(&file)?;
        file.sync()?;
        Ok(file)
    };
    let file = write().map_err(|source| {
        // The room that it took is needed more elsewhere. If even that fails, the next open removes it.
        if let Err(error) = disk.remove(&new) {
            tracing::debug!(file = disk.path(&new), %error, "remove an unfinished file");
        }
        error("create", source)
    })?;
    disk.rename(&new, name).map_err(|e| error("rename", e))?;
    disk.sync_directory()
        .map_err(|e| error("sync the directory of", e))?;
    Ok(file)
}

/// Writes zeros, and syncs after each step but the last.
pub(crate) fn write_zeros_synced(
    file: &(impl DiskFile + ?Sized),
    bytes: u64,
) -> std::io::Result<()> {
    for step in 0..bytes.div_ceil(SYNC_STEP_BYTES) {
        if step > 0 {
            file.sync()?;
        }
        let start = step * SYNC_STEP_BYTES;
        write_zeros(file, start..bytes.min(start + SYNC_STEP_BYTES))?;
    }
    Ok(())
}

pub(crate) fn write_zeros(
    file: &(impl DiskFile + ?Sized),
    range: Range<u64>,
) -> std::io::Result<()> {
    for offset in range.clone().step_by(ZEROS.len()) {
        let left = usize::try_from(range.end - offset).unwrap_or(usize::MAX);
        file.write_at(&ZEROS[..ZEROS.len().min(left)], offset)?;
    }
    Ok(())
}

/// All bytes of a file.
pub(crate) fn read_all<F: DiskFile>(file: &F) -> std::io::Result<Vec<u8>> {
    let length = usize::try_from(file.length()?).map_err(|_| {
        std::io::Error::new(std::io::ErrorKind::FileTooLarge, "does not fit in memory")
    })?;
    let mut bytes = vec![0; length];
    file.read_at(&mut bytes, 0)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::SimDisk;

    #[test]
    fn zeros_are_synced_in_steps() {
        let disk = SimDisk::new();
        let file = disk.create("zeros").unwrap();
        let bytes = 2 * SYNC_STEP_BYTES + BLOCK_BYTES;
        disk.fail_next_sync();
        write_zeros_synced(&file, bytes).unwrap_err();
        assert_eq!(file.length().unwrap(), SYNC_STEP_BYTES);
        write_zeros_synced(&file, bytes).unwrap();
        assert_eq!(file.length().unwrap(), bytes);
    }
}
