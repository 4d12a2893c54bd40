//! Refiles the messages of a queue whose order or use has changed, a page in each tick. A shallow queue is done at once.
//!
//! Invariants:
//! - The oldest messages, up to [`Filing::fifo_up_to`], are in order of arrival, and the rest by priority. A change of `MSGDLVSQ` moves
//!   that boundary, so a channel or a move always finds the messages of one priority in order.
//! - Gets and browses wait while the boundary moves. They see either the old order or the new one.

use std::ops::Bound::{Excluded, Unbounded};

use ferrymq_objects::DeliverySequence;
use ferrymq_types::{ObjectId, Sequence};

use super::{QueueState, Queues};
use crate::api::{RequestId, State};
use crate::work::{BTreeMap, BTreeSet};

const MESSAGES_PER_STEP: usize = 200;
const END: Sequence = Sequence::new(u64::MAX);

/// How the messages of one queue are filed.
#[derive(Debug, Default)]
pub(super) struct Filing {
    pub(super) fifo_up_to: Sequence,
    /// Where that boundary belongs.
    goal: Sequence,
    /// Counts the changes of order. A browse that is older finds its place again.
    order_revision: u32,
    /// Also counts those of `ORDERKEY`. The walk of an older get starts over.
    revision: u32,
}

#[derive(Debug, Default)]
struct Pass {
    /// The messages after the first and up to the second may be filed for an earlier use of the queue.
    unclassified: Option<(Sequence, Sequence)>,
    /// The queue's count of puts at the previous page.
    puts: Option<u64>,
}

/// The pending work of all queues.
#[derive(Debug, Default)]
pub(super) struct Refiling {
    passes: BTreeMap<ObjectId, Pass>,
    /// The queue of the latest page.
    turn: ObjectId,
    /// Queues whose messages have changed places in this step.
    reordered: BTreeSet<ObjectId>,
    /// Queues whose readers must look again, with the first that has not.
    unwoken: BTreeMap<ObjectId, RequestId>,
}

impl QueueState {
    pub(crate) fn is_reordering(&self) -> bool {
        self.filing.fifo_up_to != self.filing.goal
    }

    pub(crate) const fn order_revision(&self) -> u32 {
        self.filing.order_revision
    }

    pub(crate) const fn revision(&self) -> u32 {
        self.filing.revision
    }

    fn last_up_to(&self, end: Sequence) -> Option<Sequence> {
        let held = self.unavailable().last_before(end).map(|(last, _)| last);
        self.available_up_to(end).max(held)
    }

    pub(super) fn last_message(&self) -> Option<Sequence> {
        self.last_up_to(END)
    }

    /// Sets the order that [`Self::reorder`] leads to. Returns whether that is a change.
    pub(crate) fn aim_at(&mut self, order: DeliverySequence) -> bool {
        let goal = match order {
            DeliverySequence::Fifo => END,
            DeliverySequence::Priority => Sequence::ZERO,
        };
        std::mem::replace(&mut self.filing.goal, goal) != goal
    }

    /// Moves the boundary past this many messages, or to its goal.
    pub(crate) fn reorder(&mut self, messages: usize) {
        let Filing {
            fifo_up_to, goal, ..
        } = self.filing;
        let before = |it: Sequence| Sequence::new(it.get().saturating_sub(1));
        let page: Vec<_> = if fifo_up_to < goal {
            self.entries(Excluded(fifo_up_to))
                .map(|(it, _)| (it, it))
                .take(messages)
                .collect()
        } else {
            let older = std::iter::successors(self.last_up_to(fifo_up_to), |it| {
                self.last_up_to(before(*it))
            });
            older.map(|it| (it, before(it))).take(messages).collect()
        };
        for &(sequence, boundary) in &page {
            self.refile(sequence, |q| q.filing.fifo_up_to = boundary);
        }
        if page.len() < messages {
            self.filing.fifo_up_to = goal;
        }
    }
}

impl Queues {
    /// Follows the `MSGDLVSQ` of a queue. One that `is_new` has no readers.
    pub(super) fn set_order(&mut self, id: ObjectId, order: DeliverySequence, is_new: bool) {
        if let Some(q) = self.by_id.get_mut(&id)
            && q.aim_at(order)
        {
            if is_new && q.depth() == 0 {
                q.filing.fifo_up_to = q.filing.goal;
            }
            self.refile_page(id);
        }
    }

