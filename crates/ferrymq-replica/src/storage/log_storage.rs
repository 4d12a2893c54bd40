//! openraft's log traits over the index and the writer thread.

use std::fmt::Debug;
use std::io;
use std::ops::{Range, RangeBounds};
use std::sync::Arc;

use futures::{Stream, stream};
use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use tokio::sync::oneshot;

use ferrymq_raft::{half_open, is_new_vote};

use super::shared::Shared;
use super::writer::{Change, Write};
use crate::types::{Entry, LogId, TypeConfig, Vote};

/// Bytes of entries that are read at once, to be sent.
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
        let entries = self.0.read(range, bytes_max).await;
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
        let stored = *self.0.vote.lock();
        if is_new_vote(stored, vote) {
            return self.change(Change::Vote(*vote)).await;
        }
        *self.0.vote.lock() = Some(*vote);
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

    /// openraft holds all of these in memory until they are applied, and they may fill the journal. It therefore gets only outlines,
    /// and the state machine reads each entry when it applies it.
    async fn entries_stream<R>(
        &mut self,
        range: R,
    ) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let outlines = self.0.log.index().outlines(half_open(range));
        stream::iter(outlines.into_iter().map(Ok))
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(*self.0.vote.lock())
    }

    /// Returns nothing if `start` was purged before Raft learned of it. The trait forbids that, but Raft tolerates it and sends a
    /// request without entries, at which the stream of entries fails.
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
