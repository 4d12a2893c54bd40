//! Getting: find, lock, read, verify, remove.

use std::sync::Arc;

use ferrymq_types::{
    Message, MessageDescriptor, MessageRow, ObjectId, Position, ReasonCode, RequestedReport,
    Sequence, Timestamp, UnitOfWorkId,
};

use super::handler;
use crate::api::{
    ConnectionId, Failure, Get, Got, Reply, RequestId, Source, State, Step, envelope_bytes,
};
use crate::connections::{QueueUse, Taker};
use crate::entry::{DELETE_BYTES, Entry, row_of};
use crate::handlers::availability::availability_handler;
use crate::handlers::commit::{CommitRecord, commit_handler};
use crate::handlers::messages::message_handler;
use crate::handlers::readers::reader_handler;
use crate::handlers::routing::{Report, report_bytes_max, routing_handler};
use crate::handlers::traffic::traffic_handler;
use crate::queues::{Cause, Reach, Watched};
use crate::requests::{Pending, PendingGet, Walk, Walked, report_walk};
use crate::work::BTreeSet;

handler! {
    GetHandler, get_handler! in get;
    reads { catalog, events }
    writes { journal, bodies, queues, routes, connections, transactions, jobs, dead_letters, requests, redistribution }
}

/// A message in hand: what was found, not yet taken.
struct Found {
    sequence: Sequence,
    message: Arc<Message>,
    row: Option<Box<MessageRow>>,
}

/// A get that must look again.
pub(crate) enum Unfinished {
    /// It wants another message.
    Again(Box<PendingGet>),
    /// It met an expired message, which must be removed first.
    Expired(Box<PendingGet>, Sequence),
    /// It met a message at its backout threshold, which must be moved first.
    Poison(Box<PendingGet>, Sequence, Box<MessageRow>),
}

