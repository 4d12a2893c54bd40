//! Write sets and rows as protobuf: the shape of what the journal and the store keep.
//!
//! The bytes of bodies are not part of the protobuf: they follow it in the record, so that they are copied once and their place
//! is known. Everything that is read is checked: a value outside its range is an error, never a default.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use ferrymq_types::{
    AccountEntry, AttributeValue, BodyId, Change, DeliveryCount, FailureRecord, JobRow, NameError,
    ObjectId, Position, QueueRow, ReceiverRow, SenderRow, Sequence, Standing, StandingRow,
    SubscriptionRow, UnitOfWorkRow, WriteSet,
};

pub use crate::batch::{PackedBatch, pack_write_sets};
use crate::field::{Field, Fields, required};
use crate::storage_v1 as pb;

/// Why stored bytes cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// Not protobuf of this shape.
    #[error("cannot be decoded")]
    Protobuf(#[from] prost::DecodeError),
    /// A field is absent that must be there.
    #[error("field {0} is missing")]
    Missing(&'static str),
    /// A field is outside its range.
    #[error("field {field} has the value {value}")]
    Value {
        /// The field.
        field: &'static str,
        /// What it holds.
        value: String,
    },
    /// A name that no object can have.
    #[error("field {field} is not a valid name")]
    Name {
        /// The field.
        field: &'static str,
        /// What is wrong with it.
        source: NameError,
    },
    /// The bytes of the bodies are not as long as the batch says.
    #[error("the bodies have {found} bytes, but the batch declares {expected}")]
    Bodies {
        /// Bytes that the batch names.
        expected: u64,
        /// Bytes that are there.
        found: u64,
    },
}

/// The bytes of the bodies that write sets store, in order.
pub fn bodies_of<'a>(
    sets: impl IntoIterator<Item = &'a WriteSet>,
) -> impl Iterator<Item = &'a Bytes> {
    let changes = sets.into_iter().flat_map(|set| &set.changes);
    changes.filter_map(|change| match change {
        Change::SetBody { body, .. } => Some(body),
        _ => None,
    })
}

/// A body that a batch names: its bytes are behind the batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NamedBody {
    /// Its id.
    pub id: BodyId,
    /// Its bytes, in number.
    pub length: u32,
    /// XXH3-64 of its bytes.
    pub checksum: u64,
}

impl NamedBody {
    pub(crate) fn of(id: BodyId, body: &[u8], checksum: u64) -> Self {
        Self {
            id,
            // A longer body is refused as a write set that no segment holds, so this length never reaches a disk.
            length: u32::try_from(body.len()).unwrap_or(u32::MAX),
            checksum,
        }
    }
}

/// A change, decoded as far as a store needs to apply it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LoggedChange {
    /// A [`Change::SetMessage`] with its encoded row.
    Message(ObjectId, Sequence, Bytes),
    /// Any other change, with its encoded row if [`PackedBatch::rows`] had it.
    Other(Change, Option<Bytes>),
}

/// The position and the changes of a write set.
pub type LoggedSet = (Position, Vec<LoggedChange>);

/// The write sets of a batch, and its bodies in order. The rows of messages stay encoded, and a [`Change::SetBody`] has no bytes:
/// they are behind the batch.
///
/// # Errors
/// [`FormatError`] if the bytes are not a batch that [`pack_write_sets`] made.
pub fn decode_logged_sets(batch: &[u8]) -> Result<(Vec<LoggedSet>, Vec<NamedBody>), FormatError> {
    let batch = pb::WriteSetBatch::decode(batch)?;
    let (mut sets, mut bodies) = (Vec::with_capacity(batch.write_sets.len()), Vec::new());
    for set in batch.write_sets {
        let mut changes = Vec::with_capacity(set.changes.len());
        for change in set.changes {
            let change = change.change.ok_or(FormatError::Missing("change"))?;
            changes.push(decode_change(change, &mut bodies)?);
        }
        sets.push((Position::new(set.position), changes));
    }
    Ok((sets, bodies))
}

