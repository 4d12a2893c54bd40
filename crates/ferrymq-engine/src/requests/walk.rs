//! Selecting: a get or a browse with a selector walks its queue in the order of delivery, past what does not match.
//!
//! A walk judges rows, never bodies. It takes a bounded number of messages a step and goes on at the next tick; rows that are
//! not in memory are read in batches, and nothing is locked meanwhile. What becomes available behind a walk that is under way
//! is noted and judged before the walk goes on, so that a get has the first message that matches. A get that waits has walked
//! to the end: from then on it judges arrivals alone. A consumer asks again and again through its handle: its walk goes on.
//!
//! A selector that requires one of some ids walks only the messages that the queue's index has for them.
//!
//! Source: IBM MQ, "Selection behavior".

use std::iter::successors;
use std::sync::Arc;

use ferrymq_selector::{QueuedFields, Selector};
use ferrymq_types::{
    Message, MessageDescriptor, MessageRow, ObjectId, Position, Sequence, Timestamp,
};

use super::Requests;
use crate::api::{Event, FetchId, Step};
use crate::bodies::Bodies;
use crate::entry::{Entry, Key};
use crate::limits::{
    SELECTION_BEHIND_MAX, SELECTION_REPORTED, SELECTION_ROWS_MAX, SELECTION_STEP_MAX,
    SELECTIONS_STEP_MAX,
};
use crate::queues::{Equality, QueueState, Queues, Reach, Wanted};
use crate::work::{BTreeMap, BTreeSet};

/// Where a get or a browse with a selector is.
#[derive(Debug)]
pub(crate) struct Walk {
    selector: Arc<Selector>,
    equality: Option<Equality>,
    /// Where it began: a browse never sees what is in front of that.
    from: Option<Key>,
    /// All up to here is judged.
    after: Option<Key>,
    /// What became available up to there meanwhile, as spans from a first place to a last one of the same rank.
    behind: BTreeMap<Key, Key>,
    /// [`Queues::woken_count`] at its last [`Self::catch_up`].
    woken_seen: usize,
    /// The number of the last [span of a sweep](super::sweeps) that it knows.
    spans_seen: u64,
    /// The [`QueueState::revision`] that a get has last seen.
    revision: u32,
    /// Judgements on rows that are not in memory.
    verdicts: BTreeMap<Sequence, bool>,
    /// Rows that are being read.
    reading: Option<(FetchId, Vec<Sequence>)>,
    /// Messages that were judged, and whether operators were told that they are many.
    examined: u64,
    reported: bool,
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
    pub(crate) fn new(selector: Arc<Selector>, wanted: &Wanted, from: Option<Key>) -> Self {
        Self {
            // Any message may complete the group of one that matches.
            equality: Equality::of(&selector).filter(|_| !wanted.complete),
            selector,
            from,
            after: from,
            behind: BTreeMap::new(),
            woken_seen: 0,
            spans_seen: 0,
            revision: 0,
            verdicts: BTreeMap::new(),
            reading: None,
            examined: 0,
            reported: false,
        }
    }

    pub(crate) const fn selector(&self) -> &Arc<Selector> {
        &self.selector
    }

    pub(crate) const fn equality(&self) -> Option<&Equality> {
        self.equality.as_ref()
    }

    /// Starts over if the queue has been refiled.
    pub(crate) fn follow_refiling(&mut self, q: &QueueState) {
        if std::mem::replace(&mut self.revision, q.revision()) != q.revision() {
            self.restart();
        }
    }

    /// Returns the number of the last span that it knew before.
    pub(super) const fn see_spans(&mut self, last: u64) -> u64 {
        std::mem::replace(&mut self.spans_seen, last)
    }

    pub(super) fn await_rows(&mut self, fetch: FetchId, sequences: Vec<Sequence>) {
        self.verdicts.clear();
        self.reading = Some((fetch, sequences));
    }

    pub(super) fn take_reading(&mut self) -> Option<(FetchId, Vec<Sequence>)> {
        self.reading.take()
    }

