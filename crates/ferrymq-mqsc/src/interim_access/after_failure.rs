//! The comparison of access for a script in which a restriction has failed.

use ferrymq_objects::{Authority, AuthorityObject, QueueManager};
use ferrymq_types::{ChannelName, QueueName};

use super::{InterimAccess, describe, describe_gain, reads};
use crate::admission::{Admission, serves_applications};

impl<'a> InterimAccess<'a> {
    /// For a script that has begun, where each refused command has a cost. An authority that is new and not intended is still unsafe.
    /// The other rules only ask who can connect and read.
    pub(crate) fn after_failure(before: &'a QueueManager, intended: &'a QueueManager) -> Self {
        Self {
            is_after_failure: true,
            ..Self::new(before, intended)
        }
    }

    /// Starts again, and knows from this run which messages the new queues are to take over.
    pub(crate) fn for_next_run(&'a self) -> Self {
        Self {
            expected: Some(&self.arrivals),
            ..Self::after_failure(self.before, self.after)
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

    /// Describes somebody who gets messages on `queue`, by any name, that they could not read before.
    pub(crate) fn any_new_reader(&self, state: &QueueManager, queue: &QueueName) -> Option<String> {
        let mut gains = self
            .names_for_reading(state, queue)
            .flat_map(|it| self.new_readers(&it));
        gains.next().map(|(_, it)| it)
    }

    /// Whether the partners of a channel get more access in the current `state` than in the last.
    pub(crate) fn is_unrestricted(&self, state: &QueueManager, channel: &ChannelName) -> bool {
        let both = Admission::of(state, channel).zip(Admission::of(self.after, channel));
        both.is_some_and(|(now, after)| {
            !now.is_within(&after)
                || self.is_to_lose_queue(state, channel)
                || (serves_applications(state, channel) && !self.objects.than_after.is_empty())
        })
    }

    /// The authorities that were to stay but are missing, each with the step that has revoked it.
    pub(crate) fn losses(&self) -> impl Iterator<Item = (usize, String)> {
        self.lost.since(0).filter_map(|(subject, access, step)| {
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
}

pub(super) fn reaches_messages(right: Authority) -> bool {
    reads(right) || right == Authority::Connect
}
