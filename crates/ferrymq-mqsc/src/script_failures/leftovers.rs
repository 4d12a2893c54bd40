//! Protects leftovers: the messages that remain on a queue which a script has tried to empty.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::{DeleteKind, ObjectKind, QueueManager};
use ferrymq_types::QueueName;

use crate::restrictions::queue_of_invalid_command;
use crate::routes::{Place, Route, is_local, sent_queue};
use crate::{InterimAccess, Restrictions, Statement, emptied_queue, parse, purged_queue};

/// What remains on a queue after a command that was to empty it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Remainder {
    /// No message.
    Nothing,
    /// Messages on other members of the uniform cluster.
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

/// The queue that has no messages after a `MOVE`, `CLEAR` or `DELETE QLOCAL`. The command may have a syntax error.
#[must_use]
pub fn queue_to_empty(command: &str) -> Option<QueueName> {
    match parse(command) {
        Ok(Statement::Delete {
            kind: DeleteKind::Kind(ObjectKind::LocalQueue),
            name,
            ..
        }) => QueueName::new(&name).ok(),
        Ok(statement) => emptied_queue(&statement),
        Err(_) => queue_of_invalid_command(command),
    }
}

/// Whether a command may give a transmission queue another partner.
#[must_use]
pub fn sets_partner(statement: &Statement) -> bool {
    readdressed_channel(statement).is_some()
}

fn readdressed_channel(statement: &Statement) -> Option<&String> {
    let (Statement::Define {
        kind,
        name,
        attributes,
        ..
    }
    | Statement::Alter {
        kind,
        name,
        attributes,
        ..
    }) = statement
    else {
        return None;
    };
    (kind.is_channel()
        && ["CONNAME", "XMITQ"]
            .iter()
            .any(|it| attributes.get(it).is_some()))
    .then_some(name)
}

/// The commands that were to empty a queue, as the script has them, and their known results, by position.
pub(super) type Remainders = BTreeMap<usize, (String, Remainder)>;

/// What the script meant to do with leftovers.
#[derive(Clone, PartialEq)]
enum Intent {
    /// The places that they were to reach.
    Move(BTreeSet<Place>),
    Discard,
    /// A `DELETE` without `PURGE`, or a command with a syntax error.
    Unknown,
}

struct Leftover {
    intent: Intent,
    is_here: bool,
    /// A later `MOVE` from the queue is meant for them.
    may_move: bool,
}

impl Leftover {
    fn cause(&self, queue: &QueueName, effect: &str) -> String {
        let place = if self.is_here {
            ""
        } else {
            " on other members of the uniform cluster"
        };
        format!("an earlier command may have left messages on {queue}{place}, and {effect}")
    }

    /// Why the definition that leads from the first of the `states` to the second must not run.
    fn exposure(
        &self,
        access: &mut InterimAccess<'_>,
        position: usize,
        states: [&QueueManager; 2],
        queue: &QueueName,
    ) -> Option<String> {
        let targets = match &self.intent {
            Intent::Move(places) => places,
            Intent::Discard | Intent::Unknown => &BTreeSet::new(),
        };
        // No command has tried to take these messages from their readers.
        let readers_stay = self.intent == Intent::Unknown || !self.is_here;
        let mut effect =
            access.new_reader_of_leftovers(position, states, queue, targets, readers_stay);
        if effect.is_none() && !readers_stay {
            effect = access.new_caller_for_leftovers(position, states, queue, targets);
        }
        if effect.is_none() && self.intent != Intent::Unknown {
            effect = access.new_route_for_leftovers(position, states, queue, targets);
        }
        effect.map(|it| self.cause(queue, &it))
    }
}

/// The effects of the commands so far on messages.
#[derive(Default)]
struct Tracker {
    leftovers: BTreeMap<QueueName, Leftover>,
    /// Where the last `MOVE` from each queue led, unless another has filled that queue since.
    targets: BTreeMap<QueueName, BTreeSet<Place>>,
    readdressed: BTreeSet<String>,
}

impl Tracker {
    fn note_run(&mut self, state: &QueueManager, statement: &Statement) {
        self.readdressed
            .extend(readdressed_channel(statement).cloned());
        let Statement::MoveQueue { from, to, .. } = statement else {
            return;
        };
        let places = Route::of(state, to).places(state);
        for queue in places.iter().filter_map(Place::queue) {
            self.targets.remove(queue);
            // The queue now has messages for different targets, so no MOVE suits them all.
            if let Some(it) = self
                .leftovers
                .get_mut(queue)
                .filter(|it| it.intent != Intent::Unknown)
            {
                (it.intent, it.may_move) = (Intent::Discard, false);
            }
        }
        self.targets.insert(from.clone(), places);
    }

    /// A later `MOVE` from the target of a refused one was meant for its messages, not for leftovers.
    fn note_refused(&mut self, state: &QueueManager, statement: &Statement) {
        if let Statement::MoveQueue { from, to, .. } = statement {
            // The target may not lead where it was meant to.
            self.targets.insert(from.clone(), BTreeSet::new());
            let places = Route::of(state, to).places(state);
            for (queue, it) in &mut self.leftovers {
                it.may_move &= !places.contains(&Place::Queue(queue.clone()));
            }
        }
    }

    fn note_remainder(&mut self, queue: QueueName, purges: bool, remainder: Remainder) {
        let earlier = self.leftovers.remove(&queue);
        let may_move = !purges && earlier.as_ref().is_none_or(|it| it.may_move);
        let intent = match self.targets.get(&queue) {
            _ if earlier.is_some_and(|it| it.intent == Intent::Discard) => Intent::Discard,
            Some(places) => Intent::Move(places.clone()),
            None if purges => Intent::Discard,
            None => Intent::Unknown,
        };
        if remainder != Remainder::Nothing {
            self.leftovers.insert(
                queue,
                Leftover {
                    intent,
                    is_here: remainder == Remainder::Here,
                    may_move,
                },
            );
        }
    }

