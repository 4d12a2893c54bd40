//! Finds the queues that a script opens before it empties them. If nobody can connect until it ends, that order is safe only if they do get empty.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::QueueManager;
use ferrymq_types::QueueName;

use super::emptying::{Method, emptying};
use super::leftovers::Remainder;
use super::tracker::Tracker;
use crate::routes::{Place, Route, is_local};
use crate::{Restrictions, ScriptGuard, Statement, parse};

/// A queue whose messages are exposed if they stay.
#[derive(Debug)]
#[non_exhaustive]
pub struct OpenedQueue {
    /// No earlier command can empty it.
    pub position: usize,
    /// Describes the new access.
    pub access: String,
}

/// The `filled` queues have messages before the script, and `location` says where. `is_spared` finds the positions of purges whose messages are meant to stay.
#[must_use]
pub fn opened_queues(
    before: &QueueManager,
    commands: &[String],
    mut filled: BTreeSet<QueueName>,
    location: Remainder,
    is_spared: impl Fn(usize) -> bool,
) -> BTreeMap<QueueName, OpenedQueue> {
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
                        .early_access(objects, &queue)
                        .map(|access| (queue, OpenedQueue { position, access })),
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
                .early_access(state.queue_manager(), &queue)
                .map(|access| (queue, OpenedQueue { position, access })),
        );
    }
    found
}
