//! A node's disk: the journal in memory, with syncs that take time and writes that a power cut loses.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fs, io};

use parking_lot::Mutex;
use tokio::sync::watch;

use ferrymq_journal::sim::{SimDisk, SimFile, SimLock};
use ferrymq_journal::{Disk, DiskFile};
use ferrymq_raft::voter::{FileStamp, Host};

use super::scheduler::{self, Process, random, random_millis};
use super::thread::{self, Turn};
use super::time;
use crate::trace;

static DEVICES: Mutex<BTreeMap<u64, Arc<Device>>> = Mutex::new(BTreeMap::new());

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Speed {
    #[default]
    Normal,
    /// Each sync takes this long.
    Slow(Duration),
    /// No sync ends.
    Paused,
}

#[derive(Debug, Default)]
pub struct Device {
    journal: OnceLock<SimDisk>,
    speed: watch::Sender<Speed>,
    boots: Mutex<u64>,
}

impl Device {
    /// Gives `node` an empty disk.
    pub fn replace(node: u64) {
        DEVICES.lock().insert(node, Arc::default());
    }

    pub fn of(node: u64) -> Arc<Self> {
        DEVICES.lock()[&node].clone()
    }

    pub fn current() -> Arc<Self> {
        Self::of(Process::current().node())
    }

    pub fn set_speed(&self, speed: Speed) {
        self.speed.send_replace(speed);
    }

    pub fn close_files(&self) {
        self.journal.get().unwrap().kill();
    }

    pub fn cut_power(&self) {
        *self.boots.lock() += 1;
        self.journal.get().unwrap().crash(random(0..u64::MAX));
    }

    /// Takes the time of one sync.
    pub async fn sync(self: Arc<Self>) {
        let speed = *self.speed.borrow();
        match speed {
            Speed::Normal => time::sleep(random_millis(0..2)).await,
            Speed::Slow(time) => {
                trace::count("slow sync");
                time::sleep(time).await;
            }
            Speed::Paused => {
                trace::count("paused sync");
                let mut speed = self.speed.subscribe();
                drop(speed.wait_for(|speed| *speed != Speed::Paused).await);
            }
        }
    }
}

/// Only the log's writer feels a slow journal. Another thread would keep its turn meanwhile, and so hide the delay from the
/// writer's own measurement.
fn wait_for_sync() {
    if std::thread::current().name() == Some("replica-log") {
        thread::wait(Turn::Keep, Device::current().sync());
    } else {
        thread::wait(Turn::Keep, time::sleep(random_millis(0..2)));
    }
}

/// The journal of the current node. The store creates it as real files, which move to memory at their first use.
#[derive(Debug, Clone)]
pub struct JournalDirectory {
    device: Arc<Device>,
    path: PathBuf,
}

impl JournalDirectory {
    pub fn new(path: &Path) -> Self {
        Self {
            device: Device::current(),
            path: path.to_owned(),
        }
    }

    pub fn existing(path: &Path) -> Self {
        Self::new(path)
    }

    fn files(&self) -> &SimDisk {
        self.device.journal.get_or_init(|| self.load().unwrap())
    }

    fn load(&self) -> io::Result<SimDisk> {
        let files = SimDisk::new();
        for name in ferrymq_journal::OsDisk::existing(&self.path).list()? {
            files.create(&name)?;
            files.write(&name, &fs::read(self.path.join(&name))?)?;
        }
        files.sync_directory()?;
        Ok(files)
    }
}

impl Host for JournalDirectory {
    fn boot_id(&self) -> Option<String> {
        Some(self.device.boots.lock().to_string())
    }

    fn now(&self) -> Duration {
        scheduler::now()
    }

    fn stamp(&self, name: &str) -> io::Result<FileStamp> {
        Ok(FileStamp::new(self.files().file_id(name)?, Duration::ZERO))
    }
}

impl Disk for JournalDirectory {
    type File = File;
    type Lock = SimLock;

    fn lock(&self) -> io::Result<Option<SimLock>> {
        self.files().lock()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.files().list()
    }

    fn open(&self, name: &str) -> io::Result<File> {
        self.files().open(name).map(File)
    }

    fn open_read_only(&self, name: &str) -> io::Result<File> {
        self.files().open_read_only(name).map(File)
    }

    fn create(&self, name: &str) -> io::Result<File> {
        self.files().create(name).map(File)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.files().rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.files().remove(name)
    }

    fn sync_directory(&self) -> io::Result<()> {
        wait_for_sync();
        self.files().sync_directory()
    }

    fn path(&self, name: &str) -> String {
        name.to_owned()
    }

    fn drop_cache(&self) -> io::Result<()> {
        let sync = |name: &String| self.files().open(name)?.sync();
        self.list()?.iter().try_for_each(sync)
    }
}

#[derive(Debug)]
pub struct File(SimFile);

impl DiskFile for File {
    fn length(&self) -> io::Result<u64> {
        self.0.length()
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.0.read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        wait_for_sync();
        self.0.sync()
    }
}
