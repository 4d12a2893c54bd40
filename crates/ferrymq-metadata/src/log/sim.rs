//! The definitions' log without its thread, for the simulator of storage faults. This is not a supported API.

use std::fmt;
use std::sync::Arc;

use openraft::EntryPayload;
use openraft::storage::IOFlushed;
use openraft::type_config::TypeConfigExt as _;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};

use ferrymq_journal::{Disk, Journal, JournalOptions};
use ferrymq_raft::sim::{Entry, Payload, Store, Vote, body, count, failed, members, value_of};
use ferrymq_raft::voter::{Host, LogPoint, Voter};
use ferrymq_raft::{LogId, log_id, log_point};
use ferrymq_store::{LogSync as _, RecordLog as _, StoreError};

use super::Job;
use super::stored::Stored;
use super::writer::Writer;
use crate::types::{self, Proposal, TypeConfig};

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
        let read = Stored::read(&journal)?;
        let found = read.contents.clone();
        let applied = rows.lock().last().map(|entry| log_id(entry.id));
        let index = |id: Option<LogId>| id.map(|id| id.index);
        let is_behind_rows = found.last() < applied;
        if found.purged > applied || is_behind_rows && index(found.last()) >= index(applied) {
            let what = "it does not match the rows";
            return Err(StoreError::corrupt(disk.path(""), None, what));
        }
        let is_cut = journal.recovered().cut.is_some();
        let voter = found.open_voter(disk, host, applied, is_cut)?;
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
        *store.rows.lock() = entries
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
        self.found.vote.map_or_else(Vote::default, Vote::from)
    }

    /// The applied entries stand for the snapshot of purged ones.
    fn entries(&self) -> Result<Vec<Entry>, StoreError> {
        let mut entries = self.rows.lock().clone();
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
        self.rows.lock().len() as u64
    }

    fn contents(&self) -> Result<Vec<u64>, StoreError> {
        let value = |entry: &Entry| match entry.payload {
            Payload::Put { value, .. } => Some(value),
            Payload::Takeover | Payload::Voters(_) => None,
        };
        Ok(self.rows.lock().iter().filter_map(value).collect())
    }

    fn save_vote(&mut self, vote: Vote) -> Result<(), StoreError> {
        self.ask(|done| Job::Vote {
            vote: vote.into(),
            done,
        })?;
        self.voter.note_vote(vote.term)
    }

    fn append(&mut self, entries: &[Entry]) -> Result<(), StoreError> {
        let stored = entries.iter().map(stored_entry).collect();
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
        self.rows.lock().extend_from_slice(entries);
        Ok(())
    }

    fn idle(&mut self) -> Result<(), StoreError> {
        self.syncer.sync_guard()
    }

    fn checkpoint(&mut self) -> Result<(), StoreError> {
        let applied = self.rows.lock().last().map(|entry| log_id(entry.id));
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

fn stored_entry(entry: &Entry) -> types::Entry {
    let payload = match &entry.payload {
        Payload::Takeover => EntryPayload::Blank,
        Payload::Put { value, .. } => EntryPayload::Normal(Proposal(body(*value).into())),
        Payload::Voters(sets) => EntryPayload::Membership(members(sets)),
    };
    types::Entry {
        log_id: log_id(entry.id),
        payload,
    }
}
