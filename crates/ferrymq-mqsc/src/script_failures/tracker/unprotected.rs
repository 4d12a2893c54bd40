//! Refuses early grants while their suspension is ineffective. Until a queue is emptied, its messages then count as leftovers.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::QueueManager;
use ferrymq_types::QueueName;

use super::{Intent, Leftover, Tracker};
use crate::routes::{Place, Route, is_local};
use crate::script_failures::emptying::{Method, emptying};
use crate::script_failures::suspensions::{Attempts, is_get_disabled};
use crate::{Remainder, ScriptFailures, Statement, parse};

/// Follows the commands that have not run yet.
pub(in crate::script_failures) struct Unprotected {
    attempts: Attempts,
    filled: BTreeMap<QueueName, Remainder>,
    /// What each command that empties a queue would leave if it failed, by position.
    expected: BTreeMap<QueueName, BTreeMap<usize, Leftover>>,
}

impl Unprotected {
    /// `None` if no message needs this protection.
    pub(in crate::script_failures) fn new(
        failures: &ScriptFailures,
        tracker: &Tracker<'_>,
        commands: &[&String],
    ) -> Option<Self> {
        let filled = Some(failures.unprotected.clone()).filter(|it| !it.is_empty())?;
        let intended = failures.restrictions.intended();
        let mut expected = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (position, command) in commands.iter().enumerate() {
            let Some((queue, method)) = emptying(command) else {
                continue;
            };
            let intent = match (parse(command), method) {
                (Ok(Statement::MoveQueue { to, .. }), _) => {
                    let places = Route::of(intended, &to).places(intended).into_iter();
                    let ends = places.filter_map(|it| tracker.final_place(it, position));
                    Intent::Move(
                        ends.filter(|it| it.queue().is_none_or(|it| is_local(intended, it)))
                            .collect(),
                    )
                }
                (_, Method::Move | Method::Purge) => Intent::Discard,
                (_, Method::Delete) => Intent::Keep,
            };
            expected
                .entry(queue)
                .or_default()
                .insert(position, Leftover::new(intent));
        }
        Some(Self {
            attempts: failures.attempts.clone(),
            filled,
            expected,
        })
    }

    /// Why the command that leads from the first of the `states` to the second must not run. If it may, it counts as run.
    pub(in crate::script_failures) fn exposure(
        &mut self,
        tracker: &mut Tracker<'_>,
        position: usize,
        [previous, state]: [&QueueManager; 2],
        statement: &Statement,
    ) -> Option<String> {
        let mut attempts = self.attempts.clone();
        let undoes_stop = attempts.note_success(statement);
        let (mut source, mut targets) = (None, BTreeSet::new());
        if let Statement::MoveQueue { from, to, .. } = statement
            && self.filled.contains_key(from)
        {
            source = Some(from);
            targets.extend(
                Route::of(state, to)
                    .places(state)
                    .iter()
                    .filter_map(Place::queue)
                    .cloned(),
            );
        }
        let mut emptied = None;
        let mut added = BTreeMap::from_iter(targets.iter().map(|it| (it.clone(), Remainder::Here)));
        added.retain(|it, _| !self.filled.contains_key(it));
        for (queue, location) in self.filled.iter().chain(&added) {
            let Some((next, it)) = self
                .expected
                .get(queue)
                .and_then(|it| it.range(position..).next())
            else {
                continue;
            };
            if *next == position {
                emptied = Some(queue.clone()).filter(|_| it.intent != Intent::Keep);
                continue;
            }
            let Some(cause) = attempts
                .cause(
                    [tracker.before, state],
                    queue,
                    *location,
                    it.intent == Intent::Keep,
                )
                .filter(|_| !is_get_disabled(state, queue))
            else {
                continue;
            };
            let access = &mut tracker.access;
            let effect = match source.filter(|_| targets.contains(queue)) {
                Some(source) => access.new_reader_after_move(state, [source, queue], it.targets()),
                None if undoes_stop || is_get_disabled(previous, queue) => {
                    it.access_since_start(access, [tracker.before, state], queue)
                }
                None => it.new_access(access, position, [previous, state], queue),
            };
            if let Some(effect) = effect {
                return Some(format!(
                    "{cause}, {queue} still has messages, and after this one {effect}"
                ));
            }
        }
        self.filled.retain(|it, _| Some(it) != emptied.as_ref());
        self.filled.extend(added);
        self.attempts = attempts;
        None
    }
}
