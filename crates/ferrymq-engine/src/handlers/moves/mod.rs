//! Carries out plans, reads the messages that must leave their queue, and retries held ones.

mod expiry;
mod reroute;

use std::sync::Arc;

use ferrymq_types::{
    AccountReason, DeliveryCount, Message, MessageRow, ObjectId, Position, QueueName, ReasonCode,
    Sequence,
};

use super::handler;
use crate::api::{Failure, Got, RequestId, State, Step};
use crate::entry::{Entry, new_entry};
use crate::handlers::availability::availability_handler;
use crate::handlers::events::event_handler;
use crate::handlers::messages::message_handler;
use crate::handlers::readers::reader_handler;
use crate::handlers::relocation::{Apart, Plan, relocation_handler};
use crate::handlers::traffic::traffic_handler;
use crate::journal::{Detail, Note};
use crate::limits::{BACKOUT_THRESHOLD_REACHED, SELECTION_ROWS_MAX};
use crate::queues::{Failed, Leaving};
use crate::requests::{FetchedFor, LeavingRead, Reader, RowsFor};
use crate::work::BTreeMap;

handler! {
    MoveHandler, move_handler! in moves;
    reads {}
    writes { catalog, journal, bodies, queues, routes, connections, topics, jobs, dead_letters, events, requests }
}

