//! The queues to which a message can lead after it was put. Whoever puts it must be allowed to put there too.

use std::iter::successors;

use ferrymq_engine::ObjectName;
use ferrymq_types::{DeadLetterHeader, MessageDescriptor};

/// The reply-to queue if the message requests reports, and the destinations of its dead-letter headers.
pub(crate) fn further_queues<'a>(
    descriptor: &'a MessageDescriptor,
    data: &'a [u8],
) -> impl Iterator<Item = ObjectName> + 'a {
    let reports = descriptor.report.wants_any().then(|| {
        parse(
            &descriptor.reply_to_queue,
            &descriptor.reply_to_queue_manager,
        )
    });
    let is_dead = descriptor.format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER;
    let headers = is_dead.then(|| retry_destinations(data));
    reports
        .flatten()
        .into_iter()
        .chain(headers.into_iter().flatten())
}

/// Where retries lead a message whose data begins with dead-letter headers. Each retry removes one.
pub fn retry_destinations(data: &[u8]) -> impl Iterator<Item = ObjectName> + '_ {
    let read = |at: usize| Some((DeadLetterHeader::read(data.get(at..)?).ok()?, at));
    let next = move |(header, at): &(DeadLetterHeader, usize)| {
        (header.format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER)
            .then(|| read(at.saturating_add(DeadLetterHeader::LENGTH)))?
    };
    successors(read(0), next).filter_map(|(header, _)| {
        parse(&header.destination_queue, &header.destination_queue_manager)
    })
}

/// No message goes to an invalid name.
fn parse(queue: &str, queue_manager: &str) -> Option<ObjectName> {
    ObjectName::parse(queue.trim_end(), queue_manager.trim_end()).ok()
}
