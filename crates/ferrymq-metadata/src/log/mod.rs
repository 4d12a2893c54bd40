//! The Raft log on a record log (in production: the journal, in a directory of its own).
//!
//! Every entry that is not purged is in memory; the record log holds what memory is rebuilt from at open. One thread owns the record
//! log: it takes all writes that wait, appends them, syncs once, and answers them in order. So entries, votes, truncations and purges
//! become durable in the order in which Raft asked for them. A failed sync ends the log, unless the record log recovers from it.

pub mod sim;
mod stored;
mod view;
mod writer;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::path::Path;
use std::sync::Arc;

use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::{LogIdOptionExt as _, OptionalSend};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};

use ferrymq_journal::{Disk, OsDisk};
use ferrymq_raft::voter::{self, Found, Host, OsHost};
use ferrymq_store::{RecordLog, StoreError};

use crate::config::{LOG_QUEUE_MAX, PEER_MESSAGE_BYTES_MAX, REPLICATED_ENTRIES_MAX};
use crate::shortage::Shortage;
use crate::types::Voter;
use crate::types::{Entry, TypeConfig};
use ferrymq_raft::{LogId, Vote};
use ferrymq_raft::{half_open, is_new_vote, log_id, log_point};

use stored::Stored;
pub(crate) use view::LogView;
pub(crate) use writer::LogThread;

/// What the log holds.
#[derive(Debug, Clone, Default)]
struct Contents {
    entries: BTreeMap<u64, Entry>,
    purged: Option<LogId>,
    vote: Option<Vote>,
    committed: Option<LogId>,
}

impl Contents {
    fn last(&self) -> Option<LogId> {
        self.entries
            .last_key_value()
            .map(|(_, entry)| entry.log_id)
            .or(self.purged)
    }

    /// Whether the log has the entry, or has purged its index.
    fn has(&self, id: LogId) -> bool {
        self.purged.is_some_and(|purged| id.index <= purged.index)
            || (self.entries.get(&id.index)).is_some_and(|entry| entry.log_id == id)
    }

    /// Compares the log with the voter's record. `applied` is the state machine's last entry.
    fn open_voter<D: Disk>(
        &self,
        disk: &D,
        host: Arc<dyn Host>,
        applied: Option<LogId>,
        has_discarded_tail: bool,
    ) -> Result<voter::Voter<D>, StoreError> {
        let found = Found::new(
            self.vote.map_or(0, |vote| vote.leader_id.term),
            self.last().max(applied).map(log_point),
            has_discarded_tail,
        );
        voter::Voter::open(disk, host, found, |point| {
            self.has(log_id(point)) || applied.is_some_and(|id| id.index >= point.index)
        })
    }

    fn truncate_from(&mut self, index: u64) {
        self.entries.split_off(&index);
    }

    fn purge(&mut self, upto: LogId) {
        self.entries.retain(|index, _| *index > upto.index);
        self.purged = self.purged.max(Some(upto));
    }
}

/// A write that the log's thread is asked for.
enum Job {
    Append {
        entries: Vec<Entry>,
        done: IOFlushed<TypeConfig>,
    },
    /// Takes back entries from this index on.
    Truncate {
        from: u64,
        done: oneshot::Sender<io::Result<()>>,
    },
    Purge(LogId),
    Vote {
        vote: Vote,
        done: oneshot::Sender<io::Result<()>>,
    },
    Committed(Option<LogId>),
    /// Ends the thread once everything before is done.
    Stop,
}

/// The Raft log.
#[derive(Debug)]
pub(crate) struct LogStorage {
    contents: Arc<Mutex<Contents>>,
    jobs: mpsc::Sender<Job>,
}

/// Reads the Raft log.
pub(crate) struct LogReader {
    contents: Arc<Mutex<Contents>>,
}

/// A log that was read but not written to yet.
pub(crate) struct ReadLog<L> {
    log: L,
    read: Stored,
    voter: Option<Arc<Voter>>,
}

impl<L: RecordLog> ReadLog<L> {
    /// Reads the log. Changes nothing.
    ///
    /// # Errors
    /// [`StoreError`]: it cannot be read, or what it holds makes no sense.
    pub(crate) fn read(log: L) -> Result<Self, StoreError> {
        let read = Stored::read(&log)?;
        Ok(Self {
            log,
            read,
            voter: None,
        })
    }

