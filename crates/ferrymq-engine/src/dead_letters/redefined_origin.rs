//! Dead letters whose destination has been redefined. The authority check of the original put did not cover its new meaning.

use ferrymq_authority::{Putter, check, is_open_by_patterns, opened};
use ferrymq_objects::{Authority, KeptObject, QueueManager};
use ferrymq_types::{MessageDescriptor, MessageRow, MessageType, ReasonCode};

use super::Origin;
use super::origin::dead_letter_header;
use super::refused::user;
use crate::api::ObjectName;
use crate::redefinitions::{End, Meaning, Since, is_missing};
use crate::topics::is_managed;

const USER_IDENTIFIER_LENGTH: usize = 12;

/// Whether the origin has been redefined, and is closed to the message's putter.
pub(super) fn leads_to_closed_object(
    objects: &QueueManager,
    descriptor: &MessageDescriptor,
    origin: &Origin,
) -> bool {
    let putter = Putter::of(&descriptor.properties);
    let Some(name) = origin
        .name()
        .filter(|it| is_redefined(objects, it, origin, putter.as_ref()))
    else {
        return false;
    };
    if let Some(putter) = putter {
        let addressed = (&name.queue, name.queue_manager.as_ref());
        let mut users = header_author(&putter).into_iter().chain([putter]);
        return users.any(|it| !it.may_deliver(objects, descriptor, addressed));
    }
    // Only the user's name is known. One that fills the field may be the beginning of another user's.
    let sender = user(descriptor.user_identifier.trim_end());
    let is_whole = sender.name.len() < USER_IDENTIFIER_LENGTH;
    let names = opened(objects, &name.queue, name.queue_manager.as_ref());
    let may_put = || is_whole && check(objects, &sender, &names, &[Authority::Put].into()).is_ok();
    !is_open_by_patterns(objects, &names) && !may_put()
}

/// Who wrote the dead-letter header that a message came with. For a subscriber's copy, that is the publisher.
fn header_author(putter: &Putter) -> Option<Putter> {
    putter.clone().for_reports().filter(Putter::wrote_header)
}

/// Whether the origin was missing or closed when the message failed, or has been created or may have been redirected since.
fn is_redefined(
    objects: &QueueManager,
    name: &ObjectName,
    origin: &Origin,
    putter: Option<&Putter>,
) -> bool {
    // These retries do not resolve the name again: they follow the recorded route or subscription.
    if origin.route.is_some() || origin.subscriber.is_some() && is_managed(&name.queue) {
        return false;
    }
    if origin.reason == Some(ReasonCode::NOT_AUTHORIZED) || putter.and_then(header_author).is_some()
    {
        return true;
    }
    let (meaning, died) = (Meaning::of(objects, name), origin.died);
    // An old alias whose target was missing gives the same reasons. Without a putter, the check would refuse too much.
    let was_missing =
        origin.reason.is_some_and(is_missing) && (putter.is_some() || !meaning.is_renamed());
    was_missing
        || match meaning.end() {
            End::OnMember => true,
            End::Unresolved => false,
            End::Dynamic(created) if !meaning.is_renamed() => died.is_none_or(|it| created > it),
            End::Dynamic(_) | End::Queue(_) | End::Undated => {
                meaning.is_newer(died.map_or(Since::EVER, Since::exactly))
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
