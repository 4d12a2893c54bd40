//! Puts the messages of the triggers that fire.

use std::sync::Arc;

use ferrymq_objects::LocalQueue;
use ferrymq_types::{DeadLetterHeader, Message, ObjectId, Persistence, ReasonCode, UnitOfWorkId};

use super::handler;
use crate::api::{Event, State, Step};
use crate::bodies::memory_bytes;
use crate::dead_letters::record_long_destination;
use crate::entry::new_entry;
use crate::handlers::messages::message_handler;
use crate::handlers::routing::routing_handler;
use crate::queues::{Cause, Fired};
use crate::transactions::PendingTrigger;

handler! {
    TriggerHandler, trigger_handler! in triggers;
    reads { catalog }
    writes { journal, bodies, queues, routes, transactions, jobs, dead_letters }
}

impl TriggerHandler<'_> {
    /// Fires the triggers of messages that came.
    pub(crate) fn fire_arrivals(&mut self, step: &mut Step<'_>) {
        for arrival in self.queues.take_arrivals() {
            // A unit of work of this step alone is over.
            let unit = arrival.unit.filter(|unit| self.transactions.is_open(*unit));
            self.trigger(step, arrival.queue, Cause::Arrival(arrival.before), unit);
        }
    }

    /// Fires the triggers that anything else made due: once for each queue.
    pub(crate) fn fire_checks(&mut self, step: &mut Step<'_>) {
        let mut fired = None;
        while let Some((queue, cause)) = self.queues.next_trigger_check() {
            if fired != Some(queue) && self.trigger(step, queue, cause, None) {
                fired = Some(queue);
            }
        }
    }

    /// Fires the trigger of a queue, if all conditions hold. Says whether it did.
    fn trigger(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        cause: Cause,
        unit: Option<UnitOfWorkId>,
    ) -> bool {
        let qmgr = Arc::clone(self.catalog.qmgr());
        let Some(fired) = self
            .queues
            .fire_trigger(self.journal, step, &qmgr, queue, cause)
        else {
            return false;
        };
        self.put_trigger_message(step, queue, fired, unit);
        true
    }

    /// Puts a trigger message on the initiation queue, else on the dead-letter queue; one that fits nowhere is reported.
    ///
    /// Source: IBM MQ, "Triggering and messages in units of work".
    fn put_trigger_message(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        fired: Fired<'_>,
        unit: Option<UnitOfWorkId>,
    ) {
        let Fired {
            initiation,
            mut message,
            if_backed_out,
            after,
        } = fired;
        message.descriptor.message_id = self.journal.next_message_id(self.catalog);
        let mut target = initiation.base.id;
        if let Err(reason) = self.check_trigger_room(initiation, &message) {
            if reason == ReasonCode::Q_FULL {
                self.queues
                    .report_full(self.catalog, step, initiation.base.id);
            }
            let me = self.catalog.qmgr().attributes.name.clone();
            message.header = DeadLetterHeader::wrap(
                &mut message.descriptor,
                &message.header,
                reason,
                initiation.base.name.as_str(),
                me.as_str(),
                me.as_str(),
                step.now,
            );
            let name = initiation.base.name.as_str();
            record_long_destination(self.catalog, &mut message.descriptor, &message.header, name);
            let dead_letters =
                routing_handler!(self).address_dead_letter(step, ObjectId::ZERO, message);
            if let Some(q) = self.queues.get(queue) {
                let event = Event::TriggerNotDelivered {
                    queue: q.name().clone(),
                    initiation_queue: initiation.base.name.clone(),
                    reason,
                    dead_lettered: dead_letters.is_ok(),
                };
                step.report(after, event);
            }
            match dead_letters {
                Ok((queue, dead)) => {
                    target = queue.base.id;
                    message = dead;
                }
                Err(_) => return,
            }
        }
        let arrivals = self.queues.arrival_count();
        match unit {
            Some(unit) => {
                let sequence = self.journal.next_sequence();
                let mut entry = new_entry(&message, sequence, State::Uncommitted);
                entry.position = after;
                let bytes = memory_bytes(&message);
                message_handler!(self).insert(target, sequence, entry, Some(Arc::new(message)));
                let pending = PendingTrigger {
                    source: queue,
                    queue: target,
                    sequence,
                    if_backed_out,
                };
                self.transactions.add_trigger(unit, pending, bytes);
            }
            None => {
                message_handler!(self).put_made(step, target, message, after);
            }
        }
        // It triggers nothing itself: two initiation queues that name each other would never end.
        self.queues.discard_arrivals_after(arrivals);
    }

    fn check_trigger_room(&self, queue: &LocalQueue, message: &Message) -> Result<(), ReasonCode> {
        self.queues
            .check_room(queue, message.data_length() as u64)?;
        self.bodies
            .check_memory(Persistence::NonPersistent, memory_bytes(message))
    }
}
