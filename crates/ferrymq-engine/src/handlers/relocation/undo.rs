//! Undo: restoring removed messages, and taking back moved messages that nobody has consumed.

use ferrymq_objects::{LocalQueue, Usage};
use ferrymq_types::{
    AccountReason, FailureRecord, Intervention, MessageRow, MoveExpiry, ObjectId, QueueName,
    ReasonCode, Sent, Sequence, Timestamp, UndoState,
};

use super::redrive::{Moving, Order, Way};
use super::{Plan, RelocationHandler};
use crate::api::{State, Step, intervention_of, undo_state};
use crate::dead_letters::{
    Act, dead_letter_header, death_from_header, origin_of, with_header, without_header,
};
use crate::handlers::routing::{Destination, routing_handler};

/// Marks a dead letter that waits for an operator: the rule that removed it must not remove it again.
pub(crate) fn restored(now: Timestamp, operation: Option<u64>) -> Box<Intervention> {
    let mut done = Intervention::new(now, operation);
    done.restored = true;
    Box::new(done)
}

/// As [`restored`], and an earlier operation on the message can still be undone.
fn mark_restored(record: &mut FailureRecord, now: Timestamp) {
    if record.last_intervention().is_none() {
        record.set_intervention(Some(restored(now, None)));
    }
    record.intervention.get_or_insert_default().restored = true;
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
        let mut is_death_derived = false;
        if before.current.is_none() {
            // A retry strips the header, and an undo by an older release rebuilds it from this.
            let me = &self.catalog.qmgr().attributes.name;
            before.current = dead_letter_header(&moving.row)
                .and_then(|header| death_from_header(&header, me, descriptor.put_time));
            is_death_derived = before.current.is_some();
        }
        let held = self
            .queues
            .get(moving.queue)
            .and_then(|q| q.poison().get(&moving.sequence));
        let mut state = UndoState::default();
        state.queue_manager = self.catalog.qmgr().attributes.id;
        state.epoch = self.journal.epoch().get();
        state.sequence = moving.sequence;
        state.backout_count = moving.entry.backout_count;
        state.due = moving.entry.due;
        state.failure = held
            .map(|held| held.failed().rejection(true))
            .or_else(|| self.dead_letters.stored_cause(moving.sequence));
        state.is_held = held.is_some();
        state.is_death_derived = is_death_derived;
        state.header = moving.row.header.clone();
        state.format = descriptor.format.clone();
        state.encoding = descriptor.encoding;
        state.coded_character_set_id = descriptor.coded_character_set_id;
        state.channel_hops = descriptor.channel_hops;
        state.has_put_queue_manager = descriptor.put_queue_manager.is_some();
        let mut sent = Box::new(Sent {
            job,
            from: moving.from.clone(),
            expires_at: descriptor.expires_at,
            before,
        });
        undo_state::attach(state, &mut sent);
        sent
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
        let mut descriptor = moving.row.descriptor.clone();
        let mut record = descriptor.failure.take().unwrap_or_default();
        let intervention = record.intervention.take();
        let Some(removed) = record.removed.take() else {
            let moved = intervention
                .and_then(|done| done.moved)
                .filter(|_| plan.operation.of_operation.is_some());
            let moved = moved.ok_or(ReasonCode::UNKNOWN_OBJECT_NAME)?;
            return self.plan_unsent(step, moving, *moved, &order, plan);
        };
        // The original of an edited message keeps its mark, so that a retry can warn of double processing.
        let replaced = intervention.as_ref().and_then(|done| done.replaced.clone());
        if let Some(done) = intervention
            && let Some(mut sent) = done.moved
        {
            // A rule would remove the message again, or retry the original of an edited one.
            let waits = done.operation.is_none() || done.replaced.is_some();
            if let Some(state) = undo_state::detach(&mut sent) {
                if waits {
                    mark_restored(&mut sent.before, step.now);
                }
                if let Some(before) = &mut sent.before.intervention {
                    before.replaced = replaced.or(before.replaced.take());
                }
                return self.plan_exact_return(step, moving, (*sent, state), &order, plan);
            }
        }
        // An older release removed it, and stored neither its position nor its due time.
        let Some(target) = self.former_queue(step, (&removed.from, &moving), &order, plan)? else {
            return Ok(());
        };
        // It did not fail: its removal alone made it a dead letter.
        record.current.take_if(|death| {
            death.reason == ReasonCode::MOVED_BY_OPERATOR && death.queue == removed.from
        });
        record
            .intervention
            .insert(restored(step.now, None))
            .replaced = replaced;
        descriptor.failure = Some(record);
        let header = moving.row.header.clone();
        self.plan_order(moving, &target, (descriptor, header), &order, plan)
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
        if let Some(state) = undo_state::detach(&mut sent) {
            if sent.job == 0 {
                // The job that sent it before the operator's move still waits for its outcome.
                let record = moving.row.descriptor.failure.as_ref();
                sent.before.sent = record.and_then(|record| record.sent.clone());
            }
            return self.plan_exact_return(step, moving, (sent, state), order, plan);
        }
        // An older release moved it: it returns to the end of its queue.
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
        let dead_letter_queue = self
            .catalog
            .qmgr()
            .attributes
            .dead_letter_queue_name
            .as_ref();
        if dead_letter_queue == Some(&sent.from)
            && let Some(death) = &sent.before.current
        {
            header = with_header(&mut descriptor, &header, death, step.now);
        }
        let mut record = sent.before;
        // Failures since the move still count.
        record.total_failed = record
            .total_failed
            .saturating_add(moving.entry.backout_count);
        descriptor.failure = (record != FailureRecord::default()).then(|| Box::new(record));
        self.plan_order(moving, &target, (descriptor, header), order, plan)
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
        let origin = origin_of(self.catalog, &row);
        let verdict = self.dead_letters.judge(
            self.catalog,
            self.queues,
            queue,
            (&row, &moving.entry),
            &origin,
            step.now,
        );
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
        self.plan_order_to(moving, (&target, position), message, order, plan)?;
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
        let mut record = sent.before;
        if state.is_death_derived {
            record.current = None;
        }
        // Failures since the move still count.
        record.total_failed = record
            .total_failed
            .saturating_add(moving.entry.backout_count);
        descriptor.failure = (record != FailureRecord::default()).then(|| Box::new(record));
        row.header = state.header.clone();
        row
    }

    /// The local queue to which a message returns. A deleted poison queue is created again; a dry run gets `None` instead.
    /// A message of a deleted subscription goes to the one that has taken its place.
    fn former_queue(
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
        let from = self.queues.get(queue).map(|q| q.name().clone());
        let is_back = match (sent, from) {
            (Some(sent), Some(from)) => {
                let job = sent.job;
                let who = self.jobs.author(job);
                let who = format!("{} (job {job})", who.unwrap_or_default());
                let order = Order {
                    who: &who,
                    reason: AccountReason::Restored,
                    way: Way::Operator { anew: false },
                    expiry: MoveExpiry::Original,
                    header: false,
                    dry_run: false,
                };
                let moving = Moving {
                    queue,
                    from,
                    sequence,
                    origin: origin_of(self.catalog, &row),
                    row,
                    entry,
                    message: None,
                };
                // It hears no more of it: it was not got, and did not die.
                self.jobs.let_go(queue, sequence);
                let is_back = self.plan_unsent(step, moving, *sent, &order, plan).is_ok();
                if is_back {
                    self.jobs.count_undone(job);
                } else {
                    self.jobs.sent(queue, sequence, job);
                }
                is_back
            }
            (Some(_) | None, Some(_) | None) => false,
        };
        if is_back || entry.state != State::Fetching {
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
