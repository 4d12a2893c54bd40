//! The arrival report of a message that a move brings to a destination for the first time.

use bytes::Bytes;
use ferrymq_types::{
    AccountReason, Message, MessageDescriptor, MessageRow, ObjectId, ReasonCode, RequestedReport,
};

use super::{Plan, RelocationHandler};
use crate::api::Step;
use crate::entry::ROW_BYTES;
use crate::handlers::publish::Room;
use crate::handlers::routing::{Report, beside_original, routing_handler};
use crate::journal::Note;
use crate::queues::{free_places, is_full, mark_arrival};

impl RelocationHandler<'_> {
    /// Passes on whether the message in `row` has arrived, as it leaves `queue`.
    pub(super) fn carry_arrival(
        &self,
        (queue, row): (ObjectId, &MessageRow),
        moved: &mut MessageDescriptor,
    ) {
        let due = (self.queues).due_arrival_report(self.catalog, queue, &row.descriptor);
        mark_arrival(moved, due == RequestedReport::No);
    }

    /// Makes the report that is due when the message in `row` moves from `queue` to `target`, and reserves its room in the plan.
    /// A dry run only checks it.
    pub(super) fn arrival_report(
        &mut self,
        step: &mut Step<'_>,
        (queue, row): (ObjectId, &MessageRow),
        (target, dry_run): (ObjectId, bool),
        (descriptor, header, body): (&mut MessageDescriptor, &Bytes, &Bytes),
        plan: &mut Plan,
    ) -> Result<Option<Report>, ReasonCode> {
        let requested = (self.queues).due_arrival_report(self.catalog, queue, &row.descriptor);
        if requested == RequestedReport::No || !self.queues.is_destination(self.catalog, target) {
            return Ok(None);
        }
        let arrived = Message {
            descriptor: descriptor.clone(),
            header: header.clone(),
            body: body.clone(),
        };
        let requested = beside_original(self.catalog, descriptor, requested);
        let feedback = MessageDescriptor::FEEDBACK_COA;
        let report =
            routing_handler!(self).make_report(step, &arrived, requested, feedback, ROW_BYTES);
        self.check_report(report.as_ref(), plan)?;
        if dry_run {
            return Ok(None);
        }
        if requested == RequestedReport::WithFullData {
            self.reserve_report(report.as_ref(), plan)?;
        }
        mark_arrival(descriptor, true);
        Ok(report)
    }

    /// Reserves the bytes of a report that carries its message's data.
    pub(super) fn reserve_report(
        &mut self,
        report: Option<&Report>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let bytes = report.map_or(0, Report::write_bytes);
        let room = Room {
            bytes,
            write_bytes: bytes,
            ..Room::default()
        };
        self.reserve_bytes(room, false, plan)
    }

    /// Refuses a move whose report would be discarded only because its reply-to queue is full or inhibited now.
    pub(super) fn check_report(
        &self,
        report: Option<&Report>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        match report {
            Some(Report::To { queue, .. }) if self.is_filled_by(plan, *queue) => {
                plan.is_full = true;
                Err(ReasonCode::SYNCPOINT_LIMIT_REACHED)
            }
            Some(Report::Nowhere(Note {
                from,
                reason: AccountReason::Discarded(reason),
                ..
            })) if is_full(*reason) || *reason == ReasonCode::PUT_INHIBITED => {
                plan.operation.set_target(from.to_string());
                Err(*reason)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Whether the reports of a plan use up the room on a queue. Its depth counts them only after the plan.
    fn is_filled_by(&self, plan: &Plan, queue: ObjectId) -> bool {
        let planned = plan.reports.iter().filter(|it| it.0 == queue).count() as u64;
        planned > 0
            && self.queues.get(queue).is_some_and(|q| {
                q.definition()
                    .is_some_and(|it| free_places(it, q.depth()) <= planned)
            })
    }
}
