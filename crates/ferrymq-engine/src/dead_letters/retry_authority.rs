//! A retry needs the putter's authority, unless it leads back to the queue where the message failed.

use ferrymq_authority::Putter;
use ferrymq_objects::Authority;
use ferrymq_types::{ChannelName, FailureRecord, MessageRow, ReasonCode, Refusal, Sequence};

use super::Origin;
use crate::api::ObjectName;
use crate::catalog::Catalog;
use crate::migrate;
use crate::topics::{Topics, is_managed, topic_of_arrival};

/// Records the putter of a message that a receiver dead-letters. An export keeps only this, and `UserIdentifier` is the sender's claim.
pub(crate) fn note_refusal(record: &mut FailureRecord, channel: &ChannelName, putter: &Putter) {
    if let Some((death, user)) = record.current.as_mut().zip(putter.name()) {
        if death.reason == ReasonCode::NOT_AUTHORIZED {
            death.last_consumer = format!("user {user}");
        }
        record.details.refusal = Some(Refusal::new(channel.clone(), user));
    }
}

fn noted_putter(record: &FailureRecord) -> Option<Putter> {
    let noted = record.details.refusal.as_ref().map(|it| it.user.as_str());
    let death = record.local_death()?;
    (noted.or_else(|| migrate::refused_user(death))).map(Putter::from_name)
}

/// Whether a dead letter may go to the queue or topic that it names.
pub(crate) fn may_retry(
    catalog: &Catalog,
    topics: &Topics,
    row: &MessageRow,
    origin: &Origin,
) -> bool {
    let (descriptor, record) = (&row.descriptor, row.descriptor.failure.as_deref());
    // The retry fails for that.
    let Some(mut name) = origin.name() else {
        return true;
    };
    if record.is_some_and(|it| has_failed_on(catalog, it, origin, &name)) {
        return true;
    }
    if is_managed(&name.queue)
        && origin.elsewhere.is_none()
        && let Some(present) = origin
            .subscriber
            .as_ref()
            .and_then(|it| topics.queue_of(it))
    {
        name.queue = present.clone();
    }
    let putter = (Putter::recorded(&descriptor.properties))
        .or_else(|| noted_putter(record?))
        .unwrap_or_else(|| Putter::of(descriptor));
    let topic = topic_of_arrival(catalog, &name, &descriptor.properties);
    let topic = topic.ok().flatten().filter(|it| it.is_from_another);
    putter
        .header_author()
        .iter()
        .chain([&putter])
        .all(|user| match &topic {
            Some(to) => {
                catalog.may_use_topic(user, (topics.tree(), to.topic.as_str()), Authority::Publish)
            }
            None => catalog.may_reach(user, &name),
        })
}

/// Whether the message had arrived on that queue, or on the transmission queue that the retry takes. A header alone is its author's claim, and
/// a record from a header has no sequence and no attempts.
fn has_failed_on(
    catalog: &Catalog,
    record: &FailureRecord,
    origin: &Origin,
    name: &ObjectName,
) -> bool {
    let Some(death) = &record.current else {
        return false;
    };
    if record.foreign().is_some() {
        // It can only return to the queue manager where it failed, which checks it again.
        return death.reason != ReasonCode::NOT_AUTHORIZED;
    }
    if origin.route.is_some() {
        return true;
    }
    if origin.subscriber.is_some() && is_managed(&name.queue) {
        return migrate::channel(death).is_none();
    }
    let is_same_queue = || {
        catalog
            .local_queue(&name.queue)
            .is_ok_and(|it| it.created <= death.time)
    };
    (death.sequence != Sequence::ZERO || death.failed > 0)
        && origin.elsewhere.is_none()
        && is_same_queue()
}
