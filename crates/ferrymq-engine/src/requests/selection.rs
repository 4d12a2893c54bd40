//! Walks that are not among their queue's waiters: they wait for rows, for their turn, or for their consumer's next request.
//!
//! Invariants:
//! - Before such a walk continues, it has a note of every message that became available and may match.
//! - Paused walks continue in rounds, and the reads of scans start in the order in which they were asked for. No walk is refused.

use std::sync::Arc;

use ferrymq_selector::Selector;
use ferrymq_types::{MessageRow, ObjectId, Sequence, Timestamp};

use super::Requests;
use super::fetches::RowsFor;
use super::pending::{Pending, PendingGet};
use super::sweeps::Readers;
use super::walk::Walk;
use crate::api::{ConnectionId, Effect, Get, HandleId, RequestId, Source, Step};
use crate::bodies::Bodies;
use crate::entry::Key;
use crate::limits::{SELECTION_FEW_WALKS, SELECTION_NOTES_MAX, SELECTION_READS_MAX};
use crate::queues::{Equality, Queues, Wanted, Woken};

/// Where a walk is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Walker {
    Request(RequestId),
    Parked(ConnectionId, HandleId),
}

/// The walk of a consumer between two requests: it goes on where it was, so that a deep queue is walked once, not once for each
/// batch of messages.
#[derive(Debug)]
pub(crate) struct Parked {
    walk: Box<Walk>,
    /// What it looks for: a request for something else begins anew.
    wanted: Wanted,
}

impl Requests {
    pub(crate) const fn begin_step(&mut self) {
        self.walked = 0;
        self.noted = 0;
        self.offered = 0;
    }

    /// The walk of a get: where the one before of its consumer was, or at the first message.
    pub(crate) fn walk_of_get(
        &mut self,
        (queue, connection): (ObjectId, ConnectionId),
        get: &Get,
        wanted: &Wanted,
        selector: Arc<Selector>,
    ) -> Box<Walk> {
        if let (Source::Handle(handle), Some(_)) = (&get.source, get.many)
            && let Some(mut parked) = self.unpark(queue, connection, *handle)
            && parked.wanted == *wanted
        {
            parked.walk.begin_request();
            return parked.walk;
        }
        Box::new(Walk::new(selector, wanted, None))
    }

    /// A consumer has been given messages: its walk stays where it is until it asks for more.
    pub(crate) fn park_walk(&mut self, p: &mut PendingGet) {
        if let (Source::Handle(handle), Some(walk)) = (&p.get.source, p.walk.take()) {
            self.unpark(p.queue, p.connection, *handle);
            self.track(p.queue, Walker::Parked(p.connection, *handle), &walk);
            let parked = Parked {
                walk,
                wanted: p.wanted,
            };
            self.parked.insert((p.queue, p.connection, *handle), parked);
        }
    }

    fn unpark(
        &mut self,
        queue: ObjectId,
        connection: ConnectionId,
        handle: HandleId,
    ) -> Option<Parked> {
        self.inform_parked((queue, connection, handle));
        let parked = self.parked.remove(&(queue, connection, handle))?;
        self.untrack(queue, Walker::Parked(connection, handle), &parked.walk);
        Some(parked)
    }

    pub(super) fn inform_parked(&mut self, place: (ObjectId, ConnectionId, HandleId)) {
        if self.sweeps.has(place.0)
            && let Some(Parked { walk, wanted }) = self.parked.get_mut(&place)
        {
            self.sweeps.inform(place.0, Readers::Resting, walk, wanted);
        }
    }

    fn track(&mut self, queue: ObjectId, walker: Walker, walk: &Walk) {
        self.walks
            .entry(queue)
            .or_default()
            .insert(walk.equality(), walker);
    }

    fn untrack(&mut self, queue: ObjectId, walker: Walker, walk: &Walk) {
        if let Some(walks) = self.walks.get_mut(&queue) {
            walks.remove(walk.equality(), walker);
            if walks.is_empty() {
                self.walks.remove(&queue);
            }
        }
    }

    /// Whether [`Self::note_walks`] has a walk to inform.
    pub(crate) fn has_walks_on(&self, queue: ObjectId) -> bool {
        self.walks.contains_key(&queue)
    }

    /// A walk rests until rows are read, or until the next round.
    pub(crate) fn rest_walk(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        mut pending: Pending,
        rows: Option<Vec<Sequence>>,
    ) {
        let queue = pending.queue();
        if let Some(walk) = pending.walk() {
            self.track_walk(queue, id, walk);
            match rows {
                // A requester's reply does not wait behind scans.
                Some(sequences)
                    if sequences.len() == 1
                        && walk.equality().and_then(Equality::ids).is_some() =>
                {
                    let fetch = self.read_rows(step, RowsFor::Walk(id), queue, sequences.clone());
                    walk.await_rows(fetch, sequences);
                }
                Some(sequences) => {
                    let fetch = self.next_fetch();
                    walk.await_rows(fetch, sequences.clone());
                    self.row_reads.insert(fetch, RowsFor::Walk(id));
                    self.queued_reads.insert(fetch, (queue, sequences));
                    self.start_reads(step);
                }
                None => self.pause(id),
            }
        }
        self.wait(id, pending);
    }

