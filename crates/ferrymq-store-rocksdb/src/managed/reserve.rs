//! `checkpoint.reserve`: a file that holds the disk space of the next checkpoint, so that no other program or queue manager can
//! take it (rule U18).

use std::fs::File;
use std::io;
use std::path::Path;

use tracing::debug;

#[derive(Debug)]
pub(super) struct Reserve {
    /// `None` if it could not be created: free space is then watched, but not held.
    file: Option<File>,
}

impl Reserve {
    pub(super) fn open(directory: &Path) -> Self {
        let path = directory.join("checkpoint.reserve");
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(path);
        Self {
            file: file
                .inspect_err(|error| debug!(%error, "open the checkpoint reserve"))
                .ok(),
        }
    }

    /// Bytes that it holds. A sparse copy of the file holds none, whatever its length.
    pub(super) fn bytes(&self) -> u64 {
        use std::os::unix::fs::MetadataExt as _;

        let metadata = self.file.as_ref().and_then(|file| file.metadata().ok());
        metadata.map_or(0, |m| m.len().min(m.blocks().saturating_mul(512)))
    }

    /// Holds `bytes` from now on, as far as the disk allows.
    pub(super) fn resize(&self, bytes: u64) {
        let Some(file) = &self.file else { return };
        let resized = match bytes.cmp(&self.bytes()) {
            std::cmp::Ordering::Less => file.set_len(bytes),
            std::cmp::Ordering::Equal => Ok(()),
            std::cmp::Ordering::Greater => allocate(file, bytes),
        };
        if let Err(error) = resized {
            debug!(%error, bytes, "resize the checkpoint reserve");
        }
    }
}

#[cfg(target_os = "linux")]
fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    use nix::fcntl::{FallocateFlags, fallocate};

    let length = bytes.try_into().map_err(io::Error::other)?;
    Ok(fallocate(file, FallocateFlags::empty(), 0, length)?)
}

#[cfg(not(target_os = "linux"))]
fn allocate(_: &File, _: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
