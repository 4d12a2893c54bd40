//! Finds the commands that a running script must leave out after a failure. All others still run, because they may complete earlier ones,
//! such as the `DEFINE SUB` after a `DELETE SUB` (ADR 31).

mod dependents;
mod early_grants;
mod emptying;
mod leftovers;
mod repeats;
mod run_order;
mod running_script;
mod spelling;
mod suspensions;
mod tracker;
mod trial;
mod unchecked_script;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::{
    Action, AuthorityObject, AuthorityProfile, DefinitionKey, DeleteKind, KeptKind, ObjectClass,
    ObjectKind, Queue, QueueManager,
};
use ferrymq_types::{ChannelName, QueueName, ReasonCode, mqrccf};

use crate::admission::serves_applications;
use crate::interim_access::reads;
use crate::restrictions::object_stays;
use crate::routes::sent_queue;
use crate::script_guard::not_run;
use crate::{Answer, InterimAccess, Rehearsal, Restrictions, Statement, parse};
pub use early_grants::{EarlyGrant, early_grants, resumes_access};
pub use emptying::{may_be_move, queue_to_empty};
pub use leftovers::Remainder;
pub use repeats::sets_partner;
pub use run_order::RunOrder;
pub use running_script::{RunningScript, treated_as_stopped};
pub use suspensions::{Suspensions, ineffective_suspension, may_suspend_access};
use trial::Trial;
pub use unchecked_script::UncheckedScript;

/// The failed commands of a script, and the commands that depend on them, by position.
#[derive(Debug)]
pub struct ScriptFailures {
    restrictions: Restrictions,
    stopped: BTreeSet<ChannelName>,
    is_startup: bool,
    /// The commands that `restrictions` lacks, because they were going to fail.
    omitted: BTreeMap<usize, String>,
    /// The failed commands, and the removals of records that are withheld after a failed deletion. A failed `MOVE` counts as run, because it may have begun.
    failed: BTreeSet<usize>,
    /// The commands that restrict access, and have failed or are going to.
    missed: BTreeSet<usize>,
    /// Those of them that may have been meant to keep applications from reading.
    missed_for_readers: BTreeSet<usize>,
    withheld: BTreeMap<usize, Answer>,
    /// The senders to stop in place of a withheld `START`.
    stops: BTreeMap<usize, ChannelName>,
    attempts: suspensions::Attempts,
    /// As [`Suspensions::unprotected`].
    unprotected: BTreeMap<QueueName, Remainder>,
    remainders: leftovers::Remainders,
    /// The first command that was withheld because of a remainder, and the cause.
    first_for_leftovers: Option<(usize, String)>,
    /// Before this position, revocations and deletions of channels or aliases may suspend access for an early grant, so they run even if it cannot be restored.
    suspensions_end: usize,
    needs_update: bool,
    /// The commands before this position have run.
    next: usize,
}

impl ScriptFailures {
    /// `stopped` has the channels that were stopped before the script began.
    #[must_use]
    pub fn new(restrictions: Restrictions, stopped: BTreeSet<ChannelName>) -> Self {
        Self {
            restrictions,
            stopped,
            is_startup: false,
            omitted: BTreeMap::new(),
            failed: BTreeSet::new(),
            missed: BTreeSet::new(),
            missed_for_readers: BTreeSet::new(),
            withheld: BTreeMap::new(),
            stops: BTreeMap::new(),
            attempts: suspensions::Attempts::default(),
            unprotected: BTreeMap::new(),
            remainders: BTreeMap::new(),
            first_for_leftovers: None,
            suspensions_end: 0,
            needs_update: false,
            next: 0,
        }
    }

    /// For a startup script. Its own [`early_grants()`] are checked before it runs, and no operator is there to repeat a refused command.
    /// So a repeated grant counts only if the script finds access already suspended.
    #[must_use]
    pub fn at_startup(restrictions: Restrictions, stopped: BTreeSet<ChannelName>) -> Self {
        Self {
            is_startup: true,
            ..Self::new(restrictions, stopped)
        }
    }

