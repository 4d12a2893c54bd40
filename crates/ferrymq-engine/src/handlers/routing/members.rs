//! Routes between the members of a uniform cluster. The member where a message is put decides, and the other one takes it.

use ferrymq_objects::{DefinitionType, Enabled, LocalQueue, Queue};
use ferrymq_types::{QueueManagerName, QueueName, ReasonCode};

use super::{Route, RoutingHandler};
use crate::api::Failure;
use crate::limits::OVERFILL_MAX;
use crate::queues::free_places;

/// Whether every member of the uniform cluster has this definition.
pub(super) fn is_shared(queue: &Queue) -> bool {
    let is_dynamic =
        matches!(queue, Queue::Local(it) if it.definition_type != DefinitionType::Predefined);
    queue.base().is_shared() && !is_dynamic
}

impl<'a> Route<'a> {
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
        if !qmgr.uniform_peers().any(|m| m.queue_manager == *to) {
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
        let depth = self.queues.depth(route.queue.base.id);
        route.is_accepted
            && (depth < OVERFILL_MAX
                || free_places(route.queue, depth.saturating_sub(OVERFILL_MAX)) > 0)
    }
}
