//! What the dead-letter service and the poison service do with a message whose time has come.

use std::time::Duration;

use ferrymq_objects::{DeadLetterRule, SYSTEM_DEAD_LETTER_QUEUE, Usage};
use ferrymq_types::{
    AccountReason, Change, HOPS_MAX, MessageRow, ObjectId, QueueName, ReasonCode, RequestedReport,
    Sequence, Timestamp,
};

use super::redrive::{Moving, Order, Way};
use super::{Apart, Plan, RelocationHandler, topic_of_origin};
use crate::api::{REMOVED_QUEUE, State, Step};
use crate::dead_letters::{Act, Origin, Verdict, by_rule, failed_on_foreign_route, without_header};
use crate::entry::Entry;
use crate::journal::{Detail, Note};
use crate::limits::{SERVICE_ATTEMPTS_MAX, SERVICE_RETRY_INTERVAL};
use crate::queues::{Attention, Leaving};
use crate::requests::FetchedFor;

/// How long dead letters can be restored after `DLQEXPIRY` or a changed rule has removed them.
const UNDO_WINDOW: Duration = Duration::from_secs(86_400);

impl RelocationHandler<'_> {
    /// Plans one act; says why it cannot be done.
    fn plan_act(
        &mut self,
        step: &mut Step<'_>,
        moving: Moving,
        act: Act,
        rule: Option<&DeadLetterRule>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let who = rule.map_or_else(|| self.catalog.myself(), by_rule);
        let order = |reason| Order::new(&who, reason, Way::Cycle);
        match (act, rule) {
            (Act::Lapse, _) if moving.from.as_str() != REMOVED_QUEUE => {
                let me = self.catalog.myself();
                let order = Order::new(&me, AccountReason::Lapsed, Way::Cycle);
                self.plan_kill(step, moving, UNDO_WINDOW, &order, plan)
            }
            (Act::Lapse, _) => {
                self.plan_removal(moving.place(), AccountReason::Lapsed, &who, plan);
                Ok(())
            }
            (Act::Cycle, _) => {
                self.plan_to_origin(step, moving, &order(AccountReason::Retried), plan)
            }
            (Act::Quarantine, _) => {
                self.plan_quarantine(step, moving, &order(AccountReason::Quarantined), plan)
            }
            (Act::Reject, _) => {
                self.plan_reject(step, moving, order(AccountReason::Rejected), plan)
            }
            (Act::Fault, _) => self.plan_fault(moving, &order(AccountReason::Faulted), plan),
            (Act::Kill, Some(rule)) => {
                let order = order(AccountReason::Removed);
                // No change of a definition destroys the dead letters that were already there.
                let is_older = moving.origin.died.is_some_and(|died| died < rule.altered);
                let undo = if is_older {
                    rule.undo_window.max(UNDO_WINDOW)
                } else {
                    rule.undo_window
                };
                self.plan_kill(step, moving, undo, &order, plan)
            }
            (Act::Forward, Some(rule)) => {
                let record = moving.row.descriptor.failure.as_ref();
                if record.is_some_and(|record| record.hops >= HOPS_MAX) {
                    return Err(ReasonCode::ROUTE_LOOP);
                }
                let name = rule.forward_queue.as_ref();
                let name = name.ok_or(ReasonCode::UNKNOWN_OBJECT_NAME)?;
                let order = Order {
                    header: rule.header,
                    ..order(AccountReason::Forwarded)
                };
                let to = (name, rule.forward_queue_manager.as_ref());
                self.plan_send(step, moving, to, &order, plan)
            }
            // Only rules ask for these.
            (Act::Kill | Act::Forward, None) => Ok(()),
        }
    }

    /// Plans the move to the poison queue of the queue where a message failed. That of the queue where it is, if it failed elsewhere.
    fn plan_quarantine(
        &mut self,
        step: &mut Step<'_>,
        moving: Moving,
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let origin = moving.origin.queue.as_ref();
        let origin = origin.filter(|_| moving.origin.elsewhere.is_none());
        let name = origin.map_or_else(
            || moving.from.poison_queue(),
            |name| self.poison_queue_of(name, &moving.origin),
        );
        let target = self.off_queue(step, name.as_str(), Usage::Poison, plan)?;
        let (mut descriptor, mut header) =
            (moving.row.descriptor.clone(), moving.row.header.clone());
        let mut record = descriptor.failure.take().unwrap_or_default();
        record.quarantined = Some(step.now);
        if record.current.is_some() {
            // The record says what the header says.
            header = without_header(&mut descriptor, header);
        }
        descriptor.failure = Some(record);
        self.plan_order(moving, &target, (descriptor, header), order, plan)
    }

    /// Plans that a message goes back to the queue manager where it was put: to its dead-letter queue.
    fn plan_reject(
        &mut self,
        step: &mut Step<'_>,
        moving: Moving,
        mut order: Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let me = &self.catalog.qmgr().attributes.name;
        let put_by = moving.row.descriptor.put_queue_manager.clone();
        let elsewhere = put_by.filter(|name| name != me);
        order.header = true;
        // Whatever the other one calls it: the receiving end of the channel knows what is meant.
        let name = match &elsewhere {
            Some(_) => QueueName::new(SYSTEM_DEAD_LETTER_QUEUE).ok(),
            None => self.catalog.dead_letter_queue().cloned(),
        };
        let name = name.ok_or(ReasonCode::UNKNOWN_OBJECT_NAME)?;
        self.plan_send(step, moving, (&name, elsewhere.as_ref()), &order, plan)
    }

    /// Plans that a message goes back to where it failed, where nobody gets it, and that nobody gets any other from there.
    fn plan_fault(
        &mut self,
        moving: Moving,
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        self.check_return(&moving, plan)?;
        let name = moving.origin.queue.clone();
        let name = name
            .filter(|_| {
                moving.origin.elsewhere.is_none()
                    && !failed_on_foreign_route(self.catalog.qmgr(), &moving.row)
            })
            .ok_or(ReasonCode::UNKNOWN_OBJECT_NAME)?;
        let name = self.present_origin(&name, &moving.origin, plan)?;
        let target = self.catalog.local_queue(&name).cloned();
        let target = target.map_err(|_| ReasonCode::UNKNOWN_OBJECT_NAME)?;
        let mut descriptor = moving.row.descriptor.clone();
        let header = without_header(&mut descriptor, moving.row.header.clone());
        descriptor.failure.get_or_insert_default().faulted = true;
        let is_persistent = moving.entry.is_persistent() && !target.definition_type.is_temporary();
        self.plan_order(moving, &target, (descriptor, header), order, plan)?;
        if let Some(q) = self.queues.get_mut(target.base.id) {
            q.fault();
            if is_persistent {
                let (queue, row) = (target.base.id, q.row());
                plan.changes.push(Change::SetQueue { queue, row });
            }
        }
        Ok(())
    }

    /// Plans an account entry of a message that stays where it is.
    pub(crate) fn plan_stay(
        &mut self,
        (queue, sequence): (ObjectId, Sequence),
        origin: &Origin,
        reason: AccountReason,
        who: &str,
        plan: &mut Plan,
    ) {
        let (Some(entry), Some(q)) = (self.queues.entry(queue, sequence), self.queues.get(queue))
        else {
            return;
        };
        plan.notes.push(Note {
            message_id: entry.message_id,
            from: q.name().clone(),
            to: Some(q.name().to_string()),
            reason,
            who: who.to_owned(),
            cause_hash: origin.cause_hash.unwrap_or(0),
            durable: entry.is_persistent(),
            detail: Detail {
                operation: plan.operation.id,
                ..Detail::default()
            },
        });
    }

    /// What the rules and policies in force say of a dead letter.
    pub(crate) fn judge(
        &self,
        queue: ObjectId,
        row: &MessageRow,
        entry: &Entry,
        now: Timestamp,
    ) -> Verdict {
        (self.dead_letters).judge(self.catalog, self.queues, queue, (row, entry), now)
    }

    /// Plans what is to be done with a message whose time has come.
    pub(super) fn plan_attended(
        &mut self,
        step: &mut Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        row: Box<MessageRow>,
        plan: &mut Plan,
    ) {
        let Some(entry) = self.queues.entry(queue, sequence) else {
            return;
        };
        let verdict = self.judge(queue, &row, &entry, step.now);
        let origin = &verdict.origin;
        let before = self.queues.attention(queue, sequence).unwrap_or_default();
        let mut attention = verdict.attention(before.failed);
        if let Some((due, act)) = verdict.act
            && due <= step.now
        {
            let publishes =
                act == Act::Cycle && topic_of_origin(self.catalog, &row, origin).is_some();
            let demotes =
                matches!(act, Act::Cycle | Act::Fault) && origin.is_temporary(self.catalog);
            let reports = matches!(act, Act::Cycle | Act::Forward)
                && ((self.queues).due_arrival_report(self.catalog, queue, &row.descriptor)
                    != RequestedReport::No
                    || super::lacks_stream_copy(self.catalog, &row, origin));
            if (publishes || demotes || reports)
                && !self.prepare_body(step, (queue, sequence), plan)
            {
                return;
            }
            let rule = verdict.rule.as_ref();
            let Some(moving) = self.moving((queue, sequence), row, plan.message.clone()) else {
                return;
            };
            let Err(why) = self.plan_act(step, moving, act, rule, plan) else {
                if let Some(rule) = rule.filter(|_| act != Act::Lapse) {
                    self.dead_letters.count_action(rule);
                }
                return;
            };
            let place = (queue, sequence);
            attention = Some(self.put_off(step, place, &verdict, before, why, plan));
        }
        // It stays. Nobody could get it while its row was read.
        self.dead_letters
            .note(self.queues, queue, sequence, attention);
        if entry.state == State::Fetching {
            plan.shown.push((queue, sequence));
        }
    }

    /// Returns whether `plan` has the body of the message, and is for it alone; otherwise the rule acts once there is such a plan.
    fn prepare_body(
        &mut self,
        step: &mut Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        plan: &mut Plan,
    ) -> bool {
        let why = Leaving::Attended;
        let message = plan.message.as_ref().or(self.bodies.get(sequence)).cloned();
        if message.is_none() {
            self.queues.hide(queue, sequence, State::Fetching);
            self.requests
                .fetch_for(step, FetchedFor::Leaving(why), queue, sequence);
        } else if plan.is_alone {
            plan.message = message;
        } else {
            plan.apart.push(Apart::unread(queue, sequence, why));
        }
        plan.message.is_some()
    }

    /// What could not be done with a message is tried again later, a few times.
    fn put_off(
        &mut self,
        step: &Step<'_>,
        place: (ObjectId, Sequence),
        verdict: &Verdict,
        before: Attention,
        why: ReasonCode,
        plan: &mut Plan,
    ) -> Attention {
        let failed = before.failed.saturating_add(1);
        let delay = match (verdict.act, &verdict.rule) {
            (Some((_, Act::Cycle)), Some(rule)) => rule.terms.cycle_delay,
            (Some(_) | None, Some(_) | None) => Duration::ZERO,
        };
        let delay = delay.max(SERVICE_RETRY_INTERVAL);
        if failed < SERVICE_ATTEMPTS_MAX {
            return Attention {
                due: Some(step.now.saturating_add(delay)),
                failed,
                ..before
            };
        }
        if why == ReasonCode::ROUTE_LOOP {
            self.dead_letters.note_loop(self.queues, place.0);
        }
        let who = verdict
            .rule
            .as_ref()
            .map_or_else(|| self.catalog.myself(), by_rule);
        let reason = AccountReason::Held(why);
        self.plan_stay(place, &verdict.origin, reason, &who, plan);
        Attention {
            due: None,
            failed,
            ..before
        }
    }
}