    /// Takes a command that is left out because it would fail. It may have succeeded in an earlier run.
    pub fn note_omitted(&mut self, position: usize, command: &str) {
        self.omitted.insert(position, command.to_owned());
    }

    /// Takes a command that has failed on `objects`. Returns whether a restriction is missing without it.
    pub fn note(&mut self, objects: &QueueManager, position: usize, reason: ReasonCode) -> bool {
        let command = self.restrictions.commands().get(position);
        let Some(command) = command.filter(|_| !self.withheld.contains_key(&position)) else {
            return false;
        };
        let is_missed = self.restrictions.is_missed(objects, command, reason);
        let Some(action) = parse(command).ok().and_then(|it| it.action()) else {
            return is_missed;
        };
        let deletes = matches!(action, Action::Delete { .. } | Action::DeleteAlone { .. });
        // Somebody else may have deleted it, with the same result.
        if (deletes && !object_stays(reason)) || !self.failed.insert(position) {
            return is_missed;
        }
        let is_valid = Rehearsal::of(objects).apply(action.clone()).is_ok();
        let revokes = queue_to_empty(command)
            .is_some_and(|it| loses_reader(objects, self.restrictions.intended(), &it));
        let restricts =
            is_missed || (is_valid && (revokes || changes_channel_or_route(objects, &action)));
        self.missed.extend(restricts.then_some(position));
        if restricts && may_stop_readers(objects, &action, is_missed) {
            self.missed_for_readers.insert(position);
        }
        // An earlier update has assumed that each valid command runs.
        self.needs_update |=
            restricts || (is_valid && (!self.missed.is_empty() || self.has_leftovers()));
        if queue_to_empty(command).is_some() {
            let entry = self.remainders.entry(position);
            entry
                .or_insert_with(|| (command.clone(), Remainder::Here))
                .1 = Remainder::Here;
            self.needs_update = true;
        }
        if let Some(object) = action.key().filter(|_| deletes) {
            let removals = self
                .restrictions
                .withheld(command, reason)
                .split_off(&self.next);
            self.failed.extend(removals.keys());
            self.withheld.extend(removals);
            self.foresee_redefinitions(objects, position, &object);
            self.needs_update |= !self.missed.is_empty();
        }
        is_missed
    }

    /// Takes what remains on the queue of a command that was to empty it, whether that ran, failed or is skipped. Other commands are ignored.
    ///
    /// `written` is the command before any `PURGE` was taken from it.
    pub fn note_remainder(&mut self, position: usize, written: &str, remainder: Remainder) {
        if queue_to_empty(written).is_some() {
            self.remainders
                .insert(position, (written.to_owned(), remainder));
            self.needs_update |= remainder != Remainder::Nothing;
        }
    }

    /// Call this before each command, so that early grants are withheld while their suspension is ineffective.
    pub fn note_suspensions(&mut self, suspensions: &Suspensions) {
        let earlier = std::mem::replace(&mut self.unprotected, suspensions.unprotected());
        if !self.unprotected.is_empty() {
            let attempts = suspensions.attempts();
            // An earlier update has foreseen the commands that succeed.
            self.needs_update |= attempts.has_failure_since(&self.attempts)
                || self
                    .unprotected
                    .iter()
                    .any(|(queue, it)| earlier.get(queue) != Some(it));
            self.attempts = attempts;
        }
    }

    fn has_leftovers(&self) -> bool {
        !self.unprotected.is_empty()
            || self
                .remainders
                .values()
                .any(|(_, it)| *it != Remainder::Nothing)
    }

    /// The first command that was withheld because messages have remained on a queue, and the cause.
    #[must_use]
    pub fn refusal_for_leftovers(&self) -> Option<(&String, &String)> {
        let (position, cause) = self.first_for_leftovers.as_ref()?;
        Some((self.restrictions.commands().get(*position)?, cause))
    }

