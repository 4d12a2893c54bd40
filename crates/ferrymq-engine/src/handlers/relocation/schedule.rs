//! The due time, backout count and hold of a message that a move, an import or an undo puts on a queue.

use ferrymq_types::{DeliveryCount, ObjectId, ReasonCode, Sequence, Timestamp, UndoState};

use super::redrive::Moving;
use super::{Plan, RelocationHandler};
use crate::api::state_before_removal;
use crate::queues::Failed;

impl Moving {
    /// The due time that the message takes along. A retry ends a redelivery delay, but not the delivery delay of the put.
    pub(super) fn schedule(&self, now: Timestamp, is_retry: bool) -> Option<Timestamp> {
        let own = (self.entry.due, self.entry.backout_count);
        let (due, failures) = state_before_removal(&self.row.descriptor)
            .map_or(own, |state| (state.due, state.backout_count));
        due.filter(|due| *due > now && !(is_retry && failures > 0))
    }
}

impl Plan {
    /// Delays the message that was moved last.
    pub(super) fn schedule_last_arrival(&mut self, due: Option<Timestamp>, is_persistent: bool) {
        if let (Some(due), Some(&place)) = (due, self.arrived.last()) {
            self.schedule(place, due, is_persistent);
        }
    }

    /// Delays the new message that was planned last.
    pub(crate) fn schedule_last_report(&mut self, due: Option<Timestamp>) {
        if let (Some(due), Some(&(queue, sequence, entry, _))) = (due, self.reports.last()) {
            self.schedule((queue, sequence), due, entry.is_persistent());
        }
    }

    pub(super) fn schedule(
        &mut self,
        (queue, sequence): (ObjectId, Sequence),
        due: Timestamp,
        is_persistent: bool,
    ) {
        self.due.insert(sequence, due);
        if is_persistent {
            let delivery = DeliveryCount {
                due: Some(due),
                ..DeliveryCount::of(0)
            };
            self.changes.push(delivery.change(queue, sequence));
        }
    }
}

impl RelocationHandler<'_> {
    /// Gives a message that an undo has just returned its former backout count, cause, due time and hold.
    pub(super) fn plan_former_delivery(
        &mut self,
        now: Timestamp,
        (queue, sequence): (ObjectId, Sequence),
        state: UndoState,
        plan: &mut Plan,
    ) {
        let (count, due) = (state.backout_count, state.due.filter(|due| *due > now));
        // The failure record holds a message that stopped its queue.
        let failure = state
            .failure
            .filter(|failure| failure.reason != ReasonCode::QUEUE_FAULTED);
        if count == 0 && due.is_none() && failure.is_none() {
            return;
        }
        let Some(entry) = self.queues.set_backouts(queue, sequence, count) else {
            return;
        };
        if let Some(failure) = &failure {
            let failed = Failed::from_stored(failure);
            if state.is_held {
                plan.held.insert(sequence, failed);
            } else {
                self.dead_letters.restore_cause(sequence, failed);
            }
        }
        if count > 0 && !state.is_held {
            self.queues.suspect(self.catalog, queue, sequence, count);
        }
        plan.due.extend(due.map(|due| (sequence, due)));
        if entry.is_persistent() {
            let delivery = DeliveryCount {
                count,
                // Recovery would start a new delay for a count without a due time.
                due: due.or((count > 0).then_some(Timestamp::ZERO)),
                rejection: failure,
            };
            plan.changes.push(delivery.change(queue, sequence));
        }
    }
}
