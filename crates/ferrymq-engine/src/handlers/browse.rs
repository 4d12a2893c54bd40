//! Looking at messages without taking them.
//!
//! A browse that waits is no getter: it counts neither for triggers nor as input of its queue. A message that comes behind its
//! cursor is shown to all browses that wait before a get may take it.
//!
//! What the handle has locked stays locked while its next browse reads from the disk, and if that is refused; not if there is no
//! message for it.
//!
//! Source: IBM MQ, "Options (MQLONG)" of MQGMO, "Browsing messages on a queue".

use std::sync::Arc;

use ferrymq_types::{Message, MessageRow, Position, ReasonCode, Sequence, Timestamp};

use super::handler;
use crate::api::{
    Browse, BrowseStep, Browsed, ConnectionId, Failure, MatchIds, Reply, RequestId, State, Step,
};
use crate::connections::{Access, BrowseLock, QueueUse};
use crate::handlers::readers::reader_handler;
use crate::limits::MARKS_STEP_MAX;
use crate::queues::Wanted;
use crate::requests::{Pending, PendingBrowse, Walk, Walked, report_walk};
use crate::work::BTreeSet;

handler! {
    BrowseHandler, browse_handler! in browse;
    reads { catalog }
    writes { bodies, queues, connections, dead_letters, requests }
}

/// What becomes of the lock that the handle of a browse had before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lock {
    /// The cursor has moved, or there is nothing to move it to.
    Ends,
    /// The browse is refused, or goes on later.
    Stays,
}

/// How far a browse has come.
pub(crate) enum Looked {
    /// It is answered or waits.
    Done(Lock),
    /// It met an expired message, which must be removed before it looks again.
    Expired(Box<PendingBrowse>, Sequence),
}

