//! Finds the access that one command gives to the messages which a script has failed to take off a queue.
//!
//! The `states` are those before and after that command. Whoever finally reads one of the `targets` was meant to get the messages.

use std::collections::BTreeSet;

use ferrymq_authority::REST_PROFILE;
use ferrymq_objects::{
    AttributeValue, Authority, AuthorityObject, DefinitionKey, Entity, ObjectClass,
    QUEUE_MANAGER_PROFILE, QueueManager, Usage,
};
use ferrymq_types::{ChannelName, QueueName};

use super::readers::{entities, queue_name};
use super::{InterimAccess, allowed, describe, describe_gain};
use crate::admission::{Admission, serves_applications};
use crate::routes::{Place, Traffic, is_local, sent_queue, usage};

impl InterimAccess<'_> {
    /// A dynamic queue is in no state, so [`Self::follow`] does not compare its authorities.
    pub(crate) fn watch_queue(&mut self, step: usize, state: &QueueManager, queue: &QueueName) {
        if !state.queues.contains_key(queue) {
            self.compare_rights(step, state, &(AuthorityObject::Queue, queue.to_string()));
        }
    }

    /// Describes a new reader or partner of `queue`. If `browsers_may_get`, `GET` for an earlier reader does not count.
    pub(crate) fn new_reader_of_leftovers(
        &mut self,
        step: usize,
        [previous, state]: [&QueueManager; 2],
        queue: &QueueName,
        targets: &BTreeSet<Place>,
        browsers_may_get: bool,
    ) -> Option<String> {
        self.watch_queue(step, state, queue);
        let place = Place::Queue(queue.clone());
        for name in self.names_for_reading(state, queue) {
            let subject = describe(&(AuthorityObject::Queue, name.to_string()));
            for gain in self
                .objects
                .than_before
                .0
                .get(&subject)
                .into_iter()
                .flat_map(|it| it.keys())
            {
                if let Some((entity, right)) = gain
                    && let earlier = if browsers_may_get {
                        Authority::Browse
                    } else {
                        *right
                    }
                    && !self.can_read(previous, entity, earlier, &place)
                    && !self.reads_any(entity, *right, targets)
                {
                    return Some(describe_gain(&subject, gain));
                }
            }
        }
        self.outlets.of(queue).find_map(|key| {
            let DefinitionKey::Object(ObjectClass::Channel, name) = key else {
                return None;
            };
            self.has_new_partner(
                [previous, state],
                &ChannelName::new(name).ok()?,
                queue,
                targets,
            )
            .then(|| format!("channel {name} could send the messages to another partner"))
        })
    }

    pub(crate) fn has_new_partner(
        &self,
        [previous, state]: [&QueueManager; 2],
        channel: &ChannelName,
        queue: &QueueName,
        targets: &BTreeSet<Place>,
    ) -> bool {
        let meant = targets
            .iter()
            .filter_map(Place::queue)
            .map(|it| (self.after, it));
        let mut known = meant.chain([(self.before, queue), (previous, queue)]);
        sent_queue(state, channel).as_ref() == Some(queue)
            && !known.any(|(other, queue)| self.has_partner(other, queue, state, channel))
    }

    /// Describes a reader of `queue` who could not read the messages on their `origin`.
    pub(crate) fn new_reader_after_move(
        &self,
        state: &QueueManager,
        [origin, queue]: [&QueueName; 2],
        targets: &BTreeSet<Place>,
    ) -> Option<String> {
        let [first, place] = [origin, queue].map(|it| Place::Queue(it.clone()));
        let reader = self.readers(state, &place).into_iter().find(|it| {
            !(self.can_read(self.before, it, Authority::Browse, &first)
                || self.reads_any(it, Authority::Browse, targets))
        })?;
        Some(format!(
            "{}({}) can read those from {origin}",
            reader.type_word(),
            reader.name()
        ))
    }

    /// Whether `queue` has a reader who was not meant to get its messages.
    pub(crate) fn has_other_reader(
        &self,
        state: &QueueManager,
        queue: &QueueName,
        targets: &BTreeSet<Place>,
    ) -> bool {
        // A later command may restore an earlier authority.
        let mut readers = [self.before, state]
            .into_iter()
            .flat_map(|it| self.readers(it, &Place::Queue(queue.clone())));
        readers.any(|it| !self.reads_any(&it, Authority::Browse, targets))
    }

    /// Whether more applications can connect, or read `queue`, even if they could before the script.
    pub(crate) fn widens_access(
        &self,
        [previous, state]: [&QueueManager; 2],
        queue: &QueueName,
    ) -> bool {
        let place = Place::Queue(queue.clone());
        admits_more_callers([previous, state])
            || !self
                .readers(state, &place)
                .is_subset(&self.readers(previous, &place))
    }

    /// Whether applications can connect that could not before the script.
    pub(crate) fn has_new_caller(
        &self,
        step: usize,
        [previous, state]: [&QueueManager; 2],
    ) -> bool {
        let rest = ChannelName::new(REST_PROFILE).ok();
        let is_opened = |name: &ChannelName| {
            self.channels
                .than_before
                .0
                .contains_key(&format!("channel {name}"))
                && admits_more([previous, state], name)
        };
        let mut gains = self.objects.than_before.since(step);
        state.channels.keys().chain(&rest).any(is_opened)
            || gains.any(|(_, it, _)| matches!(it, Some((_, Authority::Connect))))
    }

    /// Adds the places that messages reach if they fail or expire on the `targets`.
    pub(crate) fn with_failure_routes(&self, targets: &BTreeSet<Place>) -> BTreeSet<Place> {
        let further = targets
            .iter()
            .filter_map(Place::queue)
            .flat_map(|it| failure_ends(self.after, it));
        further.chain(targets.iter().cloned()).collect()
    }

    /// Whether messages go on from `place` to subscribers or to another queue manager.
    pub(crate) fn is_outbound(&self, place: &Place) -> bool {
        place
            .queue()
            .is_none_or(|it| usage(self.after, it) == Some(Usage::Transmission))
    }

    /// Describes a new way in which messages that fail or expire on `queue` would reach others.
    pub(crate) fn new_route_for_leftovers(
        &mut self,
        step: usize,
        [previous, state]: [&QueueManager; 2],
        queue: &QueueName,
        targets: &BTreeSet<Place>,
    ) -> Option<String> {
        let targets = &self.with_failure_routes(targets);
        let current = failure_ends(state, queue);
        let mut others = current
            .difference(targets)
            .filter_map(Place::queue)
            .filter(|it| is_local(previous, it));
        let has_new_reader = others.any(|it| {
            self.new_reader_of_leftovers(step, [previous, state], it, targets, true)
                .is_some()
        });
        let own = Place::Queue(queue.clone());
        let is_just_defined = |end: &Place| {
            end.queue()
                .is_some_and(|it| is_local(state, it) && !is_local(previous, it))
        };
        let exposes = failure_traffic(queue).iter().any(|traffic| {
            let [first, old, new] = [self.before, previous, state].map(|it| traffic.route(it).ends);
            let mut added = new
                .iter()
                .filter(|it| !old.contains(it) || is_just_defined(it));
            added.any(|end| {
                // A route that the script restores is safe only for its earlier readers.
                let is_restored =
                    first.contains(end) && end.queue().is_none_or(|it| is_local(self.before, it));
                let could_read = |entity: &Entity, place| {
                    self.can_read(self.before, entity, Authority::Browse, place)
                };
                let is_meant = |it: &Entity| {
                    could_read(it, &own)
                        || (is_restored && could_read(it, end))
                        || self.reads_any(it, Authority::Browse, targets)
                };
                let mut readers = [state, self.after]
                    .into_iter()
                    .flat_map(|it| self.readers(it, end));
                (self.is_outbound(end) && !is_restored) || readers.any(|it| !is_meant(&it))
            })
        });
        if has_new_reader || exposes {
            return Some("failed or expired messages could reach other readers".to_owned());
        }
        let is_served = |objects| follows_dead_letter_rules(objects, queue);
        let mut rules = state.dead_letter_rules.iter().filter(|_| is_served(state));
        let (name, _) = rules.find(|(name, it)| {
            !is_served(previous) || previous.dead_letter_rules.get(*name) != Some(it)
        })?;
        Some(format!(
            "dead-letter rule {name} could forward the messages"
        ))
    }

    fn readers(&self, objects: &QueueManager, place: &Place) -> BTreeSet<Entity> {
        let mut all = entities(objects);
        all.retain(|it| self.can_read(objects, it, Authority::Browse, place));
        all
    }

    fn reads_any(&self, entity: &Entity, right: Authority, targets: &BTreeSet<Place>) -> bool {
        targets
            .iter()
            .any(|it| self.can_read(self.after, entity, right, it))
    }
}

