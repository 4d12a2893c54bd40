//! A memory limit that the kernel enforces, as a container's.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// A child of this process's memory control group. It can be removed only after its processes have ended.
#[derive(Debug)]
pub struct MemoryGroup(PathBuf);

impl MemoryGroup {
    /// Creates a group with a limit of `bytes`.
    ///
    /// # Errors
    /// Without root, or if the memory controller is not available below this process's group.
    pub fn create(name: &str, bytes: u64) -> io::Result<Self> {
        let own = fs::read_to_string("/proc/self/cgroup")?;
        let after = |mark| own.lines().find_map(|line| Some(line.split_once(mark)?.1));
        let (top, group, file) = match after(":memory:/") {
            Some(group) => ("/sys/fs/cgroup/memory", group, "memory.limit_in_bytes"),
            None => ("/sys/fs/cgroup", after("0::/").unwrap_or(""), "memory.max"),
        };
        // A container may have only its own group mounted.
        let parent = Some(Path::new(top).join(group)).filter(|path| path.is_dir());
        let name = format!("ferrymq-test-{}-{name}", std::process::id());
        let path = parent.unwrap_or_else(|| top.into()).join(name);
        fs::create_dir(&path)?;
        let this = Self(path);
        fs::write(this.0.join(file), bytes.to_string())?;
        Ok(this)
    }

    /// The shell command that moves its shell into the group.
    #[must_use]
    pub fn enter_command(&self) -> String {
        format!("echo $$ >'{}/cgroup.procs'", self.0.display())
    }
}

impl Drop for MemoryGroup {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir(&self.0) {
            eprintln!("remove {}: {error}", self.0.display());
        }
    }
}
