//! A retry repeats the authority check of the receiving channel that dead-lettered the message. Where there is none to repeat,
//! the check of the original put applies, unless the name has been redefined.

use ferrymq_authority::{
    Putter, User, check, is_checked_there, is_topic_admitted, needs_of_receiver, records_decide,
    topic_objects, topic_of_alias,
};
use ferrymq_objects::{PutAuthority, QueueManager};
use ferrymq_types::{
    FailureRecord, MessageDescriptor, MessageRow, MessageType, ReasonCode, ReceiverRow, Refusal,
};

use super::Origin;
use super::origin::dead_letter_header;
use super::redefined_origin::leads_to_closed_object;
use crate::api::ObjectName;
use crate::catalog::Catalog;
use crate::migrate;
use crate::topics::Topics;

/// Precedes the user in `last_consumer` of such a dead letter, which no application has had.
const USER: &str = "user ";

/// Records the user of the receiver that dead-letters a message. A channel authentication record may have chosen it, so the definitions
/// do not tell.
pub(crate) fn note_refusal(
    record: &mut FailureRecord,
    message_type: MessageType,
    receiver: &ReceiverRow,
    user: &str,
) {
    let Some(death) = &mut record.current else {
        return;
    };
    let mut refusal = Refusal::new(receiver.channel.clone(), user.to_owned());
    if death.reason == ReasonCode::NOT_AUTHORIZED {
        death.last_consumer = format!("{USER}{user}");
    } else {
        refusal.is_returning_report =
            message_type == MessageType::REPORT && death.queue_manager == receiver.sender_name;
    }
    record.details.refusal = Some(refusal);
}

fn refusal_of(record: &FailureRecord) -> Option<Refusal> {
    let death = record.local_death()?;
    let recorded = record.details.refusal.clone();
    recorded.or_else(|| migrate::refusal(death))
}

/// Whether a dead letter may go to the queue that it names, which may have been defined or closed since it arrived.
pub(crate) fn check_retry(
    catalog: &Catalog,
    topics: &Topics,
    row: &MessageRow,
    origin: &Origin,
) -> Result<(), ReasonCode> {
    // If the check cannot be repeated, the earlier result applies.
    let was_allowed = || {
        (origin.reason != Some(ReasonCode::NOT_AUTHORIZED)
            || Putter::of(&row.descriptor).was_refused())
            && !leads_to_unchecked_topic(catalog.qmgr(), &row.descriptor, origin)
            && !leads_to_closed_object(catalog, &row.descriptor, origin)
    };
    if is_allowed_now(catalog, topics, row, origin).unwrap_or_else(was_allowed) {
        Ok(())
    } else {
        Err(ReasonCode::NOT_AUTHORIZED)
    }
}

/// Whether the origin is an alias, here or on another member, of a topic for which the message was not admitted.
fn leads_to_unchecked_topic(
    objects: &QueueManager,
    descriptor: &MessageDescriptor,
    origin: &Origin,
) -> bool {
    objects.attributes.uniform_cluster().is_some()
        && (origin.name())
            .and_then(|name| topic_of_alias(objects, (&name.queue, name.queue_manager.as_ref())))
            .is_some_and(|topic| !is_topic_admitted(&descriptor.properties, &topic))
}

/// A message or a channel names a user, but not its groups.
fn user(name: &str) -> User {
    User {
        name: name.to_owned(),
        ..User::default()
    }
}

/// Whether a dead letter may be published. Its name may not have led to this topic when it arrived, so every reason needs the check.
pub(crate) fn check_publication(
    catalog: &Catalog,
    topics: &Topics,
    row: &MessageRow,
    origin: &Origin,
) -> Result<(), ReasonCode> {
    match is_allowed_now(catalog, topics, row, origin) {
        Some(true) => Ok(()),
        Some(false) | None => Err(ReasonCode::NOT_AUTHORIZED),
    }
}

