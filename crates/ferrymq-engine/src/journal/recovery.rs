//! Restores the position, the counters and the outcomes.

use ferrymq_types::{BodyId, Epoch, Position, Sequence};

use super::Journal;
use crate::limits::Limits;

impl Journal {
    pub(crate) fn resume(&mut self, epoch: Epoch, position: Position) {
        self.epoch = epoch;
        self.position = position;
    }

    pub(crate) fn message_ids_from(&mut self, first: u64) {
        self.counters.message_id = first.wrapping_sub(self.epoch.get() << 40);
    }

    pub(crate) fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    /// Keeps a stored sequence number from being used again.
    pub(crate) fn number_used(&mut self, number: u64) {
        let counters = &mut self.counters;
        counters.sequence = counters.sequence.max(number);
    }

    pub(crate) fn recover_counters(&mut self, sequence: Sequence, body: BodyId) {
        self.number_used(sequence.get().max(body.get()));
        let counters = &mut self.counters;
        let reserved = sequence.get().min(body.get());
        counters.reserved_sequence = counters.reserved_sequence.max(reserved);
    }
}