    /// Judges the rows that it waited for. A missing one counts as a match, so that its message is read and the damage reported.
    pub(super) fn judge_rows(
        &mut self,
        q: &QueueState,
        rows: Vec<(Sequence, Box<MessageRow>)>,
        now: Timestamp,
    ) {
        let asked = self.reading.iter().flat_map(|(_, asked)| asked);
        self.verdicts
            .extend(asked.map(|sequence| (*sequence, true)));
        for (sequence, row) in rows {
            if let Some(entry) = q.entry(sequence)
                && self.verdicts.get(&sequence) == Some(&true)
            {
                let verdict = self.judge(&row.descriptor, &row.header, &entry, now);
                self.verdicts.insert(sequence, verdict);
            }
        }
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
        self.pass_to(key, || Some(successor(key)));
    }

    /// Passes a message. If a span begins with it, the span continues at `next`.
    fn pass_to(&mut self, key: Key, next: impl FnOnce() -> Option<Key>) {
        match self.behind.remove(&key) {
            Some(last) if key < last => self.revisit(next().unwrap_or(Key::LAST), last),
            Some(_) => {}
            None => self.after = Some(key),
        }
        self.verdicts.remove(&key.sequence);
    }

    /// Messages of one rank became available. One that completes a group makes others available with it.
    pub(super) fn note(&mut self, first: Key, last: Key, wanted: &Wanted) {
        // What was judged before may have another backout count now.
        while let Some((&stale, _)) = self.verdicts.range(first.sequence..=last.sequence).next() {
            self.verdicts.remove(&stale);
        }
        if wanted.complete {
            self.restart();
        } else {
            self.revisit(first, last);
        }
    }

    /// Notes the messages that the engine has yet to announce in this step, and returns their number. Keys become free in any order, and
    /// also through this get: when it takes, expires or dead-letters a message.
    fn catch_up(&mut self, queues: &Queues, queue: ObjectId) -> usize {
        let seen = std::mem::replace(&mut self.woken_seen, queues.woken_count());
        let mut count = 0_usize;
        for woken in queues.woken_since(seen).filter(|it| it.queue == queue) {
            self.revisit(woken.key, woken.key);
            count = count.saturating_add(1);
        }
        count
    }

    fn revisit(&mut self, first: Key, last: Key) {
        let first = self.from.map_or(first, |from| first.max(successor(from)));
        let Some(last) = self.after.min(Some(last)).filter(|last| first <= *last) else {
            return;
        };
        let end = self.behind.entry(first).or_insert(last);
        *end = last.max(*end);
        if self.behind.len() > SELECTION_BEHIND_MAX {
            self.merge_spans();
        }
    }

    /// Leaves one span for each rank.
    fn merge_spans(&mut self) {
        for (first, last) in std::mem::take(&mut self.behind) {
            let same_rank = self
                .behind
                .keys()
                .next_back()
                .filter(|it| it.rank == first.rank);
            let first = same_rank.copied().unwrap_or(first);
            let end = self.behind.entry(first).or_insert(last);
            *end = last.max(*end);
        }
    }

    /// For another request: what is counted is counted anew.
    pub(super) const fn begin_request(&mut self) {
        self.examined = 0;
        self.reported = false;
    }

    /// From where it began again.
    pub(super) fn restart(&mut self) {
        self.begin_behind(self.from);
    }

    /// From another place on.
    pub(super) fn begin_behind(&mut self, from: Option<Key>) {
        self.from = from;
        self.after = from;
        self.behind.clear();
    }
}

const fn successor(key: Key) -> Key {
    Key {
        rank: key.rank,
        sequence: Sequence::new(key.sequence.get().saturating_add(1)),
    }
}

impl Requests {
    /// Whether walks may pass more messages in this step.
    pub(super) const fn may_walk(&self) -> bool {
        self.walked < SELECTIONS_STEP_MAX
    }

