//! Follows the messages that stay because a script skips a purge, and finds out whether they get new readers.

use std::collections::BTreeSet;

use ferrymq_authority::REST_PROFILE;
use ferrymq_mqsc::Statement;
use ferrymq_objects::{
    Authority, AuthorityObject, DeleteKind, ObjectKind, QUEUE_MANAGER_PROFILE, Queue, QueueManager,
};
use ferrymq_types::{ChannelName, QueueName};

use super::readers::entities;
use super::{InterimAccess, allowed, opens_anything};
use crate::admission::{Admission, serves_applications};
use crate::rehearsal::Rehearsal;
use crate::routes::{Place, Route, is_local, sent_queue};
use crate::stages::purged_queue;

/// The messages that one queue had before the script.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Backlog {
    origin: QueueName,
    /// Where they are now.
    queue: QueueName,
    /// The queue whose skipped purge has kept them from being discarded or moved.
    kept_by: Option<QueueName>,
}

/// A run of the script without the skipped purges. An error is the queue whose purge is needed.
struct Run<'a> {
    before: &'a QueueManager,
    state: Rehearsal,
    backlogs: BTreeSet<Backlog>,
    /// The queues whose deletion has failed because of kept messages.
    undeleted: BTreeSet<QueueName>,
    /// Whether each `MOVE` of kept messages leaves some of them.
    moves_partly: bool,
}

/// A queue whose purge cannot be skipped without exposing messages.
///
/// Each statement says whether its purge is skipped. The `filled` queues have messages before the script.
#[must_use]
pub fn needed_purge(
    before: &QueueManager,
    script: &[(Statement, bool)],
    filled: BTreeSet<QueueName>,
) -> Option<QueueName> {
    let backlogs = filled.into_iter().map(|queue| Backlog {
        origin: queue.clone(),
        queue,
        kept_by: None,
    });
    let (backlogs, mut intended) = (BTreeSet::from_iter(backlogs), Rehearsal::of(before));
    for action in script.iter().filter_map(|(it, _)| it.action()) {
        drop(intended.apply(action));
    }
    let has_move = script
        .iter()
        .any(|(it, _)| matches!(it, Statement::MoveQueue { .. }));
    [false, true].into_iter().find_map(|moves_partly| {
        let mut run = Run {
            before,
            state: Rehearsal::of(before),
            backlogs: backlogs.clone(),
            undeleted: BTreeSet::new(),
            moves_partly,
        };
        let steps = script
            .iter()
            .try_for_each(|(it, is_skipped)| run.step(it, *is_skipped));
        steps
            .and_then(|()| run.finish(intended.queue_manager(), has_move))
            .err()
    })
}

impl Run<'_> {
    fn step(&mut self, statement: &Statement, is_skipped: bool) -> Result<(), QueueName> {
        match purged_queue(statement) {
            Some(queue) if is_skipped => self.keep(&queue, &queue),
            Some(queue) => drop(self.take(&queue)?),
            None => {}
        }
        if let Statement::MoveQueue { from, to, add } = statement {
            self.move_queue(from, to, *add)?;
        } else if let Statement::Delete {
            kind: DeleteKind::Kind(ObjectKind::LocalQueue),
            name,
            ..
        } = statement
            && let Ok(queue) = QueueName::new(name)
            && self.has_messages(&queue)
        {
            self.undeleted.extend(self.kept_by(&queue).map(|_| queue));
        } else {
            drop(statement.action().map(|it| self.state.apply(it)));
        }
        Ok(())
    }

    fn has_messages(&self, queue: &QueueName) -> bool {
        self.backlogs.iter().any(|it| it.queue == *queue)
    }

    fn kept_by(&self, queue: &QueueName) -> Option<QueueName> {
        self.backlogs
            .iter()
            .filter(|it| it.queue == *queue)
            .find_map(|it| it.kept_by.clone())
    }

    fn keep(&mut self, queue: &QueueName, cause: &QueueName) {
        for mut backlog in Vec::from_iter(self.backlogs.extract_if(.., |it| it.queue == *queue)) {
            backlog.kept_by.get_or_insert_with(|| cause.clone());
            self.backlogs.insert(backlog);
        }
    }

    /// Removes the messages of a queue, which could be read there until now.
    fn take(&mut self, queue: &QueueName) -> Result<BTreeSet<Backlog>, QueueName> {
        let taken = self
            .backlogs
            .extract_if(.., |it| it.queue == *queue)
            .collect();
        check_readers(self.before, self.state.queue_manager(), &taken)?;
        Ok(taken)
    }

    fn move_queue(&mut self, from: &QueueName, to: &QueueName, add: bool) -> Result<(), QueueName> {
        // Without TYPE(ADD), the target must be an empty local queue.
        let target = self.state.queue_manager().queues.get(to);
        if !add && (self.has_messages(to) || !matches!(target, Some(Queue::Local(_)) | None)) {
            if let Some(cause) = self.kept_by(to) {
                self.keep(from, &cause);
            }
            return Ok(());
        }
        // Its readers may be on another queue manager.
        if let Some(cause) = self
            .kept_by(from)
            .filter(|_| !is_local(self.state.queue_manager(), to))
        {
            return Err(cause);
        }
        let (moved, state) = (self.take(from)?, self.state.queue_manager());
        for queue in Route::of(state, to)
            .places(state)
            .iter()
            .filter_map(Place::queue)
        {
            self.backlogs.extend(moved.iter().map(|it| Backlog {
                queue: queue.clone(),
                ..it.clone()
            }));
        }
        if self.moves_partly {
            self.backlogs
                .extend(moved.into_iter().filter(|it| it.kept_by.is_some()));
        }
        Ok(())
    }

    fn finish(self, intended: &QueueManager, has_move: bool) -> Result<(), QueueName> {
        let state = self.state.queue_manager();
        check_readers(self.before, state, &self.backlogs)?;
        // A queue that was to be defined again still has its old readers. Cancelling helps only if they could get other messages.
        if self.undeleted.is_empty() || !(has_move || opens_anything(self.before, state)) {
            return Ok(());
        }
        let redefined = self
            .undeleted
            .into_iter()
            .filter(|it| is_local(intended, it));
        let later = redefined.map(|queue| Backlog {
            origin: queue.clone(),
            kept_by: Some(queue.clone()),
            queue,
        });
        check_readers(intended, state, &later.collect())
    }
}