impl GetHandler<'_> {
    /// Checks a get and resolves what it reads.
    pub(crate) fn start_get(
        &mut self,
        id: RequestId,
        connection: ConnectionId,
        get: Get,
    ) -> Result<PendingGet, Failure> {
        self.catalog.check_quiescing(get.fail_if_quiescing)?;
        if get.syncpoint_if_persistent && get.syncpoint.is_none() {
            // A persistent message would be gone at once, which is what was not wanted.
            return Err(ReasonCode::OPTIONS_ERROR.into());
        }
        if let Some(unit) = get.syncpoint {
            self.transactions.own_unit(connection, unit)?;
        }
        if let Some(handle) = get.source.handle() {
            self.connections
                .resume_input(self.catalog, self.queues, (connection, handle))?;
        }
        let (name, queue, only) =
            self.connections
                .source(self.catalog, self.queues, connection, &get.source)?;
        self.connections.check_private(
            self.catalog,
            connection,
            (queue, &name),
            QueueUse::Change,
        )?;
        if self.catalog.homes().is_some_and(|homes| !homes.is_empty())
            && let Some(q) = self.queues.get(queue)
        {
            let is_open = get.source.handle().is_some();
            self.catalog.check_input(q.name(), is_open)?;
        }
        let refused = |reason| Failure::of(reason, &name);
        let is_pending = |id| self.requests.get(id).is_some();
        let mut wanted = self
            .connections
            .wanted_by_get(connection, id, &get, is_pending)
            .map_err(refused)?;
        let selector = if only.is_some() {
            // Whatever else is asked for.
            None
        } else {
            self.connections
                .selector(connection, get.source.handle(), get.selector.as_ref())
                .map_err(refused)?
        };
        let is_by_id = only.is_some()
            || wanted.by_message()
            || wanted.ids.sequence.is_some()
            || selector
                .as_ref()
                .is_some_and(|selector| selector.requires_id());
        let holder = self.transactions.key_holder(&get, queue, is_by_id);
        let reach = if is_by_id { Reach::ById } else { Reach::Get };
        wanted.reach = reach(holder.map(|holder| holder.unit));
        let walk = selector.map(|selector| {
            self.requests
                .walk_of_get((queue, connection), &get, &wanted, selector)
        });
        // Free for a moment: within this step nobody else is served.
        let lock = get
            .source
            .handle()
            .filter(|_| only.is_some())
            .and_then(|handle| reader_handler!(self).unlock_cursor(connection, handle));
        Ok(PendingGet {
            connection,
            walk,
            get,
            name,
            queue,
            wanted,
            holder,
            only,
            lock,
            waiting: None,
            first_miss: None,
            fetch: None,
            rejected: BTreeSet::new(),
            taken: Vec::new(),
            taken_bytes: 0,
            after: Position::ZERO,
        })
    }

    /// Tries the next message. `None` if the get is answered or waits.
    pub(crate) fn try_get(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        mut p: Box<PendingGet>,
    ) -> Option<Unfinished> {
        let Some(q) = self.queues.get(p.queue) else {
            step.fail(id, Position::ZERO, ReasonCode::Q_DELETED);
            return None;
        };
        if q.is_reordering() || self.queues.is_scanning_keys(p.queue) {
            self.requests.wait(id, Pending::Get(p));
            return None;
        }
        let last_change = q.last_change();
        let found = match (p.only, p.walk.as_deref_mut()) {
            (None, None) => q.find(&p.wanted, None, &p.rejected),
            (None, Some(walk)) => {
                walk.follow_refiling(q);
                let walked = self.requests.walk_on(
                    (&*self.bodies, &*self.queues),
                    step.now,
                    p.queue,
                    &p.wanted,
                    &p.rejected,
                    walk,
                );
                match walked {
                    Walked::Found(key) => Some(key),
                    Walked::End => None,
                    Walked::Rows(_) | Walked::Pause if !p.taken.is_empty() => {
                        self.reply_many(step, id, p);
                        return None;
                    }
                    Walked::Rows(rows) => {
                        self.requests
                            .rest_walk(step, id, Pending::Get(p), Some(rows));
                        return None;
                    }
                    Walked::Pause => {
                        self.requests.rest_walk(step, id, Pending::Get(p), None);
                        return None;
                    }
                }
            }
            (Some(cursor), _) => Some(q.key_of_cursor(cursor))
                .filter(|key| q.available(*key).is_some() && !p.rejected.contains(&key.sequence)),
        };
        let Some(key) = found else {
            if let Some(holder) = p.holder.filter(|_| p.walk.is_some() || !p.wanted.is_any()) {
                self.queues.decline_keys(p.queue, holder.unit);
            }
            let state = (self.catalog, &*self.queues, &*self.transactions);
            let held_until = self.redistribution.hold(state, (id, &mut p), step.now);
            self.not_found(step, id, p, last_change, held_until);
            return None;
        };
        let sequence = key.sequence;
        let Some(entry) = q.available(key) else {
            step.fail(id, Position::ZERO, ReasonCode::UNEXPECTED_ERROR);
            return None;
        };
        if entry.is_expired(step.now) && !q.keeps_expired() {
            return Some(Unfinished::Expired(p, sequence));
        }
        if p.only.is_some() && !q.is_in_order(&p.wanted, &entry) {
            let reason = ReasonCode::INVALID_MSG_UNDER_CURSOR;
            self.refuse(step, id, &p, entry.position, Err(reason.into()));
            return None;
        }
        if q.is_key_busy(&p.wanted, sequence) {
            self.queues.await_key(p.queue, sequence);
            if let Some(lock) = p.lock {
                self.connections.lock_again(self.queues, lock);
            }
            self.not_found(step, id, p, last_change, None);
            return None;
        }
        if q.is_keyed()
            && let Some(holder) = &mut p.holder
        {
            self.transactions.update_style(&p.get, holder);
        }
        // Only the first message goes straight to the application. The others stay in the client's buffer.
        let drains = p.get.wait_until.is_none() && p.taken.is_empty();
        let awaits_settlement = q.awaits_settlement(sequence, p.holder, drains);
        if awaits_settlement && p.taken.is_empty() && q.is_quiet(p.holder) {
            step.reply(id, Position::ZERO, Ok(Reply::AwaitsSettlement));
            return None;
        }
        if awaits_settlement
            || self
                .transactions
                .breaks_isolation(self.queues, &p.get, p.queue, sequence, &entry)
        {
            match (p.get.many, self.queues.get_mut(p.queue)) {
                (Some(_), Some(q)) => q.suspects_mut().note_waiting_consumer(),
                // Waiting is pointless: only the application can end its unit of work.
                (_, _) => p.get.wait_until = None,
            }
            self.not_found(step, id, p, last_change, None);
            return None;
        }
        let Some(message) = self.bodies.get(sequence).cloned() else {
            if !p.taken.is_empty() {
                self.reply_many(step, id, p);
                return None;
            }
            self.queues.hide(p.queue, sequence, State::Fetching);
            let fetch = self.requests.fetch(step, id, p.queue, sequence);
            if let Some(walk) = &p.walk {
                self.requests.track_walk(p.queue, id, walk);
            } else if p.wanted.is_any() || p.get.logical_order {
                self.queues.read_ahead(self.bodies, step, p.queue, key);
            }
            p.fetch = Some((fetch, sequence));
            self.requests.wait(id, Pending::Get(p));
            return None;
        };
        let found = Found {
            sequence,
            message,
            row: None,
        };
        self.take(step, id, p, found)
    }

    fn not_found(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        mut p: Box<PendingGet>,
        last_change: Position,
        held_until: Option<Timestamp>,
    ) {
        if let Some(walk) = p.walk.as_deref_mut() {
            report_walk(self.queues, step, p.queue, walk);
        }
        if !p.taken.is_empty() {
            return self.reply_many(step, id, p);
        }
        if p.only.is_some() {
            return step.fail(id, last_change, ReasonCode::NO_MSG_UNDER_CURSOR);
        }
        let until = held_until
            .or(p.get.wait_until)
            .filter(|until| *until > step.now);
        self.redistribution
            .note_miss(self.transactions, &p, until.map(|_| id), step.now);
        let Some(until) = until else {
            return match (&p.walk, p.get.many) {
                (Some(walk), None) => {
                    let examined = walk.examined();
                    step.reply(id, last_change, Ok(Reply::NothingSelected { examined }));
                }
                (_, _) => step.fail(id, last_change, ReasonCode::NO_MSG_AVAILABLE),
            };
        };
        let arrival = match p.waiting {
            Some((_, arrival)) => arrival,
            None => self.requests.next_arrival(),
        };
        p.waiting = Some((until, arrival));
        if let Some(q) = self.queues.get_mut(p.queue) {
            let equality = p.walk.as_deref().and_then(Walk::equality);
            q.waiters_mut().insert(&p.wanted, equality, arrival, id);
        }
        self.events
            .opened_for_input(self.queues, p.queue, Cause::Missed);
        self.requests.wait_until(until, id, Pending::Get(p));
    }

    pub(crate) fn get_fetched(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        mut p: Box<PendingGet>,
        sequence: Sequence,
        read: Option<(Box<MessageRow>, Arc<Message>)>,
    ) -> Option<Unfinished> {
        p.fetch = None;
        let still_locked = self
            .queues
            .entry(p.queue, sequence)
            .is_some_and(|e| e.state == State::Fetching);
        match read {
            Some((row, message)) if still_locked => {
                let found = Found {
                    sequence,
                    message,
                    row: Some(row),
                };
                self.take(step, id, p, found)
            }
            Some(_) | None => Some(Unfinished::Again(p)),
        }
    }

    /// Takes a message that is in hand: available, or locked for this get. `None` if the get is answered; else it is to look
    /// on.
    fn take(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        mut p: Box<PendingGet>,
        found: Found,
    ) -> Option<Unfinished> {
        let (queue, sequence) = (p.queue, found.sequence);
        if p.only.is_none() && !p.wanted.is(&found.message) {
            p.rejected.insert(sequence);
            self.unlock(queue, sequence);
            return Some(Unfinished::Again(p));
        }
        let q = self.queues.get(queue)?;
        let mut entry = q.entry(sequence)?;
        // While it was read, it may have expired, its unit of work may have got another message, or an earlier message of its key
        // may have come or returned.
        let is_outdated = entry.is_expired(step.now) && !q.keeps_expired()
            || found.row.is_some()
                && ((self.transactions).breaks_isolation(
                    self.queues,
                    &p.get,
                    queue,
                    sequence,
                    &entry,
                ) || self.queues.is_scanning_keys(queue)
                    || !q.is_within_reach(&p.wanted, sequence)
                    || q.is_key_busy(&p.wanted, sequence));
        let is_selected =
            |walk: &mut Walk| walk.confirm(sequence, &found.message, &entry, step.now);
        if is_outdated || !p.walk.as_deref_mut().is_none_or(is_selected) {
            self.unlock(queue, sequence);
            return Some(Unfinished::Again(p));
        }
        entry.position = entry.position.max(q.predecessors_removed_at(sequence));
        if self.queues.is_poisoned(self.catalog, queue, &entry) {
            let row = match found.row {
                Some(row) => row,
                None => Box::new(row_of(&found.message, entry.body)),
            };
            self.bodies.recall(sequence, &found.message);
            return Some(Unfinished::Poison(p, sequence, row));
        }
        let length = entry.length;
        let misses = self
            .connections
            .matched_in_order(p.connection, &p.get)
            .is_some_and(|asked| !asked.is(&found.message));
        let data_length =
            || (self.catalog).data_length(&p.name, p.get.properties, &found.message, length);
        let asked = p.get.length_max.filter(|_| !p.get.accept_truncated);
        let room = p
            .get
            .response_max
            .map(|max| (max as usize).saturating_sub(envelope_bytes(&found.message.descriptor)));
        let max = asked.map(|max| max as usize).into_iter().chain(room).min();
        let too_long = max.and_then(|max| Some(data_length()).filter(|it| *it as usize > max));
        let refused = if misses {
            Some(Err(Failure::of(ReasonCode::MATCH_OPTIONS_ERROR, &p.name)))
        } else if let Some(length) = too_long {
            let queue = p.name.clone();
            Some(Ok(Reply::TooLong { queue, length }))
        } else if let Some(unit) = p.get.syncpoint_of(&entry) {
            // It may have ended while the message was read.
            self.transactions
                .own_unit(p.connection, unit)
                .and_then(|()| {
                    let requested = found.message.descriptor.report.confirm_on_delivery();
                    let report = report_bytes_max(requested, u64::from(length));
                    // A move to a backout queue would take them along.
                    let properties = found.message.descriptor.properties.total_length() as u64;
                    let bytes = DELETE_BYTES
                        .saturating_mul(2)
                        .saturating_add(report)
                        .saturating_add(properties);
                    self.transactions
                        .check_unit_room(self.catalog, unit, report, bytes)
                })
                .err()
                .map(Err)
        } else {
            None
        };
        if let Some(refusal) = refused {
            let position = entry.position;
            self.unlock(queue, sequence);
            if p.taken.is_empty() {
                self.refuse(step, id, &p, position, refusal);
            } else {
                self.reply_many(step, id, p);
            }
            return None;
        }
        if let Some(walk) = p.walk.as_deref_mut() {
            report_walk(self.queues, step, queue, walk);
        }
        if p.taken.is_empty() {
            self.redistribution
                .note_got(id, &p, found.sequence, step.now);
        }
        if let Some(member) = entry.group {
            self.redistribution
                .note_group_get(&p, found.sequence, member, step.now);
        }
        let (after, got) = self.deliver(step, &p, found, &entry);
        let Some(many) = p.get.many else {
            step.reply(id, after, Ok(Reply::Got(got)));
            return None;
        };
        p.after = p.after.max(after);
        let properties = got.message.descriptor.properties.length() as u64;
        p.taken_bytes = p
            .taken_bytes
            .saturating_add(u64::from(length))
            .saturating_add(properties);
        p.taken.push(got);
        if p.taken.len() as u64 >= u64::from(many.messages_max) || p.taken_bytes >= many.bytes_max {
            self.reply_many(step, id, p);
            return None;
        }
        Some(Unfinished::Again(p))
    }

    /// Answers a get that takes nothing, though there is a message.
    fn refuse(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        p: &PendingGet,
        after: Position,
        refusal: Result<Reply, Failure>,
    ) {
        if let Some(lock) = p.lock {
            self.connections.lock_again(self.queues, lock);
        }
        step.reply(id, after, refusal);
    }

    /// Answers a get of many with what it has.
    fn reply_many(&mut self, step: &mut Step<'_>, id: RequestId, mut p: Box<PendingGet>) {
        self.requests.park_walk(&mut p);
        step.reply(id, p.after, Ok(Reply::GotMany(p.taken)));
    }

    /// Gives a message back that was locked while it was read.
    fn unlock(&mut self, queue: ObjectId, sequence: Sequence) {
        if self
            .queues
            .entry(queue, sequence)
            .is_some_and(|e| e.state == State::Fetching)
        {
            availability_handler!(self).show(queue, sequence, Position::ZERO);
            self.queues.check_trigger(queue, Cause::Closed);
        }
    }

    /// Removes the message, or locks it under syncpoint.
    fn deliver(
        &mut self,
        step: &mut Step<'_>,
        p: &PendingGet,
        found: Found,
        entry: &Entry,
    ) -> (Position, Got) {
        let (queue, sequence) = (p.queue, found.sequence);
        let backout_count = entry.backout_count;
        let mut after = entry.position;
        let report = self.delivery_report(step, queue, &found.message);
        let original = (&*found.message, entry);
        let taker = Taker {
            connection: p.connection,
            handle: p.get.source.handle(),
            since: step.now,
        };
        match p.get.syncpoint_of(entry) {
            None if report.is_some() => {
                let unit = self.transactions.begin_own(p.connection);
                self.queues.hide(queue, sequence, State::Locked);
                self.lock_in_unit((unit, taker), (queue, sequence), None, report, original);
                after =
                    after.max(commit_handler!(self).commit_unit(step, unit, CommitRecord::Nothing));
            }
            None => {
                let mut changes = Vec::new();
                self.bodies
                    .changes_of_removal(queue, sequence, entry, &mut changes);
                let who = || self.connections.actor(p.connection);
                let mut notes = Vec::from_iter(traffic_handler!(self).got((queue, sequence), who));
                self.queues.label_notes(self.catalog, &mut notes);
                message_handler!(self).remove(queue, sequence);
                self.queues.watch(self.catalog, queue, Watched::Left);
                self.connections.count_settled(taker, queue, step.now, true);
                let position = self.journal.write_logged(step, changes, notes);
                self.queues.changed(queue, position);
                after = after.max(position);
            }
            Some(unit) => {
                self.queues.forget_marks(queue, sequence);
                self.queues.hide(queue, sequence, State::Locked);
                if let Some(holder) = p.holder {
                    self.queues.claim_key(queue, sequence, holder);
                }
                self.transactions.note_locked(
                    self.catalog,
                    self.queues,
                    &p.get,
                    unit,
                    (queue, sequence),
                    backout_count,
                );
                let threshold = self.queues.threshold(self.catalog, queue);
                let noted = self.transactions.note_delivery(
                    threshold,
                    self.journal,
                    self.queues,
                    step,
                    (unit, queue, sequence),
                    entry,
                );
                after = after.max(noted);
                // One that was read for this get is kept as well: its message may not be in memory when it fails.
                let row = match threshold {
                    Some(_) => Some(
                        found
                            .row
                            .unwrap_or_else(|| Box::new(row_of(&found.message, entry.body))),
                    ),
                    None => found.row,
                };
                self.lock_in_unit((unit, taker), (queue, sequence), row, report, original);
            }
        }
        let descriptor = &found.message.descriptor;
        if self.queues.count_delivery(queue, descriptor, step.now) {
            self.dead_letters.supervise(self.queues, queue);
        }
        self.queues.watch(self.catalog, queue, Watched::Got);
        if let Source::Handle(handle) | Source::UnderCursor(handle) = p.get.source {
            self.connections
                .save_context(p.connection, handle, &found.message.descriptor);
        }
        self.queues.taken_ahead(self.bodies, step, queue);
        let properties = &found.message.descriptor.properties;
        let presentation = self
            .catalog
            .presentation(&p.name, p.get.properties, properties);
        let moved = self.connections.moved_by_get(p.connection, &p.get, entry);
        if let Some((to, _)) = &moved {
            self.transactions.unit_moves(to);
        }
        // With a threshold of 1 an earlier delivery has not counted, and JMS must still mark the message as redelivered.
        let was_delivered = self.queues.is_suspect(queue, sequence)
            && (p.get.syncpoint).is_some_and(|unit| self.transactions.is_prefetch(unit));
        let got = Got {
            message: found.message,
            backout_count: backout_count.max(was_delivered.into()),
            sequence,
            warning: moved.map_or(ReasonCode::NONE, |(_, warning)| warning),
            examined: p.walk.as_ref().map_or(0, |walk| walk.examined()),
            presentation,
        };
        (after, got)
    }

    /// The confirmation of a delivery, if one is asked for.
    fn delivery_report(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        message: &Message,
    ) -> Option<Report> {
        let requested = message.descriptor.report.confirm_on_delivery();
        if requested == RequestedReport::No || !self.queues.is_destination(self.catalog, queue) {
            return None;
        }
        let beside = DELETE_BYTES.saturating_mul(2);
        let feedback = MessageDescriptor::FEEDBACK_COD;
        routing_handler!(self).make_report(step, message, requested, feedback, beside)
    }

    /// A message that was got belongs to a unit of work, and so does the report of it.
    fn lock_in_unit(
        &mut self,
        (unit, taker): (UnitOfWorkId, Taker),
        (queue, sequence): (ObjectId, Sequence),
        row: Option<Box<MessageRow>>,
        report: Option<Report>,
        original: (&Message, &Entry),
    ) {
        let pending = match report {
            Some(Report::To { queue, message }) => {
                Some(message_handler!(self).add_pending_report(queue, *message, original))
            }
            Some(Report::Nowhere(note)) => {
                self.transactions.note(unit, note);
                None
            }
            None => None,
        };
        self.transactions
            .add_get(self.queues, (unit, taker), queue, sequence, row, pending);
    }
}
