//! Circles: messages that fail and come back by themselves to where they failed before, since backout queues lead into each other.

use ferrymq_types::{FailureRecord, HOPS_MAX, ReasonCode};

use super::queue::QueueState;
use crate::catalog::Catalog;

/// Whether a message that fails on this queue is to stay there. It failed there before for the same reason, or was moved by itself
/// too often, and its backout queue would send it on its way again: once `BOQNAME` leads elsewhere, it goes there.
pub(crate) fn goes_in_circles(
    catalog: &Catalog,
    queue: &QueueState,
    record: &FailureRecord,
    reason: ReasonCode,
) -> bool {
    if !record.is_loop(&queue.name, reason) {
        return false;
    }
    let next = queue.definition.as_deref().and_then(|d| catalog.next_of(d));
    // Dead-letter queues, which come behind the backout queue, send nothing on.
    next.is_some_and(|next| {
        !catalog.qmgr().usage_of(next).is_last()
            && (record.hops >= HOPS_MAX || catalog.leads_to(next, queue.id))
    })
}