impl BrowseHandler<'_> {
    /// Where a browse begins.
    pub(crate) fn start_browse(
        &mut self,
        connection: ConnectionId,
        browse: Browse,
    ) -> Result<Box<PendingBrowse>, Failure> {
        self.catalog.check_quiescing(browse.fail_if_quiescing)?;
        let handle = browse.step.handle();
        let (name, cursor) = match &browse.step {
            BrowseStep::First(name) => (name.clone(), None),
            BrowseStep::After(name, cursor) => (name.clone(), Some(*cursor)),
            BrowseStep::FirstOf(it) | BrowseStep::Next(it) | BrowseStep::UnderCursor(it) => {
                let open =
                    (self.connections).handle_for(self.queues, connection, *it, Access::Browse)?;
                (open.name.queue.clone(), open.cursor)
            }
        };
        let (after, only) = match browse.step {
            BrowseStep::First(_) | BrowseStep::FirstOf(_) => (None, None),
            BrowseStep::After(..) | BrowseStep::Next(_) => (cursor, None),
            BrowseStep::UnderCursor(_) if cursor.is_some() => (None, cursor),
            BrowseStep::UnderCursor(_) => {
                return Err(Failure::of(ReasonCode::NO_MSG_UNDER_CURSOR, &name));
            }
        };
        if handle.is_none() && browse.lock {
            return Err(Failure::of(ReasonCode::OPTIONS_ERROR, &name));
        }
        self.connections
            .check_marks(connection, handle, &browse)
            .map_err(|reason| Failure::of(reason, &name))?;
        let (wanted, after, moves) = match only {
            None => {
                let kept = self
                    .connections
                    .wanted_by_browse(connection, &browse, &name, after)?;
                (kept.0, kept.1, Some(kept.2))
            }
            // Whatever else is asked for.
            Some(_) => (Wanted::new(MatchIds::default()), None, None),
        };
        let queue = self.queues.input_queue(self.catalog, &name)?;
        self.connections.check_private(
            self.catalog,
            connection,
            (queue, &name),
            QueueUse::Browse,
        )?;
        if let Some(handle) = handle {
            self.connections.check_reads(connection, handle, queue)?;
        }
        let selector = match only {
            None => self
                .connections
                .selector(connection, handle, browse.selector.as_ref())
                .map_err(|reason| Failure::of(reason, &name))?,
            Some(_) => None,
        };
        let key = |cursor| self.queues.get(queue).map(|q| q.key_of_cursor(cursor));
        let from = after.and_then(key);
        Ok(Box::new(PendingBrowse {
            connection,
            name,
            queue,
            wanted,
            moves,
            walk: selector.map(|selector| Box::new(Walk::new(selector, &wanted, from))),
            from,
            after: from,
            rejected: BTreeSet::new(),
            only: only.and_then(key),
            order_revision: self.queues.get(queue).map_or(0, |q| q.order_revision()),
            awaits_order: false,
            handle,
            changes: self.queues.mark_changes(),
            waiting: None,
            browse,
        }))
    }

    pub(crate) fn unlock_for(&mut self, p: &PendingBrowse) -> Option<BrowseLock> {
        p.handle
            .and_then(|handle| reader_handler!(self).unlock_cursor(p.connection, handle))
    }

    pub(crate) fn keep_lock(&mut self, lock: Lock, locked: Option<BrowseLock>) {
        if let (Lock::Stays, Some(locked)) = (lock, locked) {
            self.connections.lock_again(self.queues, locked);
        }
    }

    /// Looks for the next message that is in memory, or starts to read one. `passed` counts the marked messages that it skips.
    pub(crate) fn look(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        mut p: Box<PendingBrowse>,
        passed: &mut usize,
    ) -> Looked {
        loop {
            let Some(q) = self.queues.get(p.queue) else {
                step.fail(id, Position::ZERO, ReasonCode::Q_DELETED);
                return Looked::Done(Lock::Ends);
            };
            p.follow_order(q);
            if p.awaits_order {
                self.requests.wait(id, Pending::Browse(p));
                return Looked::Done(Lock::Stays);
            }
            let last_change = q.last_change();
            let found = match (p.only, p.walk.as_deref_mut()) {
                (None, None) => q.find(&p.wanted, p.after, &p.rejected),
                (None, Some(walk)) => {
                    match self.requests.walk_on(
                        (&*self.bodies, &*self.queues),
                        step.now,
                        p.queue,
                        &p.wanted,
                        &p.rejected,
                        walk,
                    ) {
                        Walked::Found(key) => Some(key),
                        Walked::End => None,
                        Walked::Rows(mut rows) => {
                            // Its verdicts end with the next match, so it reads more rows only as it rejects more.
                            let examined = usize::try_from(walk.examined()).unwrap_or(usize::MAX);
                            rows.truncate(examined.saturating_add(1).saturating_mul(4));
                            self.requests
                                .rest_walk(step, id, Pending::Browse(p), Some(rows));
                            return Looked::Done(Lock::Stays);
                        }
                        Walked::Pause => {
                            self.requests.rest_walk(step, id, Pending::Browse(p), None);
                            return Looked::Done(Lock::Stays);
                        }
                    }
                }
                (Some(key), _) => Some(key).filter(|key| q.available(*key).is_some()),
            };
            let Some(key) = found else {
                if p.browse.marks.unmarked && p.changes != self.queues.mark_changes() {
                    // Of what it passed over, something may be to be seen by now.
                    p.changes = self.queues.mark_changes();
                    p.begin_again();
                    continue;
                }
                return Looked::Done(self.nothing_to_show(step, id, p, last_change));
            };
            let Some(entry) = q.available(key) else {
                step.fail(id, Position::ZERO, ReasonCode::UNEXPECTED_ERROR);
                return Looked::Done(Lock::Stays);
            };
            if entry.is_expired(step.now) && !q.keeps_expired() {
                return Looked::Expired(p, key.sequence);
            }
            if self.passes_over(&p, key.sequence, step.now) {
                p.pass(key);
                *passed = passed.saturating_add(1);
                if *passed < MARKS_STEP_MAX {
                    continue;
                }
                self.requests.pause(id);
                self.requests.wait(id, Pending::Browse(p));
                return Looked::Done(Lock::Stays);
            }
            let Some(message) = self.bodies.get(key.sequence).cloned() else {
                // Not locked: who gets it meanwhile may have it.
                self.requests.fetch(step, id, p.queue, key.sequence);
                if let Some(walk) = &p.walk {
                    self.requests.track_walk(p.queue, id, walk);
                }
                self.requests.wait(id, Pending::Browse(p));
                return Looked::Done(Lock::Stays);
            };
            match self.offer(step, id, p, key.sequence, message) {
                Ok(lock) => return Looked::Done(lock),
                Err(again) => p = again,
            }
        }
    }

    fn nothing_to_show(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        mut p: Box<PendingBrowse>,
        last_change: Position,
    ) -> Lock {
        if p.only.is_some() {
            step.fail(id, last_change, ReasonCode::NO_MSG_UNDER_CURSOR);
            return Lock::Stays;
        }
        if let Some(walk) = p.walk.as_deref_mut() {
            report_walk(self.queues, step, p.queue, walk);
        }
        let Some(until) = p.browse.wait_until.filter(|until| *until > step.now) else {
            match &p.walk {
                Some(walk) => {
                    let examined = walk.examined();
                    step.reply(id, last_change, Ok(Reply::NothingSelected { examined }));
                }
                None => step.fail(id, last_change, ReasonCode::NO_MSG_AVAILABLE),
            }
            return Lock::Ends;
        };
        let (arrival, lock) = match p.waiting {
            // What is locked by now, another browse of the handle has locked.
            Some((_, arrival)) => (arrival, Lock::Stays),
            None => (self.requests.next_arrival(), Lock::Ends),
        };
        p.waiting = Some((until, arrival));
        if let Some(q) = self.queues.get_mut(p.queue) {
            let equality = p.walk.as_deref().and_then(Walk::equality);
            q.browsers_mut().insert(&p.wanted, equality, arrival, id);
        }
        self.requests.wait_until(until, id, Pending::Browse(p));
        lock
    }

    /// Shows a message that is in hand, if it is the wanted one. Else the browse is to look on.
    fn offer(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        mut p: Box<PendingBrowse>,
        sequence: Sequence,
        message: Arc<Message>,
    ) -> Result<Lock, Box<PendingBrowse>> {
        if !p.is_as_asked(&message) {
            let after = self.queues.entry(p.queue, sequence).map(|e| e.position);
            let after = after.unwrap_or(Position::ZERO);
            step.fail(id, after, ReasonCode::MATCH_OPTIONS_ERROR);
            return Ok(Lock::Stays);
        }
        if p.only.is_none() && !p.wanted.is(&message) {
            p.rejected.insert(sequence);
            return Err(p);
        }
        Ok(self.browsed(step, id, p, sequence, message))
    }

    fn browsed(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        mut p: Box<PendingBrowse>,
        sequence: Sequence,
        message: Arc<Message>,
    ) -> Lock {
        if let Some(walk) = p.walk.as_deref_mut() {
            report_walk(self.queues, step, p.queue, walk);
        }
        let Some(entry) = self.queues.entry(p.queue, sequence) else {
            step.fail(id, Position::ZERO, ReasonCode::NO_MSG_AVAILABLE);
            return Lock::Stays;
        };
        let length = self
            .catalog
            .data_length(&p.name, p.browse.properties, &message, entry.length);
        if !p.browse.accept_truncated && p.browse.length_max.is_some_and(|max| length > max) {
            if let BrowseStep::FirstOf(handle) = p.browse.step {
                self.connections.rewind(p.connection, handle);
            }
            let queue = p.name;
            step.reply(id, entry.position, Ok(Reply::TooLong { queue, length }));
            return Lock::Stays;
        }
        if let Err(reason) = self.queues.mark(
            self.catalog,
            step.now,
            p.browse.marks,
            (p.connection, p.handle),
            p.queue,
            sequence,
        ) {
            step.reply(id, entry.position, Err(Failure::of(reason, &p.name)));
            return Lock::Stays;
        }
        let Some(q) = self.queues.get(p.queue) else {
            step.fail(id, Position::ZERO, ReasonCode::Q_DELETED);
            return Lock::Ends;
        };
        let properties = &message.descriptor.properties;
        let browsed = Browsed {
            presentation: self
                .catalog
                .presentation(&p.name, p.browse.properties, properties),
            examined: p.walk.as_ref().map_or(0, |walk| walk.examined()),
            message,
            backout_count: entry.backout_count,
            cursor: q.cursor(sequence, &entry),
        };
        if let Some(handle) = p.handle {
            reader_handler!(self).set_cursor(p.connection, handle, browsed.cursor, p.browse.lock);
            if let Some(moves) = &p.moves {
                self.connections.moved_by_browse(
                    p.connection,
                    handle,
                    moves,
                    &entry,
                    browsed.cursor,
                );
            }
        }
        step.reply(id, entry.position, Ok(Reply::Browsed(browsed)));
        Lock::Ends
    }

    /// As [`BrowseHandler::offer`], for a message that was read: much may have become of it meanwhile.
    pub(crate) fn offer_fetched(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        mut p: Box<PendingBrowse>,
        sequence: Sequence,
        read: Option<(Box<MessageRow>, Arc<Message>)>,
    ) -> Result<Lock, Box<PendingBrowse>> {
        let (Some(q), Some((_, message))) = (self.queues.get(p.queue), read) else {
            return Err(p);
        };
        let available = q.entry(sequence).filter(|e| e.state == State::Available);
        let Some(entry) = available.filter(|e| q.keeps_expired() || !e.is_expired(step.now)) else {
            return Err(p);
        };
        let selected = p
            .walk
            .as_deref_mut()
            .is_none_or(|walk| walk.confirm(sequence, &message, &entry, step.now));
        if !selected || self.passes_over(&p, sequence, step.now) {
            return Err(p);
        }
        self.offer(step, id, p, sequence, message)
    }

    /// Whether a browse passes over a message because of a mark.
    fn passes_over(&self, p: &PendingBrowse, sequence: Sequence, now: Timestamp) -> bool {
        let (true, Some(handle)) = (p.browse.marks.unmarked, p.handle) else {
            return false;
        };
        let marks = self.queues.get(p.queue).and_then(|q| q.marks());
        marks.is_some_and(|marks| {
            marks.is_own(sequence, p.connection, handle)
                || (marks.is_shared(sequence, now)
                    && self.connections.is_co_operative(p.connection, p.handle))
        })
    }
}
