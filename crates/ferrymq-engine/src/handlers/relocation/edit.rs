//! Replaces a message with an operator's edited version.

use ferrymq_authority::Putter;
use ferrymq_types::{AccountReason, Message, MessageDescriptor, ReasonCode};

use super::redrive::{Moving, Order};
use super::{Plan, RelocationHandler};
use crate::api::{Edited, Step};
use crate::handlers::publish::Copies;
use crate::handlers::routing::{Destination, Report, with_transmission_header};
use crate::journal::{Detail, Note};
use crate::queues::mark_arrival;

/// The edited version, checked against its target.
enum Replacement {
    Put(Report),
    Publication(Copies),
}

impl RelocationHandler<'_> {
    /// Plans that a message goes on its way as an operator changed it, and that the old one is removed.
    pub(super) fn plan_edited(
        &mut self,
        step: &mut Step<'_>,
        mut moving: Moving,
        edited: &Edited,
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let (target, mut replacement) = self.address_edited(step, &moving, edited, order, plan)?;
        let arrival = match &mut replacement {
            Replacement::Put(Report::To { queue, message }) => {
                let arrived = (&mut message.descriptor, &message.header, &message.body);
                let from = (moving.queue, &*moving.row);
                self.arrival_report(step, from, (*queue, order.dry_run), arrived, plan)?
            }
            Replacement::Put(_) | Replacement::Publication(_) => None,
        };
        // The edited version reports in its place, also if an undo brings the original back.
        mark_arrival(&mut moving.row.descriptor, true);
        let note = Note {
            message_id: moving.entry.message_id,
            from: moving.from.clone(),
            to: Some(target),
            reason: AccountReason::Moved,
            who: order.who.to_owned(),
            cause_hash: moving.origin.cause_hash.unwrap_or(0),
            durable: true,
            detail: Detail {
                operation: plan.operation.id,
                ..Detail::text(&format!("edited: {}", plan.operation.edit.hashes))
            },
        };
        let removal = Order {
            reason: AccountReason::Removed,
            ..*order
        };
        let due = moving.schedule(step.now, true);
        let is_sent_persistent = moving.entry.is_sent_persistent();
        let difference = Some(plan.operation.edit.difference.clone());
        self.plan_removed(step, moving, edited.undo, difference, &removal, plan)?;
        if order.dry_run {
            return Ok(());
        }
        plan.notes.push(note);
        match replacement {
            Replacement::Put(put) => {
                self.plan_report(Some(put), plan);
                if let Some((_, _, entry, _)) = plan.reports.last_mut() {
                    entry.is_demoted = is_sent_persistent && !entry.is_persistent();
                }
                plan.schedule_last_report(due);
                self.plan_report(arrival, plan);
            }
            Replacement::Publication(copies) => self.plan_copies(step.now, copies, plan),
        }
        Ok(())
    }

    /// The edited version, and its target as the message log names it.
    fn address_edited(
        &mut self,
        step: &mut Step<'_>,
        moving: &Moving,
        edited: &Edited,
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(String, Replacement), ReasonCode> {
        if edited.to.is_none() {
            self.check_return(moving, plan)?;
        }
        // A held or delayed message failed where it is.
        let here = (!self.queues.is_dead(moving.queue, moving.sequence)).then_some(&moving.from);
        let name = edited.to.as_ref().or(moving.origin.queue.as_ref()).or(here);
        let name = name.ok_or(ReasonCode::UNKNOWN_OBJECT_NAME)?;
        let (descriptor, header) = self.as_put(moving, order, step.now);
        let descriptor = MessageDescriptor {
            properties: edited.properties.clone(),
            ..descriptor
        };
        let mut message = Message {
            descriptor,
            header,
            body: edited.body.clone(),
        };
        if let Some(putter) = Putter::recorded(&moving.row.descriptor.properties) {
            putter.record_in(&mut message.descriptor.properties);
        }
        self.carry_arrival((moving.queue, &moving.row), &mut message.descriptor);
        if let Some(to) = self.topic_of_retry(moving, edited.to.as_ref(), plan)? {
            if edited.to.is_some() {
                self.record_chooser(&mut message.descriptor, plan);
            }
            let copies = self.address_retry(step, moving, (&to, message), order, plan)?;
            return Ok((name.to_string(), Replacement::Publication(copies)));
        }
        let Destination { queue, remote } = match edited.to {
            Some(_) => self.resolve_target(name, None, plan)?,
            None => self.resolve_origin(moving, (name, None), plan)?,
        };
        if queue.definition_type.is_temporary() && moving.entry.is_persistent() {
            self.check_demotion(&queue, &moving.row.descriptor)?;
        }
        if moving.entry.is_sent_persistent() {
            self.catalog
                .check_storable(message.stored_length() as u64)?;
        }
        message.descriptor.persistence = moving.entry.persistence_on(&queue);
        let mut target = queue.base.name.to_string();
        if let Some((queue, there)) = &remote {
            match edited.to {
                Some(_) => self.record_chooser(&mut message.descriptor, plan),
                None => moving.mark_return(&mut message.descriptor),
            }
            let names = (queue, Some(there));
            message = with_transmission_header(
                self.catalog,
                message.descriptor,
                &message.header,
                message.body,
                names,
                step,
            );
            target = format!("{queue}@{there}");
        }
        self.queues
            .check_room(&queue, message.data_length() as u64)?;
        let (queue, message) = (queue.base.id, Box::new(message));
        Ok((target, Replacement::Put(Report::To { queue, message })))
    }
}
