//! Message bytes: in memory, cached, spilled to disk, or shared between messages.
//!
//! Invariants:
//! - A message is evicted only if the store or a spill file has it.
//! - The byte counts equal the sizes of the messages in memory. The copies of a publication count their body once.
//! - A stored body is deleted with the last message that refers to it (rule U8).

mod memory;
mod pool;
mod shared;
mod spill;

use std::sync::Arc;

use ferrymq_types::{
    BodyId, Change, Message, MessageRow, ObjectId, RequestedReport, Sequence, Timestamp,
};

use crate::api::State;
use crate::entry::{Entry, row_of};
use crate::limits::{CACHED_BACKLOG_BYTES, Limits};
use crate::packed::Packed;
use crate::work::BTreeMap;
use memory::Memory;
use shared::Shared;
use spill::Spill;

pub(crate) use memory::{bytes_of_length, memory_bytes};
pub use pool::buffer_of;
pub(crate) use shared::is_same_body;

#[derive(Debug, Default)]
pub(crate) struct Bodies {
    memory: Memory,
    spill: Spill,
    /// Reference counts. A body that is not listed has one reference.
    shared_bodies: BTreeMap<BodyId, Shared>,
    /// During recovery: the bodies of moved or published messages so far. Packed, because a whole deep queue may have been moved.
    recovered_bodies: Packed<BodyId, ()>,
    limits: Limits,
}

impl Bodies {
    /// The message, if it is in memory.
    pub(crate) fn get(&self, sequence: Sequence) -> Option<&Arc<Message>> {
        self.memory.get(sequence)
    }

    /// The message, if memory has its only copy.
    pub(crate) fn only_here(&self, sequence: Sequence) -> Option<&Arc<Message>> {
        self.memory.only_here(sequence)
    }

    /// Keeps a message that has no other copy.
    pub(crate) fn keep(&mut self, sequence: Sequence, message: Arc<Message>) {
        self.memory.keep(sequence, message);
    }

    pub(crate) fn set_expiry(&mut self, sequence: Sequence, at: Timestamp) {
        self.memory.set_expiry(sequence, at);
    }

    pub(crate) const fn non_persistent_bytes(&self) -> u64 {
        self.memory.non_persistent_bytes()
    }

    pub(crate) const fn cache_bytes(&self) -> u64 {
        self.memory.cache_bytes()
    }

    /// Gives the row of a message, if it is at hand.
    pub(crate) fn row_at_hand(
        &self,
        sequence: Sequence,
        entry: &Entry,
        row: Option<Box<MessageRow>>,
    ) -> Option<Box<MessageRow>> {
        // One whose bytes are written aside has to be read first.
        let message = self.memory.get(sequence);
        match row {
            Some(row) if entry.is_persistent() || message.is_some() => Some(row),
            Some(_) | None => Some(Box::new(row_of(message?, entry.body))),
        }
    }

    /// Whether a message has to be read whole before it can go: its bytes are on the disk alone and would be forgotten with it, or a
    /// report is to contain them.
    pub(crate) fn lacks_body(&self, sequence: Sequence, entry: &Entry, row: &MessageRow) -> bool {
        let options = row.descriptor.report;
        let expiry = options.discard().then(|| options.expiration());
        let reported = (expiry.into_iter().chain([options.exception()])).any(|it| {
            matches!(
                it,
                RequestedReport::WithData | RequestedReport::WithFullData
            )
        });
        (reported || !entry.is_persistent()) && self.memory.get(sequence).is_none()
    }

    /// The changes that take a persistent message away; its body stays as long as another message has it.
    pub(crate) fn changes_of_removal(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        entry: &Entry,
        changes: &mut Vec<Change>,
    ) {
        if entry.is_persistent() {
            changes.push(Change::DeleteMessage { queue, sequence });
            if self.drop_reference(entry.body) {
                changes.push(Change::DeleteBody { id: entry.body });
            }
        }
    }

    /// Whether read-ahead uses so little of its memory that a queue may read more at once.
    pub(crate) fn has_room_to_read_ahead(&self) -> bool {
        self.memory.ahead_bytes() < self.read_ahead_bytes_max() / 4
    }

    /// Bytes that messages which were read ahead may take: a part of the cache.
    pub(crate) fn read_ahead_bytes_max(&self) -> u64 {
        self.limits.cache_bytes_max / 2
    }

    /// Takes the bytes of a new message, which follows `backlog` others: into the cache if the store has them too.
    pub(crate) fn insert(
        &mut self,
        sequence: Sequence,
        entry: &Entry,
        message: Arc<Message>,
        backlog: u64,
    ) {
        if entry.is_persistent() && entry.state != State::Uncommitted {
            self.cache(sequence, message, backlog);
        } else {
            self.memory.keep(sequence, message);
        }
    }

    /// The put of a message was committed, so a persistent one may be evicted.
    pub(crate) fn committed(&mut self, sequence: Sequence, backlog: u64) {
        let is_wanted = |message: &Message| Self::caches(message, backlog);
        self.memory
            .commit(sequence, is_wanted, self.limits.cache_bytes_max);
    }

    /// A message that only memory has may be one of several copies of a publication, whose body counts once.
    pub(crate) fn share_buffer(&mut self, sequence: Sequence) {
        self.memory.share(sequence);
    }

    /// Whether a stored message that follows `backlog` others is cached. Assumes that they are as large as this one.
    pub(crate) fn caches(message: &Message, backlog: u64) -> bool {
        backlog.saturating_mul(memory_bytes(message)) < CACHED_BACKLOG_BYTES
    }

    fn cache(&mut self, sequence: Sequence, message: Arc<Message>, backlog: u64) {
        if Self::caches(&message, backlog) {
            self.memory
                .cache(sequence, message, self.limits.cache_bytes_max);
        }
    }

    /// Drops a message that left its queue. Returns it if it was in memory.
    pub(crate) fn remove(&mut self, sequence: Sequence, entry: &Entry) -> Option<Arc<Message>> {
        if !entry.is_persistent() {
            self.forget_spilled(sequence);
        }
        self.memory.remove(sequence)
    }

    pub(crate) fn keep_ahead(&mut self, sequence: Sequence, message: Arc<Message>) {
        self.memory
            .keep_ahead(sequence, message, self.read_ahead_bytes_max());
    }

    /// Shrinks the cache to its limit.
    pub(crate) fn trim(&mut self) {
        self.memory.trim(self.limits.cache_bytes_max);
    }

    pub(crate) fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    #[cfg(test)]
    pub(crate) fn memory(&self) -> &Memory {
        &self.memory
    }
}
