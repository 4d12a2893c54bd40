//! Where a message that failed is moved to, by an operator, a service or a job, and what it is there: on its way again, or as dead as
//! before.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrymq_authority::{Putter, records_decide};
use ferrymq_deadletter::cause_hash;
use ferrymq_objects::{LocalQueue, Usage};
use ferrymq_types::{
    AccountReason, Death, DeliveryCount, FailureRecord, Intervention, Message, MessageDescriptor,
    MessageRow, MoveExpiry, ObjectId, Persistence, QueueManagerName, QueueName, ReasonCode,
    Removal, Sequence, Timestamp,
};

use super::lacks_stream_copy;
use super::{Moved, Plan, RelocationHandler};
use crate::api::{Move, MoveTo, REMOVED_QUEUE, State, Step};
use crate::dead_letters::{
    Origin, dead_letter_header, failed_on_foreign_route, is_route_ambiguous, may_retry, origin_of,
    with_header, without_header,
};
use crate::entry::Entry;
use crate::handlers::routing::{Destination, on_its_way, routing_handler};
use crate::queues::{free_places, is_full};
use crate::topics::PUBLICATIONS;

/// A message that is moved.
pub(crate) struct Moving {
    pub(crate) queue: ObjectId,
    /// The name of that.
    pub(crate) from: QueueName,
    pub(crate) sequence: Sequence,
    pub(crate) row: Box<MessageRow>,
    pub(crate) entry: Entry,
    /// All of it, if it is not persistent, is to be published or reported with data, or goes to a temporary queue.
    pub(crate) message: Option<Arc<Message>>,
    pub(crate) origin: Origin,
}

/// Who sends a message on its way again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    /// An operator; its cycles begin anew, or go on.
    Operator { anew: bool },
    /// A job, as an operator does it.
    Job { job: u32, anew: bool },
    /// The dead-letter service or the poison service.
    Cycle,
}

/// How a message is moved.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Order<'a> {
    pub(crate) who: &'a str,
    pub(crate) reason: AccountReason,
    pub(super) way: Way,
    pub(crate) expiry: MoveExpiry,
    /// It is dead there, with a dead-letter header, whatever the queue is for.
    pub(crate) header: bool,
    /// Nothing is moved.
    pub(crate) dry_run: bool,
    /// For an undo: the position that the message had on the target.
    pub(super) position: Option<Sequence>,
}

impl<'a> Order<'a> {
    pub(super) const fn new(who: &'a str, reason: AccountReason, way: Way) -> Self {
        Self {
            who,
            reason,
            way,
            expiry: MoveExpiry::Remaining,
            header: false,
            dry_run: false,
            position: None,
        }
    }
}

impl Moving {
    pub(super) const fn place(&self) -> (ObjectId, Sequence) {
        (self.queue, self.sequence)
    }

    /// Lets channels carry the record of a retry to the queue manager where it failed, which continues its counts and finds the
    /// subscription by name. They drop the record of every other live message.
    pub(super) fn mark_return(&self, retry: &mut MessageDescriptor) {
        let before = self.row.descriptor.failure.as_deref();
        let is_foreign = before.and_then(FailureRecord::foreign).is_some();
        if self.origin.elsewhere.is_some()
            && (is_foreign || self.origin.subscriber.is_some())
            && let Some(record) = &mut retry.failure
        {
            record.forbid_return();
            record
                .details
                .subscriber
                .clone_from(&self.origin.subscriber);
        }
    }
}

