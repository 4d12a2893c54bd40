//! Follows leftovers through the commands of a script.

mod rules;
mod unprotected;

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::QueueManager;
use ferrymq_types::{ChannelName, QueueName};

use super::emptying::{Method, queue_to_empty};
use super::leftovers::Remainder;
use super::repeats::Repeats;
use crate::routes::{Place, Route, is_local, sent_queue};
use crate::{InterimAccess, Statement, parse};
pub(super) use unprotected::Unprotected;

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
    /// The script had given them new access when it tried to empty the queue.
    has_early_grant: bool,
    /// An earlier run may have done so.
    may_have_early_grant: bool,
    /// The number of commands in [`Repeats`] at that time.
    preceding: usize,
    /// The senders to which an earlier run may have given another partner.
    senders: BTreeSet<ChannelName>,
}

impl Leftover {
    const fn new(intent: Intent) -> Self {
        Self {
            intent,
            is_here: true,
            may_move: true,
            origins: BTreeSet::new(),
            has_early_grant: false,
            may_have_early_grant: false,
            preceding: 0,
            senders: BTreeSet::new(),
        }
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
        }
    }

    /// Takes the state after `statement` is applied or taken back.
    pub(super) fn follow(&mut self, position: usize, state: &QueueManager, statement: &Statement) {
        let key = statement.action().and_then(|it| it.key());
        self.access.follow(position, state, key.as_slice());
    }

    /// Records where a `MOVE` leads. Other commands are ignored.
    pub(super) fn note_target(&mut self, state: &QueueManager, statement: &Statement) {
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
        self.note_target(state, statement);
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
            // An undefined name may be misspelt, and has readers only through generic records.
            .filter(|it| {
                it.queue()
                    .is_none_or(|it| it != from && is_local(state, it))
            })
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
            is_here: remainder == Remainder::Here,
            may_move,
            origins: self.origins.get(&queue).cloned().unwrap_or_default(),
            ..Leftover::new(intent)
        };
        leftover.has_early_grant = leftover
            .access_since_start(&mut self.access, [self.before, state], &queue)
            .is_some();
        self.leftovers.insert(queue, leftover);
    }

    /// Follows [`Self::note_remainder`], with the commands up to that one.
    pub(super) fn note_repeats(
        &mut self,
        state: &QueueManager,
        queue: &QueueName,
        repeats: &Repeats<'_>,
    ) {
        let Some(it) = self.leftovers.get_mut(queue) else {
            return;
        };
        it.may_have_early_grant = repeats.may_add_reader(&self.access, state, queue, it.targets())
            || (it.intent != Intent::Keep
                && repeats.may_add_route(&self.access, state, queue, it.targets()));
        it.preceding = repeats.count();
        it.senders = repeats.senders(state, queue);
        if it.intent != Intent::Keep {
            it.senders
                .extend(repeats.deleted_senders([self.before, state], queue));
        }
    }

    pub(super) fn has_early_grant(&self, queue: &QueueName) -> bool {
        self.leftovers
            .get(queue)
            .is_some_and(|it| it.has_early_grant)
    }

    /// Whether `channel` sends leftovers, and this run or an earlier one may have given it another partner.
    pub(super) fn may_be_readdressed(
        &self,
        state: &QueueManager,
        channel: &ChannelName,
        repeats: &Repeats<'_>,
    ) -> bool {
        sent_queue(state, channel)
            .and_then(|it| self.leftovers.get_key_value(&it))
            .is_some_and(|(queue, it)| {
                repeats.stopped().contains(channel)
                    || self.access.has_new_partner(
                        [self.before, state],
                        channel,
                        queue,
                        it.targets(),
                    )
            })
    }

    /// Describes the access to the leftovers of `queue` that remains of an early grant.
    pub(super) fn early_grant(
        &mut self,
        state: &QueueManager,
        queue: &QueueName,
    ) -> Option<String> {
        self.leftovers
            .get(queue)
            .filter(|it| it.has_early_grant)?
            .access_since_start(&mut self.access, [self.before, state], queue)
    }

    /// Why the command that leads from the first of the `states` to the second would expose leftovers, other than those of the `emptied` queue.
    pub(super) fn exposure(
        &mut self,
        position: usize,
        states: [&QueueManager; 2],
        statement: &Statement,
        emptied: Option<&QueueName>,
        repeats: &Repeats<'_>,
    ) -> Option<String> {
        let (states, access) = ([self.before, states[0], states[1]], &mut self.access);
        let key = statement.action().and_then(|it| it.key());
        let mut others = self.leftovers.iter().filter(|(it, _)| Some(*it) != emptied);
        others.find_map(|(queue, it)| {
            let effect = it.exposure(
                access,
                position,
                states,
                (statement, key.as_ref()),
                queue,
                repeats,
            )?;
            Some(it.cause(queue, &effect))
        })
    }

    /// Why a `MOVE` must not run. `is_moved_later` finds the sources of later moves.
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
        let Statement::MoveQueue { from, to, .. } = statement else {
            return None;
        };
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
    }
}
