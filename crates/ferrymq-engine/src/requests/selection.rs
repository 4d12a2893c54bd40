//! Selecting: a get or a browse with a selector walks its queue in the order of delivery, past what does not match.
//!
//! A walk judges rows, never bodies. It takes a bounded number of messages a step and goes on at the next tick; rows that are
//! not in memory are read in batches, and nothing is locked meanwhile. What becomes available behind a walk that is under way
//! is noted and judged before the walk goes on, so that a get has the first message that matches. A get that waits has walked
//! to the end: from then on it judges arrivals alone. A consumer asks again and again through its handle: its walk goes on.
//!
//! Source: IBM MQ, "Selection behavior".

use std::sync::Arc;

use ferrymq_selector::{QueuedFields, Selector};
use ferrymq_types::{
    Message, MessageDescriptor, MessageRow, ObjectId, Position, QueueName, ReasonCode, Sequence,
    Timestamp,
};

use super::Requests;
use super::fetches::RowsFor;
use super::pending::{Pending, PendingGet};
use crate::api::{ConnectionId, Event, Failure, FetchId, Get, HandleId, RequestId, Source, Step};
use crate::bodies::Bodies;
use crate::entry::{Entry, Key};
use crate::limits::{
    SELECTION_BEHIND_MAX, SELECTION_REPORTED, SELECTION_ROWS_MAX, SELECTION_STEP_MAX,
    SELECTIONS_MAX,
};
use crate::queues::{Queues, Reach, Wanted, Woken};
use crate::work::{BTreeMap, BTreeSet};

/// Where a get or a browse with a selector is.
#[derive(Debug)]
pub(crate) struct Walk {
    selector: Arc<Selector>,
    /// Where it began: a browse never sees what is in front of that.
    from: Option<Key>,
    /// All up to here is judged.
    after: Option<Key>,
    /// What became available up to there meanwhile.
    behind: BTreeSet<Key>,
    /// [`Queues::woken_count`] at its last [`Self::catch_up`].
    woken_seen: usize,
    /// Judgements on rows that are not in memory.
    verdicts: BTreeMap<Sequence, bool>,
    /// Rows that are being read.
    reading: Option<(FetchId, Vec<Sequence>)>,
    /// Messages that were judged, and whether operators were told that they are many.
    examined: u64,
    reported: bool,
}

/// The walk of a consumer between two requests: it goes on where it was, so that a deep queue is walked once, not once for each
/// batch of messages.
#[derive(Debug)]
pub(crate) struct Parked {
    walk: Box<Walk>,
    /// What it looks for: a request for something else begins anew.
    wanted: Wanted,
}

/// What a walk came to in this step.
pub(crate) enum Walked {
    /// The next message that matches; or one that has expired.
    Found(Key),
    /// There is none.
    End,
    /// Rows of these are needed.
    Rows(Vec<Sequence>),
    /// It has gone far enough for this step.
    Pause,
}

impl Walk {
    pub(crate) fn new(selector: Arc<Selector>, from: Option<Key>) -> Self {
        Self {
            selector,
            from,
            after: from,
            behind: BTreeSet::new(),
            woken_seen: 0,
            verdicts: BTreeMap::new(),
            reading: None,
            examined: 0,
            reported: false,
        }
    }

    pub(crate) const fn selector(&self) -> &Arc<Selector> {
        &self.selector
    }

    pub(crate) const fn examined(&self) -> u64 {
        self.examined
    }

    fn judge(
        &mut self,
        descriptor: &MessageDescriptor,
        header: &[u8],
        entry: &Entry,
        now: Timestamp,
    ) -> bool {
        self.examined = self.examined.saturating_add(1);
        self.selector.matches(&QueuedFields::new(
            descriptor,
            header,
            entry.backout_count,
            now,
        ))
    }

    /// Whether a message that was read matches. One that does not is passed over from now on.
    pub(crate) fn confirm(
        &mut self,
        sequence: Sequence,
        message: &Message,
        entry: &Entry,
        now: Timestamp,
    ) -> bool {
        let fields = QueuedFields::new(
            &message.descriptor,
            message.front(),
            entry.backout_count,
            now,
        );
        let matches = self.selector.matches(&fields);
        if matches {
            self.verdicts.remove(&sequence);
        } else {
            self.verdicts.insert(sequence, false);
        }
        matches
    }

