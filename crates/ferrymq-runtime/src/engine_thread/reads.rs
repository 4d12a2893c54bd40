//! Reads of stored messages, beside the engine's thread.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrymq_engine::{Engine, FetchId, Fetched, Input};
use ferrymq_journal::{JournalRead, OsDisk};
use ferrymq_replica::{Replica, ReplicaStore};
use ferrymq_store::{Reader, StoreError};
use ferrymq_store_rocksdb::RocksRows;
use ferrymq_types::{Message, MessageRow, ObjectId, Position, Sequence};
use parking_lot::RwLock;

use crate::encryption::Keys;
use crate::engine_thread::ExpiryShifts;
use crate::engine_thread::spill::Spill;

/// Pause before a read that found no file descriptor or key, or the store suspended, is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A read that the engine asked for.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Read {
    Messages(ObjectId, Vec<(FetchId, Sequence)>),
    Rows(FetchId, ObjectId, Vec<Sequence>),
    Ahead(ObjectId, Vec<Sequence>),
}

impl Read {
    /// What readers must see before it begins, or a sound message would count as missing.
    pub(super) fn position(&self, engine: &Engine) -> Position {
        match self {
            Self::Messages(queue, fetches) => fetches
                .iter()
                .map(|(fetch, sequence)| engine.read_position(*fetch, *queue, &[*sequence]))
                .fold(Position::ZERO, Position::max),
            Self::Rows(fetch, queue, sequences) => engine.read_position(*fetch, *queue, sequences),
            Self::Ahead(..) => engine.position(),
        }
    }
}

/// Joins consecutive fetches from one queue, as a channel or a redrive makes them, so that the store reads them in one pass.
pub(super) fn combined(reads: impl Iterator<Item = Read>) -> Vec<Read> {
    let mut all = Vec::new();
    for read in reads {
        match (all.last_mut(), read) {
            (Some(Read::Messages(queue, fetches)), Read::Messages(other, more))
                if *queue == other =>
            {
                fetches.extend(more)
            }
            (_, read) => all.push(read),
        }
    }
    all
}

type StoreReader = Reader<JournalRead<OsDisk>, RocksRows>;

#[derive(Debug)]
enum Source {
    /// With the replica that damage is reported to.
    Open(StoreReader, Option<(Replica, ReplicaStore)>),
    /// The store is being converted.
    Suspended,
    /// The engine has ended. A replica's store lives on, but may no longer be read in that engine's name.
    Closed,
}

/// Reads from the store and from spill files.
#[derive(Debug, Clone)]
pub struct MessageReader {
    source: Arc<RwLock<Source>>,
    spill: Arc<Spill>,
    shifts: Arc<ExpiryShifts>,
    keys: Arc<Keys>,
}

impl MessageReader {
    pub(super) fn new(spill: Arc<Spill>, shifts: Arc<ExpiryShifts>, keys: Arc<Keys>) -> Self {
        Self {
            source: Arc::new(RwLock::new(Source::Suspended)),
            spill,
            shifts,
            keys,
        }
    }

    pub(super) fn attach(&self, store: StoreReader, replica: Option<(Replica, ReplicaStore)>) {
        self.set(Source::Open(store, replica));
    }

    pub(super) fn suspend(&self) {
        self.set(Source::Suspended);
    }

    pub(super) fn detach(&self) {
        self.set(Source::Closed);
    }

    /// Waits for the reads that are under way.
    fn set(&self, source: Source) {
        *self.source.write() = source;
    }

    /// A lack of descriptors is no damage: the read waits until it is over, or the store is closed.
    fn patiently<T>(
        &self,
        read: impl Fn(&StoreReader) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        loop {
            match &*self.source.read() {
                Source::Open(store, replica) => match (read(store), replica) {
                    (Err(error), _) if error.is_no_space() => {}
                    (Err(error @ StoreError::Corrupt { .. }), Some((_, replica))) => {
                        replica.report_damage(error.to_string());
                        return Err(error);
                    }
                    (result, _) => return result,
                },
                Source::Suspended => {}
                Source::Closed => {
                    let cause = "the queue manager has ended on this node".to_owned();
                    return Err(StoreError::Failed { cause });
                }
            }
            std::thread::sleep(RETRY_PAUSE);
        }
    }

    /// Nor is a missing key damage: the read waits for it.
    fn decrypt(
        &self,
        mut open: impl FnMut(&Keys) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        loop {
            match open(&self.keys) {
                Err(StoreError::MissingKey(_))
                    if !matches!(*self.source.read(), Source::Closed) =>
                {
                    std::thread::sleep(RETRY_PAUSE);
                }
                result => return result,
            }
        }
    }

