//! Retries a dead letter that was on its way to a topic: one write set removes it and puts the subscribers' copies.

use std::sync::Arc;

use bytes::Bytes;
use ferrymq_objects::RETAINED_QUEUE;
use ferrymq_types::{Message, MessageDescriptor, MessageRow, QueueName, ReasonCode, Timestamp};

use super::redrive::{Moving, Order, Way};
use super::{Plan, RelocationHandler};
use crate::api::{State, Step};
use crate::catalog::Catalog;
use crate::dead_letters::{Origin, failed_on_foreign_route};
use crate::entry::{new_entry, row_of};
use crate::handlers::messages::message_handler;
use crate::handlers::publish::{Copies, Publication, Room, copy_handler, is_retained_there};
use crate::jobs::Fate;
use crate::journal::{Detail, PUBLISHED};
use crate::limits::MOVE_BYTES_MAX;
use crate::migrate;
use crate::topics::{PublishedTo, topic_of_arrival};

/// The topic of this queue manager for which a dead letter was meant.
pub(crate) fn topic_of_origin(
    catalog: &Catalog,
    row: &MessageRow,
    origin: &Origin,
) -> Option<PublishedTo> {
    let name = origin.name().filter(|_| origin.route.is_none())?;
    topic_of_arrival(catalog, &name, &row.descriptor.properties).ok()?
}

impl Moving {
    /// The body behind the headers of the row, if the message was read.
    pub(super) fn body(&self) -> Option<Bytes> {
        let message = self.message.as_ref()?;
        let split = self.row.header.len().saturating_sub(message.header.len());
        Some(message.body.slice(split..))
    }
}

