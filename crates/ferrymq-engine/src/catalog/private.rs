//! The owners of JMS temporary queues and subscription queues, and the rules for the names of temporary queues.

use ferrymq_objects::AmqpChannel;
use ferrymq_types::{ObjectId, QueueManagerName, QueueName, ReasonCode, TemporaryName};

use super::Catalog;
use crate::api::{ConnectionId, Failure, ObjectName};
use crate::migrate::split_counter;
use crate::work::BTreeMap;

/// The default prefix of a native application's dynamic queue.
const NATIVE_PREFIX: &str = "AMQ.";

/// The application that may read a private queue.
#[derive(Debug, Clone)]
pub(crate) struct Owner {
    pub(crate) user: String,
    /// A JMS temporary destination belongs to one connection of that user.
    pub(crate) connection: Option<ConnectionId>,
}

/// How the `*` in the name of a new dynamic queue is replaced.
#[derive(Debug, Clone, Copy)]
pub(crate) enum NameFormat<'a> {
    Counter,
    Jms,
    /// For a temporary queue of this user.
    Native(&'a str),
}

#[derive(Debug, Default)]
pub(super) struct Owners {
    current: BTreeMap<ObjectId, Owner>,
    /// The id of [`crate::FALLBACK_QUEUE`], which belongs to the queue manager.
    fallback: Option<ObjectId>,
    /// The highest number that a queue of an earlier run can have.
    earlier_up_to: u64,
}

impl Owners {
    pub(super) const fn set_fallback(&mut self, queue: ObjectId) {
        self.fallback = Some(queue);
    }

    pub(super) fn remove(&mut self, queue: ObjectId) {
        self.current.remove(&queue);
    }
}

impl Catalog {
    /// Whether 0.2.0 generated this name for a native client. Authority records cannot tell it from that of a permanent queue.
    pub(crate) fn is_former_reply_queue(&self, name: &QueueName) -> bool {
        self.is_temporary_queue(name)
            && split_counter(name).is_some_and(|(prefix, _)| prefix == NATIVE_PREFIX)
    }

    /// Earlier runs may have had temporary queues with numbers up to this.
    pub(crate) const fn note_earlier_queues(&mut self, last_number: u64) {
        self.owners.earlier_up_to = last_number;
    }

    pub(crate) fn is_fallback(&self, queue: ObjectId) -> bool {
        self.owners.fallback == Some(queue)
    }

    pub(crate) fn owner(&self, queue: ObjectId) -> Option<&Owner> {
        self.owners.current.get(&queue)
    }

    pub(crate) fn set_owner(&mut self, queue: ObjectId, owner: Owner) {
        self.owners.current.insert(queue, owner);
    }

    /// The characters that replace the `*`. 2011 if they would also lead to another member of the uniform cluster.
    pub(crate) fn name_ending(
        &self,
        format: NameFormat<'_>,
        number: u64,
    ) -> Result<String, Failure> {
        let me = &self.qmgr.attributes.name;
        let ending = match format {
            NameFormat::Counter if self.qmgr.attributes.uniform_cluster().is_some() => {
                // The other members count too, so the high bits are random ones of this member's id.
                let [.., a, b, c] = *self.qmgr.attributes.id.as_bytes();
                let member = u64::from_be_bytes([a, b, c, 0, 0, 0, 0, 0]);
                return Ok(format!("{:016X}", number ^ member));
            }
            NameFormat::Counter => return Ok(format!("{number:016X}")),
            NameFormat::Native(user) => return Ok(TemporaryName::for_native(me, user, number)),
            NameFormat::Jms => TemporaryName::for_jms(me, number),
        };
        let mut peers = self.qmgr.uniform_peers().map(|peer| &peer.queue_manager);
        let Some(peer) = peers.find(|peer| TemporaryName::for_jms(peer, number) == ending) else {
            return Ok(ending);
        };
        let text = format!(
            "the names {me} and {peer} have the same hash, so their temporary queues cannot be told apart; replace one of these members, or define a reply queue"
        );
        Err(Failure::from(ReasonCode::DYNAMIC_Q_NAME_ERROR).explained(&text))
    }

    /// Whether a new queue of this name would receive another application's late replies. Only a native client, when it reconnects,
    /// creates a temporary queue again.
    pub(crate) fn is_reserved(&self, name: &QueueName, user: &str, is_for_jms: bool) -> bool {
        // The adapted form of a name receives its replies too.
        match TemporaryName::of(name.stem().unwrap_or_else(|| name.as_str())) {
            Some(temporary) => is_for_jms || !temporary.is_for(user),
            None => split_counter(name)
                .is_some_and(|(prefix, _)| prefix != NATIVE_PREFIX && self.is_jms_prefix(prefix)),
        }
    }

    /// Whether this is a temporary queue that has ended, and the requester or the replier uses JMS.
    pub(crate) fn discards_replies(&self, name: &ObjectName, is_from_jms: bool) -> bool {
        let (me, named) = (&self.qmgr.attributes.name, name.queue_manager.as_ref());
        let is_alone = || self.qmgr.uniform_peers().next().is_none();
        let was_here = match TemporaryName::of(name.queue.as_str()) {
            Some(it) if it.is_jms() => it.is_from(me) || self.is_from_former_member(it),
            // Its client may have created it again on another member.
            Some(it) => is_from_jms && (named.is_some() || (it.is_from(me) && is_alone())),
            None => split_counter(&name.queue).is_some_and(|(prefix, number)| {
                (self.is_jms_prefix(prefix) || (is_from_jms && prefix == NATIVE_PREFIX))
                    && number <= self.owners.earlier_up_to
                    && is_alone()
            }),
        };
        was_here
            && named.is_none_or(|it| self.qmgr.answers_to(it))
            && !self.qmgr.queues.contains_key(&name.queue)
            && !self.qmgr.clusters.queues.contains_key(&name.queue)
    }

    /// A member that has handed over leaves an alias of its name.
    fn is_from_former_member(&self, name: TemporaryName<'_>) -> bool {
        let qmgr = &self.qmgr;
        qmgr.attributes.uniform_cluster().is_some()
            && !qmgr
                .uniform_peers()
                .any(|it| name.is_from(&it.queue_manager))
            && qmgr.queues.keys().any(|alias| {
                QueueManagerName::new(alias.as_str())
                    .is_ok_and(|it| name.is_from(&it) && qmgr.answers_to(&it))
            })
    }

    /// Adds the cause to a 2085 for the temporary queue of another queue manager.
    pub(crate) fn explain_unknown(&self, name: &ObjectName, why: Failure) -> Failure {
        let is_foreign = TemporaryName::of(name.queue.as_str())
            .is_some_and(|it| !it.is_from(&self.qmgr.attributes.name));
        if is_foreign && why.reason == ReasonCode::UNKNOWN_OBJECT_NAME {
            why.explained("another queue manager created this temporary queue; address the reply to the request's reply-to queue manager")
        } else {
            why
        }
    }

    fn is_jms_prefix(&self, prefix: &str) -> bool {
        let has_prefix = |channel: AmqpChannel<'_>| channel.temporary_prefix == prefix;
        has_prefix(AmqpChannel::default())
            || self
                .qmgr
                .channels
                .values()
                .any(|it| it.amqp().is_some_and(has_prefix))
    }
}
