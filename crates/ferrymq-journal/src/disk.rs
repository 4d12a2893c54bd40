//! The few things that a journal asks of a file system, so that a test can lose power at any of them.

use core::fmt::Debug;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use crate::segment::write_zeros_synced;

/// A directory.
pub trait Disk: Clone + Debug + Send + Sync + 'static {
    /// An open file.
    type File: DiskFile;
    /// Held while the directory is in use.
    type Lock: Debug + Send + 'static;

    /// Locks the directory; `None` if another process has it.
    ///
    /// # Errors
    /// What the operating system says.
    fn lock(&self) -> io::Result<Option<Self::Lock>>;

    /// Releases the lock now. Dropping it is not enough while a child process that is being started shares its descriptor.
    fn unlock(&self, _lock: &Self::Lock) {}

    /// The names of the files, in order.
    ///
    /// # Errors
    /// What the operating system says.
    fn list(&self) -> io::Result<Vec<String>>;

    /// Opens a file for reading and writing.
    ///
    /// # Errors
    /// What the operating system says.
    fn open(&self, name: &str) -> io::Result<Self::File>;

    /// Opens a file for reading.
    ///
    /// # Errors
    /// What the operating system says.
    fn open_read_only(&self, name: &str) -> io::Result<Self::File>;

    /// Creates an empty file, or empties the one that is there.
    ///
    /// # Errors
    /// What the operating system says.
    fn create(&self, name: &str) -> io::Result<Self::File>;

    /// Renames a file.
    ///
    /// # Errors
    /// What the operating system says.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file.
    ///
    /// # Errors
    /// What the operating system says.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Makes the names durable.
    ///
    /// # Errors
    /// What the operating system says.
    fn sync_directory(&self) -> io::Result<()>;

    /// What a file is called in messages to an operator.
    fn path(&self, name: &str) -> String;

    /// Free bytes of the file system, if it reports them.
    fn free_bytes(&self) -> Option<u64> {
        None
    }

    /// Makes the next reads of all files come from the device. After a failed write-back Linux keeps the pages and marks them
    /// clean: recovery would read records that are not on the disk, and no sync would write them (rule U10).
    ///
    /// # Errors
    /// What the operating system says.
    fn drop_cache(&self) -> io::Result<()> {
        Ok(())
    }
}

/// A file.
pub trait DiskFile: Debug + Send + Sync + 'static {
    /// Its bytes.
    ///
    /// # Errors
    /// What the operating system says.
    fn length(&self) -> io::Result<u64>;

    /// Fills `buffer` from `offset` on.
    ///
    /// # Errors
    /// What the operating system says; `UnexpectedEof` if the file ends before.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;

    /// Writes `bytes` at `offset`.
    ///
    /// # Errors
    /// What the operating system says; some of the bytes may have been written.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;

    /// Makes its bytes durable.
    ///
    /// # Errors
    /// What the operating system says. What is on the disk is then not known, and trying again tells nothing.
    fn sync(&self) -> io::Result<()>;

    /// Makes a shorter file `length` bytes long. The new bytes read as zeros, and take no space where the file system has holes.
    ///
    /// # Errors
    /// What the operating system says.
    fn extend(&self, length: u64) -> io::Result<()> {
        self.write_at(&[0], length.saturating_sub(1))
    }

    /// The offset of its first hole; its length if it has none.
    ///
    /// # Errors
    /// What the operating system says.
    fn first_hole(&self) -> io::Result<u64> {
        self.length()
    }

    /// Makes an empty file hold `length` bytes of disk space.
    ///
    /// # Errors
    /// What the operating system says.
    fn allocate(&self, length: u64) -> io::Result<()> {
        write_zeros_synced(self, length)
    }
}

/// Creates a directory and its missing parents, and syncs each directory that gained an entry.
///
/// # Errors
/// What the operating system says.
pub fn create_directory(directory: &Path) -> io::Result<()> {
    let directory = std::path::absolute(directory)?;
    let missing = directory.ancestors().take_while(|d| !d.exists()).count();
    fs::create_dir_all(&directory)?;
    // At least one: an earlier run may have ended between the creation and the sync.
    for parent in directory.ancestors().skip(1).take(missing.max(1)) {
        File::open(parent)?.sync_all()?;
    }
    Ok(())
}

