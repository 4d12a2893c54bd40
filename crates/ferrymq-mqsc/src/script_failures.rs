//! Finds the commands that a running script must leave out after a failure. All others still run, because they may complete earlier ones,
//! such as the `DEFINE SUB` after a `DELETE SUB` (ADR 31).

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::{Action, DefinitionKey, ObjectClass, Queue, QueueManager};
use ferrymq_types::{ChannelName, ReasonCode, mqrccf};

use crate::interim_access::{aliases_of, new_destinations};
use crate::restrictions::object_stays;
use crate::script_guard::not_run;
use crate::{Answer, InterimAccess, Rehearsal, Restrictions, Statement, parse};

/// The failed commands of a script, and the commands that depend on them, by position.
#[derive(Debug)]
pub struct ScriptFailures {
    restrictions: Restrictions,
    stopped: BTreeSet<ChannelName>,
    /// The failed commands, and the removals of records that are withheld after a failed deletion.
    failed: BTreeSet<usize>,
    /// The commands that restrict access, and have failed or are going to.
    missed: BTreeSet<usize>,
    withheld: BTreeMap<usize, Answer>,
    needs_update: bool,
}

impl ScriptFailures {
    /// `stopped` has the channels that were stopped before the script began.
    #[must_use]
    pub fn new(restrictions: Restrictions, stopped: BTreeSet<ChannelName>) -> Self {
        Self {
            restrictions,
            stopped,
            failed: BTreeSet::new(),
            missed: BTreeSet::new(),
            withheld: BTreeMap::new(),
            needs_update: false,
        }
    }

