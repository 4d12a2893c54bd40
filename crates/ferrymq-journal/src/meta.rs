//! `journal.meta`: the format, and what stays the same for the life of a journal.

use xxhash_rust::xxh3::xxh3_128;

use ferrymq_store::StoreError;

use crate::{
    disk::{Disk, DiskFile},
    segment,
};

pub(crate) const NAME: &str = "journal.meta";

const MAGIC: &[u8; 8] = b"FERRYMQJ";
const BYTES: usize = 4096;

/// The format of a new journal.
pub(crate) const FORMAT: u32 = 1;

/// The format of a replica's journal. Its files have the same layout, but its records are not write sets.
pub(crate) const REPLICA_FORMAT: u32 = 2;

/// The newest revision of the stored rows that this release reads. Each revision adds [`REVISION_STEP`] to the format in the file.
pub(crate) const REVISION_MAX: u32 = 2;

const REVISION_STEP: u32 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Meta {
    /// Keys the checksums of records and of the guard: bytes that somebody put into a message cannot be made to look like a
    /// record.
    pub(crate) secret: u64,
    pub(crate) segment_bytes: u64,
    pub(crate) format: u32,
    pub(crate) revision: u32,
}

impl Meta {
    pub(crate) fn new(segment_bytes: u64) -> Result<Self, StoreError> {
        let secret = getrandom::u64().map_err(|e| {
            let error = std::io::Error::other(e.to_string());
            StoreError::io("generate a random number for", NAME, error)
        })?;
        Ok(Self {
            secret,
            segment_bytes,
            format: FORMAT,
            revision: 0,
        })
    }

    pub(crate) fn create<D: Disk>(&self, disk: &D) -> Result<(), StoreError> {
        let mut bytes = Vec::with_capacity(BYTES);
        bytes.extend_from_slice(MAGIC);
        let format = self.format + self.revision * REVISION_STEP;
        bytes.extend_from_slice(&format.to_le_bytes());
        bytes.extend_from_slice(&[0; 4]);
        bytes.extend_from_slice(&self.segment_bytes.to_le_bytes());
        bytes.extend_from_slice(&self.secret.to_le_bytes());
        let checksum = xxh3_128(&bytes);
        bytes.extend_from_slice(&checksum.to_le_bytes());
        segment::create_file(disk, NAME, BYTES as u64, |file| file.write_at(&bytes, 0))?;
        Ok(())
    }

    pub(crate) fn read<D: Disk>(disk: &D, supported: u32) -> Result<Self, StoreError> {
        let file = disk.path(NAME);
        let bytes = disk
            .open_read_only(NAME)
            .and_then(|f| segment::read_all(&f))
            .map_err(|e| match e.kind() {
                std::io::ErrorKind::NotFound => StoreError::corrupt(
                    &file,
                    None,
                    "it is missing, and the journal cannot be read without it",
                ),
                _ => StoreError::io("read", &file, e),
            })?;
        let corrupt = |what: &str| StoreError::corrupt(&file, None, what);
        if bytes.len() != BYTES {
            return Err(corrupt("it has the wrong length"));
        }
        if !bytes.starts_with(MAGIC) {
            return Err(corrupt("it does not belong to a journal"));
        }
        let number = |at: usize| -> u64 {
            let mut out = [0; 8];
            out.copy_from_slice(&bytes[at..at + 8]);
            u64::from_le_bytes(out)
        };
        let mut checksum = [0; 16];
        checksum.copy_from_slice(&bytes[32..48]);
        // The format comes first: a newer one may have its checksum elsewhere.
        let found = u32::try_from(number(8) & u64::from(u32::MAX)).unwrap_or(u32::MAX);
        let revision = (found.saturating_sub(1) / REVISION_STEP).min(REVISION_MAX);
        let supported = supported + revision * REVISION_STEP;
        if found > supported {
            return Err(StoreError::NewerFormat {
                file,
                found,
                supported,
            });
        }
        if u128::from_le_bytes(checksum) != xxh3_128(&bytes[..32]) || found == 0 {
            return Err(corrupt("it does not pass its checksum"));
        }
        Ok(Self {
            segment_bytes: number(16),
            secret: number(24),
            format: found - revision * REVISION_STEP,
            revision,
        })
    }
}
