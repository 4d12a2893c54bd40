//! Exception reports and dead letters as puts: pure, the MCA asks for them.

use std::borrow::Cow;

use ferrymq_engine::{ObjectName, Put, report_about};
use ferrymq_types::{
    ChannelName, DeadLetterHeader, Message, QueueManagerName, QueueName, ReasonCode, Timestamp,
    UnitOfWorkId,
};

/// The exception report about a message, without where it goes. `None` if none is asked for.
///
/// Feedback is the reason code; all else is as in [`report_about`].
#[must_use]
pub fn exception_report(
    original: &Message,
    reason: ReasonCode,
    channel: &ChannelName,
    now: Timestamp,
) -> Option<Message> {
    let requested = original.descriptor.report.exception();
    report_about(original, requested, reason.get(), channel.as_str(), now)
}

/// The put that passes a message on as it is, in a unit of work if given.
#[must_use]
pub fn pass_on(message: &Message, name: ObjectName, syncpoint: Option<UnitOfWorkId>) -> Put {
    Put {
        syncpoint,
        ..Put::passing_on(message, name)
    }
}

/// The put of a message on the dead-letter queue of this queue manager, with the header that says why and where it was going.
#[must_use]
#[allow(
    clippy::too_many_arguments,
    reason = "what a dead-letter header says, and where it goes"
)]
pub fn dead_letter(
    message: &Message,
    dead_letter_queue: &QueueName,
    reason: ReasonCode,
    destination_queue: &str,
    destination_queue_manager: &str,
    channel: &ChannelName,
    now: Timestamp,
    syncpoint: Option<UnitOfWorkId>,
) -> Put {
    let mut put = pass_on(
        message,
        ObjectName::local(dead_letter_queue.clone()),
        syncpoint,
    );
    // Its way ends here. Whoever sends it on begins another one.
    put.descriptor.channel_hops = 0;
    // The engine moves the full name into the failure record.
    let queue = QueueName::new(destination_queue);
    if let Ok(queue) = &queue {
        put.descriptor.properties.set_destination(queue);
    }
    let queue_manager = QueueManagerName::new(destination_queue_manager);
    put.header = DeadLetterHeader::wrap(
        &mut put.descriptor,
        &message.header,
        reason,
        &header_name(destination_queue, queue.is_ok()),
        &header_name(destination_queue_manager, queue_manager.is_ok()),
        channel.as_str(),
        now,
    );
    put
}

/// A header cuts a name at a NUL or at its length. An invalid name must stay invalid, or a retry would go to another destination.
fn header_name(text: &str, is_valid: bool) -> Cow<'_, str> {
    let is_cut = text.contains('\0') || text.trim_end_matches(' ').len() > QueueName::LENGTH_MAX;
    if is_cut && !is_valid {
        format!("?{text}").into()
    } else {
        text.into()
    }
}

/// Where a message is going, from the text of its headers: the queue manager's name may be padded with blanks.
///
/// # Errors
/// As [`ObjectName::parse`].
pub fn destination(queue: &str, queue_manager: &str) -> Result<ObjectName, ReasonCode> {
    ObjectName::parse(queue, queue_manager.trim_end_matches(' '))
}
