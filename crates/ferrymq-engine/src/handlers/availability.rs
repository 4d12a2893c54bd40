//! Makes a message available, in every component that tracks it.

use ferrymq_types::{ObjectId, Position, Sequence};

use super::handler;
use crate::api::Step;
use crate::queues::Available;

handler! {
    AvailabilityHandler, availability_handler! in availability;
    reads {}
    writes { bodies, queues, dead_letters }
}

impl AvailabilityHandler<'_> {
    /// Lets everybody see a message, as of a write set; who waits for it is served at the end of the step.
    pub(crate) fn show(&mut self, queue: ObjectId, sequence: Sequence, position: Position) {
        self.show_as(queue, sequence, position, true);
    }

    /// As [`AvailabilityHandler::show`], for what a channel gives back: that starts no channel by itself.
    pub(crate) fn show_again(&mut self, queue: ObjectId, sequence: Sequence, position: Position) {
        self.show_as(queue, sequence, position, false);
    }

    fn show_as(&mut self, queue: ObjectId, sequence: Sequence, position: Position, triggers: bool) {
        if let Some(available) = self.queues.show(queue, sequence, position, triggers) {
            self.shown(queue, sequence, available);
        }
    }

    /// Tells the other components that a message has become available.
    pub(crate) fn shown(&mut self, queue: ObjectId, sequence: Sequence, available: Available) {
        if available.was_uncommitted {
            self.bodies
                .committed(sequence, self.queues.backlog(queue, sequence));
        }
        self.dead_letters
            .became_available(queue, sequence, available);
        if !available.is_persistent {
            self.bodies.may_spill(sequence);
        }
    }

    /// Shows the messages that are due, a bounded number of them.
    pub(crate) fn redeliver(&mut self, step: &Step<'_>) {
        let due: Vec<(ObjectId, Sequence)> = self.queues.due_messages(step.now);
        for (queue, sequence) in due {
            self.end_delay(queue, sequence);
        }
    }

    /// Shows a delayed message. A scheduled one triggers as an arrival.
    pub(crate) fn end_delay(&mut self, queue: ObjectId, sequence: Sequence) {
        if let Some(available) = self.queues.end_delay(queue, sequence) {
            self.shown(queue, sequence, available);
        }
    }
}
