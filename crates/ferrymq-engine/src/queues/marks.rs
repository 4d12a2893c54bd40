//! Marks of browses: several that look at one queue hand out its messages and take none, and no message is handed out twice.
//!
//! A mark is one handle's, and lasts until that is closed; or it is there for all co-operating handles of the queue, and lasts for
//! `MARKINT`, or until the last of them is closed. Either ends when the message is got, be it backed out or not, and when it leaves.
//! Marks are in memory only. A browse that passes over what is marked looks again from where it began if a mark went meanwhile.
//!
//! Source: IBM MQ, "Options (MQLONG)" of MQGMO and MQOO, "MsgMarkBrowseInterval".

use ferrymq_types::{ObjectId, ReasonCode, Sequence, Timestamp};

use super::Queues;
use crate::api::{ConnectionId, HandleId, MarkOptions};
use crate::catalog::Catalog;
use crate::limits::{CHANGES_PER_WRITE_SET, MARKS_MAX};
use crate::work::{BTreeMap, BTreeSet};

/// The marks of one queue.
#[derive(Debug, Default)]
pub(crate) struct Marks {
    /// Co-operating handles that are open.
    handles: u32,
    /// Messages that are marked for all of them, and until when.
    shared: BTreeMap<Sequence, Timestamp>,
    /// Messages that are marked for one handle: by message, and by handle.
    own: BTreeSet<(Sequence, ConnectionId, HandleId)>,
    by_handle: BTreeSet<(ConnectionId, HandleId, Sequence)>,
}

impl Marks {
    fn len(&self) -> usize {
        self.shared.len().saturating_add(self.own.len())
    }

    fn is_empty(&self) -> bool {
        self.handles == 0 && self.len() == 0
    }

    pub(crate) fn is_shared(&self, sequence: Sequence, now: Timestamp) -> bool {
        self.shared.get(&sequence).is_some_and(|until| *until > now)
    }

    pub(crate) fn is_own(
        &self,
        sequence: Sequence,
        connection: ConnectionId,
        handle: HandleId,
    ) -> bool {
        self.own.contains(&(sequence, connection, handle))
    }

    /// Takes a handle's mark away. Says whether there was one.
    fn remove_own(
        &mut self,
        sequence: Sequence,
        connection: ConnectionId,
        handle: HandleId,
    ) -> bool {
        self.by_handle.remove(&(connection, handle, sequence));
        self.own.remove(&(sequence, connection, handle))
    }

    /// The handles that have marked a message for themselves.
    fn owners(&self, sequence: Sequence) -> Vec<(ConnectionId, HandleId)> {
        let first = (sequence, ConnectionId(0), HandleId(0));
        let last = (sequence, ConnectionId(u64::MAX), HandleId(u64::MAX));
        let owners = self.own.range(first..=last);
        owners
            .map(|(_, connection, handle)| (*connection, *handle))
            .collect()
    }

    /// The messages that a handle has marked for itself.
    fn of_handle(&self, connection: ConnectionId, handle: HandleId) -> Vec<Sequence> {
        let first = (connection, handle, Sequence::new(0));
        let last = (connection, handle, Sequence::new(u64::MAX));
        let marked = self.by_handle.range(first..=last);
        marked.map(|(.., sequence)| *sequence).collect()
    }
}

/// When marks lapse.
#[derive(Debug, Default)]
pub(crate) struct Lapses {
    due: BTreeSet<(Timestamp, ObjectId, Sequence)>,
    /// Rises when more can be seen of a queue with marks than before: a browse that passed over some looks again then.
    changes: u64,
}

impl Lapses {
    pub(crate) const fn changed(&mut self) {
        self.changes = self.changes.saturating_add(1);
    }

    /// When the next one is due.
    pub(crate) fn next(&self) -> Option<Timestamp> {
        self.due.first().map(|(at, ..)| *at)
    }
}