    /// Takes a command that has failed on `objects`. Returns whether a restriction is missing without it.
    pub fn note(&mut self, objects: &QueueManager, position: usize, reason: ReasonCode) -> bool {
        let command = self.restrictions.commands().get(position);
        let Some(command) = command.filter(|_| !self.withheld.contains_key(&position)) else {
            return false;
        };
        let is_missed = self.restrictions.is_missed(objects, command, reason);
        let action = parse(command).ok().and_then(|it| it.action());
        // A valid REPLACE may restrict a channel through the attributes that it does not name.
        let replaces_channel = action.clone().is_some_and(|it| {
            matches!(it, Action::Define { kind, replace: true, .. } if kind.is_channel())
                && Rehearsal::of(objects).apply(it).is_ok()
        });
        self.needs_update |= (is_missed || replaces_channel) && self.missed.insert(position);
        // An earlier update has assumed that a MOVE finds its target empty.
        self.needs_update |=
            !self.missed.is_empty() && matches!(parse(command), Ok(Statement::MoveQueue { .. }));
        if self.failed.insert(position)
            && let Some(deletion @ (Action::Delete { .. } | Action::DeleteAlone { .. })) = action
            && let Some(object) = deletion.key()
            && object_stays(reason)
        {
            let removals = self.restrictions.withheld(command, reason);
            self.failed.extend(removals.keys());
            self.withheld.extend(removals);
            self.foresee_redefinitions(objects, position, &object);
            // An earlier update has assumed that the object goes.
            self.needs_update |= !self.missed.is_empty();
        }
        is_missed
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
                && script.is_missed(state.queue_manager(), command, error.reason())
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

    /// Withholds the commands from `next` on that would leave access which neither existed before the script, nor would with its restrictions.
    ///
    /// After a missed restriction, this rehearses the whole script several times.
    pub fn update(&mut self, next: usize) {
        if !std::mem::take(&mut self.needs_update) {
            return;
        }
        let commands = self.restrictions.commands().iter().enumerate();
        let mut script = BTreeMap::from_iter(
            commands.filter_map(|(position, it)| Some((position, parse(it).ok()?))),
        );
        let mut intended = self.restrictions.before().clone();
        for (position, action) in self.restrictions.actions() {
            if self.missed.contains(position) {
                intended.force(action.clone());
            } else if !self.failed.contains(position) {
                drop(intended.apply(action.clone()));
            }
        }
        // A withheld command may also have been a restriction.
        loop {
            script.retain(|it, _| !(self.failed.contains(it) || self.withheld.contains_key(it)));
            let mut found = self
                .unsafe_commands(&script, intended.queue_manager())
                .split_off(&next);
            found.extend(premature_deletions(&script, &found).split_off(&next));
            if found.is_empty() {
                return;
            }
            for (position, cause) in found {
                let text = format!(
                    "Not run, because a command that controls access has failed, and {cause}. Correct that failure, and then run the refused commands in order."
                );
                self.withheld
                    .insert(position, not_run(text, mqrccf::COMMAND_FAILED));
            }
        }
    }

    /// Rehearses `script`, and returns the commands that make its last state unsafe, with the causes.
    fn unsafe_commands(
        &self,
        script: &BTreeMap<usize, Statement>,
        intended: &QueueManager,
    ) -> BTreeMap<usize, String> {
        let (before, mut state) = (
            self.restrictions.before().queue_manager(),
            self.restrictions.before().clone(),
        );
        let (mut access, mut routes) = (InterimAccess::after_failure(before, intended), Vec::new());
        for (position, statement) in script {
            let (previous, action) = (state.clone(), statement.action());
            let mut changed =
                Vec::from_iter(action.and_then(|it| it.key().filter(|_| state.apply(it).is_ok())));
            if let Statement::MoveQueue { from, to, add } = statement {
                access.note_move(from.clone(), to.clone());
                // The target keeps its own messages.
                if *add && before.queues.contains_key(to) {
                    access.note_move(to.clone(), to.clone());
                }
                changed.extend(
                    aliases_of(state.queue_manager(), to)
                        .map(|it| DefinitionKey::object(ObjectClass::Queue, it.as_str())),
                );
            }
            access.follow(*position, state.queue_manager(), changed.as_slice());
            let targets = changed.iter().flat_map(|it| {
                new_destinations(previous.queue_manager(), state.queue_manager(), it)
            });
            routes.extend(targets.map(|it| (*position, it)));
        }
        let last = state.queue_manager();
        let mut exposures = Vec::from_iter(access.exposures());
        // The authorities on these names were meant for an alias, or for a new queue.
        for (name, queue) in last.queues.iter() {
            let is_same = |all: &QueueManager| {
                all.queues
                    .get(name)
                    .is_some_and(|it| it.base().id == queue.base().id)
            };
            let is_to_be_alias = matches!(intended.queues.get(name), Some(Queue::Alias(_)));
            if !matches!(queue, Queue::Alias(_))
                && (is_to_be_alias || (is_same(before) && !is_same(intended)))
            {
                exposures.extend(access.new_readers(name));
            }
        }
        let mut found = BTreeMap::from_iter(exposures.into_iter().map(|(position, it)| {
            (
                position,
                format!("this one would lead to an unsafe state: {it}"),
            )
        }));
        found.extend(
            access.losses().filter(|(it, _)| {
                matches!(script.get(it), Some(Statement::ChangeAuthorities { .. }))
            }),
        );
        for (position, target) in routes {
            if intended.queues.contains_key(&target) && !last.queues.contains_key(&target) {
                found.insert(
                    position,
                    format!("messages would go to {target}, which is not defined"),
                );
            }
        }
        for (position, statement) in script {
            if let Statement::StartChannel { name, .. } = statement
                && self.stopped.contains(name)
                && access.is_unrestricted(last, name)
            {
                found.insert(
                    *position,
                    format!("channel {name} would run before access is restricted"),
                );
            }
        }
        found
    }
}

/// The deletions of objects that a `withheld` definition may replace.
///
/// A channel is replaced only by one of its name, a subscription by any other, and a queue by any new route.
fn premature_deletions(
    script: &BTreeMap<usize, Statement>,
    withheld: &BTreeMap<usize, String>,
) -> BTreeMap<usize, String> {
    let (mut missing, mut deleted) = (BTreeSet::new(), BTreeMap::<_, Vec<_>>::new());
    for (position, statement) in script {
        let Some(DefinitionKey::Object(class, name)) = statement.action().and_then(|it| it.key())
        else {
            continue;
        };
        if withheld.contains_key(position) {
            missing.insert((class, name));
        } else if matches!(statement, Statement::Delete { .. }) {
            deleted.entry((class, name)).or_default().push(*position);
        } else if matches!(statement, Statement::Define { .. }) {
            deleted.remove(&(class, name));
        }
    }
    let mut found = BTreeMap::new();
    for ((class, name), positions) in deleted {
        let successor = missing.iter().find(|(other, other_name)| {
            if *other == ObjectClass::Channel {
                class == *other && name == *other_name
            } else {
                [*other, ObjectClass::Queue].contains(&class)
            }
        });
        if let Some((_, successor)) = successor {
            let cause =
                format!("{name} would be deleted without the new definition of {successor}");
            found.extend(positions.into_iter().map(|it| (it, cause.clone())));
        }
    }
    found
}
