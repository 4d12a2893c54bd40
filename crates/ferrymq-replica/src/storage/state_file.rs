//! `replica.state`: a replica's identity, vote and checkpoint.
//!
//! The file has a fixed size, so a vote needs no free space on the disk or in the journal. It holds two copies, which are written
//! and synced in turn: neither a torn write nor damage to one copy loses an update that was confirmed.

use std::io;

use bytes::Bytes;
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

use ferrymq_journal::{Disk, DiskFile as _};
use ferrymq_proto::storage::FormatError;
use ferrymq_proto::storage_v1 as pb;
use ferrymq_store::{RowCounts, StoreError};
use ferrymq_types::{Epoch, Position};

use super::checksum::Checksum;
use crate::command::NOTE_BYTES_MAX;
use crate::fence::AppliedState;
use crate::types::{self, LogId, SnapshotMeta, Vote};

pub(super) const NAME: &str = "replica.state";

const COPY_BYTES: usize = 2 * NOTE_BYTES_MAX;

/// The state machine after one log entry, without its rows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Applied {
    pub(super) meta: SnapshotMeta,
    pub(super) state: AppliedState,
    /// `None` if a release without checksums wrote it.
    pub(super) checksum: Option<Checksum>,
}

impl Applied {
    /// The index of the next entry to apply.
    pub(super) fn next_index(&self) -> u64 {
        self.meta.last_log_id.map_or(0, |id| id.index + 1)
    }
}

/// What a row store holds.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Checkpoint {
    pub(super) applied: Applied,
    pub(super) counts: RowCounts,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct DurableState {
    pub(super) replica_id: u64,
    pub(super) vote: Option<Vote>,
    pub(super) checkpoint: Checkpoint,
    /// Entries below this index are committed. An interrupted checkpoint has written no rows of later ones.
    pub(super) committed_end: u64,
    pub(super) purged: Option<LogId>,
    /// Journal records up to this one are no longer part of the log.
    pub(super) obsolete_records: Position,
    /// The number of installed snapshots. It names the directory that holds the last one until that becomes `rows`.
    pub(super) installs: u64,
    /// How the replica was found to differ from the others.
    pub(super) divergence: Option<String>,
}

#[derive(Debug)]
pub(super) struct StateFile<D: Disk> {
    path: String,
    /// `None` once closed, or after a failed write.
    file: Option<D::File>,
    state: DurableState,
}

impl<D: Disk> StateFile<D> {
    pub(super) fn create(disk: &D, state: &DurableState) -> Result<(), StoreError> {
        let mut copy = state.encode();
        copy.resize(COPY_BYTES, 0);
        let create = || {
            let file = disk.create(NAME)?;
            file.write_at(&copy.repeat(2), 0)?;
            file.sync()?;
            disk.sync_directory()
        };
        create().map_err(|e| StoreError::io("create", disk.path(NAME), e))
    }

    pub(super) fn open(disk: &D) -> Result<Self, StoreError> {
        let path = disk.path(NAME);
        let mut bytes = vec![0; 2 * COPY_BYTES];
        let read = disk
            .open(NAME)
            .and_then(|file| file.read_at(&mut bytes, 0).map(|()| file));
        let file = read.map_err(|e| match e.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof => {
                StoreError::corrupt(&path, None, "it is missing or truncated")
            }
            _ => StoreError::io("read", &path, e),
        })?;
        // The first copy is never older than the second.
        let stored = bytes.chunks(COPY_BYTES).find_map(unseal::<StoredState>);
        let stored = stored
            .ok_or_else(|| StoreError::corrupt(&path, None, "both copies fail their checksum"))?;
        let state = stored.try_into().map_err(|source| StoreError::Format {
            what: path.clone(),
            source,
        })?;
        Ok(Self {
            path,
            file: Some(file),
            state,
        })
    }

    pub(super) fn path(&self) -> &str {
        &self.path
    }

    pub(super) fn state(&self) -> &DurableState {
        &self.state
    }

    /// Makes both copies equal and durable after opening. The second comes first: it may be the torn one.
    pub(super) fn repair(&mut self) -> Result<(), StoreError> {
        self.write(self.state.clone(), [COPY_BYTES, 0])
    }

    /// Changes the state durably.
    pub(super) fn update(
        &mut self,
        change: impl FnOnce(&mut DurableState),
    ) -> Result<(), StoreError> {
        let mut state = self.state.clone();
        change(&mut state);
        if state == self.state {
            return Ok(());
        }
        self.write(state, [0, COPY_BYTES])
    }

    fn write(&mut self, state: DurableState, offsets: [usize; 2]) -> Result<(), StoreError> {
        let copy = state.encode();
        if copy.len() > COPY_BYTES {
            return Err(StoreError::TooLarge {
                bytes: copy.len() as u64,
                max: COPY_BYTES as u64,
            });
        }
        let file = self.file.take().ok_or_else(super::closed)?;
        for offset in offsets {
            let written = file
                .write_at(&copy, offset as u64)
                .and_then(|()| file.sync());
            written.map_err(|source| StoreError::Io {
                operation: "write",
                file: self.path.clone(),
                source,
            })?;
        }
        (self.file, self.state) = (Some(file), state);
        Ok(())
    }

    pub(super) fn close(&mut self) {
        self.file = None;
    }
}

