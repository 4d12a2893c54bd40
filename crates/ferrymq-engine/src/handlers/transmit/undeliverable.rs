//! Messages that a sending channel cannot deliver: to the dead-letter queue here, or discarded with an account entry.

use std::sync::Arc;

use bytes::Bytes;
use ferrymq_types::{
    AccountReason, Change, ChannelName, DeadLetterHeader, Message, MessageDescriptor, MessageRow,
    ObjectId, Position, QueueName, ReasonCode, Sequence, TransmissionHeader,
};

use super::TransmitHandler;
use crate::api::{Answer, ConnectionId, Failure, Reply, RequestId, Step};
use crate::catalog::Catalog;
use crate::dead_letters::{note_route, record_channel};
use crate::entry::{ROW_BYTES, row_of};
use crate::handlers::messages::message_handler;
use crate::handlers::moves::move_handler;
use crate::handlers::relocation::{Moved, Plan, relocation_handler};
use crate::handlers::routing::{beside_original, routing_handler};
use crate::journal::{Detail, Note};
use crate::requests::{Pending, PendingDeadLetter};

/// A message without its transmission header and with a dead-letter header.
struct Rewrapped {
    descriptor: MessageDescriptor,
    header: Bytes,
    new_body: Option<Bytes>,
    /// As it would have arrived: what its exception report is about.
    original: Message,
}

/// Takes the transmission header off and puts a dead-letter header on. A message whose transmission header cannot be read
/// keeps all its bytes.
///
/// Source: IBM MQ, "Dead-letter queue processing".
fn rewrap(
    message: &Message,
    reason: ReasonCode,
    catalog: &Catalog,
    (channel, from): (&ChannelName, Option<&QueueName>),
    step: &Step<'_>,
) -> Rewrapped {
    let queue_manager = &catalog.qmgr().attributes.name;
    let whole;
    let (bytes, in_body) = if message.header.is_empty() {
        (&message.body[..], true)
    } else if message.header.len() >= TransmissionHeader::LENGTH {
        (&message.header[..], false)
    } else {
        whole = message.data();
        (&whole[..], true)
    };
    let read = TransmissionHeader::read(bytes, step.now);
    let (mut descriptor, header, new_body, queue, destination) = match read {
        Ok((found, length)) => {
            let rest = |bytes: &Bytes| bytes.slice(length.min(bytes.len())..);
            let (header, new_body) = if in_body {
                (Bytes::new(), Some(rest(&message.data())))
            } else {
                (rest(&message.header), None)
            };
            let (queue, destination) = (found.remote_queue, found.remote_queue_manager);
            (found.descriptor, header, new_body, queue, destination)
        }
        Err(_) => (
            message.descriptor.clone(),
            message.header.clone(),
            None,
            String::new(),
            queue_manager.to_string(),
        ),
    };
    // The queue keeps the message as what it was on the transmission queue.
    descriptor.persistence = message.descriptor.persistence;
    descriptor.complete_reply_to(&message.descriptor.reply_to_queue);
    descriptor.properties = message.descriptor.properties.clone();
    let queue = descriptor.properties.take_destination(queue);
    descriptor.properties.clear_transit();
    descriptor.expires_at = message.descriptor.expires_at;
    descriptor.failure.clone_from(&message.descriptor.failure);
    let original = Message {
        descriptor: descriptor.clone(),
        header: header.clone(),
        body: new_body.clone().unwrap_or_else(|| message.body.clone()),
    };
    let header = DeadLetterHeader::wrap(
        &mut descriptor,
        &header,
        reason,
        &queue,
        &destination,
        &format!("sender {channel}"),
        step.now,
    );
    record_channel(catalog, &mut descriptor, &header, &queue, channel);
    if let (Some(record), Some(from)) = (&mut descriptor.failure, from) {
        note_route(catalog, record, from);
    }
    Rewrapped {
        descriptor,
        header,
        new_body,
        original,
    }
}

