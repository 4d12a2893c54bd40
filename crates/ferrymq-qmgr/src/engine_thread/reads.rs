//! Reads of stored messages, beside the engine's thread.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrymq_engine::{FetchId, Fetched, Input};
use ferrymq_journal::{JournalRead, OsDisk};
use ferrymq_store::{Reader, StoreError};
use ferrymq_store_rocksdb::RocksRows;
use ferrymq_types::{Message, MessageRow, ObjectId, Sequence};

use super::Store;
use crate::queue_manager::ExpiryShifts;
use crate::spill::Spill;

/// Pause before a read that found no file descriptor is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A read that the engine asked for.
#[derive(Debug)]
pub(super) enum Read {
    Message(FetchId, ObjectId, Sequence),
    Rows(FetchId, ObjectId, Vec<Sequence>),
    Ahead(ObjectId, Vec<Sequence>),
}

/// Reads from the store and from spill files.
#[derive(Debug, Clone)]
pub(super) struct MessageReader {
    store: Reader<JournalRead<OsDisk>, RocksRows>,
    spill: Arc<Spill>,
    shifts: Arc<ExpiryShifts>,
}

impl MessageReader {
    pub(super) fn new(store: &Store, spill: Arc<Spill>, shifts: Arc<ExpiryShifts>) -> Self {
        Self {
            store: store.reader(),
            spill,
            shifts,
        }
    }

    pub(super) fn message(
        &self,
        queue: ObjectId,
        sequence: Sequence,
    ) -> Result<Option<Message>, StoreError> {
        Ok(self.stored(queue, sequence)?.map(|(row, body)| Message {
            descriptor: row.descriptor,
            header: row.header,
            body,
        }))
    }

    fn stored(
        &self,
        queue: ObjectId,
        sequence: Sequence,
    ) -> Result<Option<(MessageRow, Bytes)>, StoreError> {
        let mut found = match patiently(|| self.store.fetch(queue, sequence))? {
            Some(message) => Some(message),
            None => self.spill.read(sequence)?,
        };
        if let Some((row, _)) = &mut found {
            self.shifts.apply(sequence, row);
        }
        Ok(found)
    }

    fn row(&self, queue: ObjectId, sequence: Sequence) -> Option<Box<MessageRow>> {
        let mut row = match patiently(|| self.store.fetch_row(queue, sequence)).ok()? {
            Some(row) => row,
            None => self.spill.read(sequence).ok()??.0,
        };
        self.shifts.apply(sequence, &mut row);
        Some(Box::new(row))
    }

    /// A read of several messages leaves out the unreadable ones: the engine then fetches each by itself, and reports it.
    pub(super) fn perform(&self, read: Read) -> Input {
        match read {
            Read::Message(fetch, queue, sequence) => {
                let result = match self.stored(queue, sequence) {
                    Ok(Some((row, body))) => Fetched::Message(Box::new(row), body),
                    Ok(None) => Fetched::Damaged(format!(
                        "message {sequence} of queue {queue} is not in the store"
                    )),
                    Err(error) => Fetched::Damaged(error.to_string()),
                };
                Input::Fetched { fetch, result }
            }
            Read::Rows(fetch, queue, sequences) => {
                let rows = sequences
                    .into_iter()
                    .filter_map(|s| Some((s, self.row(queue, s)?)));
                Input::RowsRead {
                    fetch,
                    rows: rows.collect(),
                }
            }
            Read::Ahead(queue, sequences) => {
                let messages = sequences.into_iter().filter_map(|sequence| {
                    let (row, body) = self.stored(queue, sequence).ok()??;
                    Some((sequence, Box::new(row), body))
                });
                Input::ReadAhead {
                    queue,
                    messages: messages.collect(),
                }
            }
        }
    }
}

/// A lack of descriptors is no damage: the read waits until it is over, or the store is closed.
fn patiently<T>(read: impl Fn() -> Result<T, StoreError>) -> Result<T, StoreError> {
    loop {
        match read() {
            Err(error) if error.is_no_space() => std::thread::sleep(RETRY_PAUSE),
            result => return result,
        }
    }
}
