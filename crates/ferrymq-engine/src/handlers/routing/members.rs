//! Routes between the members of a uniform cluster. The member where a message is put decides, and the other one takes it.

use ferrymq_authority::{admit_topics, topic_of_alias};
use ferrymq_objects::{Enabled, LocalQueue, Queue, QueueManager};
use ferrymq_types::{
    MessageDescriptor, ObjectId, Properties, QueueManagerName, QueueName, ReasonCode,
};

use super::{Route, RoutingHandler};
use crate::api::{Failure, ObjectName};
use crate::catalog::Catalog;
use crate::limits::OVERFILL_MAX;
use crate::redefinitions::{Since, is_missing, is_shared, note_destination, noted_since};

/// Admits a message that is retried or moved for the topic of a shared alias on another member. Its authority was checked for that
/// topic, but not for an alias that only the other member has.
pub(crate) fn admit_shared_topic(
    catalog: &Catalog,
    (queue, member): (&QueueName, &QueueManagerName),
    properties: &mut Properties,
) -> Result<(), ReasonCode> {
    let topic = catalog
        .homes()
        .and_then(|_| topic_of_alias(catalog.qmgr(), (queue, Some(member))));
    topic.map_or(Ok(()), |topic| admit_topics(properties, &[topic]))
}

/// Refuses a route with 2035 if its name `is_closed`. That also replaces the failure of an incomplete definition, whose dead
/// letter would be retried unchecked.
pub(crate) fn unless_closed<'a>(
    route: Result<Route<'a>, Failure>,
    name: &ObjectName,
    is_closed: impl FnOnce() -> bool,
) -> Result<Route<'a>, Failure> {
    if !route.as_ref().is_err_and(|it| is_missing(it.reason)) && is_closed() {
        return Err(Failure::of(ReasonCode::NOT_AUTHORIZED, &name.queue));
    }
    route
}

impl<'a> Route<'a> {
    /// Its queue, unless it leads to another queue manager.
    pub(crate) fn local_id(&self) -> Option<ObjectId> {
        self.remote.is_none().then_some(self.queue.base.id)
    }

    /// The time for [`Self::note_destination`]: that of the message's note, or else `since`. `None` if it needs no note.
    pub(crate) fn since(
        &self,
        qmgr: &QueueManager,
        descriptor: &MessageDescriptor,
        name: &ObjectName,
        since: Option<Since>,
    ) -> Option<Since> {
        let since = noted_since(&descriptor.properties, &name.queue).or(since);
        since.filter(|_| self.resolves_again(qmgr, name))
    }

    /// Lets the next queue manager check the putter if the destination has been redefined there.
    pub(crate) fn note_destination(
        &self,
        descriptor: &mut MessageDescriptor,
        since: Option<Since>,
    ) {
        if let Some(((queue, _), since)) = self.remote.as_ref().zip(since) {
            note_destination(&mut descriptor.properties, queue.as_str(), since);
        }
    }

    /// Whether `name` itself is resolved again without a receiver's check: by another member, or to choose another cluster queue.
    fn resolves_again(&self, qmgr: &QueueManager, name: &ObjectName) -> bool {
        let is_replaced = || {
            matches!(qmgr.queue(&name.queue), Some(Queue::Remote(_)))
                && (name.queue_manager.as_ref()).is_none_or(|it| qmgr.answers_to(it))
        };
        (self.remote.as_ref()).is_some_and(|(queue, _)| *queue == name.queue)
            && (!self.is_fixed || qmgr.attributes.uniform_cluster().is_some())
            && !is_replaced()
    }

    /// Leads to another member's instance of its local queue instead.
    pub(crate) fn redirect(
        &mut self,
        transmission_queue: &'a LocalQueue,
        member: QueueManagerName,
    ) {
        self.remote = Some((self.queue.base.name.clone(), member));
        (self.queue, self.is_fixed) = (transmission_queue, true);
    }
}

impl RoutingHandler<'_> {
    /// 2051 if `to` is another member, and a shared definition inhibits puts to `queue` there.
    pub(super) fn check_enabled_on(
        &self,
        queue: &QueueName,
        to: &QueueManagerName,
    ) -> Result<(), Failure> {
        let qmgr = self.catalog.qmgr();
        if !self.catalog.acts_as_one() || !qmgr.uniform_peers().any(|m| m.queue_manager == *to) {
            return Ok(());
        }
        let Ok(here) = qmgr.resolve_for_output(queue, Some(&qmgr.attributes.name)) else {
            return Ok(());
        };
        let mut shared = here.path.iter().take_while(|q| is_shared(q));
        let inhibited = shared.find(|q| q.base().put == Enabled::No);
        inhibited.map_or(Ok(()), |q| {
            Err(Failure::of(ReasonCode::PUT_INHIBITED, &q.base().name))
        })
    }

    /// Whether the full queue of a route takes the message all the same.
    pub(super) fn may_overfill(&self, route: &Route<'_>) -> bool {
        let limit = u64::from(route.queue.max_depth).saturating_add(OVERFILL_MAX);
        let queue = self.queues.get(route.queue.base.id);
        route.is_accepted && queue.is_some_and(|queue| queue.depth() < limit)
    }
}