impl RelocationHandler<'_> {
    /// The topic on which a move to the origin publishes a dead letter. `named` is the target, if an operator gave one; only an
    /// administrator may name a topic, so that needs no further check.
    pub(super) fn topic_of_retry(
        &self,
        moving: &Moving,
        named: Option<&QueueName>,
        plan: &mut Plan,
    ) -> Result<Option<PublishedTo>, ReasonCode> {
        let (row, origin) = (&moving.row, &moving.origin);
        let (Some(to), Some(name)) = (topic_of_origin(self.catalog, row, origin), &origin.queue)
        else {
            return Ok(None);
        };
        plan.operation.set_target(name.to_string());
        if let Some(named) = named {
            return Ok((named == name).then_some(to));
        }
        if failed_on_foreign_route(self.catalog.qmgr(), row) {
            return Err(ReasonCode::UNKNOWN_XMIT_Q);
        }
        Ok(Some(to))
    }

    /// Plans that a dead letter is published and removed for good.
    pub(super) fn plan_republish(
        &mut self,
        step: &mut Step<'_>,
        moving: &Moving,
        (to, is_named): (&PublishedTo, bool),
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let (mut descriptor, header) = self.as_put(moving, order, step.now);
        if is_named {
            self.record_chooser(&mut descriptor, plan);
        }
        let body = moving.body().ok_or(ReasonCode::OBJECT_DAMAGED)?;
        let message = Message {
            descriptor,
            header,
            body,
        };
        let copies = self.address_retry(step, moving, (to, message), order, plan)?;
        if order.dry_run {
            return Ok(());
        }
        self.plan_removal(moving.place(), order.reason, order.who, plan);
        let target = moving.origin.queue.as_ref().map(ToString::to_string);
        if let Some(note) = plan.notes.last_mut() {
            note.to.clone_from(&target);
            note.detail = Detail {
                text: PUBLISHED.to_owned(),
                ..Detail::removal(plan.operation.id)
            };
        }
        plan.operation.published.insert(target.unwrap_or_default());
        if let Way::Job { job, .. } = order.way {
            self.jobs.tell(job, Fate::Forwarded);
        }
        self.plan_copies(step.now, copies, plan);
        Ok(())
    }

    /// Addresses and checks the copies of `message`, which takes the place of a dead letter.
    pub(super) fn address_retry(
        &mut self,
        step: &mut Step<'_>,
        moving: &Moving,
        (to, mut message): (&PublishedTo, Message),
        order: &Order<'_>,
        plan: &mut Plan,
    ) -> Result<Copies, ReasonCode> {
        if matches!(order.way, Way::Job { job, .. } if self.jobs.has_canary(job)) {
            // Many copies have no single outcome.
            return Err(ReasonCode::OPTION_NOT_VALID_FOR_TYPE);
        }
        if moving.entry.is_persistent() && !self.catalog.puts_allowed() {
            return Err(ReasonCode::STORAGE_MEDIUM_FULL);
        }
        if let Some(record) = &mut message.descriptor.failure {
            record.sent = None;
        }
        migrate::remove_admitted_topics(&mut message.descriptor.properties);
        let retain = self.is_retained_by_retry(to, &moving.row.descriptor);
        // A dry run does not create the queue.
        let has_queue =
            || QueueName::new(RETAINED_QUEUE).is_ok_and(|name| self.catalog.local(&name).is_ok());
        let adds_retained = retain && (!order.dry_run || has_queue());
        let mut copies = Copies::due_at(moving.schedule(step.now, true));
        if order.dry_run {
            copies.planned = plan.operation.reserved.clone().into();
        }
        let mut handler = copy_handler!(self);
        handler
            .check_topic(to, message.descriptor.is_in_group())
            .and_then(|()| Publication::new(handler.topics, to, message, step.now))
            .and_then(|publication| {
                handler.address_all(step, None, &publication, adds_retained, &mut copies)
            })
            .map_err(|failure| failure.reason)?;
        if !copies.delivers_any() && !retain {
            // The retry would only destroy the dead letter, or multiply it.
            return Err(if copies.is_empty() {
                ReasonCode::NO_SUBS_MATCHED
            } else {
                ReasonCode::PUBLICATION_FAILURE
            });
        }
        for copy in &copies.addressed {
            self.check_report(copy.report.as_ref(), plan)?;
        }
        copies.check_storable(self.catalog, self.queues)?;
        self.reserve_bytes(copies.room(), order.dry_run, plan)?;
        if order.dry_run {
            plan.operation.reserved.clone_from(&copies.planned);
        }
        Ok(copies)
    }

    /// A late publication does not replace a newer retained one.
    fn is_retained_by_retry(&self, to: &PublishedTo, descriptor: &MessageDescriptor) -> bool {
        let newest = self.topics.retained_entry(self.queues, &to.topic);
        is_retained_there(to, descriptor)
            && newest.is_none_or(|entry| entry.put_time <= descriptor.put_time)
    }

    /// Counts new bodies and rows against memory, the journal and the plan's write set.
    pub(super) fn reserve_bytes(
        &mut self,
        room: Room,
        dry_run: bool,
        plan: &mut Plan,
    ) -> Result<(), ReasonCode> {
        let write_set_max = self.catalog.limits().write_set_bytes_max;
        if room.write_bytes > write_set_max {
            return Err(ReasonCode::MSG_TOO_BIG_FOR_Q_MGR);
        }
        let bytes = plan
            .copy_bytes
            .saturating_add(room.bytes.max(room.write_bytes));
        if plan.copy_bytes > 0 && bytes > MOVE_BYTES_MAX.min(write_set_max / 2) {
            plan.is_full = true;
            return Err(ReasonCode::SYNCPOINT_LIMIT_REACHED);
        }
        room.check_memory(self.bodies)?;
        let left = self.catalog.retry_room().checked_sub(room.write_bytes);
        let left = left.ok_or(ReasonCode::STORAGE_MEDIUM_FULL)?;
        if !dry_run {
            self.catalog.set_retry_room(left);
        }
        plan.copy_bytes = bytes;
        Ok(())
    }

    /// Adds the copies to the plan's write set, with one body.
    pub(super) fn plan_copies(&mut self, now: Timestamp, copies: Copies, plan: &mut Plan) {
        let shared = copies.share_body(self.journal, self.bodies);
        let mut retained = Vec::new();
        for copy in copies.addressed {
            let (queue, sequence) = (copy.queue, self.journal.next_sequence());
            let mut entry = new_entry(&copy.message, sequence, State::Uncommitted);
            entry.is_demoted = copy.is_demoted;
            if entry.is_persistent() {
                entry.body = shared.unwrap_or(entry.body);
                let body = self
                    .bodies
                    .is_first_reference(entry.body)
                    .then(|| copy.message.body.clone());
                let row = row_of(&copy.message, entry.body);
                self.queues
                    .changes_of_put(queue, sequence, row, body, &mut plan.changes);
            }
            message_handler!(self).insert(queue, sequence, entry, Some(Arc::new(copy.message)));
            self.bodies.share_buffer(sequence);
            plan.copies.push((queue, sequence));
            if let Some(topic) = copy.retains {
                retained.push((topic, queue, sequence));
            } else if let Some(due) = copies.due.filter(|_| !copy.is_sent_early) {
                self.queues.discard_arrival(sequence);
                plan.schedule((queue, sequence), due, entry.is_persistent());
            }
            self.plan_report(copy.report, plan);
        }
        for (queue, sequence, entry) in
            self.topics
                .replace_retained(self.queues, self.bodies, retained)
        {
            self.bodies
                .changes_of_removal(queue, sequence, &entry, &mut plan.changes);
            message_handler!(self).remove(queue, sequence);
            plan.touched.push(queue);
        }
        for number in copies.reached {
            self.topics.count_delivery(number, now);
        }
        plan.notes.extend(copies.notes);
    }
}
