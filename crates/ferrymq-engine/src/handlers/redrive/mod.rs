//! Moves that an operator asks for: dead letters back to where they failed, messages to another queue, or away for good. A page at a
//! time, each page one write set, so that whatever ends in between leaves every message on one queue.
//!
//! A move begins with what is there and is not joined by what comes later: the first page says where it ends.

mod import;
mod jobs;
mod service;

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use ferrymq_deadletter::cause_hash;
use ferrymq_selector::QueuedFields;
use ferrymq_types::{
    DeadLetter, Message, MessageDescriptor, MessageRow, ObjectId, Position, ReasonCode,
    RequestedReport, Sequence, Timestamp,
};

use super::handler;
use crate::api::{
    ConnectionId, Listing, Move, MoveFilter, MoveTo, MovedPage, Operation, Reply, RequestId, State,
    Step, intervention_of, is_removed,
};
use crate::catalog::Catalog;
use crate::dead_letters::{Absence, Origin, Surveyed, embedded_header, origin_of};
use crate::entry::Entry;
use crate::handlers::moves::move_handler;
use crate::handlers::relocation::{Moving, Plan, relocation_handler, topic_of_origin};
use crate::limits::{MOVE_BYTES_MAX, SELECTION_ROWS_MAX};
use crate::queues::{HEADERLESS, QueueState, dump_item, is_full};
use crate::requests::{Pending, PendingMove, RowsFor};
use crate::work::{BTreeMap, BTreeSet};

handler! {
    RedriveHandler, redrive_handler! in redrive;
    reads {}
    writes { catalog, journal, bodies, queues, routes, connections, topics, jobs, dead_letters, events, requests }
}

impl Move {
    /// The original of an edited message would be processed a second time, so it returns only if its message id is given.
    fn may_take(&self, row: &MessageRow, operation: &mut Operation) -> bool {
        let Some(done) = intervention_of(&row.descriptor).filter(|done| done.replaced.is_some())
        else {
            return true;
        };
        if matches!(self.to, MoveTo::Here | MoveTo::Nowhere { .. }) {
            return true;
        }
        if done.restored {
            // An operator has asked for it by its id. It is counted so that a retry can warn again.
            if self.to != MoveTo::Back {
                operation.count_replaced();
            }
            return true;
        }
        operation.count_replaced();
        self.filter.message_id.is_some() && !matches!(self.to, MoveTo::Edited(_))
    }

    fn is_listing(&self, operation: Option<&Operation>) -> bool {
        self.to == MoveTo::Here && operation.is_some_and(|operation| operation.is_listing)
    }

    /// Whether messages are somewhere else after it, with their bytes.
    fn takes_bytes(&self) -> bool {
        match &self.to {
            MoveTo::Origin
            | MoveTo::Queue(_)
            | MoveTo::Forward { .. }
            | MoveTo::Back
            | MoveTo::Edited(_) => !self.dry_run,
            MoveTo::Nowhere { undo } => !self.dry_run && !undo.is_zero(),
            MoveTo::Here => false,
        }
    }

    /// Whether the target may be a temporary queue, which keeps bodies in memory.
    fn may_demote(&self, catalog: &Catalog, row: &MessageRow, origin: &Origin) -> bool {
        match &self.to {
            MoveTo::Origin => origin.is_temporary(catalog),
            MoveTo::Queue(queue) | MoveTo::Forward { queue, .. } => {
                catalog.is_temporary_queue(queue) || origin.is_temporary(catalog)
            }
            MoveTo::Back => intervention_of(&row.descriptor)
                .and_then(|done| done.moved.as_ref())
                .is_some_and(|moved| catalog.is_temporary_queue(&moved.from)),
            MoveTo::Edited(_) | MoveTo::Nowhere { .. } | MoveTo::Here => false,
        }
    }
}

