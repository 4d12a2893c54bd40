//! Undo: restoring removed messages, and taking back moved messages that nobody has consumed.

use ferrymq_objects::{LocalQueue, Usage};
use ferrymq_types::{
    AccountReason, FailureRecord, Intervention, MessageDescriptor, MessageRow, ObjectId, QueueName,
    ReasonCode, Sent, Sequence, Timestamp, UndoState,
};

use super::redrive::{Moving, Order, Way};
use super::{Plan, RelocationHandler};
use crate::api::{State, Step, intervention_of, is_removed};
use crate::dead_letters::Act;
use crate::handlers::routing::{Destination, routing_handler};

/// Consecutive operations on one message that can be undone, the last one first.
const UNDO_DEPTH_MAX: usize = 4;

/// Marks a dead letter that waits for an operator: the rule that removed it must not remove it again.
pub(crate) fn restored(now: Timestamp) -> Box<Intervention> {
    Box::new(Intervention {
        restored: true,
        ..Intervention::new(now, None)
    })
}

/// As [`restored`], and an earlier operation on the message can still be undone.
fn mark_restored(record: &mut FailureRecord, now: Timestamp) {
    let done = record.intervention.get_or_insert_with(|| restored(now));
    done.restored = true;
}

/// Keeps only the last `kept` operations in a record, so that it does not grow.
fn forget_moves(record: &mut FailureRecord, kept: usize) {
    if let Some(done) = &mut record.intervention
        && let Some(sent) = &mut done.moved
    {
        match kept.checked_sub(1) {
            Some(kept) => forget_moves(&mut sent.before, kept),
            None => (done.moved, done.operation) = (None, None),
        }
    }
}

/// Gives a message its record from before a move. The failures since the move still count.
pub(super) fn restore_record(
    descriptor: &mut MessageDescriptor,
    mut record: FailureRecord,
    failed: u32,
) {
    record.total_failed = record.total_failed.saturating_add(failed);
    descriptor.failure = (record != FailureRecord::default()).then(|| Box::new(record));
}

