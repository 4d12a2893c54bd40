//! Failure records that arrive over a channel. They tell facts, and give their sender no authority.

use ferrymq_authority::Putter;
use ferrymq_types::{FailureRecord, QueueManagerName};

use crate::api::{ConnectionId, Object, ObjectName, Put};
use crate::catalog::Catalog;
use crate::channels::Channels;
use crate::connections::Connections;
use crate::topics::{Topics, is_managed};

/// Marks the record of a put as foreign. The retry of a subscriber's dead letter follows the subscription to its present queue.
pub(crate) fn accept_foreign_record(
    catalog: &Catalog,
    channels: &Channels,
    topics: &Topics,
    (connections, connection): (&Connections, ConnectionId),
    put: &mut Put,
) {
    let record = put.descriptor.failure.take();
    let Some(mut record) = record.and_then(|it| it.for_channel()) else {
        return;
    };
    let receiver = channels.receivers().find(|it| it.bound == Some(connection));
    let is_returnable =
        receiver.is_some_and(|it| is_returnable(catalog, &record, &it.row.sender_name));
    record.mark_foreign(is_returnable);
    if let Some(receiver) = receiver {
        if let Some(death) = record.current.as_mut().filter(|it| it.by.is_empty()) {
            death.by = format!("queue manager {}", receiver.row.sender_name);
        }
        let user = Putter::from_name(connections.user(connection).unwrap_or_default());
        follow_subscription(catalog, topics, &record, &user, put);
    }
    catalog.complete_record_names(&mut record);
    put.descriptor.failure = (*record != FailureRecord::default()).then_some(record);
}

/// A sender knows only its own queues, and repeats the verdict on a dead letter that it passes on.
fn is_returnable(catalog: &Catalog, record: &FailureRecord, sender: &QueueManagerName) -> bool {
    record.current.as_ref().is_some_and(|death| {
        let origin = &death.queue_manager;
        !catalog.qmgr().answers_to(origin)
            && record
                .foreign()
                .map_or(origin == sender, |it| it.is_returnable)
    })
}

/// Readdresses a put whose managed queue is gone, if the subscription has a new one to which the channel may put.
fn follow_subscription(
    catalog: &Catalog,
    topics: &Topics,
    record: &FailureRecord,
    channel: &Putter,
    put: &mut Put,
) {
    let objects = catalog.qmgr();
    if let Object::Named(name) = &mut put.object
        && is_managed(&name.queue)
        && name
            .queue_manager
            .as_ref()
            .is_none_or(|it| objects.answers_to(it))
        && catalog.local(&name.queue).is_err()
        && let Some(queue) = record.returning_to().and_then(|it| topics.queue_of(it))
        && catalog.may_reach(channel, &ObjectName::local(queue.clone()))
    {
        name.queue = queue.clone();
    }
}