/// Encodes a message behind its length and checksum.
fn seal(message: &impl Message) -> Vec<u8> {
    let body = message.encode_to_vec();
    [
        &(body.len() as u64).to_le_bytes()[..],
        &xxh3_64(&body).to_le_bytes(),
        &body,
    ]
    .concat()
}

fn unseal<M: Message + Default>(bytes: &[u8]) -> Option<M> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (checksum, rest) = rest.split_first_chunk()?;
    let body = rest.get(..usize::try_from(u64::from_le_bytes(*length)).ok()?)?;
    (xxh3_64(body) == u64::from_le_bytes(*checksum)).then(|| M::decode(body).ok())?
}

#[derive(Message)]
struct StoredState {
    #[prost(uint64, tag = "1")]
    replica_id: u64,
    #[prost(message, optional, tag = "2")]
    vote: Option<pb::RaftVote>,
    #[prost(message, required, tag = "3")]
    checkpoint: StoredCheckpoint,
    #[prost(uint64, tag = "4")]
    committed_end: u64,
    #[prost(message, optional, tag = "5")]
    purged: Option<pb::RaftLogId>,
    #[prost(uint64, tag = "6")]
    obsolete_records: u64,
    #[prost(uint64, tag = "7")]
    installs: u64,
    #[prost(string, optional, tag = "8")]
    divergence: Option<String>,
}

#[derive(Message)]
struct StoredCheckpoint {
    #[prost(message, optional, tag = "1")]
    log_id: Option<pb::RaftLogId>,
    #[prost(message, required, tag = "2")]
    membership: pb::RaftStoredMembership,
    #[prost(uint64, tag = "3")]
    epoch: u64,
    #[prost(uint64, tag = "4")]
    position: u64,
    #[prost(bytes = "bytes", tag = "5")]
    note: Bytes,
    #[prost(uint64, repeated, tag = "6")]
    counts: Vec<u64>,
    #[prost(uint64, tag = "7")]
    checksum_origin: u64,
    #[prost(fixed64, optional, tag = "8")]
    checksum: Option<u64>,
}

impl DurableState {
    fn encode(&self) -> Vec<u8> {
        seal(&StoredState {
            replica_id: self.replica_id,
            vote: self.vote.as_ref().map(types::vote_to_proto),
            checkpoint: (&self.checkpoint).into(),
            committed_end: self.committed_end,
            purged: self.purged.as_ref().map(types::log_id_to_proto),
            obsolete_records: self.obsolete_records.get(),
            installs: self.installs,
            divergence: self.divergence.clone(),
        })
    }
}

impl TryFrom<StoredState> for DurableState {
    type Error = FormatError;

    fn try_from(stored: StoredState) -> Result<Self, FormatError> {
        Ok(Self {
            replica_id: stored.replica_id,
            vote: stored.vote.as_ref().map(types::vote_from_proto),
            checkpoint: stored.checkpoint.try_into()?,
            committed_end: stored.committed_end,
            purged: stored.purged.as_ref().map(types::log_id_from_proto),
            obsolete_records: Position::new(stored.obsolete_records),
            installs: stored.installs,
            divergence: stored.divergence,
        })
    }
}

impl Checkpoint {
    pub(super) fn encode(&self) -> Vec<u8> {
        seal(&StoredCheckpoint::from(self))
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        unseal::<StoredCheckpoint>(bytes)?.try_into().ok()
    }
}

impl From<&Checkpoint> for StoredCheckpoint {
    fn from(checkpoint: &Checkpoint) -> Self {
        let Applied {
            meta,
            state,
            checksum,
        } = &checkpoint.applied;
        Self {
            log_id: meta.last_log_id.as_ref().map(types::log_id_to_proto),
            membership: types::stored_membership_to_proto(&meta.last_membership),
            epoch: state.epoch.get(),
            position: state.position.get(),
            note: state.note.clone(),
            counts: checkpoint.counts.as_slice().to_vec(),
            checksum_origin: checksum.map_or(0, |checksum| checksum.origin),
            checksum: checksum.map(|checksum| checksum.sum),
        }
    }
}

impl TryFrom<StoredCheckpoint> for Checkpoint {
    type Error = FormatError;

    fn try_from(stored: StoredCheckpoint) -> Result<Self, FormatError> {
        let meta = SnapshotMeta {
            last_log_id: stored.log_id.as_ref().map(types::log_id_from_proto),
            last_membership: types::stored_membership_from_proto(stored.membership)?,
        };
        let state = AppliedState {
            epoch: Epoch::new(stored.epoch),
            position: Position::new(stored.position),
            note: stored.note,
        };
        let counts = RowCounts::from_slice(&stored.counts).ok_or_else(|| FormatError::Value {
            field: "counts",
            value: format!("{:?}", stored.counts),
        })?;
        let checksum = stored.checksum.map(|sum| Checksum {
            origin: stored.checksum_origin,
            end: meta.last_log_id.map_or(0, |id| id.index + 1),
            sum,
        });
        Ok(Self {
            applied: Applied {
                meta,
                state,
                checksum,
            },
            counts,
        })
    }
}
