//! Purges: the removal of all messages of a queue, a page in each step.
//!
//! A purge covers the messages that the queue had when it began. They are hidden at once, and count in the depth until they are removed.
//! A command's purge that outlasts its first step is [stored](PurgeMark) before it removes anything.

use std::ops::Bound::{Excluded, Unbounded};

use ferrymq_types::{Change, ObjectId, PurgeMark, Sequence};

use super::Queues;
use super::criteria::Wanted;
use super::queue::QueueState;
use crate::api::{RequestId, State, Step};
use crate::catalog::Catalog;
use crate::entry::{Entry, Key};
use crate::journal::Journal;
use crate::limits::PURGE_PAGE;
use crate::work::{BTreeMap, BTreeSet};

/// A request that is answered when a purge ends.
#[derive(Debug, Clone, Copy)]
pub(crate) enum PurgeWaiter {
    /// With the number of its messages.
    Clear(RequestId, u64),
    Close(RequestId),
}

#[derive(Debug, Default)]
struct Purge {
    who: String,
    /// The last message that was examined.
    after: Sequence,
    waiters: Vec<PurgeWaiter>,
    /// The queue is deleted, and returns to the retiring ones afterwards.
    retires: bool,
}

#[derive(Debug, Default)]
pub(super) struct Purges {
    by_queue: BTreeMap<ObjectId, Purge>,
    /// The queue of the latest page.
    turn: ObjectId,
    /// Messages that were examined in this step.
    examined: usize,
    is_paused: bool,
}

impl Purges {
    /// Begins with the queue of the latest page.
    pub(super) fn queues(&self) -> impl Iterator<Item = ObjectId> {
        let later = self.by_queue.range(self.turn..);
        later
            .chain(self.by_queue.range(..self.turn))
            .map(|(id, _)| *id)
    }

    pub(super) fn retires(&self, id: ObjectId) -> bool {
        self.by_queue.get(&id).is_some_and(|it| it.retires)
    }

    pub(super) fn is_due(&self) -> bool {
        !self.is_paused && !self.by_queue.is_empty()
    }
}

impl QueueState {
    pub(crate) fn is_purging(&self) -> bool {
        self.purged_up_to > Sequence::ZERO
    }

    /// The last message that a running purge covers; otherwise zero.
    pub(crate) const fn purged_up_to(&self) -> Sequence {
        self.purged_up_to
    }

    /// Whether a running purge covers the message, which must then not be delivered or moved.
    pub(crate) fn is_purged(&self, sequence: Sequence) -> bool {
        self.is_purging() && sequence <= self.purged_up_to
    }

    /// The first result of `find` that no purge covers. It searches at most once more for each priority.
    pub(super) fn skip_purged(
        &self,
        mut after: Option<Key>,
        find: impl Fn(Option<Key>) -> Option<Key>,
    ) -> Option<Key> {
        loop {
            let key = find(after)?;
            if !self.is_purged(key.sequence) {
                return Some(key);
            }
            after = Some(Key {
                sequence: self.purged_up_to,
                ..key
            });
        }
    }

    /// As `find_resting`, during a purge. A group of which it covers a part is not complete.
    pub(super) fn find_unpurged(
        &self,
        wanted: &Wanted,
        after: Option<Key>,
        not: &BTreeSet<Sequence>,
    ) -> Option<Key> {
        let next = |after| self.skip_purged(after, |after| self.find_resting(wanted, after, not));
        let fits = |key: &Key| {
            self.available(*key)
                .is_some_and(|it| self.is_in_order(wanted, &it))
        };
        std::iter::successors(next(after), |key| next(Some(*key))).find(fits)
    }

    /// Locked messages stay, and so do the failed ones of an ended queue until they are dead letters.
    fn survives_purge(&self, entry: &Entry) -> bool {
        entry.state.is_held() || (self.has_ended() && entry.state == State::Poison)
    }

    /// Whether a purge would certainly remove a message.
    pub(crate) fn has_purgeable(&self) -> bool {
        let failed = if self.has_ended() {
            self.held_back()
        } else {
            0
        };
        self.available_len() > 0 || self.delayed() > 0 || self.stuck() > failed
    }
}

impl Queues {
    /// Begins a purge of the messages up to `last`, or extends the running one.
    pub(crate) fn begin_purge(
        &mut self,
        id: ObjectId,
        last: Sequence,
        who: &str,
        waiter: Option<PurgeWaiter>,
    ) {
        if let Some(q) = self.by_id.get_mut(&id) {
            q.purged_up_to = last;
        }
        let purge = self.purges.by_queue.entry(id).or_default();
        who.clone_into(&mut purge.who);
        purge.waiters.extend(waiter);
        purge.retires |= self.retiring.remove(&id);
    }

