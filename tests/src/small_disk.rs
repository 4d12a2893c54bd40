//! A disk that is full soon.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::skip::skipped;

/// A file system of its own, mounted at a directory; unmounted at the end.
#[derive(Debug)]
pub struct SmallDisk(PathBuf);

impl SmallDisk {
    /// `None` where this process may not mount. The test has then passed in a user namespace, or counts as [`skipped`].
    ///
    /// # Panics
    /// If there cannot be such a directory.
    #[must_use]
    pub fn mount(at: PathBuf, mebibytes: u32) -> Option<Self> {
        std::fs::create_dir_all(&at).expect("a directory");
        let size = format!("size={mebibytes}m,mode=700");
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &size, "tmpfs"])
            .arg(&at)
            .output();
        match mounted {
            Ok(output) if output.status.success() => Some(Self(at)),
            Ok(_) if run_test_in_user_namespace() => None,
            Ok(output) => {
                skipped(format!(
                    "cannot mount a small file system: {}",
                    String::from_utf8_lossy(&output.stderr)
                ));
                None
            }
            Err(error) => {
                skipped(format!("cannot mount a small file system: {error}"));
                None
            }
        }
    }

    /// Fills it to the last byte. Returns the file that does.
    ///
    /// # Panics
    /// If it takes no file.
    #[must_use]
    pub fn fill(&self) -> PathBuf {
        fill(&self.0)
    }
}

/// Runs the current test as the root of a new user namespace, who may mount a tmpfs. False if there can be none.
fn run_test_in_user_namespace() -> bool {
    let unshare = || {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--mount"]);
        command
    };
    let probe = unshare().arg("true").output();
    if nix::unistd::geteuid().is_root() || !probe.is_ok_and(|probe| probe.status.success()) {
        return false;
    }
    let program = std::env::current_exe().expect("a test knows its own path");
    let thread = std::thread::current();
    let test = thread.name().expect("the thread has the test's name");
    let report = crate::amqp::run(unshare().arg(program).args(["--exact", test]));
    assert!(report.contains(" 1 passed;"), "{test}: {report}");
    true
}

/// Fills the file system of a directory to the last byte. Returns the file that does.
///
/// # Panics
/// If it takes no file.
#[must_use]
pub fn fill(directory: &Path) -> PathBuf {
    let path = directory.join("somebody-elses-file");
    let mut file = File::create(&path).expect("create it");
    let mut length = 1024 * 1024;
    let zeros = vec![0; length];
    while length > 0 {
        match file.write_all(&zeros[..length]) {
            Ok(()) => {}
            Err(_) => length /= 2,
        }
    }
    path
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // A failure leaves a mount of a temporary directory; there is nobody to tell.
        drop(Command::new("umount").arg("-l").arg(&self.0).status());
    }
}