    /// Asks the store for the rows of the walks whose turn has come.
    pub(crate) fn start_reads(&mut self, step: &mut Step<'_>) {
        while self.started_reads.len() < SELECTION_READS_MAX
            && let Some((fetch, (queue, sequences))) = self.queued_reads.pop_first()
        {
            self.started_reads.insert(fetch);
            step.effects.push(Effect::ReadRows {
                fetch,
                queue,
                sequences,
            });
        }
    }

    /// A request is taken up again: its walk rests no more.
    pub(super) fn wake_walk(&mut self, id: RequestId, pending: &mut Pending) {
        self.round.remove(&id);
        let queue = pending.queue();
        let Some(walk) = pending.walk() else {
            return;
        };
        if let Some((fetch, _)) = walk.take_reading() {
            self.row_reads.remove(&fetch);
            self.queued_reads.remove(&fetch);
        }
        self.paused.remove(&id);
        self.untrack(queue, Walker::Request(id), walk);
    }

    /// A message became available: walks that have passed its place come back to it.
    pub(crate) fn note_walks(&mut self, bodies: &Bodies, queues: &Queues, woken: Woken) {
        let Woken { queue, key, .. } = woken;
        let Some(walks) = self.walks.get(&queue) else {
            return;
        };
        let Some(entry) = queues.get(queue).and_then(|q| q.available(key)) else {
            return;
        };
        let room = SELECTION_NOTES_MAX.saturating_sub(self.noted);
        if room == 0 && self.sweeps.has(queue) {
            return self.sweeps.add(Readers::Resting, woken);
        }
        let message = bodies.get(key.sequence).map(|message| &**message);
        let first = Walker::Request(RequestId(0));
        let (walkers, has_more) = {
            let mut all = walks.candidates(&entry, message, first).flatten();
            let some = all.by_ref().take(room.saturating_add(SELECTION_FEW_WALKS));
            (Vec::from_iter(some), all.next().is_some())
        };
        let beyond_few = walkers.len().saturating_sub(SELECTION_FEW_WALKS);
        self.noted = self.noted.saturating_add(beyond_few);
        if has_more {
            return self.sweeps.add(Readers::Resting, woken);
        }
        for walker in walkers {
            self.note(queue, walker, key);
        }
    }

    fn note(&mut self, queue: ObjectId, walker: Walker, key: Key) {
        let found = match walker {
            Walker::Request(id) => self.pending.get_mut(&id).and_then(Pending::search),
            Walker::Parked(connection, handle) => {
                let parked = self.parked.get_mut(&(queue, connection, handle));
                parked.map(|parked| (&mut *parked.walk, &parked.wanted))
            }
        };
        if let Some((walk, wanted)) = found {
            walk.note(key, key, wanted);
        }
    }

    /// Whether a get or a browse can be resumed after its queue was refiled. The others go on by themselves.
    pub(crate) fn may_look_again(&self, id: RequestId) -> bool {
        match self.pending.get(&id) {
            Some(Pending::Get(p)) => p.fetch.is_none(),
            Some(Pending::Browse(p)) => {
                p.awaits_order
                    || p.waiting
                        .is_some_and(|(until, _)| self.waits.contains(&(until, id)))
            }
            Some(
                Pending::SenderGet(_)
                | Pending::DeadLetter(_)
                | Pending::Move(_)
                | Pending::Retained(_),
            )
            | None => false,
        }
    }

    /// Applies the selector of a request to the rows that it waited for, and resumes it.
    pub(crate) fn resume_with_rows(
        &mut self,
        queues: &mut Queues,
        now: Timestamp,
        id: RequestId,
        rows: Vec<(Sequence, Box<MessageRow>)>,
    ) -> Option<Pending> {
        // First, because a note discards the verdicts in its span.
        self.inform(id);
        let pending = self.pending.get_mut(&id)?;
        if let Some(q) = queues.get(pending.queue()) {
            pending.walk()?.judge_rows(q, rows, now);
        }
        self.resume(queues, id)
    }

    /// Has a request continue in the next round.
    pub(crate) fn pause(&mut self, id: RequestId) {
        self.paused.insert(id);
    }

    /// Keeps a walk informed of new messages while its request waits for the store.
    pub(crate) fn track_walk(&mut self, queue: ObjectId, id: RequestId, walk: &Walk) {
        self.track(queue, Walker::Request(id), walk);
    }

    pub(crate) fn has_paused(&self) -> bool {
        !self.paused.is_empty() || !self.round.is_empty() || !self.sweeps.is_empty()
    }

    /// Begins the next round of paused requests, if the last one is over.
    pub(crate) fn begin_round(&mut self) {
        if self.round.is_empty() {
            std::mem::swap(&mut self.round, &mut self.paused);
            self.sweep_page();
        }
    }

    /// The next request of the round, if this step has room for it.
    pub(crate) fn next_turn(&mut self) -> Option<RequestId> {
        self.walked = self.walked.saturating_add(1);
        self.may_walk().then(|| self.round.pop_first())?
    }

    pub(crate) fn forget_parked(
        &mut self,
        queue: ObjectId,
        connection: ConnectionId,
        handle: HandleId,
    ) {
        self.unpark(queue, connection, handle);
    }

    #[cfg(test)]
    pub(crate) fn parked_count(&self) -> usize {
        self.parked.len()
    }

    #[cfg(test)]
    pub(crate) fn has_no_walks(&self) -> bool {
        self.walks.is_empty() && self.row_reads.is_empty() && self.started_reads.is_empty()
    }
}
