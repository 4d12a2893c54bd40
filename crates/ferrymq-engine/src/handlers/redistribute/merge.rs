//! Moves the messages of a permanent dynamic queue to the defined queue that has taken its name, and then deletes it.

use std::ops::Bound::Excluded;

use super::{RedistributeHandler, Round};
use crate::api::{State, Step};
use crate::handlers::relocation::relocation_handler;
use crate::limits::{MOVE_BYTES_MAX, SELECTION_ROWS_MAX};
use crate::redistribution::Scan;

impl RedistributeHandler<'_> {
    /// Moves the oldest messages that nobody has in hand.
    pub(super) fn merge(&mut self, step: &mut Step<'_>, round: &mut Round) {
        let heir = self
            .catalog
            .heir_of(round.queue)
            .and_then(|id| self.queues.get(id));
        let heir = heir.filter(|q| !q.is_closed() && self.catalog.puts_allowed());
        let is_ordered = heir.is_some_and(|q| q.is_strict() || q.is_keyed());
        let heir = heir.and_then(|q| q.definition()).cloned();
        let (Some(queue), Some(heir)) = (self.queues.get(round.queue), heir) else {
            return round.scan.pause();
        };
        if queue.depth() == 0 && !queue.is_held() {
            self.catalog.remove_dynamic(round.queue);
            self.queues.delete(self.journal, step, round.queue);
            self.redistribution.note_merged(heir.base.id);
            round.scan = Scan::default();
            return;
        }
        let (mut parcel, mut bytes) = (Vec::new(), 0_u64);
        for (sequence, entry) in queue.entries(Excluded(queue.purged_up_to())) {
            if parcel.len() >= SELECTION_ROWS_MAX
                || bytes >= MOVE_BYTES_MAX
                || (is_ordered && entry.state.is_held())
            {
                break;
            }
            if matches!(
                entry.state,
                State::Available | State::Delayed | State::Poison
            ) {
                bytes = bytes.saturating_add(entry.length.into());
                parcel.push((queue.key(sequence, entry.priority), entry));
            }
        }
        if !self.has_rows(step, round, &parcel) {
            return;
        }
        for one in parcel.chunks(1) {
            let rows = self.rows(&round.scan, one);
            let ([(key, entry)], Some([row])) = (one, rows.as_deref()) else {
                continue;
            };
            if !self.has_bodies(step, round, one) {
                return;
            }
            let from = (round.queue, key.sequence);
            let moved =
                relocation_handler!(self).plan_merge(from, (row, entry), &heir, &mut round.plan);
            if let (Some(sequence), Some(due)) = (moved, entry.due) {
                round.delays.push((heir.base.id, sequence, due));
            }
        }
        if round.plan.arrived.is_empty() {
            round.scan.pause();
        }
    }
}
