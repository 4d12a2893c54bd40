//! Counts the messages of XA branches. They may stay for days, so triggers disregard them.

use ferrymq_types::{ObjectId, Priority, Sequence};

use super::Queues;
use super::facts::Arrival;
use crate::api::State;

#[derive(Debug, Default)]
pub(super) struct InDoubt {
    /// Empty until the queue has had one.
    by_priority: Vec<u64>,
    gets: u64,
}

impl InDoubt {
    pub(super) fn at_least(&self, priority: Priority) -> u64 {
        self.by_priority.iter().skip(priority.get().into()).sum()
    }

    pub(super) fn all(&self) -> u64 {
        self.by_priority.iter().sum()
    }

    pub(super) const fn gets(&self) -> u64 {
        self.gets
    }
}

impl Queues {
    /// A message joins or leaves a branch.
    pub(crate) fn set_in_doubt(&mut self, queue: ObjectId, sequence: Sequence, is_in_doubt: bool) {
        if let Some(q) = self.by_id.get_mut(&queue)
            && let Some(entry) = q.entry(sequence)
        {
            let InDoubt { by_priority, gets } = &mut q.in_doubt;
            by_priority.resize(usize::from(Priority::MAX.get()).saturating_add(1), 0);
            let of_priority = by_priority.get_mut(usize::from(entry.priority.get()));
            for count in of_priority
                .into_iter()
                .chain((entry.state == State::Locked).then_some(gets))
            {
                *count = count.saturating_add_signed(if is_in_doubt { 1 } else { -1 });
            }
        }
    }

    /// Lets a put that is still in doubt trigger as if it arrived now.
    pub(crate) fn arrive_again(&mut self, queue: ObjectId, sequence: Sequence) {
        if let Some(q) = self.by_id.get(&queue)
            && q.entry(sequence)
                .is_some_and(|it| q.triggers_with(it.priority))
        {
            self.arrivals.push(Arrival {
                queue,
                sequence,
                before: q.counted(),
                unit: None,
            });
        }
    }
}
