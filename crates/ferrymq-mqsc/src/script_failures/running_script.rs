//! Guards a script that runs command by command, and whose end may not be known yet.
//!
//! As in `runmqsc`, it continues after any failure, until a `MOVE` or purge leaves messages. From then on, [`ScriptFailures`] applies.

use std::collections::BTreeSet;

use ferrymq_objects::QueueManager;
use ferrymq_types::ReasonCode;

use super::{Remainder, ScriptFailures, queue_to_empty};
use crate::{Answer, Rehearsal, Restrictions, Statement, parse};

/// Created once a command has left messages.
#[derive(Debug)]
pub struct RunningScript {
    failures: ScriptFailures,
    /// With the successful commands before `next`.
    reached: Rehearsal,
    /// The results from position `next` on, which `failures` does not have yet.
    results: Vec<(String, ReasonCode, Remainder)>,
    next: usize,
}

/// Whether a command is a `MOVE`, `CLEAR` or `DELETE PURGE`. It may have a syntax error.
#[must_use]
pub fn moves_or_purges(command: &str) -> bool {
    queue_to_empty(command).is_some()
        && !matches!(parse(command), Ok(Statement::Delete { purge: false, .. }))
}

impl RunningScript {
    /// Takes the definitions after the `earlier` commands.
    #[must_use]
    pub fn new(before: &QueueManager, earlier: &[String]) -> Self {
        Self {
            failures: ScriptFailures::new(
                Restrictions::after(before, &[], earlier),
                BTreeSet::new(),
            ),
            reached: Rehearsal::of(before),
            results: Vec::new(),
            next: 0,
        }
    }

    /// Takes the result of each command in turn, including the refused ones.
    pub fn note(&mut self, command: &str, reason: ReasonCode, remainder: Remainder) {
        self.results.push((command.to_owned(), reason, remainder));
    }

    /// Takes the next command and those that are known to follow it. Returns the answer to give in place of running it.
    pub fn refusal<'a>(&mut self, rest: impl IntoIterator<Item = &'a String>) -> Option<Answer> {
        let script = &mut self.failures;
        let known = script
            .restrictions
            .commands()
            .len()
            .saturating_sub(self.next);
        let mut push = |command: &String| {
            script.restrictions.push(command);
            script.needs_update = true;
        };
        self.results
            .iter()
            .skip(known)
            .for_each(|(it, ..)| push(it));
        rest.into_iter()
            .skip(known.saturating_sub(self.results.len()))
            .for_each(push);
        // Commands that have run cannot be withheld.
        script.next = self.next.saturating_add(self.results.len());
        for (position, (command, reason, remainder)) in (self.next..).zip(self.results.drain(..)) {
            if reason != ReasonCode::NONE {
                script.note(self.reached.queue_manager(), position, reason);
            } else if let Some(action) = parse(&command).ok().and_then(|it| it.action()) {
                drop(self.reached.apply(action));
            }
            script.note_remainder(position, &command, remainder);
        }
        self.next = script.next;
        script.update(self.next);
        script.withheld.get(&self.next).cloned()
    }
}
