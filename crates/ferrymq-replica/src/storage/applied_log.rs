//! Presents the applied prefix of the Raft log as a [`RecordLog`] of write sets. A replica thereby uses the overlay, readers,
//! checkpoints and recovery of a single copy unchanged.

use std::sync::Arc;

use openraft::{EntryPayload, LogIdOptionExt as _};
use parking_lot::Mutex;

use ferrymq_journal::{Disk, HEADER_BYTES, JournalRead};
use ferrymq_store::{
    Appended, Guard, LogSync, LogUsage, Place, QueueManagerStore, Record, RecordLog, Recovered,
    RowCounts, RowStore, StoreError,
};
use ferrymq_types::{Epoch, Position};

use super::raft_log::RaftLog;
use super::state_file::{Applied, Checkpoint};
use crate::fence::{Fence, Verdict};
use crate::types::{Entry, Reply, SnapshotMeta, StoredMembership};

/// Applies the next committed entry, which must be written already.
pub(super) fn apply<D: Disk, R: RowStore>(
    store: &mut QueueManagerStore<AppliedLog<D>, R>,
    entry: &Entry,
) -> Result<Reply, StoreError> {
    match store.log_mut().advance(entry)? {
        Verdict::Skipped => return Ok(Reply::Skipped),
        Verdict::Accepted => {}
        Verdict::Batch { first, last, parts } => {
            store.apply(&match (&parts.concat()[..], &entry.payload) {
                (&[place], EntryPayload::Normal(command)) => Record {
                    first,
                    last,
                    payload: command.payload(),
                    place,
                },
                (places, _) => Record::in_parts(first, last, places),
            })?
        }
    }
    Ok(Reply::Applied(store.log().fence.state().clone()))
}

#[derive(Debug, Default)]
struct Positions {
    applied: Position,
    /// Recovery replays at least this far.
    durable: Position,
}

#[derive(Debug)]
pub(super) struct AppliedLog<D: Disk> {
    log: Arc<RaftLog<D>>,
    fence: Fence<Vec<Place>>,
    meta: SnapshotMeta,
    /// While a batch is incomplete: `meta` before its first part.
    before_batch: Option<SnapshotMeta>,
    positions: Arc<Mutex<Positions>>,
    recovered: Recovered,
    /// The batches since the checkpoint, until the log is started.
    to_replay: Vec<Record>,
}

impl<D: Disk> AppliedLog<D> {
    /// Judges the entries between the checkpoint and the commit index. Later ones are left to Raft.
    pub(super) fn open(log: Arc<RaftLog<D>>) -> Result<Self, StoreError> {
        let Checkpoint { applied, counts } = log.state_file().state().checkpoint.clone();
        let (checkpoint, indexes) = (
            applied.state.position,
            applied.next_index()..log.committed_end(),
        );
        let recovered = Recovered {
            guard: Guard {
                acknowledged: checkpoint,
                checkpoint,
                counts,
            },
            ..log.with_journal(|journal| Ok(journal.recovered().clone()))?
        };
        log.checksums().reset(indexes.start, applied.checksum);
        let mut this = Self {
            log,
            fence: Fence::new(applied.state),
            meta: applied.meta,
            before_batch: None,
            positions: Arc::new(Mutex::new(Positions {
                applied: checkpoint,
                durable: checkpoint,
            })),
            recovered,
            to_replay: Vec::new(),
        };
        for index in indexes {
            let sources = this.log.index().sources(index..index + 1, 0);
            let entry = this
                .log
                .read(sources)?
                .pop()
                .ok_or_else(|| missing(index))?;
            if let Verdict::Batch { first, last, parts } = this.advance(&entry)? {
                this.to_replay
                    .push(Record::in_parts(first, last, &parts.concat()));
            }
        }
        this.recovered.last = this.last();
        this.recovered.epoch = this.fence.state().epoch;
        Ok(this)
    }

    pub(super) fn raft_log(&self) -> &Arc<RaftLog<D>> {
        &self.log
    }

    /// The last applied entry and membership.
    pub(super) fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// The newest state that a checkpoint may record: recovery cannot start in the middle of a batch.
    pub(super) fn settled(&self) -> Applied {
        let meta = self.before_batch.as_ref().unwrap_or(&self.meta).clone();
        Applied {
            checksum: self.log.checksums().at(meta.last_log_id.next_index()),
            meta,
            state: self.fence.state().clone(),
        }
    }

    /// Continues from an installed snapshot.
    pub(super) fn reset(&mut self, applied: Applied) {
        let position = applied.state.position;
        self.log
            .checksums()
            .reset(applied.next_index(), applied.checksum);
        *self.positions.lock() = Positions {
            applied: position,
            durable: position,
        };
        (self.fence, self.meta, self.before_batch) =
            (Fence::new(applied.state), applied.meta, None);
    }

