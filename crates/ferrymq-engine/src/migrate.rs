//! Reads what release 0.2.0 stored, and what release 0.3.0 stored below command version 13. Nothing writes these forms any more.

use bytes::Bytes;
use ferrymq_types::{ChannelName, Death, Properties, PropertyValue, QueueName, Timestamp};

/// The ordinary property with the backout count and due time of a message that moves between members.
const TRANSIT_PROPERTY: &str = "mqext.ferrymq.delivery";

/// The first 12 bytes of today's delivery state.
pub(crate) fn transit_state(properties: &Properties) -> Option<&Bytes> {
    let PropertyValue::Bytes(state) = properties.get(TRANSIT_PROPERTY)? else {
        return None;
    };
    Some(state)
}

pub(crate) fn remove_transit_state(properties: &mut Properties) {
    if let Ok(own) = properties.with(TRANSIT_PROPERTY, None) {
        *properties = own;
    }
}

/// Release 0.3.0 listed in this property the topics for which it had checked a put to another member's topic alias.
pub(crate) fn remove_admitted_topics(properties: &mut Properties) {
    const PROPERTY: &str = "mqext.ferrymq.topics";
    if properties.get(PROPERTY).is_some()
        && let Ok(own) = properties.with(PROPERTY, None)
    {
        *properties = own;
    }
}

/// The channel that dead-lettered a message, from the text that operators see.
pub(crate) fn channel(death: &Death) -> Option<ChannelName> {
    ChannelName::new(death.by.strip_prefix("channel ")?).ok()
}

/// The user whom a receiver refused, from the texts that operators see.
pub(crate) fn refused_user(death: &Death) -> Option<&str> {
    channel(death).and(death.last_consumer.strip_prefix("user "))
}

/// A faulted queue stored its alteration time, so that any `ALTER` ended the fault.
pub(crate) fn is_faulted(mark: Option<Timestamp>, altered: Timestamp) -> bool {
    mark == Some(altered)
}

/// The prefix and number of a temporary queue whose name ends in a counter.
pub(crate) fn split_counter(name: &QueueName) -> Option<(&str, u64)> {
    let name = name.as_str();
    let (prefix, digits) = name.split_at_checked(name.len().checked_sub(16)?)?;
    let number = u64::from_str_radix(digits.strip_prefix("0000")?, 16).ok()?;
    Some((prefix, number))
}
