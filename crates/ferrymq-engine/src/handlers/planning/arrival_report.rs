//! The arrival report of a dead letter that reaches a destination for the first time.

use bytes::Bytes;
use ferrymq_objects::LocalQueue;
use ferrymq_types::{Message, MessageDescriptor, MessageRow, ReasonCode, RequestedReport};

use super::{Moving, Plan, PlanningHandler};
use crate::api::Step;
use crate::catalog::Catalog;
use crate::dead_letters::dead_letter_header;
use crate::entry::ROW_BYTES;
use crate::handlers::publish::Room;
use crate::handlers::routing::{Report, beside_original, routing_handler};

/// The characters of its author's name that a dead-letter header holds.
const AUTHOR_LENGTH: usize = 28;

/// The report that is still due, if a receiver or this queue manager dead-lettered the message instead of putting it.
fn due_report(catalog: &Catalog, row: &MessageRow) -> RequestedReport {
    let requested = row.descriptor.report.confirm_on_arrival();
    let was_refused = || {
        let author = dead_letter_header(row)?.put_application_name;
        let me = catalog.qmgr().attributes.name.as_str();
        let done = row
            .descriptor
            .failure
            .as_ref()
            .and_then(|it| it.intervention.as_ref());
        let receiver = done.and_then(|it| it.refusal.as_ref());
        Some(
            author.chars().eq(me.chars().take(AUTHOR_LENGTH))
                || receiver.is_some_and(|it| it.channel.as_str() == author),
        )
    };
    if requested != RequestedReport::No && was_refused() == Some(true) {
        requested
    } else {
        RequestedReport::No
    }
}

/// Whether that report carries data, so that the dead letter must be read whole.
pub(crate) fn reports_arrival_with_data(catalog: &Catalog, row: &MessageRow) -> bool {
    matches!(
        due_report(catalog, row),
        RequestedReport::WithData | RequestedReport::WithFullData
    )
}

impl PlanningHandler<'_> {
    /// Makes the report about a dead letter as it will be on `target`, and reserves its room in the plan.
    pub(super) fn arrival_report(
        &mut self,
        step: &mut Step<'_>,
        (moving, target): (&Moving, &LocalQueue),
        (descriptor, header): &(MessageDescriptor, Bytes),
        plan: &mut Plan,
    ) -> Result<Option<Report>, ReasonCode> {
        let requested = due_report(self.catalog, &moving.row);
        if requested == RequestedReport::No
            || !self.queues.is_destination(self.catalog, target.base.id)
        {
            return Ok(None);
        }
        let arrived = Message {
            descriptor: descriptor.clone(),
            header: header.clone(),
            body: moving
                .message
                .as_ref()
                .map(|it| it.body.clone())
                .unwrap_or_default(),
        };
        let requested = beside_original(self.catalog, descriptor, requested);
        let feedback = MessageDescriptor::FEEDBACK_COA;
        let report =
            routing_handler!(self).make_report(step, &arrived, requested, feedback, ROW_BYTES);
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
}