    /// A grant may come between a failed deletion and the `DEFINE` that it blocks, so that failure must be known early.
    fn foresee_redefinitions(
        &mut self,
        objects: &QueueManager,
        deletion: usize,
        object: &DefinitionKey,
    ) {
        let (script, mut state) = (&self.restrictions, Rehearsal::of(objects));
        for (position, action) in script.actions() {
            if *position > deletion
                && action.key().as_ref() == Some(object)
                && let Err(error) = state.apply(action.clone())
                && let Some(command) = script.commands().get(*position)
                && (self.missed.contains(&deletion)
                    || script.is_missed(state.queue_manager(), command, error.reason()))
            {
                self.missed.insert(*position);
            }
        }
    }

    /// The answers to give in place of running commands. They are complete after [`Self::update`].
    #[must_use]
    pub const fn withheld(&self) -> &BTreeMap<usize, Answer> {
        &self.withheld
    }

    /// The command to run in place of a withheld `START`. Otherwise a trigger, a restart or the next run of the script would start that sender.
    #[must_use]
    pub fn stop_instead(&self, position: usize) -> Option<String> {
        self.stops
            .get(&position)
            .map(|it| format!("STOP CHANNEL('{it}')"))
    }

    /// The position from which `remaining` commands are left.
    #[must_use]
    pub fn position_of_rest(&self, remaining: usize) -> usize {
        self.restrictions.commands().len().saturating_sub(remaining)
    }

    /// Withholds the commands from `next` on that would leave access which neither existed before the script, nor would without its failures.
    ///
    /// After a missed restriction or a remainder, this rehearses the whole script several times.
    pub fn update(&mut self, next: usize) {
        self.next = next;
        if !std::mem::take(&mut self.needs_update) {
            return;
        }
        let commands = self.restrictions.commands().iter().enumerate();
        let mut script = BTreeMap::from_iter(
            commands.filter_map(|(position, it)| Some((position, parse(it).ok()?))),
        );
        script.retain(|it, _| self.missed.contains(it) || !self.failed.contains(it));
        let (before, missed) = (self.restrictions.before().clone(), self.missed.clone());
        let mut last = before.clone();
        for (position, statement) in &script {
            trial::apply(&mut last, statement, self.missed.contains(position));
        }
        let whole = script.clone();
        let intended = LazyCell::new(|| {
            let access = InterimAccess::after_failure(before.queue_manager(), last.queue_manager());
            Trial::run(&before, access, &whole, &missed)
        });
        // A withheld command may also have been a restriction.
        loop {
            script.retain(|it, _| !(self.failed.contains(it) || self.withheld.contains_key(it)));
            let mut found = BTreeMap::new();
            if !self.missed.is_empty() || self.first_for_leftovers.is_some() {
                found = self.unsafe_commands(&script, &intended).split_off(&next);
            }
            // A MOVE may be unsafe only because of the messages from an earlier one, so the next round judges it.
            let mut targets = BTreeSet::new();
            found.retain(|position, _| {
                let Some(Statement::MoveQueue { from, .. }) = script.get(position) else {
                    return true;
                };
                let is_first = !targets.contains(from);
                targets.extend(
                    intended
                        .moves
                        .get(position)
                        .into_iter()
                        .flat_map(|it| &it.names),
                );
                is_first
            });
            found.values_mut().for_each(|it| *it = refusal(it));
            if found.is_empty() {
                found = self.refusals_for_leftovers(&script);
            }
            if found.is_empty() {
                return;
            }
            let mut deletions = dependents::premature_deletions(&script, &found).split_off(&next);
            deletions.retain(|it, _| {
                *it >= self.suspensions_end
                    || !script
                        .get(it)
                        .is_some_and(|it| suspends_by_deletion(it, &script))
            });
            found.extend(
                deletions
                    .iter()
                    .map(|(position, it)| (*position, refusal(it))),
            );
            for (position, text) in found {
                self.withheld
                    .insert(position, not_run(text, mqrccf::COMMAND_FAILED));
            }
        }
    }

