//! Stored examples of the forms that only earlier releases wrote.

use bytes::Bytes;
use ferrymq_types::{
    Change, FailureRecord, InternalProperty, Intervention, MessageDescriptor, Placement,
    Properties, PropertyValue, QueueManagerId, ReasonCode, Removal, Sent, Sequence, Timestamp,
};

use super::harness::{World, queue_name};
use crate::api::undo_state;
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
                record.intervention.take_if(|done| {
                    (done.original_expiry, done.undelivered) = (None, None);
                    (done.refusal, done.transmission_queue, done.subscriber) = (None, None, None);
                    **done == Intervention::default()
                });
            }
        }
        self.crash();
    }
}

/// The undo state of a held message.
const PACKED_UNDO_STATE: &str = concat!(
    "\x01QQQQQQQQQQQQQQQQ",                 // version, queue manager id
    "\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x07", // epoch, sequence
    "\0\0\0\x03\0\0\0\0\0\0\x03\u{e8}",     // backout count, due time
    "\x01\0\0\0\0\x03DLH\0\0\0\x05MQSTR",   // held, death not derived, header, format
    "\0\0\x02\x22\0\0\x04\u{b8}\0\0\0\x01", // encoding, character set, hops
    "\x01\x01\0\0\x08\x05",                 // has a put queue manager, has a failure, reason
    "\0\0\0\x04full\0\0\0\x03app",          // cause, consumer
);

fn sent(job: u32, before: FailureRecord) -> Box<Sent> {
    Box::new(Sent {
        job,
        from: queue_name("DLQ"),
        expires_at: None,
        before,
    })
}

#[test]
fn an_undo_state_is_taken_out_of_its_envelope() {
    let mut earlier = Box::<Intervention>::default();
    earlier.operation = Some(9);
    let envelope = FailureRecord {
        intervention: Some(earlier.clone()),
        removed: Some(Box::new(Removal {
            from: queue_name("DLQ"),
            until: Timestamp::ZERO,
            by: PACKED_UNDO_STATE.to_owned(),
        })),
        ..FailureRecord::default()
    };
    let mut moved = sent(0, FailureRecord::default());
    moved.before.intervention.get_or_insert_default().moved = Some(sent(u32::MAX, envelope));

    let state = undo_state::detach(&mut moved).unwrap();
    assert_eq!(moved.before.intervention, Some(earlier));
    assert_eq!(state.queue_manager, QueueManagerId::new([b'Q'; 16]));
    assert_eq!(
        (state.epoch, state.sequence, state.backout_count),
        (2, Sequence::new(7), 3)
    );
    assert_eq!(state.due, Some(Timestamp::from_millis(1_000)));
    assert!(state.is_held && !state.is_death_derived && state.has_put_queue_manager);
    assert_eq!(
        (&state.header[..], state.format.as_str()),
        (&b"DLH"[..], "MQSTR")
    );
    assert_eq!(
        (
            state.encoding,
            state.coded_character_set_id,
            state.channel_hops
        ),
        (546, 1208, 1)
    );
    let failure = state.failure.unwrap();
    assert_eq!(failure.reason, ReasonCode::Q_FULL);
    assert_eq!([failure.cause, failure.consumer], ["full", "app"]);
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
