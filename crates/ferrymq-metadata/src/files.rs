//! Small files that are replaced as a whole or not at all.

use std::path::Path;
use std::{fs, io};

use ferrymq_journal::{Writers, replace_file, sync_parent};
use xxhash_rust::xxh3::xxh3_64;

/// Writes `bytes` under `path` so that a crash leaves the old file or the new one.
pub(crate) fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    replace_file(path, Writers::One, None, |file| file.write_all(bytes))
}

/// Makes `directory` and the directories above it, durably.
pub(crate) fn make_directory(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    sync_parent(directory)
}

/// Bytes of the checksum in front of a sealed file.
const SEAL: usize = 8;

/// `bytes` with their checksum (XXH3-64, big-endian) in front.
pub(crate) fn seal(bytes: &[u8]) -> Vec<u8> {
    let mut sealed = xxh3_64(bytes).to_be_bytes().to_vec();
    sealed.extend_from_slice(bytes);
    sealed
}

/// What was sealed; `None` if a bit of it changed.
pub(crate) fn unseal(sealed: &[u8]) -> Option<&[u8]> {
    let (sum, bytes) = sealed.split_first_chunk::<SEAL>()?;
    (u64::from_be_bytes(*sum) == xxh3_64(bytes)).then_some(bytes)
}
