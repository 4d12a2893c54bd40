//! Moves messages to the members of a uniform cluster that have consumers for them.
//!
//! A move is one write set here, from the queue to the transmission queue of the member, and then a batch of its cluster
//! channel. A group leaves in one write set.

mod arrival;
mod merge;
mod selection;
mod sharing;

use std::sync::Arc;

use ferrymq_selector::QueuedFields;
use ferrymq_types::{
    Message, MessageRow, ObjectId, Placement, Sequence, Timestamp, TransmissionHeader,
};

use super::handler;
use crate::api::{ConsumerFilter, State, Step};
use crate::entry::{Entry, Key, row_of};
use crate::handlers::moves::move_handler;
use crate::handlers::relocation::{Plan, Precedence, relocation_handler};
use crate::limits::MOVE_SCANS_PER_STEP;
use crate::redistribution::{Choice, Scan, Target, View, Wish, transit};

handler! {
    RedistributeHandler, redistribute_handler! in redistribute;
    reads { channels }
    writes {
        catalog, journal, bodies, queues, routes, connections, transactions, topics, jobs, dead_letters, events, requests, redistribution
    }
}

/// Bytes of a transmission header with its extension for groups and the queue's full name, rounded up.
const HEADER_BYTES: u64 = TransmissionHeader::LENGTH as u64 + 416;

/// Messages that move together or not at all: a single one, or a group.
type Parcel = [(Key, Entry)];

/// The moves of one scan in one step.
#[derive(Debug)]
struct Round {
    queue: ObjectId,
    scan: Scan,
    plan: Plan,
    /// Recalled messages that are not due yet.
    delays: Vec<(ObjectId, Sequence, Timestamp)>,
}

impl Round {
    fn new(queue: ObjectId, scan: Scan) -> Self {
        Self {
            queue,
            scan,
            plan: Plan::default(),
            delays: Vec::new(),
        }
    }
}

/// What the consumers see of a parcel; `None` if it is bound to this member.
fn wish_of<'a>(parcel: &Parcel, rows: &'a [MessageRow], now: Timestamp) -> Option<Wish<'a>> {
    let ((_, entry), first) = (parcel.first()?, rows.first()?);
    // A dead letter is for whoever reads its new queue.
    let has = |placement| {
        rows.iter()
            .any(|r| r.descriptor.placement() == placement && !transit::is_dead(&r.descriptor))
    };
    (!has(Placement::Bound)).then(|| Wish {
        message: QueuedFields::new(&first.descriptor, &first.header, entry.backout_count, now),
        length: parcel.iter().map(|(_, e)| e.length).max().unwrap_or(0),
        is_addressed: has(Placement::Addressed),
        is_delayed: entry.state == State::Delayed,
    })
}