impl TransmitHandler<'_> {
    pub(crate) fn sender_dead_letter(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        p: PendingDeadLetter,
    ) {
        let sequence = p.sequence;
        let held = self
            .channels
            .held_by_sender(self.queues, p.connection, &p.channel, sequence);
        let answer = match held {
            Err(failure) => match self.channels.take_fast(&p.channel, sequence) {
                Some(message) => self.dead_letter_fast(step, &p, message),
                None => Err(failure),
            },
            Ok(queue) => {
                let message = self.bodies.get(sequence).cloned();
                let Some((entry, message)) = self.queues.entry(queue, sequence).zip(message) else {
                    self.requests.fetch(step, id, queue, sequence);
                    return self.requests.wait(id, Pending::DeadLetter(p));
                };
                self.dead_letter(step, &p, queue, &row_of(&message, entry.body), &message)
            }
        };
        step.answer(id, answer);
    }

    pub(crate) fn dead_letter_fetched(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        p: PendingDeadLetter,
        read: Option<(Box<MessageRow>, Arc<Message>)>,
    ) {
        // The message may have been settled, or the channel lost, while it was read.
        let answer = self
            .channels
            .held_by_sender(self.queues, p.connection, &p.channel, p.sequence)
            .and_then(|queue| match read {
                Some((row, message)) => {
                    self.bodies.recall(p.sequence, &message);
                    self.dead_letter(step, &p, queue, &row, &message)
                }
                None => Err(Failure::of(ReasonCode::OBJECT_DAMAGED, &p.channel)),
            });
        step.answer(id, answer);
    }

    fn dead_letter(
        &mut self,
        step: &mut Step<'_>,
        p: &PendingDeadLetter,
        queue: ObjectId,
        row: &MessageRow,
        message: &Message,
    ) -> Answer {
        let (channel, sequence, reason) = (&p.channel, p.sequence, p.reason);
        let from = self.queues.get(queue).map(|q| q.name());
        let new = rewrap(message, reason, self.catalog, (channel, from), step);
        let body = new.new_body.as_ref().unwrap_or(&message.body).len() as u64;
        let length = body.saturating_add(new.header.len() as u64);
        let way = routing_handler!(self)
            .way_to_dead_letters(queue, &new.descriptor, length)
            .map_err(|reason| self.dead_letter_failure(reason))?;
        let mut plan = Plan::default();
        plan.changes.extend(self.leave_batch(channel, sequence));
        let row_changed = !plan.changes.is_empty();
        if p.report {
            let beside = new.new_body.as_ref().map_or(0, |b| b.len() as u64);
            self.plan_exception(step, &new.original, reason, beside, &mut plan);
        }
        let moved = Moved {
            descriptor: new.descriptor,
            header: new.header,
            new_body: new.new_body,
            reason: AccountReason::DeadLettered(reason),
            who: format!("channel {channel}"),
        };
        relocation_handler!(self).plan_way(step, (queue, sequence), row, &way, moved, &mut plan);
        let position = move_handler!(self).carry_out(step, plan);
        if row_changed {
            self.channels.sender_written(channel, position);
        }
        Ok((position, Reply::Done))
    }

    /// Plans the exception report about a message that leaves its way here, if its putter asked for one. `beside` is the data
    /// that the same write set takes for the message itself.
    fn plan_exception(
        &mut self,
        step: &mut Step<'_>,
        message: &Message,
        reason: ReasonCode,
        beside: u64,
        plan: &mut Plan,
    ) {
        let descriptor = &message.descriptor;
        let requested = beside_original(self.catalog, descriptor, descriptor.report.exception());
        let beside = beside.saturating_add(ROW_BYTES);
        let report =
            routing_handler!(self).make_report(step, message, requested, reason.get(), beside);
        relocation_handler!(self).plan_report(report, plan);
    }

    /// Takes a message out of its batch. Returns the channel's new row if that batch is in doubt.
    fn leave_batch(&mut self, channel: &ChannelName, sequence: Sequence) -> Option<Change> {
        let is_changed = self.channels.leave_batch(channel, sequence);
        let sender = self.channels.sender(channel).filter(|_| is_changed)?;
        Some(Change::SetSender(Box::new(sender.row.clone())))
    }

    fn dead_letter_failure(&self, reason: ReasonCode) -> Failure {
        let queue = &self.catalog.qmgr().attributes.dead_letter_queue_name;
        Failure::new(reason, queue.as_ref().map(ToString::to_string))
    }

    fn dead_letter_fast(
        &mut self,
        step: &mut Step<'_>,
        p: &PendingDeadLetter,
        message: Arc<Message>,
    ) -> Answer {
        let (channel, sequence, reason) = (&p.channel, p.sequence, p.reason);
        let queue = self
            .channels
            .sender(channel)
            .map(|s| s.row.transmission_queue)
            .unwrap_or_default();
        let from = self.queues.get(queue).map(|q| q.name().clone());
        let new = rewrap(
            &message,
            reason,
            self.catalog,
            (channel, from.as_ref()),
            step,
        );
        let rewrapped = Message {
            descriptor: new.descriptor,
            header: new.header,
            body: new.new_body.unwrap_or_else(|| message.body.clone()),
        };
        let message_id = rewrapped.descriptor.message_id;
        let dead = match from {
            Some(from) => routing_handler!(self)
                .address_dead_letter(step, queue, rewrapped)
                .map(|(target, dead)| (from, target, dead)),
            None => Err(ReasonCode::Q_DELETED),
        };
        let (from, target, dead) = match dead {
            Ok(dead) => dead,
            Err(failure) => {
                // It can still be discarded, with its account entry.
                self.channels.return_fast(channel, sequence, message);
                return Err(self.dead_letter_failure(failure));
            }
        };
        let note = Note {
            message_id,
            from,
            to: Some(target.base.name.to_string()),
            reason: AccountReason::DeadLettered(reason),
            who: format!("channel {channel}"),
            cause_hash: 0,
            durable: false,
            detail: Detail::default(),
        };
        let position = message_handler!(self).put_made(step, target.base.id, dead, Position::ZERO);
        let mut plan = Plan::default();
        // An arrival on a local dead-letter queue is logged there.
        if !self.catalog.keeps_failed(&target) {
            plan.notes.push(note);
        }
        if p.report {
            self.plan_exception(step, &new.original, reason, 0, &mut plan);
        }
        let position = position.max(move_handler!(self).carry_out(step, plan));
        Ok((position, Reply::Done))
    }

    pub(crate) fn sender_discard(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        channel: &ChannelName,
        sequence: Sequence,
        reason: ReasonCode,
    ) -> Answer {
        let who = format!("channel {channel}");
        let reason = AccountReason::Discarded(reason);
        let queue = match self
            .channels
            .held_by_sender(self.queues, connection, channel, sequence)
        {
            Ok(queue) => queue,
            Err(failure) => {
                let Some(message) = self.channels.take_fast(channel, sequence) else {
                    return Err(failure);
                };
                let queue = self.channels.own_queue(connection, channel)?;
                let from = self
                    .queues
                    .get(queue)
                    .map(|q| q.name().clone())
                    .ok_or(ReasonCode::Q_DELETED)?;
                let note = Note {
                    message_id: message.descriptor.message_id,
                    from,
                    to: None,
                    reason,
                    who,
                    cause_hash: 0,
                    durable: false,
                    detail: Detail::default(),
                };
                let entries = self
                    .journal
                    .account_entries(step.now, vec![note], &mut Vec::new());
                self.journal.account_written(step, entries, Position::ZERO);
                return Ok((Position::ZERO, Reply::Done));
            }
        };
        let changes = Vec::from_iter(self.leave_batch(channel, sequence));
        let row_changed = !changes.is_empty();
        let moved = [(queue, sequence)];
        let position = message_handler!(self).take_away(step, &moved, &reason, &who, changes);
        if row_changed {
            self.channels.sender_written(channel, position);
        }
        Ok((position, Reply::Done))
    }
}
