//! A replica's store without its threads, for the simulator of storage faults and for chaos runs.

use std::path::Path;
use std::sync::Arc;

use openraft::EntryPayload;

use ferrymq_journal::{Disk, Journal, JournalOptions};
use ferrymq_raft::sim::{Entry, Payload, Store, Vote, body, failed, members, value_of};
use ferrymq_raft::voter::{Host, LogPoint, Voter};
use ferrymq_store::conformance::message;
use ferrymq_store::memory::{MemoryDisk, MemoryRows};
use ferrymq_store::{LogSync as _, QueueManagerStore, RecoveredRow, StoreError, StoreOptions};
use ferrymq_store_rocksdb::RocksOptions;
use ferrymq_types::{Epoch, Position, WriteSet};

use super::ReplicaReader;
use super::applied_log::{AppliedLog, apply};
use super::directory::{JOURNAL, current_rows};
use super::raft_log::RaftLog;
use super::record::LogRecord;
use super::state_file::{DurableState, StateFile};
use crate::command::Command;
use crate::platform::{OsDisk, RocksRows};
use crate::types::{self, log_point};

/// One replica, with its rows in memory. Each value is a message.
#[derive(Debug)]
pub struct SimReplica<D: Disk> {
    log: Arc<RaftLog<D>>,
    store: QueueManagerStore<AppliedLog<D>, MemoryRows>,
    voter: Voter<D>,
}

impl<D: Disk> SimReplica<D> {
    /// Creates the files of an empty replica.
    ///
    /// # Errors
    /// What the disk says.
    pub fn create(disk: &D, options: JournalOptions) -> Result<(), StoreError> {
        Journal::open(disk.clone(), options)?.mark_as_replica()?;
        StateFile::create(disk, &DurableState::default())
    }

    /// Opens a replica as [`super::ReplicaStore::open`] does.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] for damage; what the disk says.
    pub fn open(
        disk: &D,
        host: Arc<dyn Host>,
        rows: &MemoryDisk,
        options: JournalOptions,
    ) -> Result<Self, StoreError> {
        let log = Arc::new(RaftLog::open(disk, options)?);
        let voter = log.open_voter(disk, host)?;
        let (store, _) = QueueManagerStore::open(
            AppliedLog::open(log.clone())?,
            |recovered| rows.open_rows(recovered),
            StoreOptions::DEFAULTS,
            &mut |_| Ok(()),
        )?;
        Ok(Self { log, store, voter })
    }

    fn read(&self, first: u64, end: u64) -> Result<Vec<types::Entry>, StoreError> {
        let sources = self.log.index().sources(first..end, u64::MAX);
        self.log.read(sources)
    }
}

impl<D: Disk> Store<D> for SimReplica<D> {
    fn voter(&self) -> &Voter<D> {
        &self.voter
    }

    fn vote(&self) -> Vote {
        let vote = self.log.state_file().state().vote;
        vote.map_or_else(Vote::default, Vote::from)
    }

    fn entries(&self) -> Result<Vec<Entry>, StoreError> {
        self.read(0, u64::MAX)?.iter().map(plain_entry).collect()
    }

    fn applied(&self) -> u64 {
        self.store
            .log()
            .meta()
            .last_log_id
            .map_or(0, |id| id.index + 1)
    }

    fn contents(&self) -> Result<Vec<u64>, StoreError> {
        let (reader, mut values) = (self.store.reader(), Vec::new());
        reader.dump(&mut |row| {
            if let RecoveredRow::Message { row, .. } = row {
                values.push(value_of(&reader.fetch_body(row.body)?.unwrap_or_default())?);
            }
            Ok(())
        })?;
        Ok(values)
    }

    fn save_vote(&mut self, vote: Vote) -> Result<(), StoreError> {
        self.log
            .state_file()
            .update(|state| state.vote = Some(vote.into()))?;
        self.voter.note_vote(vote.term)
    }

    fn append(&mut self, entries: &[Entry]) -> Result<(), StoreError> {
        let stored: Vec<_> = entries.iter().map(stored_entry).collect::<Result<_, _>>()?;
        for entry in &stored {
            self.log.index().push(entry.clone());
        }
        self.log.write(&stored, &mut Err)?;
        self.log.syncer().sync()?;
        entries
            .last()
            .map_or(Ok(()), |last| self.voter.note_last(last.id))
    }