impl RedistributeHandler<'_> {
    /// Does a bounded amount of the work that is due. Returns the transmission queues whose channels may send again.
    pub(crate) fn redistribute(&mut self, step: &mut Step<'_>) -> Vec<ObjectId> {
        let mut released = Vec::new();
        if self.redistribution.is_review_due(step.now) {
            let view = View {
                catalog: self.catalog,
                queues: self.queues,
                routes: self.routes,
                connections: self.connections,
                requests: self.requests,
                transactions: self.transactions,
                newest: Sequence::new(self.journal.last_sequence()),
                now: step.now,
            };
            self.redistribution.review(view, step);
            for id in self.redistribution.take_released_gets() {
                self.requests.end_wait(id, step.now);
            }
        }
        if self.redistribution.is_comparison_due(step.now) {
            self.redistribution
                .follow_offers(self.catalog, self.queues, step.now);
        }
        for _ in 0..MOVE_SCANS_PER_STEP {
            let Some((queue, scan)) = self.redistribution.next_scan() else {
                break;
            };
            // When the queue manager stops its consumers leave, but they will be back.
            if (self.catalog.is_quiescing() && !scan.holds_channel())
                || self.queues.get(queue).is_none()
            {
                continue;
            }
            let mut round = Round::new(queue, scan);
            if round.scan.is_merge() {
                self.merge(step, &mut round);
            } else {
                self.scan(step, &mut round, None);
            }
            if round.scan.holds_channel() && round.scan.is_done() {
                released.push(queue);
                self.redistribution.review_soon(step.now);
            }
            self.redistribution
                .put_scan_back(queue, round.scan, step.now);
            move_handler!(self).carry_out(step, round.plan);
            for (queue, sequence, due) in round.delays {
                self.queues.delay(queue, sequence, due);
            }
        }
        self.share_backlog(step);
        released
    }

    /// With `idle`, it looks only for the messages of the idle consumers that have this filter.
    fn scan(&mut self, step: &mut Step<'_>, round: &mut Round, idle: Option<&ConsumerFilter>) {
        let mut judged: usize = 0;
        let page = self
            .queues
            .get(round.queue)
            .map_or(0, |q| self.redistribution.scan_page(q));
        while judged < page && round.scan.is_ready() {
            let Some(queue) = self.queues.get(round.queue) else {
                return;
            };
            if queue.is_faulted() {
                return round.scan.pause();
            }
            let Some(found) = round.scan.next(queue) else {
                return;
            };
            let parcel = self.parcel(round, found, step.now).unwrap_or_default();
            judged = judged.saturating_add(parcel.len().max(1));
            if !parcel.is_empty() && self.has_rows(step, round, &parcel) {
                if round.scan.is_recall() {
                    self.recall(step, round, &parcel);
                } else if idle.is_some() {
                    self.share(step, round, &parcel, idle);
                } else {
                    self.offer(step, round, &parcel);
                }
            }
            // Otherwise it waits for the store or for a member, and judges the same message again.
            if round.scan.is_ready() {
                round.scan.advance(found);
                parcel.iter().for_each(|(key, _)| round.scan.unmark(*key));
            }
        }
    }

    /// The rows of a parcel; `None` if one is damaged.
    fn rows(&self, scan: &Scan, parcel: &Parcel) -> Option<Vec<MessageRow>> {
        let row = |(key, entry): &(Key, Entry)| match self.bodies.get(key.sequence) {
            Some(message) => Some(row_of(message, entry.body)),
            None => scan.row(key.sequence)?.cloned(),
        };
        parcel.iter().map(row).collect()
    }

    /// Moves a parcel if another member has a stronger claim on it. Of a group, the first message that any consumer wants decides.
    fn offer(&mut self, step: &mut Step<'_>, round: &mut Round, parcel: &Parcel) {
        let Some(rows) = self.rows(&round.scan, parcel) else {
            return;
        };
        let (Some(queue), Some(mut wish)) = (
            self.queues.get(round.queue),
            wish_of(parcel, &rows, step.now),
        ) else {
            return;
        };
        let mut later = parcel.iter().zip(&rows).skip(1);
        let drains = self.redistribution.drains(round.queue);
        let choice = loop {
            let here = self.redistribution.claim_here(round.queue, &wish, drains);
            if here.is_some() {
                round.scan.note_kept();
            }
            // A consumer may still claim a later message of the group.
            let must_leave = here.is_none() && later.len() == 0 && drains;
            let choice =
                self.redistribution
                    .choose(self.queues, queue.name(), &wish, here, must_leave);
            let is_unwanted = here.is_none() && matches!(choice, Choice::Stay);
            let Some(((_, entry), row)) = later.next().filter(|_| is_unwanted) else {
                break choice;
            };
            wish.message =
                QueuedFields::new(&row.descriptor, &row.header, entry.backout_count, step.now);
        };
        match choice {
            Choice::Stay => {}
            Choice::Wait => round.scan.pause(),
            Choice::Move(_) if round.scan.turns_back_at(&wish.message) => {}
            Choice::Move(target) => self.send(step, round, parcel, rows, &target),
        }
    }

    fn send(
        &mut self,
        step: &mut Step<'_>,
        round: &mut Round,
        parcel: &Parcel,
        mut rows: Vec<MessageRow>,
        target: &Target,
    ) {
        if self.redistribution.is_paused(round.queue) {
            return round.scan.pause();
        }
        let mut keys = parcel.iter().map(|(key, _)| key);
        if !keys.all(|key| {
            self.redistribution
                .may_leave(round.queue, key.sequence, target, step.now)
        }) {
            return;
        }
        let way = self.queues.get(target.transmission_queue);
        let way = way.and_then(|way| way.definition()).cloned();
        let (Some(way), Some(queue)) = (way, self.queues.get(round.queue)) else {
            return;
        };
        let name = queue.name().clone();
        for ((key, entry), row) in parcel.iter().zip(&mut rows) {
            let length = u64::from(entry.length).saturating_add(HEADER_BYTES);
            transit::pack(&mut row.descriptor, (queue, key.sequence), entry);
            if self.queues.check_room(&way, length).is_err() {
                return;
            }
        }
        if !self.has_bodies(step, round, parcel) {
            return;
        }
        if let Some(member) = parcel.first().and_then(|(_, entry)| entry.group) {
            self.redistribution
                .note_group_departure(round.queue, member);
        }
        let plan = &mut round.plan;
        // Send a group in sequence, at one priority. If its first message arrived late, the receiver would treat the group as partly read.
        let priority = rows.iter().map(|row| row.descriptor.priority).max();
        let way = (&way, Precedence::Priority(priority.unwrap_or_default()));
        let mut ordered = Vec::from_iter(parcel.iter().zip(&rows));
        ordered.sort_by_key(|(_, row)| row.descriptor.message_sequence_number);
        for ((key, _), row) in ordered {
            let (from, to) = ((round.queue, key.sequence), (&name, &target.queue_manager));
            relocation_handler!(self).plan_departure(step, from, row, way, to, plan);
            self.redistribution
                .note_departure(round.queue, key.sequence);
            if let Some(queue) = self.queues.get(round.queue) {
                let moved = Some(Sequence::new(self.journal.last_sequence()));
                self.redistribution
                    .note_sent(queue, target, moved, step.now);
            }
        }
    }

    /// Takes a parcel back from the transmission queue of a member that cannot be reached.
    fn recall(&mut self, step: &mut Step<'_>, round: &mut Round, parcel: &Parcel) {
        let is_moving = |row: &MessageRow| row.descriptor.placement() == Placement::Moving;
        let rows = self.rows(&round.scan, parcel);
        let Some(rows) = rows.filter(|rows| rows.iter().all(is_moving)) else {
            return;
        };
        if !self.has_bodies(step, round, parcel) {
            return;
        }
        for ((key, _), row) in parcel.iter().zip(&rows) {
            let from = (round.queue, key.sequence);
            let back = relocation_handler!(self).plan_recall(step, from, row, &mut round.plan);
            if let Some((queue, sequence, due)) = back {
                round.scan.hold_channel();
                let newest = Sequence::new(self.journal.last_sequence());
                self.redistribution.note_recalled(queue, newest);
                round.delays.extend(due.map(|due| (queue, sequence, due)));
            }
        }
    }

    /// A spilled message was read for a scan; `None` if it is damaged.
    pub(crate) fn body_read(
        &mut self,
        (queue, sequence): (ObjectId, Sequence),
        message: Option<Arc<Message>>,
    ) {
        if let Some(message) = message.filter(|_| self.queues.entry(queue, sequence).is_some()) {
            self.bodies.recall(sequence, &message);
        }
        self.redistribution
            .update_scan(queue, |scan| scan.body_read(sequence));
    }
}