    fn refusals_for_leftovers(
        &mut self,
        script: &BTreeMap<usize, Statement>,
    ) -> BTreeMap<usize, String> {
        let mut found = leftovers::unsafe_commands(self, script);
        if self.first_for_leftovers.is_none() {
            self.first_for_leftovers = found.causes.clone().pop_first();
        }
        for (position, cause) in &mut found.causes {
            let stop = found
                .stops
                .get(position)
                .map_or("", |_| " STOP CHANNEL runs instead.");
            *cause = format!(
                "Not run, because {cause}.{stop} Check those messages, take them off the queue unless that access is safe, and then run the refused commands in order."
            );
        }
        self.suspensions_end = found.last_failure;
        self.stops.extend(found.stops);
        found.causes
    }

    /// Rehearses `script`, and returns the commands that make it less safe than the `intended` run, with the causes.
    fn unsafe_commands(
        &self,
        script: &BTreeMap<usize, Statement>,
        intended: &Trial<'_>,
    ) -> BTreeMap<usize, String> {
        let before = self.restrictions.before();
        let Trial {
            last,
            access,
            routes,
            moves,
            mut interim,
            mut in_transit,
        } = Trial::run(
            before,
            intended.access.for_next_run(),
            script,
            &BTreeSet::new(),
        );
        let misdirected = moves
            .keys()
            .copied()
            .filter(|it| intended.moves.get(it) != moves.get(it));
        // The check before the run has dealt with the others, for example by making their stage one plan.
        interim.retain(|it, _| !intended.interim.contains_key(it));
        let interim = interim.into_iter().map(|((cause, _), text)| (cause, text));
        let mut exposures = Vec::from_iter(interim.chain(access.exposures_since(0)));
        let [before, last, intended] =
            [before, &last, &intended.last].map(Rehearsal::queue_manager);
        // A temporary restriction is in neither the first state nor the last.
        if let Some(first) = self.missed_for_readers.first() {
            exposures.extend(in_transit.split_off(first));
        }
        // The authorities on these names were meant for a new object.
        for (name, queue) in last.queues.iter() {
            let is_same = |all: &QueueManager| {
                all.queues
                    .get(name)
                    .is_some_and(|it| it.base().id == queue.base().id)
            };
            if !matches!(queue, Queue::Alias(_)) && is_same(before) && !is_same(intended) {
                exposures.extend(access.new_readers(name));
            }
        }
        let mut found = BTreeMap::from_iter(exposures.into_iter().map(|(position, it)| {
            (
                position,
                format!("this one would lead to an unsafe state: {it}"),
            )
        }));
        found.extend(access.losses().filter(|(it, _)| {
            *it >= self.suspensions_end
                && matches!(script.get(it), Some(Statement::ChangeAuthorities { .. }))
        }));
        found.extend(misdirected.map(|it| {
            (
                it,
                "the target of this MOVE does not lead where it was meant to".to_owned(),
            )
        }));
        for (position, target) in routes {
            if intended.queues.contains_key(&target) && !last.queues.contains_key(&target) {
                found.insert(
                    position,
                    format!("messages would go to {target}, which is not defined"),
                );
            }
        }
        found.extend(dependents::of_missing_senders(&moves, [last, intended]));
        let not_run = self
            .restrictions
            .actions()
            .iter()
            .filter(|(it, _)| !script.contains_key(it));
        found.extend(dependents::of_old_routes(
            script,
            &moves,
            not_run.filter_map(|(_, it)| it.key()),
            [before, last, intended],
        ));
        let refused = self
            .restrictions
            .actions()
            .iter()
            .filter(|(it, _)| self.withheld.contains_key(it));
        let refused = BTreeSet::from_iter(refused.filter_map(|(_, it)| it.key()));
        for (position, statement) in script {
            let Statement::StartChannel { name, .. } = statement else {
                continue;
            };
            // A sender that was to get another queue must still serve its old one.
            let cause = if sent_queue(last, name)
                .is_some_and(|it| sent_queue(intended, name) == Some(it))
                && refused.contains(&DefinitionKey::object(ObjectClass::Channel, name.as_str()))
            {
                "would start with its old definition"
            } else if self.stopped.contains(name) {
                "would run before access is restricted"
            } else {
                continue;
            };
            if access.is_unrestricted(last, name) {
                found.insert(*position, format!("channel {name} {cause}"));
            }
        }
        found
    }
}

