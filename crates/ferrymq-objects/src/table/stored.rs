//! The parts of a stored definition that no command sets.

use core::str::FromStr;

use ferrymq_types::{AttributeValue, Timestamp};

use crate::attribute::{AttributeError, AttributeProblem, Attributes};

pub(crate) const QUEUE: &str = "QUEUE";
pub(crate) const CHANNEL: &str = "CHANNEL";
pub(crate) const PROCESS: &str = "PROCESSNAME";
pub(crate) const PATTERN: &str = "PATTERN";
pub(crate) const TYPE: &str = "TYPE";
/// Of an object that is kept and shown: its noun.
pub(crate) const KIND: &str = "OBJECTKIND";
/// Of an object that is kept and shown.
pub(crate) const NAME: &str = "OBJECTNAME";
/// The object id.
pub(crate) const ID: &str = "OBJECTID";
/// Milliseconds since 1970.
pub(crate) const CREATED: &str = "CREATED";
/// Milliseconds since 1970.
pub(crate) const ALTERED: &str = "ALTERED";
/// Of an alias or a remote queue that has led to its target since before its last change: milliseconds since 1970.
/// Only in snapshots of release 0.3.0, and ignored.
pub(crate) const REDIRECTED: &str = "REDIRECTED";
pub(crate) const QMNAME: &str = "QMNAME";
/// The bytes of the queue manager's id, as hexadecimal digits.
pub(crate) const QMIDBYTES: &str = "QMIDBYTES";

pub(crate) fn required<'a, T>(
    attributes: &'a Attributes,
    key: &str,
    read: impl FnOnce(&'a AttributeValue) -> Option<T>,
) -> Result<T, AttributeError> {
    attributes
        .get(key)
        .and_then(read)
        .ok_or_else(|| AttributeError::new(key, AttributeProblem::Required))
}

pub(crate) fn parsed<T>(
    attributes: &Attributes,
    key: &str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<T, AttributeError> {
    required(attributes, key, |value| parse(value.as_str()?))
}

pub(crate) fn name<N: FromStr>(attributes: &Attributes, key: &str) -> Result<N, AttributeError> {
    parsed(attributes, key, |text| text.parse().ok())
}

pub(crate) fn time(attributes: &Attributes, key: &str) -> Result<Timestamp, AttributeError> {
    required(attributes, key, AttributeValue::as_u64).map(Timestamp::from_millis)
}

pub(crate) const fn millis(time: Timestamp) -> AttributeValue {
    AttributeValue::Number(time.as_millis())
}
