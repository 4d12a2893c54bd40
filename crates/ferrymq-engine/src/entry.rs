//! The in-memory summary of a message, and conversions between messages, rows and entries.

use std::sync::Arc;

use bytes::Bytes;
use ferrymq_selector::{correlation_id_key, message_id_key};
use ferrymq_types::{
    BodyId, CorrelationId, Message, MessageDescriptor, MessageId, MessageRow, Persistence,
    Position, Priority, RequestedReport, Sequence, Timestamp, UnitOfWorkId,
};

use crate::api::{Get, State};

/// Bytes that the write set of a message takes beside its header and body; roughly, rounded up.
pub(crate) const ROW_BYTES: u64 = 640;

/// Bytes that the deletion of a message takes in a write set, rounded up.
pub(crate) const DELETE_BYTES: u64 = 64;

pub(crate) fn length_of(row: &MessageRow) -> u32 {
    u32::try_from(row.header.len())
        .unwrap_or(u32::MAX)
        .saturating_add(row.body_length)
}

/// The row of a message whose body is stored under the id `body`.
#[must_use]
pub fn row_of(message: &Message, body: BodyId) -> MessageRow {
    MessageRow {
        descriptor: message.descriptor.clone(),
        header: message.header.clone(),
        body,
        body_length: u32::try_from(message.body.len()).unwrap_or(u32::MAX),
    }
}

pub(crate) fn message_of(row: MessageRow, body: Bytes) -> Arc<Message> {
    Arc::new(Message {
        descriptor: row.descriptor,
        header: row.header,
        body,
    })
}

/// The entry of a message in this state.
pub(crate) fn entry_of(
    descriptor: &MessageDescriptor,
    body: BodyId,
    length: u32,
    state: State,
) -> Entry {
    let correlation = if descriptor.correlation_id.is_none() {
        0
    } else {
        hash_id(descriptor.correlation_id.as_bytes())
    };
    // Dead letters do not expire, even after `DEADQ` or `BOQNAME` has ceased to name their queue.
    let is_dead = descriptor.format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER
        || descriptor
            .failure
            .as_ref()
            .is_some_and(|record| record.current.is_some());
    Entry {
        message_id: descriptor.message_id,
        correlation,
        aliases: IdAliases::of(descriptor, correlation),
        body,
        position: Position::ZERO,
        expires_at: descriptor.expires_at.filter(|_| !is_dead),
        put_time: descriptor.put_time,
        length,
        backout_count: 0,
        journaled_count: 0,
        priority: descriptor.priority,
        persistence: descriptor.persistence,
        is_demoted: false,
        reports_expiry: descriptor.report.expiration() != RequestedReport::No,
        failed: descriptor
            .failure
            .as_ref()
            .is_some_and(|failure| failure.total_failed > 0),
        due: None,
        group: Member::of(descriptor),
        state,
    }
}

impl Get {
    /// The unit of work that a message joins, if it does.
    pub(crate) fn syncpoint_of(&self, entry: &Entry) -> Option<UnitOfWorkId> {
        let joins = entry.is_persistent() || !self.syncpoint_if_persistent;
        self.syncpoint.filter(|_| joins)
    }
}

/// Hashes of the JMS ids of a message, where they differ from its `MsgId` and `CorrelId`; else 0. A native sender may set either alone.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct IdAliases {
    pub(crate) message_id: u32,
    pub(crate) correlation: u32,
}

impl IdAliases {
    fn of(descriptor: &MessageDescriptor, correlation: u32) -> Self {
        if descriptor.properties.length() == 0 {
            return Self::default();
        }
        let message_id =
            message_id_key(descriptor).filter(|key| key != descriptor.message_id.as_bytes());
        let stated = correlation_id_key(descriptor).map(|key| hash_id(&key));
        Self {
            message_id: message_id.map_or(0, |key| hash_id(&key)),
            correlation: stated.filter(|hash| *hash != correlation).unwrap_or(0),
        }
    }
}

/// A message's place in a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Member {
    /// `GroupId`.
    pub(crate) group: CorrelationId,
    /// `MsgSeqNumber`.
    pub(crate) number: u32,
    /// `MQMF_LAST_MSG_IN_GROUP`.
    pub(crate) last: bool,
}

