//! Dead letters whose destination has got a new meaning. The authority check of the original put did not cover it.

use ferrymq_authority::{check, is_closed, opened};
use ferrymq_objects::{Authority, KeptObject, Queue, QueueManager, Target};
use ferrymq_types::{MessageDescriptor, MessageRow, MessageType, ReasonCode};

use super::Origin;
use super::origin::dead_letter_header;
use super::refused::user;
use crate::api::ObjectName;
use crate::topics::is_managed;

/// Whether the origin is a new object that is closed to the message's user.
pub(super) fn leads_to_closed_object(
    objects: &QueueManager,
    descriptor: &MessageDescriptor,
    origin: &Origin,
) -> bool {
    let Some(name) = origin.name().filter(|it| is_new(objects, it, origin)) else {
        return false;
    };
    let names = opened(objects, &name.queue, name.queue_manager.as_ref());
    let sender = user(descriptor.user_identifier.trim_end());
    is_closed(objects, &names) && check(objects, &sender, &names, &[Authority::Put].into()).is_err()
}

/// Whether the origin was missing when the message failed, or has been created or may have been redirected since.
fn is_new(objects: &QueueManager, name: &ObjectName, origin: &Origin) -> bool {
    // These retries do not resolve the name again: they follow the recorded route or subscription.
    if origin.route.is_some() || origin.subscriber.is_some() && is_managed(&name.queue) {
        return false;
    }
    let was_missing = matches!(
        origin.reason,
        Some(ReasonCode::UNKNOWN_OBJECT_NAME | ReasonCode::UNKNOWN_REMOTE_Q_MGR)
    );
    let Ok(resolution) = objects.resolve_for_output(&name.queue, name.queue_manager.as_ref())
    else {
        return was_missing;
    };
    let is_later = |time| origin.died.is_none_or(|died| time > died);
    let leaves = matches!(resolution.target, Target::Remote { .. });
    let redirects = |step: &&&Queue| match step {
        // A hand-over makes the name of a former member an alias, and its queues keep their meaning.
        Queue::Remote(alias) if alias.remote_name.is_none() => leaves,
        Queue::Remote(_) | Queue::Alias(_) => true,
        Queue::Local(_) | Queue::Model(_) => false,
    };
    let redirections = resolution.path.iter().filter(redirects);
    match redirections.map(|it| it.base().altered).max() {
        // The reasons above are also those of an old definition whose target was missing.
        Some(altered) => is_later(altered),
        None => {
            was_missing
                || name.queue_manager.is_none()
                    && matches!(resolution.target, Target::Local(queue) if is_later(queue.created))
        }
    }
}

/// Whether this queue manager dead-lettered a publication for the `DEST` of a `DEFINE SUB`. An administrator chose that name, and
/// publishers need no authority for it.
pub(super) fn is_copy_for_defined_subscription(
    objects: &QueueManager,
    row: &MessageRow,
    origin: &Origin,
) -> bool {
    let me = &objects.attributes.name;
    let is_destination = |subscription: &KeptObject| {
        let terms = subscription.terms(objects).ok();
        terms
            .and_then(|it| it.destination)
            .is_some_and(|(queue, at)| {
                let elsewhere = at.as_ref().filter(|it| *it != me).map(|it| it.as_str());
                origin.queue == Some(queue) && origin.elsewhere.as_deref() == elsewhere
            })
    };
    // The header has room for 28 characters of the name.
    let author: String = me.as_str().chars().take(28).collect();
    row.descriptor.message_type != MessageType::REPORT
        && dead_letter_header(row).is_some_and(|it| it.put_application_name == author)
        && KeptObject::subscriptions(objects).any(is_destination)
}
