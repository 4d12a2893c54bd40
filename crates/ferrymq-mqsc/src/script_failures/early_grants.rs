//! Finds early grants: access that a script gives to a queue before it empties it. That order is safe only if the queue gets empty before anybody can read it.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::QueueManager;
use ferrymq_types::{ChannelName, QueueName};

use super::emptying::{Method, emptying, queue_to_empty};
use super::leftovers::Remainder;
use super::tracker::Tracker;
use crate::admission::serves_applications;
use crate::interim_access::{admits_more_callers, lifted_inhibitions};
use crate::routes::{Place, Route, is_local, sent_queue};
use crate::{Rehearsal, Restrictions, ScriptGuard, Statement, parse};

/// Exposes the messages of a queue if they stay.
#[derive(Debug)]
#[non_exhaustive]
pub struct EarlyGrant {
    /// No earlier command can empty the queue.
    pub position: usize,
    /// Describes the new access.
    pub access: String,
}

/// The `filled` queues have messages before the script, and `location` says where. `is_spared` finds the positions of purges whose messages are meant to stay.
#[must_use]
pub fn early_grants(
    before: &QueueManager,
    commands: &[String],
    mut filled: BTreeSet<QueueName>,
    location: Remainder,
    is_spared: impl Fn(usize) -> bool,
) -> BTreeMap<QueueName, EarlyGrant> {
    if filled.is_empty() {
        return BTreeMap::new();
    }
    let script = Restrictions::new(before, commands);
    let (mut state, mut tracker) = (
        script.before().clone(),
        Tracker::new(before, script.intended(), commands.iter()),
    );
    let (mut emptied, mut found) = (BTreeMap::new(), BTreeMap::new());
    // Without the queues that get messages only if an earlier MOVE fails.
    let mut surely_filled = filled.clone();
    // The last attempt to empty each queue.
    let (mut guard, mut methods) = (ScriptGuard::default(), BTreeMap::new());
    for (position, command) in commands.iter().enumerate() {
        let (statement, objects) = (parse(command).ok(), state.queue_manager());
        let mut fails = guard.refusal(command).is_some();
        match &statement {
            Some(moving @ Statement::MoveQueue { from, to, add })
                if filled.contains(from) || methods.get(from) == Some(&Method::Move) =>
            {
                tracker.note_run(position, objects, moving);
                let places = Route::of(objects, to).places(objects);
                // In a cluster, an undefined name has further places.
                fails = if *add {
                    !objects.queues.contains_key(to) && places.len() == 1
                } else {
                    !is_local(objects, to) || (filled.contains(to) && surely_filled.contains(to))
                };
                let is_sure = surely_filled.remove(from);
                for queue in places.iter().filter_map(Place::queue) {
                    methods.remove(queue);
                    filled.insert(queue.clone());
                    surely_filled.extend(is_sure.then(|| queue.clone()));
                }
            }
            Some(Statement::MoveQueue { from, .. }) if is_local(objects, from) => {}
            // The guard follows the moves that cannot find their source, and the deletions of that source.
            Some(_) | None => guard.note_skipped(command),
        }
        if let Some((queue, method)) = emptying(command) {
            if filled.contains(&queue) {
                if is_spared(position)
                    || (methods.insert(queue.clone(), method) == Some(Method::Delete)
                        && method == Method::Delete)
                {
                    continue;
                }
                filled.remove(&queue);
                tracker.note_remainder(position, objects, (queue.clone(), method), location);
                emptied.insert(queue.clone(), position.saturating_add(usize::from(fails)));
                if method == Method::Delete {
                    filled.insert(queue);
                    continue;
                }
            }
            // A queue with leftovers would keep its records.
            if matches!(statement, Some(Statement::Delete { .. }))
                && let Some(position) = emptied.remove(&queue)
            {
                methods.remove(&queue);
                found.extend(
                    tracker
                        .early_grant(objects, &queue)
                        .map(|access| (queue, EarlyGrant { position, access })),
                );
            }
        }
        if let Some(statement) = statement {
            drop(statement.action().map(|it| state.apply(it)));
            tracker.follow(position, state.queue_manager(), &statement);
        }
    }
    // Access that the script revokes again does not count.
    for (queue, position) in emptied {
        found.extend(
            tracker
                .early_grant(state.queue_manager(), &queue)
                .map(|access| (queue, EarlyGrant { position, access })),
        );
    }
    found
}

/// Whether the script would let applications or a sender reach `queue` again, after it has failed to empty it.
///
/// Unless the queue `has_messages` already, only the end of a suspension counts.
#[must_use]
pub fn resumes_access(
    before: &QueueManager,
    commands: &[String],
    queue: &QueueName,
    has_messages: bool,
    was_stopped: impl Fn(&ChannelName) -> bool,
) -> bool {
    let mut stopped = BTreeSet::new();
    let (mut state, mut has_tried) = (Rehearsal::of(before), false);
    commands.iter().any(|command| {
        let empties = queue_to_empty(command).as_ref() == Some(queue);
        has_tried |= empties;
        let statement = parse(command).ok().filter(|_| !empties);
        if let Some(Statement::StopChannel { name, .. }) = &statement {
            stopped.insert(name.clone());
        } else if let Some(Statement::StartChannel { name, .. }) = &statement {
            let objects = state.queue_manager();
            let is_stopped = stopped.contains(name) || was_stopped(name);
            let admits = objects.channels.contains_key(name) && serves_applications(objects, name);
            let sends = sent_queue(objects, name).as_ref() == Some(queue);
            return has_tried
                && ((admits && is_stopped) || (sends && (is_stopped || has_messages)));
        }
        let Some(action) = statement.and_then(|it| it.action()) else {
            return false;
        };
        let (previous, key) = (state.clone(), action.key());
        drop(state.apply(action));
        let states = [previous.queue_manager(), state.queue_manager()];
        has_tried
            && ((admits_more_callers(states)
                && (has_messages
                    || stopped.iter().any(|it| serves_applications(before, it))
                    || admits_more_callers([states[0], before])))
                || key.is_some_and(|it| !lifted_inhibitions(states, &it, queue).is_empty()))
    })
}
