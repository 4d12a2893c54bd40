//! The definitions' log without its thread, for the simulator of storage faults. This is not a supported API.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex};

use openraft::storage::IOFlushed;
use openraft::type_config::TypeConfigExt as _;
use openraft::vote::RaftLeaderId as _;
use openraft::{EntryPayload, Membership};
use tokio::sync::{mpsc, oneshot, watch};

use ferrymq_journal::{Disk, Journal, JournalOptions};
use ferrymq_store::{LogSync as _, RecordLog as _, StoreError};
use ferrymq_voter::{Found, Host, LogPoint, Voter};

use super::writer::Writer;
use super::{Job, replay};
use crate::peers::lock;
use crate::raft::{LeaderId, log_point};
use crate::types::{self, LogId, PeerNode, Proposal, TypeConfig};

/// A vote, as openraft stores it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Vote {
    /// Its term.
    pub term: u64,
    /// The candidate or leader.
    pub node: u64,
    /// Whether `node` was elected.
    pub committed: bool,
}

/// What an entry does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payload {
    /// The first entry of a leader.
    Takeover,
    /// Adds a value to the contents.
    Put {
        /// The number of takeovers before it.
        epoch: u64,
        /// The number of puts before it.
        after: u64,
        /// Unique in a run.
        value: u64,
    },
    /// One set of voters, or two during a change.
    Voters(Vec<BTreeSet<u64>>),
}

/// A log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Its term and index.
    pub id: LogPoint,
    /// What it does.
    pub payload: Payload,
}

/// The stored form of a value. Every fourth takes several blocks, so that a power cut can tear its record.
#[must_use]
pub fn body(value: u64) -> Vec<u8> {
    let words = if value.is_multiple_of(4) { 600 } else { 2 };
    value.to_le_bytes().repeat(words)
}

/// The value that [`body`] stored.
///
/// # Errors
/// [`StoreError::Failed`] if these are other bytes.
pub fn value_of(bytes: &[u8]) -> Result<u64, StoreError> {
    let value = bytes.first_chunk().map(|word| u64::from_le_bytes(*word));
    value
        .filter(|value| body(*value) == bytes)
        .ok_or_else(|| failed("a stored value has changed"))
}

/// The store of one voter of either Raft group. Each change is durable when its call returns, unless noted.
#[expect(
    clippy::missing_errors_doc,
    reason = "each returns what the store reports"
)]
pub trait Store<D: Disk>: fmt::Debug {
    /// Its record of what it acknowledged.
    fn voter(&self) -> &Voter<D>;
    /// The vote that was found at the start.
    fn vote(&self) -> Vote;
    /// The log that was found at the start, from index 0 on.
    fn entries(&self) -> Result<Vec<Entry>, StoreError>;
    /// The number of applied entries.
    fn applied(&self) -> u64;
    /// The values that the applied entries have added.
    fn contents(&self) -> Result<Vec<u64>, StoreError>;
    /// Stores a vote.
    fn save_vote(&mut self, vote: Vote) -> Result<(), StoreError>;
    /// Adds entries to the log.
    fn append(&mut self, entries: &[Entry]) -> Result<(), StoreError>;
    /// Removes the entries after `kept`.
    fn truncate(&mut self, kept: Option<LogPoint>) -> Result<(), StoreError>;
    /// Applies the next committed entries. This need not be durable.
    fn apply(&mut self, entries: &[Entry]) -> Result<(), StoreError>;
    /// Does what the store does after a second without writes.
    fn idle(&mut self) -> Result<(), StoreError>;
    /// Makes the rows independent of the applied entries.
    fn checkpoint(&mut self) -> Result<(), StoreError>;
    /// Prepares an orderly stop.
    fn close(&mut self) -> Result<(), StoreError>;
}

/// Stands for the rows of the definitions, which are synced with each applied entry.
pub type AppliedEntries = Arc<Mutex<Vec<Entry>>>;