    /// `None` if it has left its queue.
    pub fn message(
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
        let stored = match self.patiently(|store| store.fetch(queue, sequence)) {
            Err(damage @ StoreError::Corrupt { .. }) => {
                Some(self.with_body_of_peer(queue, sequence).ok_or(damage)?)
            }
            result => result?,
        };
        let mut found = match stored {
            Some(message) => Some(message),
            None => self.spill.read(sequence)?,
        };
        if let Some((row, body)) = &mut found {
            self.decrypt(|keys| keys.open_message(row, body))?;
            self.shifts.apply(sequence, row);
        }
        Ok(found)
    }

    /// Bodies never change, so another replica's serves until this one is rebuilt.
    fn with_body_of_peer(
        &self,
        queue: ObjectId,
        sequence: Sequence,
    ) -> Option<(MessageRow, Bytes)> {
        let (row, replica) = match &*self.source.read() {
            Source::Open(store, Some((replica, _))) => {
                (store.fetch_row(queue, sequence).ok()??, replica.clone())
            }
            Source::Open(_, None) | Source::Suspended | Source::Closed => return None,
        };
        let body = tokio::runtime::Handle::try_current()
            .ok()?
            .block_on(replica.fetch_body(row.body))?;
        Some((row, body))
    }

    fn row(&self, queue: ObjectId, sequence: Sequence) -> Option<Box<MessageRow>> {
        let mut row = match self
            .patiently(|store| store.fetch_row(queue, sequence))
            .ok()?
        {
            Some(row) => row,
            None => self.spill.read(sequence).ok()??.0,
        };
        self.decrypt(|keys| keys.open_row(&mut row)).ok()?;
        self.shifts.apply(sequence, &mut row);
        Some(Box::new(row))
    }

    /// One result for each sequence number.
    fn stored_many(
        &self,
        queue: ObjectId,
        sequences: Vec<Sequence>,
    ) -> impl Iterator<Item = (Sequence, Fetched)> {
        let batch = (sequences.len() > 1)
            .then(|| self.patiently(|store| store.fetch_many(queue, &sequences)));
        let mut batch = batch.and_then(Result::ok).unwrap_or_default().into_iter();
        sequences.into_iter().map(move |sequence| {
            let stored = match batch.next().flatten() {
                Some((mut row, mut body)) => self
                    .decrypt(|keys| keys.open_message(&mut row, &mut body))
                    .map(|()| {
                        self.shifts.apply(sequence, &mut row);
                        Some((row, body))
                    }),
                None => self.stored(queue, sequence),
            };
            let result = match stored {
                Ok(Some((row, body))) => Fetched::Message(Box::new(row), body),
                Ok(None) => Fetched::Damaged(format!(
                    "message {sequence} of queue {queue} is not in the store"
                )),
                Err(error) => Fetched::Damaged(error.to_string()),
            };
            (sequence, result)
        })
    }

    /// Row reads and read-ahead leave out unreadable messages: the engine then fetches each, and reports it.
    pub(super) fn perform(&self, read: Read) -> Vec<Input> {
        match read {
            Read::Messages(queue, fetches) => {
                let (fetches, sequences): (Vec<_>, _) = fetches.into_iter().unzip();
                let results = self.stored_many(queue, sequences).zip(fetches);
                results
                    .map(|((_, result), fetch)| Input::Fetched { fetch, result })
                    .collect()
            }
            Read::Rows(fetch, queue, sequences) => {
                let rows = sequences
                    .into_iter()
                    .filter_map(|s| Some((s, self.row(queue, s)?)));
                vec![Input::RowsRead {
                    fetch,
                    rows: rows.collect(),
                }]
            }
            Read::Ahead(queue, sequences) => {
                let results = self.stored_many(queue, sequences);
                let messages = results.filter_map(|(sequence, result)| match result {
                    Fetched::Message(row, body) => Some((sequence, row, body)),
                    Fetched::Damaged(_) => None,
                });
                vec![Input::ReadAhead {
                    queue,
                    messages: messages.collect(),
                }]
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_consecutive_fetches_from_one_queue_are_combined() {
        let read = |queue, numbers: &[u64]| {
            let fetches = numbers.iter().map(|n| (FetchId(*n), Sequence::new(*n)));
            Read::Messages(ObjectId::new(queue), fetches.collect())
        };
        let reads = [read(1, &[1]), read(1, &[2]), read(2, &[3]), read(1, &[4])];
        assert_eq!(
            combined(reads.into_iter()),
            [read(1, &[1, 2]), read(2, &[3]), read(1, &[4])]
        );
    }
}
