//! A message on a transmission queue, as it will arrive at its destination.

use bytes::Bytes;
use ferrymq_operations::Message;
use ferrymq_proto::{admin_v1 as pb, v1};
use ferrymq_types::{MessageDescriptor, Timestamp, TransmissionHeader};

/// The message without its transmission header (MQXQH), and the destination that the header names. Other messages are unchanged.
pub(super) fn unwrap(outer: &Message) -> (Message, Option<String>) {
    let header = (outer.format() == MessageDescriptor::FORMAT_TRANSMISSION_HEADER)
        .then(|| TransmissionHeader::read(&outer.body, Timestamp::ZERO).ok())
        .flatten();
    let Some((header, length)) = header else {
        return (outer.clone(), None);
    };
    let descriptor = v1::MessageDescriptor {
        format: header.descriptor.format.clone(),
        encoding: header.descriptor.encoding,
        coded_character_set_id: header.descriptor.coded_character_set_id,
        correlation_id: Bytes::copy_from_slice(header.descriptor.correlation_id.as_bytes()),
        group_id: Bytes::copy_from_slice(header.descriptor.group_id.as_bytes()),
        message_sequence_number: header.descriptor.message_sequence_number,
        ..outer.descriptor.clone()
    };
    let mut inner = Message::stored(pb::ReadMessageResponse {
        message: Some(v1::Message {
            descriptor: Some(descriptor),
            data: outer.body.slice(length..),
        }),
        data_length: outer.size.saturating_sub(length as u64),
        position: outer.position,
        ruling: outer.ruling.clone(),
        ..Default::default()
    });
    inner.death = outer.death.clone().or(inner.death);
    inner.facts = outer.facts.clone();
    let destination = match header.remote_queue_manager.as_str() {
        "" => header.remote_queue,
        qmgr => format!("{} at {qmgr}", header.remote_queue),
    };
    (inner, Some(destination))
}