impl MoveFilter {
    fn fits(
        &self,
        sequence: Sequence,
        row: &MessageRow,
        entry: &Entry,
        origin: &Origin,
        now: Timestamp,
    ) -> bool {
        let d = &row.descriptor;
        let removed = intervention_of(d)
            .filter(|_| is_removed(d))
            .map(|done| done.time);
        let time = removed.or(origin.died).unwrap_or(entry.put_time);
        self.places.as_ref().is_none_or(|it| it.contains(&sequence))
            && self.message_id.is_none_or(|id| id == d.message_id)
            && self.correlation_id.is_none_or(|id| id == d.correlation_id)
            && self
                .origin
                .as_ref()
                .is_none_or(|q| origin.queue.as_ref() == Some(q))
            && self.reason.is_none_or(|r| origin.reason == Some(r))
            && self.cause_hash.is_none_or(|c| origin.cause_hash == Some(c))
            && self.since.is_none_or(|at| time >= at)
            && self.until.is_none_or(|at| time < at)
            && self.selector.as_ref().is_none_or(|selector| {
                selector.matches(&QueuedFields::new(d, &row.header, entry.backout_count, now))
            })
    }
}

impl RedriveHandler<'_> {
    /// A page of an operator's move.
    pub(crate) fn move_messages(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        mut request: Move,
        mut operation: Option<Box<Operation>>,
    ) {
        let queue = match self.catalog.local_of(&request.from) {
            Ok(queue) => queue,
            Err(failure) => return step.answer(id, Err(failure)),
        };
        let Some(q) = self.queues.get(queue) else {
            return step.fail(id, Position::ZERO, ReasonCode::Q_DELETED);
        };
        request.after = request.after.max(q.purged_up_to());
        let is_first_page = operation
            .as_ref()
            .map_or(request.last, |operation| operation.began_at)
            .is_none();
        let newest = if request.dry_run && is_first_page {
            self.journal.next_sequence()
        } else {
            Sequence::new(self.journal.last_sequence())
        };
        let last = request.last.unwrap_or(newest);
        if let Some(operation) = &mut operation {
            operation.began_at.get_or_insert(newest);
        }
        let max = (request.examined_max as usize).clamp(1, SELECTION_ROWS_MAX);
        let is_listing = request.is_listing(operation.as_deref());
        let is_text_search = operation.as_ref().is_some_and(|it| it.is_text_search);
        let (found, searched) = candidates(q, &request, (last, max), is_listing, is_text_search);
        let mut page = PendingMove {
            connection,
            queue,
            request,
            operation,
            last,
            searched,
            places: found.iter().map(|(sequence, _)| *sequence).collect(),
            rows: BTreeMap::new(),
            messages: BTreeMap::new(),
            fetching: BTreeSet::new(),
        };
        let mut unread = Vec::new();
        for (sequence, entry) in found {
            if !is_examined(entry.state, is_listing) {
                continue;
            }
            if let Some(message) = self.bodies.get(sequence) {
                page.messages.insert(sequence, Arc::clone(message));
            }
            match self.bodies.row_at_hand(sequence, &entry, None) {
                Some(row) => {
                    page.rows.insert(sequence, row);
                }
                None => unread.push(sequence),
            }
        }
        if unread.is_empty() {
            return self.move_page(step, id, page);
        }
        self.requests
            .read_rows(step, RowsFor::Move(id), queue, unread);
        self.requests.wait(id, Pending::Move(Box::new(page)));
    }

    /// The rows of a page were read. Some messages have to be read whole as well: those that were written aside and are to be moved,
    /// and those whose row could not be read, so that what is damaged is found. The page ends where that is too much at once.
    pub(crate) fn move_rows_read(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        rows: Vec<(Sequence, Box<MessageRow>)>,
    ) {
        let Some(Pending::Move(mut page)) = self.requests.resume(self.queues, id) else {
            return;
        };
        page.rows.extend(rows);
        let (mut bytes, mut places) = (0_u64, 0_usize);
        for sequence in &page.places {
            let free = self
                .queues
                .entry(page.queue, *sequence)
                .filter(|entry| entry.state.is_free());
            if let Some(entry) = free
                && self.is_wanted_whole(step.now, &page, *sequence, &entry)
            {
                bytes = bytes.saturating_add(u64::from(entry.length));
                let enough = bytes > MOVE_BYTES_MAX
                    || page.fetching.len() >= page.request.moved_max as usize;
                if enough && !page.fetching.is_empty() {
                    break;
                }
                page.fetching.insert(*sequence);
            }
            places = places.saturating_add(1);
        }
        if places < page.places.len() {
            page.places.truncate(places);
            page.searched = Sequence::ZERO;
        }
        if page.fetching.is_empty() {
            return self.move_page(step, id, *page);
        }
        for sequence in &page.fetching {
            self.requests.fetch(step, id, page.queue, *sequence);
        }
        self.requests.wait(id, Pending::Move(page));
    }

    /// Whether a message must be read whole: no store keeps its body before or after the move, or it may be published or reported.
    fn needs_body(&self, page: &PendingMove, row: &MessageRow, entry: &Entry) -> bool {
        let (request, catalog) = (&page.request, &*self.catalog);
        let may_deliver = matches!(
            request.to,
            MoveTo::Origin | MoveTo::Queue(_) | MoveTo::Forward { .. }
        );
        if !may_deliver && !request.takes_bytes() {
            return false;
        }
        let origin = origin_of(catalog, row);
        let report = (self.queues).due_arrival_report(catalog, page.queue, &row.descriptor);
        let reports_data = matches!(
            report,
            RequestedReport::WithData | RequestedReport::WithFullData
        );
        request.takes_bytes()
            && (!entry.is_persistent() || request.may_demote(catalog, row, &origin))
            || may_deliver
                && (reports_data
                    || topic_of_origin(catalog, row, &origin).is_some()
                    || crate::handlers::relocation::lacks_stream_copy(catalog, row, &origin))
    }

    fn is_wanted_whole(
        &self,
        now: Timestamp,
        page: &PendingMove,
        sequence: Sequence,
        entry: &Entry,
    ) -> bool {
        let Some(row) = page.rows.get(&sequence) else {
            return true;
        };
        // Earlier releases stored an application's dead-letter header as part of the body.
        if row.descriptor.format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER
            && row.header.is_empty()
        {
            return !page.messages.contains_key(&sequence);
        }
        if page.request.to == MoveTo::Here || page.messages.contains_key(&sequence) {
            return false;
        }
        let (origin, _) = self.origin_and_cause(page.queue, sequence, row);
        self.needs_body(page, row, entry)
            && page.request.filter.fits(sequence, row, entry, &origin, now)
    }

    /// A message of a page was read whole, or could not be read: then it stays where it is, and was reported.
    pub(crate) fn move_message_read(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        mut page: Box<PendingMove>,
        sequence: Sequence,
        read: Option<(Box<MessageRow>, Arc<Message>)>,
    ) {
        page.fetching.remove(&sequence);
        if let Some((row, message)) = read {
            page.rows.insert(sequence, row);
            page.messages.insert(sequence, message);
        }
        if page.fetching.is_empty() {
            self.move_page(step, id, *page);
        } else {
            self.requests.wait(id, Pending::Move(page));
        }
    }

    /// Where and why a message failed, as filters see it.
    fn origin_and_cause<'a>(
        &'a self,
        queue: ObjectId,
        sequence: Sequence,
        row: &'a MessageRow,
    ) -> (Origin, &'a str) {
        let mut origin = origin_of(self.catalog, row);
        let dead = DeadLetter::of(&row.descriptor, &row.header);
        let cause = match dead.and_then(|dead| dead.cause()) {
            Some(cause) => cause,
            None if origin.reason.is_none() && self.queues.is_dead(queue, sequence) => HEADERLESS,
            None => self.dead_letters.last_cause(self.queues, queue, sequence),
        };
        origin.cause_hash = origin
            .cause_hash
            .or_else(|| (!cause.is_empty()).then(|| cause_hash(cause)));
        (origin, cause)
    }

    /// Keeps a message that a dry run skips out of the run that follows it.
    fn note_skipped(&mut self, page: &PendingMove, sequence: Sequence) {
        let is_preview = page.request.dry_run && page.request.to != MoveTo::Here;
        if is_preview && self.queues.entry(page.queue, sequence).is_some() {
            let mark = self.journal.next_sequence();
            self.dead_letters
                .mark_unpreviewed(sequence, mark, Absence::Locked);
        }
    }

    /// Whether a message was locked or away when the operation, or its preview, began. A locked one is counted as skipped.
    fn is_unpreviewed(
        &self,
        page: &PendingMove,
        operation: &Operation,
        sequence: Sequence,
        answer: &mut MovedPage,
    ) -> bool {
        let began_at = operation.began_at.unwrap_or(page.last);
        let absence = self.dead_letters.absence(sequence, began_at);
        // A caller that gives a message's position means a range of positions, and not a preview.
        let absence = absence.filter(|_| {
            page.request.to != MoveTo::Here && self.queues.entry(page.queue, began_at).is_none()
        });
        let is_locked = absence == Some(Absence::Locked);
        answer.skipped = answer.skipped.saturating_add(is_locked.into());
        absence.is_some()
    }

    fn move_page(&mut self, step: &mut Step<'_>, id: RequestId, mut page: PendingMove) {
        let mut answer = MovedPage {
            last: page.last,
            depth: self.queues.depth(page.queue),
            ..MovedPage::default()
        };
        let is_listing = page.request.is_listing(page.operation.as_deref());
        let mut plan = Plan::default();
        if let Some(operation) = &mut page.operation {
            plan.operation = std::mem::take(&mut **operation);
        }
        if self.journal.is_superseded(&plan.operation, page.connection) {
            return step.fail(id, Position::ZERO, ReasonCode::CONNECTION_BROKEN);
        }
        let last_place = page.places.last().copied();
        for sequence in std::mem::take(&mut page.places) {
            if answer.moved >= u64::from(page.request.moved_max.max(1)) {
                break;
            }
            let before = std::mem::replace(&mut answer.next, sequence);
            if !is_listing && self.queues.is_purged(page.queue, sequence) {
                // The queue was cleared while the page was read.
                continue;
            }
            answer.examined = answer.examined.saturating_add(1);
            let found = self.queues.entry(page.queue, sequence);
            let entry = found.filter(|entry| is_examined(entry.state, is_listing));
            let (Some(entry), Some(mut row)) = (entry, page.rows.remove(&sequence)) else {
                // Somebody has it in hand, or it cannot be read.
                self.note_skipped(&page, sequence);
                // With an id, only that message counts as locked, so that a caller can wait for it.
                let wanted = page.request.filter.message_id;
                if wanted.is_none() || wanted == found.map(|it| it.message_id) {
                    answer.skipped = answer.skipped.saturating_add(1);
                }
                continue;
            };
            let message = page.messages.remove(&sequence);
            split_header(&mut row, message.as_deref());
            let (origin, cause) = self.origin_and_cause(page.queue, sequence, &row);
            let is_selected = page
                .request
                .filter
                .fits(sequence, &row, &entry, &origin, step.now)
                && plan.operation.selects(&row.descriptor, cause)
                && page.request.may_take(&row, &mut plan.operation);
            if !is_selected || self.is_unpreviewed(&page, &plan.operation, sequence, &mut answer) {
                continue;
            }
            if message.is_none() && self.needs_body(&page, &row, &entry) {
                // It was not meant when the page was read, and is now: its time or its count is another.
                answer.skipped = answer.skipped.saturating_add(1);
                continue;
            }
            answer.matched = answer.matched.saturating_add(1);
            if let Some(survey) = &mut plan.operation.survey {
                let message = Surveyed {
                    queue: page.queue,
                    sequence,
                    row: &row,
                    entry: &entry,
                    cause,
                };
                self.dead_letters
                    .survey(self.catalog, self.queues, message, step.now, survey);
                continue;
            }
            if page.request.to == MoveTo::Here
                && let Some(q) = self.queues.get(page.queue)
            {
                let mut item = dump_item(self.bodies, q, sequence, &entry);
                if let Some(item) = &mut item {
                    item.ruling = self.dead_letters.ruling(
                        self.catalog,
                        self.queues,
                        (page.queue, sequence),
                        &row,
                        &entry,
                        step.now,
                    );
                }
                answer.found.extend(item);
            }
            let message_id = row.descriptor.message_id;
            let moving = Moving {
                queue: page.queue,
                from: self.catalog.storable(&page.request.from),
                sequence,
                row,
                entry,
                message,
                origin,
            };
            let result = relocation_handler!(self).plan_operator_move(
                step,
                &page.request,
                moving,
                &mut plan,
            );
            answer.waits_for = result.err().filter(|reason| {
                (is_full(*reason) || *reason == ReasonCode::STORAGE_MEDIUM_FULL)
                    && page.request.job.is_some()
            });
            if plan.is_full || answer.waits_for.is_some() {
                // The next page begins with it.
                answer.examined = answer.examined.saturating_sub(1);
                answer.matched = answer.matched.saturating_sub(1);
                answer.next = before;
                break;
            }
            plan.operation.count(result);
            if page.request.filter.places.is_some() && page.request.to != MoveTo::Here {
                answer.results.push((sequence, result));
            }
            match result {
                Ok(()) => answer.moved = answer.moved.saturating_add(1),
                Err(reason) => answer.refused.push((message_id, reason)),
            }
        }
        if last_place.is_none_or(|it| it == answer.next) {
            answer.next = answer.next.max(page.searched);
        }
        answer.end = self.queues.get(page.queue).is_none_or(|q| {
            let mut behind = q.entries(Excluded(answer.next.max(page.request.after)));
            behind
                .next()
                .is_none_or(|(sequence, _)| sequence > page.last)
        });
        if let Some(job) = page.request.job {
            self.jobs
                .job_moved(step.now, job, &answer, &mut plan.changes);
            move_handler!(self).carry_out(step, plan);
            return;
        }
        let (position, operation) = self.finish_page(step, &page.request, plan);
        let reply = Reply::MovedPage(answer, Box::new(operation));
        step.reply(id, position, Ok(reply));
    }

    /// Carries out the plan of an operator's page. Returns the write set that its reply waits for.
    fn finish_page(
        &mut self,
        step: &mut Step<'_>,
        request: &Move,
        mut plan: Plan,
    ) -> (Position, Operation) {
        let mut operation = std::mem::take(&mut plan.operation);
        if operation.log_number.is_some() && self.catalog.puts_allowed() {
            // The next attempt counts the stored entries against the limit, also those of non-persistent messages.
            for note in &mut plan.notes {
                note.durable = true;
            }
        }
        let mut position = move_handler!(self).carry_out(step, plan);
        if request.to != MoveTo::Here || self.catalog.puts_allowed() {
            // A position that was shown, or ends a preview or a checkpoint, must not be that of a later arrival, also after a restart.
            position = position.max(self.journal.reserve_sequences(step));
        }
        if let Some(number) = &mut operation.log_number {
            let (last, logged_at) = self.journal.last_stored_entry();
            (*number, position) = (last, position.max(logged_at));
        }
        (position, operation)
    }
}