/// The attributes of the object `key` that keep messages from leaving `queue` through it. `None` if it is no way to that queue.
pub(crate) fn inhibitions(
    objects: &QueueManager,
    key: &DefinitionKey,
    queue: &QueueName,
) -> Option<BTreeSet<&'static str>> {
    if let DefinitionKey::Object(ObjectClass::Channel, name) = key {
        let name = ChannelName::new(name)
            .ok()
            .filter(|it| serves_applications(objects, it))?;
        let channel = objects.channels.get(&name)?;
        let limits = ["MAXINST", "MAXINSTC"].into_iter();
        return Some(
            limits
                .filter(|it| channel.setting(it) == Some(AttributeValue::Number(0)))
                .collect(),
        );
    }
    let name = queue_name(key).filter(|it| {
        Place::read_through(objects, it).is_some_and(|it| it.queue() == Some(queue))
    })?;
    let object = objects.queues.get(&name)?;
    let mut found =
        BTreeSet::from_iter((object.setting("GET")?.as_str()? == "DISABLED").then_some("GET"));
    // The trigger starts its sender.
    if usage(objects, &name) == Some(Usage::Transmission)
        && object.setting("TRIGGER") == Some(AttributeValue::Flag(false))
    {
        found.insert("TRIGGER");
    }
    Some(found)
}