impl RelocationHandler<'_> {
    /// `None` if the message has left its queue.
    pub(super) fn moving(
        &self,
        (queue, sequence): (ObjectId, Sequence),
        row: Box<MessageRow>,
        message: Option<Arc<Message>>,
    ) -> Option<Moving> {
        let q = self.queues.get(queue)?;
        Some(Moving {
            queue,
            from: q.name().clone(),
            sequence,
            origin: origin_of(self.catalog, &row),
            row,
            entry: q.entry(sequence)?,
            message,
        })
    }

    /// Plans the move of one message that an operator asks for; says why it cannot be moved.
    pub(crate) fn plan_operator_move(
        &mut self,
        step: &mut Step<'_>,
        request: &Move,
        moving: Moving,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let anew = !request.keeps_cycles;
        let (reason, way) = match request.job {
            Some(job) => (AccountReason::Retried, Way::Job { job, anew }),
            None => (AccountReason::Moved, Way::Operator { anew }),
        };
        let mut order = Order {
            expiry: request.expiry,
            dry_run: request.dry_run,
            ..Order::new(&request.who, reason, way)
        };
        match &request.to {
            MoveTo::Here => Ok(()),
            MoveTo::Back if request.filter.message_id.is_none() && self.is_reimported(&moving) => {
                Err(ReasonCode::OBJECT_ALREADY_EXISTS)
            }
            MoveTo::Back => self.plan_restore(step, moving, &order, plan),
            MoveTo::Nowhere { undo } => {
                order.reason = AccountReason::Removed;
                self.plan_kill(step, moving, *undo, &order, plan)
            }
            MoveTo::Edited(edited) => self.plan_edited(step, moving, edited, &order, plan),
            MoveTo::Queue(name) => match self.topic_of_retry(&moving, Some(name), plan)? {
                Some(to) => self.plan_republish(step, &moving, (&to, true), &order, plan),
                None => self.plan_send(step, moving, (name, None), &order, plan),
            },
            MoveTo::Forward {
                queue,
                queue_manager,
                header,
            } => {
                order.header = *header;
                if moving.origin.queue.as_ref() == Some(queue) {
                    self.check_return(&moving, plan)?;
                    let named = queue_manager.as_ref().map(QueueManagerName::as_str);
                    let me = self.catalog.qmgr().attributes.name.as_str();
                    // No receiver has checked the local namesake of a queue that only a foreign record names.
                    let record = moving.row.descriptor.failure.as_ref();
                    let is_foreign_name = named.is_none()
                        && record.is_some_and(|it| it.foreign().is_some())
                        && dead_letter_header(&moving.row).is_none();
                    if is_foreign_name
                        || named.unwrap_or(me) == moving.origin.elsewhere.as_deref().unwrap_or(me)
                    {
                        let names = (queue, queue_manager.as_ref());
                        return self.plan_return(step, moving, names, &order, plan);
                    }
                }
                self.plan_send(step, moving, (queue, queue_manager.as_ref()), &order, plan)
            }
            // Only a request that names a scheduled message delivers it early.
            MoveTo::Origin
                if moving.entry.state == State::Delayed
                    && moving.origin.queue.is_none()
                    && (request.filter.message_id.is_some()
                        || request.filter.places.is_some() && !plan.operation.is_text_search) =>
            {
                self.plan_due_now(&moving, &order, plan);
                Ok(())
            }
            MoveTo::Origin => {
                order.reason = AccountReason::Retried;
                self.plan_to_origin(step, moving, &order, plan)
            }
        }
    }

    /// Plans that a message goes back to where it failed; one that its queue holds back begins anew there.
    pub(super) fn plan_to_origin(
        &mut self,
        step: &mut Step<'_>,
        moving: Moving,
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        if moving.entry.state == State::Delayed
            && moving.entry.backout_count > 0
            && moving.origin.queue.is_none()
        {
            self.plan_due_now(&moving, order, plan);
            return Ok(());
        }
        if moving.entry.state == State::Poison {
            let name = moving.from.clone();
            return self.plan_send(step, moving, (&name, None), order, plan);
        }
        self.check_return(&moving, plan)?;
        let name = moving.origin.queue.clone();
        let name = name.ok_or(ReasonCode::UNKNOWN_OBJECT_NAME)?;
        self.plan_return(step, moving, (&name, None), order, plan)
    }

    /// Plans the way to `name`, the origin of a dead letter: a queue, or a topic.
    fn plan_return(
        &mut self,
        step: &mut Step<'_>,
        moving: Moving,
        (name, queue_manager): (&QueueName, Option<&QueueManagerName>),
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        if !order.header
            && let Some(to) = self.topic_of_retry(&moving, None, plan)?
        {
            return self.plan_republish(step, &moving, (&to, false), order, plan);
        }
        let destination = self.resolve_origin(&moving, (name, queue_manager), plan)?;
        self.plan_send_to(step, moving, (name, &destination), true, order, plan)
    }

    /// The way to `name`, the origin queue of a message. One that failed on a transmission queue goes over that queue.
    pub(super) fn resolve_origin(
        &mut self,
        moving: &Moving,
        (name, queue_manager): (&QueueName, Option<&QueueManagerName>),
        plan: &mut Plan,
    ) -> Result<Destination, ReasonCode> {
        if failed_on_foreign_route(self.catalog.qmgr(), &moving.row) {
            let me = self.catalog.qmgr().attributes.name.as_str();
            let there = moving.origin.elsewhere.as_deref().unwrap_or(me);
            plan.operation.set_target(format!("{name}@{there}"));
            return Err(ReasonCode::UNKNOWN_XMIT_Q);
        }
        let Some(elsewhere) = &moving.origin.elsewhere else {
            let name = self.present_origin(name, &moving.origin, plan)?;
            return self.resolve_target(&name, queue_manager, plan);
        };
        let there =
            QueueManagerName::new(elsewhere).map_err(|_| ReasonCode::UNKNOWN_REMOTE_Q_MGR)?;
        if let Some(route) = &moving.origin.route {
            plan.operation.set_target(format!("{name}@{there}"));
            return routing_handler!(self)
                .destination_over(route, (name.clone(), there))
                .inspect_err(|_| plan.operation.set_target(route.to_string()));
        }
        let destination = self.resolve_target(name, Some(&there), plan)?;
        let resolved = &destination.queue.base.name;
        if is_route_ambiguous(self.catalog.qmgr(), &moving.row, (name, &there), resolved) {
            return Err(ReasonCode::UNKNOWN_XMIT_Q);
        }
        Ok(destination)
    }

    /// Whether a dead letter may go to its origin although nobody has named that queue.
    pub(super) fn check_return(&self, moving: &Moving, plan: &mut Plan) -> Result<(), ReasonCode> {
        if may_retry(self.catalog, self.topics, &moving.row, &moving.origin) {
            return Ok(());
        }
        let origin = moving.origin.queue.as_ref();
        plan.operation
            .set_target(origin.map(ToString::to_string).unwrap_or_default());
        Err(ReasonCode::NOT_AUTHORIZED)
    }

    /// Makes whoever named the target the putter of a message that another queue manager will check: the operator, or for a rule the
    /// queue manager. That one does not check a dead letter with a record.
    pub(super) fn record_chooser(&self, descriptor: &mut MessageDescriptor, plan: &Plan) {
        let has_record = (descriptor.failure.as_deref()).is_some_and(|it| it.current.is_some());
        if !has_record
            && (records_decide(self.catalog.qmgr())
                || Putter::recorded(&descriptor.properties).is_some())
        {
            let operator = plan.operation.putter.clone();
            let chooser = operator.unwrap_or_else(Putter::queue_manager);
            chooser.record_as_chooser(descriptor);
        }
    }

    /// Plans that a delayed message is delivered at once. It keeps its place and its backout count.
    fn plan_due_now(&mut self, moving: &Moving, order: &Order<'_>, plan: &mut Plan) {
        plan.operation.set_target(moving.from.to_string());
        if order.dry_run {
            return;
        }
        let (queue, sequence) = (moving.queue, moving.sequence);
        if moving.entry.is_persistent() {
            let delivery = DeliveryCount {
                due: (moving.entry.backout_count > 0).then_some(Timestamp::ZERO),
                rejection: self.dead_letters.stored_cause(sequence),
                ..DeliveryCount::of(moving.entry.backout_count)
            };
            plan.changes.push(delivery.change(queue, sequence));
        }
        let reason = AccountReason::Retried;
        self.plan_stay(moving.place(), &moving.origin, reason, order.who, plan);
        plan.made_due.push((queue, sequence));
    }

    /// As `destination`, and notes the target for the operator's report.
    pub(super) fn resolve_target(
        &mut self,
        name: &QueueName,
        queue_manager: Option<&QueueManagerName>,
        plan: &mut Plan,
    ) -> Result<Destination, ReasonCode> {
        let destination = routing_handler!(self).destination(name, queue_manager);
        let remote = destination.iter().find_map(|found| found.remote.as_ref());
        let remote = remote
            .map(|(queue, there)| (queue, there))
            .or(queue_manager.map(|there| (name, there)));
        plan.operation.set_target(remote.map_or_else(
            || name.to_string(),
            |(queue, there)| format!("{queue}@{there}"),
        ));
        let destination = destination?;
        if destination.queue.base.name.as_str() == PUBLICATIONS {
            // As for a topic alias: only a retry publishes, so no subscriber would get the message.
            return Err(ReasonCode::ALIAS_BASE_Q_TYPE_ERROR);
        }
        Ok(destination)
    }

    /// Counts a message that is not put on `target` yet against its `MAXDEPTH`.
    pub(crate) fn reserve_room(
        &self,
        target: &LocalQueue,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let depth = self.queues.depth(target.base.id);
        plan.operation
            .reserve(target.base.id, free_places(target, depth))
    }

    /// Plans that a message goes to a queue: on its way again, or dead if that is what the queue is for.
    pub(super) fn plan_send(
        &mut self,
        step: &mut Step<'_>,
        moving: Moving,
        (name, queue_manager): (&QueueName, Option<&QueueManagerName>),
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let destination = self.resolve_target(name, queue_manager, plan)?;
        self.plan_send_to(step, moving, (name, &destination), false, order, plan)
    }

    /// As [`RelocationHandler::plan_send`], for a name that is resolved.
    fn plan_send_to(
        &mut self,
        step: &mut Step<'_>,
        moving: Moving,
        (name, destination): (&QueueName, &Destination),
        is_return: bool,
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        if let Way::Job { job, .. } = order.way
            && destination.remote.is_some()
            && self.jobs.has_canary(job)
        {
            // Its outcome on the other queue manager cannot be observed.
            return Err(ReasonCode::OPTION_NOT_VALID_FOR_TYPE);
        }
        let target = &destination.queue;
        if target.base.id == moving.queue && moving.entry.state != State::Poison {
            return Err(ReasonCode::OBJECT_IN_USE);
        }
        let is_dead = destination.remote.is_none() && self.stays_dead(target, &moving.origin);
        let mut message = if is_dead || order.header {
            self.as_dead(step.now, &moving, target, order)
        } else {
            self.as_put(&moving, order, step.now)
        };
        if is_return && !is_dead && !order.header {
            moving.mark_return(&mut message.0);
        }
        let is_retry = !is_dead && moving.origin.queue.as_ref() == Some(name);
        if is_retry
            && !order.header
            && let (Some(record), Some(before)) =
                (&mut message.0.failure, &moving.row.descriptor.failure)
        {
            record.resume_delivery(before);
        }
        let due = moving.schedule(step.now, is_retry);
        // A transmission header repeats the persistence.
        message.0.persistence = moving.entry.persistence_on(target);
        let is_persistent = message.0.persistence == Persistence::Persistent;
        if let Some(id) = plan.operation.id {
            let mut done = Intervention::new(step.now, Some(id));
            done.moved = Some(self.before_move(&moving, 0));
            message.0.failure.get_or_insert_default().intervention = Some(Box::new(done));
        }
        let report = if is_dead || order.header {
            None
        } else {
            let body = moving.body().unwrap_or_default();
            let arrived = (&mut message.0, &message.1, &body);
            let from = (moving.queue, &*moving.row);
            self.arrival_report(step, from, (target.base.id, order.dry_run), arrived, plan)?
        };
        let is_first_arrival = is_retry
            && !order.header
            && !order.dry_run
            && lacks_stream_copy(self.catalog, &moving.row, &moving.origin);
        let copy = match moving.body().filter(|_| is_first_arrival) {
            Some(body) => {
                let (descriptor, header) = message.clone();
                let arrived = Message {
                    descriptor,
                    header,
                    body,
                };
                self.stream_copy(step, target.base.id, &arrived, plan)?
            }
            None => None,
        };
        if destination.remote.is_some() && !is_return {
            self.record_chooser(&mut message.0, plan);
        }
        let message = on_its_way(self.catalog, step, destination, message);
        self.plan_order(moving, target, message, order, plan)?;
        self.plan_report(report, plan);
        self.plan_report(copy, plan);
        plan.schedule_last_arrival(due.filter(|_| !order.dry_run), is_persistent);
        Ok(())
    }

    /// Plans the move of a message as it is to be there, if it fits.
    pub(super) fn plan_order(
        &mut self,
        moving: Moving,
        target: &LocalQueue,
        (descriptor, header): (MessageDescriptor, Bytes),
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let length = u64::from(moving.row.body_length).saturating_add(header.len() as u64);
        // A message that stays on its queue needs no free place.
        let stays = target.base.id == moving.queue;
        match self.queues.check_room(target, length) {
            Err(reason) if stays && is_full(reason) => {}
            other => other?,
        }
        let is_faulted = descriptor
            .failure
            .as_ref()
            .is_some_and(|record| record.faulted && record.removed.is_none());
        if is_faulted && moving.entry.is_persistent() && target.definition_type.is_temporary() {
            // It would wait for an operator in memory only.
            return Err(ReasonCode::PERSISTENT_NOT_ALLOWED);
        }
        let unstored = self.prepare_persistence(&moving, target, order, plan)?;
        if order.dry_run {
            return if stays {
                Ok(())
            } else {
                self.reserve_room(target, plan)
            };
        }
        // The body is stored again if its dead-letter header was split off.
        let split = moving
            .message
            .as_ref()
            .filter(|message| message.header.is_empty() && !moving.row.header.is_empty());
        let new_body = split.map(|message| message.body.slice(moving.row.header.len()..));
        if let Some(message) = &moving.message {
            self.bodies.recall(moving.sequence, message);
        }
        let moved = Moved {
            descriptor,
            header,
            new_body: new_body.or(unstored),
            reason: order.reason,
            who: order.who.to_owned(),
        };
        let from = (moving.queue, moving.sequence);
        self.plan_move_to(from, &moving.row, (target, order.position), moved, plan);
        if is_faulted {
            plan.faulted.extend(plan.arrived.pop());
        }
        Ok(())
    }

    /// Plans that a message is removed; for `undo` it can be brought back.
    pub(super) fn plan_kill(
        &mut self,
        step: &Step<'_>,
        moving: Moving,
        undo: Duration,
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        self.plan_removed(step, moving, undo, None, order, plan)
            .inspect_err(|_| plan.operation.set_target(REMOVED_QUEUE.to_owned()))
    }

    /// As [`RelocationHandler::plan_kill`]; `replaced` is the difference to the edited message that takes its place.
    pub(super) fn plan_removed(
        &mut self,
        step: &Step<'_>,
        moving: Moving,
        undo: Duration,
        replaced: Option<String>,
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let from = moving.from.clone();
        let is_kept = !undo.is_zero() && from.as_str() != REMOVED_QUEUE;
        // A dry run does not create the queue, which would accept everything. On a full disk it cannot be created.
        let queues = &self.catalog.qmgr().queues;
        let exists = || QueueName::new(REMOVED_QUEUE).is_ok_and(|it| queues.contains_key(&it));
        if order.dry_run && !(is_kept && exists()) {
            if is_kept && !self.catalog.puts_allowed() {
                return Err(ReasonCode::STORAGE_MEDIUM_FULL);
            }
            return Ok(());
        }
        if !is_kept {
            self.plan_removal(moving.place(), AccountReason::Cleared, order.who, plan);
            return Ok(());
        }
        let target = self.off_queue(step, REMOVED_QUEUE, Usage::Poison, plan)?;
        let mut descriptor = moving.row.descriptor.clone();
        let header = moving.row.header.clone();
        let mut record = descriptor.failure.take().unwrap_or_default();
        if record.current.is_none() && dead_letter_header(&moving.row).is_none() {
            self.die_by_order(step.now, &moving, order.who, &mut record);
        }
        record.removed = Some(Box::new(Removal {
            from,
            until: step.now.saturating_add(undo),
            by: order.who.to_owned(),
        }));
        let mut done = Intervention::new(step.now, plan.operation.id);
        done.replaced = replaced;
        done.moved = Some(self.before_move(&moving, 0));
        record.intervention = Some(Box::new(done));
        descriptor.failure = Some(record);
        self.plan_order(moving, &target, (descriptor, header), order, plan)
    }

    /// Whether a message is dead where it is moved to. Queues that keep what failed keep it so; but on a backout queue on which it
    /// failed itself, it is tried anew.
    fn stays_dead(&self, target: &LocalQueue, origin: &Origin) -> bool {
        let goes_back =
            origin.elsewhere.is_none() && origin.queue.as_ref() == Some(&target.base.name);
        self.catalog.qmgr().usage_of(target).is_last()
            || self.catalog.keeps_failed(target) && !goes_back
    }

    /// A message as it is on a queue that keeps what failed. One that was not dead died by the operator's order, so that it finds back.
    /// As with messages that come there by themselves, the dead-letter queue of the queue manager has them behind a header, and
    /// others do not.
    fn as_dead(
        &self,
        now: Timestamp,
        moving: &Moving,
        target: &LocalQueue,
        order: &Order<'_>,
    ) -> (MessageDescriptor, Bytes) {
        let has_header = dead_letter_header(&moving.row).is_some();
        let (mut descriptor, mut header) =
            (moving.row.descriptor.clone(), moving.row.header.clone());
        let mut record = descriptor.failure.take().unwrap_or_default();
        // These describe it on the queue that it leaves.
        (record.removed, record.faulted) = (None, false);
        record.intervention = None;
        let mut failed = moving.entry.backout_count;
        if record.current.is_none() && !has_header {
            self.die_by_order(now, moving, order.who, &mut record);
            failed = 0;
        }
        match order.way {
            Way::Operator { .. } => record.carry(failed),
            Way::Job { job, .. } => {
                record.carry(failed);
                record.sent = Some(self.before_move(moving, job));
            }
            // Rules that lead into each other end with the last hop that is allowed.
            Way::Cycle => record.hops = record.hops.saturating_add(1),
        }
        let death = record.current.clone();
        if *record != FailureRecord::default() {
            descriptor.failure = Some(record);
        }
        // Of what another queue manager put here, the header is all that is known.
        let Some(death) = death else {
            return (descriptor, header);
        };
        let wants_header =
            order.header || self.catalog.dead_letter_queue() == Some(&target.base.name);
        if has_header && !wants_header {
            header = without_header(&mut descriptor, header);
        } else if !has_header && wants_header {
            header = with_header(&mut descriptor, &header, &death, now);
        }
        (descriptor, header)
    }

    fn die_by_order(&self, now: Timestamp, moving: &Moving, who: &str, record: &mut FailureRecord) {
        let cause = "moved by an operator";
        let death = Death {
            reason: ReasonCode::MOVED_BY_OPERATOR,
            cause: cause.to_owned(),
            cause_hash: cause_hash(cause),
            queue_manager: self.catalog.qmgr().attributes.name.clone(),
            queue: moving.from.clone(),
            sequence: moving.sequence,
            failed: 0,
            last_consumer: String::new(),
            time: now,
            by: who.to_owned(),
        };
        record.die(death, moving.entry.backout_count);
        self.queues.note_subscriber(moving.queue, record);
    }

    /// A message as it was put, at the beginning of a new cycle.
    pub(super) fn as_put(
        &self,
        moving: &Moving,
        order: &Order<'_>,
        now: Timestamp,
    ) -> (MessageDescriptor, Bytes) {
        let mut descriptor = moving.row.descriptor.clone();
        let header = without_header(&mut descriptor, moving.row.header.clone());
        let expires_at = descriptor.expiry_at_failure();
        descriptor.expires_at = match (order.expiry, expires_at, moving.origin.died) {
            (MoveExpiry::Original, at, _) | (MoveExpiry::Remaining, at, None) => at,
            (MoveExpiry::Never, ..) | (MoveExpiry::Remaining, None, Some(_)) => None,
            (MoveExpiry::Remaining, Some(at), Some(died)) => {
                let left: Duration = at.since(died);
                (!left.is_zero()).then(|| now.saturating_add(left))
            }
        };
        let mut record = descriptor.failure.take().unwrap_or_default();
        let failed = moving.entry.backout_count;
        match order.way {
            Way::Cycle => record.cycle(failed),
            Way::Operator { anew } => record.redrive(failed, anew),
            Way::Job { job, anew } => {
                record.redrive(failed, anew);
                record.sent = Some(self.before_move(moving, job));
            }
        }
        descriptor.failure = Some(record);
        (descriptor, header)
    }
}
