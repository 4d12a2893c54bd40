//! What a backout did with each message, read from the state before and after it.

use core::fmt;
use core::time::Duration;
use std::collections::BTreeMap;

use ferrymq_types::{MessageId, ObjectId, Sequence, UnitOfWorkId};

use super::ClientReply;
use crate::engine::Step;
use crate::queue::{Entry, State};
use crate::{BackOutCause, Effect, Engine, Event, Reply};

/// Results in one reply, which must fit in a frame.
const RESULTS_MAX: usize = 1_000;

/// What a backout did with a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackoutAction {
    /// The attempt counted, and the message is delivered again after this delay.
    Redeliver(Duration),
    /// The attempt did not count.
    Released,
    /// Its last attempt did not count, because another message may have caused the failure. It is delivered again alone.
    Isolated,
    /// It was moved to this queue.
    Moved(String),
    /// It was discarded.
    Discarded,
    /// It waits on its queue until it can be moved.
    Held,
}

/// The result of a backout for one message. `Display` gives a sentence for people.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackoutResult {
    /// `MsgId`.
    pub message_id: MessageId,
    /// Its place on the queue that it was got from.
    pub sequence: Sequence,
    /// What happened.
    pub action: BackoutAction,
    /// Failed attempts so far.
    pub attempt: u32,
    /// Attempts that its queue allows; `None` is unlimited.
    pub attempts_max: Option<u32>,
}

impl fmt::Display for BackoutResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.action {
            BackoutAction::Redeliver(delay) => {
                write!(f, "attempt {}", self.attempt)?;
                if let Some(max) = self.attempts_max {
                    write!(f, " of {max}")?;
                }
                match delay.as_millis() {
                    0 => f.write_str(", available again now"),
                    ms @ 1..1_000 => write!(f, ", next in {ms} ms"),
                    _ => write!(f, ", next in {:.0} s", delay.as_secs_f64()),
                }
            }
            BackoutAction::Released => f.write_str("released, the attempt did not count"),
            BackoutAction::Isolated => {
                f.write_str("failed with other messages, last attempt follows alone")
            }
            BackoutAction::Moved(queue) => write!(f, "moved to {queue}"),
            BackoutAction::Discarded => f.write_str("discarded"),
            BackoutAction::Held => {
                f.write_str("held until it can be moved to a backout or dead-letter queue")
            }
        }
    }
}

/// The messages that are about to be backed out.
pub(super) struct Before {
    messages: Vec<(ObjectId, Sequence, Entry)>,
    first_effect: usize,
    released: bool,
}

impl Engine {
    /// Notes the messages that a unit of work has locked: all, or `only` these.
    pub(super) fn before_backout(
        &self,
        step: &Step<'_>,
        id: UnitOfWorkId,
        only: Option<&[Sequence]>,
        cause: &BackOutCause,
    ) -> Before {
        let messages = self.units.get(&id).map_or_else(Vec::new, |unit| {
            let locked = |sequence: &Sequence| {
                let queue = unit.gets.get(sequence)?.queue;
                Some((queue, *sequence, self.entry(queue, *sequence)?))
            };
            match only {
                Some(only) => only.iter().take(RESULTS_MAX).filter_map(locked).collect(),
                None => unit
                    .gets
                    .keys()
                    .take(RESULTS_MAX)
                    .filter_map(locked)
                    .collect(),
            }
        });
        Before {
            messages,
            first_effect: step.effects.len(),
            released: cause.released,
        }
    }

    pub(super) fn backout_reply(&self, step: &Step<'_>, before: Before) -> Reply {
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
                let q = self.queues.get(&queue)?;
                let new = q.entry(sequence);
                let action = match new {
                    None => match moves.get(&(&q.name, old.message_id)) {
                        Some(to) => BackoutAction::Moved((*to).clone()),
                        None => BackoutAction::Discarded,
                    },
                    // A repeated call changes nothing.
                    Some(new) if new.state == State::Locked => return None,
                    Some(new) if matches!(new.state, State::Poison | State::Fetching) => {
                        BackoutAction::Held
                    }
                    Some(new) if new.backout_count == old.backout_count => {
                        if !before.released && q.suspects.contains(sequence) {
                            BackoutAction::Isolated
                        } else {
                            BackoutAction::Released
                        }
                    }
                    Some(new) => {
                        let due = new.due.unwrap_or(step.now).as_millis();
                        BackoutAction::Redeliver(Duration::from_millis(
                            due.saturating_sub(step.now.as_millis()),
                        ))
                    }
                };
                Some(BackoutResult {
                    message_id: old.message_id,
                    sequence,
                    action,
                    attempt: new
                        .map_or(old.backout_count.saturating_add(1), |new| new.backout_count),
                    attempts_max: self.threshold(queue),
                })
            });
        Reply::Client(ClientReply::BackedOut(results.collect()))
    }
}