/// A change as prost encodes it.
pub(crate) fn change_to_stored(
    change: &Change,
    checksum: &impl Fn(&[u8]) -> u64,
) -> pb::change::Change {
    use pb::change::Change as To;
    match change {
        Change::SetMessage {
            queue,
            sequence,
            row,
        } => To::SetMessage(pb::SetMessage {
            queue: queue.get(),
            sequence: sequence.get(),
            row: row.to_stored().into(),
        }),
        Change::DeleteMessage { queue, sequence } => To::DeleteMessage(pb::DeleteMessage {
            queue: queue.get(),
            sequence: sequence.get(),
        }),
        Change::SetDeliveryCount {
            queue,
            sequence,
            delivery,
        } => {
            let mut stored = pb::SetDeliveryCount::default();
            (stored.queue, stored.sequence) = (queue.get(), sequence.get());
            delivery.store_in(&mut stored);
            To::SetDeliveryCount(stored)
        }
        Change::SetBody { id, body } => {
            let named = NamedBody::of(*id, body, checksum(body));
            To::SetBody(pb::SetBody {
                id: id.get(),
                length: named.length,
                checksum: named.checksum,
            })
        }
        Change::DeleteBody { id } => To::DeleteBody(pb::DeleteBody { id: id.get() }),
        Change::SetQueue { queue, row } => To::SetQueue(pb::SetQueue {
            queue: queue.get(),
            row: Some(row.store()),
        }),
        Change::DeleteQueue { queue } => To::DeleteQueue(pb::DeleteQueue { queue: queue.get() }),
        Change::SetCounters { sequence, body } => To::SetCounters(pb::Counters {
            sequence: sequence.get(),
            body: body.get(),
        }),
        Change::SetSender(row) => To::SetSender(row.store()),
        Change::SetReceiver(row) => To::SetReceiver(row.store()),
        Change::SetStanding(row) => To::SetChannelStopped(pb::SetChannelStopped {
            channel: row.channel.as_str().to_owned(),
            stopped: row.standing == Standing::Stopped,
            started: row.standing == Standing::Started,
        }),
        Change::DeleteChannel { channel } => To::DeleteChannel(pb::DeleteChannel {
            channel: channel.as_str().to_owned(),
        }),
        Change::SetUnitOfWork(row) => To::SetUnitOfWork(row.to_stored().into()),
        Change::DeleteUnitOfWork { id } => To::DeleteUnitOfWork(pb::DeleteUnitOfWork {
            id: Bytes::copy_from_slice(id.as_bytes()),
        }),
        Change::SetAccount(row) => To::SetAccount(row.to_stored().into()),
        Change::DeleteAccount { number } => {
            To::DeleteAccount(pb::DeleteAccount { number: *number })
        }
        Change::SetJob(row) => To::SetJob(row.store()),
        Change::DeleteJob { id } => To::DeleteJob(pb::DeleteJob { id: *id }),
        Change::SetSubscription(row) => To::SetSubscription(row.store()),
        Change::DeleteSubscription { number } => {
            To::DeleteSubscription(pb::DeleteSubscription { number: *number })
        }
    }
}

fn decode_change(
    change: pb::change::Change,
    bodies: &mut Vec<NamedBody>,
) -> Result<LoggedChange, FormatError> {
    use pb::change::Change as From;
    let encoded = match &change {
        From::SetUnitOfWork(row) | From::SetAccount(row) => Some(row.clone()),
        _ => None,
    };
    let change = match change {
        From::SetMessage(c) if c.row.is_empty() => return Err(FormatError::Missing("row")),
        From::SetMessage(c) => {
            let (queue, sequence) = (ObjectId::new(c.queue), Sequence::new(c.sequence));
            return Ok(LoggedChange::Message(queue, sequence, c.row));
        }
        From::DeleteMessage(c) => Change::DeleteMessage {
            queue: ObjectId::new(c.queue),
            sequence: Sequence::new(c.sequence),
        },
        From::SetDeliveryCount(mut c) => Change::SetDeliveryCount {
            queue: ObjectId::new(c.queue),
            sequence: Sequence::new(c.sequence),
            delivery: Fields::take_from(&mut c)?,
        },
        From::SetBody(c) => {
            bodies.push(NamedBody {
                id: BodyId::new(c.id),
                length: c.length,
                checksum: c.checksum,
            });
            Change::SetBody {
                id: BodyId::new(c.id),
                body: Bytes::new(),
            }
        }
        From::DeleteBody(c) => Change::DeleteBody {
            id: BodyId::new(c.id),
        },
        From::SetQueue(c) => Change::SetQueue {
            queue: ObjectId::new(c.queue),
            row: required(c.row, "row")?,
        },
        From::DeleteQueue(c) => Change::DeleteQueue {
            queue: ObjectId::new(c.queue),
        },
        From::SetCounters(c) => Change::SetCounters {
            sequence: Sequence::new(c.sequence),
            body: BodyId::new(c.body),
        },
        From::SetSender(c) => Change::SetSender(Field::load(c, "row")?),
        From::SetReceiver(c) => Change::SetReceiver(Field::load(c, "row")?),
        From::SetChannelStopped(c) => Change::SetStanding(StandingRow {
            channel: Field::load(c.channel, "channel")?,
            standing: match (c.stopped, c.started) {
                (true, _) => Standing::Stopped,
                (false, true) => Standing::Started,
                (false, false) => Standing::Idle,
            },
        }),
        From::DeleteChannel(c) => Change::DeleteChannel {
            channel: Field::load(c.channel, "channel")?,
        },
        From::SetUnitOfWork(row) => Change::SetUnitOfWork(UnitOfWorkRow::from_stored(&row)?),
        From::DeleteUnitOfWork(c) => Change::DeleteUnitOfWork {
            id: Field::load(c.id, "id")?,
        },
        From::SetAccount(row) => Change::SetAccount(Arc::new(AccountEntry::from_stored(&row)?)),
        From::DeleteAccount(c) => Change::DeleteAccount { number: c.number },
        From::SetJob(c) => Change::SetJob(Field::load(c, "row")?),
        From::DeleteJob(c) => Change::DeleteJob { id: c.id },
        From::SetSubscription(c) => Change::SetSubscription(Field::load(c, "row")?),
        From::DeleteSubscription(c) => Change::DeleteSubscription { number: c.number },
    };
    Ok(LoggedChange::Other(change, encoded))
}

