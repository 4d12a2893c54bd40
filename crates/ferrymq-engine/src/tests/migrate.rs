//! Stored examples of the forms that only earlier releases wrote.

use bytes::Bytes;
use ferrymq_types::{
    Change, DeathDetails, InternalProperty, MessageDescriptor, Placement, Properties,
    PropertyValue, Timestamp,
};

use super::harness::{World, queue_name};
use crate::migrate;
use crate::redistribution::transit;

impl World {
    /// Restarts from rows without the fields that command version 13 added.
    pub(super) fn restart_from_release_0_2(&mut self) {
        for change in self.journal.iter_mut().flat_map(|set| &mut set.changes) {
            let Change::SetMessage { row, .. } = change else {
                continue;
            };
            for property in [
                InternalProperty::Arrival,
                InternalProperty::Putter,
                InternalProperty::NamedDestination,
            ] {
                row.descriptor.properties.take_internal(property);
            }
            if let Some(record) = &mut row.descriptor.failure {
                record.details = DeathDetails {
                    foreign: record.details.foreign,
                    ..DeathDetails::default()
                };
            }
        }
        self.crash();
    }
}

#[test]
fn a_moving_message_has_its_delivery_state_in_an_ordinary_property() {
    let stored = Bytes::from_static(&[0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 3, 0xe8]);
    let properties =
        Properties::NONE.with("mqext.ferrymq.delivery", Some(PropertyValue::Bytes(stored)));
    let mut descriptor = MessageDescriptor {
        properties: properties.unwrap(),
        ..MessageDescriptor::default()
    };
    descriptor.set_placement(Placement::Moving);

    let delivery = transit::unpack(&mut descriptor).delivery;
    assert_eq!(
        (delivery.count, delivery.due),
        (2, Some(Timestamp::from_millis(1_000)))
    );
    assert!(descriptor.properties.is_empty());
}

#[test]
fn a_temporary_queue_ends_in_a_counter() {
    let stored = queue_name("AMQ.000000000000002A");
    assert_eq!(migrate::split_counter(&stored), Some(("AMQ.", 42)));
    assert_eq!(
        migrate::split_counter(&queue_name("AMQ.5F3A00000000002A")),
        None
    );
}
