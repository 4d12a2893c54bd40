//! Whether a message's arrival has been reported. That happens once, when it first reaches a destination queue. A message that
//! leaves a queue records in `Properties::has_arrived` whether it has.

use ferrymq_types::{
    FailureRecord, MessageDescriptor, ObjectId, ReasonCode, RequestedReport, Sequence,
};

use super::{EXPIRED, Queues};
use crate::catalog::Catalog;

/// The arrival report that a message requests, unless it is marked as arrived.
pub(crate) fn unreported_arrival(descriptor: &MessageDescriptor) -> RequestedReport {
    match descriptor.properties.has_arrived() {
        Some(true) => RequestedReport::No,
        Some(false) | None => descriptor.report.confirm_on_arrival(),
    }
}

/// Records whether a message with an unreported arrival has arrived.
pub(crate) fn mark_arrival(descriptor: &mut MessageDescriptor, has_arrived: bool) {
    if unreported_arrival(descriptor) != RequestedReport::No {
        descriptor.properties.set_arrived(has_arrived);
    }
}

/// Whether the message was on the queue where it died. The dead letter of another member has no sequence number here.
pub(crate) fn was_queued(death: &ferrymq_types::Death) -> bool {
    death.sequence != Sequence::ZERO
        || death.failed > 0
        || [EXPIRED, ReasonCode::EXPIRED_AFTER_FAILURE].contains(&death.reason)
}

impl Queues {
    /// The report that a message on `queue` causes when it is moved to a destination.
    pub(crate) fn due_arrival_report(
        &self,
        catalog: &Catalog,
        queue: ObjectId,
        descriptor: &MessageDescriptor,
    ) -> RequestedReport {
        let requested = descriptor.report.confirm_on_arrival();
        let without_mark = || match descriptor.failure.as_deref() {
            Some(record) if record.current.is_some() => self.failed_on_destination(catalog, record),
            Some(_) | None => self.is_destination(catalog, queue),
        };
        if requested == RequestedReport::No
            || (descriptor.properties.has_arrived()).unwrap_or_else(without_mark)
        {
            RequestedReport::No
        } else {
            requested
        }
    }

    /// A dead letter from before command version 13 has no mark, so only its record tells.
    fn failed_on_destination(&self, catalog: &Catalog, record: &FailureRecord) -> bool {
        record.local_death().is_some_and(|death| {
            let queue = catalog.local(&death.queue).ok();
            was_queued(death)
                && record.details.transmission_queue.is_none()
                && death.queue_manager == catalog.qmgr().attributes.name
                && queue.is_none_or(|it| self.is_destination(catalog, it))
        })
    }
}