/// A row that is stored under a key of its own.
pub trait StoredRow: Sized {
    /// Its bytes.
    fn to_stored(&self) -> Vec<u8>;

    /// From its bytes. Keeps nothing of `bytes` alive.
    ///
    /// # Errors
    /// [`FormatError`] if the bytes are not such a row.
    fn from_stored(bytes: &[u8]) -> Result<Self, FormatError>;
}

macro_rules! stored_row {
    ($($row:ty = $proto:ty;)*) => {
        $(impl StoredRow for $row {
            fn to_stored(&self) -> Vec<u8> {
                Field::<$proto>::store(self).encode_to_vec()
            }
            fn from_stored(bytes: &[u8]) -> Result<Self, FormatError> {
                Field::load(<$proto>::decode(bytes)?, "row")
            }
        })*
    };
}

stored_row! {
    DeliveryCount = pb::DeliveryCountRow;
    FailureRecord = pb::FailureRecord;
    QueueRow = pb::QueueRow;
    SenderRow = pb::SenderRow;
    ReceiverRow = pb::ReceiverRow;
    UnitOfWorkRow = pb::UnitOfWorkRow;
    AccountEntry = pb::AccountRow;
    JobRow = pb::JobRow;
    SubscriptionRow = pb::SubscriptionRow;
}

/// There is none of a channel that is idle.
impl StoredRow for StandingRow {
    fn to_stored(&self) -> Vec<u8> {
        pb::StoppedChannelRow {
            channel: self.channel.as_str().to_owned(),
            started: self.standing == Standing::Started,
        }
        .encode_to_vec()
    }
    fn from_stored(bytes: &[u8]) -> Result<Self, FormatError> {
        let row = pb::StoppedChannelRow::decode(bytes)?;
        Ok(Self {
            channel: Field::load(row.channel, "channel")?,
            standing: if row.started {
                Standing::Started
            } else {
                Standing::Stopped
            },
        })
    }
}

pub(crate) fn value(field: &'static str, value: impl ToString) -> FormatError {
    FormatError::Value {
        field,
        value: value.to_string(),
    }
}

/// A keyword and its value as they are stored.
#[must_use]
pub fn attribute_to_stored(keyword: &str, value: &AttributeValue) -> pb::DefinitionAttribute {
    use pb::definition_attribute::Value;

    pb::DefinitionAttribute {
        keyword: keyword.to_owned(),
        value: Some(match value {
            AttributeValue::Number(n) => Value::Number(*n),
            AttributeValue::Text(t) => Value::Text(t.clone()),
            AttributeValue::Word(w) => Value::Word(w.clone()),
            AttributeValue::Flag(f) => Value::Flag(*f),
            AttributeValue::List(items) => Value::List(pb::DefinitionAttributeList {
                items: items.clone(),
            }),
        }),
    }
}

/// Reads what [`attribute_to_stored`] made.
///
/// # Errors
/// [`FormatError::Missing`] if it has no value that is known.
pub fn attribute_from_stored(
    attribute: pb::DefinitionAttribute,
) -> Result<(String, AttributeValue), FormatError> {
    use pb::definition_attribute::Value;

    let value = match attribute.value.ok_or(FormatError::Missing("value"))? {
        Value::Number(n) => AttributeValue::Number(n),
        Value::Text(t) => AttributeValue::Text(t),
        Value::Word(w) => AttributeValue::Word(w),
        Value::Flag(f) => AttributeValue::Flag(f),
        Value::List(list) => AttributeValue::List(list.items),
    };
    Ok((attribute.keyword, value))
}

#[cfg(test)]
#[path = "tests/storage.rs"]
mod tests;
