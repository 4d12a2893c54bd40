//! Tells the readers of a queue about new messages over several steps, when they are too many for one.
//!
//! The messages are kept as numbered spans, and a *sweep* visits the queue's requests and parked walks a page at a time.
//!
//! Invariants:
//! - A walk notes the spans that it has missed before it continues, so it keeps its order even if the sweep has not reached it.
//! - A span is dropped only after a whole sweep that began after its last change.

use ferrymq_types::ObjectId;

use super::Requests;
use super::pending::Pending;
use super::selection::Walker;
use super::walk::Walk;
use crate::api::{ConnectionId, HandleId, RequestId};
use crate::entry::Key;
use crate::limits::{SELECTION_FEW_WALKS, SELECTION_STEP_MAX, SELECTIONS_STEP_MAX};
use crate::queues::{Wanted, Woken};
use crate::work::{BTreeMap, VecDeque};

/// The readers that have missed a span.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Readers {
    /// Walks that are parked, or wait for the store or for their turn.
    Resting,
    /// Requests that wait for a message.
    Waiting,
}

/// The first and last message and the number of the last change, by readers and rank.
type Spans = BTreeMap<(Readers, u8), (Key, Key, u64)>;

#[derive(Debug, Default)]
struct Sweep {
    /// The next reader to visit; `None` before the first page.
    from: Option<Walker>,
    spans: Spans,
    /// For the sweep after this one.
    later: Spans,
}

#[derive(Debug, Default)]
pub(super) struct Sweeps {
    by_queue: BTreeMap<ObjectId, Sweep>,
    turns: VecDeque<ObjectId>,
    last_span: u64,
}

impl Sweeps {
    pub(super) fn is_empty(&self) -> bool {
        self.by_queue.is_empty()
    }

    pub(super) fn has(&self, queue: ObjectId) -> bool {
        self.by_queue.contains_key(&queue)
    }

    pub(super) const fn last_span(&self) -> u64 {
        self.last_span
    }

    pub(super) fn add(&mut self, readers: Readers, Woken { queue, key, .. }: Woken) {
        if !self.has(queue) {
            self.turns.push_back(queue);
        }
        self.last_span = self.last_span.saturating_add(1);
        let spans = &mut self.by_queue.entry(queue).or_default().later;
        let span = spans.entry((readers, key.rank)).or_insert((key, key, 0));
        *span = (span.0.min(key), span.1.max(key), self.last_span);
    }

    /// Gives a walk the spans that it has missed while it was among `readers`.
    pub(super) fn inform(
        &self,
        queue: ObjectId,
        readers: Readers,
        walk: &mut Walk,
        wanted: &Wanted,
    ) {
        let Some(sweep) = self.by_queue.get(&queue) else {
            return;
        };
        let seen = walk.see_spans(self.last_span);
        for (&(missed_by, _), &(first, last, number)) in sweep.spans.iter().chain(&sweep.later) {
            if missed_by == readers && number > seen {
                walk.note(first, last, wanted);
            }
        }
    }
}

impl Requests {
    /// Whether this step may offer a message to another waiting request, after `earlier` ones. If not, a sweep offers it to the rest.
    pub(crate) fn may_offer(&mut self, woken: Woken, earlier: usize) -> bool {
        let is_many = earlier >= SELECTION_FEW_WALKS;
        if self.offered >= SELECTIONS_STEP_MAX && (is_many || self.sweeps.has(woken.queue)) {
            self.sweeps.add(Readers::Waiting, woken);
            return false;
        }
        self.offered = self.offered.saturating_add(usize::from(is_many));
        true
    }

    /// Gives a request the spans that it has missed. During a sweep, returns which kind of reader it is.
    pub(super) fn inform(&mut self, id: RequestId) -> Option<Readers> {
        if self.sweeps.is_empty() {
            return None;
        }
        let pending = self.pending.get_mut(&id)?;
        let waiting = match pending {
            Pending::Get(p) => p.waiting,
            Pending::Browse(p) => p.waiting,
            Pending::SenderGet(_)
            | Pending::DeadLetter(_)
            | Pending::Move(_)
            | Pending::Retained(_) => None,
        };
        let readers = if waiting.is_some_and(|(until, _)| self.waits.contains(&(until, id))) {
            Readers::Waiting
        } else {
            Readers::Resting
        };
        let queue = pending.queue();
        if let Some((walk, wanted)) = pending.search() {
            self.sweeps.inform(queue, readers, walk, wanted);
        }
        Some(readers)
    }

    /// Visits a page of one queue's readers. Waiting requests that have missed a message join the round.
    pub(super) fn sweep_page(&mut self) -> Option<()> {
        let queue = self.sweeps.turns.pop_front()?;
        let sweep = self.sweeps.by_queue.get_mut(&queue)?;
        if sweep.from.is_none() {
            sweep.spans = std::mem::take(&mut sweep.later);
        }
        let from = sweep.from.unwrap_or(Walker::Request(RequestId(0)));
        let wakes = sweep
            .spans
            .keys()
            .chain(sweep.later.keys())
            .any(|it| it.0 == Readers::Waiting);
        let (page, next) = self.page_of_readers(queue, from);
        for walker in page {
            match walker {
                Walker::Request(id) => {
                    if self.inform(id) == Some(Readers::Waiting) && wakes {
                        self.round.insert(id);
                    }
                }
                Walker::Parked(connection, handle) => {
                    self.inform_parked((queue, connection, handle))
                }
            }
        }
        let sweep = self.sweeps.by_queue.get_mut(&queue)?;
        sweep.from = next;
        if next.is_none() && sweep.later.is_empty() {
            self.sweeps.by_queue.remove(&queue);
        } else {
            self.sweeps.turns.push_back(queue);
        }
        Some(())
    }

    /// Also returns the first reader of the next page.
    fn page_of_readers(&self, queue: ObjectId, from: Walker) -> (Vec<Walker>, Option<Walker>) {
        let (request, parked) = match from {
            Walker::Request(id) => (Some(id), (queue, ConnectionId(0), HandleId(0))),
            Walker::Parked(connection, handle) => (None, (queue, connection, handle)),
        };
        let requests = request
            .into_iter()
            .flat_map(|id| self.pending_by_queue.range((queue, id)..));
        let requests = requests.map_while(|it| (it.0 == queue).then_some(Walker::Request(it.1)));
        let parked = self
            .parked
            .range(parked..)
            .map_while(|(it, _)| (it.0 == queue).then_some(Walker::Parked(it.1, it.2)));
        let mut all = requests.chain(parked);
        (all.by_ref().take(SELECTION_STEP_MAX).collect(), all.next())
    }
}