impl Member {
    /// `None` for a message that is in no group.
    pub(crate) fn of(descriptor: &MessageDescriptor) -> Option<Self> {
        descriptor.is_in_group().then(|| Self {
            group: descriptor.group_id,
            number: descriptor.message_sequence_number,
            last: descriptor.is_last_in_group(),
        })
    }
}

/// Where a message stands in the order of delivery: the lowest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    /// 0 for the highest priority; 0 for all on a FIFO queue.
    pub(crate) rank: u8,
    pub(crate) sequence: Sequence,
}

impl Key {
    /// Before all others.
    pub(crate) const FIRST: Self = Self {
        rank: 0,
        sequence: Sequence::ZERO,
    };

    /// Behind all others.
    pub(crate) const LAST: Self = Self {
        rank: u8::MAX,
        sequence: Sequence::new(u64::MAX),
    };
}

/// What decisions need of a message. Its bytes are in `Memory`, in the store, or in both.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry {
    pub(crate) message_id: MessageId,
    /// Hash of the correlation id; 0 if that is none.
    pub(crate) correlation: u32,
    pub(crate) aliases: IdAliases,
    pub(crate) body: BodyId,
    /// The write set that made it as it is; zero if none did.
    pub(crate) position: Position,
    pub(crate) expires_at: Option<Timestamp>,
    pub(crate) put_time: Timestamp,
    /// Bytes of header and body.
    pub(crate) length: u32,
    pub(crate) backout_count: u32,
    /// The delivery count that the journal knows.
    pub(crate) journaled_count: u32,
    pub(crate) priority: Priority,
    pub(crate) persistence: Persistence,
    /// It was sent as persistent, but its temporary queue stores nothing.
    pub(crate) is_demoted: bool,
    /// Whether its putter wants to hear when it expires.
    pub(crate) reports_expiry: bool,
    /// Whether it failed before it came to its queue.
    pub(crate) failed: bool,
    /// When it is delivered again, in [`State::Delayed`].
    pub(crate) due: Option<Timestamp>,
    /// Its place in its group, if it is in one.
    pub(crate) group: Option<Member>,
    pub(crate) state: State,
}

impl Entry {
    /// About the disk space that its dead letter would need, if it is demoted. The row gains a failure record.
    pub(crate) fn demoted_bytes(&self) -> u64 {
        if self.is_demoted {
            u64::from(self.length).saturating_add(2 * ROW_BYTES)
        } else {
            0
        }
    }

    pub(crate) fn is_persistent(&self) -> bool {
        match self.persistence {
            Persistence::Persistent => true,
            Persistence::NonPersistent => false,
        }
    }

    pub(crate) fn is_expired(&self, now: Timestamp) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }
}

pub(crate) fn new_entry(message: &Message, sequence: Sequence, state: State) -> Entry {
    let body = usual_body(sequence, message.descriptor.persistence);
    let length = u32::try_from(message.data_length()).unwrap_or(u32::MAX);
    entry_of(&message.descriptor, body, length, state)
}

/// A short hash of an id: the same in every run, so that the same inputs give the same effects. 0 is none. Ids that a queue
/// manager generates count up in their last bytes, and so do their hashes: an index of them grows at its end.
///
/// Two ids may have the same one: what is found by it is compared with the message itself.
pub(crate) fn hash_id(id: &[u8; 24]) -> u32 {
    let (words, _) = id.as_chunks::<4>();
    let (&count, head) = words.split_last().unwrap_or((&[0; 4], &[]));
    let mut hash: u64 = 0;
    for word in head {
        // The multiplier of xorshift64*.
        hash = (hash ^ u64::from(u32::from_be_bytes(*word))).wrapping_mul(0x2545_f491_4f6c_dd1d);
        hash ^= hash >> 32;
    }
    #[allow(clippy::cast_possible_truncation, reason = "a hash")]
    let head = hash as u32;
    head.wrapping_add(u32::from_be_bytes(count)).max(1)
}

/// The body of a persistent message that was never moved has the number of its place.
pub(crate) fn usual_body(sequence: Sequence, persistence: Persistence) -> BodyId {
    match persistence {
        Persistence::Persistent => BodyId::new(sequence.get()),
        Persistence::NonPersistent => BodyId::ZERO,
    }
}
