//! Guards a script that runs command by command, and whose end may not be known yet.
//!
//! As in `runmqsc`, it continues after any failure, until a `MOVE`, `CLEAR` or `DELETE` leaves messages, or a suspension before one may be ineffective. From then on, [`ScriptFailures`] applies.

use std::collections::BTreeSet;

use ferrymq_objects::{Action, QueueManager};
use ferrymq_types::{ChannelName, ReasonCode};

use super::emptying::{Method, emptying};
use super::{Remainder, ScriptFailures, Suspensions};
use crate::admission::Admission;
use crate::routes::sent_queue;
use crate::{Answer, Rehearsal, Restrictions, is_local, parse};

/// Created once messages need protection.
#[derive(Debug)]
pub struct RunningScript {
    failures: ScriptFailures,
    /// With the successful commands before `next`.
    reached: Rehearsal,
    /// The results from position `next` on, which `failures` does not have yet.
    results: Vec<(String, ReasonCode, Remainder)>,
    next: usize,
}

impl RunningScript {
    /// Takes the definitions after the `earlier` commands, and the channels that were `stopped` before the script.
    #[must_use]
    pub fn new(before: &QueueManager, earlier: &[String], stopped: BTreeSet<ChannelName>) -> Self {
        Self {
            failures: ScriptFailures::new(Restrictions::after(before, &[], earlier), stopped),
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
    pub fn refusal<'a>(
        &mut self,
        rest: impl IntoIterator<Item = &'a String>,
        suspensions: &Suspensions,
    ) -> Option<Answer> {
        let script = &mut self.failures;
        script.note_suspensions(suspensions);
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
        if self.may_refuse_next() {
            self.failures.update(self.next);
        }
        self.failures.withheld.get(&self.next).cloned()
    }

    /// As [`ScriptFailures::stop_instead`], for the command that was just refused.
    #[must_use]
    pub fn stop_instead(&self) -> Option<String> {
        self.failures.stop_instead(self.next)
    }

    /// An update rehearses the whole script. A repeated script with `DELETE`, `DEFINE` and grants would otherwise need one for each queue with messages.
    fn may_refuse_next(&self) -> bool {
        let script = &self.failures.restrictions;
        let Some(command) = script.commands().get(self.next) else {
            return false;
        };
        if let Some((queue, Method::Delete)) = emptying(command) {
            // Other leftovers can get its DEFINE refused as a new route.
            let mut left = self
                .failures
                .remainders
                .values()
                .filter(|(_, it)| *it != Remainder::Nothing);
            return !(is_local(script.intended(), &queue)
                && self.failures.unprotected.is_empty()
                && left.all(|(it, _)| matches!(emptying(it), Some((_, Method::Delete)))));
        }
        let Some(action) = parse(command).ok().and_then(|it| it.action()) else {
            return true;
        };
        let (sets_record, mut state) = (
            matches!(action, Action::ChangeAuthorities { .. }),
            self.reached.clone(),
        );
        state.apply(action).is_ok()
            && !(sets_record
                && state.queue_manager().authorities == self.reached.queue_manager().authorities)
    }
}

/// The channels to treat as stopped before a script, if it is checked only from the `late` definitions on, which may hide its early grants.
///
/// Each of the two states comes with its stopped channels. A sender that has not changed may still restart.
#[must_use]
pub fn treated_as_stopped(
    (early, stopped_early): (&QueueManager, &BTreeSet<ChannelName>),
    (late, stopped_late): (&QueueManager, &BTreeSet<ChannelName>),
) -> BTreeSet<ChannelName> {
    let counts = |name: &&ChannelName| {
        let [old, new] = [early, late].map(|it| Some(it.channels.get(*name)?.settings()));
        let has_same_rules = Admission::of(late, name)
            .zip(Admission::of(early, name))
            .is_none_or(|(new, old)| new.is_within(&old));
        stopped_early.contains(*name)
            || sent_queue(late, name).map_or(stopped_late.contains(*name), |_| {
                old != new || !has_same_rules
            })
    };
    late.channels.keys().filter(counts).cloned().collect()
}
