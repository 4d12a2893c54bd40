//! Where and why a message failed, from its failure record or its dead-letter header.

use bytes::Bytes;
use ferrymq_types::{
    DeadLetterHeader, Death, MessageDescriptor, MessageRow, QueueName, ReasonCode, Timestamp,
};

use super::route::{ON_TRANSMISSION_QUEUE, route_of};
use crate::catalog::Catalog;

/// `PutApplName` of the dead-letter headers that operators' moves make.
const PUT_APPLICATION: &str = "operator";

/// Where and why a message failed; nothing of that is known of one that did not.
#[derive(Debug, Default)]
pub(crate) struct Origin {
    pub(crate) queue: Option<QueueName>,
    /// Its queue manager, if that is another one.
    pub(crate) elsewhere: Option<String>,
    /// The transmission queue that a retry must use.
    pub(crate) route: Option<QueueName>,
    pub(crate) reason: Option<ReasonCode>,
    /// 0 if nothing is known of the cause.
    pub(crate) cause_hash: Option<u64>,
    pub(crate) died: Option<Timestamp>,
}

/// How a message came to where it is, if its queue manager took it there since it failed.
fn death_of(descriptor: &MessageDescriptor) -> Option<&Death> {
    descriptor.failure.as_ref()?.current.as_ref()
}

/// The dead-letter header that a queue manager put in front.
pub(crate) fn dead_letter_header(row: &MessageRow) -> Option<DeadLetterHeader> {
    (row.descriptor.format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER)
        .then(|| DeadLetterHeader::read(&row.header).ok())
        .flatten()
}

/// Puts a dead-letter header in front that says what the record does.
pub(crate) fn with_header(
    descriptor: &mut MessageDescriptor,
    header: &Bytes,
    death: &Death,
    now: Timestamp,
) -> Bytes {
    let done = descriptor
        .failure
        .as_ref()
        .and_then(|record| record.intervention.as_ref());
    let author = if done.is_some_and(|done| done.transmission_queue.is_some()) {
        ON_TRANSMISSION_QUEUE
    } else {
        PUT_APPLICATION
    };
    DeadLetterHeader::wrap(
        descriptor,
        header,
        death.reason,
        death.queue.as_str(),
        death.queue_manager.as_str(),
        author,
        now,
    )
}

/// Takes a dead-letter header off, if there is one: the descriptor is again as it was before (invariant D1).
pub(crate) fn without_header(descriptor: &mut MessageDescriptor, header: Bytes) -> Bytes {
    if descriptor.format != MessageDescriptor::FORMAT_DEAD_LETTER_HEADER {
        return header;
    }
    let Ok(read) = DeadLetterHeader::read(&header) else {
        return header;
    };
    descriptor.format = read.format;
    descriptor.encoding = read.encoding;
    descriptor.coded_character_set_id = read.coded_character_set_id;
    header.slice(DeadLetterHeader::LENGTH.min(header.len())..)
}

/// Where a message failed: what its record says, else what the header in front of it says.
pub(crate) fn origin_of(catalog: &Catalog, row: &MessageRow) -> Origin {
    let me = catalog.qmgr().attributes.name.as_str();
    let elsewhere = |name: &str| (!name.is_empty() && name != me).then(|| name.to_owned());
    if let Some(death) = death_of(&row.descriptor) {
        let record = row.descriptor.failure.as_deref();
        let route = record.and_then(|record| route_of(catalog.qmgr(), record));
        return Origin {
            queue: Some(death.queue.clone()),
            elsewhere: match route {
                // After an import, the partner may have this queue manager's name.
                Some(_) => Some(death.queue_manager.to_string()),
                None => elsewhere(death.queue_manager.as_str()),
            },
            route,
            reason: Some(death.reason),
            cause_hash: Some(death.cause_hash),
            died: Some(death.time),
        };
    }
    let header = dead_letter_header(row);
    Origin {
        elsewhere: header
            .as_ref()
            .and_then(|h| elsewhere(&h.destination_queue_manager)),
        queue: header
            .as_ref()
            .and_then(|h| QueueName::new(&h.destination_queue).ok()),
        route: None,
        cause_hash: header.as_ref().map(|_| 0),
        died: header.as_ref().and_then(DeadLetterHeader::time),
        reason: header.map(|h| h.reason),
    }
}