/// Fails if kept messages have a reader or partner in `state` that their origin lacks in `earlier`, or if more applications can connect.
fn check_readers(
    earlier: &QueueManager,
    state: &QueueManager,
    backlogs: &BTreeSet<Backlog>,
) -> Result<(), QueueName> {
    let mut kept = backlogs.iter().filter(|it| it.kept_by.is_some()).peekable();
    if kept.peek().is_none() {
        return Ok(());
    }
    let (access, admits_more) = (compare(earlier, state), admits_more(earlier, state));
    let opened = kept.find(|it| admits_more || access.has_new_reader(&it.origin, &it.queue));
    opened.and_then(|it| it.kept_by.clone()).map_or(Ok(()), Err)
}

/// Whether `queue` has a reader or partner in `state` that it lacks in `earlier`.
#[must_use]
pub fn gains_reader(earlier: &QueueManager, state: &QueueManager, queue: &QueueName) -> bool {
    compare(earlier, state).has_new_reader(queue, queue)
}

fn compare<'a>(earlier: &'a QueueManager, state: &'a QueueManager) -> InterimAccess<'a> {
    let mut access = InterimAccess::new(earlier, state);
    access.follow(state, &[]);
    access
}

/// Whether applications can connect in `state` that cannot in `earlier`.
fn admits_more(earlier: &QueueManager, state: &QueueManager) -> bool {
    let rest = ChannelName::new(REST_PROFILE).ok();
    let is_wider = |name: &ChannelName| {
        let now = Admission::of(state, name).filter(|_| serves_applications(state, name));
        now.is_some_and(|now| !Admission::of(earlier, name).is_some_and(|it| now.is_within(&it)))
    };
    let own = (
        AuthorityObject::QueueManager,
        QUEUE_MANAGER_PROFILE.to_owned(),
    );
    let connects = |objects, entity| allowed(objects, entity, &own).contains(&Authority::Connect);
    let entities = &entities(earlier) | &entities(state);
    state.channels.keys().chain(&rest).any(is_wider)
        || entities
            .iter()
            .any(|it| connects(state, it) && !connects(earlier, it))
}

impl InterimAccess<'_> {
    /// Whether `queue` has a reader or partner in the last state that `origin` lacks in the first.
    fn has_new_reader(&self, origin: &QueueName, queue: &QueueName) -> bool {
        let (before, after) = (self.before, self.after);
        let [first, last] = [origin, queue].map(|it| Place::Queue(it.clone()));
        let entities = &entities(before) | &entities(after);
        let is_new = |entity, right| {
            self.can_read(after, entity, right, &last)
                && !self.can_read(before, entity, right, &first)
        };
        let mut senders = after
            .channels
            .keys()
            .filter(|it| sent_queue(after, it).as_ref() == Some(queue));
        entities
            .iter()
            .any(|it| is_new(it, Authority::Get) || is_new(it, Authority::Browse))
            || senders.any(|it| !self.has_address(before, origin, after, it))
    }
}
