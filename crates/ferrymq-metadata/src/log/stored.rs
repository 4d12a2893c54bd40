//! The records of the Raft log, and what they add up to. A start reads them, and the writer applies each one that it has written.

use std::collections::BTreeMap;

use prost::Message as _;

use ferrymq_proto::storage::FormatError;
use ferrymq_proto::storage_v1 as pb;
use ferrymq_raft::{
    LogId, Vote, entry_from_proto, entry_to_proto, log_id_from_proto, log_id_to_proto,
    vote_from_proto, vote_to_proto,
};
use ferrymq_store::{RecordLog, StoreError};
use ferrymq_types::Position;

use super::Contents;
use crate::types::Entry;

/// What the log is called in messages.
const NAME: &str = "the Raft log";

/// The format of the records.
const VERSION: u32 = 1;

/// One record. Its fields take effect in this order.
#[derive(Debug, Default)]
pub(super) struct LogRecord {
    pub(super) truncated_from: Option<u64>,
    pub(super) purged: Option<LogId>,
    pub(super) entries: Vec<Entry>,
    pub(super) vote: Option<Vote>,
    pub(super) committed: Option<LogId>,
}

impl LogRecord {
    pub(super) fn encode(&self) -> Vec<u8> {
        let record = pb::RaftLogRecord {
            version: VERSION,
            truncated_from: self.truncated_from,
            purged: self.purged.as_ref().map(log_id_to_proto),
            entries: self.entries.iter().map(entry_to_proto).collect(),
            vote: self.vote.as_ref().map(vote_to_proto),
            committed: self.committed.as_ref().map(log_id_to_proto),
        };
        record.encode_to_vec()
    }

    fn decode(bytes: bytes::Bytes) -> Result<Self, FormatError> {
        let record = pb::RaftLogRecord::decode(bytes)?;
        if record.version != VERSION {
            return Err(FormatError::Value {
                field: "version",
                value: record.version.to_string(),
            });
        }
        let entries = record.entries.into_iter().map(entry_from_proto);
        Ok(Self {
            truncated_from: record.truncated_from,
            purged: record.purged.as_ref().map(log_id_from_proto),
            entries: entries.collect::<Result<_, _>>()?,
            vote: record.vote.as_ref().map(vote_from_proto),
            committed: record.committed.as_ref().map(log_id_from_proto),
        })
    }
}

/// What the records say, and which of them say it.
#[derive(Debug, Default)]
pub(super) struct Stored {
    pub(super) contents: Contents,
    /// The record of each entry.
    places: BTreeMap<u64, Position>,
    /// The last records with a vote, a purge and a commit index.
    vote_at: Option<Position>,
    purged_at: Option<Position>,
    committed_at: Option<Position>,
    pub(super) has_records: bool,
}

impl Stored {
    pub(super) fn read<L: RecordLog>(log: &L) -> Result<Self, StoreError> {
        let mut stored = Self::default();
        log.replay(log.recovered().guard.checkpoint, &mut |record| {
            let decoded =
                LogRecord::decode(record.payload).map_err(|source| StoreError::Format {
                    what: format!("record {} of {NAME}", record.last),
                    source,
                })?;
            stored.apply(decoded, record.last);
            Ok(())
        })?;
        stored.check()?;
        Ok(stored)
    }

    pub(super) fn apply(&mut self, record: LogRecord, at: Position) {
        self.has_records = true;
        if let Some(from) = record.truncated_from {
            self.contents.truncate_from(from);
            self.places.split_off(&from);
        }
        if let Some(upto) = record.purged {
            self.contents.purge(upto);
            self.places.retain(|index, _| *index > upto.index);
            self.purged_at = Some(at);
        }
        for entry in record.entries {
            self.places.insert(entry.log_id.index, at);
            self.contents.entries.insert(entry.log_id.index, entry);
        }
        if record.vote.is_some() {
            (self.contents.vote, self.vote_at) = (record.vote, Some(at));
        }
        if record.committed.is_some() {
            (self.contents.committed, self.committed_at) = (record.committed, Some(at));
        }
    }

    /// The oldest record that a start still needs.
    pub(super) fn first_needed(&self) -> Option<Position> {
        let others = [self.vote_at, self.purged_at, self.committed_at];
        let entries = self.places.values().copied();
        entries.chain(others.into_iter().flatten()).min()
    }

    /// Entries must follow each other, and what was purged.
    fn check(&self) -> Result<(), StoreError> {
        let mut next = self.contents.purged.map(|id| id.index.saturating_add(1));
        for index in self.contents.entries.keys() {
            if next.is_some_and(|next| next != *index) {
                return Err(StoreError::corrupt(
                    NAME,
                    None,
                    format!("entry {} is missing", next.unwrap_or_default()),
                ));
            }
            next = index.checked_add(1);
        }
        Ok(())
    }
}