impl MoveHandler<'_> {
    /// Lets messages go that a write set before could not take along. What is not at hand is read first, and
    /// nobody gets it meanwhile.
    pub(crate) fn leave_apart(&mut self, step: &mut Step<'_>, apart: Vec<Apart>) -> Position {
        let mut last = Position::ZERO;
        let mut unread: BTreeMap<ObjectId, Vec<(Sequence, Leaving)>> = BTreeMap::new();
        for message in apart {
            let Apart {
                queue,
                sequence,
                row,
                why,
            } = message;
            let Some(entry) = self.queues.entry(queue, sequence) else {
                continue;
            };
            match self.bodies.row_at_hand(sequence, &entry, row) {
                Some(row) if self.bodies.lacks_body(sequence, &entry, &row) => {
                    self.queues.hide(queue, sequence, State::Fetching);
                    self.requests
                        .fetch_for(step, FetchedFor::Leaving(why), queue, sequence);
                }
                Some(row) => {
                    let mut plan = Plan::alone(None);
                    let place = (queue, sequence);
                    relocation_handler!(self).plan_leaving(step, place, row, why, &mut plan);
                    last = last.max(self.carry_out(step, plan));
                }
                None => unread.entry(queue).or_default().push((sequence, why)),
            }
        }
        for (queue, messages) in unread {
            self.read_leaving(step, queue, messages);
        }
        last
    }

    /// Reads the rows of messages that are to leave, and keeps everybody else away from them meanwhile.
    fn read_leaving(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        mut messages: Vec<(Sequence, Leaving)>,
    ) {
        while !messages.is_empty() {
            let rest = messages.split_off(messages.len().min(SELECTION_ROWS_MAX));
            let some: BTreeMap<Sequence, Leaving> =
                std::mem::replace(&mut messages, rest).into_iter().collect();
            let sequences: Vec<Sequence> = some.keys().copied().collect();
            for sequence in &sequences {
                self.queues.hide(queue, *sequence, State::Fetching);
            }
            let read = LeavingRead {
                queue,
                messages: some,
            };
            self.requests
                .read_rows(step, RowsFor::Leaving(read), queue, sequences);
        }
    }

    /// Rows of messages that are to leave were read. What is missing is read by itself, where damage is found.
    pub(crate) fn leaving_rows_read(
        &mut self,
        step: &mut Step<'_>,
        read: LeavingRead,
        rows: Vec<(Sequence, Box<MessageRow>)>,
    ) {
        let LeavingRead {
            queue,
            messages: mut missing,
        } = read;
        let mut plan = Plan::default();
        for (sequence, row) in rows {
            let Some(entry) = self.waiting_to_leave(queue, sequence) else {
                continue;
            };
            if !self.bodies.lacks_body(sequence, &entry, &row)
                && let Some(why) = missing.remove(&sequence)
            {
                let place = (queue, sequence);
                relocation_handler!(self).plan_leaving(step, place, row, why, &mut plan);
            }
        }
        self.carry_out(step, plan);
        for (sequence, why) in missing {
            if self.waiting_to_leave(queue, sequence).is_some() {
                self.requests
                    .fetch_for(step, FetchedFor::Leaving(why), queue, sequence);
            }
        }
    }

    /// A message that is to leave was read by itself; one that could not be read stays and was reported as damaged.
    pub(crate) fn leaving_fetched(
        &mut self,
        step: &mut Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        why: Leaving,
        read: Option<(Box<MessageRow>, Arc<Message>)>,
    ) {
        let (Some((row, message)), Some(entry)) = (read, self.waiting_to_leave(queue, sequence))
        else {
            return;
        };
        self.bodies.recall(sequence, &message);
        if why == Leaving::Expired
            && entry.reports_expiry
            // The report was put before the hold.
            && !self.queues.is_held(queue, sequence)
            && !self.queues.expires_as_failed(self.catalog, queue, &entry)
        {
            return self.expire_with_report(step, queue, sequence, &message);
        }
        let mut plan = Plan::alone(Some(message));
        relocation_handler!(self).plan_leaving(step, (queue, sequence), row, why, &mut plan);
        self.carry_out(step, plan);
    }

    fn waiting_to_leave(&self, queue: ObjectId, sequence: Sequence) -> Option<Entry> {
        self.queues
            .entry(queue, sequence)
            .filter(|entry| entry.state == State::Fetching)
    }

    /// Tries again to move what no queue took, and frees what is poison no more: of each queue a page, and the next one at once if one
    /// of it left.
    pub(crate) fn retry_poison(&mut self, step: &mut Step<'_>) {
        if self.queues.is_retrying_held() {
            // Starting over could starve the last queues.
            return self.dead_letters.retry_poison_at(step.now);
        }
        self.dead_letters.cancel_poison_retry();
        self.queues.begin_retrying_held();
        self.retry_poison_page(step);
    }

    /// Continues [`Self::retry_poison`] with the next queues.
    pub(crate) fn retry_poison_page(&mut self, step: &mut Step<'_>) {
        let mut apart = Vec::new();
        for queue in self.queues.next_holding() {
            let is_served = self.queues.get(queue).is_some_and(|q| !q.has_ended());
            for (sequence, failed) in self.queues.next_held(queue) {
                let Some(entry) = self.queues.entry(queue, sequence) else {
                    continue;
                };
                let is_fault = is_served && failed.reason == ReasonCode::QUEUE_FAULTED;
                let is_purged = is_served && self.queues.is_purged(queue, sequence);
                if entry.state != State::Poison || is_fault || is_purged {
                    // It is being read, or could not be; or it waits for an operator.
                    continue;
                }
                let is_over = is_served
                    && failed.reason == BACKOUT_THRESHOLD_REACHED
                    && !self.queues.is_poisoned(self.catalog, queue, &entry);
                if is_over {
                    availability_handler!(self).show(queue, sequence, Position::ZERO);
                    self.dead_letters.retry_poison_at(step.now);
                    continue;
                }
                apart.push(Apart::unread(queue, sequence, failed.leaving()));
            }
        }
        self.leave_apart(step, apart);
    }

    pub(crate) fn restore(&mut self, step: &mut Step<'_>, name: QueueName, got: Got) -> Position {
        let mut sequence = self.journal.next_sequence();
        let mut entry = new_entry(&got.message, sequence, State::Available);
        let resolved = self.catalog.qmgr().resolve_for_input(&name);
        let queue = resolved.ok().map(|(local, _)| local.base.id);
        let Some(queue) = queue.filter(|id| self.queues.get(*id).is_some_and(|q| !q.is_closed()))
        else {
            let mut plan = Plan::default();
            plan.notes.push(Note {
                message_id: entry.message_id,
                from: name,
                to: None,
                reason: AccountReason::Discarded(ReasonCode::Q_DELETED),
                who: "a cancelled get".to_owned(),
                cause_hash: 0,
                durable: entry.is_persistent(),
                detail: Detail::default(),
            });
            return self.carry_out(step, plan);
        };
        let q = self
            .queues
            .get(queue)
            .filter(|q| q.has_key_for(&got.message.descriptor));
        if q.is_some_and(|q| q.entry(got.sequence).is_none()) {
            // It stays ahead of the later messages of its key.
            sequence = got.sequence;
            self.requests.repeat_fetches(queue, sequence);
        }
        entry.backout_count = got.backout_count;
        // The get did not keep the sender's persistence, so the safer one is assumed.
        let length = got.message.stored_length() as u64;
        entry.is_demoted = !entry.is_persistent()
            && self.catalog.is_temporary_queue(&name)
            && self.catalog.check_storable(length).is_ok();
        let mut changes = Vec::new();
        self.queues
            .store(queue, sequence, &entry, &got.message, &mut changes);
        if entry.is_persistent() && got.backout_count > 0 {
            entry.journaled_count = got.backout_count;
            changes.push(DeliveryCount::of(got.backout_count).change(queue, sequence));
        }
        let who = || self.catalog.myself();
        let mut note = traffic_handler!(self).put(queue, (&entry, Some(&got.message)), who);
        if let Some(note) = &mut note {
            "its get did not reach the application".clone_into(&mut note.detail.text);
        }
        let position = (self.journal).write_logged(step, changes, Vec::from_iter(note));
        self.queues.count_put(queue, step.now);
        message_handler!(self).insert_shown(queue, sequence, entry, got.message, position);
        position
    }

    /// Logs the dead letters whose puts were committed in this step.
    pub(crate) fn log_dead_arrivals(&mut self, step: &mut Step<'_>) {
        let notes = self.dead_letters.take_arrivals();
        if notes.is_empty() {
            return;
        }
        let mut plan = Plan {
            notes,
            ..Plan::default()
        };
        for note in &mut plan.notes {
            // Non-persistent puts must not use up the reserve of a full journal.
            note.durable = self.catalog.puts_allowed();
        }
        self.carry_out(step, plan);
    }

    /// Ends the gets and browses of a queue that may no longer be read: with 2016 after `GET(DISABLED)`.
    pub(crate) fn end_inhibited_reads_of(&mut self, step: &mut Step<'_>, queue: ObjectId) {
        let reads = self.requests.of_queue(queue);
        let over: Vec<(RequestId, Failure)> = reads
            .into_iter()
            .filter_map(|id| Some((id, self.inhibited(&self.requests.get(id)?.reader()?)?)))
            .collect();
        for (id, failure) in &over {
            if let Some(reader) = self.requests.get(*id).and_then(|pending| pending.reader()) {
                let (connection, name) = (reader.connection, reader.name.clone());
                event_handler!(self).report_failed_wait(
                    self.connections,
                    step,
                    connection,
                    name,
                    failure.reason,
                );
            }
        }
        reader_handler!(self).fail_reads(step, over);
    }

    /// Why a get or a browse may not go on, if it may not.
    fn inhibited(&self, reader: &Reader<'_>) -> Option<Failure> {
        match self.queues.input_queue(self.catalog, reader.name) {
            Ok(id) if id == reader.queue => None,
            Ok(_) => Some(Failure::of(ReasonCode::Q_DELETED, reader.name)),
            Err(failure) if failure.reason == ReasonCode::UNKNOWN_OBJECT_NAME => {
                Some(Failure::of(ReasonCode::Q_DELETED, reader.name))
            }
            Err(failure) => Some(failure),
        }
    }

    /// Moves a poison message that a get came upon.
    pub(crate) fn move_poison(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        sequence: Sequence,
        row: Box<MessageRow>,
    ) {
        let cause = "delivered too often without a commit";
        let failed = Failed::new(BACKOUT_THRESHOLD_REACHED, cause, "");
        let mut plan = Plan::default();
        relocation_handler!(self).plan_failed(step, queue, sequence, row, failed, &mut plan);
        self.carry_out(step, plan);
    }

    /// Writes a plan, then shows what it moved. The position is that of the last write set that it took.
    pub(crate) fn carry_out(&mut self, step: &mut Step<'_>, mut plan: Plan) -> Position {
        let (traffic, who) = (traffic_handler!(self), || self.catalog.myself());
        for (queue, _, entry, message) in &plan.reports {
            plan.notes
                .extend(traffic.put(*queue, (entry, Some(message)), who));
        }
        for &(queue, sequence) in &plan.copies {
            let message = self.bodies.get(sequence).map(|it| &**it);
            let entry = self.queues.entry(queue, sequence);
            plan.notes
                .extend(entry.and_then(|entry| traffic.put(queue, (&entry, message), who)));
        }
        self.queues.label_notes(self.catalog, &mut plan.notes);
        let entries = self
            .journal
            .account_entries(step.now, plan.notes, &mut plan.changes);
        let position = self.journal.write_any(step, plan.changes);
        for queue in plan.touched {
            self.queues.changed(queue, position);
        }
        for (queue, sequence) in plan.arrived {
            self.queues.count_put(queue, step.now);
            if let Some(failed) = plan.held.remove(&sequence) {
                self.queues.written(queue, sequence, position);
                self.dead_letters
                    .hold_recovered(self.queues, queue, sequence, failed, true);
            } else if let Some(due) = plan.due.remove(&sequence) {
                self.queues.delay_arrival(queue, sequence, due, position);
            } else {
                availability_handler!(self).show(queue, sequence, position);
            }
        }
        for (queue, sequence) in plan.copies {
            self.queues.count_committed_put(queue, step.now);
            availability_handler!(self).show(queue, sequence, position);
            if let Some(due) = plan.due.remove(&sequence) {
                self.queues.delay(queue, sequence, due);
            }
        }
        for (queue, sequence) in plan.shown {
            match plan.due.remove(&sequence) {
                Some(due) => self.queues.delay(queue, sequence, due),
                None => availability_handler!(self).show(queue, sequence, Position::ZERO),
            }
        }
        for (queue, sequence) in plan.made_due {
            availability_handler!(self).end_delay(queue, sequence);
        }
        for (queue, sequence) in plan.faulted {
            self.dead_letters.hold_faulted(self.queues, queue, sequence);
            self.end_inhibited_reads_of(step, queue);
        }
        for (queue, sequence, mut entry, message) in plan.reports {
            if let Some(due) = plan.due.remove(&sequence) {
                entry.state = State::Fetching;
                message_handler!(self).insert(queue, sequence, entry, Some(message));
                self.queues.delay_arrival(queue, sequence, due, position);
            } else {
                message_handler!(self).insert_shown(queue, sequence, entry, message, position);
            }
        }
        self.journal.account_written(step, entries, position);
        self.queues.report_held(step, plan.stuck, position);
        position.max(self.leave_apart(step, plan.apart))
    }
}
