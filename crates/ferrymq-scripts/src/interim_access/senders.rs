//! Finds the sender and server channels that could send messages to a partner who is not meant to get them.

use std::collections::BTreeSet;

use ferrymq_objects::{DefinitionKey, ObjectClass, QueueManager};
use ferrymq_types::{ChannelName, QueueName};

use super::InterimAccess;
use crate::admission::Admission;
use crate::own_address::connection_name;
use crate::routes::{Place, is_local, sent_queue};

impl InterimAccess<'_> {
    /// As [`Self::check`], for a queue manager that takes no connections. Its channels may still send.
    ///
    /// # Errors
    /// What they may expose.
    pub fn check_senders(
        &mut self,
        state: &QueueManager,
        changed: &[DefinitionKey],
    ) -> Result<(), String> {
        self.follow(state, changed);
        self.sender_exposure().map_or(Ok(()), Err)
    }

    pub(super) fn sender_exposure(&self) -> Option<String> {
        let channel = self.senders.first()?;
        Some(format!(
            "{channel} could send messages to an unintended partner"
        ))
    }

    /// Whether the partner of a channel gets messages that it gets neither before the script nor after it.
    pub(super) fn sends_too_much(&self, state: &QueueManager, channel: &ChannelName) -> bool {
        let Some(queue) = sent_queue(state, channel) else {
            return false;
        };
        let gets_more = self
            .arrivals
            .at(&Place::Queue(queue.clone()))
            .is_some_and(|it| !it.is_empty());
        let is_new_partner =
            is_local(self.before, &queue) && !self.has_partner(self.before, &queue, state, channel);
        (gets_more || is_new_partner) && self.is_to_lose_queue(state, channel)
    }

    /// A temporary channel, or one that is deleted with its queue, is meant to drain it.
    fn is_to_lose_queue(&self, state: &QueueManager, channel: &ChannelName) -> bool {
        sent_queue(state, channel).is_some_and(|queue| {
            [self.before, self.after]
                .iter()
                .any(|it| it.channels.contains_key(channel))
                && is_local(self.after, &queue)
                && !self.has_partner(self.after, &queue, state, channel)
        })
    }

    /// Whether `other` sends `queue` to the partners that `channel` has in `state`: over that channel, or another to the same address.
    fn has_partner(
        &self,
        other: &QueueManager,
        queue: &QueueName,
        state: &QueueManager,
        channel: &ChannelName,
    ) -> bool {
        self.senders_admitting(other, queue, state, channel)
            .any(|it| it == *channel || addresses(state, channel).is_subset(&addresses(other, &it)))
    }

    /// As [`Self::has_partner`], but the same channel needs the same address too.
    pub(super) fn has_address(
        &self,
        other: &QueueManager,
        queue: &QueueName,
        state: &QueueManager,
        channel: &ChannelName,
    ) -> bool {
        self.senders_admitting(other, queue, state, channel)
            .any(|it| addresses(state, channel).is_subset(&addresses(other, &it)))
    }

    /// The channels that send `queue` in `other`, and admit every partner that `channel` admits in `state`.
    fn senders_admitting(
        &self,
        other: &QueueManager,
        queue: &QueueName,
        state: &QueueManager,
        channel: &ChannelName,
    ) -> impl Iterator<Item = ChannelName> {
        let names = self.outlets.of(queue).filter_map(|key| {
            let DefinitionKey::Object(ObjectClass::Channel, name) = key else {
                return None;
            };
            ChannelName::new(name).ok()
        });
        names.filter(move |name| {
            let both = Admission::of(state, channel).zip(Admission::of(other, name));
            sent_queue(other, name).as_ref() == Some(queue)
                && both.is_some_and(|(now, other)| {
                    now.is_within(&other) && (other.takes_calls() || !now.takes_calls())
                })
        })
    }
}

/// A blank `CONNAME` is one empty address.
fn addresses<'a>(objects: &'a QueueManager, channel: &ChannelName) -> BTreeSet<&'a str> {
    connection_name(objects, channel.as_str())
        .unwrap_or_default()
        .split(',')
        .map(str::trim)
        .collect()
}
