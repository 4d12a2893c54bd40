//! A cluster receiver without `CONNAME` stands for the address of its own node.

use ferrymq_objects::{Action, AttributeValue, Channel, ObjectKind, QueueManager};
use ferrymq_types::ChannelName;

/// Fills in the `CONNAME` of a cluster receiver that is defined without one. `address` is given the channel's name.
pub fn fill_own_address(
    action: &mut Action,
    objects: &QueueManager,
    address: impl FnOnce(&str) -> Option<String>,
) {
    const KIND: ObjectKind = ObjectKind::ClusterReceiverChannel;
    let (name, source, attributes) = if let Action::Define {
        kind: KIND,
        name,
        like,
        attributes,
        ..
    } = action
    {
        (
            name.as_str(),
            like.as_deref().unwrap_or(KIND.default_object()),
            attributes,
        )
    } else if let Action::Alter {
        kind: KIND,
        name,
        attributes,
    } = action
    {
        (name.as_str(), name.as_str(), attributes)
    } else {
        return;
    };
    let given = attributes.get("CONNAME").and_then(AttributeValue::as_str);
    let is_blank = given
        .or_else(|| connection_name(objects, source))
        .is_none_or(str::is_empty);
    if is_blank
        && name != KIND.default_object()
        && let Some(address) = address(name)
    {
        attributes.put("CONNAME", Some(AttributeValue::text(&address)));
    }
}

pub(crate) fn connection_name<'a>(objects: &'a QueueManager, channel: &str) -> Option<&'a str> {
    objects
        .channels
        .get(&ChannelName::new(channel).ok()?)
        .and_then(Channel::connection_name)
}
