//! Finds the access that one command gives to the messages which a script has failed to take off a queue.
//!
//! The `states` are those before and after that command. Whoever finally reads one of the `targets` was meant to get the messages.

use std::collections::BTreeSet;

use ferrymq_authority::{EVERYBODY, REST_PROFILE};
use ferrymq_objects::{
    Authority, AuthorityObject, DefinitionKey, Entity, ObjectClass, Queue, QueueManager, Usage,
};
use ferrymq_types::{ChannelName, QueueName};

use super::{InterimAccess, describe, describe_gain};
use crate::admission::{Admission, serves_applications};
use crate::routes::{Place, Traffic, is_local, sent_queue};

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
                    return Some(format!(
                        "this one would lead to an unsafe state: {}",
                        describe_gain(&subject, gain)
                    ));
                }
            }
        }
        self.outlets.of(queue).find_map(|key| {
            let DefinitionKey::Object(ObjectClass::Channel, name) = key else {
                return None;
            };
            let channel = ChannelName::new(name)
                .ok()
                .filter(|it| sent_queue(state, it).as_ref() == Some(queue))?;
            let meant = targets
                .iter()
                .filter_map(Place::queue)
                .map(|it| (self.after, it));
            let mut known = meant.chain([(self.before, queue), (previous, queue)]);
            (!known.any(|(other, queue)| self.has_partner(other, queue, state, &channel)))
                .then(|| format!("channel {channel} could send them to another partner"))
        })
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
                && serves_applications(state, name)
                && Admission::of(state, name).is_some_and(|now| {
                    !Admission::of(previous, name).is_some_and(|it| now.is_within(&it))
                })
        };
        let mut gains = self.objects.than_before.since(step);
        if !(state.channels.keys().chain(&rest).any(is_opened)
            || gains.any(|(_, it, _)| matches!(it, Some((_, Authority::Connect)))))
        {
            return None;
        }
        let place = Place::Queue(queue.clone());
        // A later command may restore an earlier authority.
        let mut readers = [self.before, state]
            .into_iter()
            .flat_map(|it| self.readers(it, &place));
        readers
            .any(|it| !self.reads_any(&it, Authority::Browse, targets))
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
        let mut rules = state
            .dead_letter_rules
            .iter()
            .filter(|_| usage(state, queue) == Some(Usage::DeadLetter));
        let (name, _) =
            rules.find(|(name, it)| previous.dead_letter_rules.get(*name) != Some(it))?;
        Some(format!("dead-letter rule {name} could send them on"))
    }

    fn readers(&self, objects: &QueueManager, place: &Place) -> BTreeSet<Entity> {
        let mut all = BTreeSet::from_iter(
            objects
                .authorities
                .values()
                .flat_map(|it| it.keys().cloned()),
        );
        all.insert(Entity::Group(EVERYBODY.to_owned()));
        all.retain(|it| self.can_read(objects, it, Authority::Browse, place));
        all
    }

    fn reads_any(&self, entity: &Entity, right: Authority, targets: &BTreeSet<Place>) -> bool {
        targets
            .iter()
            .any(|it| self.can_read(self.after, entity, right, it))
    }
}

fn usage(objects: &QueueManager, queue: &QueueName) -> Option<Usage> {
    let Queue::Local(local) = objects.queues.get(queue)? else {
        return None;
    };
    Some(objects.usage_of(local))
}

fn failure_traffic(queue: &QueueName) -> [Traffic; 4] {
    [
        Traffic::Backouts(queue.clone()),
        Traffic::Failed(queue.to_string()),
        Traffic::Expired(queue.to_string()),
        Traffic::DeadLetters,
    ]
}