    /// Why a command that changes no definition must not run. `is_moved_later` finds the sources of later moves.
    fn misdirection(
        &self,
        state: &QueueManager,
        statement: &Statement,
        is_moved_later: impl Fn(&QueueName) -> bool,
    ) -> Option<String> {
        let here = |queue: &QueueName| {
            self.leftovers
                .get(queue)
                .filter(|it| it.is_here && it.intent != Intent::Unknown)
        };
        if let Statement::MoveQueue { from, to, .. } = statement {
            if let Some(it) = here(from).filter(|it| !it.may_move) {
                return Some(it.cause(from, &format!("they would go to {to}")));
            }
            // That later MOVE would be refused, and strand these messages too.
            let places = Route::of(state, to).places(state);
            let mut passed = places
                .iter()
                .filter_map(Place::queue)
                .filter(|it| is_moved_later(it));
            passed.find_map(|it| {
                Some(here(it)?.cause(
                    it,
                    &format!("a later MOVE would take them along with those of {from}"),
                ))
            })
        } else if let Statement::StartChannel { name, .. } = statement {
            // Even an unchanged value counts, because an earlier run of the script may have changed it.
            let queue =
                sent_queue(state, name).filter(|_| self.readdressed.contains(name.as_str()))?;
            Some(here(&queue)?.cause(
                &queue,
                &format!("channel {name} would send them to the partner that this script sets"),
            ))
        } else {
            None
        }
    }
}

/// The commands from `next` on that would expose or misdirect leftovers, each with the cause.
///
/// `script` has the commands that have run or are going to. Those without a remainder are expected to succeed.
pub(super) fn unsafe_commands(
    restrictions: &Restrictions,
    script: &BTreeMap<usize, Statement>,
    remainders: &Remainders,
    next: usize,
) -> BTreeMap<usize, String> {
    let (mut state, intended) = (restrictions.before().clone(), restrictions.intended());
    let before = restrictions.before().queue_manager();
    let written =
        |position: usize, command| remainders.get(&position).map_or(command, |(it, _)| it);
    let commands = Vec::from_iter(
        (0..)
            .zip(restrictions.commands())
            .map(|(position, it)| written(position, it)),
    );
    let last_emptied = BTreeMap::from_iter(
        (0_usize..)
            .zip(&commands)
            .filter_map(|(position, it)| Some((Place::Queue(queue_to_empty(it)?), position))),
    );
    let last_moved = BTreeMap::from_iter(script.iter().filter_map(|(position, it)| {
        let Statement::MoveQueue { from, .. } = it else {
            return None;
        };
        Some((from, position))
    }));
    let mut access = InterimAccess::after_failure(before, intended);
    let (mut tracker, mut found) = (Tracker::default(), BTreeMap::new());
    for statement in restrictions.earlier().iter().flat_map(|it| parse(it)) {
        tracker.note_run(before, &statement);
    }
    for (position, command) in commands.into_iter().enumerate() {
        if let Some(statement) = script.get(&position) {
            let (previous, action) = (state.clone(), statement.action());
            let key = action.as_ref().and_then(|it| it.key());
            let has_run = action.is_none_or(|it| state.apply(it).is_ok());
            let states = [previous.queue_manager(), state.queue_manager()];
            access.follow(position, states[1], key.as_slice());
            let emptied = queue_to_empty(command);
            let may_expose = position >= next && key.is_some();
            let is_moved_later =
                |queue: &QueueName| last_moved.get(queue).is_some_and(|it| **it > position);
            let mut others = tracker
                .leftovers
                .iter()
                .filter(|(it, _)| may_expose && Some(*it) != emptied.as_ref());
            let exposure =
                others.find_map(|(queue, it)| it.exposure(&mut access, position, states, queue));
            if let Some(text) = exposure
                .or_else(|| tracker.misdirection(states[1], statement, is_moved_later))
                .filter(|_| position >= next)
            {
                found.insert(position, text);
                tracker.note_refused(states[1], statement);
                state = previous;
                access.follow(position, state.queue_manager(), key.as_slice());
            } else if has_run {
                tracker.note_run(states[1], statement);
                if let Statement::MoveQueue { from, to, .. } = statement {
                    access.note_move(from.clone(), to.clone());
                    access.follow(position, states[1], &[]);
                    // The final readers of a target that is emptied again were not to get these messages.
                    if let Some(places) = tracker.targets.get_mut(from) {
                        places.retain(|it| last_emptied.get(it).is_none_or(|it| *it < position));
                    }
                }
            }
        } else if let Ok(statement) = parse(command) {
            tracker.note_refused(state.queue_manager(), &statement);
        }
        let Some(queue) = queue_to_empty(command) else {
            continue;
        };
        let is_withheld = !script.contains_key(&position) || found.contains_key(&position);
        let remainder = match remainders.get(&position) {
            // The other members of a new cluster may not answer yet.
            Some((_, Remainder::Elsewhere)) if !is_local(before, &queue) => Remainder::Nothing,
            // The caller could not ask for other members.
            Some((_, Remainder::Elsewhere))
                if state.queue_manager().attributes.uniform_cluster().is_none() =>
            {
                Remainder::Nothing
            }
            Some((_, remainder)) => *remainder,
            None if is_withheld && is_local(state.queue_manager(), &queue) => Remainder::Here,
            None => Remainder::Nothing,
        };
        access.watch_queue(position, state.queue_manager(), &queue);
        let purges = parse(command).is_ok_and(|it| purged_queue(&it).is_some());
        tracker.note_remainder(queue, purges, remainder);
    }
    found
}