    /// Goes on with a walk.
    pub(crate) fn walk_on(
        &mut self,
        (bodies, queues): (&Bodies, &Queues),
        now: Timestamp,
        queue: ObjectId,
        wanted: &Wanted,
        rejected: &BTreeSet<Sequence>,
        walk: &mut Walk,
    ) -> Walked {
        let Some(q) = queues.get(queue) else {
            return Walked::End;
        };
        let may_walk = self.may_walk();
        let wanted = &Wanted {
            selected: walk.equality().and_then(Equality::id),
            ..*wanted
        };
        let equality = walk.equality.clone();
        let find = |after| match equality.as_ref().and_then(Equality::ids) {
            Some(ids) => {
                let each = ids.map(|id| Wanted {
                    selected: Some(id),
                    ..*wanted
                });
                each.filter_map(|it| q.find(&it, after, rejected)).min()
            }
            None => q.find(wanted, after, rejected),
        };
        // Each id costs a lookup for every message.
        let cost = equality
            .as_ref()
            .and_then(Equality::ids)
            .map_or(1, Iterator::count);
        let share = SELECTION_STEP_MAX.div_ceil(cost);
        walk.see_spans(self.sweeps.last_span());
        if q.is_keyed() && matches!(wanted.reach, Reach::Get(_)) {
            if !may_walk {
                return Walked::Pause;
            }
            // So that one consumer still gets a full batch after a large commit.
            let noted = walk.catch_up(queues, queue).min(SELECTION_ROWS_MAX);
            self.walked = self.walked.saturating_add(noted);
        }
        let barrier = q.barrier();
        // Even in a full step a waiter judges the message that woke it, or a later waiter would overtake it.
        let messages_max = if may_walk { share } else { 1 };
        for _ in 0..messages_max {
            let noted = walk.behind.keys().next().copied();
            let noted = noted.filter(|key| barrier.is_none_or(|barrier| *key < barrier));
            let Some(key) = noted.or_else(|| find(walk.after)) else {
                if barrier.is_none() {
                    walk.after = Some(Key::LAST);
                }
                return Walked::End;
            };
            let next = || find(Some(key)).or(barrier);
            let entry = q.available(key).filter(|entry| {
                wanted.may_be(entry)
                    && q.is_in_order(wanted, entry)
                    && q.is_within_reach(wanted, key.sequence)
                    && !rejected.contains(&key.sequence)
            });
            let Some(entry) = entry else {
                walk.pass_to(key, next);
                self.walked = self.walked.saturating_add(cost);
                continue;
            };
            if entry.is_expired(now) && !q.keeps_expired() {
                return Walked::Found(key);
            }
            let verdict = match walk.verdicts.get(&key.sequence) {
                Some(verdict) => *verdict,
                None => match bodies.get(key.sequence) {
                    Some(message) => walk.judge(&message.descriptor, message.front(), &entry, now),
                    None if !may_walk => break,
                    None => {
                        let rows = rows_to_read(bodies, q, find, share, walk);
                        self.walked = self.walked.saturating_add(rows.len().saturating_mul(cost));
                        return Walked::Rows(rows);
                    }
                },
            };
            if verdict {
                return Walked::Found(key);
            }
            walk.pass_to(key, next);
            self.walked = self.walked.saturating_add(cost);
        }
        Walked::Pause
    }
}

/// The next messages of a walk that are not in memory.
fn rows_to_read(
    bodies: &Bodies,
    q: &QueueState,
    find: impl Fn(Option<Key>) -> Option<Key>,
    messages_max: usize,
    walk: &Walk,
) -> Vec<Sequence> {
    let next = |key: &Key| find(Some(*key));
    let behind = walk.behind.iter().flat_map(|(first, last)| {
        successors(Some(*first), next).take_while(move |key| key <= last)
    });
    let ahead = successors(find(walk.after), next);
    let (mut rows, mut previous) = (Vec::new(), None);
    for key in behind.chain(ahead).take(messages_max) {
        // Spans may overlap.
        if previous < Some(key) && bodies.get(key.sequence).is_none() && q.available(key).is_some()
        {
            previous = Some(key);
            rows.push(key.sequence);
            if rows.len() == SELECTION_ROWS_MAX {
                break;
            }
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
