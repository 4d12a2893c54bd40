//! The disk of one voter: a [`SimDisk`] that remembers its writes, dies at a chosen operation, and has a boot id and file times.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ferrymq_journal::sim::{SimDisk, SimFile, SimLock};
use ferrymq_journal::{Disk, DiskFile};
use ferrymq_raft::voter::{FileStamp, Host};

use crate::sim::trace::START;

/// Virtual time, shared by all nodes.
#[derive(Debug, Clone, Default)]
pub(super) struct Clock(Arc<AtomicU64>);

impl Clock {
    pub(super) fn millis(&self) -> u64 {
        START + self.0.load(Ordering::Relaxed)
    }

    pub(super) fn advance(&self, millis: u64) {
        self.0.fetch_add(millis, Ordering::Relaxed);
    }
}

/// A write within the length of a file.
#[derive(Debug, Clone)]
pub(super) struct Write {
    pub(super) file: u64,
    pub(super) offset: usize,
    pub(super) old: Vec<u8>,
    pub(super) new: Vec<u8>,
}

#[derive(Debug, Default)]
struct State {
    booted: u64,
    /// When each file was last written.
    changed: BTreeMap<u64, u64>,
    /// Those of the last run of the process, oldest first.
    writes: Vec<Write>,
    /// Writes and syncs until the process is dead.
    operations_left: Option<u64>,
    is_dead: bool,
}

#[derive(Debug, Clone)]
pub(super) struct NodeDisk {
    files: SimDisk,
    clock: Clock,
    state: Arc<Mutex<State>>,
}

impl NodeDisk {
    pub(super) fn new(clock: &Clock) -> Self {
        Self {
            files: SimDisk::new(),
            clock: clock.clone(),
            state: Arc::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The files as the device has them. Changes through this leave no trace in their times.
    pub(super) const fn device(&self) -> &SimDisk {
        &self.files
    }

    pub(super) fn writes(&self) -> Vec<Write> {
        self.state().writes.clone()
    }

    pub(super) fn forget_writes(&self) {
        self.state().writes.clear();
    }

    /// Lets the process die after so many more writes and syncs.
    pub(super) fn die_after(&self, operations: u64) {
        self.state().operations_left = Some(operations);
    }

    pub(super) fn is_dead(&self) -> bool {
        self.state().is_dead
    }

    /// The process has ended. `power_cut` is the seed that chooses the unsynced blocks that survive.
    pub(super) fn end_process(&self, power_cut: Option<u64>) {
        let mut state = self.state();
        (state.operations_left, state.is_dead) = (None, false);
        match power_cut {
            Some(seed) => {
                self.files.crash(seed);
                self.clock.advance(1);
                state.booted = self.clock.millis();
            }
            None => self.files.kill(),
        }
    }

    /// Writes a file as `cp` does: into the existing file if there is one.
    pub(super) fn copy_in(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        if self.files.file_id(name).is_err() {
            self.files.create(name)?;
        }
        self.files.write(name, bytes)?;
        let file = self.files.file_id(name)?;
        self.state().changed.insert(file, self.clock.millis());
        self.files.sync_directory()
    }

    fn count_operation(&self) -> io::Result<()> {
        let mut state = self.state();
        state.is_dead |= state.operations_left == Some(0);
        state.operations_left = state.operations_left.map(|left| left.saturating_sub(1));
        if state.is_dead {
            return Err(io::Error::other("the process is dead"));
        }
        Ok(())
    }

    fn wrap(&self, name: &str, file: SimFile) -> io::Result<NodeFile> {
        Ok(NodeFile {
            id: self.files.file_id(name)?,
            disk: self.clone(),
            file,
        })
    }
}

impl Host for NodeDisk {
    fn boot_id(&self) -> Option<String> {
        Some(self.state().booted.to_string())
    }

    fn now(&self) -> Duration {
        Duration::from_millis(self.clock.millis())
    }

    fn stamp(&self, name: &str) -> io::Result<FileStamp> {
        let file = self.files.file_id(name)?;
        let changed = self.state().changed.get(&file).copied().unwrap_or(0);
        Ok(FileStamp::new(file, Duration::from_millis(changed)))
    }
}

impl Disk for NodeDisk {
    type File = NodeFile;
    type Lock = SimLock;

    fn lock(&self) -> io::Result<Option<SimLock>> {
        self.files.lock()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.files.list()
    }

    fn open(&self, name: &str) -> io::Result<NodeFile> {
        self.wrap(name, self.files.open(name)?)
    }

    fn open_read_only(&self, name: &str) -> io::Result<NodeFile> {
        self.open(name)
    }

    fn create(&self, name: &str) -> io::Result<NodeFile> {
        self.count_operation()?;
        self.wrap(name, self.files.create(name)?)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.count_operation()?;
        self.files.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.count_operation()?;
        self.files.remove(name)
    }

    fn sync_directory(&self) -> io::Result<()> {
        self.count_operation()?;
        self.files.sync_directory()
    }

    fn path(&self, name: &str) -> String {
        self.files.path(name)
    }
}

#[derive(Debug)]
pub(super) struct NodeFile {
    id: u64,
    disk: NodeDisk,
    file: SimFile,
}

impl DiskFile for NodeFile {
    fn length(&self) -> io::Result<u64> {
        self.file.length()
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.disk.count_operation()?;
        let mut old = vec![0; bytes.len()];
        let is_overwrite = self.file.read_at(&mut old, offset).is_ok();
        self.file.write_at(bytes, offset)?;
        let mut state = self.disk.state();
        state.changed.insert(self.id, self.disk.clock.millis());
        if is_overwrite {
            state.writes.push(Write {
                file: self.id,
                offset: usize::try_from(offset).map_err(io::Error::other)?,
                old,
                new: bytes.to_vec(),
            });
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.count_operation()?;
        self.file.sync()
    }
}
