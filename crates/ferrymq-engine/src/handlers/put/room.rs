//! Puts to the full queues of a uniform cluster.

use ferrymq_objects::{Queue, QueueManager};
use ferrymq_types::{MessageDescriptor, Placement, ReasonCode, RequestedReport, Timestamp};

use super::PutHandler;
use crate::api::{ConnectionId, Failure, Put};
use crate::handlers::routing::Route;
use crate::queues::free_places;
use crate::redistribution::transit;

impl PutHandler<'_> {
    /// Whether the connection receives from another member over the automatic channel.
    pub(crate) fn is_from_member(&self, connection: ConnectionId) -> bool {
        let mut receivers = self.channels.receivers();
        let receiver = receivers.find(|receiver| receiver.bound == Some(connection));
        let channel = receiver.and_then(|it| self.catalog.qmgr().channels.get(&it.row.channel));
        channel.is_some_and(|channel| channel.base().is_automatic())
    }

    /// Refuses a put to another member's full queue. Redirects one to a full queue here if it `may_move`, and then returns `true`.
    pub(super) fn find_room<'a>(
        &mut self,
        qmgr: &'a QueueManager,
        route: &mut Route<'a>,
        (connection, put, may_move): (ConnectionId, &Put, bool),
        now: Timestamp,
    ) -> Result<bool, Failure> {
        let (name, member) = route.resolved(qmgr);
        if *member != qmgr.attributes.name {
            let name = qmgr
                .resolve_for_input(name)
                .map_or(name, |(q, _)| &q.base.name);
            if self.redistribution.refusal_at(member, name) == Some(ReasonCode::Q_FULL) {
                let text = format!(
                    "the queue is full on member {member}; try again later, or raise its MAXDEPTH, or the MAXFSIZE that it or its quota has reached"
                );
                return Err(Failure::of(ReasonCode::Q_FULL, name).explained(&text));
            }
            return Ok(false);
        }
        let Some(queue) = self.queues.get(route.queue.base.id) else {
            return Ok(false);
        };
        if self.redistribution.is_merging(queue.id()) && (queue.is_strict() || queue.is_keyed()) {
            let text = "the queue is taking over the older messages of a dynamic queue; try again";
            return Err(Failure::of(ReasonCode::PUT_INHIBITED, name).explained(text));
        }
        self.redistribution.note_put(queue, now);
        if free_places(route.queue, queue.depth()) > 0 {
            return Ok(false);
        }
        let length = (put.header.len() as u64)
            .saturating_add(put.body.len() as u64)
            .saturating_add(put.descriptor.properties.length() as u64);
        let overflows = may_move
            && self.connections.may_overflow(connection)
            && length <= u64::from(route.queue.max_message_length)
            && !put.descriptor.is_in_group()
            && put.options.deliver_at.is_none();
        if overflows
            && let Some(target) =
                self.redistribution
                    .overflow(self.catalog, self.queues, queue, length, now)
            && let Some(way) = self.queues.get(target.transmission_queue)
            && let Some(Queue::Local(way)) = qmgr.queues.get(way.name())
        {
            route.redirect(way, target.queue_manager);
            return Ok(true);
        }
        Ok(false)
    }
}

/// Makes a redirected message a moving one, which returns if its member fails. The target reports the arrival only of a put, and
/// would trust a delivery state or a failure record that the application has supplied.
pub(super) fn mark_moving(outer: &mut MessageDescriptor) {
    if outer.report.confirm_on_arrival() == RequestedReport::No
        && outer.failure.is_none()
        && !transit::has_state(outer)
    {
        outer.correlation_id = transit::MOVING;
        outer.set_placement(Placement::Moving);
    }
}
