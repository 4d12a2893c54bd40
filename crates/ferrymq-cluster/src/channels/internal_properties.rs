//! The internal properties of a message on the wire: further properties, after the message's own.

use bytes::Bytes;
use ferrymq_proto::v1;
use ferrymq_types::{InternalProperty, MessageDescriptor, Placement};

/// They count towards no other limit. The longest, a subscriber with a publisher, takes a little over 8 KiB.
const BYTES_MAX: usize = 9 * 1024;

/// Those that travel, in their order on the wire.
const KEYS: [InternalProperty; 4] = [
    InternalProperty::Putter,
    InternalProperty::NamedDestination,
    InternalProperty::Arrival,
    InternalProperty::Delivery,
];

/// The values of [`KEYS`].
pub(super) type Values = [Option<Bytes>; KEYS.len()];

/// Only a moving message has a delivery state.
fn travels(key: InternalProperty, descriptor: &MessageDescriptor) -> bool {
    key != InternalProperty::Delivery || descriptor.placement() == Placement::Moving
}

/// Removes them from a message that leaves the cluster. The putter's groups mean nothing there, and an older release would refuse
/// them. One that has arrived before loses its request for an arrival report instead.
pub(super) fn withhold(descriptor: &mut MessageDescriptor) {
    if descriptor.properties.has_arrived() == Some(true) {
        descriptor.report = descriptor.report.without_arrival();
    }
    for key in KEYS
        .into_iter()
        .filter(|it| *it != InternalProperty::Delivery)
    {
        descriptor.properties.take_internal(key);
    }
}

/// Adds those of `from` to its wire form.
pub(super) fn attach(from: &MessageDescriptor, wire: &mut v1::MessageDescriptor) {
    for key in KEYS.into_iter().filter(|it| travels(*it, from)) {
        let value = from.properties.internal(key);
        wire.properties.extend(value.map(|value| v1::Property {
            name: key.name().to_owned(),
            value: Some(v1::property::Value::Bytes(value.clone())),
        }));
    }
}

/// Takes them off a message. An invalid one stays, so that the descriptor is refused.
pub(super) fn detach(wire: &mut v1::MessageDescriptor) -> Values {
    let mut values = Values::default();
    for (key, value) in KEYS.iter().zip(&mut values).rev() {
        if let Some(last) = wire.properties.last().filter(|it| it.name == key.name())
            && let Some(v1::property::Value::Bytes(bytes)) = &last.value
            && bytes.len() <= BYTES_MAX
        {
            *value = Some(Bytes::copy_from_slice(bytes));
            wire.properties.pop();
        }
    }
    values
}

/// Gives them to the decoded descriptor.
pub(super) fn restore(values: Values, to: &mut MessageDescriptor) {
    for (key, value) in KEYS.into_iter().zip(values) {
        if let Some(value) = value.filter(|_| travels(key, to)) {
            to.properties.set_internal(key, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use ferrymq_types::{Properties, ReportOptions};

    use super::*;

    #[test]
    fn a_partner_gets_no_internal_property_and_no_request_for_a_second_arrival_report() {
        for (has_arrived, sent) in [(false, 0xF00), (true, 0x800)] {
            let mut descriptor = MessageDescriptor {
                // MQRO_COA_WITH_FULL_DATA and MQRO_COD
                report: ReportOptions::from_bits(0xF00),
                ..MessageDescriptor::default()
            };
            descriptor.properties.set_arrived(has_arrived);
            for key in [InternalProperty::Putter, InternalProperty::NamedDestination] {
                descriptor.properties.set_internal(key, "x".into());
            }
            withhold(&mut descriptor);
            assert_eq!(descriptor.report.bits(), sent);
            assert_eq!(descriptor.properties, Properties::NONE);
        }
    }
}
