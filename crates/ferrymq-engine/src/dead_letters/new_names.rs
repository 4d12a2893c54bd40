//! Dead letters whose destination has got a new meaning. The authority check of the original put did not cover it.

use ferrymq_authority::{GenericPut, check, generic_put, opened};
use ferrymq_objects::{Authority, DefinitionType, KeptObject, Queue, QueueManager, Target};
use ferrymq_types::{MessageDescriptor, MessageRow, MessageType, ReasonCode};

use super::Origin;
use super::origin::dead_letter_header;
use super::refused::user;
use crate::api::ObjectName;
use crate::topics::is_managed;

const USER_IDENTIFIER_LENGTH: usize = 12;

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
    // A name that fills the field may be the beginning of another user's.
    let is_whole = sender.name.len() < USER_IDENTIFIER_LENGTH;
    let may_put = || is_whole && check(objects, &sender, &names, &[Authority::Put].into()).is_ok();
    let is_closed = match generic_put(objects, &names) {
        GenericPut::Open => false,
        // Where every name has its own records, an application could put to an existing queue only through those.
        GenericPut::NotGranted => was_missing(origin),
        GenericPut::Closed | _ => true,
    };
    is_closed && !may_put()
}

const fn was_missing(origin: &Origin) -> bool {
    matches!(
        origin.reason,
        Some(ReasonCode::UNKNOWN_OBJECT_NAME | ReasonCode::UNKNOWN_REMOTE_Q_MGR)
    )
}

/// Whether the origin was missing when the message failed, or has been created or may have been redirected since.
fn is_new(objects: &QueueManager, name: &ObjectName, origin: &Origin) -> bool {
    // These retries do not resolve the name again: they follow the recorded route or subscription.
    if origin.route.is_some() || origin.subscriber.is_some() && is_managed(&name.queue) {
        return false;
    }
    let Some((definitions, leaves)) = definitions_of(objects, name) else {
        return true;
    };
    let redirected = definitions.iter().filter_map(|it| match it {
        // A hand-over makes the name of a former member an alias, and its queues keep their meaning.
        Queue::Remote(alias) if alias.remote_name.is_none() && !leaves => None,
        Queue::Remote(_) | Queue::Alias(_) => Some(it.base().altered),
        Queue::Local(_) | Queue::Model(_) => None,
    });
    let created = definitions.iter().filter_map(|it| match it {
        Queue::Local(queue) if !leaves => Some(queue.created),
        Queue::Local(_) | Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_) => None,
    });
    let is_later = |time| origin.died.is_none_or(|died| time > died);
    match redirected.max() {
        // An old definition whose target was missing gives the same reasons as a missing name.
        Some(altered) => is_later(altered),
        // A further instance of a cluster queue does not make the queue new.
        None => was_missing(origin) || created.min().is_some_and(is_later),
    }
}

/// The known definitions through which a name leads, and whether it ends on a transmission queue.
///
/// `None` for a queue that only another member of the uniform cluster has: its age is unknown here, and no receiver checks it there.
fn definitions_of<'a>(
    objects: &'a QueueManager,
    name: &ObjectName,
) -> Option<(Vec<&'a Queue>, bool)> {
    let Ok(resolution) = objects.resolve_for_output(&name.queue, name.queue_manager.as_ref())
    else {
        return Some((Vec::new(), false));
    };
    let mut definitions = resolution.path;
    let Target::Cluster(cluster) = &resolution.target else {
        return Some((
            definitions,
            matches!(resolution.target, Target::Remote { .. }),
        ));
    };
    for place in &cluster.places {
        if let Some(instance) = place.queue {
            definitions.push(&instance.definition);
        } else if objects.is_uniform_peer(&place.member.queue_manager) {
            definitions.push(
                objects
                    .queues
                    .get(&cluster.queue)
                    .filter(|it| is_shared(it))?,
            );
        }
    }
    Some((definitions, false))
}

fn is_shared(queue: &Queue) -> bool {
    let is_dynamic =
        matches!(queue, Queue::Local(it) if it.definition_type != DefinitionType::Predefined);
    queue.base().is_shared() && !is_dynamic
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
