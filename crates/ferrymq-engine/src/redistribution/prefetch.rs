//! Lets slow consumers that prefetch take turns across members, as they do on one queue manager.
//!
//! Their messages wait in their buffers and form no backlog that could be shared later. So each new message is assigned at once.

use ferrymq_types::{ObjectId, QueueManagerName, Sequence, Timestamp};

use super::{Redistribution, Target, Wish, is_within};
use crate::limits::{PRESENCE_INTERVAL, SLOW_WORK};
use crate::queues::{QueueState, Queues};
use crate::requests::PendingGet;
use crate::transactions::Transactions;
use crate::work::{BTreeMap, BTreeSet};

/// The pace of a queue's consumers here, and the turns of the other members.
#[derive(Debug, Default)]
pub(super) struct Prefetch {
    /// A get has asked for several messages.
    is_used: bool,
    /// Consumers count as slow until they have shown otherwise, because a first burst cannot be taken back.
    is_quick: bool,
    sample: Sample,
    /// Messages from other members that are not available yet. They have had their turn.
    arriving: BTreeSet<Sequence>,
    turns: BTreeMap<QueueManagerName, Turn>,
}

/// The period over which the pace is measured.
#[derive(Debug, Default)]
struct Sample {
    since: Timestamp,
    /// The messages that the queue would have if none had been consumed.
    messages: u64,
    has_lag: bool,
}

/// A member that has been idle while the consumers here were busy.
#[derive(Debug)]
struct Turn {
    consumers: i64,
    /// The messages that it is behind, times the number of consumers here.
    deficit: i64,
}

/// The messages that consumers have in hand, or could get.
fn unconsumed(queue: &QueueState) -> u64 {
    queue.taken().saturating_add(queue.available_len() as u64)
}

impl Prefetch {
    const fn is_slow(&self) -> bool {
        self.is_used && !self.is_quick
    }

    pub(super) const fn note_available(&mut self) {
        self.sample.messages = self.sample.messages.saturating_add(1);
    }

    pub(super) const fn note_sent(&mut self) {
        self.sample.messages = self.sample.messages.saturating_sub(1);
    }

    pub(super) fn note_arrival(&mut self, sequence: Sequence) {
        if self.is_slow() {
            self.arriving.insert(sequence);
        }
    }

    /// With `has_lag`, a consumer that asks for more has held a message for a while.
    pub(super) fn review(&mut self, queue: &QueueState, has_lag: bool, now: Timestamp) {
        self.sample.has_lag |= has_lag;
        if !is_within(Some(self.sample.since), PRESENCE_INTERVAL, now) {
            let next = Sample {
                since: now,
                messages: unconsumed(queue),
                has_lag,
            };
            let sample = std::mem::replace(&mut self.sample, next);
            let consumed = sample.messages.saturating_sub(unconsumed(queue));
            if sample.has_lag {
                let allowed = SLOW_WORK.saturating_mul(u32::try_from(consumed).unwrap_or(u32::MAX));
                self.is_quick = allowed > now.since(sample.since).saturating_mul(queue.inputs());
            } else {
                self.is_quick |= consumed > 0;
            }
        }
        if self.is_quick || queue.taken() == 0 {
            self.turns.clear();
        }
        self.arriving.retain(|it| queue.entry(*it).is_some());
    }
}

impl Redistribution {
    /// Keeps a slow consumer from taking a whole batch of a channel, or a whole transaction, before the others have their turn.
    pub(crate) fn limit_prefetch(
        &mut self,
        queues: &Queues,
        transactions: &Transactions,
        get: &mut PendingGet,
    ) {
        if let Some(many) = get.get.many.as_mut().filter(|many| many.messages_max > 1)
            && get.get.wait_until.is_some()
            && let Some(unit) = get.get.syncpoint
            && let Some(prefetch) = self.sharing.prefetch(get.queue)
        {
            prefetch.is_used = true;
            if prefetch.is_slow()
                && let Some(queue) = queues.get(get.queue)
            {
                let held = transactions
                    .get(unit)
                    .map_or(0, |unit| unit.gets.len() as u64);
                let even = unconsumed(queue).div_ceil(u64::from(queue.inputs().max(1)));
                let more = if held == 0 {
                    1
                } else {
                    even.saturating_sub(held)
                };
                many.messages_max = u32::try_from(more)
                    .unwrap_or(u32::MAX)
                    .clamp(1, many.messages_max);
            }
        }
    }

    /// Whether a new message would only wait in the buffer of a slow consumer here.
    pub(crate) fn is_prefetched(
        &mut self,
        queues: &Queues,
        queue: ObjectId,
        sequence: Sequence,
    ) -> bool {
        self.sharing
            .prefetch(queue)
            .is_some_and(|it| it.is_slow() && !it.arriving.remove(&sequence))
            && !self.sharing.has_backlog(queue)
            && queues.get(queue).is_some_and(|it| {
                it.taken() >= u64::from(it.inputs().max(1)) && self.peers.is_offered(it.name())
            })
    }

    /// The member whose turn it is, of those with a consumer for a new message; `None` if that is this one.
    pub(crate) fn choose_in_turn(
        &mut self,
        queues: &Queues,
        queue: &QueueState,
        wish: &Wish<'_>,
    ) -> Option<Target> {
        let turns = &mut self.sharing.prefetch(queue.id())?.turns;
        let waiting = self.peers.waiting(queues, queue.name(), wish);
        for (member, idle) in &waiting {
            if let Some(consumers) = idle.map(i64::from) {
                let deficit = queue.taken().cast_signed().saturating_mul(consumers);
                turns
                    .entry(member.clone())
                    .or_insert(Turn { consumers, deficit });
            }
        }
        let mut turns = Vec::from_iter(
            turns
                .iter_mut()
                .filter(|(member, _)| waiting.contains_key(*member)),
        );
        let behind = turns.iter_mut().filter(|(_, turn)| turn.deficit > 0);
        if let Some((member, turn)) = behind.max_by_key(|(_, turn)| turn.deficit) {
            turn.deficit = turn.deficit.saturating_sub(queue.inputs().max(1).into());
            return self.peers.take_turn(QueueManagerName::clone(member));
        }
        for (_, turn) in turns {
            turn.deficit = turn.deficit.saturating_add(turn.consumers);
        }
        None
    }
}