/// The definitions of one node. The log writer takes only a voter on a real disk, so this type makes the same calls in its place.
pub struct DefinitionsStore<D: Disk> {
    writer: Writer<Journal<D>>,
    syncer: ferrymq_journal::JournalSync<D>,
    found: super::Contents,
    voter: Voter<D>,
    rows: AppliedEntries,
}

impl<D: Disk> fmt::Debug for DefinitionsStore<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DefinitionsStore").finish_non_exhaustive()
    }
}

impl<D: Disk> DefinitionsStore<D> {
    /// Opens or creates the log, and reconciles it with the rows as openraft does.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] if the node would refuse to start; what the disk says.
    pub fn open(
        disk: &D,
        host: Arc<dyn Host>,
        rows: AppliedEntries,
        options: JournalOptions,
    ) -> Result<Self, StoreError> {
        let mut journal = Journal::open(disk.clone(), options)?;
        let read = replay::replay(&journal)?;
        let found = read.contents.clone();
        let applied = lock(&rows).last().map(|entry| log_id(entry.id));
        let index = |id: Option<LogId>| id.map(|id| id.index);
        let is_behind_rows = found.last() < applied;
        if found.purged > applied || is_behind_rows && index(found.last()) >= index(applied) {
            let what = "it does not match the rows";
            return Err(StoreError::corrupt(disk.path(""), None, what));
        }
        let state = Found::new(
            found.vote.map_or(0, |vote| vote.leader_id.term()),
            found.last().max(applied).map(log_point),
            journal.recovered().cut.is_some(),
        );
        let voter = Voter::open(disk, host, state, |id| {
            Some(id.index) <= index(found.purged.max(applied))
                || found
                    .entries
                    .get(&id.index)
                    .is_some_and(|entry| log_point(entry.log_id) == id)
        })?;
        journal.start()?;
        let mut store = Self {
            syncer: journal.syncer(),
            writer: Writer::new(
                journal,
                read,
                None,
                watch::Sender::default(),
                Arc::default(),
            ),
            found,
            voter,
            rows,
        };
        if is_behind_rows {
            store.checkpoint()?;
        }
        let committed = store.found.committed.map_or(0, |id| id.index + 1);
        let entries = store.entries()?.into_iter();
        *lock(&store.rows) = entries
            .take_while(|entry| {
                entry.id.index < committed || Some(entry.id.index) <= index(applied)
            })
            .collect();
        Ok(store)
    }

    fn run(&mut self, job: Job) {
        let (jobs, mut queue) = mpsc::channel(1);
        drop(jobs.try_send(job));
        self.writer.run_once(&mut queue);
    }

    /// Runs a job that is answered, and so learns of any earlier failure.
    fn ask(
        &mut self,
        job: impl FnOnce(oneshot::Sender<std::io::Result<()>>) -> Job,
    ) -> Result<(), StoreError> {
        let (done, mut answer) = oneshot::channel();
        self.run(job(done));
        answer.try_recv().map_err(failed)?.map_err(failed)
    }
}

impl<D: Disk> Store<D> for DefinitionsStore<D> {
    fn voter(&self) -> &Voter<D> {
        &self.voter
    }

    fn vote(&self) -> Vote {
        self.found.vote.map_or_else(Vote::default, |vote| Vote {
            term: vote.leader_id.term(),
            node: *vote.leader_id.node_id(),
            committed: vote.committed,
        })
    }

    /// The applied entries stand for the snapshot of purged ones.
    fn entries(&self) -> Result<Vec<Entry>, StoreError> {
        let mut entries = lock(&self.rows).clone();
        for (_, entry) in self.found.entries.range(entries.len() as u64..) {
            let payload = match &entry.payload {
                EntryPayload::Blank => Payload::Takeover,
                EntryPayload::Normal(Proposal(bytes)) => Payload::Put {
                    epoch: count(&entries, |payload| *payload == Payload::Takeover),
                    after: count(&entries, |payload| matches!(payload, Payload::Put { .. })),
                    value: value_of(bytes)?,
                },
                EntryPayload::Membership(members) => {
                    Payload::Voters(members.get_joint_config().clone())
                }
            };
            entries.push(Entry {
                id: log_point(entry.log_id),
                payload,
            });
        }
        Ok(entries)
    }

