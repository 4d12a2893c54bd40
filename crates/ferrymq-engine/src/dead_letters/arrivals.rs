//! Dead letters that are put with an MQDLH instead of being moved: by a channel, an application, or the queue manager itself.

use std::collections::BTreeMap;

use bytes::Bytes;
use ferrymq_types::{
    AccountReason, ChannelName, DeadLetterHeader, Death, Message, MessageDescriptor,
    QueueManagerName, QueueName, Sequence, Timestamp,
};

use super::DeadLetters;
use crate::journal::{Detail, Note};

/// Message log entries for such dead letters. An entry is written once its put is committed.
#[derive(Debug, Default)]
pub(crate) struct Arrivals {
    uncommitted: BTreeMap<Sequence, Note>,
    committed: Vec<Note>,
}

impl Arrivals {
    pub(crate) fn commit(&mut self, sequence: Sequence) {
        self.committed.extend(self.uncommitted.remove(&sequence));
    }

    pub(crate) fn forget(&mut self, sequence: Sequence) {
        self.uncommitted.remove(&sequence);
    }
}

/// The MQDLH with which an application began the body of a message.
pub(crate) fn embedded_header(
    descriptor: &MessageDescriptor,
    header: &[u8],
    body: &Bytes,
) -> Option<Bytes> {
    let is_embedded = descriptor.format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER
        && header.is_empty()
        && DeadLetterHeader::read(body).is_ok();
    is_embedded.then(|| body.slice(..DeadLetterHeader::LENGTH))
}

/// What a header says, as a failure record; `None` if it names no valid destination.
pub(crate) fn death_from_header(
    header: &DeadLetterHeader,
    me: &QueueManagerName,
    put_time: Timestamp,
) -> Option<Death> {
    Some(Death {
        reason: header.reason,
        cause: String::new(),
        cause_hash: 0,
        queue_manager: match header.destination_queue_manager.as_str() {
            "" => me.clone(),
            name => QueueManagerName::new(name).ok()?,
        },
        queue: QueueName::new(&header.destination_queue).ok()?,
        sequence: Sequence::ZERO,
        failed: 0,
        last_consumer: String::new(),
        time: header.time().unwrap_or(put_time),
        by: header.put_application_name.clone(),
    })
}

/// Records that `channel` dead-lettered a message with this header.
pub(crate) fn record_channel(
    descriptor: &mut MessageDescriptor,
    header: &[u8],
    me: &QueueManagerName,
    channel: &ChannelName,
) {
    record_header(descriptor, header, me, format!("channel {channel}"));
}

/// Records the death that a header describes, and who caused it.
pub(crate) fn record_header(
    descriptor: &mut MessageDescriptor,
    header: &[u8],
    me: &QueueManagerName,
    by: String,
) {
    let header = DeadLetterHeader::read(header).ok();
    if let Some(death) =
        header.and_then(|header| death_from_header(&header, me, descriptor.put_time))
    {
        descriptor
            .failure
            .get_or_insert_default()
            .die(Death { by, ..death }, 0);
    }
}

impl DeadLetters {
    /// A message was put on `queue`, which is for failed messages.
    pub(crate) fn note_put(&mut self, queue: &QueueName, sequence: Sequence, message: &Message) {
        let descriptor = &message.descriptor;
        let Ok(header) = DeadLetterHeader::read(&message.header) else {
            return;
        };
        let record = descriptor.failure.as_deref();
        if record.is_some_and(|record| record.last_intervention().is_some()) {
            // An import has an entry of its own.
            return;
        }
        let death = record.and_then(|record| record.current.as_ref());
        let is_ours =
            header.put_application_type == DeadLetterHeader::APPLICATION_TYPE_QUEUE_MANAGER;
        let note = Note {
            message_id: descriptor.message_id,
            from: QueueName::new(&header.destination_queue).unwrap_or_else(|_| queue.clone()),
            to: Some(queue.to_string()),
            reason: AccountReason::DeadLettered(header.reason),
            who: match death {
                Some(death) => death.by.clone(),
                None if is_ours => format!("queue manager ({})", header.put_application_name),
                None => format!("application {}", descriptor.put_application_name),
            },
            cause_hash: 0,
            durable: true,
            detail: Detail::of_dead_letter(descriptor.persistence),
        };
        self.dead_arrivals.uncommitted.insert(sequence, note);
    }

    /// The log entries of the dead letters whose puts were committed.
    pub(crate) fn take_arrivals(&mut self) -> Vec<Note> {
        std::mem::take(&mut self.dead_arrivals.committed)
    }
}
