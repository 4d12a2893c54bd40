//! Plans where an expired message goes.

use ferrymq_objects::{ExpiryAction, Redelivery, Usage};
use ferrymq_types::{AccountReason, MessageRow, ObjectId, ReasonCode, Sequence};

use super::{Apart, Moved, Plan, RelocationHandler};
use crate::api::Step;
use crate::entry::{Entry, length_of};
use crate::queues::{EXPIRED, Failed, Leaving, Place};
use crate::redistribution::transit;

/// A message of a transmission queue without that header, and its destination.
type Addressed = (Box<MessageRow>, Place);

/// What becomes of an expired message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Expiry {
    /// It had failed before, and leaves like other failed messages.
    AsFailure,
    Kept,
    Discarded,
}

impl RelocationHandler<'_> {
    /// Whether an expired message counts as failed, its policy, and on a transmission queue its addressed form.
    fn expiry_policy(
        &self,
        step: &Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        entry: &Entry,
        row: &mut MessageRow,
    ) -> (bool, Option<Redelivery>, Option<Addressed>) {
        let failed_before_moving = transit::may_be_moving(entry)
            && transit::unpack(&mut row.descriptor).delivery.count > 0;
        let addressed = self.queues.as_addressed(self.catalog, queue, row, step.now);
        let to = addressed.as_ref().map(|(_, to)| to);
        let redelivery = self.queues.policy_for(self.catalog, queue, to);
        let dead_letter_queue = &self.catalog.qmgr().attributes.dead_letter_queue_name;
        // It was held instead of being reported, so it waits for a queue that takes it.
        let held = self.queues.held(queue, sequence);
        let is_unreported = entry.reports_expiry
            && held.is_some_and(|it| it.reason == ReasonCode::EXPIRED_AFTER_FAILURE);
        let has_failed = self.queues.expires_as_failed(self.catalog, queue, entry)
            || is_unreported
            || (failed_before_moving && (redelivery.is_some() || dead_letter_queue.is_some()));
        (has_failed, redelivery, addressed)
    }

    /// What [`Self::plan_expired`] does with this message.
    pub(crate) fn expiry_of(
        &self,
        step: &Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        entry: &Entry,
        row: &MessageRow,
    ) -> Expiry {
        match self.expiry_policy(step, (queue, sequence), entry, &mut row.clone()) {
            (true, ..) => Expiry::AsFailure,
            (_, Some(it), _) if it.expiry_action != ExpiryAction::Discard => Expiry::Kept,
            _ => Expiry::Discarded,
        }
    }

    /// Plans the move of a message whose time has passed: what failed before counts as failed, whatever is to become of messages that
    /// expire.
    pub(crate) fn plan_expired(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        sequence: Sequence,
        mut row: Box<MessageRow>,
        plan: &mut Plan,
    ) {
        let Some(entry) = self.queues.entry(queue, sequence) else {
            return;
        };
        let who = self.catalog.myself();
        if !plan.is_alone
            && transit::may_be_moving(&entry)
            && self.expiry_of(step, (queue, sequence), &entry, &row) == Expiry::AsFailure
        {
            // Only the packed row tells of its failure, and planning may have to begin again.
            return plan.apart.push(Apart {
                queue,
                sequence,
                row: Some(row),
                why: Leaving::Expired,
            });
        }
        let (has_failed, redelivery, addressed) =
            self.expiry_policy(step, (queue, sequence), &entry, &mut row);
        if has_failed {
            let failed = Failed::expired(ReasonCode::EXPIRED_AFTER_FAILURE);
            self.plan_failed(step, queue, sequence, row, failed, plan);
            return;
        }
        let failed = Failed::expired(EXPIRED);
        match redelivery {
            Some(r) if r.expiry_action == ExpiryAction::ExpiryQueue => {
                let (addressed, to) = addressed.unzip();
                let row = addressed.unwrap_or(row);
                let place = (queue, sequence);
                if !self.prepare_storing(place, &row, &failed, plan) {
                    return;
                }
                let length = u64::from(length_of(&row));
                let (name, usage) = (&r.expiry_queue, Usage::Expiry);
                let target = self
                    .policy_target(step, queue, name, usage, length, plan)
                    .or_else(|why| self.fallback_queue(step, place, length, plan).ok_or(why));
                let descriptor = row.descriptor.clone();
                let descriptor = self.died(step, place, descriptor, &failed, &who, to.as_ref());
                match (target, descriptor) {
                    (Ok(target), Some(descriptor)) => {
                        let moved = Moved {
                            descriptor,
                            header: row.header.clone(),
                            new_body: None,
                            reason: AccountReason::Expired,
                            who,
                        };
                        self.plan_move(queue, sequence, &row, &target, moved, plan);
                    }
                    (Err(why), _) => {
                        self.dead_letters.note_refusal(self.queues, queue, sequence);
                        self.plan_hold(step, place, failed, why, plan);
                    }
                    (Ok(_), None) => {
                        self.plan_hold(step, place, failed, ReasonCode::ROUTE_LOOP, plan);
                    }
                }
            }
            Some(r) if r.expiry_action == ExpiryAction::DeadLetter => {
                self.plan_failed(step, queue, sequence, row, failed, plan);
            }
            Some(_) | None => self.plan_discard(queue, sequence, EXPIRED, who, plan),
        }
    }
}
