//! Which application properties are native properties, and with which values.

use bytes::Bytes;

use ferrymq_types::PropertyValue;
use ferrymq_types::amqp::{is_native_name, uuid_text};

use crate::wire::{Item, Scalar};

/// The native property for an application property, and whether its type is the same.
///
/// Other types take the nearest, so that selectors see them: rhea sends every positive integer as unsigned.
pub(super) fn to_property<'a>(
    key: Item<'a>,
    value: Item<'_>,
) -> Option<(&'a str, PropertyValue, bool)> {
    let Scalar::String(name) = key.scalar()? else {
        return None;
    };
    if !is_native_name(name) {
        return None;
    }
    let (value, is_exact) = match value.scalar()? {
        Scalar::Null => (PropertyValue::Null, true),
        Scalar::Boolean(value) => (PropertyValue::Boolean(value), true),
        Scalar::Byte(n) => (PropertyValue::Int8(n), true),
        Scalar::Short(n) => (PropertyValue::Int16(n), true),
        Scalar::Int(n) => (PropertyValue::Int32(n), true),
        Scalar::Long(n) => (PropertyValue::Int64(n), true),
        Scalar::Float(n) => (PropertyValue::Float32(n), true),
        Scalar::Double(n) => (PropertyValue::Float64(n), true),
        Scalar::Binary(bytes) => (PropertyValue::Bytes(Bytes::copy_from_slice(bytes)), true),
        Scalar::String(text) => (PropertyValue::String(text.to_owned()), true),
        Scalar::Unsigned(n) => (PropertyValue::Int64(n.try_into().ok()?), false),
        Scalar::Timestamp(ms) => (PropertyValue::Int64(ms), false),
        Scalar::Char(c) => (PropertyValue::String(c.into()), false),
        Scalar::Uuid(bytes) => (PropertyValue::String(uuid_text(bytes)), false),
        Scalar::Symbol(text) => (PropertyValue::String(text.to_owned()), false),
    };
    Some((name, value, is_exact))
}

pub(super) fn to_scalar(value: &PropertyValue) -> Scalar<'_> {
    match value {
        PropertyValue::Null => Scalar::Null,
        PropertyValue::Boolean(value) => Scalar::Boolean(*value),
        PropertyValue::Bytes(bytes) => Scalar::Binary(bytes),
        PropertyValue::Int8(n) => Scalar::Byte(*n),
        PropertyValue::Int16(n) => Scalar::Short(*n),
        PropertyValue::Int32(n) => Scalar::Int(*n),
        PropertyValue::Int64(n) => Scalar::Long(*n),
        PropertyValue::Float32(n) => Scalar::Float(*n),
        PropertyValue::Float64(n) => Scalar::Double(*n),
        PropertyValue::String(text) => Scalar::String(text),
    }
}
