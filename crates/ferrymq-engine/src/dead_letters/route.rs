//! The transmission queue over which a dead letter is retried. The names of its destination alone may lead to another queue manager.

use bytes::Bytes;
use ferrymq_objects::{Clusters, Queue, QueueManager};
use ferrymq_types::{
    ChannelName, DeadLetter, DeadLetterHeader, FailureRecord, MessageDescriptor, MessageRow,
    QueueManagerName, QueueName, ReasonCode,
};

use super::origin::{dead_letter_header, without_header};
use crate::catalog::Catalog;
use crate::migrate;

/// `PutApplName` in the MQDLH of a message that failed on a transmission queue, unless its sender wrote the header.
pub(crate) const ON_TRANSMISSION_QUEUE: &str = "transmission queue";

/// `PutApplName` in the MQDLH of a message that failed on an ordinary queue, once it has left its queue manager.
const ON_LOCAL_QUEUE: &str = "local queue";

/// Release 0.2.0 gave these authors to failures on both kinds of queue.
const UNMARKED: [&str; 2] = ["backout", "operator"];

/// Records that the current death happened on the transmission queue `queue`.
pub(crate) fn note_route(catalog: &Catalog, record: &mut FailureRecord, queue: &QueueName) {
    record.details.transmission_queue = Some(queue.clone());
    catalog.complete_record_names(record);
}

fn channel_of(record: &FailureRecord) -> Option<ChannelName> {
    migrate::channel(record.local_death()?)
}

fn failed_on<'a>(objects: &'a QueueManager, record: &'a FailureRecord) -> Option<&'a QueueName> {
    record.details.transmission_queue.as_ref().or_else(|| {
        let sender = objects.channels.get(&channel_of(record)?)?.sending()?;
        Some(&sender.transmission_queue)
    })
}

/// The transmission queue that a retry must use; `None` if the names of the destination decide.
pub(super) fn route_of(objects: &QueueManager, record: &FailureRecord) -> Option<QueueName> {
    let queue = failed_on(objects, record)?;
    let destination = &record.current.as_ref()?.queue_manager;
    let is_binding = if queue
        .as_str()
        .starts_with(Clusters::TRANSMISSION_QUEUE_PREFIX)
    {
        // Otherwise the message was for any instance of a cluster queue, or the cluster has another route now.
        let mut ways = objects.clusters.ways.get(destination).into_iter().flatten();
        ways.any(|member| member.channel.transmission_queue == *queue)
    } else {
        // The names lead to this queue too, and they also hold after an import elsewhere.
        queue.as_str() != destination.as_str()
    };
    is_binding.then(|| queue.clone())
}

/// Marks the MQDLH of a dead letter that failed on an ordinary queue here and now leaves, for a receiver that drops its failure record.
pub(crate) fn mark_local_failure(
    me: &QueueManagerName,
    descriptor: &mut MessageDescriptor,
    header: Bytes,
) -> Bytes {
    let failed_here = descriptor.failure.as_deref().is_some_and(|record| {
        let death = record.local_death();
        death.is_some_and(|death| death.queue_manager == *me)
            && record.details.transmission_queue.is_none()
    });
    if failed_here
        && let Some(read) = DeadLetterHeader::of(descriptor, &header)
        && UNMARKED.contains(&read.put_application_name.as_str())
        && read.destination_queue_manager == me.as_str()
        && let Some(time) = read.time()
    {
        let rest = without_header(descriptor, header);
        let (reason, queue) = (read.reason, &read.destination_queue);
        DeadLetterHeader::wrap(
            descriptor,
            &rest,
            reason,
            queue,
            me.as_str(),
            ON_LOCAL_QUEUE,
            time,
        )
    } else {
        header
    }
}

/// Whether the author of an MQDLH says that the message failed on a transmission queue.
fn is_of_route(author: &str) -> bool {
    author.starts_with("sender ") || author == ON_TRANSMISSION_QUEUE
}

/// Whether a dead letter came here over a channel, and may have failed on a transmission queue. Only the queue manager that it left knows
/// where its names lead: they may mean a partner that has the name of this or another queue manager.
pub(crate) fn failed_on_foreign_route(objects: &QueueManager, row: &MessageRow) -> bool {
    let record = row.descriptor.failure.as_deref();
    if let Some(foreign) = record.and_then(FailureRecord::foreign) {
        return !foreign.is_returnable;
    }
    row.descriptor.hops() > 0
        && record.is_none_or(|record| record.current.is_none())
        && dead_letter_header(row).is_some_and(|header| {
            match header.put_application_name.as_str() {
                // It names the queue manager that it left, so that one has our name.
                ON_LOCAL_QUEUE => {
                    header.destination_queue_manager == objects.attributes.name.as_str()
                }
                author => is_of_route(author) || UNMARKED.contains(&author),
            }
        })
}

/// Whether `resolved` leads to a cluster member that was created after a dead letter failed on another queue manager of that name.
fn leads_to_newer_namesake(
    objects: &QueueManager,
    row: &MessageRow,
    origin: &QueueManagerName,
    resolved: &QueueName,
) -> bool {
    let record = row.descriptor.failure.as_deref();
    let is_foreign = match record.filter(|record| record.current.is_some()) {
        Some(record) => record.foreign().is_some(),
        None => row.descriptor.hops() > 0,
    };
    // After 2087, creating the queue manager is the repair.
    let failed = DeadLetter::of(&row.descriptor, &row.header)
        .filter(|dead| is_foreign && dead.reason() != ReasonCode::UNKNOWN_REMOTE_Q_MGR)
        .and_then(|dead| dead.time());
    let mut members = objects.clusters.ways.get(origin).into_iter().flatten();
    failed.is_some_and(|time| {
        members.any(|it| it.channel.transmission_queue == *resolved && it.is_created_after(time))
    })
}

/// Whether `resolved` may be the wrong transmission queue for a retry: it leads to a newer namesake of the origin, or the dead letter
/// failed on an unknown transmission queue and a remote definition leads to its destination over another one.
pub(crate) fn is_route_ambiguous(
    objects: &QueueManager,
    row: &MessageRow,
    (queue, queue_manager): (&QueueName, &QueueManagerName),
    resolved: &QueueName,
) -> bool {
    let record = row.descriptor.failure.as_deref();
    let is_unknown = match record.filter(|record| record.current.is_some()) {
        // A receiver resolved the names as a retry does.
        Some(record) => {
            failed_on(objects, record).is_none()
                && channel_of(record).is_none_or(|name| !objects.channels.contains_key(&name))
        }
        None => dead_letter_header(row).is_some_and(|header| {
            let author = header.put_application_name;
            is_of_route(&author) || author == ON_LOCAL_QUEUE
        }),
    };
    let is_other_route = |definition: &Queue| match definition {
        Queue::Remote(remote) => {
            remote.remote_queue_manager.as_ref() == Some(queue_manager)
                && remote.remote_name.as_ref().is_none_or(|name| name == queue)
                && remote
                    .transmission_queue
                    .as_ref()
                    .is_some_and(|name| name != resolved)
        }
        Queue::Local(_) | Queue::Alias(_) | Queue::Model(_) => false,
    };
    is_unknown && objects.queues.values().any(is_other_route)
        || leads_to_newer_namesake(objects, row, queue_manager, resolved)
}
