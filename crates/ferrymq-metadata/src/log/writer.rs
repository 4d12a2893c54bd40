//! The thread that writes the Raft log.
//!
//! The record log gets segments back when nothing that is still needed lies in them. Purges say what is not needed; but votes come
//! without purges, and a quiet group may keep entries for years. So when the record log is half full, what lies there and is still
//! needed is written again at its head (rule U20). If that is much, a snapshot is asked for, which lets Raft purge.

use std::io;
use std::sync::Arc;
use std::thread;

use openraft::EntryPayload;
use tokio::sync::{mpsc, watch};

use ferrymq_raft::{LogId, log_point};
use ferrymq_store::{LogSync as _, RecordLog, RowCounts, StoreError, crash_point, with_cause};
use ferrymq_types::Position;

use super::Job;
use super::stored::{LogRecord, Stored};
use crate::shortage::Shortage;
use crate::types::{Entry, Voter};

/// Writes that share one sync.
const GATHERED_MAX: usize = 256;
/// Bytes of entries in one record, if the record log allows as many.
const RECORD_BYTES_MAX: usize = 1024 * 1024;
/// What an entry takes beside its payload, at most, in bytes.
const ENTRY_OVERHEAD: usize = 64;

/// Bytes of an entry, about.
pub(super) fn entry_bytes(entry: &Entry) -> usize {
    let payload = match &entry.payload {
        EntryPayload::Blank => 0,
        EntryPayload::Normal(proposal) => proposal.0.len(),
        EntryPayload::Membership(members) => members
            .nodes()
            .map(|(_, n)| n.name.len() + n.address.len() + ENTRY_OVERHEAD)
            .sum(),
    };
    payload.saturating_add(ENTRY_OVERHEAD)
}

/// Owns the record log.
pub(super) struct Writer<L: RecordLog> {
    log: L,
    sync: L::Sync,
    /// Absent in the storage conformance suite.
    voter: Option<Arc<Voter>>,
    /// What is in the log, in the order of the writes; memory that readers see may be ahead.
    stored: Stored,
    /// Bytes appended since what is needed was last moved to the head.
    since_moved: u64,
    crowded: watch::Sender<u64>,
    shortage: Arc<Shortage>,
    failed: Option<String>,
}

impl<L: RecordLog> Writer<L> {
    pub(super) fn new(
        log: L,
        stored: Stored,
        voter: Option<Arc<Voter>>,
        crowded: watch::Sender<u64>,
        shortage: Arc<Shortage>,
    ) -> Self {
        Self {
            sync: log.syncer(),
            since_moved: log.usage().used,
            log,
            voter,
            stored,
            crowded,
            shortage,
            failed: None,
        }
    }

    pub(super) fn spawn(
        mut self,
        mut queue: mpsc::Receiver<Job>,
    ) -> Result<thread::JoinHandle<()>, StoreError> {
        thread::Builder::new()
            .name("raft-log".to_owned())
            .spawn(move || while self.run_once(&mut queue) {})
            .map_err(|e| StoreError::io("start the thread of", "the Raft log", e))
    }

    /// Gathers what waits, makes it durable, answers. False when it is time to end.
    pub(super) fn run_once(&mut self, queue: &mut mpsc::Receiver<Job>) -> bool {
        let Some(first) = queue.blocking_recv() else {
            self.end();
            return false;
        };
        let mut jobs = vec![first];
        jobs.extend(std::iter::from_fn(|| queue.try_recv().ok()).take(GATHERED_MAX - 1));
        let has = |is_it: fn(&Job) -> bool| jobs.iter().any(is_it);
        let stops = has(|job| matches!(job, Job::Stop));
        let votes = has(|job| matches!(job, Job::Vote { .. }));
        let purges = has(|job| matches!(job, Job::Purge(_)));
        let last_before = self.stored.contents.last();
        self.attempt(|writer| jobs.iter().try_for_each(|job| writer.perform(job)));
        if has(|job| !matches!(job, Job::Committed(_) | Job::Stop)) {
            self.attempt(|writer| {
                crash_point("raft.before_sync");
                writer.shortage.wait_out(|| writer.sync.sync())?;
                writer.note_synced(votes, last_before)?;
                crash_point("raft.after_sync");
                Ok(())
            });
        }
        for job in jobs {
            let result = self
                .failed
                .clone()
                .map_or(Ok(()), |cause| Err(io::Error::other(cause)));
            match job {
                Job::Append { done, .. } => done.io_completed(result),
                // After a shutdown of Raft, nobody waits.
                Job::Vote { done, .. } | Job::Truncate { done, .. } => drop(done.send(result)),
                Job::Purge(_) | Job::Committed(_) | Job::Stop => {}
            }
        }
        self.attempt(|writer| writer.make_room(purges));
        if queue.is_empty() {
            self.attempt(|writer| writer.tell_voter(Voter::sync));
        }
        if stops {
            self.end();
        }
        !stops
    }