/// Whether a dead letter may go to its subscription. If a receiver made it, the partner has named that subscription.
pub(crate) fn check_subscriber(
    catalog: &Catalog,
    topics: &Topics,
    row: &MessageRow,
    origin: &Origin,
) -> Result<(), ReasonCode> {
    let subscriber = origin
        .subscriber
        .as_ref()
        .filter(|_| origin.elsewhere.is_none());
    if let Some(refusal) = row.descriptor.failure.as_deref().and_then(refusal_of)
        && let Some(queue) = subscriber.and_then(|it| topics.queue_of(it))
        && let target = Origin::local(queue)
        && may_put(catalog, topics, &refusal, &row.descriptor, &target) != Some(true)
    {
        return Err(ReasonCode::NOT_AUTHORIZED);
    }
    Ok(())
}

/// `None` if the check cannot be repeated, as for a message that another queue manager or an earlier release refused.
fn is_allowed_now(
    catalog: &Catalog,
    topics: &Topics,
    row: &MessageRow,
    origin: &Origin,
) -> Option<bool> {
    let objects = catalog.qmgr();
    if !records_decide(objects) {
        return Some(true);
    }
    let descriptor = &row.descriptor;
    let refusal = refusal_of(descriptor.failure.as_ref()?)?;
    let format =
        dead_letter_header(row).map_or_else(|| descriptor.format.clone(), |header| header.format);
    if origin.reason == Some(ReasonCode::NOT_AUTHORIZED)
        && format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER
    {
        // Its body names a further queue, and the engine reads no bodies.
        return None;
    }
    // The sender's name may lead somewhere else by now.
    if refusal.is_returning_report
        && let Some(name) = origin.name()
        && let Some(sender) = &name.queue_manager
        && is_checked_there(objects, &name.queue, sender)
    {
        return Some(true);
    }
    may_put(catalog, topics, &refusal, descriptor, origin)
}

/// Whether the receiver and user in `refusal` may put a message to `origin`; `None` if that cannot be told.
pub(super) fn may_put(
    catalog: &Catalog,
    topics: &Topics,
    refusal: &Refusal,
    descriptor: &MessageDescriptor,
    origin: &Origin,
) -> Option<bool> {
    let objects = catalog.qmgr();
    if !records_decide(objects) {
        return Some(true);
    }
    let receiver = (objects.channels.get(&refusal.channel)).and_then(|it| it.receiving());
    let channel = receiver.as_deref();
    // An automatic channel relies on the check of the sending member, and so does a channel's own report or one that has returned.
    let is_automatic = channel.is_some_and(|it| it.base.is_automatic());
    let is_report = descriptor.message_type == MessageType::REPORT
        && Putter::recorded(&descriptor.properties).is_some_and(|putter| {
            descriptor.put_application_name == refusal.channel.as_str()
                || !putter.named_reply_queue()
        });
    if is_automatic && leads_to_unchecked_topic(objects, descriptor, origin)
        || (is_automatic || is_report) && leads_to_closed_object(catalog, descriptor, origin)
    {
        return Some(false);
    }
    let by_context = channel.is_some_and(|it| it.put_authority == PutAuthority::Context);
    // After any other reason, the further queues have passed the check already.
    let checks_further = origin.reason == Some(ReasonCode::NOT_AUTHORIZED);
    let mut channel_user = user(&refusal.user);
    channel_user.administrator = channel_user.name.is_empty();
    let message_user = user(descriptor.user_identifier.trim_end());
    let name = origin.name()?;
    let reports = ObjectName::parse(
        &descriptor.reply_to_queue,
        &descriptor.reply_to_queue_manager,
    )
    .ok()
    .filter(|_| checks_further && descriptor.report.wants_any());
    let further: Vec<_> = reports
        .iter()
        .map(|name| (&name.queue, name.queue_manager.as_ref()))
        .collect();
    let needs = needs_of_receiver(
        objects,
        (&name.queue, name.queue_manager.as_ref()),
        &further,
        &descriptor.properties,
        by_context,
        |topic| topic_objects(topics.tree(), topic),
    );
    let is_allowed = needs.iter().all(|need| {
        let user = if need.of_message_user {
            &message_user
        } else {
            &channel_user
        };
        check(
            objects,
            user,
            &need.objects,
            &need.authorities.iter().copied().collect(),
        )
        .is_ok()
    });
    // A channel that is gone may have checked the message's user too.
    (channel.is_some() || !is_allowed).then_some(is_allowed)
}
