//! One node: its directory, and the process that runs on it.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_journal::{JournalOptions, SEGMENTS_MAX};
use ferrymq_metadata::sim::DefinitionsStore;
use ferrymq_raft::sim::Store;
use ferrymq_replica::sim::SimReplica;
use ferrymq_store::StoreError;

use super::damage::Directory;
use super::disk::NodeDisk;
use super::raft::Raft;
use super::{Damage, GroupKind};

const JOURNAL: JournalOptions = JournalOptions {
    segment_bytes: 64 * 1024,
    segments_max: SEGMENTS_MAX,
    reserve_bytes: 0,
    guard_interval: Duration::MAX,
    prepare_in_background: false,
};

#[derive(Debug)]
pub(super) enum Process {
    Down,
    /// It runs, but its store refuses to open or has diverged.
    Refused,
    Running(Box<Raft>),
}

/// How a process ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    Kill,
    PowerCut,
    Orderly,
    /// An orderly stop, and a reboot.
    Reboot,
}

#[derive(Debug)]
pub(super) struct Node {
    pub(super) directory: Directory,
    pub(super) process: Process,
    /// Counts its starts. A message reaches only the run that it was sent to.
    pub(super) run: u64,
    /// How it ends if its disk reports that the process is dead.
    pub(super) doom: Stop,
    /// Whether it is one of the minority whose disks may lie.
    pub(super) is_faulty: bool,
    /// The last fault since it ran.
    pub(super) damage: Option<Damage>,
    /// The length of its log when it stopped.
    pub(super) stored: usize,
}

impl Node {
    pub(super) fn new(directory: Directory) -> Self {
        Self {
            directory,
            process: Process::Down,
            run: 0,
            doom: Stop::Kill,
            is_faulty: false,
            damage: None,
            stored: 0,
        }
    }

    pub(super) fn raft(&self) -> Option<&Raft> {
        match &self.process {
            Process::Running(raft) => Some(raft),
            Process::Down | Process::Refused => None,
        }
    }

    pub(super) const fn is_down(&self) -> bool {
        matches!(self.process, Process::Down)
    }

    pub(super) const fn is_refused(&self) -> bool {
        matches!(self.process, Process::Refused)
    }

    pub(super) fn create_store(&self, kind: GroupKind) -> Result<(), StoreError> {
        match kind {
            GroupKind::Replicas => SimReplica::create(&self.directory.disk, JOURNAL),
            GroupKind::Definitions => Ok(()),
        }
    }

    pub(super) fn open_store(
        &self,
        kind: GroupKind,
    ) -> Result<Box<dyn Store<NodeDisk>>, StoreError> {
        let Directory { disk, rows, .. } = &self.directory;
        let host = Arc::new(disk.clone());
        Ok(match kind {
            GroupKind::Replicas => Box::new(SimReplica::open(disk, host, &rows.messages, JOURNAL)?),
            GroupKind::Definitions => Box::new(DefinitionsStore::open(
                disk,
                host,
                rows.definitions.clone(),
                JOURNAL,
            )?),
        })
    }

    /// `seed` chooses what survives of the writes that were not synced.
    pub(super) fn stop(&mut self, how: Stop, seed: u64) {
        if let Some(raft) = self.raft() {
            self.stored = raft.log().len();
        }
        self.process = Process::Down;
        let is_off = matches!(how, Stop::PowerCut | Stop::Reboot);
        self.directory.disk.end_process(is_off.then_some(seed));
        self.directory.rows.messages.crash(seed);
    }
}