    /// Nothing is written after a failure, because what reached the disk since the last sync is unknown. Raft hears of it at its
    /// next write.
    fn attempt(&mut self, write: impl FnOnce(&mut Self) -> Result<(), StoreError>) {
        if self.failed.is_none()
            && let Err(error) = write(self)
        {
            let cause = with_cause(&error);
            tracing::error!(%cause, "the Raft log failed; stopping this node's metadata service");
            self.failed = Some(cause);
        }
    }

    fn perform(&mut self, job: &Job) -> Result<(), StoreError> {
        let mut record = LogRecord::default();
        match *job {
            Job::Append { ref entries, .. } => return self.append(entries),
            Job::Vote { vote, .. } => {
                crash_point("raft.before_vote");
                record.vote = Some(vote);
            }
            Job::Truncate { from, .. } => {
                let contents = &self.stored.contents;
                let kept = contents.entries.range(..from).next_back();
                let kept = kept.map(|(_, entry)| entry.log_id).or(contents.purged);
                self.tell_voter(|voter| voter.note_truncation(kept.map(log_point)))?;
                record.truncated_from = Some(from);
            }
            Job::Purge(upto) => {
                crash_point("raft.before_purge");
                record = self.summary();
                record.purged = record.purged.max(Some(upto));
            }
            Job::Committed(None) | Job::Stop => return Ok(()),
            Job::Committed(committed) => record.committed = committed,
        }
        self.write(record)
    }

    fn tell_voter(
        &self,
        note: impl Fn(&Voter) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let voter = self.voter.as_ref();
        voter.map_or(Ok(()), |voter| self.shortage.wait_out(|| note(voter)))
    }

    /// Records what the last sync made durable, before it is acknowledged.
    fn note_synced(&self, has_voted: bool, last_before: Option<LogId>) -> Result<(), StoreError> {
        if let Some(vote) = self.stored.contents.vote.filter(|_| has_voted) {
            self.tell_voter(|voter| voter.note_vote(vote.leader_id.term))?;
        }
        match self
            .stored
            .contents
            .last()
            .filter(|last| Some(*last) != last_before)
        {
            Some(last) => self.tell_voter(|voter| voter.note_last(log_point(last))),
            None => Ok(()),
        }
    }

    fn end(&mut self) {
        self.attempt(|writer| {
            writer.sync.sync()?;
            writer.sync.sync_guard()?;
            writer.tell_voter(Voter::close)
        });
    }

    fn write(&mut self, record: LogRecord) -> Result<(), StoreError> {
        /// Records take whole blocks.
        const BLOCK: u64 = 4096;
        let bytes = record.encode();
        crash_point("raft.before_append");
        let appended = self
            .shortage
            .wait_out(|| match self.log.append(1, &[&bytes]) {
                Err(StoreError::NoSpace { .. }) => {
                    self.log.release_reserve()?;
                    self.log.append(1, &[&bytes])
                }
                appended => appended,
            })?;
        crash_point("raft.after_append");
        let blocks = (bytes.len() as u64).div_ceil(BLOCK).saturating_add(1);
        self.since_moved = self
            .since_moved
            .saturating_add(blocks.saturating_mul(BLOCK));
        self.stored.apply(record, appended.last);
        Ok(())
    }