    pub(crate) fn pass(&mut self, key: Key) {
        if !self.behind.remove(&key) {
            self.after = Some(key);
        }
        self.verdicts.remove(&key.sequence);
    }

    /// A message became available. One that completes a group makes others available with it.
    pub(crate) fn note(&mut self, key: Key, wanted: &Wanted) {
        // What was judged before may have another backout count now.
        self.verdicts.remove(&key.sequence);
        if wanted.complete {
            self.restart();
        } else {
            self.revisit(key);
        }
    }

    /// Notes the messages that the engine has yet to announce in this step. Keys become free in any order, and also through this get:
    /// when it takes, expires or dead-letters a message.
    fn catch_up(&mut self, queues: &Queues, queue: ObjectId) {
        let seen = std::mem::replace(&mut self.woken_seen, queues.woken_count());
        for woken in queues.woken_since(seen).filter(|it| it.queue == queue) {
            self.revisit(woken.key);
        }
    }

    fn revisit(&mut self, key: Key) {
        if self.from.is_none_or(|from| key > from) && self.after.is_some_and(|after| key <= after) {
            self.behind.insert(key);
            if self.behind.len() > SELECTION_BEHIND_MAX {
                self.restart();
            }
        }
    }

    /// For another request: what is counted is counted anew.
    const fn begin_request(&mut self) {
        self.examined = 0;
        self.reported = false;
    }

    /// From where it began again.
    fn restart(&mut self) {
        self.begin_behind(self.from);
    }

    /// From another place on.
    pub(super) fn begin_behind(&mut self, from: Option<Key>) {
        self.from = from;
        self.after = from;
        self.behind.clear();
    }
}

impl Requests {
    /// The walk of a get: where the one before of its consumer was, or at the first message.
    pub(crate) fn walk_of_get(
        &mut self,
        (queue, connection): (ObjectId, ConnectionId),
        get: &Get,
        wanted: &Wanted,
        selector: Arc<Selector>,
    ) -> Box<Walk> {
        if let (Source::Handle(handle), Some(_)) = (&get.source, get.many)
            && let Some(mut parked) = self.parked.remove(&(queue, connection, *handle))
            && parked.wanted == *wanted
        {
            parked.walk.begin_request();
            return parked.walk;
        }
        Box::new(Walk::new(selector, None))
    }

    /// A consumer has been given messages: its walk stays where it is until it asks for more.
    pub(crate) fn park_walk(&mut self, p: &mut PendingGet) {
        if let (Source::Handle(handle), Some(walk)) = (&p.get.source, p.walk.take()) {
            let parked = Parked {
                walk,
                wanted: p.wanted,
            };
            self.parked.insert((p.queue, p.connection, *handle), parked);
        }
    }

    /// The walks of consumers of a queue that have not asked again.
    fn parked_walks(&mut self, queue: ObjectId) -> impl Iterator<Item = &mut Parked> {
        let first = (queue, ConnectionId(0), HandleId(0));
        let last = (queue, ConnectionId(u64::MAX), HandleId(u64::MAX));
        self.parked
            .range_mut(first..=last)
            .map(|(_, parked)| parked)
    }

    /// Whether [`Self::note_walks`] has a walk to inform.
    pub(crate) fn has_walks_on(&mut self, queue: ObjectId) -> bool {
        let ids = (queue, RequestId(0))..=(queue, RequestId(u64::MAX));
        self.walks.range(ids).next().is_some() || self.parked_walks(queue).next().is_some()
    }

    /// Whether one more walk may be under way: else 9004.
    pub(crate) fn check_walks(&self, name: &QueueName) -> Result<(), Failure> {
        if self.walks.len() >= SELECTIONS_MAX {
            return Err(Failure::of(ReasonCode::LIMIT_EXCEEDED, name));
        }
        Ok(())
    }

    /// A walk rests until rows are read, or until the next tick.
    pub(crate) fn rest_walk(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        mut pending: Pending,
        rows: Option<Vec<Sequence>>,
    ) {
        let queue = pending.queue();
        match rows {
            Some(sequences) => {
                let fetch = self.read_rows(step, RowsFor::Walk(id), queue, sequences.clone());
                if let Some(walk) = pending.walk() {
                    walk.verdicts.clear();
                    walk.reading = Some((fetch, sequences));
                }
            }
            None => {
                self.paused.insert(id);
            }
        }
        self.walks.insert((queue, id));
        self.wait(id, pending);
    }