/// A directory of the operating system.
#[derive(Debug, Clone)]
pub struct OsDisk {
    directory: PathBuf,
}

impl OsDisk {
    /// Creates the directory if it is not there.
    ///
    /// # Errors
    /// What the operating system says.
    pub fn create(directory: &Path) -> io::Result<Self> {
        create_directory(directory)?;
        Ok(Self::existing(directory))
    }

    /// A directory that should be there.
    #[must_use]
    pub fn existing(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
        }
    }

    fn at(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }
}

impl Disk for OsDisk {
    type File = OsFile;
    type Lock = File;

    fn lock(&self) -> io::Result<Option<File>> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(self.at("LOCK"))?;
        match file.try_lock() {
            Ok(()) => Ok(Some(file)),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    fn unlock(&self, lock: &File) {
        if let Err(error) = lock.unlock() {
            tracing::debug!(%error, "unlock the journal");
        }
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.directory)? {
            // Names that are no text are none of ours.
            names.extend(entry?.file_name().into_string().ok());
        }
        names.sort();
        Ok(names)
    }

    fn open(&self, name: &str) -> io::Result<OsFile> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(self.at(name))?;
        Ok(OsFile(file))
    }

    fn open_read_only(&self, name: &str) -> io::Result<OsFile> {
        File::open(self.at(name)).map(OsFile)
    }

    fn create(&self, name: &str) -> io::Result<OsFile> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .open(self.at(name))?;
        Ok(OsFile(file))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.at(from), self.at(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.at(name))
    }

    fn sync_directory(&self) -> io::Result<()> {
        File::open(&self.directory)?.sync_all()
    }

    fn path(&self, name: &str) -> String {
        self.at(name).display().to_string()
    }

    fn free_bytes(&self) -> Option<u64> {
        let found = nix::sys::statvfs::statvfs(&self.directory).ok()?;
        let bytes = u128::from(found.blocks_available()) * u128::from(found.fragment_size());
        u64::try_from(bytes).ok().filter(|_| found.blocks() > 0)
    }

    #[cfg(target_os = "linux")]
    fn drop_cache(&self) -> io::Result<()> {
        use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};

        for path in self.list()?.iter().map(|name| self.at(name)) {
            if path.is_file() {
                let file = File::open(path)?;
                // Only clean pages are dropped.
                file.sync_data()?;
                posix_fadvise(&file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED)?;
            }
        }
        Ok(())
    }
}

/// A file of the operating system.
#[derive(Debug)]
pub struct OsFile(File);

impl DiskFile for OsFile {
    fn length(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    // Elsewhere `first_hole` cannot tell, so the file must not have one.
    #[cfg(not(target_os = "linux"))]
    fn extend(&self, length: u64) -> io::Result<()> {
        crate::segment::write_zeros(self, self.length()?..length)
    }

    #[cfg(target_os = "linux")]
    fn extend(&self, length: u64) -> io::Result<()> {
        self.0.set_len(length)
    }

    #[cfg(target_os = "linux")]
    fn first_hole(&self) -> io::Result<u64> {
        use nix::unistd::{Whence, lseek};

        // A file system that does not know holes may refuse the question.
        lseek(&self.0, 0, Whence::SeekHole)
            .map_or_else(|_| self.length(), |offset| Ok(offset.cast_unsigned()))
    }

    #[cfg(target_os = "linux")]
    fn allocate(&self, length: u64) -> io::Result<()> {
        use nix::errno::Errno;
        use nix::fcntl::{FallocateFlags, fallocate};

        match fallocate(&self.0, FallocateFlags::empty(), 0, length.cast_signed()) {
            Err(Errno::EOPNOTSUPP | Errno::EINVAL) => write_zeros_synced(self, length),
            allocated => Ok(allocated?),
        }
    }
}