/// Moves a dead-letter header that is stored in the body into the row.
fn split_header(row: &mut MessageRow, message: Option<&Message>) {
    if let Some(message) = message
        && let Some(header) = embedded_header(&row.descriptor, &row.header, &message.body)
    {
        row.body_length =
            u32::try_from(message.body.len().saturating_sub(header.len())).unwrap_or(u32::MAX);
        row.header = header;
    }
}

/// Up to `max` messages that a page examines, and the position up to which its filter can match no others.
fn candidates(
    q: &QueueState,
    request: &Move,
    (last, max): (Sequence, usize),
    is_listing: bool,
    is_text_search: bool,
) -> (Vec<(Sequence, Entry)>, Sequence) {
    let filter = &request.filter;
    let (places, searched) = match &filter.places {
        Some(places) if is_listing => (places.iter().copied().take(max).collect(), Sequence::ZERO),
        Some(places) if !is_text_search => {
            let left = places.range((Excluded(request.after), Unbounded)).copied();
            let mut left = left.take_while(|it| *it <= last);
            let page = Vec::from_iter(left.by_ref().take(max));
            let searched = left.next().and(page.last().copied());
            (page, searched.unwrap_or(last))
        }
        _ if filter.message_id.is_some() || filter.correlation_id.is_some() => {
            let mut listing = Listing::new(request.from.clone());
            (listing.after, listing.last, listing.max) = (request.after, last, max);
            listing.ids.message_id = filter.message_id;
            listing.ids.correlation_id = filter.correlation_id;
            let listed = q.list(&listing);
            (listed.positions, listed.next.unwrap_or(last))
        }
        Some(_) | None => {
            let entries = q.entries(Excluded(request.after));
            let entries = entries.take_while(|(sequence, _)| *sequence <= last);
            return (entries.take(max).collect(), Sequence::ZERO);
        }
    };
    let entries = places.into_iter().filter_map(|it| Some((it, q.entry(it)?)));
    (entries.collect(), searched)
}

/// A listing changes nothing, so it also shows locked messages, once their puts are committed.
fn is_examined(state: State, is_listing: bool) -> bool {
    state.is_free() || is_listing && state.is_held() && state != State::Uncommitted
}
