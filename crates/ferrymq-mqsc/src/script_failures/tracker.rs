//! Follows leftovers through the commands of a script, and has the rules that protect them.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::QueueManager;
use ferrymq_types::{ChannelName, QueueName};

use super::emptying::{Method, queue_to_empty};
use super::leftovers::Remainder;
use crate::admission::serves_applications;
use crate::interim_access::is_inhibited;
use crate::routes::{Place, Route, is_local, sent_queue};
use crate::{InterimAccess, Statement, parse};

/// What the script meant to do with leftovers.
#[derive(PartialEq)]
enum Intent {
    /// The places that they were to reach.
    Move(BTreeSet<Place>),
    Discard,
    /// A `DELETE` without `PURGE` leaves messages to their readers.
    Keep,
}

struct Leftover {
    intent: Intent,
    is_here: bool,
    /// A later `MOVE` from the queue is meant for them.
    may_move: bool,
    /// The other queues from which the script has moved them here.
    origins: BTreeSet<QueueName>,
    /// Whether the script had opened the queue when it tried to empty it.
    was_opened: bool,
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

    const fn targets(&self) -> &BTreeSet<Place> {
        match &self.intent {
            Intent::Move(places) => places,
            Intent::Discard | Intent::Keep => const { &BTreeSet::new() },
        }
    }

    /// No command has tried to take these messages from their readers.
    fn readers_stay(&self) -> bool {
        self.intent == Intent::Keep || !self.is_here
    }

    /// Describes access that the second of the `states` gives, but not the first. The command at `position` is the first between them.
    fn new_access(
        &self,
        access: &mut InterimAccess<'_>,
        position: usize,
        states: [&QueueManager; 2],
        queue: &QueueName,
    ) -> Option<String> {
        let targets = self.targets();
        let mut effect =
            access.new_reader_of_leftovers(position, states, queue, targets, self.readers_stay());
        if effect.is_none() && !self.readers_stay() {
            effect = access.new_caller_for_leftovers(position, states, queue, targets);
        }
        if effect.is_none() && self.intent != Intent::Keep {
            effect = access.new_route_for_leftovers(position, states, queue, targets);
        }
        effect
    }

    /// Describes access that the script has given so far.
    fn access_since_start(
        &self,
        access: &mut InterimAccess<'_>,
        [before, state]: [&QueueManager; 2],
        queue: &QueueName,
    ) -> Option<String> {
        let moved = self
            .origins
            .iter()
            .find_map(|it| access.new_reader_after_move(state, [it, queue], self.targets()));
        moved.or_else(|| self.new_access(access, 0, [before, state], queue))
    }
}

/// The effects of the commands so far on messages.
pub(super) struct Tracker<'a> {
    before: &'a QueueManager,
    access: InterimAccess<'a>,
    /// The commands that empty each queue, by position. A `MOVE` to a local queue has its target.
    emptied: BTreeMap<Place, BTreeMap<usize, Option<QueueName>>>,
    leftovers: BTreeMap<QueueName, Leftover>,
    /// Where the last `MOVE` from each queue led, unless another has filled that queue since.
    targets: BTreeMap<QueueName, BTreeSet<Place>>,
    /// The queues whose messages have been moved to each queue since it was last empty.
    origins: BTreeMap<QueueName, BTreeSet<QueueName>>,
    readdressed: BTreeSet<String>,
}