    /// Compares the log with the voter's record in `directory`, which the log then keeps up to date. `applied` is the state
    /// machine's last entry.
    ///
    /// # Errors
    /// [`StoreError`] if the record cannot be read or written.
    pub(crate) fn open_voter(
        &mut self,
        directory: &Path,
        applied: Option<LogId>,
    ) -> Result<Arc<Voter>, StoreError> {
        let (disk, host) = (
            OsDisk::existing(directory),
            Arc::new(OsHost::new(directory)),
        );
        let is_cut = self.log.recovered().cut.is_some();
        let voter = (self.read.contents).open_voter(&disk, host, applied, is_cut)?;
        Ok(Arc::clone(self.voter.insert(Arc::new(voter))))
    }

    /// The last entry that is known to be committed.
    pub(crate) const fn committed(&self) -> Option<LogId> {
        self.read.contents.committed
    }

    /// Forgets that later entries are committed, as a power cut may. Raft learns it again from a majority.
    pub(crate) const fn rewind_committed(&mut self, to: LogId) {
        self.read.contents.committed = Some(to);
    }

    /// Whether nothing was ever written.
    pub(crate) fn is_pristine(&self) -> bool {
        !self.read.has_records && self.log.recovered().guard.checkpoint.get() == 0
    }

    /// Starts the thread that writes.
    ///
    /// # Errors
    /// [`StoreError`] if the log cannot start its epoch, or the system has no thread to give.
    pub(crate) fn start(
        self,
        shortage: Arc<Shortage>,
    ) -> Result<(LogStorage, LogThread), StoreError> {
        let Self {
            mut log,
            read,
            voter,
        } = self;
        log.start()?;
        let contents = Arc::new(Mutex::new(read.contents.clone()));
        let (jobs, queue) = mpsc::channel(LOG_QUEUE_MAX);
        let (crowded, crowding) = watch::channel(0);
        let thread = writer::Writer::new(log, read, voter, crowded, shortage).spawn(queue)?;
        let storage = LogStorage {
            contents,
            jobs: jobs.clone(),
        };
        Ok((
            storage,
            LogThread {
                thread: Some(thread),
                jobs,
                crowding,
            },
        ))
    }
}

fn stopped() -> io::Error {
    io::Error::other("the log has stopped after a failed write or at shutdown")
}

impl LogStorage {
    pub(crate) fn view(&self) -> LogView {
        LogView(Arc::clone(&self.contents))
    }

    async fn ask(&self, job: Job) -> io::Result<()> {
        self.jobs.send(job).await.map_err(|_| stopped())
    }
}

impl RaftLogStorage<TypeConfig> for LogStorage {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let contents = self.contents.lock();
        Ok(LogState {
            last_purged_log_id: contents.purged,
            last_log_id: contents.last(),
        })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        LogReader {
            contents: Arc::clone(&self.contents),
        }
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let stored = self.contents.lock().vote;
        if is_new_vote(stored, vote) {
            let (done, saved) = oneshot::channel();
            self.ask(Job::Vote { vote: *vote, done }).await?;
            saved.await.map_err(|_| stopped())??;
        }
        self.contents.lock().vote = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        self.contents.lock().committed = committed;
        self.ask(Job::Committed(committed)).await
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.contents.lock().committed)
    }

    async fn append<I>(&mut self, entries: I, done: IOFlushed<TypeConfig>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        {
            let mut contents = self.contents.lock();
            for entry in &entries {
                contents.entries.insert(entry.log_id.index, entry.clone());
            }
        }
        self.ask(Job::Append { entries, done }).await
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let from = last.next_index();
        self.contents.lock().truncate_from(from);
        // Raft applies the entries that replace these as soon as this returns: after a crash the log must not be older than the rows.
        let (done, synced) = oneshot::channel();
        self.ask(Job::Truncate { from, done }).await?;
        synced.await.map_err(|_| stopped())?
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        self.contents.lock().purge(upto);
        self.ask(Job::Purge(upto)).await
    }
}

impl RaftLogReader<TypeConfig> for LogReader {
    async fn try_get_log_entries<R>(&mut self, range: R) -> Result<Vec<Entry>, io::Error>
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let contents = self.contents.lock();
        let entries = contents.entries.range(half_open(range));
        Ok(entries.map(|(_, entry)| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.contents.lock().vote)
    }

    /// At most what fits in one message between nodes, and at least one entry.
    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        let contents = self.contents.lock();
        let mut room = PEER_MESSAGE_BYTES_MAX / 2;
        let mut found = Vec::new();
        for entry in contents
            .entries
            .range(half_open(start..end))
            .map(|(_, e)| e)
        {
            let bytes = writer::entry_bytes(entry);
            if !found.is_empty() && (bytes > room || found.len() as u64 >= REPLICATED_ENTRIES_MAX) {
                break;
            }
            room = room.saturating_sub(bytes);
            found.push(entry.clone());
        }
        Ok(found)
    }
}
