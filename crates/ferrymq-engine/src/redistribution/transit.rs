//! The delivery state of a message while it moves between members. It travels in an internal property that the target removes.
//!
//! | Bytes | Content, big-endian |
//! |---|---|
//! | 4 | The backout count |
//! | 8 | The due time, or 0 |
//! | 8 + 8 | The id of the queue that it has left, and its sequence number there |
//! | 1 | 1 for a bound dead letter, which moves although its retry must return |
//! | 1 | Only for a suspected poison message: its failures that did not count |

use bytes::Bytes;
use ferrymq_types::{
    CorrelationId, DeliveryCount, InternalProperty, MessageDescriptor, ObjectId, Placement,
    Sequence, Timestamp,
};

use crate::entry::{Entry, hash_id};
use crate::migrate;
use crate::queues::QueueState;

/// `CorrelId` on a transmission queue of the messages that move. Their own is in the transmission header.
pub(crate) const MOVING: CorrelationId = CorrelationId::new(*b"FERRYMQ UNIFORM MOVE    ");

/// The delivery state of a message that has moved.
#[derive(Debug)]
pub(crate) struct DeliveryState {
    pub(crate) delivery: DeliveryCount,
    /// For a suspected poison message, its failures that did not count.
    pub(crate) pardons: Option<u8>,
}

/// Whether a message on a transmission queue may be one that moves.
pub(crate) fn may_be_moving(entry: &Entry) -> bool {
    entry.correlation != 0 && entry.correlation == hash_id(MOVING.as_bytes())
}

pub(crate) fn is_dead(descriptor: &MessageDescriptor) -> bool {
    descriptor
        .failure
        .as_ref()
        .is_some_and(|it| it.current.is_some())
}

/// Adds its state to a message that leaves `queue`.
pub(crate) fn pack(
    descriptor: &mut MessageDescriptor,
    (queue, sequence): (&QueueState, Sequence),
    entry: &Entry,
) {
    let due = entry.due.map_or(0, Timestamp::as_millis);
    let mut state = [&entry.backout_count.to_be_bytes()[..], &due.to_be_bytes()].concat();
    let is_bound = descriptor.placement() == Placement::Bound && is_dead(descriptor);
    state.extend(queue.id().get().to_be_bytes());
    state.extend(sequence.get().to_be_bytes());
    state.push(is_bound.into());
    state.extend(queue.suspects().pardons(sequence));
    descriptor
        .properties
        .set_internal(InternalProperty::Delivery, state.into());
}

fn packed(descriptor: &MessageDescriptor) -> Option<&Bytes> {
    let properties = &descriptor.properties;
    properties
        .internal(InternalProperty::Delivery)
        .or_else(|| migrate::transit_state(properties))
}

/// The place that a message has left.
pub(crate) fn former_place(descriptor: &MessageDescriptor) -> Option<(ObjectId, Sequence)> {
    let state = packed(descriptor)?;
    let number = |at: usize| Some(u64::from_be_bytes(*state.get(at..)?.first_chunk()?));
    Some((ObjectId::new(number(12)?), Sequence::new(number(20)?)))
}

/// Restores the descriptor of a message that has moved, and returns its state.
pub(crate) fn unpack(descriptor: &mut MessageDescriptor) -> DeliveryState {
    descriptor.set_placement(Placement::Free);
    let (mut delivery, mut pardons) = (DeliveryCount::of(0), None);
    if let Some(state) = packed(descriptor)
        && let Some((count, due)) = state.split_first_chunk()
        && let Some((&due, rest)) = due.split_first_chunk::<8>()
    {
        delivery.count = u32::from_be_bytes(*count);
        let due = u64::from_be_bytes(due);
        delivery.due = (due > 0).then_some(Timestamp::from_millis(due));
        let rest = rest.as_chunks::<16>().1;
        pardons = rest.get(1).copied();
        if rest.first() == Some(&1) {
            descriptor.set_placement(Placement::Bound);
        }
    }
    let properties = &mut descriptor.properties;
    properties.take_internal(InternalProperty::Delivery);
    migrate::remove_transit_state(properties);
    DeliveryState { delivery, pardons }
}

pub(crate) fn has_state(descriptor: &MessageDescriptor) -> bool {
    packed(descriptor).is_some()
}