    fn advance(&mut self, entry: &Entry) -> Result<Verdict<Vec<Place>>, StoreError> {
        let index = entry.log_id.index;
        let verdict = match &entry.payload {
            EntryPayload::Blank => Verdict::Accepted,
            EntryPayload::Membership(members) => {
                self.meta.last_membership =
                    StoredMembership::new(Some(entry.log_id), members.clone());
                Verdict::Accepted
            }
            EntryPayload::Normal(command) => {
                let places = self.log.index().tail_places(index, command.payload().len());
                self.fence
                    .admit(command, places.ok_or_else(|| missing(index))?)
            }
        };
        if self.fence.is_within_batch() {
            self.before_batch.get_or_insert_with(|| self.meta.clone());
        } else {
            self.before_batch = None;
        }
        self.meta.last_log_id = Some(entry.log_id);
        let is_skipped = matches!(verdict, Verdict::Skipped);
        self.log
            .checksums()
            .add(entry, is_skipped, self.fence.state());
        self.log.commit(index + 1);
        self.positions.lock().applied = self.last();
        Ok(verdict)
    }
}

pub(super) fn missing(index: u64) -> StoreError {
    StoreError::Failed {
        cause: format!("committed entry {index} is not in the journal"),
    }
}

fn read_only() -> StoreError {
    StoreError::Failed {
        cause: "a replica's store is written through its Raft log only".to_owned(),
    }
}

impl<D: Disk> RecordLog for AppliedLog<D> {
    type Sync = AppliedSync<D>;
    type Read = JournalRead<D>;

    fn recovered(&self) -> &Recovered {
        &self.recovered
    }

    fn replay(
        &self,
        after: Position,
        visit: &mut dyn FnMut(Record) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        self.to_replay
            .iter()
            .filter(|record| record.last > after)
            .cloned()
            .try_for_each(visit)
    }

    fn start(&mut self) -> Result<Epoch, StoreError> {
        self.to_replay = Vec::new();
        self.log.state_file().repair()?;
        let epoch = self.log.with_journal(RecordLog::start)?;
        self.log.recycle()?;
        Ok(epoch)
    }

    fn append(&mut self, _span: u64, _parts: &[&[u8]]) -> Result<Appended, StoreError> {
        Err(read_only())
    }

    fn append_part(&mut self, _parts: &[&[u8]]) -> Result<Place, StoreError> {
        Err(read_only())
    }

    fn has_room(&self, _parts: u64) -> bool {
        false
    }

    fn last(&self) -> Position {
        self.fence.state().position
    }

    fn payload_bytes_max(&self) -> u64 {
        self.log.segment_bytes() - HEADER_BYTES as u64
    }

    fn part_bytes_max(&self) -> u64 {
        self.payload_bytes_max()
    }

    fn syncer(&self) -> AppliedSync<D> {
        AppliedSync {
            log: self.log.clone(),
            positions: self.positions.clone(),
            settled: self.settled(),
        }
    }

    fn reader(&self) -> JournalRead<D> {
        self.log.reader().clone()
    }

    /// Only releases the entries: they stay for lagging replicas until the log is compacted.
    fn recycle(&mut self, position: Position) -> Result<(), StoreError> {
        let checkpoint = self.log.state_file().state().checkpoint.applied.clone();
        if checkpoint.state.position <= position {
            self.log.index().release(checkpoint.next_index());
        }
        Ok(())
    }

    fn usage(&self) -> LogUsage {
        self.log.usage()
    }

    fn allow_growth(&mut self, allowed: bool) {
        self.log.allow_growth(allowed);
    }

    fn unclaimed_bytes(&self) -> u64 {
        self.log.unclaimed_bytes()
    }

    fn is_oversized(&self) -> bool {
        self.log.is_oversized()
    }

    /// Only the thread that writes the Raft log may purge it. That does so within a second.
    fn shrink(&mut self) -> Result<(), StoreError> {
        self.log.request_shrink();
        Ok(())
    }

    fn release_reserve(&mut self) -> Result<(), StoreError> {
        self.log.with_journal(RecordLog::release_reserve)
    }

    fn restore_reserve(&mut self) -> Result<bool, StoreError> {
        self.log.with_journal(RecordLog::restore_reserve)
    }
}

/// The syncer of a checkpoint. The commit path does not use it.
#[derive(Debug, Clone)]
pub(super) struct AppliedSync<D: Disk> {
    log: Arc<RaftLog<D>>,
    positions: Arc<Mutex<Positions>>,
    /// As of the start of the checkpoint.
    settled: Applied,
}

impl<D: Disk> LogSync for AppliedSync<D> {
    /// Also saves the commit index, so that recovery replays over the rows of an interrupted checkpoint.
    fn sync(&self) -> Result<Position, StoreError> {
        let position = self.positions.lock().applied;
        let end = self.log.committed_end();
        self.log.syncer().sync()?;
        self.log
            .state_file()
            .update(|state| state.committed_end = state.committed_end.max(end))?;
        self.positions.lock().durable = position;
        Ok(position)
    }

    fn durable(&self) -> Position {
        self.positions.lock().durable
    }

    fn sync_guard(&self) -> Result<(), StoreError> {
        self.log.syncer().sync_guard()
    }

    fn checkpoint(&self, position: Position, counts: &RowCounts) -> Result<(), StoreError> {
        if position != self.settled.state.position {
            // Recovery found rows that were flushed just before a crash. The older checkpoint remains a valid starting point.
            return Ok(());
        }
        self.log.syncer().sync()?;
        let checkpoint = Checkpoint {
            applied: self.settled.clone(),
            counts: counts.clone(),
        };
        self.log
            .state_file()
            .update(|state| state.checkpoint = checkpoint)
    }
}
