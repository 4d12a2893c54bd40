//! Plans a better route for a message that waits for a failing cluster channel, or the end of a publication that nobody can get.

use std::sync::Arc;

use ferrymq_objects::{Enabled, LocalQueue, Target, Usage};
use ferrymq_types::{
    AccountReason, ChannelName, Message, MessageDescriptor, MessageRow, ObjectId, Position,
    QueueManagerName, ReasonCode, RequestedReport, Sequence, TransmissionHeader,
};

use super::{Moved, Plan, RelocationHandler};
use crate::api::{ChannelHealth, ObjectName, State, Step};
use crate::handlers::availability::availability_handler;
use crate::queues::is_full;
use crate::routes::{NOT_FIXED, Pass, Wish};
use crate::topics::PUBLICATIONS;

/// The result of looking at one waiting message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reroute {
    /// Its move is planned, or it stays.
    Done,
    NeedsRow,
    NeedsBody,
    /// Its report does not fit into this plan.
    NeedsPlan,
}

impl RelocationHandler<'_> {
    /// Plans that a message goes to a better place, if there is one. Otherwise it stays where it is.
    pub(crate) fn plan_reroute(
        &mut self,
        step: &mut Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        row: &MessageRow,
        pass: &mut Pass,
        plan: &mut Plan,
    ) -> Reroute {
        if let Some(deleted) = self.deleted_subscriber(step, row) {
            let reason = AccountReason::Discarded(ReasonCode::UNKNOWN_REMOTE_Q_MGR);
            let who = format!("publication for deleted queue manager {deleted}");
            self.plan_removal((queue, sequence), reason, &who, plan);
            return Reroute::Done;
        }
        let Some((target, mut moved)) = self.place_with_room(step, queue, row, pass) else {
            return Reroute::Done;
        };
        let to = target.base.id;
        let due = (self.queues).due_arrival_report(self.catalog, queue, &row.descriptor);
        let whole = plan.message.as_ref().or(self.bodies.get(sequence));
        let body = whole.map(|it| it.body.clone());
        let reports_data = matches!(
            due,
            RequestedReport::WithData | RequestedReport::WithFullData
        ) && self.queues.is_destination(self.catalog, to);
        let streams = target.stream_queue().is_some() && moved.descriptor.failure.is_none();
        if body.is_none() && (reports_data || streams) {
            return Reroute::NeedsBody;
        }
        let body = body.unwrap_or_default();
        let arrived = (&mut moved.descriptor, &moved.header, &body);
        let report = self.arrival_report(step, (queue, row), (to, false), arrived, plan);
        let reports = report.and_then(|report| {
            let arrived = streams.then(|| Message {
                descriptor: moved.descriptor.clone(),
                header: moved.header.clone(),
                body,
            });
            let copy = arrived.map(|it| self.stream_copy(step, to, &it, plan));
            Ok([report, copy.transpose()?.flatten()])
        });
        match reports {
            Ok(reports) => {
                self.plan_move(queue, sequence, row, &target, moved, plan);
                for report in reports {
                    self.plan_report(report, plan);
                }
                Reroute::Done
            }
            Err(ReasonCode::SYNCPOINT_LIMIT_REACHED) => Reroute::NeedsPlan,
            Err(_) => {
                pass.block(to);
                Reroute::Done
            }
        }
    }

    /// As [`Self::plan_reroute`], for a message that was read whole.
    pub(super) fn plan_fetched_reroute(
        &mut self,
        step: &mut Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        row: &MessageRow,
        plan: &mut Plan,
    ) {
        let mut pass = self.routes.take_reroute(queue);
        // A pass that has started again meanwhile comes to it in its turn.
        if pass.after().is_some() {
            self.plan_reroute(step, (queue, sequence), row, &mut pass, plan);
        }
        self.routes.schedule_reroute(queue, pass);
        let entry = self.queues.entry(queue, sequence);
        if entry.is_some_and(|entry| entry.state == State::Fetching) {
            availability_handler!(self).show(queue, sequence, Position::ZERO);
        }
    }

    /// The queue manager that a copy of a publication is for, if it was deleted with all its subscriptions.
    fn deleted_subscriber(&self, step: &Step<'_>, row: &MessageRow) -> Option<QueueManagerName> {
        let (header, _) = TransmissionHeader::read(&row.header, step.now).ok()?;
        let name = ObjectName::parse(&header.remote_queue, &header.remote_queue_manager).ok()?;
        let is_publication = name.queue.as_str() == PUBLICATIONS;
        name.queue_manager
            .filter(|name| is_publication && self.routes.is_deleted(name))
    }

    /// Repeats workload balancing until a queue instance has room, or the same one is chosen twice.
    fn place_with_room(
        &mut self,
        step: &mut Step<'_>,
        from: ObjectId,
        row: &MessageRow,
        pass: &mut Pass,
    ) -> Option<(LocalQueue, Moved)> {
        let mut wish = Wish::default();
        loop {
            let (target, moved, place) = self.better_place(step, from, row, &wish)?;
            let to = target.base.id;
            let mut length = (moved.header.len() as u64).saturating_add(row.body_length.into());
            if target.usage == Usage::Normal {
                length = length.saturating_add(moved.descriptor.properties.length() as u64);
            }
            let room = self.queues.check_room(&target, length);
            if room.is_err_and(is_full) {
                self.queues.report_full(self.catalog, step, to);
                pass.block(to);
            }
            if room.is_ok() && !pass.is_blocked(to) {
                return Some((target, moved));
            }
            let place = place.filter(|it| !wish.without_room.contains(it))?;
            wish.without_room.push(place);
        }
    }

    /// The queue to move the message to, the message as it will be there, and the channel of the chosen instance.
    fn better_place(
        &mut self,
        step: &Step<'_>,
        from: ObjectId,
        row: &MessageRow,
        wish: &Wish,
    ) -> Option<(LocalQueue, Moved, Option<ChannelName>)> {
        let (mut header, length) = TransmissionHeader::read(&row.header, step.now).ok()?;
        if row.descriptor.correlation_id != NOT_FIXED
            || !header.remote_queue_manager.trim().is_empty()
        {
            return None;
        }
        header
            .descriptor
            .complete_reply_to(&row.descriptor.reply_to_queue);
        let mut properties = row.descriptor.properties.clone();
        let queue = properties.take_destination(header.remote_queue);
        let name = ObjectName::parse(&queue, "").ok()?;
        let qmgr = Arc::clone(self.catalog.qmgr());
        let resolved = self.routes.resolve(&qmgr, &name, wish).ok()?;
        let found = resolved.resolution;
        if found.path.iter().any(|q| q.base().put == Enabled::No) {
            return None;
        }
        // Otherwise its receiver decides.
        if matches!(found.target, Target::Local(_))
            && !self.catalog.may_arrive(&row.descriptor, &name)
        {
            return None;
        }
        properties.clear_transit();
        let (target, descriptor, rest) = match found.target {
            Target::Local(local) => {
                let descriptor = MessageDescriptor {
                    persistence: row.descriptor.persistence,
                    properties,
                    expires_at: row.descriptor.expires_at,
                    failure: row.descriptor.failure.clone(),
                    channel_hops: row.descriptor.channel_hops,
                    // Of what was put here nobody needs to know it here.
                    put_queue_manager: (row.descriptor.put_queue_manager.clone())
                        .filter(|name| *name != qmgr.attributes.name),
                    ..header.descriptor
                };
                (local, descriptor, row.header.slice(length..))
            }
            Target::Remote {
                transmission_queue, ..
            } => {
                let is_ready = (resolved.place.as_ref())
                    .is_some_and(|c| self.routes.health(c) == ChannelHealth::Ready);
                if transmission_queue.base.id == from || !is_ready {
                    return None;
                }
                let descriptor = row.descriptor.clone();
                (transmission_queue, descriptor, row.header.clone())
            }
            Target::Cluster(_) => return None,
        };
        let moved = Moved {
            descriptor,
            header: rest,
            new_body: None,
            reason: AccountReason::Moved,
            who: "cluster workload balancing".to_owned(),
        };
        Some((target.clone(), moved, resolved.place))
    }
}