impl<'a> Tracker<'a> {
    pub(super) fn new<'c>(
        before: &'a QueueManager,
        intended: &'a QueueManager,
        commands: impl Iterator<Item = &'c String>,
    ) -> Self {
        let mut access = InterimAccess::after_failure(before, intended);
        access.follow(0, before, &[]);
        let mut emptied = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (position, command) in commands.enumerate() {
            let Some(queue) = queue_to_empty(command) else {
                continue;
            };
            let target = match parse(command) {
                Ok(Statement::MoveQueue { to, .. })
                    if is_local(intended, &to)
                        && (is_local(before, &to) || !before.queues.contains_key(&to)) =>
                {
                    Some(to)
                }
                Ok(_) | Err(_) => None,
            };
            emptied
                .entry(Place::Queue(queue))
                .or_default()
                .insert(position, target);
        }
        Self {
            before,
            access,
            emptied,
            leftovers: BTreeMap::new(),
            targets: BTreeMap::new(),
            origins: BTreeMap::new(),
            readdressed: BTreeSet::new(),
        }
    }

    /// Takes the state after `statement` is applied or taken back.
    pub(super) fn follow(&mut self, position: usize, state: &QueueManager, statement: &Statement) {
        let key = statement.action().and_then(|it| it.key());
        self.access.follow(position, state, key.as_slice());
    }

    /// Takes a command whose effect on the definitions is already known.
    pub(super) fn note_earlier(&mut self, state: &QueueManager, statement: &Statement) {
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
                .filter(|it| it.intent != Intent::Keep)
            {
                (it.intent, it.may_move) = (Intent::Discard, false);
            }
        }
        self.targets.insert(from.clone(), places);
    }

    pub(super) fn note_run(
        &mut self,
        position: usize,
        state: &QueueManager,
        statement: &Statement,
    ) {
        self.note_earlier(state, statement);
        let Statement::MoveQueue { from, to, .. } = statement else {
            return;
        };
        self.access.note_move(from.clone(), to.clone());
        self.access.follow(position, state, &[]);
        let mut origins = self.origins.get(from).cloned().unwrap_or_default();
        origins.extend((origins.is_empty() || is_local(self.before, from)).then(|| from.clone()));
        let places = self.targets.remove(from).unwrap_or_default();
        for queue in places.iter().filter_map(Place::queue) {
            self.origins
                .entry(queue.clone())
                .or_default()
                .extend(origins.clone());
        }
        let ends = places
            .into_iter()
            .filter(|it| it.queue() != Some(from))
            .filter_map(|it| self.final_place(it, position))
            .collect();
        self.targets.insert(from.clone(), ends);
    }

    /// Where the messages that reach `place` at `position` are meant to stay.
    fn final_place(&self, mut place: Place, mut position: usize) -> Option<Place> {
        while let Some((later, target)) = self
            .emptied
            .get(&place)
            .and_then(|it| it.range(position.saturating_add(1)..).next())
        {
            (place, position) = (Place::Queue(target.clone()?), *later);
        }
        Some(place)
    }

    /// A later `MOVE` from the target of a refused one was meant for its messages, not for leftovers.
    pub(super) fn note_refused(&mut self, state: &QueueManager, statement: &Statement) {
        if let Statement::MoveQueue { from, to, .. } = statement {
            // The target may not lead where it was meant to.
            self.targets.insert(from.clone(), BTreeSet::new());
            let places = Route::of(state, to).places(state);
            for (queue, it) in &mut self.leftovers {
                it.may_move &= !places.contains(&Place::Queue(queue.clone()));
            }
        }
    }

    pub(super) fn note_remainder(
        &mut self,
        position: usize,
        state: &QueueManager,
        (queue, method): (QueueName, Method),
        remainder: Remainder,
    ) {
        self.access.watch_queue(position, state, &queue);
        let earlier = self.leftovers.remove(&queue);
        if remainder != Remainder::Here {
            self.origins.remove(&queue);
        }
        if remainder == Remainder::Nothing {
            return;
        }
        let may_move = method != Method::Purge && earlier.as_ref().is_none_or(|it| it.may_move);
        let intent = match (
            earlier.map(|it| it.intent),
            self.targets.get(&queue),
            method,
        ) {
            (Some(Intent::Discard), ..) | (_, None, Method::Purge) => Intent::Discard,
            (_, Some(places), _) => Intent::Move(places.clone()),
            // It has a syntax error.
            (_, None, Method::Move) => Intent::Move(BTreeSet::new()),
            (earlier, None, Method::Delete) => earlier.unwrap_or(Intent::Keep),
        };
        let mut leftover = Leftover {
            intent,
            is_here: remainder == Remainder::Here,
            may_move,
            origins: self.origins.get(&queue).cloned().unwrap_or_default(),
            was_opened: false,
        };
        leftover.was_opened = leftover
            .access_since_start(&mut self.access, [self.before, state], &queue)
            .is_some();
        self.leftovers.insert(queue, leftover);
    }

    /// Describes the access to the leftovers of `queue`, if the script opened it before it tried to empty it.
    pub(super) fn early_access(
        &mut self,
        state: &QueueManager,
        queue: &QueueName,
    ) -> Option<String> {
        self.leftovers
            .get(queue)
            .filter(|it| it.was_opened)?
            .access_since_start(&mut self.access, [self.before, state], queue)
    }

    /// Why the command that leads from the first of the `states` to the second would expose leftovers, other than those of the `emptied` queue.
    pub(super) fn exposure(
        &mut self,
        position: usize,
        states: [&QueueManager; 2],
        statement: &Statement,
        emptied: Option<&QueueName>,
        stopped: &BTreeSet<ChannelName>,
    ) -> Option<String> {
        let ([previous, state], access) = (states, &mut self.access);
        let key = statement.action().and_then(|it| it.key());
        let mut others = self.leftovers.iter().filter(|(it, _)| Some(*it) != emptied);
        others.find_map(|(queue, it)| {
            let (resumes, was_closed) = if let Statement::StartChannel { name, .. } = statement {
                let admits = it.is_here
                    && state.channels.contains_key(name)
                    && serves_applications(state, name);
                let redirects = it.is_here
                    && access.has_new_partner([self.before, state], name, queue, it.targets());
                (admits || redirects, admits && stopped.contains(name))
            } else {
                let key = key.as_ref()?;
                if let Some(effect) = it.new_access(access, position, states, queue) {
                    return Some(it.cause(queue, &format!("after this one {effect}")));
                }
                let enables = is_inhibited(previous, key, queue) == Some(true)
                    && is_inhibited(state, key, queue) == Some(false);
                (
                    enables || (it.was_opened && access.widens_access(states, queue)),
                    enables && is_inhibited(self.before, key, queue) == Some(true),
                )
            };
            if resumes
                && it.was_opened
                && let Some(effect) = it.access_since_start(access, [self.before, state], queue)
            {
                return Some(it.cause(queue, &format!("this one resumes access while {effect}")));
            }
            // An earlier run of the script may have made the grant.
            (was_closed
                && it.intent != Intent::Keep
                && access.has_other_reader(state, queue, it.targets()))
            .then(|| it.cause(queue, "this one would release them to its readers"))
        })
    }

    /// Why a command that changes no definition must not run. `is_moved_later` finds the sources of later moves.
    pub(super) fn misdirection(
        &self,
        state: &QueueManager,
        statement: &Statement,
        is_moved_later: impl Fn(&QueueName) -> bool,
    ) -> Option<String> {
        let here = |queue: &QueueName| {
            self.leftovers
                .get(queue)
                .filter(|it| it.is_here && it.intent != Intent::Keep)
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

pub(super) fn readdressed_channel(statement: &Statement) -> Option<&String> {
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