    fn applied(&self) -> u64 {
        lock(&self.rows).len() as u64
    }

    fn contents(&self) -> Result<Vec<u64>, StoreError> {
        let value = |entry: &Entry| match entry.payload {
            Payload::Put { value, .. } => Some(value),
            Payload::Takeover | Payload::Voters(_) => None,
        };
        Ok(lock(&self.rows).iter().filter_map(value).collect())
    }

    fn save_vote(&mut self, vote: Vote) -> Result<(), StoreError> {
        let stored = types::Vote {
            leader_id: LeaderId::new(vote.term, vote.node),
            committed: vote.committed,
        };
        self.ask(|done| Job::Vote { vote: stored, done })?;
        self.voter.note_vote(vote.term)
    }

    fn append(&mut self, entries: &[Entry]) -> Result<(), StoreError> {
        let stored = entries.iter().map(stored_entry).collect::<Result<_, _>>()?;
        let (done, answer) = TypeConfig::oneshot();
        self.run(Job::Append {
            entries: stored,
            done: IOFlushed::signal(done),
        });
        futures::executor::block_on(answer)
            .map_err(failed)?
            .map_err(failed)?;
        if let Some(last) = entries.last() {
            self.voter.note_last(last.id)?;
        }
        // The writer syncs the record only when no other job waits. A larger batch stands for a busy log.
        if entries.len() == 1 {
            self.voter.sync()?;
        }
        Ok(())
    }

    fn truncate(&mut self, kept: Option<LogPoint>) -> Result<(), StoreError> {
        self.voter.note_truncation(kept)?;
        let from = kept.map_or(0, |id| id.index + 1);
        self.ask(|done| Job::Truncate { from, done })
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<(), StoreError> {
        self.run(Job::Committed(entries.last().map(|entry| log_id(entry.id))));
        lock(&self.rows).extend_from_slice(entries);
        Ok(())
    }

    fn idle(&mut self) -> Result<(), StoreError> {
        self.syncer.sync_guard()
    }

    fn checkpoint(&mut self) -> Result<(), StoreError> {
        let applied = lock(&self.rows).last().map(|entry| log_id(entry.id));
        if let Some(applied) = applied {
            self.run(Job::Purge(applied));
        }
        Ok(())
    }

    fn close(&mut self) -> Result<(), StoreError> {
        self.run(Job::Stop);
        self.voter.close()
    }
}

/// The number of entries of a kind.
pub fn count(entries: &[Entry], is_counted: impl Fn(&Payload) -> bool) -> u64 {
    entries
        .iter()
        .filter(|entry| is_counted(&entry.payload))
        .count() as u64
}

fn stored_entry(entry: &Entry) -> Result<types::Entry, StoreError> {
    let payload = match &entry.payload {
        Payload::Takeover => EntryPayload::Blank,
        Payload::Put { value, .. } => EntryPayload::Normal(Proposal(body(*value).into())),
        Payload::Voters(sets) => {
            let nodes = sets.iter().flatten().map(|id| (*id, PeerNode::default()));
            let members = Membership::new(sets.clone(), BTreeMap::from_iter(nodes));
            EntryPayload::Membership(members.map_err(failed)?)
        }
    };
    Ok(types::Entry {
        log_id: log_id(entry.id),
        payload,
    })
}

fn log_id(id: LogPoint) -> LogId {
    LogId::new_term_index(id.term, id.index)
}

/// An error of the simulated store itself.
pub fn failed(cause: impl ToString) -> StoreError {
    StoreError::Failed {
        cause: cause.to_string(),
    }
}