    /// A request is taken up again: its walk rests no more.
    pub(super) fn wake_walk(&mut self, id: RequestId, pending: &mut Pending) {
        let queue = pending.queue();
        let Some(walk) = pending.walk() else {
            return;
        };
        if let Some((fetch, _)) = walk.reading.take() {
            self.row_reads.remove(&fetch);
        }
        self.paused.remove(&id);
        self.walks.remove(&(queue, id));
    }

    /// A message became available: walks that have passed its place come back to it.
    pub(crate) fn note_walks(&mut self, woken: Woken) {
        let ids = (woken.queue, RequestId(0))..=(woken.queue, RequestId(u64::MAX));
        for (_, id) in self.walks.range(ids) {
            match self.pending.get_mut(id) {
                Some(Pending::Get(p)) => p.note(woken.key),
                Some(Pending::Browse(p)) => p.note(woken.key),
                // These do not walk.
                Some(
                    Pending::SenderGet(_)
                    | Pending::DeadLetter(_)
                    | Pending::Move(_)
                    | Pending::Retained(_),
                )
                | None => {}
            }
        }
        for parked in self.parked_walks(woken.queue) {
            parked.walk.note(woken.key, &parked.wanted);
        }
    }

    /// The order of a queue changed: its walks begin anew.
    pub(crate) fn restart_walks(&mut self, queue: ObjectId) {
        for pending in self.pending.values_mut() {
            if let Pending::Get(p) = pending
                && p.queue == queue
                && p.waiting.is_none()
                && let Some(walk) = &mut p.walk
            {
                walk.restart();
            }
        }
        for parked in self.parked_walks(queue) {
            parked.walk.restart();
        }
    }

    /// Other messages of a queue are within reach now, so all its walks begin anew. Returns the gets that must look again.
    pub(crate) fn restart_gets(&mut self, queue: ObjectId) -> Vec<RequestId> {
        self.parked.retain(|(of, ..), _| *of != queue);
        let mut gets = Vec::new();
        for (id, pending) in &mut self.pending {
            if let Pending::Get(p) = pending
                && p.queue == queue
            {
                if let Some(walk) = &mut p.walk {
                    walk.restart();
                }
                gets.extend(p.fetch.is_none().then_some(*id));
            }
        }
        gets
    }

    /// Applies the selector of a request to the rows that it waited for, and resumes it.
    pub(crate) fn resume_with_rows(
        &mut self,
        queues: &mut Queues,
        now: Timestamp,
        id: RequestId,
        rows: Vec<(Sequence, Box<MessageRow>)>,
    ) -> Option<Pending> {
        let walk = self.pending.get_mut(&id)?.walk()?;
        let asked = walk.reading.take().map_or(Vec::new(), |(_, asked)| asked);
        let mut pending = self.resume(queues, id)?;
        let queue = pending.queue();
        if let Some(walk) = pending.walk() {
            walk.verdicts.extend(asked.into_iter().map(|s| (s, true)));
            for (sequence, row) in rows {
                if let Some(entry) = queues.entry(queue, sequence)
                    && let Some(verdict) = walk.verdicts.get(&sequence)
                    && *verdict
                {
                    let verdict = walk.judge(&row.descriptor, &row.header, &entry, now);
                    walk.verdicts.insert(sequence, verdict);
                }
            }
        }
        Some(pending)
    }

    /// The order of a queue changed: browses that are under way see what is behind their cursors now.
    pub(crate) fn reorder_browses(&mut self, queues: &mut Queues, queue: ObjectId) {
        let Some(q) = queues.get(queue) else {
            return;
        };
        for pending in self.pending.values_mut() {
            if let Pending::Browse(p) = pending
                && p.queue == queue
            {
                let again = |key: Key| q.key_again(key.sequence);
                p.from = p.from.map(again);
                p.only = p.only.map(again);
                p.begin_again();
            }
        }
        if !q.browsers().is_empty() {
            queues.wake_browsers(queue);
        }
    }

    /// Has a request continue at the next tick.
    pub(crate) fn pause(&mut self, id: RequestId) {
        self.paused.insert(id);
    }

