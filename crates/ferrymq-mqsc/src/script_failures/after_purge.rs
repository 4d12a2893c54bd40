//! Guards the rest of a script that runs command by command, once [`crate::ScriptGuard`] has refused a purge.
//!
//! Such a script continues after its own failures, as in `runmqsc`. The refusal is not its own, so it must not expose the messages.

use std::collections::BTreeSet;

use ferrymq_objects::QueueManager;
use ferrymq_types::ReasonCode;

use super::{Remainder, ScriptFailures, queue_to_empty};
use crate::{Answer, Rehearsal, Restrictions, is_local, parse};

/// Each later command goes through [`Self::refusal`], and then its answer through [`Self::note`].
#[derive(Debug)]
pub struct AfterRefusedPurge {
    failures: ScriptFailures,
    /// With the commands that have succeeded.
    reached: Rehearsal,
    /// The purge has position 0.
    next: usize,
}

impl AfterRefusedPurge {
    /// Takes the current definitions, and the commands before the purge.
    #[must_use]
    pub fn new(
        objects: &QueueManager,
        earlier: &[String],
        purge: &str,
        remainder: Remainder,
    ) -> Self {
        let restrictions = Restrictions::after(objects, &[purge.to_owned()], earlier);
        let mut failures = ScriptFailures::new(restrictions, BTreeSet::new());
        failures.note(objects, 0, ReasonCode::Q_NOT_EMPTY);
        failures.note_remainder(0, purge, remainder);
        Self {
            failures,
            reached: Rehearsal::of(objects),
            next: 1,
        }
    }

    /// Takes the next command and those that are known to follow it. Returns the answer to give in place of running it.
    pub fn refusal<'a>(&mut self, rest: impl IntoIterator<Item = &'a String>) -> Option<Answer> {
        let script = &mut self.failures;
        let known = script
            .restrictions
            .commands()
            .len()
            .saturating_sub(self.next);
        for command in rest.into_iter().skip(known) {
            script.restrictions.push(command);
            script.needs_update = true;
        }
        script.update(self.next);
        script.withheld.get(&self.next).cloned()
    }

    /// Takes the answer to the next command.
    pub fn note(&mut self, command: &str, reason: ReasonCode, lines: &[String]) {
        let (position, objects) = (self.next, self.reached.queue_manager());
        self.next = position.saturating_add(1);
        if reason == ReasonCode::NONE {
            self.failures
                .note_remainder(position, command, Remainder::of_answer(lines));
            drop(
                parse(command)
                    .ok()
                    .and_then(|it| it.action())
                    .map(|it| self.reached.apply(it)),
            );
            return;
        }
        self.failures.note(objects, position, reason);
        let exists = queue_to_empty(command).is_some_and(|it| is_local(objects, &it));
        self.failures.note_remainder(
            position,
            command,
            if exists {
                Remainder::Here
            } else {
                Remainder::Nothing
            },
        );
    }
}