    /// Writes entries in as few records as they fit in.
    fn append(&mut self, entries: &[Entry]) -> Result<(), StoreError> {
        let room = usize::try_from(self.log.payload_bytes_max())
            .unwrap_or(usize::MAX)
            .min(RECORD_BYTES_MAX);
        let mut rest = entries;
        while !rest.is_empty() {
            let mut bytes = 0_usize;
            let fit = rest
                .iter()
                .take_while(|entry| {
                    bytes = bytes.saturating_add(entry_bytes(entry));
                    bytes <= room
                })
                .count()
                .max(1);
            let (now, later) = rest.split_at(fit);
            self.write(LogRecord {
                entries: now.to_vec(),
                ..LogRecord::default()
            })?;
            rest = later;
        }
        Ok(())
    }

    /// Repeats the vote, the purge and the commit index, so that no older record is needed for them.
    fn summary(&self) -> LogRecord {
        let contents = &self.stored.contents;
        LogRecord {
            purged: contents.purged,
            vote: contents.vote,
            committed: contents.committed,
            ..LogRecord::default()
        }
    }

    /// Gives segments back after a purge, and moves what is needed to the head when the log is half full.
    fn make_room(&mut self, purged: bool) -> Result<(), StoreError> {
        if let Err(error) = self.log.restore_reserve() {
            tracing::debug!(%error, "restore the reserve of the Raft log");
        }
        let usage = self.log.usage();
        let crowded = usage.used > usage.limit / 2 && self.since_moved > usage.limit / 8;
        if crowded {
            let (mut needed, mut excess) = (0_u64, None);
            for (index, entry) in self.stored.contents.entries.iter().rev() {
                let bytes = entry_bytes(entry);
                // A large entry may leave as much unused at the end of a segment.
                let copies = if bytes > RECORD_BYTES_MAX { 2 } else { 1 };
                needed = needed.saturating_add((bytes as u64).saturating_mul(copies));
                excess = excess.or((needed > usage.limit / 8).then_some(*index));
            }
            if let Some(index) = excess {
                self.crowded.send_replace(index);
            }
            // More than a quarter would not fit beside the old copies for long; the snapshot will help.
            if needed < usage.limit / 4 {
                self.move_to_head()?;
            }
            self.since_moved = 0;
        }
        if purged || crowded {
            self.recycle()?;
        }
        Ok(())
    }

    fn move_to_head(&mut self) -> Result<(), StoreError> {
        let entries: Vec<Entry> = self.stored.contents.entries.values().cloned().collect();
        self.append(&entries)?;
        self.write(self.summary())?;
        self.shortage.wait_out(|| self.sync.sync()).map(drop)
    }

    /// Gives back every segment before the first record that is needed.
    fn recycle(&mut self) -> Result<(), StoreError> {
        let Some(needed) = self.stored.first_needed() else {
            return Ok(());
        };
        let free = Position::new(needed.get().saturating_sub(1));
        if free <= self.log.recovered().guard.checkpoint {
            return Ok(());
        }
        self.shortage.wait_out(|| {
            self.sync.checkpoint(free, &RowCounts::default())?;
            self.log.recycle(free)
        })?;
        crash_point("raft.after_purge");
        Ok(())
    }
}

/// The running thread.
#[derive(Debug)]
pub(crate) struct LogThread {
    pub(super) thread: Option<thread::JoinHandle<()>>,
    pub(super) jobs: mpsc::Sender<Job>,
    /// Changes when the log is crowded, to the index up to which entries should be purged.
    pub(crate) crowding: watch::Receiver<u64>,
}

impl LogThread {
    /// Ends the thread once all writes before are done, and waits for it: afterwards the record log is closed.
    pub(crate) async fn stop(&mut self) {
        // An error says that the thread has ended already.
        drop(self.jobs.send(Job::Stop).await);
        if let Some(thread) = self.thread.take() {
            let joined = tokio::task::spawn_blocking(move || thread.join()).await;
            if !matches!(joined, Ok(Ok(()))) {
                tracing::error!("the thread of the Raft log panicked");
            }
        }
    }
}
