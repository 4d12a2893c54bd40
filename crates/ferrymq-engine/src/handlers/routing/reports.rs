//! Report messages: confirmation of arrival and of delivery, and of expiry, each in the unit of work of what it reports.
//!
//! Source: IBM MQ, "Report options and message flags", "Report (MQLONG)", "Feedback (MQLONG)".

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ferrymq_authority::Putter;
use ferrymq_types::{
    AccountReason, ApplicationType, CorrelationId, InternalProperty, Message, MessageDescriptor,
    MessageId, MessageType, ObjectId, Persistence, ReasonCode, ReportOptions, RequestedReport,
    Timestamp, TransmissionHeader,
};

use super::{Checked, RoutingHandler};
use crate::api::{ObjectName, Put, Step};
use crate::bodies::memory_bytes;
use crate::catalog::Catalog;
use crate::entry::ROW_BYTES;
use crate::journal::{Detail, Note, account_name};
use crate::queues::{mark_arrival, unreported_arrival};
use crate::routes::Wish;

/// Bytes of application data in a report `WITH_DATA`.
pub const REPORT_DATA_LENGTH: usize = 100;

/// How long a report lasts that inherits the expiry of an expired message.
const LIFE_AFTER_EXPIRY: Duration = Duration::from_mins(1);

/// The report about a message, without where it goes. `None` if none is asked for.
///
/// The message id is new and the correlation id is the message's id, unless the putter asked to pass them. Priority, persistence
/// and user are the message's. It never expires and asks for nothing, unless `MQRO_PASS_DISCARD_AND_EXPIRY` passes those two
/// on.
///
/// Source: IBM MQ, "Report options and message flags", "Report (MQLONG)".
#[must_use]
pub fn report_about(
    original: &Message,
    requested: RequestedReport,
    feedback: u32,
    made_by: &str,
    now: Timestamp,
) -> Option<Message> {
    let from = &original.descriptor;
    // On its way to another queue manager a message has a header in front that is not the application's.
    let (above, described) = application_part(original, now);
    let (header, body) = match requested {
        RequestedReport::No => return None,
        RequestedReport::WithoutData => (Bytes::new(), Bytes::new()),
        RequestedReport::WithData => (Bytes::new(), first_bytes(&above, &original.body)),
        RequestedReport::WithFullData => (above, original.body.clone()),
    };
    let passes = from.report.pass_discard_and_expiry();
    let mut descriptor = MessageDescriptor {
        report: if passes {
            from.report.discard_alone()
        } else {
            ReportOptions::NONE
        },
        message_type: MessageType::REPORT,
        expires_at: from.expires_at.filter(|_| passes).map(|at| {
            if at > now {
                at
            } else {
                now.saturating_add(LIFE_AFTER_EXPIRY)
            }
        }),
        feedback,
        priority: from.priority,
        persistence: from.persistence,
        message_id: if from.report.pass_message_id() {
            from.message_id
        } else {
            MessageId::NONE
        },
        correlation_id: if from.report.pass_correlation_id() {
            // On a transmission queue a moving message has a marker in this field.
            let is_moving = from.placement() == ferrymq_types::Placement::Moving;
            if is_moving { &described } else { from }.correlation_id
        } else {
            CorrelationId::new(*from.message_id.as_bytes())
        },
        // The identity is that of whoever put the original; the queue manager is the origin.
        user_identifier: from.user_identifier.clone(),
        accounting_token: from.accounting_token,
        application_identity_data: from.application_identity_data.clone(),
        put_application_type: ApplicationType::QUEUE_MANAGER,
        put_application_name: made_by.chars().take(28).collect(),
        put_time: now,
        // IBM MQ copies those with MQCOPY_REPORT, which MQCOPY_DEFAULT contains.
        properties: from.properties.clone(),
        ..MessageDescriptor::default()
    };
    descriptor.properties.remove_destination();
    descriptor.properties.clear_transit();
    (descriptor.properties).take_internal(InternalProperty::Arrival);
    if let Some(putter) = Putter::recorded(&from.properties) {
        putter.for_reports().record_in(&mut descriptor.properties);
    }
    if !header.is_empty() || !body.is_empty() {
        descriptor.format.clone_from(&described.format);
        descriptor.encoding = described.encoding;
        descriptor.coded_character_set_id = described.coded_character_set_id;
    }
    Some(Message {
        descriptor,
        header,
        body,
    })
}

/// The headers that are the application's, and the descriptor that describes them or the body.
fn application_part(message: &Message, now: Timestamp) -> (Bytes, MessageDescriptor) {
    if message.descriptor.format == MessageDescriptor::FORMAT_TRANSMISSION_HEADER
        && let Ok((transmission, length)) = TransmissionHeader::read(&message.header, now)
    {
        let above = message.header.slice(length.min(message.header.len())..);
        return (above, transmission.descriptor);
    }
    (message.header.clone(), message.descriptor.clone())
}

fn first_bytes(header: &Bytes, body: &Bytes) -> Bytes {
    let head = header.len().min(REPORT_DATA_LENGTH);
    let rest = REPORT_DATA_LENGTH.saturating_sub(head).min(body.len());
    if head == 0 {
        return body.slice(..rest);
    }
    let mut data = BytesMut::with_capacity(REPORT_DATA_LENGTH);
    data.extend_from_slice(&header.slice(..head));
    data.extend_from_slice(&body.slice(..rest));
    data.freeze()
}

/// What headers that a queue manager puts in front add to a report, in bytes; rounded up.
const HEADERS_BYTES: u64 = 1024;

