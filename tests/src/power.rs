//! A disk that loses its power.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// `EXT4_GOING_FLAGS_NOLOGFLUSH`: nothing more is written, not even what the file system has in its log.
const WITHOUT_LOG: u32 = 2;

mod ioctl {
    // `EXT4_IOC_SHUTDOWN`, which reads its argument though its number says otherwise.
    nix::ioctl_read!(shutdown, b'X', 125, u32);
}

/// An ext4 file system in a file, mounted at a directory; unmounted at the end.
#[derive(Debug)]
pub struct PoweredDisk {
    image: PathBuf,
    at: PathBuf,
}

fn run(command: &mut Command) -> io::Result<()> {
    let output = command.output()?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!("{command:?}: {}", said.trim())))
}

impl PoweredDisk {
    /// Makes one.
    ///
    /// # Errors
    /// This process may not mount, or there is no `mkfs.ext4`.
    pub fn make(image: PathBuf, at: &Path, mebibytes: u64) -> io::Result<Self> {
        File::create(&image)?.set_len(mebibytes << 20)?;
        run(Command::new("mkfs.ext4").arg("-q").arg("-F").arg(&image))?;
        std::fs::create_dir_all(at)?;
        let disk = Self {
            image,
            at: at.to_owned(),
        };
        disk.mount()?;
        Ok(disk)
    }

    fn mount(&self) -> io::Result<()> {
        run(Command::new("mount")
            .args(["-o", "loop"])
            .arg(&self.image)
            .arg(&self.at))
    }

    /// Where it is mounted.
    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.at
    }

    /// Cuts its power: what was not synced is gone, and whatever is asked of it fails until [`PoweredDisk::restore`].
    ///
    /// # Errors
    /// The file system cannot do that.
    pub fn cut(&self) -> io::Result<()> {
        let directory = File::open(&self.at)?;
        let mut how = WITHOUT_LOG;
        #[expect(
            unsafe_code,
            reason = "the argument is a number that lives as long as the call"
        )]
        // SAFETY: the file is open, and the kernel reads four bytes at the pointer.
        let cut = unsafe { ioctl::shutdown(directory.as_raw_fd(), &raw mut how) };
        cut.map(drop).map_err(io::Error::from)
    }

    /// Gives it power again. Nobody may have a file of it open.
    ///
    /// # Errors
    /// Somebody has, or the file system cannot be mounted again.
    pub fn restore(&self) -> io::Result<()> {
        run(Command::new("umount").arg(&self.at))?;
        // Another test's mount namespace may keep a copy of the mount, and `mount` would then return to that dead file system.
        let copy = self.image.with_extension("copy");
        run(Command::new("cp")
            .arg("--sparse=always")
            .arg(&self.image)
            .arg(&copy))?;
        std::fs::rename(copy, &self.image)?;
        self.mount()
    }
}

impl Drop for PoweredDisk {
    fn drop(&mut self) {
        // A failure leaves a mount of a temporary directory; there is nobody to tell.
        drop(Command::new("umount").arg("-l").arg(&self.at).status());
    }
}
