//! Protects leftovers: the messages that remain on a queue which a script has tried to empty.

use std::collections::BTreeMap;

use ferrymq_types::{ChannelName, QueueName};

use super::ScriptFailures;
use super::emptying::emptying;
use super::repeats::Repeats;
use super::tracker::{Tracker, Unprotected};
use crate::routes::is_local;
use crate::{Statement, parse};

/// What remains on a queue after a command that was to empty it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Remainder {
    /// No message.
    Nothing,
    /// Messages, or an unknown depth, on other members of the uniform cluster.
    Elsewhere,
    /// Messages on this queue manager.
    Here,
}

impl Remainder {
    /// Reads the answer to a successful `MOVE` or `CLEAR`.
    #[must_use]
    pub fn of_answer(lines: &[String]) -> Self {
        let has = |id| lines.iter().any(|line| line.starts_with(id));
        if has("FMQ8318W") {
            Self::Here
        } else if has("FMQ9760W") {
            Self::Elsewhere
        } else {
            Self::Nothing
        }
    }
}

/// The commands that were to empty a queue, as the script has them, and their known results, by position.
pub(super) type Remainders = BTreeMap<usize, (String, Remainder)>;

/// What leftovers mean for the remaining commands, by position.
#[derive(Default)]
pub(super) struct Findings {
    /// The commands that would expose or misdirect them, each with the cause.
    pub(super) causes: BTreeMap<usize, String>,
    /// The senders to stop in place of some of those.
    pub(super) stops: BTreeMap<usize, ChannelName>,
    /// The last command that has left messages after an early grant, or 0.
    pub(super) last_failure: usize,
}

/// `script` has the commands that have run or are going to. Those without a remainder are expected to succeed.
pub(super) fn unsafe_commands(
    failures: &ScriptFailures,
    script: &BTreeMap<usize, Statement>,
) -> Findings {
    let (restrictions, remainders) = (&failures.restrictions, &failures.remainders);
    let (mut state, intended) = (restrictions.before().clone(), restrictions.intended());
    let before = restrictions.before().queue_manager();
    let written =
        |position: usize, command| remainders.get(&position).map_or(command, |(it, _)| it);
    let commands = Vec::from_iter(
        (0..)
            .zip(restrictions.commands())
            .map(|(position, it)| written(position, it)),
    );
    let last_moved = BTreeMap::from_iter(script.iter().filter_map(|(position, it)| {
        let Statement::MoveQueue { from, .. } = it else {
            return None;
        };
        Some((from, position))
    }));
    let (mut tracker, mut found) = (
        Tracker::new(before, intended, commands.iter().copied()),
        Findings::default(),
    );
    let mut unprotected = Unprotected::new(failures, &tracker, &commands);
    let mut repeats = Repeats::new(&failures.stopped, failures.is_startup);
    for statement in restrictions.earlier().iter().flat_map(|it| parse(it)) {
        tracker.note_target(before, &statement);
        repeats.note(statement);
    }
    for (position, command) in commands.into_iter().enumerate() {
        let emptied = emptying(command);
        if let Some(statement) = script.get(&position) {
            let previous = state.clone();
            let has_run = statement.action().is_none_or(|it| state.apply(it).is_ok());
            let states = [previous.queue_manager(), state.queue_manager()];
            tracker.follow(position, states[1], statement);
            let is_moved_later =
                |queue: &QueueName| last_moved.get(queue).is_some_and(|it| **it > position);
            if position >= failures.next
                && has_run
                && let Some(text) = tracker
                    .exposure(
                        position,
                        states,
                        statement,
                        emptied.as_ref().map(|(it, _)| it),
                        &repeats,
                    )
                    .or_else(|| tracker.misdirection(states[1], statement, is_moved_later))
                    .or_else(|| {
                        unprotected
                            .as_mut()?
                            .exposure(&mut tracker, position, states, statement)
                    })
            {
                found.causes.insert(position, text);
                if let Statement::StartChannel { name, .. } = statement
                    && tracker.may_be_readdressed(states[1], name, &repeats)
                {
                    found.stops.insert(position, name.clone());
                }
                tracker.note_refused(states[1], statement);
                state = previous;
                tracker.follow(position, state.queue_manager(), statement);
            } else if has_run {
                tracker.note_run(position, states[1], statement);
            }
        } else if let Ok(statement) = parse(command) {
            tracker.note_refused(state.queue_manager(), &statement);
        }
        if let Ok(statement) = parse(failures.omitted.get(&position).unwrap_or(command)) {
            repeats.note(statement);
        }
        let Some((queue, method)) = emptied else {
            continue;
        };
        let objects = state.queue_manager();
        let is_withheld = !script.contains_key(&position) || found.causes.contains_key(&position);
        let remainder = match remainders.get(&position) {
            // The other members of a new cluster may not answer yet.
            Some((_, Remainder::Elsewhere)) if !is_local(before, &queue) => Remainder::Nothing,
            Some((_, remainder)) => *remainder,
            None if is_withheld && is_local(objects, &queue) => Remainder::Here,
            None => Remainder::Nothing,
        };
        tracker.note_remainder(position, objects, (queue.clone(), method), remainder);
        tracker.note_repeats(objects, &queue, &repeats);
        if tracker.has_early_grant(&queue) {
            found.last_failure = position;
        }
    }
    found
}