/// The [`inhibitions`] that only the first of the `states` has.
pub(crate) fn lifted_inhibitions(
    states: [&QueueManager; 2],
    key: &DefinitionKey,
    queue: &QueueName,
) -> BTreeSet<&'static str> {
    let [old, new] = states.map(|it| inhibitions(it, key, queue));
    old.zip(new)
        .map(|(old, new)| old.difference(&new).copied().collect())
        .unwrap_or_default()
}

/// Whether more applications can connect, even if they could before the script.
pub(crate) fn admits_more_callers([previous, state]: [&QueueManager; 2]) -> bool {
    let rest = ChannelName::new(REST_PROFILE).ok();
    let own = (
        AuthorityObject::QueueManager,
        QUEUE_MANAGER_PROFILE.to_owned(),
    );
    let connects = |objects: &QueueManager, entity: &Entity| {
        allowed(objects, entity, &own).contains(&Authority::Connect)
    };
    state
        .channels
        .keys()
        .chain(&rest)
        .any(|it| admits_more([previous, state], it))
        || entities(state)
            .iter()
            .any(|it| connects(state, it) && !connects(previous, it))
}

fn admits_more([previous, state]: [&QueueManager; 2], channel: &ChannelName) -> bool {
    serves_applications(state, channel)
        && Admission::of(state, channel).is_some_and(|now| {
            !Admission::of(previous, channel).is_some_and(|it| now.is_within(&it))
        })
}

pub(crate) fn follows_dead_letter_rules(objects: &QueueManager, queue: &QueueName) -> bool {
    let service = objects
        .queues
        .get(queue)
        .and_then(|it| it.setting("DLQSVC"));
    match usage(objects, queue) {
        Some(Usage::Backout) => service.is_some_and(|it| it.as_str() == Some("YES")),
        other => other == Some(Usage::DeadLetter),
    }
}

fn failure_ends(objects: &QueueManager, queue: &QueueName) -> BTreeSet<Place> {
    failure_traffic(queue)
        .iter()
        .flat_map(|it| it.route(objects).ends)
        .collect()
}

pub(crate) fn failure_traffic(queue: &QueueName) -> [Traffic; 4] {
    [
        Traffic::Backouts(queue.clone()),
        Traffic::Failed(queue.to_string()),
        Traffic::Expired(queue.to_string()),
        Traffic::DeadLetters,
    ]
}
