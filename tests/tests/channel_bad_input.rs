//! Partners of a channel that do not keep the rules: real nodes stay as they were, say what was wrong, and lose nothing.

#[path = "channel_bad_input/receivers.rs"]
mod receivers;
#[path = "channel_bad_input/senders.rs"]
mod senders;

use ferrymq_proto::{channel_v1 as pb, convert};
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_types::{MessageDescriptor, Persistence, Timestamp};

/// A message for `IN` on QM2, as a sender sends it.
fn message(number: u64, batch: u8, data: &[u8]) -> pb::BatchMessage {
    let descriptor = MessageDescriptor {
        persistence: Persistence::Persistent,
        ..MessageDescriptor::default()
    };
    pb::BatchMessage {
        number,
        remote_queue: "IN".into(),
        remote_queue_manager: "QM2".into(),
        message: Some(ferrymq_proto::v1::Message {
            descriptor: Some(convert::descriptor_to_wire(&descriptor, 0, Timestamp::ZERO)),
            data: bytes::Bytes::copy_from_slice(data),
        }),
        batch: vec![batch; 16].into(),
        hops: 1,
        ..pb::BatchMessage::default()
    }
}
