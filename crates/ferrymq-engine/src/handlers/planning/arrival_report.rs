//! The arrival report of a dead letter that reaches a destination for the first time.

use ferrymq_types::{
    Message, MessageDescriptor, MessageRow, ObjectId, ReasonCode, RequestedReport, Sequence,
};

use super::{Plan, PlanningHandler};
use crate::api::Step;
use crate::catalog::Catalog;
use crate::dead_letters::dead_letter_header;
use crate::entry::ROW_BYTES;
use crate::handlers::publish::Room;
use crate::handlers::routing::{Report, beside_original, routing_handler};
use crate::queues::EXPIRED;

/// The characters of its author's name that a dead-letter header holds.
const AUTHOR_LENGTH: usize = 28;

/// The report that is still due, if a receiver or this queue manager dead-lettered the message instead of putting it.
pub(crate) fn due_arrival_report(catalog: &Catalog, row: &MessageRow) -> RequestedReport {
    let requested = row.descriptor.report.confirm_on_arrival();
    let was_refused = || {
        let record = row.descriptor.failure.as_deref();
        // A move to another dead-letter queue leaves only the record.
        let death = record.and_then(|it| it.local_death());
        let by = death.map(|it| it.by.as_str());
        let was_never_queued = death.is_some_and(|it| {
            it.sequence == Sequence::ZERO
                && it.failed == 0
                && ![EXPIRED, ReasonCode::EXPIRED_AFTER_FAILURE].contains(&it.reason)
        });
        let receiver = record.and_then(|it| it.intervention.as_ref()?.refusal.as_ref());
        let header = dead_letter_header(row).map(|it| it.put_application_name);
        let me = catalog.qmgr().attributes.name.as_str();
        let mut authors = by.into_iter().chain(header.as_deref());
        authors.any(|it| it.chars().eq(me.chars().take(AUTHOR_LENGTH)))
            || was_never_queued && by == Some(&catalog.myself())
            || receiver.is_some_and(|it| by == Some(&format!("channel {}", it.channel)))
    };
    if requested != RequestedReport::No && was_refused() {
        requested
    } else {
        RequestedReport::No
    }
}

impl PlanningHandler<'_> {
    /// Makes the report about a dead letter that has `arrived` on `target`, and reserves its room in the plan.
    pub(super) fn arrival_report(
        &mut self,
        step: &mut Step<'_>,
        (row, target): (&MessageRow, ObjectId),
        arrived: impl FnOnce() -> Message,
        plan: &mut Plan,
    ) -> Result<Option<Report>, ReasonCode> {
        let requested = due_arrival_report(self.catalog, row);
        if requested == RequestedReport::No || !self.queues.is_destination(self.catalog, target) {
            return Ok(None);
        }
        let arrived = arrived();
        let requested = beside_original(self.catalog, &arrived.descriptor, requested);
        let feedback = MessageDescriptor::FEEDBACK_COA;
        let report =
            routing_handler!(self).make_report(step, &arrived, requested, feedback, ROW_BYTES);
        if matches!(&report, Some(Report::To { queue, .. }) if self.is_filled_by(plan, *queue)) {
            plan.is_full = true;
            return Err(ReasonCode::SYNCPOINT_LIMIT_REACHED);
        }
        if requested == RequestedReport::WithFullData {
            let bytes = report.as_ref().map_or(0, Report::write_bytes);
            let room = Room {
                bytes,
                write_bytes: bytes,
                ..Room::default()
            };
            self.reserve_bytes(room, false, plan)?;
        }
        Ok(report)
    }

    /// Whether the reports of a plan use up the room on a queue. Its depth counts them only after the plan.
    fn is_filled_by(&self, plan: &Plan, queue: ObjectId) -> bool {
        let planned = plan.reports.iter().filter(|it| it.0 == queue).count() as u64;
        planned > 0
            && self.queues.get(queue).is_some_and(|q| {
                let depth = q.depth().saturating_add(planned);
                q.definition()
                    .is_some_and(|it| depth >= u64::from(it.max_depth))
            })
    }
}
