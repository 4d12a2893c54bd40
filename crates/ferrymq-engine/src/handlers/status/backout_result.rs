//! What a backout did with each message, read from the state before and after it.

use ferrymq_types::{ObjectId, Sequence, UnitOfWorkId};

use super::StatusHandler;
use crate::api::{
    AttributedCause, BackoutAction, BackoutResult, Effect, Event, Reply, State, Step,
};
use crate::entry::Entry;
use crate::work::BTreeMap;

/// Results in one reply, which must fit in a frame.
const RESULTS_MAX: usize = 1_000;

/// The messages that are about to be backed out.
pub(crate) struct Before {
    messages: Vec<(ObjectId, Sequence, Entry)>,
    first_effect: usize,
    released: bool,
}

impl StatusHandler<'_> {
    /// Notes the messages that a unit of work has locked: all, or `only` these.
    pub(crate) fn before_backout(
        &self,
        step: &Step<'_>,
        id: UnitOfWorkId,
        only: Option<&[Sequence]>,
        cause: &AttributedCause,
    ) -> Before {
        let messages = self.transactions.get(id).map_or_else(Vec::new, |unit| {
            let locked = |sequence: Sequence| {
                let queue = unit.gets.get(sequence)?.queue;
                Some((queue, sequence, self.queues.entry(queue, sequence)?))
            };
            let places: Vec<Sequence> = match only {
                Some(only) => only.iter().copied().take(RESULTS_MAX).collect(),
                None => unit.gets.keys().take(RESULTS_MAX).collect(),
            };
            places.into_iter().filter_map(locked).collect()
        });
        Before {
            messages,
            first_effect: step.effects.len(),
            released: cause.released,
        }
    }

    pub(crate) fn backout_reply(&self, step: &Step<'_>, before: Before) -> Reply {
        let mut moves = BTreeMap::new();
        for effect in step.effects.iter().skip(before.first_effect) {
            if let Effect::Report {
                event: Event::Accounted(entry),
                ..
            } = effect
                && let Some(to) = &entry.to
            {
                moves.insert((&entry.from, entry.message_id), to);
            }
        }
        let results = before
            .messages
            .into_iter()
            .filter_map(|(queue, sequence, old)| {
                let q = self.queues.get(queue)?;
                let new = q.entry(sequence);
                let action = match new {
                    None => match moves.get(&(q.name(), old.message_id)) {
                        Some(to) => BackoutAction::Moved((*to).clone()),
                        None => BackoutAction::Discarded,
                    },
                    // A repeated call changes nothing.
                    Some(new) if new.state == State::Locked => return None,
                    Some(new) if matches!(new.state, State::Poison | State::Fetching) => {
                        BackoutAction::Held
                    }
                    Some(new) if new.backout_count == old.backout_count => {
                        if !before.released && q.suspects().contains(sequence) {
                            BackoutAction::Isolated
                        } else {
                            BackoutAction::Released
                        }
                    }
                    Some(new) => {
                        BackoutAction::Redeliver(new.due.unwrap_or(step.now).since(step.now))
                    }
                };
                Some(BackoutResult {
                    message_id: old.message_id,
                    sequence,
                    action,
                    attempt: new
                        .map_or(old.backout_count.saturating_add(1), |new| new.backout_count),
                    attempts_max: self.queues.threshold(self.catalog, queue),
                })
            });
        Reply::BackedOut(results.collect())
    }
}
