//! Decides which access the leftovers on one queue must not get.

use std::collections::BTreeSet;

use ferrymq_objects::{DefinitionKey, ObjectClass, QueueManager};
use ferrymq_types::{ChannelName, QueueName};

use super::{Intent, Leftover};
use crate::admission::serves_applications;
use crate::interim_access::{inhibitions, lifted_inhibitions};
use crate::routes::Place;
use crate::script_failures::repeats::Repeats;
use crate::{InterimAccess, Statement};

/// The access to leftovers that a command resumes.
struct Resumption<'a> {
    /// It lifts any suspension, including one by this run.
    resumes: bool,
    /// It admits applications that were kept out before the script, so an earlier run may have refused it.
    admits: bool,
    /// It starts one of [`Leftover::senders`].
    sender: Option<&'a ChannelName>,
}

impl Leftover {
    pub(super) fn cause(&self, queue: &QueueName, effect: &str) -> String {
        let place = if self.is_here {
            ""
        } else {
            " on other members of the uniform cluster"
        };
        format!("an earlier command may have left messages on {queue}{place}, and {effect}")
    }

    pub(super) const fn targets(&self) -> &BTreeSet<Place> {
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
    pub(super) fn new_access(
        &self,
        access: &mut InterimAccess<'_>,
        position: usize,
        states: [&QueueManager; 2],
        queue: &QueueName,
    ) -> Option<String> {
        let targets = self.targets();
        let mut effect =
            access.new_reader_of_leftovers(position, states, queue, targets, self.readers_stay());
        if effect.is_none()
            && !self.readers_stay()
            && access.has_new_caller(position, states)
            && access.has_other_reader(states[1], queue, targets)
        {
            effect = Some("more applications could connect and read the messages".to_owned());
        }
        if effect.is_none() && self.intent != Intent::Keep {
            effect = access.new_route_for_leftovers(position, states, queue, targets);
        }
        effect
    }

    /// Describes access that the script has given so far.
    pub(super) fn access_since_start(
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

    /// Describes the unsafe effect of a command that leads from `previous` to `state`.
    pub(super) fn exposure(
        &self,
        access: &mut InterimAccess<'_>,
        position: usize,
        [before, previous, state]: [&QueueManager; 3],
        (statement, key): (&Statement, Option<&DefinitionKey>),
        queue: &QueueName,
        repeats: &Repeats<'_>,
    ) -> Option<String> {
        let resumption = if let Statement::StartChannel { name, .. } = statement {
            self.is_here
                .then(|| self.resumed_by_start(access, [before, state], name, queue, repeats))?
        } else {
            let (key, states) = (key?, [previous, state]);
            if let Some(effect) = self.new_access(access, position, states, queue) {
                return Some(format!("after this one {effect}"));
            }
            let mut found =
                self.resumed_by_definition([before, previous, state], key, queue, repeats);
            found.resumes |= self.has_early_grant && access.widens_access(states, queue);
            found.admits |= self.may_have_early_grant
                && access.has_new_caller(position, states)
                && repeats.may_have_refused_callers(self.preceding, key, [before, previous]);
            found
        };
        self.effect_of(&resumption, access, [before, state], queue)
    }

    fn resumed_by_start(
        &self,
        access: &InterimAccess<'_>,
        [before, state]: [&QueueManager; 2],
        channel: &ChannelName,
        queue: &QueueName,
        repeats: &Repeats<'_>,
    ) -> Resumption<'_> {
        let serves = state.channels.contains_key(channel) && serves_applications(state, channel);
        Resumption {
            resumes: serves
                || access.has_new_partner([before, state], channel, queue, self.targets()),
            admits: serves && repeats.stopped().contains(channel),
            // A run that refuses this START leaves the sender stopped.
            sender: self
                .senders
                .get(channel)
                .filter(|it| self.intent != Intent::Keep || repeats.stopped().contains(*it)),
        }
    }

    fn resumed_by_definition(
        &self,
        [before, previous, state]: [&QueueManager; 3],
        key: &DefinitionKey,
        queue: &QueueName,
        repeats: &Repeats<'_>,
    ) -> Resumption<'_> {
        // An object that is deleted and defined again loses its inhibitions, and a channel is no longer stopped.
        let last = inhibitions(previous, key, queue).map_or(before, |_| previous);
        let restarted = repeats.stopped().iter().find(|it| {
            *key == DefinitionKey::object(ObjectClass::Channel, it.as_str())
                && state.channels.contains_key(*it)
                && !previous.channels.contains_key(*it)
        });
        let lifted = lifted_inhibitions([last, state], key, queue);
        let first = inhibitions(before, key, queue).unwrap_or_default();
        let lifts = |keywords: &[&str]| first.intersection(&lifted).any(|it| keywords.contains(it));
        Resumption {
            resumes: !lifted.is_empty(),
            admits: lifts(&["GET", "MAXINST", "MAXINSTC"])
                || restarted.is_some_and(|it| serves_applications(state, it)),
            sender: self
                .senders
                .iter()
                .find(|it| lifts(&["GET", "TRIGGER"]) || restarted == Some(it)),
        }
    }

    /// `None` if it is safe.
    fn effect_of(
        &self,
        resumption: &Resumption<'_>,
        access: &mut InterimAccess<'_>,
        [before, state]: [&QueueManager; 2],
        queue: &QueueName,
    ) -> Option<String> {
        if resumption.resumes
            && self.has_early_grant
            && let Some(effect) = self.access_since_start(access, [before, state], queue)
        {
            Some(format!("this one resumes access while {effect}"))
        } else if let Some(name) = resumption.sender {
            Some(format!(
                "channel {name} would send them to the partner that this script sets"
            ))
        } else if resumption.admits && self.may_have_early_grant {
            Some(
                "this one would release them to a reader or route that this script sets".to_owned(),
            )
        } else {
            (resumption.admits
                && self.intent != Intent::Keep
                && access.has_other_reader(state, queue, self.targets()))
            .then(|| "this one would release them to its readers".to_owned())
        }
    }
}