/// Whether a command deletes an alias, or a channel that the `script` does not stop.
fn suspends_by_deletion(statement: &Statement, script: &BTreeMap<usize, Statement>) -> bool {
    let Statement::Delete { kind, name, .. } = statement else {
        return false;
    };
    let stops = |it: &Statement| matches!(it, Statement::StopChannel { name: channel, .. } if channel.as_str() == name);
    *kind == DeleteKind::Kind(ObjectKind::AliasQueue)
        || (kind.class() == ObjectClass::Channel && !script.values().any(stops))
}

fn refusal(cause: &str) -> String {
    format!(
        "Not run, because a command that controls access has failed or was refused, and {cause}. Correct that failure, and then run the refused commands in order."
    )
}

/// Whether a deleted queue's name is defined again, without one of its own records for reading.
fn loses_reader(objects: &QueueManager, intended: &QueueManager, queue: &QueueName) -> bool {
    let [now, last] = [objects, intended].map(|all| {
        let stored = all.queues.get(queue)?.base().name.as_str();
        let records = all
            .authorities
            .get(&AuthorityProfile::new(AuthorityObject::Queue, stored)?);
        let readers = records
            .into_iter()
            .flatten()
            .filter(|(_, it)| it.iter().copied().any(reads));
        Some(BTreeSet::from_iter(readers.map(|(entity, _)| entity)))
    });
    now.zip(last)
        .is_some_and(|(now, last)| !now.is_subset(&last))
}

/// Whether `action` changes or deletes a channel or a route. That can restrict access without a keyword for it.
fn changes_channel_or_route(objects: &QueueManager, action: &Action) -> bool {
    match action.key().filter(|_| action.overwrites()) {
        Some(DefinitionKey::Object(ObjectClass::Queue, name)) => {
            QueueName::new(&name).is_ok_and(|it| {
                matches!(
                    objects.queues.get(&it),
                    Some(Queue::Alias(_) | Queue::Remote(_))
                )
            })
        }
        Some(DefinitionKey::Object(ObjectClass::Kept(kind), _)) => kind == KeptKind::Subscription,
        Some(DefinitionKey::Object(class, _)) => matches!(
            class,
            ObjectClass::Channel | ObjectClass::Redelivery | ObjectClass::DeadLetterRule
        ),
        Some(DefinitionKey::QueueManager) => true,
        Some(DefinitionKey::ChannelRules(_) | DefinitionKey::Authorities(_)) | None => false,
    }
}

/// `sets_access` says that `action` changes a record or an access attribute.
fn may_stop_readers(objects: &QueueManager, action: &Action, sets_access: bool) -> bool {
    match action.key() {
        Some(
            DefinitionKey::Object(ObjectClass::Channel, name) | DefinitionKey::ChannelRules(name),
        ) => ChannelName::new(&name)
            .ok()
            .is_none_or(|it| serves_applications(objects, &it)),
        Some(DefinitionKey::Object(ObjectClass::Queue, name)) => QueueName::new(&name)
            .is_ok_and(|it| matches!(objects.queues.get(&it), Some(Queue::Alias(_)))),
        Some(_) | None => sets_access,
    }
}
