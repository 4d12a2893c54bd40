//! What becomes of a message that failed: it is delivered again, at once or later, or it leaves its queue along the chain of those
//! that take what failed. Everything here is decided in the step of the failure, whatever made it: a rollback, the loss of a
//! connection, an application that rejects the message, the end of its time.
//!
//! Sources: IBM MQ, "Handling poison messages" (`BOTHRESH`, `BOQNAME`, dead-letter queue, report options); redelivery policies,
//! dead-letter queues of one queue and expiry queues are ours.

use bytes::Bytes;
use ferrymq_objects::{Enabled, LocalQueue, Queue, Usage};
use ferrymq_types::{
    AccountReason, DeadLetterHeader, Death, MessageDescriptor, MessageRow, ObjectId, Persistence,
    QueueName, ReasonCode, ReportOptions, RequestedReport, Sequence,
};

use super::{Apart, Moved, Plan, RelocationHandler};
use crate::api::Step;
use crate::dead_letters::{ON_TRANSMISSION_QUEUE, note_route};
use crate::entry::{ROW_BYTES, length_of, message_of};
use crate::handlers::provisioning::provisioning_handler;
use crate::handlers::routing::{
    Destination, Report, beside_original, on_way_as_dead, routing_handler,
};
use crate::limits::BACKOUT_THRESHOLD_REACHED;
use crate::queues::{EXPIRED, Failed, Place, goes_in_circles};

/// The report about a message that leaves its queue for `reason`, and its feedback.
fn requested_report(
    options: ReportOptions,
    reason: ReasonCode,
    is_kept: bool,
) -> (RequestedReport, u32) {
    let exception = options.exception();
    if reason == EXPIRED {
        // It has been reported as expired, if that was requested.
        (RequestedReport::No, 0)
    } else if reason == ReasonCode::EXPIRED_AFTER_FAILURE
        && exception == RequestedReport::No
        && !is_kept
    {
        // Nothing else would tell its sender.
        (options.expiration(), MessageDescriptor::FEEDBACK_EXPIRATION)
    } else {
        (exception, reason.get())
    }
}

