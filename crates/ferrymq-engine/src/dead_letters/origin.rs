//! Where and why a message failed, from its failure record or its dead-letter header.

use bytes::Bytes;
use ferrymq_types::{
    DeadLetter, DeadLetterHeader, Death, FailureRecord, MessageDescriptor, MessageRow,
    QueueManagerName, QueueName, ReasonCode, Subscriber, Timestamp,
};

use super::route::{ON_TRANSMISSION_QUEUE, route_of};
use crate::api::ObjectName;
use crate::catalog::Catalog;

/// `PutApplName` of the dead-letter headers that operators' moves make.
const PUT_APPLICATION: &str = "operator";

/// Where and why a message failed; nothing of that is known of one that did not.
#[derive(Debug, Default)]
pub(crate) struct Origin {
    pub(crate) queue: Option<QueueName>,
    /// The subscription that owns the queue.
    pub(crate) subscriber: Option<Subscriber>,
    /// Its queue manager, if that is another one.
    pub(crate) elsewhere: Option<String>,
    /// The transmission queue that a retry must use.
    pub(crate) route: Option<QueueName>,
    pub(crate) reason: Option<ReasonCode>,
    /// 0 if nothing is known of the cause.
    pub(crate) cause_hash: Option<u64>,
    pub(crate) died: Option<Timestamp>,
}

impl Origin {
    /// The queue with its queue manager; `None` if there is no queue, or either name is invalid.
    pub(crate) fn name(&self) -> Option<ObjectName> {
        let elsewhere = self.elsewhere.as_deref().map(QueueManagerName::new);
        Some(ObjectName {
            queue: self.queue.clone()?,
            queue_manager: elsewhere.transpose().ok()?,
        })
    }
}

/// The dead-letter header that a queue manager put in front.
pub(crate) fn dead_letter_header(row: &MessageRow) -> Option<DeadLetterHeader> {
    DeadLetterHeader::of(&row.descriptor, &row.header)
}

/// Puts a dead-letter header in front that says what the record does.
pub(crate) fn with_header(
    descriptor: &mut MessageDescriptor,
    header: &Bytes,
    death: &Death,
    now: Timestamp,
) -> Bytes {
    let record = descriptor.failure.as_ref();
    let author = if record.is_some_and(|it| it.details.transmission_queue.is_some()) {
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
    let Some(read) = DeadLetterHeader::of(descriptor, &header) else {
        return header;
    };
    read.restore(descriptor);
    header.slice(DeadLetterHeader::LENGTH.min(header.len())..)
}

/// The facts of a dead letter, with the route back to where it failed.
pub(crate) fn origin_of(catalog: &Catalog, row: &MessageRow) -> Origin {
    let Some(dead) = DeadLetter::of(&row.descriptor, &row.header) else {
        return Origin::default();
    };
    let record = row.descriptor.failure.as_deref();
    let route = record.and_then(|record| route_of(catalog.qmgr(), record));
    let (name, me) = (
        dead.queue_manager(),
        catalog.qmgr().attributes.name.as_str(),
    );
    // After an import, the partner at the end of a route may have this queue manager's name.
    // So may the queue manager that made a foreign record.
    let foreign = record.and_then(FailureRecord::foreign);
    let is_elsewhere = route.is_some()
        || foreign.is_some_and(|it| !it.is_returnable)
        || !name.is_empty() && name != me;
    Origin {
        queue: dead.queue_name(),
        subscriber: dead.subscriber().cloned(),
        elsewhere: is_elsewhere.then(|| name.to_owned()),
        route,
        reason: Some(dead.reason()),
        cause_hash: Some(dead.cause_hash()),
        died: dead.time(),
    }
}