impl RelocationHandler<'_> {
    /// Whether an import has brought a message back since it was removed or moved, so that an undo would duplicate it.
    pub(super) fn is_reimported(&self, moving: &Moving) -> bool {
        intervention_of(&moving.row.descriptor).is_some_and(|done| {
            self.journal
                .is_imported_after(moving.entry.message_id, done.time)
        })
    }

    /// The state of a message before a move, to which an undo returns it.
    pub(super) fn before_move(&self, moving: &Moving, job: u32) -> Box<Sent> {
        let descriptor = &moving.row.descriptor;
        let mut before = descriptor.failure.as_deref().cloned().unwrap_or_default();
        before.sent = None;
        forget_moves(&mut before, UNDO_DEPTH_MAX.saturating_sub(1));
        let held = self.queues.held(moving.queue, moving.sequence);
        let cause = || self.dead_letters.stored_cause(moving.sequence);
        let state = UndoState {
            queue_manager: self.catalog.qmgr().attributes.id,
            epoch: self.journal.epoch().get(),
            sequence: moving.sequence,
            backout_count: moving.entry.backout_count,
            due: moving.entry.due,
            failure: held.map(|it| it.rejection(true)).or_else(cause),
            is_held: held.is_some(),
            header: moving.row.header.clone(),
            format: descriptor.format.clone(),
            encoding: descriptor.encoding,
            coded_character_set_id: descriptor.coded_character_set_id,
            channel_hops: descriptor.channel_hops,
            has_put_queue_manager: descriptor.put_queue_manager.is_some(),
        };
        Box::new(Sent {
            job,
            from: moving.from.clone(),
            expires_at: descriptor.expires_at,
            before,
            undo: Some(Box::new(state)),
        })
    }

    /// Plans the return of a message to the queue from which it was removed or moved.
    pub(super) fn plan_restore(
        &mut self,
        step: &Step<'_>,
        moving: Moving,
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let order = Order {
            reason: AccountReason::Restored,
            ..*order
        };
        let done = intervention_of(&moving.row.descriptor)
            .cloned()
            .unwrap_or_default();
        if !is_removed(&moving.row.descriptor) {
            let moved = done.moved.filter(|_| plan.operation.of_operation.is_some());
            let moved = moved.ok_or(ReasonCode::UNKNOWN_OBJECT_NAME)?;
            return self.plan_unsent(step, moving, *moved, &order, plan);
        }
        let Some((state, mut sent)) = done.moved.and_then(|mut it| Some((it.undo.take()?, it)))
        else {
            return self.plan_old_restore(step, moving, &order, plan);
        };
        // A rule would remove the message again, or retry the original of an edited one.
        if done.operation.is_none() || done.replaced.is_some() {
            mark_restored(&mut sent.before, step.now);
        }
        // The original of an edited message keeps its mark, so that a retry can warn of double processing.
        if let Some(before) = &mut sent.before.intervention {
            before.replaced = done.replaced.or(before.replaced.take());
        }
        self.plan_exact_return(step, moving, (*sent, *state), &order, plan)
    }

    /// Plans that a message that a job or an operator moved is again what it was before.
    fn plan_unsent(
        &mut self,
        step: &Step<'_>,
        moving: Moving,
        mut sent: Sent,
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let Some(state) = sent.undo.take() else {
            return self.plan_old_return(step, moving, sent, order, plan);
        };
        if sent.job == 0 {
            // The job that sent it before the operator's move still waits for its outcome.
            let record = moving.row.descriptor.failure.as_ref();
            sent.before.sent = record.and_then(|record| record.sent.clone());
        }
        self.plan_exact_return(step, moving, (sent, *state), order, plan)
    }

    /// Plans the return of a message to its former position, with its former header, history and delivery state.
    fn plan_exact_return(
        &mut self,
        step: &Step<'_>,
        moving: Moving,
        (sent, state): (Sent, UndoState),
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let qmgr = self.catalog.qmgr();
        if state.queue_manager != qmgr.attributes.id
            && qmgr.queue(&sent.from).is_none()
            && let Some(usage) = qmgr.usage_by_policy(&sent.from)
        {
            // It has moved to a member of a uniform cluster on which nothing has failed yet.
            if order.dry_run {
                plan.operation.set_target(sent.from.to_string());
                return Ok(());
            }
            self.off_queue(step, sent.from.as_str(), usage, plan)?;
        }
        let Some(target) = self.former_queue(step, (&sent.from, &moving), order, plan)? else {
            return Ok(());
        };
        let queue = target.base.id;
        let mut row = self.former_row(step.now, &moving, sent, &state);
        let verdict = self.judge(queue, &row, &moving.entry, step.now);
        if let Some((due, Act::Kill | Act::Lapse)) = verdict.act
            && due <= step.now
        {
            // It would be removed as soon as it is back.
            mark_restored(row.descriptor.failure.get_or_insert_default(), step.now);
        }
        // The number of a non-persistent message may not be reserved in the journal, so a later run can give it to another one.
        let is_ours = state.queue_manager == self.catalog.qmgr().attributes.id
            && (moving.entry.is_persistent() || state.epoch == self.journal.epoch().get());
        let position = Some(state.sequence)
            .filter(|sequence| is_ours && self.queues.entry(queue, *sequence).is_none())
            // A running clear would remove it from there.
            .filter(|sequence| !self.queues.is_purged(queue, *sequence));
        let arrivals = plan.arrived.len();
        let message = (row.descriptor, row.header);
        self.plan_order(
            moving,
            &target,
            message,
            &Order { position, ..*order },
            plan,
        )?;
        // Neither a dry run nor a message that stopped its queue adds an arrival.
        if let Some(&place) = plan.arrived.get(arrivals) {
            self.plan_former_delivery(step.now, place, state, plan);
        }
        Ok(())
    }

    /// The row of a message as it was before it was moved.
    fn former_row(
        &self,
        now: Timestamp,
        moving: &Moving,
        sent: Sent,
        state: &UndoState,
    ) -> MessageRow {
        let mut row = MessageRow::clone(&moving.row);
        let descriptor = &mut row.descriptor;
        if row.header != state.header
            && let Some((inner, _)) =
                self.queues
                    .as_addressed(self.catalog, moving.queue, &moving.row, now)
        {
            // The move added a transmission header, which has the message's group.
            let inner = &inner.descriptor;
            descriptor.group_id = inner.group_id;
            descriptor.message_sequence_number = inner.message_sequence_number;
            descriptor.offset = inner.offset;
            descriptor.message_flags = inner.message_flags;
        }
        descriptor.format.clone_from(&state.format);
        descriptor.encoding = state.encoding;
        descriptor.coded_character_set_id = state.coded_character_set_id;
        descriptor.channel_hops = state.channel_hops;
        descriptor.expires_at = sent.expires_at;
        if !state.has_put_queue_manager {
            descriptor.put_queue_manager = None;
        }
        restore_record(descriptor, sent.before, moving.entry.backout_count);
        row.header = state.header.clone();
        row
    }

    /// The local queue to which a message returns. A deleted poison queue is created again; a dry run gets `None` instead.
    /// A message of a deleted subscription goes to the one that has taken its place.
    pub(super) fn former_queue(
        &mut self,
        step: &Step<'_>,
        (name, moving): (&QueueName, &Moving),
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<Option<LocalQueue>, ReasonCode> {
        let name = &match self.catalog.local(name) {
            Ok(_) => name.clone(),
            Err(_) => self.present_origin(name, &moving.origin, plan)?,
        };
        plan.operation.set_target(name.to_string());
        match routing_handler!(self).destination(name, None) {
            Ok(Destination {
                queue,
                remote: None,
            }) => Ok(Some(queue)),
            Ok(_) => Err(ReasonCode::OBJECT_TYPE_ERROR),
            Err(ReasonCode::UNKNOWN_OBJECT_NAME) if name.is_poison_queue() => (!order.dry_run)
                .then(|| self.off_queue(step, name.as_str(), Usage::Poison, plan))
                .transpose(),
            Err(reason) => Err(reason),
        }
    }

    /// Plans that a message that a job sent is again what it was, where it was.
    pub(super) fn plan_taken_back(
        &mut self,
        step: &mut Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        row: Box<MessageRow>,
        due: Option<Timestamp>,
        plan: &mut Plan,
    ) {
        let Some(entry) = self.queues.entry(queue, sequence) else {
            return;
        };
        let sent = row.descriptor.failure.as_ref().and_then(|f| f.sent.clone());
        if let Some(sent) = sent
            && let Some(moving) = self.moving((queue, sequence), row, None)
        {
            let job = sent.job;
            let who = format!("{} (job {job})", self.jobs.author(job));
            let order = Order::new(&who, AccountReason::Restored, Way::Operator { anew: false });
            // It hears no more of it: it was not got, and did not die.
            self.jobs.let_go(queue, sequence);
            if self.plan_unsent(step, moving, *sent, &order, plan).is_ok() {
                return self.jobs.count_undone(job);
            }
            self.jobs.sent(queue, sequence, job);
        }
        if entry.state != State::Fetching {
            return;
        }
        if self.queues.is_held(queue, sequence) {
            self.queues.hide(queue, sequence, State::Poison);
        } else {
            plan.shown.push((queue, sequence));
            plan.due.extend(due.map(|due| (sequence, due)));
        }
    }
}
