//! The comparison of access for a script in which a restriction has failed.

use ferrymq_authority::ObjectName;
use ferrymq_objects::{Authority, AuthorityObject, Entity, Queue, QueueManager};
use ferrymq_types::{ChannelName, QueueName};

use super::{InterimAccess, allowed, describe, describe_gain, queue, reads};
use crate::admission::Admission;

impl<'a> InterimAccess<'a> {
    /// For a script that has begun, where each refused command has a cost. An authority that is new and not intended is still unsafe.
    /// The other rules only ask who can connect and read.
    pub(crate) fn after_failure(before: &'a QueueManager, intended: &'a QueueManager) -> Self {
        Self {
            is_after_failure: true,
            ..Self::new(before, intended)
        }
    }

    /// The new authorities to read a queue, each with the step that has given it.
    pub(crate) fn new_readers(&self, queue: &QueueName) -> Vec<(usize, String)> {
        let subject = describe(&(AuthorityObject::Queue, queue.to_string()));
        let gains = self
            .objects
            .than_before
            .0
            .get(&subject)
            .into_iter()
            .flatten();
        gains
            .map(|(gain, step)| (*step, describe_gain(&subject, gain)))
            .collect()
    }

    /// Whether the partners of a channel get more access in the current `state` than in the last.
    pub(crate) fn is_unrestricted(&self, state: &QueueManager, channel: &ChannelName) -> bool {
        let both = Admission::of(state, channel).zip(Admission::of(self.after, channel));
        both.is_some_and(|(now, after)| {
            !now.is_within(&after)
                || (has_readers(state, channel) && !self.objects.than_after.is_empty())
        })
    }

    /// The authorities that were to stay but are missing, each with the step that has revoked it.
    pub(crate) fn losses(&self) -> impl Iterator<Item = (usize, String)> {
        self.lost.iter().filter_map(|(subject, access, step)| {
            let (entity, right) = access.as_ref()?;
            Some((
                step,
                format!(
                    "{}({}) would lose {} on {subject}",
                    entity.type_word(),
                    entity.name(),
                    right.type_word()
                ),
            ))
        })
    }

    /// Whether `object` leads to messages that `entity` could not read before. `earlier` has the object's records from then.
    pub(super) fn is_new_reader(
        &self,
        earlier: &QueueManager,
        state: &QueueManager,
        entity: &Entity,
        object: &ObjectName,
    ) -> bool {
        let could_open = |objects, object: &ObjectName| {
            allowed(objects, entity, object)
                .into_iter()
                .any(reaches_messages)
        };
        let Some(own) = queue(state, object) else {
            return !could_open(earlier, object);
        };
        let target = target_of(own);
        let reached = target.as_ref().unwrap_or(&own.base().name);
        let mut origins = Vec::from_iter(self.filled.get(reached).into_iter().flatten());
        let is_rerouted =
            !origins.is_empty() || target != queue(self.before, object).and_then(target_of);
        // An alias that follows a MOVE finds only its messages.
        if self.before.queues.contains_key(reached) && (target.is_none() || origins.is_empty()) {
            origins.push(reached);
        }
        if origins.is_empty() || !is_rerouted {
            return !could_open(earlier, object);
        }
        origins.into_iter().any(|origin| {
            let mut names = std::iter::once(origin).chain(aliases_of(self.before, origin));
            !names.any(|it| could_open(self.before, &(object.0, it.to_string())))
        })
    }
}

pub(super) fn reaches_messages(right: Authority) -> bool {
    reads(right) || right == Authority::Connect
}

/// Whether the partners of a channel read with their authority records. The REST API has no channel definition.
pub(super) fn has_readers(objects: &QueueManager, name: &ChannelName) -> bool {
    objects
        .channels
        .get(name)
        .is_none_or(|it| matches!(it.type_word(), "SVRCONN" | "AMQP"))
}

pub(crate) fn aliases_of<'a>(
    objects: &'a QueueManager,
    target: &'a QueueName,
) -> impl Iterator<Item = &'a QueueName> {
    let aliases = objects
        .queues
        .values()
        .filter(move |it| target_of(it).as_ref() == Some(target));
    aliases.map(|it| &it.base().name)
}

fn target_of(queue: &Queue) -> Option<QueueName> {
    QueueName::new(queue.setting("TARGET")?.as_str()?).ok()
}
