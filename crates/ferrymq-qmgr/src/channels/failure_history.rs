//! The failure history of a message that moves within a uniform cluster. A channel drops that of all other messages.
//!
//! The frames have no field for the whole record, so it travels as one more property, which no application can name.

use ferrymq_proto::storage::StoredRow;
use ferrymq_proto::v1;
use ferrymq_types::{FailureRecord, MessageDescriptor, Placement};

const PROPERTY: &str = "ferrymq:failure";

/// Adds the history of `from` to its wire form.
pub(super) fn attach(from: &MessageDescriptor, wire: &mut v1::MessageDescriptor) {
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