    /// Keeps a walk informed of new messages while its request waits for the store.
    pub(crate) fn track_walk(&mut self, queue: ObjectId, id: RequestId) {
        self.walks.insert((queue, id));
    }

    pub(crate) fn take_paused(&mut self) -> BTreeSet<RequestId> {
        std::mem::take(&mut self.paused)
    }

    pub(crate) fn forget_parked(
        &mut self,
        queue: ObjectId,
        connection: ConnectionId,
        handle: HandleId,
    ) {
        self.parked.remove(&(queue, connection, handle));
    }

    #[cfg(test)]
    pub(crate) fn parked_count(&self) -> usize {
        self.parked.len()
    }

    #[cfg(test)]
    pub(crate) fn has_no_walks(&self) -> bool {
        self.walks.is_empty() && self.row_reads.is_empty()
    }
}

/// Goes on with a walk.
pub(crate) fn walk_on(
    bodies: &Bodies,
    queues: &Queues,
    now: Timestamp,
    queue: ObjectId,
    wanted: &Wanted,
    rejected: &BTreeSet<Sequence>,
    walk: &mut Walk,
) -> Walked {
    let Some(q) = queues.get(queue) else {
        return Walked::End;
    };
    if q.is_keyed() && matches!(wanted.reach, Reach::Get(_)) {
        walk.catch_up(queues, queue);
    }
    let barrier = q.barrier();
    for _ in 0..SELECTION_STEP_MAX {
        let noted = walk.behind.first().copied();
        let noted = noted.filter(|key| barrier.is_none_or(|barrier| *key < barrier));
        let Some(key) = noted.or_else(|| q.find(wanted, walk.after, rejected)) else {
            if barrier.is_none() {
                walk.after = Some(Key::LAST);
            }
            return Walked::End;
        };
        let entry = q.available(key).filter(|entry| {
            wanted.may_be(entry)
                && q.is_in_order(wanted, entry)
                && q.is_within_reach(wanted, key.sequence)
                && !rejected.contains(&key.sequence)
        });
        let Some(entry) = entry else {
            walk.pass(key);
            continue;
        };
        if entry.is_expired(now) && !q.keeps_expired() {
            return Walked::Found(key);
        }
        let verdict = match walk.verdicts.get(&key.sequence) {
            Some(verdict) => *verdict,
            None => match bodies.get(key.sequence) {
                Some(message) => walk.judge(&message.descriptor, message.front(), &entry, now),
                None => {
                    return Walked::Rows(rows_to_read(
                        bodies, queues, queue, wanted, rejected, walk,
                    ));
                }
            },
        };
        if verdict {
            return Walked::Found(key);
        }
        walk.pass(key);
    }
    Walked::Pause
}

/// The next messages of a walk that are not in memory.
fn rows_to_read(
    bodies: &Bodies,
    queues: &Queues,
    queue: ObjectId,
    wanted: &Wanted,
    rejected: &BTreeSet<Sequence>,
    walk: &Walk,
) -> Vec<Sequence> {
    let mut rows = Vec::new();
    let Some(q) = queues.get(queue) else {
        return rows;
    };
    let is_read = |key: &Key| bodies.get(key.sequence).is_none();
    let behind = walk.behind.iter().copied().filter(is_read);
    rows.extend(behind.take(SELECTION_ROWS_MAX).map(|key| key.sequence));
    let mut after = walk.after;
    for _ in 0..SELECTION_STEP_MAX {
        if rows.len() >= SELECTION_ROWS_MAX {
            break;
        }
        after = q.find(wanted, after, rejected);
        match after {
            Some(key) if is_read(&key) => rows.push(key.sequence),
            Some(_) => {}
            None => break,
        }
    }
    rows
}

/// A walk came to its end: operators hear of a long one, once.
pub(crate) fn report_walk(queues: &Queues, step: &mut Step<'_>, queue: ObjectId, walk: &mut Walk) {
    if walk.examined >= SELECTION_REPORTED
        && !walk.reported
        && let Some(q) = queues.get(queue)
    {
        walk.reported = true;
        let (queue, examined) = (q.name().clone(), walk.examined);
        step.report(Position::ZERO, Event::LongSelection { queue, examined });
    }
}