    /// Follows a change of whether the messages of a queue expire, or all count as dead letters.
    pub(super) fn reclassify(&mut self, id: ObjectId) {
        if let Some(last) = self.get(id).and_then(QueueState::last_message) {
            self.refiling.passes.entry(id).or_default().unclassified = Some((Sequence::ZERO, last));
            self.refile_page(id);
        }
    }

    /// Whether a tick would refile messages, or wake their readers.
    pub(crate) fn is_refiling(&self) -> bool {
        !self.refiling.passes.is_empty()
            || self.has_refiled()
            || self.due_key_scans().next().is_some()
    }

    /// Refiles a page of the queue whose turn it is. Returns the queue if that was its last.
    pub(crate) fn continue_refiling(&mut self) -> Option<ObjectId> {
        let Refiling { passes, turn, .. } = &self.refiling;
        let (&id, _) = passes
            .range((Excluded(*turn), Unbounded))
            .chain(passes)
            .next()?;
        self.refiling.turn = id;
        self.refile_page(id);
        (!self.refiling.passes.contains_key(&id)).then_some(id)
    }

    fn refile_page(&mut self, id: ObjectId) {
        let mut pass = self.refiling.passes.remove(&id).unwrap_or_default();
        pass.unclassified = pass
            .unclassified
            .and_then(|(after, last)| Some((self.classify_page(id, after, last)?, last)));
        let Some(q) = self.by_id.get_mut(&id) else {
            return;
        };
        let puts = q.puts.messages;
        let arrivals = puts.saturating_sub(pass.puts.replace(puts).unwrap_or(puts));
        let was_reordering = q.is_reordering();
        if was_reordering {
            // Producers could otherwise outrun the boundary.
            q.reorder(MESSAGES_PER_STEP.saturating_add(usize::try_from(arrivals).unwrap_or(0)));
            q.filing.order_revision = q.filing.order_revision.wrapping_add(1);
            self.refiling.reordered.insert(id);
        }
        if q.is_reordering() || pass.unclassified.is_some() {
            self.refiling.passes.insert(id, pass);
        }
        if was_reordering && !q.is_reordering() {
            self.restart_readers(id);
        }
    }

    /// Returns the last message of the page, if more may follow.
    fn classify_page(&mut self, id: ObjectId, after: Sequence, last: Sequence) -> Option<Sequence> {
        let q = self.by_id.get_mut(&id)?;
        let rest = q.entries(Excluded(after)).take_while(|(it, _)| *it <= last);
        let page = Vec::from_iter(rest.take(MESSAGES_PER_STEP));
        for (sequence, entry) in &page {
            q.recount_headerless(*sequence, entry);
            let Some(at) = entry.expires_at else {
                continue;
            };
            if q.keeps_expired {
                self.expiry.remove((at, id, *sequence));
            } else if matches!(entry.state, State::Available | State::Delayed) {
                self.expiry.insert((at, id, *sequence), ());
            }
        }
        self.occupancy.note_dead(q);
        page.last().map(|(it, _)| *it).filter(|it| *it < last)
    }

    pub(super) fn restart_readers(&mut self, id: ObjectId) {
        if let Some(q) = self.by_id.get_mut(&id) {
            q.filing.revision = q.filing.revision.wrapping_add(1);
        }
        self.wake_readers_from(id, RequestId(0));
    }

    pub(crate) fn wake_readers_from(&mut self, id: ObjectId, first: RequestId) {
        self.refiling.unwoken.insert(id, first);
    }

    /// Whether [`Self::next_reordered`] or [`Self::next_unwoken`] has a queue.
    pub(crate) fn has_refiled(&self) -> bool {
        !self.refiling.reordered.is_empty() || !self.refiling.unwoken.is_empty()
    }

    pub(crate) fn next_reordered(&mut self) -> Option<ObjectId> {
        self.refiling.reordered.pop_first()
    }

    pub(crate) fn next_unwoken(&mut self) -> Option<(ObjectId, RequestId)> {
        self.refiling.unwoken.pop_first()
    }
}
