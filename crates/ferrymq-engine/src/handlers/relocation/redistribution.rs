//! Plans the first and the last step of a move within a uniform cluster that this queue manager takes.

use bytes::Bytes;
use ferrymq_objects::LocalQueue;
use ferrymq_types::{
    AccountReason, DeliveryCount, MessageDescriptor, MessageRow, ObjectId, Placement, Priority,
    QueueManagerName, QueueName, Sequence, Timestamp,
};

use super::{Moved, Plan, RelocationHandler};
use crate::api::Step;
use crate::entry::Entry;
use crate::handlers::routing::with_transmission_header;
use crate::queues::Watched;
use crate::redistribution::transit;
use crate::topics::is_managed;

/// The place of a message on the transmission queue to another member.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Precedence {
    /// No later message of its queue may pass it, whatever their priorities.
    InOrder,
    /// It travels with this priority, and arrives with its own.
    Priority(Priority),
}

impl RelocationHandler<'_> {
    /// Plans that a message goes to the transmission queue `way` of another member. `row` has the properties with which it travels.
    pub(crate) fn plan_departure(
        &mut self,
        step: &Step<'_>,
        from: (ObjectId, Sequence),
        row: &MessageRow,
        (way, precedence): (&LocalQueue, Precedence),
        to: (&QueueName, &QueueManagerName),
        plan: &mut Plan,
    ) {
        let (mut descriptor, header) = self.in_transit(step, from.0, row, to);
        match precedence {
            Precedence::InOrder => {
                descriptor.priority = Priority::MAX;
                descriptor.leave_group();
                descriptor.message_flags = 0;
            }
            Precedence::Priority(priority) => descriptor.priority = priority,
        }
        self.plan_unlogged(from, row, (way, None), (descriptor, header), plan);
        self.queues.watch(self.catalog, from.0, Watched::Left);
    }

    /// A message as it is on the transmission queue to `member`.
    fn in_transit(
        &self,
        step: &Step<'_>,
        from: ObjectId,
        row: &MessageRow,
        (name, member): (&QueueName, &QueueManagerName),
    ) -> (MessageDescriptor, Bytes) {
        let own = &row.descriptor;
        let mut sent = own.clone();
        if self.queues.get(from).is_some_and(|q| q.keeps_expired()) {
            // A dead letter does not expire on its way either.
            sent.record_expiry();
            sent.expires_at = None;
        }
        let names = (name, Some(member));
        let wrapped =
            with_transmission_header(self.catalog, sent, &row.header, Bytes::new(), names, step);
        // It keeps its group on the transmission queue, so that only whole groups are recalled.
        let mut descriptor = MessageDescriptor {
            correlation_id: transit::MOVING,
            group_id: own.group_id,
            message_sequence_number: own.message_sequence_number,
            message_flags: own.message_flags,
            ..wrapped.descriptor
        };
        descriptor.set_placement(Placement::Moving);
        (descriptor, wrapped.header)
    }

    /// Plans that an unsent message returns to its queue, whatever `MAXDEPTH` and `PUT` say. Returns its new place and its due
    /// time; `None` if the queue is gone, or if the message must keep its place.
    pub(crate) fn plan_recall(
        &mut self,
        step: &Step<'_>,
        (from, sequence): (ObjectId, Sequence),
        row: &MessageRow,
        plan: &mut Plan,
    ) -> Option<(ObjectId, Sequence, Option<Timestamp>)> {
        let (own, (name, _)) = self
            .queues
            .as_addressed(self.catalog, from, row, step.now)?;
        let former = transit::former_place(&own.descriptor);
        // The queue of a subscription there is not the one of that name here.
        let id = if is_managed(&name) {
            former?.0
        } else {
            self.catalog.local(&name).ok()?
        };
        let queue = self.queues.get(id).filter(|q| !q.is_closed())?;
        let keeps_order = is_managed(&name) || queue.needs_home(self.catalog);
        if keeps_order && !self.catalog.queues_without_channel().contains(&from) {
            return None;
        }
        // It goes ahead of the messages that had yet to be sent.
        let position = former
            .filter(|&(of, at)| of == id && self.queues.entry(id, at).is_none())
            .map(|(_, at)| at)
            // A running clear has not counted it.
            .filter(|at| keeps_order || !queue.is_purged(*at));
        let target = queue.definition()?.clone();
        let MessageRow {
            mut descriptor,
            header,
            ..
        } = *own;
        let transit::DeliveryState { delivery, pardons } = transit::unpack(&mut descriptor);
        descriptor.properties.clear_transit();
        descriptor.put_time = row.descriptor.put_time;
        let me = &self.catalog.qmgr().attributes.name;
        descriptor.put_queue_manager.take_if(|name| name == me);
        let moved = (descriptor, header);
        self.plan_unlogged((from, sequence), row, (&target, position), moved, plan);
        let due = delivery.due;
        let (queue, sequence) = self.keep_attempts(delivery, pardons, plan)?;
        Some((queue, sequence, due))
    }

    /// Plans that a message of a dynamic queue goes unchanged to the defined queue of its name. Returns its new place.
    pub(crate) fn plan_merge(
        &mut self,
        from: (ObjectId, Sequence),
        (row, entry): (&MessageRow, &Entry),
        heir: &LocalQueue,
        plan: &mut Plan,
    ) -> Option<Sequence> {
        let pardons = self.queues.get(from.0)?.suspects().pardons(from.1);
        let moved = (row.descriptor.clone(), row.header.clone());
        self.plan_unlogged(from, row, (heir, None), moved, plan);
        let mut delivery = DeliveryCount::of(entry.backout_count);
        delivery.due = entry.due;
        Some(self.keep_attempts(delivery, pardons, plan)?.1)
    }

    /// Gives the plan's last arrival the delivery state that it had before, and returns its place.
    fn keep_attempts(
        &mut self,
        delivery: DeliveryCount,
        pardons: Option<u8>,
        plan: &mut Plan,
    ) -> Option<(ObjectId, Sequence)> {
        let place @ (queue, sequence) = *plan.arrived.last()?;
        let entry = self
            .queues
            .restore_attempts(self.catalog, place, delivery.count, pardons)?;
        if entry.is_persistent() && (delivery.count > 0 || delivery.due.is_some()) {
            plan.changes.push(delivery.change(queue, sequence));
        }
        Some(place)
    }

    /// Like a transmission, a move between members has no entry in the message log.
    fn plan_unlogged(
        &mut self,
        (from, sequence): (ObjectId, Sequence),
        row: &MessageRow,
        target: (&LocalQueue, Option<Sequence>),
        (descriptor, header): (MessageDescriptor, Bytes),
        plan: &mut Plan,
    ) {
        let moved = Moved {
            descriptor,
            header,
            new_body: None,
            reason: AccountReason::Moved,
            who: String::new(),
        };
        let notes = plan.notes.len();
        self.plan_move_to((from, sequence), row, target, moved, plan);
        plan.notes.truncate(notes);
    }
}
