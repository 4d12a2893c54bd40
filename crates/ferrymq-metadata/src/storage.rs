//! Opens the log, the state machine and the small files of a node, before Raft starts.

use std::path::Path;
use std::sync::Arc;

use ferrymq_store::RecordLog;

use crate::config::MetadataConfig;
use crate::divergence::Divergence;
use crate::error::{OpenError, io_error};
use crate::files;
use crate::identity::Identity;
use crate::log::{LogThread, ReadLog};
use crate::shortage::Shortage;
use crate::state::{SnapshotDirectory, StateMachine};
use crate::store::StateStore;
use crate::types::Voter;

/// What was read before Raft starts.
pub(crate) struct Opened {
    pub(crate) identity: Identity,
    pub(crate) storage: OpenedStorage,
    pub(crate) voter: Arc<Voter>,
    pub(crate) divergence: Divergence,
}

/// Log and state machine.
pub(crate) struct OpenedStorage {
    pub(crate) log: crate::log::LogStorage,
    pub(crate) thread: LogThread,
    pub(crate) machine: StateMachine,
    pub(crate) shortage: Arc<Shortage>,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
}

/// Log and state machine, read and not started.
struct ReadStorage<L> {
    log: ReadLog<L>,
    shortage: Arc<Shortage>,
    machine: StateMachine,
    snapshots: Arc<SnapshotDirectory>,
}

impl<L: RecordLog> ReadStorage<L> {
    fn read(
        directory: &Path,
        cluster: &str,
        log: L,
        state: Arc<dyn StateStore>,
    ) -> Result<Self, OpenError> {
        files::make_directory(directory).map_err(|e| io_error("make", directory, e))?;
        let snapshots = SnapshotDirectory::open(directory, cluster)
            .map_err(|e| io_error("read", directory, e))?;
        let snapshots = Arc::new(snapshots);
        let shortage = Arc::<Shortage>::default();
        Ok(Self {
            log: ReadLog::read(log)?,
            machine: StateMachine::open(state, Arc::clone(&snapshots), Arc::clone(&shortage))?,
            shortage,
            snapshots,
        })
    }

    fn is_pristine(&self) -> bool {
        self.log.is_pristine() && self.machine.is_pristine()
    }

    fn start(mut self) -> Result<OpenedStorage, OpenError> {
        // openraft applies the committed entries before it starts, and a node with a full disk must start, so that it can be drained.
        if let Some(applied) = self.machine.applied()
            && self.log.committed() > Some(applied)
            && self.machine.is_full()
        {
            self.log.rewind_committed(applied);
        }
        let (log, thread) = self.log.start(Arc::clone(&self.shortage))?;
        Ok(OpenedStorage {
            log,
            thread,
            machine: self.machine,
            shortage: self.shortage,
            snapshots: self.snapshots,
        })
    }
}

/// Opens log and state machine alone.
pub(crate) fn open_storage<L: RecordLog>(
    directory: &Path,
    cluster: &str,
    log: L,
    state: Arc<dyn StateStore>,
) -> Result<OpenedStorage, OpenError> {
    ReadStorage::read(directory, cluster, log, state)?.start()
}

impl Opened {
    pub(crate) fn open<L: RecordLog>(
        config: &MetadataConfig,
        log: L,
        state: Arc<dyn StateStore>,
    ) -> Result<Self, OpenError> {
        let mut read = ReadStorage::read(&config.directory, &config.cluster, log, state)?;
        let identity = Identity::open(config, read.is_pristine())?;
        let divergence = Divergence::read(&config.directory)?;
        let voter = read
            .log
            .open_voter(&config.directory, read.machine.applied())?;
        let storage = read.start()?;
        Ok(Self {
            identity,
            storage,
            voter,
            divergence,
        })
    }
}
