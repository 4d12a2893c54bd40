//! Builds exception reports and dead letters.

use ferrymq_engine::{ObjectName, Put, report_about};
use ferrymq_types::{
    ChannelName, DeadLetterHeader, Message, QueueName, ReasonCode, Timestamp, UnitOfWorkId,
};

use crate::RoutedMessage;

/// The exception report about a message, with the reason code as its feedback. `None` if none is asked for.
pub(crate) fn exception_report(
    original: &Message,
    reason: ReasonCode,
    channel: &ChannelName,
    now: Timestamp,
) -> Option<Message> {
    let requested = original.descriptor.report.exception();
    report_about(original, requested, reason.get(), channel.as_str(), now)
}

/// The put that passes a message on as it is, in a unit of work if given.
pub(crate) fn pass_on(message: &Message, name: ObjectName, syncpoint: Option<UnitOfWorkId>) -> Put {
    Put {
        syncpoint,
        ..Put::passing_on(message, name)
    }
}

/// The put that delivers a received message. Fails if its destination is no name.
pub(crate) fn delivery(
    routed: &RoutedMessage,
    syncpoint: Option<UnitOfWorkId>,
) -> Result<Put, ReasonCode> {
    let name = destination(&routed.remote_queue, &routed.remote_queue_manager)?;
    Ok(pass_on(&routed.message, name, syncpoint))
}

/// The put of a message on the dead-letter queue of this queue manager, with the header that says why and where it was going.
pub(crate) fn dead_letter(
    message: &Message,
    dead_letter_queue: &QueueName,
    reason: ReasonCode,
    (destination_queue, destination_queue_manager): (&str, &str),
    channel: &ChannelName,
    now: Timestamp,
    syncpoint: Option<UnitOfWorkId>,
) -> Put {
    let name = ObjectName::local(dead_letter_queue.clone());
    let mut put = pass_on(message, name, syncpoint);
    // Its way ends here. Whoever sends it on begins another one.
    put.descriptor.channel_hops = 0;
    // The engine moves the full name into the failure record.
    if let Ok(queue) = QueueName::new(destination_queue) {
        put.descriptor.properties.set_destination(&queue);
    }
    put.header = DeadLetterHeader::wrap(
        &mut put.descriptor,
        &message.header,
        reason,
        destination_queue,
        destination_queue_manager,
        channel.as_str(),
        now,
    );
    put
}

/// Where a message is going, from the text of its headers: the queue manager's name may be padded with blanks.
pub(crate) fn destination(queue: &str, queue_manager: &str) -> Result<ObjectName, ReasonCode> {
    ObjectName::parse(queue, queue_manager.trim_end_matches(' '))
}