/// The most that a report adds to a write set, in bytes.
pub(crate) fn report_bytes_max(requested: RequestedReport, length: u64) -> u64 {
    let data = match requested {
        RequestedReport::No => return 0,
        RequestedReport::WithoutData => 0,
        RequestedReport::WithData => REPORT_DATA_LENGTH as u64,
        RequestedReport::WithFullData => length,
    };
    data.saturating_add(ROW_BYTES).saturating_add(HEADERS_BYTES)
}

/// What a report carries whose original stays stored. On a full disk there is no room for the data twice. A report that replaces its
/// original takes over the stored body.
pub(crate) fn beside_original(
    catalog: &Catalog,
    original: &MessageDescriptor,
    requested: RequestedReport,
) -> RequestedReport {
    let is_cut = requested == RequestedReport::WithFullData
        && original.persistence == Persistence::Persistent
        && !catalog.puts_allowed();
    if is_cut {
        RequestedReport::WithData
    } else {
        requested
    }
}

/// A report that is ready, or why there is none.
#[derive(Debug)]
pub(crate) enum Report {
    /// It goes there.
    To {
        queue: ObjectId,
        message: Box<Message>,
    },
    /// Neither the reply-to queue nor the dead-letter queue takes it: an account entry says so.
    Nowhere(Note),
}

impl Report {
    /// Bytes that it adds to a write set.
    pub(crate) fn write_bytes(&self) -> u64 {
        match self {
            Self::To { message, .. } => (message.total_length() as u64).saturating_add(ROW_BYTES),
            Self::Nowhere(_) => ROW_BYTES,
        }
    }
}

impl RoutingHandler<'_> {
    /// Makes the arrival report of a put, if one is due. `beside` is as for [`Self::make_report`].
    pub(crate) fn report_arrival(
        &mut self,
        step: &mut Step<'_>,
        put: &mut Checked,
        beside: u64,
    ) -> Option<Report> {
        let descriptor = &mut put.message.descriptor;
        let requested = unreported_arrival(descriptor);
        if requested == RequestedReport::No || !self.queues.is_destination(self.catalog, put.queue)
        {
            return None;
        }
        // For any other message, being on this queue tells that it has arrived.
        if descriptor.failure.is_some() || descriptor.properties.has_arrived().is_some() {
            mark_arrival(descriptor, true);
        }
        self.make_report(
            step,
            &put.message,
            requested,
            MessageDescriptor::FEEDBACK_COA,
            beside,
        )
    }

    /// Makes the report about a message, if one is asked for, and finds where it goes: to the reply-to queue, else to the
    /// dead-letter queue. `beside` is what its cause takes in the same write set: where both do not fit in one, the report is
    /// made without data (rule U20).
    pub(crate) fn make_report(
        &mut self,
        step: &mut Step<'_>,
        original: &Message,
        requested: RequestedReport,
        feedback: u32,
        beside: u64,
    ) -> Option<Report> {
        if requested == RequestedReport::No {
            return None;
        }
        let length = original.data_length() as u64;
        let properties = original.descriptor.properties.total_length() as u64;
        let both = report_bytes_max(requested, length)
            .saturating_add(properties)
            .saturating_add(beside);
        let requested = if both > self.catalog.limits().write_set_bytes_max {
            RequestedReport::WithoutData
        } else {
            requested
        };
        let made_by = self.catalog.qmgr().attributes.name.to_string();
        let mut message = report_about(original, requested, feedback, &made_by, step.now)?;
        let (queue, queue_manager) = (
            original.descriptor.reply_to_queue.as_str(),
            original.descriptor.reply_to_queue_manager.as_str(),
        );
        let refusal = match self.report_to(step, &message, (queue, queue_manager)) {
            Ok(checked) => return Some(checked),
            Err(reason) => reason,
        };
        message.descriptor.properties.clear_transit();
        self.make_dead_letter(step, &mut message, (queue, queue_manager), refusal);
        let durable = message.descriptor.persistence == Persistence::Persistent;
        match self.address_dead_letter_in_reserve(step, ObjectId::ZERO, message) {
            Ok((target, dead)) => Some(Report::To {
                queue: target.base.id,
                message: Box::new(dead),
            }),
            Err(_) => Some(Report::Nowhere(Note {
                message_id: original.descriptor.message_id,
                from: account_name(queue),
                to: None,
                reason: AccountReason::Discarded(refusal),
                who: format!("report of queue manager {made_by}"),
                cause_hash: 0,
                detail: Detail::default(),
                durable,
            })),
        }
    }

    fn report_to(
        &mut self,
        step: &mut Step<'_>,
        message: &Message,
        (queue, queue_manager): (&str, &str),
    ) -> Result<Report, ReasonCode> {
        let name = ObjectName::parse(queue, queue_manager)?;
        let qmgr = Arc::clone(self.catalog.qmgr());
        let route = self.resolve_route(&qmgr, &name, &Wish::default());
        let mut route = route.map_err(|failure| failure.reason)?;
        if !self.catalog.may_arrive(&message.descriptor, &name) {
            return Err(ReasonCode::NOT_AUTHORIZED);
        }
        route.is_of_report = true;
        let checked = self.check_put(step, Put::passing_on(message, name), &route);
        let checked = checked.map_err(|failure| failure.reason)?;
        let message = &checked.message;
        self.bodies
            .check_memory(message.descriptor.persistence, memory_bytes(message))?;
        Ok(checked.into())
    }
}
