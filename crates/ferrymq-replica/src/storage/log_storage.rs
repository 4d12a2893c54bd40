//! openraft's log traits over the index and the writer thread.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

use futures::{Stream, TryStreamExt as _, stream};
use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use tokio::sync::oneshot;

use ferrymq_metadata::consensus::is_new_vote;

use super::index::Source;
use super::lock;
use super::shared::Shared;
use super::writer::{Change, Write};
use crate::types::{Entry, LogId, TypeConfig, Vote};

/// Bytes of entries that are read at once, to be sent or applied.
const READ_BYTES: u64 = 2 * 1024 * 1024;

/// A replica's Raft log.
#[derive(Debug, Clone)]
pub(crate) struct LogStorage(pub(super) Arc<Shared>);

impl LogStorage {
    fn stopped(&self) -> io::Error {
        io::Error::other(self.0.stop_cause())
    }

    fn send(&self, write: Write) -> io::Result<()> {
        self.0.check().map_err(io::Error::other)?;
        self.0.writes.send(write).map_err(|_| self.stopped())
    }

    pub(super) async fn change(&self, change: Change) -> io::Result<()> {
        let (done, durable) = oneshot::channel();
        self.send(Write::Change(change, done))?;
        durable.await.map_err(|_| self.stopped())
    }

    async fn read(&self, range: Range<u64>, bytes_max: u64) -> io::Result<Vec<Entry>> {
        let sources = self.0.log.index().sources(range, bytes_max);
        let entries = match sources.first() {
            Some(Source::Journal(_)) => self.0.blocking(|shared| shared.log.read(sources)).await,
            Some(Source::Memory(_)) | None => self.0.log.read(sources),
        };
        entries.map_err(|error| self.0.fail(&error))
    }
}

impl RaftLogStorage<TypeConfig> for LogStorage {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let index = self.0.log.index();
        Ok(LogState {
            last_purged_log_id: index.purged(),
            last_log_id: index.last(),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let stored = *lock(&self.0.vote);
        if is_new_vote(stored, vote) {
            return self.change(Change::Vote(*vote)).await;
        }
        *lock(&self.0.vote) = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, done: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        for entry in &entries {
            self.0.log.index().push(entry.clone());
        }
        if let Some(last) = entries.last() {
            self.0.appended.send_replace(Some(last.log_id.index));
        }
        self.send(Write::Append(entries, done))
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.change(Change::TruncateAfter(last)).await
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        // Usually the store has purged these entries by itself.
        if Some(upto) <= self.0.log.index().purged() {
            return Ok(());
        }
        self.change(Change::Purge(upto)).await
    }
}

impl RaftLogReader<TypeConfig> for LogStorage {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<Entry>>
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.read(half_open(range), u64::MAX).await
    }

    /// Reads in pieces: the entries that become committed at once may fill the journal.
    async fn entries_stream<R>(
        &mut self,
        range: R,
    ) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let pieces = stream::try_unfold(
            (self.clone(), half_open(range)),
            |(log, range)| async move {
                let entries = log.read(range.clone(), READ_BYTES).await?;
                let rest = entries.last().map(|last| last.log_id.index + 1..range.end);
                io::Result::Ok(rest.map(|rest| {
                    (
                        stream::iter(entries.into_iter().map(io::Result::Ok)),
                        (log, rest),
                    )
                }))
            },
        );
        Box::pin(pieces.try_flatten())
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(*lock(&self.0.vote))
    }

    /// Returns nothing if `start` was purged before Raft learned of it. Raft then sends a heartbeat.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let is_purged = || {
            self.0
                .log
                .index()
                .purged()
                .is_some_and(|id| start <= id.index)
        };
        if is_purged() {
            return Ok(Vec::new());
        }
        let entries = self.read(start..end, READ_BYTES).await?;
        Ok(if is_purged() { Vec::new() } else { entries })
    }
}

fn half_open(range: impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(index) => *index,
        Bound::Excluded(index) => index.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(index) => index.saturating_add(1),
        Bound::Excluded(index) => *index,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}
