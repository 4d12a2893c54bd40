//! Numbers about the queues, for status displays and alerts.

use ferrymq_deadletter::Sample;
use ferrymq_objects::Usage;
use ferrymq_types::{ReasonCode, Timestamp};

use super::queue::QueueState;
use crate::api::QueueStatistics;
use crate::catalog::Catalog;

impl QueueState {
    pub(crate) fn sample(&self) -> Sample {
        let dead = self.dead.as_ref();
        Sample {
            dead: dead.map_or(0, |dead| dead.len() as u64),
            unattended: dead.map_or(0, |dead| dead.unattended() as u64),
            held: self.needs_held_alert().into(),
            faulted: self.is_faulted(),
            came: self.deaths.came,
            left: self.deaths.left,
            urgent: self.deaths.urgent,
            loops: self.deaths.loops,
            refusals: self.deaths.refusals,
            lapsing: false,
            unordered: self.unordered_reported && self.keys.is_none(),
        }
    }

    pub(crate) const fn non_persistent_depth(&self) -> u64 {
        self.space.non_persistent
    }

    /// Records whether the copy of a message for `STREAMQ` was refused, and why. A required one is not lost, because its put fails.
    pub(crate) const fn note_copy(
        &mut self,
        loss: Option<(Timestamp, ReasonCode)>,
        is_required: bool,
    ) {
        let lost = &mut self.lost_copies;
        lost.count = lost
            .count
            .saturating_add((loss.is_some() && !is_required) as u64);
        lost.last = loss;
    }

    /// `putters` is the number of units of work with puts on the queue.
    pub(crate) fn statistics(
        &self,
        catalog: &Catalog,
        putters: u32,
        lacks_space: bool,
    ) -> QueueStatistics {
        let channel = u32::from(self.sender.is_some());
        let waiting = u32::try_from(self.waiters.len()).unwrap_or(u32::MAX);
        QueueStatistics {
            usage: self
                .definition
                .as_ref()
                .map_or(Usage::Normal, |d| catalog.qmgr().usage_of(d)),
            max_depth: self.definition.as_ref().map_or(0, |d| d.max_depth),
            depth: self.depth(),
            bytes: self.space.bytes,
            quotas: self.space.quotas.to_vec(),
            uncommitted: self.uncommitted,
            input_handles: self.inputs().max(waiting).saturating_add(channel),
            output_handles: putters.saturating_add(self.outputs()),
            oldest: self.oldest(),
            last_get: self.gets.last,
            last_put: self.puts.last,
            gets: self.gets.messages,
            puts: self.puts.messages,
            delayed: self.delayed(),
            held: self.held_back(),
            dead: self.dead.as_ref().map_or(0, |dead| dead.len() as u64),
            unattended: self
                .dead
                .as_ref()
                .map_or(0, |dead| dead.unattended() as u64),
            died: self.deaths.came,
            revived: self.deaths.left,
            oldest_death: self.dead.as_ref().and_then(|dead| dead.oldest()),
            loops: self.deaths.loops,
            refusals: self.deaths.refusals,
            faulted: self.is_faulted(),
            lacks_space,
            lost_copies: self.lost_copies,
            trigger_used: self
                .definition
                .as_ref()
                .is_some_and(|d| d.trigger && self.trigger_is_used(d)),
        }
    }
}
