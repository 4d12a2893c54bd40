//! The key of a message.

use ferrymq_objects::LocalQueue;
use ferrymq_types::{MessageDescriptor, PropertyValue};
use xxhash_rust::xxh3::xxh3_64;

/// Stands for the value of a key. Two values with the same hash are ordered together, which keeps the order of each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyHash(u64);

impl KeyHash {
    /// The key that `ORDERKEY(property)` gives a message. A number equals its text, because not every client can set types.
    pub(super) fn of(property: &str, descriptor: &MessageDescriptor) -> Option<Self> {
        // A get in logical order would wait for ever for a member that its key blocks.
        if descriptor.is_in_group() {
            return None;
        }
        if property == LocalQueue::SINGLE_ORDER_KEY {
            return Some(Self(0));
        }
        let text = match descriptor.properties.get(property)? {
            PropertyValue::Null => return None,
            PropertyValue::String(text) => return Some(Self::of_bytes(text.as_bytes())),
            PropertyValue::Bytes(bytes) => return Some(Self::of_bytes(bytes)),
            PropertyValue::Boolean(value) => value.to_string(),
            PropertyValue::Int8(value) => value.to_string(),
            PropertyValue::Int16(value) => value.to_string(),
            PropertyValue::Int32(value) => value.to_string(),
            PropertyValue::Int64(value) => value.to_string(),
            PropertyValue::Float32(value) => value.to_string(),
            PropertyValue::Float64(value) => value.to_string(),
        };
        Some(Self::of_bytes(text.as_bytes()))
    }

    /// Keeps equal values of successive `ORDERKEY`s apart, so that a new key inherits no holder.
    pub(super) const fn in_generation(self, generation: u64) -> Self {
        Self(self.0 ^ generation)
    }

    pub(super) fn of_bytes(bytes: &[u8]) -> Self {
        Self(xxh3_64(bytes))
    }
}