impl Queues {
    /// Marks a message that a browse is about to show, or takes marks away, as it asks. 2200 if it is marked for all already, 9004
    /// if the queue has too many marks.
    pub(crate) fn mark(
        &mut self,
        catalog: &Catalog,
        now: Timestamp,
        options: MarkOptions,
        (connection, handle): (ConnectionId, Option<HandleId>),
        queue: ObjectId,
        sequence: Sequence,
    ) -> Result<(), ReasonCode> {
        let marks = options.mark || options.mark_for_all;
        let (Some(handle), true) = (handle, marks || options.unmark || options.unmark_for_all)
        else {
            return Ok(());
        };
        let Some(q) = self.by_id.get_mut(&queue) else {
            return Err(ReasonCode::Q_DELETED);
        };
        let known = q.marks.get_or_insert_default();
        if options.mark_for_all && known.is_shared(sequence, now) {
            return Err(ReasonCode::MSG_MARKED_BROWSE_CO_OP);
        }
        if marks && known.len() >= MARKS_MAX {
            return Err(ReasonCode::LIMIT_EXCEEDED);
        }
        if options.mark {
            known.own.insert((sequence, connection, handle));
            known.by_handle.insert((connection, handle, sequence));
        }
        let mut freed = options.unmark && known.remove_own(sequence, connection, handle);
        if options.unmark_for_all {
            freed |= self.remove_shared(queue, sequence);
        }
        if options.mark_for_all {
            // One that has lapsed a moment ago may still be there.
            self.remove_shared(queue, sequence);
            let interval = catalog.qmgr().attributes.mark_interval;
            let until = interval.map(|interval| now.saturating_add(interval));
            if let Some(marks) = self.get_mut(queue).and_then(|q| q.marks.as_deref_mut()) {
                let lasting = Timestamp::from_millis(u64::MAX);
                marks.shared.insert(sequence, until.unwrap_or(lasting));
            }
            if let Some(until) = until {
                self.lapses.due.insert((until, queue, sequence));
            }
        }
        if freed {
            self.marks_went(queue);
        }
        self.drop_no_marks(queue);
        Ok(())
    }

    /// Takes the mark of all co-operating handles away. Says whether there was one.
    fn remove_shared(&mut self, queue: ObjectId, sequence: Sequence) -> bool {
        let marks = self.get_mut(queue).and_then(|q| q.marks.as_deref_mut());
        let Some(until) = marks.and_then(|marks| marks.shared.remove(&sequence)) else {
            return false;
        };
        self.lapses.due.remove(&(until, queue, sequence));
        true
    }

    /// A message was got, or leaves: nothing is marked of it any more.
    pub(crate) fn forget_marks(&mut self, queue: ObjectId, sequence: Sequence) {
        let marks = self.get_mut(queue).and_then(|q| q.marks.as_deref_mut());
        // Most queues have none.
        let Some(marks) = marks else {
            return;
        };
        for (connection, handle) in marks.owners(sequence) {
            marks.remove_own(sequence, connection, handle);
        }
        self.remove_shared(queue, sequence);
        self.drop_no_marks(queue);
    }

    fn drop_no_marks(&mut self, queue: ObjectId) {
        if let Some(q) = self.get_mut(queue) {
            q.marks.take_if(|marks| marks.is_empty());
        }
    }

    /// A co-operating handle was opened.
    pub(crate) fn co_operates(&mut self, queue: ObjectId) {
        if let Some(q) = self.by_id.get_mut(&queue) {
            let marks = q.marks.get_or_insert_default();
            marks.handles = marks.handles.saturating_add(1);
        }
    }

    /// A handle was closed: its marks go, and with the last co-operating one those for all.
    pub(crate) fn close_marks(
        &mut self,
        queue: ObjectId,
        (connection, handle): (ConnectionId, HandleId),
        co_operative: bool,
    ) {
        let marks = self.get_mut(queue).and_then(|q| q.marks.as_deref_mut());
        let Some(marks) = marks else {
            return;
        };
        let own = marks.of_handle(connection, handle);
        for sequence in &own {
            marks.remove_own(*sequence, connection, handle);
        }
        marks.handles = marks.handles.saturating_sub(u32::from(co_operative));
        let shared: Vec<Sequence> = match (co_operative, marks.handles) {
            (true, 0) => marks.shared.keys().copied().collect(),
            (_, _) => Vec::new(),
        };
        for sequence in &shared {
            self.remove_shared(queue, *sequence);
        }
        self.drop_no_marks(queue);
        if !own.is_empty() || !shared.is_empty() {
            self.marks_went(queue);
        }
    }

    /// Takes the marks away whose time is over.
    pub(crate) fn lapse_marks(&mut self, now: Timestamp) {
        for _ in 0..CHANGES_PER_WRITE_SET {
            let due = self.lapses.due.first().copied();
            let Some((_, queue, sequence)) = due.filter(|(at, ..)| *at <= now) else {
                return;
            };
            self.remove_shared(queue, sequence);
            self.drop_no_marks(queue);
            self.marks_went(queue);
        }
    }

    fn marks_went(&mut self, queue: ObjectId) {
        self.lapses.changed();
        self.browse_again.insert(queue);
    }

    /// Records that browsers can see more of a queue. Returns whether any are waiting.
    pub(crate) fn offer_to_browsers(&mut self, queue: ObjectId) -> bool {
        let Some(q) = self.by_id.get(&queue) else {
            return false;
        };
        if q.marks.is_some() {
            self.lapses.changed();
        }
        !q.browsers.is_empty()
    }

    /// Rises whenever a browse that skipped marked messages must look again.
    pub(crate) const fn mark_changes(&self) -> u64 {
        self.lapses.changes
    }
}
