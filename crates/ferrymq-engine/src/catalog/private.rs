//! The owners of JMS temporary queues and subscription queues, and the names of temporary queues that have ended.

use std::collections::{BTreeMap, VecDeque};

use ferrymq_objects::{AmqpChannel, Channel, DefinitionType, LocalQueue};
use ferrymq_types::{ObjectId, QueueName};

use super::{Catalog, ID_BIT};
use crate::api::{ConnectionId, ObjectName};

/// Ended queues that are remembered. Older ones are recognised by their prefix.
const ENDED_MAX: usize = 10_000;

/// The default prefix of a native application's dynamic queue.
const NATIVE_PREFIX: &str = "AMQ.";

/// The application that may read a private queue.
#[derive(Debug, Clone)]
pub(crate) struct Owner {
    pub(crate) user: String,
    /// A JMS temporary destination belongs to one connection of that user.
    pub(crate) connection: Option<ConnectionId>,
}

#[derive(Debug, Default)]
pub(super) struct Owners {
    current: BTreeMap<ObjectId, Owner>,
    /// With whether JMS created it.
    ended: BTreeMap<QueueName, bool>,
    ended_order: VecDeque<(QueueName, ObjectId)>,
    /// No queue with a higher number has ended without being in `ended`.
    forgotten_up_to: u64,
}

impl Owners {
    pub(super) fn remove(&mut self, queue: &LocalQueue) {
        let name = &queue.base.name;
        let is_of_jms = self.current.remove(&queue.base.id).is_some();
        if queue.definition_type == DefinitionType::TemporaryDynamic
            && generated_prefix(name).is_some_and(|it| !it.starts_with("SYSTEM."))
            && self.ended.insert(name.clone(), is_of_jms).is_none()
        {
            self.ended_order.push_back((name.clone(), queue.base.id));
        }
        if self.ended_order.len() > ENDED_MAX
            && let Some((oldest, id)) = self.ended_order.pop_front()
        {
            self.ended.remove(&oldest);
            self.forgotten_up_to = self.forgotten_up_to.max(id.get() & !ID_BIT);
        }
    }
}

/// The text before the 16 hexadecimal digits of a generated name.
fn generated_prefix(name: &QueueName) -> Option<&str> {
    let name = name.as_str();
    let (prefix, number) = name.split_at_checked(name.len().checked_sub(16)?)?;
    let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'A'..=b'F');
    number.bytes().all(is_digit).then_some(prefix)
}

impl Catalog {
    /// Earlier runs may have had temporary queues with numbers up to this.
    pub(crate) const fn note_earlier_queues(&mut self, last_number: u64) {
        self.owners.forgotten_up_to = last_number;
    }

    pub(crate) fn owner(&self, queue: ObjectId) -> Option<&Owner> {
        self.owners.current.get(&queue)
    }

    pub(crate) fn set_owner(&mut self, queue: ObjectId, owner: Owner) {
        self.owners.current.insert(queue, owner);
    }

    /// Whether a new queue of this name would receive another application's late replies. Only a native client, when it reconnects,
    /// creates a temporary queue again.
    pub(crate) fn is_reserved(&self, name: &QueueName, is_for_jms: bool) -> bool {
        match self.owners.ended.get(name) {
            Some(is_of_jms) => is_for_jms || *is_of_jms,
            None => generated_prefix(name) == Some(AmqpChannel::default().temporary_prefix),
        }
    }

    /// Whether this is a temporary queue that has ended, and the requester or the replier uses JMS.
    pub(crate) fn discards_replies(&self, name: &ObjectName, is_from_jms: bool) -> bool {
        let Some(prefix) = generated_prefix(&name.queue) else {
            return false;
        };
        if name
            .queue_manager
            .as_ref()
            .is_some_and(|it| !self.qmgr.answers_to(it))
            || self.qmgr.queues.contains_key(&name.queue)
            || self.qmgr.clusters.queues.contains_key(&name.queue)
        {
            return false;
        }
        let digits = name.queue.as_str().strip_prefix(prefix).unwrap_or_default();
        let number = u64::from_str_radix(digits, 16).unwrap_or(u64::MAX);
        match self.owners.ended.get(&name.queue) {
            Some(is_of_jms) => is_from_jms || *is_of_jms,
            // It never existed here, and may exist on another queue manager.
            None if number > self.owners.forgotten_up_to => false,
            // Members generate the same names, and a replier may be connected to the wrong one.
            None if self.qmgr.uniform_peers().next().is_some() => false,
            None if prefix == NATIVE_PREFIX => is_from_jms,
            None => self.is_jms_prefix(prefix),
        }
    }

    fn is_jms_prefix(&self, prefix: &str) -> bool {
        let has_prefix = |channel: AmqpChannel<'_>| channel.temporary_prefix == prefix;
        has_prefix(AmqpChannel::default())
            || self.qmgr.channels.values().any(|channel| {
                matches!(channel, Channel::ServerConnection(it) if it.amqp().is_some_and(has_prefix))
            })
    }
}