impl RelocationHandler<'_> {
    /// Plans a move that may lead to another queue manager.
    pub(crate) fn plan_way(
        &mut self,
        step: &Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        row: &MessageRow,
        way: &Destination,
        mut moved: Moved,
        plan: &mut Plan,
    ) {
        let message = (moved.descriptor, moved.header);
        (moved.descriptor, moved.header) = on_way_as_dead(self.catalog, step, way, message);
        self.plan_move(queue, sequence, row, &way.queue, moved, plan);
    }

    /// The queue that a policy names, if it can take a message from `from`. It is made if it is not there, in the write set of the
    /// message that comes to it first.
    pub(super) fn policy_target(
        &mut self,
        step: &Step<'_>,
        from: ObjectId,
        name: &str,
        usage: Usage,
        length: u64,
        plan: &mut Plan,
    ) -> Result<LocalQueue, ReasonCode> {
        let local = self.off_queue(step, name, usage, plan)?;
        self.queues.check_target(from, &local, length)?;
        Ok(local)
    }

    /// A queue for messages that failed, by its name, if messages can be put there. It is made if it is not there, in the write set
    /// of the message that comes to it first.
    pub(crate) fn off_queue(
        &mut self,
        step: &Step<'_>,
        name: &str,
        usage: Usage,
        plan: &mut Plan,
    ) -> Result<LocalQueue, ReasonCode> {
        let name = QueueName::new(name).map_err(|_| ReasonCode::UNKNOWN_OBJECT_NAME)?;
        let is_dead_letter_queue = self.catalog.dead_letter_queue() == Some(&name);
        let qmgr = self.catalog.qmgr();
        let local = match qmgr.former_target(&name).or_else(|| qmgr.queues.get(&name)) {
            Some(found) if found.base().name == name && name.collides_with(&found.base().name) => {
                return Err(ReasonCode::OBJECT_ALREADY_EXISTS);
            }
            // An application created it before a definition gave the name to the queue manager.
            Some(Queue::Local(local)) if local.definition_type.is_temporary() => {
                return Err(ReasonCode::OBJECT_TYPE_ERROR);
            }
            Some(Queue::Local(local)) if local.usage == usage || is_dead_letter_queue => {
                local.clone()
            }
            Some(_) => return Err(ReasonCode::OBJECT_TYPE_ERROR),
            None => {
                let (local, change) =
                    provisioning_handler!(self).add_off_queue(name, usage, step.now)?;
                plan.changes.push(change);
                local
            }
        };
        if local.base.put == Enabled::No {
            return Err(ReasonCode::PUT_INHIBITED);
        }
        Ok(local)
    }

    /// What the record of a message says after this failure; `None` if the failure closes a circle. `to` is where it was going, if it was
    /// on a transmission queue.
    pub(super) fn died(
        &self,
        step: &Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        mut descriptor: MessageDescriptor,
        failed: &Failed,
        who: &str,
        to: Option<&Place>,
    ) -> Option<MessageDescriptor> {
        let q = self.queues.get(queue)?;
        let entry = q.entry(sequence);
        let count = entry.map_or(0, |entry| entry.backout_count);
        if entry.is_some_and(|entry| entry.is_demoted) {
            descriptor.persistence = Persistence::Persistent;
        }
        if to.is_none() {
            descriptor.expires_at = descriptor.expiry_at_failure();
        }
        let mut record = descriptor.failure.take().unwrap_or_default();
        if goes_in_circles(self.catalog, q, &record, failed.reason) {
            return None;
        }
        let (name, queue_manager) = match to {
            Some((name, queue_manager)) => (name, queue_manager),
            None => (q.name(), &self.catalog.qmgr().attributes.name),
        };
        let death = Death {
            reason: failed.reason,
            cause_hash: failed.cause_hash,
            cause: failed.cause.to_string(),
            queue_manager: queue_manager.clone(),
            queue: self.catalog.storable(name),
            sequence,
            failed: 0,
            last_consumer: failed.consumer.to_string(),
            time: step.now,
            by: who.to_owned(),
        };
        record.die(death, count);
        // The queue that it stopped may have ended.
        record.faulted = false;
        self.queues.note_subscriber(queue, &mut record);
        if to.is_some() {
            note_route(self.catalog, &mut record, q.name());
        }
        descriptor.failure = Some(record);
        Some(descriptor)
    }

    /// Plans the move of a message that failed: to the backout queue, else to the dead-letter queue that the policies name, else to
    /// that of the queue manager. If none takes it, it stays and is passed over (invariants B2 to B5). Says whether it left.
    ///
    /// One whose putter wants to hear of that goes by itself, behind the others, with its report.
    pub(crate) fn plan_failed(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        sequence: Sequence,
        row: Box<MessageRow>,
        failed: Failed,
        plan: &mut Plan,
    ) -> bool {
        let failed = self.dead_letters.explain(sequence, failed);
        let q = self.queues.get(queue);
        if failed.reason != EXPIRED && q.is_some_and(|q| q.holds_failed(&row.descriptor)) {
            let reason = failed.reason;
            self.plan_hold(step, (queue, sequence), failed, reason, plan);
            return false;
        }
        if !self.prepare_storing((queue, sequence), &row, &failed, plan) {
            return false;
        }
        let report = row.descriptor.report;
        let reported = requested_report(report, failed.reason, false).0 != RequestedReport::No;
        if reported && !plan.is_alone {
            plan.apart.push(Apart {
                queue,
                sequence,
                row: Some(row),
                why: failed.leaving(),
            });
            return false;
        }
        let addressed = (self.queues).as_addressed(self.catalog, queue, &row, step.now);
        let (addressed, to) = addressed.unzip();
        let mut row = addressed.unwrap_or(row);
        let length = u64::from(length_of(&row));
        let who = self.catalog.myself();
        let place = (queue, sequence);
        let descriptor = if report.wants_any() {
            row.descriptor.clone()
        } else {
            // No report is to tell how it was.
            std::mem::take(&mut row.descriptor)
        };
        let died = self.died(step, place, descriptor, &failed, &who, to.as_ref());
        let Some(descriptor) = died else {
            let reason = ReasonCode::ROUTE_LOOP;
            self.plan_hold(step, place, failed, reason, plan);
            return false;
        };
        let mut moved = Moved {
            descriptor,
            header: row.header.clone(),
            new_body: None,
            reason: AccountReason::BackedOut,
            who,
        };
        let definition = self.queues.get(queue).and_then(|q| q.failure_definition());
        let backout_queue = definition.and_then(|d| d.backout_requeue_name.clone());
        let way = backout_queue
            .map(|n| routing_handler!(self).way_to(queue, &n, &moved.descriptor, length));
        let mut refusal = match way {
            Some(Ok(way)) => {
                self.plan_way(step, place, &row, &way, moved, plan);
                return true;
            }
            Some(Err(reason)) => {
                self.dead_letters.note_refusal(self.queues, queue, sequence);
                reason
            }
            None => BACKOUT_THRESHOLD_REACHED,
        };
        let redelivery = self.queues.policy_for(self.catalog, queue, to.as_ref());
        let non_persistent = moved.descriptor.persistence == Persistence::NonPersistent;
        let is_kept = redelivery
            .as_ref()
            .is_none_or(|r| r.dead_letter_non_persistent);
        if non_persistent && !is_kept {
            self.plan_exception_report(step, sequence, &row, &failed, false, plan);
            self.plan_discard(queue, sequence, failed.reason, moved.who, plan);
            return true;
        }
        if let Some(name) = redelivery.and_then(|r| r.dead_letter_queue) {
            match self.policy_target(step, queue, &name, Usage::DeadLetter, length, plan) {
                Ok(target) => {
                    self.plan_exception_report(step, sequence, &row, &failed, true, plan);
                    moved.reason = AccountReason::DeadLettered(failed.reason);
                    self.plan_move(queue, sequence, &row, &target, moved, plan);
                    return true;
                }
                Err(reason) => {
                    self.dead_letters.note_refusal(self.queues, queue, sequence);
                    if refusal == BACKOUT_THRESHOLD_REACHED {
                        refusal = reason;
                    }
                }
            }
        }
        if report.discard()
            && self.plan_exception_report(step, sequence, &row, &failed, false, plan)
        {
            self.plan_discard(queue, sequence, failed.reason, moved.who, plan);
            return true;
        }
        if failed.reason != BACKOUT_THRESHOLD_REACHED {
            refusal = failed.reason;
        }
        let with_header = length.saturating_add(DeadLetterHeader::LENGTH as u64);
        match routing_handler!(self).way_to_dead_letters(queue, &moved.descriptor, with_header) {
            Ok(way) => {
                if !report.discard() {
                    self.plan_exception_report(step, sequence, &row, &failed, true, plan);
                }
                let (name, queue_manager) = match (&to, self.queues.get(queue)) {
                    (Some((name, queue_manager)), _) => (name.as_str(), queue_manager),
                    (None, Some(q)) => (q.name().as_str(), &self.catalog.qmgr().attributes.name),
                    (None, None) => ("", &self.catalog.qmgr().attributes.name),
                };
                moved.header = DeadLetterHeader::wrap(
                    &mut moved.descriptor,
                    &row.header,
                    refusal,
                    name,
                    queue_manager.as_str(),
                    to.as_ref().map_or("backout", |_| ON_TRANSMISSION_QUEUE),
                    step.now,
                );
                moved.reason = AccountReason::DeadLettered(refusal);
                self.plan_way(step, place, &row, &way, moved, plan);
                true
            }
            Err(reason) => {
                if self.catalog.dead_letter_queue().is_some() {
                    self.dead_letters.note_refusal(self.queues, queue, sequence);
                }
                let Some(target) = self.fallback_queue(step, place, length, plan) else {
                    self.plan_hold(step, place, failed, reason, plan);
                    return false;
                };
                if !report.discard() {
                    self.plan_exception_report(step, sequence, &row, &failed, true, plan);
                }
                moved.reason = AccountReason::DeadLettered(refusal);
                self.plan_move(queue, sequence, &row, &target, moved, plan);
                true
            }
        }
    }

    /// Plans the report about a message that could not be processed, if its putter asked for one. Says whether the message may be
    /// discarded then: not if it was to be returned whole and nobody takes it.
    ///
    /// Source: IBM MQ, "Handling poison messages": `MQRO_EXCEPTION` and `MQRO_DISCARD_MSG`.
    fn plan_exception_report(
        &mut self,
        step: &mut Step<'_>,
        sequence: Sequence,
        row: &MessageRow,
        failed: &Failed,
        is_kept: bool,
        plan: &mut Plan,
    ) -> bool {
        let (mut requested, feedback) =
            requested_report(row.descriptor.report, failed.reason, is_kept);
        if is_kept {
            requested = beside_original(self.catalog, &row.descriptor, requested);
        }
        let whole = match requested {
            RequestedReport::No => return true,
            RequestedReport::WithoutData | RequestedReport::WithData => false,
            RequestedReport::WithFullData => feedback != MessageDescriptor::FEEDBACK_EXPIRATION,
        };
        // What is in memory has what was in front of the message on its way; the row has not.
        let in_memory = plan.message.as_ref().or(self.bodies.get(sequence));
        let body = in_memory.map_or_else(Bytes::new, |message| message.body.clone());
        let message = message_of(row.clone(), body);
        let report =
            routing_handler!(self).make_report(step, &message, requested, feedback, ROW_BYTES);
        let returns = match &report {
            Some(Report::To { message: made, .. }) => made.data_length() >= message.data_length(),
            Some(Report::Nowhere(_)) | None => false,
        };
        if whole && !returns && row.descriptor.report.discard() {
            return false;
        }
        self.plan_report(report, plan);
        true
    }

    /// Plans that a message goes for good, with an account entry.
    pub(super) fn plan_discard(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        reason: ReasonCode,
        who: String,
        plan: &mut Plan,
    ) {
        let reason = if reason == EXPIRED {
            AccountReason::Expired
        } else {
            AccountReason::Discarded(reason)
        };
        self.plan_removal((queue, sequence), reason, &who, plan);
    }
}
