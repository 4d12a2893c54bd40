//! Dead letters whose destination has been redefined. The authority check of the original put did not cover the new definition.

use ferrymq_authority::Putter;
use ferrymq_objects::QueueManager;
use ferrymq_types::{MessageDescriptor, ReasonCode, Timestamp};

use super::Origin;
use crate::api::ObjectName;
use crate::catalog::Catalog;
use crate::redefinitions::{DefinitionTimes, FinalQueue, Since, is_missing, may_reach};
use crate::topics::is_managed;

/// Whether the origin has been redefined, and is closed to the message's putter.
pub(super) fn leads_to_closed_object(
    catalog: &Catalog,
    descriptor: &MessageDescriptor,
    origin: &Origin,
) -> bool {
    let putter = Putter::of(descriptor);
    let name = origin.name();
    let Some(name) = name.filter(|it| is_redefined(catalog.qmgr(), it, origin, &putter)) else {
        return false;
    };
    // The dead-letter header of a subscriber's copy is the publisher's.
    let publisher = Some(putter.for_reports()).filter(Putter::wrote_header);
    let mut users = publisher.iter().chain([&putter]);
    users.any(|it| !may_reach(catalog, it, &name))
}

/// Whether the origin was missing or closed when the message failed, or has been created or may have been redirected since.
fn is_redefined(
    objects: &QueueManager,
    name: &ObjectName,
    origin: &Origin,
    putter: &Putter,
) -> bool {
    // These retries do not resolve the name again: they follow the recorded route or subscription.
    if origin.route.is_some() || origin.subscriber.is_some() && is_managed(&name.queue) {
        return false;
    }
    if origin.reason == Some(ReasonCode::NOT_AUTHORIZED) || putter.wrote_header() {
        return true;
    }
    let times = DefinitionTimes::of(objects, name);
    let since = (origin.died).map_or(Since::always(Timestamp::ZERO), Since::exactly);
    // An old alias whose target was missing gives the same reasons. Without the groups, the check would refuse too much.
    let was_missing =
        origin.reason.is_some_and(is_missing) && (!putter.is_presumed() || !times.is_renamed());
    was_missing
        || match times.final_queue() {
            FinalQueue::OnMember => true,
            FinalQueue::Unresolved => false,
            FinalQueue::Dynamic { created, .. } if !times.is_renamed() => {
                origin.died.is_none_or(|it| created > it) || times.is_newer(since)
            }
            FinalQueue::Dynamic { .. } | FinalQueue::Queue(_) | FinalQueue::Undated => {
                times.is_newer(since)
            }
        }
}