    /// Whether a restart could find the purge of a served queue partly done.
    pub(crate) fn purge_needs_mark(&self, id: ObjectId) -> bool {
        let room = PURGE_PAGE.saturating_sub(self.purges.examined) as u64;
        self.get(id)
            .is_some_and(|q| q.row_written && q.definition.is_some() && q.depth() > room)
    }

    pub(crate) fn mark_purge(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        id: ObjectId,
        who: &str,
    ) {
        if let Some(q) = self.by_id.get_mut(&id) {
            let (last, who) = (q.purged_up_to, who.to_owned());
            q.purge_mark = Some(Box::new(PurgeMark { last, who }));
            self.write_queue_row(journal, step, id);
        }
    }

    /// Removes the mark of a purge that has ended, since an undo may return a message to a place that it covers.
    pub(crate) fn unmark_purge(
        &mut self,
        catalog: &Catalog,
        journal: &mut Journal,
        step: &mut Step<'_>,
        id: ObjectId,
    ) {
        if let Some(q) = self.by_id.get_mut(&id)
            && q.purge_mark.take().is_some()
            && !self.retiring.contains(&id)
        {
            // Only the catalog has the definition of a dynamic queue whose name was taken meanwhile.
            let row = q.row_with(catalog.dynamic(id).map(|it| &it.definition));
            q.changed(journal.write(step, vec![Change::SetQueue { queue: id, row }]));
        }
    }

    /// Whether a deleted dynamic queue is being purged.
    pub(crate) fn is_purging_deleted(&self, id: ObjectId) -> bool {
        self.purges.retires(id)
    }

    /// The next messages to remove, as many as this step may still take, and on whose behalf.
    pub(crate) fn purge_page(
        &mut self,
        id: ObjectId,
    ) -> Option<(Vec<(ObjectId, Sequence)>, String)> {
        let purges = &mut self.purges;
        purges.turn = id;
        let (q, purge) = (self.by_id.get(&id)?, purges.by_queue.get_mut(&id)?);
        let entries = q.entries(Excluded(purge.after));
        let covered = entries.take_while(|(sequence, _)| q.is_purged(*sequence));
        let mut page = Vec::new();
        for (sequence, entry) in covered.take(PURGE_PAGE.saturating_sub(purges.examined)) {
            purges.examined = purges.examined.saturating_add(1);
            purge.after = sequence;
            if !q.survives_purge(&entry) {
                page.push((id, sequence));
            }
        }
        (!page.is_empty()).then(|| (page, purge.who.clone()))
    }

    /// Ends a purge that has examined all its messages. Returns its waiters, and whether it removed every message.
    pub(crate) fn end_purge(&mut self, id: ObjectId) -> Option<(Vec<PurgeWaiter>, bool)> {
        let purge = self.purges.by_queue.get_mut(&id)?;
        let mut is_complete = true;
        if let Some(q) = self.by_id.get_mut(&id) {
            let first = |from| q.entries(from).next().filter(|(at, _)| q.is_purged(*at));
            if first(Excluded(purge.after)).is_some() {
                return None;
            }
            if let Some((_, entry)) = first(Unbounded) {
                if !q.survives_purge(&entry) {
                    // It has returned to a place that the purge had passed.
                    purge.after = Sequence::ZERO;
                    return None;
                }
                is_complete = false;
            }
            if !q.waiters.is_empty() {
                // A group that was put again may be complete now.
                self.released.insert(id);
            }
            q.purged_up_to = Sequence::ZERO;
        }
        let purge = self.purges.by_queue.remove(&id)?;
        if purge.retires {
            self.retiring.insert(id);
        }
        Some((purge.waiters, is_complete))
    }

    /// The purge whose turn it is in this tick, until the step has examined a page.
    pub(crate) fn next_purge(&self) -> Option<ObjectId> {
        let purges = &self.purges;
        if !purges.is_due() || purges.examined >= PURGE_PAGE {
            return None;
        }
        let other = purges.queues().find(|id| *id != purges.turn);
        Some(other.unwrap_or(purges.turn))
    }

    /// A new step begins.
    pub(crate) const fn renew_purge_page(&mut self) {
        self.purges.examined = 0;
    }

    pub(crate) const fn pause_purges(&mut self, is_paused: bool) {
        self.purges.is_paused = is_paused;
    }

    pub(crate) fn has_purges(&self) -> bool {
        !self.purges.by_queue.is_empty()
    }

    /// See [`QueueState::is_purged`].
    pub(crate) fn is_purged(&self, queue: ObjectId, sequence: Sequence) -> bool {
        self.has_purges() && self.get(queue).is_some_and(|q| q.is_purged(sequence))
    }
}
