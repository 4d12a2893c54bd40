//! Units of work: in memory until they are committed, then one write set.

use ferrymq_types::{BodyId, Change, MessageRow, ObjectId, Sequence, Timestamp, TopicString};

use super::idle::Idleness;
use super::isolation::Deliveries;
use super::keys::JmsConsumer;
use crate::api::{ConnectionId, Failure, HandleId};
use crate::connections::Taker;
use crate::entry::{DELETE_BYTES, ROW_BYTES};
use crate::journal::Note;
use crate::ordered::Ordered;
use crate::work::{BTreeMap, BTreeSet};

/// A unit of work that is open.
#[derive(Debug, Default)]
pub(crate) struct UnitOfWork {
    pub(crate) connection: ConnectionId,
    /// Whether it is the batch of a receiving channel.
    pub(super) is_batch: bool,
    pub(crate) puts: Vec<(ObjectId, Sequence)>,
    /// By sequence, which is unique for the queue manager.
    pub(crate) gets: Ordered<Sequence, LockedMessage>,
    /// What a receiving channel discarded in it.
    pub(crate) notes: Vec<Note>,
    /// The id of the publication of each copy that goes to a queue with `MSGLOG(YES)`, by ascending sequence.
    pub(crate) published: Vec<(Sequence, ferrymq_types::MessageId)>,
    /// Trigger messages that its puts made.
    pub(crate) triggers: Vec<PendingTrigger>,
    /// Publications that are retained, by their topics.
    pub(crate) retains: Vec<(TopicString, ObjectId, Sequence)>,
    /// Handles that it moved on in a group: a backout takes them back.
    pub(crate) moved_handles: BTreeSet<HandleId>,
    /// Bytes that it holds in memory.
    pub(super) bytes: u64,
    /// Bytes of its write set, estimated.
    pub(crate) write_bytes: u64,
    /// Messages that were got in it so far.
    pub(crate) got: u64,
    /// How many of them the application was given, if it says that: the others cannot have failed.
    pub(crate) shown: Option<u64>,
    /// For how long nothing has happened in it.
    pub(super) idleness: Idleness,
    pub(super) deliveries: Deliveries,
    pub(super) jms: Option<JmsConsumer>,
    /// It has had a redelivery whose count is journaled only when that joins a transaction.
    pub(super) defers_counts: bool,
    /// Puts and joins that were refused.
    pub(crate) failed_calls: u32,
    pub(crate) first_failure: Option<Box<Failure>>,
    /// When its puts with a delivery delay are due.
    pub(crate) delays: BTreeMap<Sequence, Timestamp>,
    /// Set while an XA branch ends: the changes of its record. Its puts are stored already.
    pub(crate) branch_end: Option<Vec<Change>>,
}

#[derive(Debug)]
pub(crate) struct LockedMessage {
    pub(crate) queue: ObjectId,
    pub(crate) taker: Taker,
    /// For the move to another queue, if its queue has a threshold or it was read for the get.
    pub(crate) row: Option<Box<MessageRow>>,
    /// The confirmation of its delivery, which shares its fate.
    pub(crate) report: Option<PendingReport>,
    /// Its place in the order in which messages were got, from 1.
    pub(super) number: u64,
}

/// Bytes that the move of a message to a backout queue takes for its properties.
pub(super) fn properties_of(row: Option<&MessageRow>) -> u64 {
    row.map_or(0, |row| row.descriptor.properties.total_length() as u64)
}

impl UnitOfWork {
    pub(crate) fn new(connection: ConnectionId) -> Self {
        Self {
            connection,
            ..Self::default()
        }
    }

    /// Adds an account entry that becomes durable with the commit.
    pub(crate) fn note(&mut self, note: Note) {
        self.notes.push(note);
        self.write_bytes = self.write_bytes.saturating_add(ROW_BYTES);
    }

    /// Takes the locked messages out; none of them if one is not there.
    pub(super) fn take_gets(
        &mut self,
        messages: &[Sequence],
    ) -> Option<Vec<(Sequence, LockedMessage)>> {
        let mut taken: Vec<(Sequence, LockedMessage)> = Vec::with_capacity(messages.len());
        for sequence in messages {
            match self.gets.remove(*sequence) {
                Some(locked) => taken.push((*sequence, locked)),
                None => {
                    for (sequence, locked) in taken {
                        self.gets.insert(sequence, locked);
                    }
                    return None;
                }
            }
        }
        self.write_bytes = self.write_bytes.saturating_sub(bytes_of_gets(taken.len()));
        for (_, locked) in &taken {
            let (bytes, write_bytes) = locked
                .report
                .map_or((0, 0), |it| (it.bytes, it.write_bytes));
            let write_bytes = write_bytes.saturating_add(properties_of(locked.row.as_deref()));
            self.bytes = self.bytes.saturating_sub(bytes);
            self.write_bytes = self.write_bytes.saturating_sub(write_bytes);
        }
        Some(taken)
    }

    /// Takes over what `part` holds besides its puts and retained publications.
    pub(super) fn absorb(&mut self, mut part: Self) {
        let sequences: Vec<_> = part.gets.iter().map(|(sequence, _)| sequence).collect();
        for sequence in sequences {
            if let Some(mut locked) = part.gets.remove(sequence) {
                locked.number = locked.number.saturating_add(self.got);
                self.gets.insert(sequence, locked);
            }
        }
        self.got = self.got.saturating_add(part.got);
        self.notes.extend(part.notes);
        self.triggers.extend(part.triggers);
        for (sequence, due) in part.delays.iter() {
            self.delays.insert(*sequence, *due);
        }
        self.bytes = self.bytes.saturating_add(part.bytes);
        self.write_bytes = self.write_bytes.saturating_add(part.write_bytes);
    }

    pub(super) fn messages(&self) -> usize {
        self.puts
            .len()
            .saturating_add(self.gets.len())
            .saturating_add(self.notes.len())
            .saturating_add(self.triggers.len())
    }
}

/// What locked messages add to a write set: the deletion of row and body.
pub(super) fn bytes_of_gets(gets: usize) -> u64 {
    DELETE_BYTES.saturating_mul(2).saturating_mul(gets as u64)
}

/// A report that waits for the end of a unit of work.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PendingReport {
    pub(crate) queue: ObjectId,
    pub(crate) sequence: Sequence,
    /// Bytes in memory, and in the write set.
    pub(crate) bytes: u64,
    pub(crate) write_bytes: u64,
    /// The stored body of the delivered message, if it is the report's too.
    pub(crate) body: Option<BodyId>,
}

/// Trigger messages that wait for the end of a unit of work.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PendingTrigger {
    /// The queue that is triggered.
    pub(crate) source: ObjectId,
    pub(crate) queue: ObjectId,
    pub(crate) sequence: Sequence,
    /// Whether it is seen even if the unit of work is backed out.
    pub(crate) if_backed_out: bool,
}
