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
            .then(|| format!("channel {name} could send them to another partner"))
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
        let (rest, place) = (
            ChannelName::new(REST_PROFILE).ok(),
            Place::Queue(queue.clone()),
        );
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
            || !self
                .readers(state, &place)
                .is_subset(&self.readers(previous, &place))
    }

    /// Describes a new way to connect, if `queue` has a reader who was not meant to get its messages.
    pub(crate) fn new_caller_for_leftovers(
        &self,
        step: usize,
        [previous, state]: [&QueueManager; 2],
        queue: &QueueName,
        targets: &BTreeSet<Place>,
    ) -> Option<String> {
        let rest = ChannelName::new(REST_PROFILE).ok();
        let is_opened = |name: &ChannelName| {
            self.channels
                .than_before
                .0
                .contains_key(&format!("channel {name}"))
                && admits_more([previous, state], name)
        };
        let mut gains = self.objects.than_before.since(step);
        if !(state.channels.keys().chain(&rest).any(is_opened)
            || gains.any(|(_, it, _)| matches!(it, Some((_, Authority::Connect)))))
        {
            return None;
        }
        self.has_other_reader(state, queue, targets)
            .then(|| "more applications could connect and read them".to_owned())
    }

    /// Describes a new way in which messages that fail or expire on `queue` would reach others.
    pub(crate) fn new_route_for_leftovers(
        &mut self,
        step: usize,
        [previous, state]: [&QueueManager; 2],
        queue: &QueueName,
        targets: &BTreeSet<Place>,
    ) -> Option<String> {
        let ends = |objects, queue| {
            BTreeSet::from_iter(
                failure_traffic(queue)
                    .iter()
                    .flat_map(|it| it.route(objects).ends),
            )
        };
        // They could also have failed on their targets.
        let further = targets
            .iter()
            .filter_map(Place::queue)
            .flat_map(|it| ends(self.after, it));
        let targets = &BTreeSet::from_iter(further.chain(targets.iter().cloned()));
        let current = ends(state, queue);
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
                let leaves = end
                    .queue()
                    .is_none_or(|it| usage(self.after, it) == Some(Usage::Transmission));
                let mut readers = [state, self.after]
                    .into_iter()
                    .flat_map(|it| self.readers(it, end));
                (leaves && !is_restored) || readers.any(|it| !is_meant(&it))
            })
        });
        if has_new_reader || exposes {
            return Some("they could reach other readers if they fail or expire".to_owned());
        }
        let is_served = |objects: &QueueManager| {
            let service = objects
                .queues
                .get(queue)
                .and_then(|it| it.setting("DLQSVC"));
            match usage(objects, queue) {
                Some(Usage::Backout) => service.is_some_and(|it| it.as_str() == Some("YES")),
                other => other == Some(Usage::DeadLetter),
            }
        };
        let mut rules = state.dead_letter_rules.iter().filter(|_| is_served(state));
        let (name, _) = rules.find(|(name, it)| {
            !is_served(previous) || previous.dead_letter_rules.get(*name) != Some(it)
        })?;
        Some(format!("dead-letter rule {name} could send them on"))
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

/// Whether an attribute of the object `key` keeps applications from reading `queue` through it. `None` if it is no way to that queue.
pub(crate) fn is_inhibited(
    objects: &QueueManager,
    key: &DefinitionKey,
    queue: &QueueName,
) -> Option<bool> {
    if let DefinitionKey::Object(ObjectClass::Channel, name) = key {
        let name = ChannelName::new(name)
            .ok()
            .filter(|it| serves_applications(objects, it))?;
        let channel = objects.channels.get(&name)?;
        return Some(
            ["MAXINST", "MAXINSTC"]
                .iter()
                .any(|it| channel.setting(it) == Some(AttributeValue::Number(0))),
        );
    }
    let name = queue_name(key).filter(|it| {
        Place::read_through(objects, it).is_some_and(|it| it.queue() == Some(queue))
    })?;
    Some(objects.queues.get(&name)?.setting("GET")?.as_str()? == "DISABLED")
}

fn admits_more([previous, state]: [&QueueManager; 2], channel: &ChannelName) -> bool {
    serves_applications(state, channel)
        && Admission::of(state, channel).is_some_and(|now| {
            !Admission::of(previous, channel).is_some_and(|it| now.is_within(&it))
        })
}

fn failure_traffic(queue: &QueueName) -> [Traffic; 4] {
    [
        Traffic::Backouts(queue.clone()),
        Traffic::Failed(queue.to_string()),
        Traffic::Expired(queue.to_string()),
        Traffic::DeadLetters,
    ]
}
