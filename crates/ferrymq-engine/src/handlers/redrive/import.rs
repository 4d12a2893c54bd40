//! Import of exported messages, with their ids, context and failure history.

use ferrymq_objects::{LocalQueue, Usage};
use ferrymq_types::{
    AccountReason, Message, MessageDescriptor, Persistence, Position, QueueName, ReasonCode,
    Timestamp,
};

use super::RedriveHandler;
use crate::api::{FALLBACK_QUEUE, PutAdmission, REMOVED_QUEUE, Reply, Step};
use crate::bodies::memory_bytes;
use crate::entry::ROW_BYTES;
use crate::handlers::moves::move_handler;
use crate::handlers::relocation::{Plan, relocation_handler, restored};
use crate::handlers::routing::{Report, check_descriptor, routing_handler};
use crate::journal::{Detail, IMPORTED, Note};
use crate::queues::{Known, mark_arrival};

impl RedriveHandler<'_> {
    /// Imports messages in one write set, up to the first that is refused.
    pub(crate) fn import(
        &mut self,
        step: &mut Step<'_>,
        queue: &QueueName,
        messages: Vec<(Message, Option<Timestamp>)>,
        who: &str,
    ) -> (Position, Reply) {
        if self.catalog.admission() != PutAdmission::All {
            let refusal = Some(ReasonCode::STORAGE_NOT_AVAILABLE);
            return (Position::ZERO, Reply::Imported(0, refusal));
        }
        let mut plan = Plan::default();
        let (mut imported, mut bytes) = (0_u64, 0_u64);
        let result = messages.into_iter().try_for_each(|(message, due)| {
            bytes = bytes
                .saturating_add(message.stored_length() as u64)
                .saturating_add(ROW_BYTES);
            if bytes > self.catalog.limits().write_set_bytes_max {
                return Err(ReasonCode::MSG_TOO_BIG_FOR_Q_MGR);
            }
            self.plan_import(step, queue, message, who, &mut plan)?;
            plan.schedule_last_report(due.filter(|due| *due > step.now));
            imported = imported.saturating_add(1);
            Ok(())
        });
        (
            move_handler!(self).carry_out(step, plan),
            Reply::Imported(imported, result.err()),
        )
    }

    fn plan_import(
        &mut self,
        step: &Step<'_>,
        name: &QueueName,
        mut message: Message,
        who: &str,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        check_descriptor(&message.descriptor).map_err(|failure| failure.reason)?;
        if !self.catalog.puts_allowed() {
            return Err(ReasonCode::STORAGE_MEDIUM_FULL);
        }
        let target = self.import_target(step, name, plan)?;
        let persistence = message.descriptor.persistence;
        if persistence == Persistence::Persistent && target.definition_type.is_temporary() {
            return Err(ReasonCode::PERSISTENT_NOT_ALLOWED);
        }
        self.bodies
            .check_memory(persistence, memory_bytes(&message))?;
        self.queues
            .check_room(&target, message.data_length() as u64)?;
        // The messages reach the queue only when the plan is carried out.
        relocation_handler!(self).reserve_room(&target, plan)?;
        if Known::of(&message.descriptor, &message.header).is_some() {
            message.descriptor.failure.get_or_insert_default();
        } else if message.descriptor.properties.has_arrived().is_none()
            && message.descriptor.format != MessageDescriptor::FORMAT_TRANSMISSION_HEADER
        {
            // It was exported from its destination.
            mark_arrival(&mut message.descriptor, true);
        }
        if let Some(record) = &mut message.descriptor.failure {
            // These belong to the place where the message was exported.
            (record.sent, record.removed, record.faulted) = (None, None, false);
            record.intervention = Some(restored(step.now));
            self.catalog.complete_record_names(record);
        }
        plan.notes.push(Note {
            message_id: message.descriptor.message_id,
            from: self.catalog.storable(name),
            to: Some(name.to_string()),
            reason: AccountReason::Restored,
            who: who.to_owned(),
            cause_hash: 0,
            durable: true,
            detail: Detail::text(IMPORTED),
        });
        let (queue, message) = (target.base.id, Box::new(message));
        relocation_handler!(self).plan_report(Some(Report::To { queue, message }), plan);
        Ok(())
    }

    /// The local queue of this name. One that the first failure would create is created now.
    fn import_target(
        &mut self,
        step: &Step<'_>,
        name: &QueueName,
        plan: &mut Plan,
    ) -> Result<LocalQueue, ReasonCode> {
        if name.as_str() == REMOVED_QUEUE {
            return Err(ReasonCode::OBJECT_TYPE_ERROR);
        }
        if self.catalog.qmgr().queues.contains_key(name) {
            self.catalog.local(name)?;
            return Ok(routing_handler!(self).destination(name, None)?.queue);
        }
        let usage = if name.is_poison_queue() {
            Usage::Poison
        } else if name.as_str() == FALLBACK_QUEUE {
            Usage::DeadLetter
        } else if let Some(usage) = self.queues.usage_of_target(self.catalog, name) {
            usage
        } else {
            let qmgr = self.catalog.qmgr();
            let source = qmgr.fails_to(name).ok_or(ReasonCode::UNKNOWN_OBJECT_NAME)?;
            let policy = qmgr.redelivery_for(source.as_str(), Usage::Normal);
            if policy.is_some_and(|policy| policy.expiry_queue == name.as_str()) {
                Usage::Expiry
            } else {
                Usage::DeadLetter
            }
        };
        relocation_handler!(self).off_queue(step, name.as_str(), usage, plan)
    }
}
