//! Messages that wait for a channel in trouble and are bound to no queue manager: they go where somebody takes them.

use std::iter::successors;

use ferrymq_types::{ChannelName, ObjectId, Sequence};

use super::MoveHandler;
use crate::api::{ChannelHealth, MatchIds, State, Step};
use crate::entry::{Entry, Key};
use crate::handlers::relocation::{Plan, Reroute, relocation_handler};
use crate::limits::SELECTION_ROWS_MAX;
use crate::queues::{Leaving, Wanted, is_full};
use crate::redistribution::transit::may_be_moving;
use crate::requests::{FetchedFor, RowsFor};
use crate::routes::{NOT_FIXED, Pass};
use crate::work::BTreeSet;

impl MoveHandler<'_> {
    /// A channel is in another condition.
    pub(crate) fn channel_changed(
        &mut self,
        step: &mut Step<'_>,
        channel: ChannelName,
        health: ChannelHealth,
    ) {
        if self.routes.set_health(channel, health) {
            self.reroute_all(step);
        }
    }

    /// Looks at everything anew that waits for a channel in trouble, or for one that is gone.
    pub(crate) fn reroute_all(&mut self, step: &mut Step<'_>) {
        let clusters = self.catalog.qmgr().clusters.clone();
        let waiting = |channel: &ChannelName| self.routes.health(channel) != ChannelHealth::Ready;
        let troubled = clusters.senders.values().filter(|c| waiting(&c.base.name));
        let mut queues: Vec<ObjectId> = troubled
            .filter_map(|c| self.catalog.local(&c.transmission_queue).ok())
            .collect();
        queues.extend(self.catalog.queues_without_channel());
        (self.routes).start_reroutes(&queues, self.journal.last_sequence());
        self.reroute(step);
    }

    /// Looks at the next messages, a bounded number in a step. It stops at one that must be read first, so that none overtakes it.
    pub(crate) fn reroute(&mut self, step: &mut Step<'_>) {
        let due = self.routes.next_reroute(step.now);
        let Some(queue) = due.filter(|_| !self.requests.is_reading_to_reroute()) else {
            return;
        };
        let mut pass = self.routes.take_reroute(queue);
        if !pass.begin(|target| self.has_room(target)) {
            return self.routes.end_reroute(queue, pass, step.now);
        }
        // A queue without a channel may also hold publications for a deleted queue manager.
        let has_channel = !self.catalog.queues_without_channel().contains(&queue);
        let wanted = Wanted::new(MatchIds {
            correlation_id: has_channel.then_some(NOT_FIXED),
            ..MatchIds::default()
        });
        let mut plan = Plan::default();
        let mut is_over = false;
        for _ in 0..SELECTION_ROWS_MAX {
            let Some((key, entry)) = self.next_waiting(queue, &wanted, pass.after()) else {
                is_over = true;
                break;
            };
            let place = (queue, key.sequence);
            match self.reroute_one(step, place, &entry, &mut pass, &mut plan) {
                Reroute::Done => {
                    pass.advance(key, entry.length);
                    continue;
                }
                Reroute::NeedsRow => self.read_page(step, queue, &wanted, &mut pass),
                Reroute::NeedsBody => {
                    self.queues.hide(queue, key.sequence, State::Fetching);
                    let why = FetchedFor::Leaving(Leaving::Rerouted);
                    self.requests.fetch_for(step, why, queue, key.sequence);
                    self.queues.read_ahead(self.bodies, step, queue, key);
                    pass.advance(key, entry.length);
                }
                Reroute::NeedsPlan => {}
            }
            break;
        }
        self.carry_out(step, plan);
        if is_over {
            self.routes.end_reroute(queue, pass, step.now);
        } else {
            self.routes.schedule_reroute(queue, pass);
        }
    }

    fn reroute_one(
        &mut self,
        step: &mut Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        entry: &Entry,
        pass: &mut Pass,
        plan: &mut Plan,
    ) -> Reroute {
        if may_be_moving(entry) {
            return Reroute::Done;
        }
        match self.bodies.row_at_hand(sequence, entry, pass.row(sequence)) {
            Some(row) => {
                relocation_handler!(self).plan_reroute(step, (queue, sequence), &row, pass, plan)
            }
            None if entry.is_persistent() && !pass.has_asked_for(sequence) => Reroute::NeedsRow,
            None => Reroute::NeedsBody,
        }
    }

    fn has_room(&self, queue: ObjectId) -> bool {
        let definition = self.queues.definition(queue);
        definition.is_none_or(|it| !self.queues.check_room(it, 0).is_err_and(is_full))
    }

    fn next_waiting(
        &self,
        queue: ObjectId,
        wanted: &Wanted,
        after: Option<Key>,
    ) -> Option<(Key, Entry)> {
        let q = self.queues.get(queue)?;
        let key = q.find(wanted, after, &BTreeSet::new())?;
        Some((key, q.available(key)?))
    }

    /// Reads the rows of the next page.
    fn read_page(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        wanted: &Wanted,
        pass: &mut Pass,
    ) {
        let next = |after| self.next_waiting(queue, wanted, after);
        let page = successors(next(pass.after()), |(key, _)| next(Some(*key)));
        let unread = (page.take(SELECTION_ROWS_MAX)).filter(|(key, entry)| {
            entry.is_persistent() && self.bodies.get(key.sequence).is_none()
        });
        let mut sequences = Vec::from_iter(unread.map(|(key, _)| key.sequence));
        sequences.sort_unstable();
        pass.expect_rows(&sequences);
        (self.requests).read_rows(step, RowsFor::Reroute(queue), queue, sequences);
    }
}
