//! The thread that writes the Raft log. It performs writes in order, and syncs once for all appends that are waiting.

use std::time::Duration;

use openraft::LogIdOptionExt as _;
use openraft::storage::IOFlushed;
use tokio::sync::oneshot;

use ferrymq_raft::voter::SYNC_INTERVAL;
use ferrymq_store::{LogSync as _, StoreError};

use super::maintenance::Request;
use super::raft_log::OnFull;
use super::record::LogRecord;
use super::shared::Shared;
use crate::platform::{Instant, mpsc, thread};
use crate::types::{Entry, LogId, TypeConfig, Vote, log_point};

/// After this long without a write, the commit index and the journal's guard are saved.
const IDLE: Duration = Duration::from_secs(1);

/// How often a write that found no room is tried again.
const RETRY: Duration = Duration::from_millis(20);

pub(super) enum Write {
    Append(Vec<Entry>, IOFlushed<TypeConfig>),
    /// Answered once it is durable.
    Change(Change, oneshot::Sender<()>),
    Stop,
}

pub(super) enum Change {
    Vote(Vote),
    TruncateAfter(Option<LogId>),
    Purge(LogId),
    /// Stores the divergence that is in memory, or its absence.
    Divergence,
}

pub(super) fn run(shared: &Shared, writes: &mpsc::Receiver<Write>) {
    let mut writer = Writer {
        shared,
        saved: (shared.log.committed_end(), 0),
        segments: (0, 0),
        voter_sync_due: Instant::now(),
    };
    if let Err(error) = writer.run(writes) {
        shared.fail(&error);
    }
    for write in writes.try_iter() {
        if let Write::Append(_, done) = write {
            done.io_completed(Err(shared.fail(&shared.stop_cause())));
        }
    }
}

struct Writer<'a> {
    shared: &'a Shared,
    /// The commit index and the end of the log when the writer was last idle.
    saved: (u64, u64),
    /// The segments that the log occupied and pinned at the last compaction.
    segments: (u64, u64),
    voter_sync_due: Instant,
}

impl Writer<'_> {
    fn run(&mut self, writes: &mpsc::Receiver<Write>) -> Result<(), StoreError> {
        loop {
            let mut next = writes.recv_timeout(IDLE).ok();
            if next.is_none() {
                self.idle()?;
            }
            let (mut entries, mut callbacks) = (Vec::new(), Vec::new());
            while let Some(Write::Append(more, done)) = next {
                entries.extend(more);
                callbacks.push(done);
                next = writes.try_recv().ok();
            }
            self.append(&entries, callbacks)?;
            if !entries.is_empty() {
                self.sync_voter_if_due()?;
            }
            match next {
                Some(Write::Stop) => {
                    self.save_progress()?;
                    return self.shared.voter.close();
                }
                Some(Write::Change(change, done)) => {
                    timed(self.shared, || self.change(change))?;
                    done.send(()).ok();
                }
                Some(Write::Append(..)) | None => {}
            }
            self.compact()?;
        }
    }

    fn append(
        &self,
        entries: &[Entry],
        callbacks: Vec<IOFlushed<TypeConfig>>,
    ) -> Result<(), StoreError> {
        let log = &self.shared.log;
        let mut result = Ok(());
        if let Some(last) = entries.last() {
            result = timed(self.shared, || {
                self.waiting_for_room(|on_full| log.write(entries, on_full))?;
                log.syncer().sync()?;
                self.shared.voter.note_last(log_point(last.log_id))
            });
        }
        for done in callbacks {
            done.io_completed(
                result
                    .as_ref()
                    .copied()
                    .map_err(|error| self.shared.fail(error)),
            );
        }
        result
    }

    fn change(&self, change: Change) -> Result<(), StoreError> {
        let log = &self.shared.log;
        match change {
            Change::Vote(vote) => {
                log.state_file().update(|state| state.vote = Some(vote))?;
                self.shared.voter.note_vote(vote.leader_id.term)?;
                *self.shared.vote.lock() = Some(vote);
                Ok(())
            }
            Change::TruncateAfter(kept) => {
                self.shared.voter.note_truncation(kept.map(log_point))?;
                self.waiting_for_room(|on_full| log.truncate(kept.next_index(), on_full))
            }
            Change::Divergence => {
                let divergence = self.shared.divergence.lock().clone();
                log.state_file()
                    .update(|state| state.divergence = divergence)
            }
            Change::Purge(upto) => {
                log.index().purge(Some(upto));
                log.compact(u64::MAX).map(drop)
            }
        }
    }

    /// Runs a write, which waits while the journal or the disk is full: an error would end Raft.
    fn waiting_for_room(
        &self,
        write: impl FnOnce(&mut OnFull<'_>) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let shared = self.shared;
        let result = write(&mut |error| {
            // Entries that did fit must be applied, so that a checkpoint can free them.
            shared.written.notify_waiters();
            if shared
                .stall
                .lock()
                .replace(ferrymq_store::with_cause(&error))
                .is_none()
            {
                shared.request(Request::Review);
            }
            thread::sleep(RETRY);
            // Waiting for room does not make the disk slow.
            shared.latency.lock().begin(Instant::now());
            shared.check()
        });
        *shared.stall.lock() = None;
        shared.written.notify_waiters();
        result
    }

    /// Keeps a third of the journal for lagging replicas, and two thirds while one of them loads a snapshot.
    fn compact(&mut self) -> Result<(), StoreError> {
        let log = &self.shared.log;
        let measure = || {
            let pinned = log.usage().used / log.segment_bytes();
            (log.index().segments_from(0), pinned)
        };
        if self.segments != measure() {
            self.shared.request(Request::Review);
            let thirds = if self.shared.snapshots.is_catching_up() {
                2
            } else {
                1
            };
            log.compact(log.segments_max() * thirds / 3)?;
            self.segments = measure();
        }
        log.shrink_if_requested()?;
        self.shared.publish_purged();
        Ok(())
    }

    fn sync_voter_if_due(&mut self) -> Result<(), StoreError> {
        let start = Instant::now();
        if start >= self.voter_sync_due {
            timed(self.shared, || self.shared.voter.sync())?;
            // A slow disk spends at most a tenth of its time on it.
            self.voter_sync_due = start + SYNC_INTERVAL.max(start.elapsed() * 10);
        }
        Ok(())
    }

    fn idle(&mut self) -> Result<(), StoreError> {
        let shared = self.shared;
        if shared.latency.lock().problem(Instant::now()).is_some() {
            // Only a fast write shows that a disk has recovered.
            timed(shared, || shared.log.syncer().sync_guard())?;
        }
        self.save_progress()?;
        shared.voter.sync()
    }

    /// Lets recovery apply all that was committed, and tell damage to the last records from a torn write.
    fn save_progress(&mut self) -> Result<(), StoreError> {
        let log = &self.shared.log;
        let progress = (log.committed_end(), log.index().next_index());
        if progress == self.saved {
            return Ok(());
        }
        if progress.0 != self.saved.0
            && let Err(error) = log.write_record(LogRecord::default(), &mut Err)
            && !error.is_no_space()
        {
            return Err(error);
        }
        self.saved = progress;
        timed(self.shared, || log.syncer().sync())?;
        timed(self.shared, || log.syncer().sync_guard())
    }
}

fn timed<T>(shared: &Shared, write: impl FnOnce() -> T) -> T {
    shared.latency.lock().begin(Instant::now());
    let result = write();
    shared.latency.lock().end(Instant::now());
    result
}
