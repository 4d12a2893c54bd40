//! The undo of an operation by a release before 0.2.0, which stored no undo state. The message returns to the end of its queue.

use ferrymq_objects::Usage;
use ferrymq_types::{ReasonCode, Sent};

use super::redrive::{Moving, Order};
use super::undo::{restore_record, restored};
use super::{Plan, RelocationHandler};
use crate::api::Step;
use crate::dead_letters::{with_header, without_header};

impl RelocationHandler<'_> {
    /// Plans the return of a removed message.
    pub(super) fn plan_old_restore(
        &mut self,
        step: &Step<'_>,
        moving: Moving,
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let mut descriptor = moving.row.descriptor.clone();
        let record = descriptor.failure.get_or_insert_default();
        let from = record
            .removed
            .take()
            .ok_or(ReasonCode::UNKNOWN_OBJECT_NAME)?
            .from;
        let Some(target) = self.former_queue(step, (&from, &moving), order, plan)? else {
            return Ok(());
        };
        // It did not fail: its removal alone made it a dead letter.
        (record.current)
            .take_if(|it| it.reason == ReasonCode::MOVED_BY_OPERATOR && it.queue == from);
        let replaced = record.intervention.take().and_then(|done| done.replaced);
        record.intervention.insert(restored(step.now)).replaced = replaced;
        let header = moving.row.header.clone();
        self.plan_order(moving, &target, (descriptor, header), order, plan)
    }

    /// Plans the return of a message that a job or an operator moved.
    pub(super) fn plan_old_return(
        &mut self,
        step: &Step<'_>,
        moving: Moving,
        sent: Sent,
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let Some(target) = self.former_queue(step, (&sent.from, &moving), order, plan)? else {
            return Ok(());
        };
        // A message that waits for a channel returns without the transmission header that the move added.
        let addressed = self
            .queues
            .as_addressed(self.catalog, moving.queue, &moving.row, step.now)
            .filter(|_| target.usage != Usage::Transmission);
        let row = addressed.map_or_else(|| moving.row.clone(), |(row, _)| row);
        let mut descriptor = row.descriptor;
        let mut header = without_header(&mut descriptor, row.header);
        descriptor.expires_at = sent.expires_at;
        if self.catalog.dead_letter_queue() == Some(&sent.from)
            && let Some(death) = &sent.before.current
        {
            header = with_header(&mut descriptor, &header, death, step.now);
        }
        restore_record(&mut descriptor, sent.before, moving.entry.backout_count);
        self.plan_order(moving, &target, (descriptor, header), order, plan)
    }
}
