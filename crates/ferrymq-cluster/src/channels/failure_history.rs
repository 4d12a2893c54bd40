//! The failure record on the wire.
//!
//! It has a field in the frame. For a message that moves within a uniform cluster it is instead one more property, which no application
//! can name, because release 0.2.0 reads it there.

use bytes::Bytes;
use ferrymq_proto::storage::StoredRow;
use ferrymq_proto::v1;
use ferrymq_types::{FailureRecord, MessageDescriptor, Placement};

const PROPERTY: &str = "ferrymq:failure";

/// More than any result of [`FailureRecord::for_channel`] takes. A longer field is not decoded.
const FIELD_BYTES_MAX: usize = 128 * 1024;

/// Reduces the record of a message to the part that may leave the cluster.
pub(super) fn withhold(descriptor: &mut MessageDescriptor) {
    descriptor.failure = (descriptor.failure.as_deref()).and_then(FailureRecord::for_partner);
}

/// The frame's field `failure`.
pub(super) fn to_field(from: &MessageDescriptor) -> Bytes {
    match &from.failure {
        Some(failure) if from.placement() != Placement::Moving => failure.to_stored().into(),
        Some(_) | None => Bytes::new(),
    }
}

/// An invalid record is left out, so that it cannot block the channel.
pub(super) fn from_field(field: &[u8]) -> Option<Box<FailureRecord>> {
    if field.is_empty() || field.len() > FIELD_BYTES_MAX {
        return None;
    }
    FailureRecord::from_stored(field).ok()?.for_channel()
}

/// Adds the history of `from` to its wire form.
pub(super) fn attach(from: &MessageDescriptor, wire: &mut v1::MessageDescriptor) {
    // No receiver reads the applications' form of it.
    wire.failure = None;
    if let Some(failure) = &from.failure
        && from.placement() == Placement::Moving
    {
        wire.properties.push(v1::Property {
            name: PROPERTY.to_owned(),
            value: Some(v1::property::Value::Bytes(failure.to_stored().into())),
        });
    }
}

/// Takes the history off a message that moves. Any other one stays, so that the descriptor is refused.
pub(super) fn detach(
    wire: &mut v1::MessageDescriptor,
    channel_hops: u32,
) -> Option<Box<FailureRecord>> {
    let last = wire.properties.last().filter(|p| p.name == PROPERTY)?;
    let Some(v1::property::Value::Bytes(bytes)) = &last.value else {
        return None;
    };
    let marked = MessageDescriptor {
        channel_hops,
        ..MessageDescriptor::default()
    };
    let failure = FailureRecord::from_stored(bytes).ok();
    let failure = failure.filter(|_| marked.placement() == Placement::Moving)?;
    wire.properties.pop();
    Some(Box::new(failure))
}
