//! The copy for `STREAMQ` of a dead letter that a channel or a topic could not put, and that a retry brings to its queue.

use ferrymq_objects::Target;
use ferrymq_types::{Message, MessageRow, ObjectId, ReasonCode};

use super::{Plan, RelocationHandler};
use crate::api::Step;
use crate::catalog::Catalog;
use crate::dead_letters::Origin;
use crate::handlers::routing::{Report, routing_handler};
use crate::queues::was_queued;

/// Whether a dead letter has never been on its origin queue, and that queue has a `STREAMQ`.
pub(crate) fn lacks_stream_copy(catalog: &Catalog, row: &MessageRow, origin: &Origin) -> bool {
    let Some(name) = origin.queue.as_ref().filter(|_| origin.elsewhere.is_none()) else {
        return false;
    };
    let record = row.descriptor.failure.as_deref();
    let death = record.and_then(|it| it.current.as_ref());
    let (qmgr, me) = (catalog.qmgr(), &catalog.qmgr().attributes.name);
    !death.is_some_and(was_queued)
        && qmgr.resolve_for_output(name, Some(me)).is_ok_and(
            |found| matches!(found.target, Target::Local(it) if it.stream_queue().is_some()),
        )
}

impl RelocationHandler<'_> {
    /// Makes the copy of a message that arrives on `target`, and reserves its room in the plan.
    pub(super) fn stream_copy(
        &mut self,
        step: &mut Step<'_>,
        target: ObjectId,
        message: &Message,
        plan: &mut Plan,
    ) -> Result<Option<Report>, ReasonCode> {
        let copy = routing_handler!(self).stream_copy(step, (target, message), |_, _| Ok(()));
        let copy = copy.map_err(|why| {
            plan.operation.set_target(why.object.unwrap_or_default());
            why.reason
        })?;
        let copy = copy.map(Report::from);
        self.check_report(copy.as_ref(), plan)?;
        self.reserve_report(copy.as_ref(), plan)?;
        Ok(copy)
    }
}
