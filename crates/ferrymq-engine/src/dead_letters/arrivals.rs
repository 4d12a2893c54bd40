//! Dead letters that are put with an MQDLH instead of being moved: by a channel, an application, or the queue manager itself.

use bytes::Bytes;
use ferrymq_types::{
    AccountReason, ChannelName, DeadLetterHeader, Death, Message, MessageDescriptor,
    QueueManagerName, QueueName, Sequence, Subscriber, Timestamp,
};

use super::DeadLetters;
use crate::catalog::Catalog;
use crate::journal::{Detail, Note};
use crate::work::BTreeMap;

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

/// Records that `channel` dead-lettered a message for `destination` with this header.
pub(crate) fn record_channel(
    catalog: &Catalog,
    descriptor: &mut MessageDescriptor,
    header: &[u8],
    destination: &str,
    channel: &ChannelName,
) {
    let me = &catalog.qmgr().attributes.name;
    record_header(descriptor, header, me, format!("channel {channel}"));
    if let Some(name) = long_name(catalog, destination) {
        complete_origin(descriptor, &name);
    }
}

/// Records a dead letter of the queue manager itself if its header cannot hold `destination`, so that a retry reaches no other queue
/// with the same MQ name.
pub(crate) fn record_long_destination(
    catalog: &Catalog,
    descriptor: &mut MessageDescriptor,
    header: &[u8],
    destination: &str,
) {
    if let Some(name) = long_name(catalog, destination) {
        let me = &catalog.qmgr().attributes.name;
        record_header(descriptor, header, me, catalog.myself());
        complete_origin(descriptor, &name);
    }
}

fn long_name(catalog: &Catalog, text: &str) -> Option<QueueName> {
    let name = QueueName::new(text).ok()?;
    (name.needs_full_form() && catalog.storable(&name).has_two_forms()).then_some(name)
}

fn complete_origin(descriptor: &mut MessageDescriptor, full: &QueueName) {
    let Some(record) = descriptor.failure.as_deref_mut() else {
        return;
    };
    let current = record.current.iter_mut().map(|death| &mut death.queue);
    for name in current.chain(record.deaths.iter_mut().map(|past| &mut past.queue)) {
        if name.as_str() == full.mq_name() {
            name.clone_from(full);
        }
    }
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
        let record = descriptor.failure.get_or_insert_default();
        record.fail_delivery(Death { by, ..death });
    }
}

impl DeadLetters {
    /// A message was put on `queue`, which is for failed messages.
    pub(crate) fn note_put(&mut self, queue: &QueueName, sequence: Sequence, message: &Message) {
        let descriptor = &message.descriptor;
        let header = DeadLetterHeader::read(&message.header).ok();
        let record = descriptor.failure.as_deref();
        let is_new = header.is_some() || record.is_some_and(|it| it.foreign().is_some());
        let Some(dead) = message.dead_letter().filter(|_| is_new) else {
            return;
        };
        if record.is_some_and(|record| record.intervention.is_some()) {
            // An import has an entry of its own.
            return;
        }
        let death = record.and_then(|record| record.current.as_ref());
        let ours = header.filter(|it| {
            it.put_application_type == DeadLetterHeader::APPLICATION_TYPE_QUEUE_MANAGER
        });
        let note = Note {
            message_id: descriptor.message_id,
            from: dead.queue_name().unwrap_or_else(|| queue.clone()),
            to: Some(queue.to_string()),
            reason: AccountReason::DeadLettered(dead.reason()),
            who: match (death, ours) {
                (Some(death), _) => death.by.clone(),
                (None, Some(header)) => format!("queue manager ({})", header.put_application_name),
                (None, None) => format!("application {}", descriptor.put_application_name),
            },
            cause_hash: dead.cause_hash(),
            durable: true,
            detail: Detail {
                subscription: Some(dead.subscriber().map(Subscriber::label).unwrap_or_default()),
                ..Detail::of_dead_letter(descriptor.persistence)
                    .caused_by(dead.cause().unwrap_or_default())
            },
        };
        self.dead_arrivals.uncommitted.insert(sequence, note);
    }

    /// The log entries of the dead letters whose puts were committed.
    pub(crate) fn take_arrivals(&mut self) -> Vec<Note> {
        std::mem::take(&mut self.dead_arrivals.committed)
    }
}
