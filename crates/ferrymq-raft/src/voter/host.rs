//! What the operating system knows about a file and the machine, and a copy of the file does not carry along.

use std::fmt::Debug;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// The identity of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileStamp {
    /// Differs between a file and its copies.
    pub identity: u64,
    /// When any program last changed its contents or attributes, by [`Host::now`].
    pub changed: Duration,
    /// Without a birth time, a new file may get the identity of a removed one.
    pub has_birth_time: bool,
}

impl FileStamp {
    /// For a file system with birth times.
    #[must_use]
    pub const fn new(identity: u64, changed: Duration) -> Self {
        Self {
            identity,
            changed,
            has_birth_time: true,
        }
    }
}

/// The machine under a voter's directory.
pub trait Host: Debug + Send + Sync + 'static {
    /// Changes with each boot. `None` if it is unknown.
    fn boot_id(&self) -> Option<String>;

    /// The time since the Unix epoch.
    fn now(&self) -> Duration;

    /// The stamp of a file in the directory.
    ///
    /// # Errors
    /// What the operating system says.
    fn stamp(&self, name: &str) -> io::Result<FileStamp>;
}

/// A directory of the operating system.
#[derive(Debug, Clone)]
pub struct OsHost(PathBuf);

impl OsHost {
    /// For the files in `directory`.
    #[must_use]
    pub fn new(directory: &Path) -> Self {
        Self(directory.to_owned())
    }
}

fn since_epoch(time: SystemTime) -> Duration {
    time.duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default()
}

impl Host for OsHost {
    fn boot_id(&self) -> Option<String> {
        std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()
    }

    fn now(&self) -> Duration {
        since_epoch(SystemTime::now())
    }

    fn stamp(&self, name: &str) -> io::Result<FileStamp> {
        let file = self.0.join(name).metadata()?;
        // File systems reuse inode numbers. The device number is left out, because it changes when disks are attached in another order.
        let born = file.created().map(since_epoch).unwrap_or_default();
        Ok(FileStamp {
            identity: xxhash_rust::xxh3::xxh3_64_with_seed(
                &born.as_nanos().to_le_bytes(),
                file.ino(),
            ),
            has_birth_time: !born.is_zero(),
            changed: Duration::new(
                u64::try_from(file.ctime()).unwrap_or_default(),
                u32::try_from(file.ctime_nsec()).unwrap_or_default(),
            ),
        })
    }
}