    fn truncate(&mut self, kept: Option<LogPoint>) -> Result<(), StoreError> {
        self.voter.note_truncation(kept)?;
        self.log
            .truncate(kept.map_or(0, |id| id.index + 1), &mut Err)
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<(), StoreError> {
        let first = self.applied();
        for entry in self.read(first, first + entries.len() as u64)? {
            apply(&mut self.store, &entry)?;
        }
        Ok(())
    }

    fn idle(&mut self) -> Result<(), StoreError> {
        self.log.write_record(LogRecord::default(), &mut Err)?;
        self.log.syncer().sync()?;
        self.log.syncer().sync_guard()?;
        self.voter.sync()
    }

    fn checkpoint(&mut self) -> Result<(), StoreError> {
        match self.store.begin_checkpoint()? {
            Some(job) => self.store.finish_checkpoint(job.run(&mut |_| {})),
            None => Ok(()),
        }
    }

    fn close(&mut self) -> Result<(), StoreError> {
        self.idle()?;
        self.voter.close()
    }
}

fn stored_entry(entry: &Entry) -> Result<types::Entry, StoreError> {
    let payload = match entry.payload {
        Payload::Takeover => EntryPayload::Normal(Command::takeover(1)),
        Payload::Put {
            epoch,
            after,
            value,
        } => {
            let set = WriteSet {
                position: Position::new(after + 1),
                changes: message(1, after + 1, body(value)),
            };
            let note = value.to_le_bytes();
            let commands = Command::batch(
                &[set],
                Epoch::new(epoch),
                Position::new(after),
                Some(&note),
                u64::MAX,
            );
            EntryPayload::Normal(commands?.swap_remove(0))
        }
        Payload::Voters(ref sets) => EntryPayload::Membership(members(sets)),
    };
    Ok(types::Entry {
        log_id: ferrymq_raft::log_id(entry.id),
        payload,
    })
}

fn plain_entry(entry: &types::Entry) -> Result<Entry, StoreError> {
    let payload = match &entry.payload {
        EntryPayload::Blank => return Err(failed("the log has an entry that was never written")),
        EntryPayload::Membership(members) => Payload::Voters(members.get_joint_config().clone()),
        EntryPayload::Normal(command) => {
            let header = command.header();
            match header.note.as_deref().and_then(<[u8]>::first_chunk) {
                Some(note) => Payload::Put {
                    epoch: header.epoch,
                    after: header.after,
                    value: u64::from_le_bytes(*note),
                },
                None => Payload::Takeover,
            }
        }
    };
    Ok(Entry {
        id: log_point(entry.log_id),
        payload,
    })
}

fn stopped_log(directory: &Path) -> Result<RaftLog<OsDisk>, StoreError> {
    let options = JournalOptions {
        reserve_bytes: 0,
        prepare_in_background: false,
        ..JournalOptions::DEFAULTS
    };
    RaftLog::open(&OsDisk::existing(&directory.join(JOURNAL)), options)
}

/// The number of entries that the stopped replica in `directory` has received.
///
/// # Errors
/// [`StoreError::InUse`]; [`StoreError::Corrupt`]; I/O errors.
pub fn stopped_log_end(directory: &Path) -> Result<u64, StoreError> {
    Ok(stopped_log(directory)?.index().next_index())
}

/// Applies the first `end` entries of a stopped replica and reads the result. The replica must not be started again.
///
/// # Errors
/// As [`stopped_log_end`]; what `read` returned.
pub fn open_stopped<T>(
    directory: &Path,
    end: u64,
    read: impl FnOnce(&ReplicaReader) -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    let log = stopped_log(directory)?;
    log.commit(end);
    let rows = current_rows(directory, log.state_file().state().installs);
    let (store, _) = QueueManagerStore::open(
        AppliedLog::open(Arc::new(log))?,
        |recovered| RocksRows::open(&rows, recovered, RocksOptions::DEFAULTS),
        StoreOptions::DEFAULTS,
        &mut |_| Ok(()),
    )?;
    read(&store.reader())
}
