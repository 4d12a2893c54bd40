//! Putting: resolve, check, number, and either wait for the unit of work or be journaled at once.

mod authority;
mod context;
mod late_reply;
mod placement;
mod room;

use std::borrow::Cow;
use std::sync::Arc;

use ferrymq_authority::Putter;
use ferrymq_objects::Target;
use ferrymq_types::{
    Change, DeadLetterHeader, Message, MessageDescriptor, ObjectId, Persistence, Position,
    ReasonCode, UnitOfWorkId, UnitOfWorkOutcome, UnitOfWorkRow,
};

use super::handler;
use crate::api::{
    Answer, ConnectionId, Failure, Object, ObjectName, Put, PutDone, Reply, State, Step,
    with_destination,
};
use crate::bodies::{Bodies, memory_bytes};
use crate::catalog::Catalog;
use crate::channels::Channels;
use crate::dead_letters::{embedded_header, note_refusal, record_channel};
use crate::entry::{ROW_BYTES, new_entry};
use crate::handlers::commit::{CommitRecord, commit_handler};
use crate::handlers::messages::message_handler;
use crate::handlers::routing::{Report, routing_handler};
use crate::handlers::traffic::traffic_handler;
use crate::queues::Known;
use placement::Pin;

pub(crate) use context::set_context;

handler! {
    PutHandler, put_handler! in put;
    reads { catalog, topics, channels }
    writes { journal, bodies, queues, routes, connections, transactions, jobs, dead_letters, redistribution }
}

/// Which answers to puts name the resolved queue and queue manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Names {
    #[default]
    Always,
    WithWarning,
}

impl PutHandler<'_> {
    pub(crate) fn put(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        mut put: Put,
        names: Names,
    ) -> Answer {
        let name = match &put.object {
            Object::Handle(handle) => {
                match self
                    .connections
                    .handle_for_output(self.queues, connection, *handle)
                {
                    Ok(name) => Cow::Owned(name),
                    Err(why) => return self.discard_if_late(step, connection, &put, why),
                }
            }
            Object::Named(name) => Cow::Borrowed(name),
            // It was published.
            Object::Topic(_) => return Err(ReasonCode::UNEXPECTED_ERROR.into()),
        };
        let queue_manager = name
            .queue_manager
            .as_ref()
            .unwrap_or(&self.catalog.qmgr().attributes.name);
        let destination = [name.queue.mq_name(), queue_manager.as_str()];
        put.token = put.token.map(|token| with_destination(token, &destination));
        if let Some(token) = put.token {
            if put.syncpoint.is_some() {
                return Err(ReasonCode::OPTIONS_ERROR.into());
            }
            if let Some(answer) = self.answer_again(token, &put, &name) {
                return answer;
            }
        }
        if let Some(unit) = put.syncpoint {
            self.transactions.own_unit(connection, unit)?;
        }
        // A put that may be repeated cannot be told another time which id it was given.
        if put.token.is_some() && put.options.new_correlation_id {
            return Err(ReasonCode::OPTIONS_ERROR.into());
        }
        self.catalog
            .check_quiescing(put.options.fail_if_quiescing)?;
        let (syncpoint, token, due) = (put.syncpoint, put.token, put.options.deliver_at);
        let qmgr = Arc::clone(self.catalog.qmgr());
        let mut wish = self.connections.wish(connection, &put);
        if wish.has_travelled && self.is_from_member(connection) {
            wish.is_accepted = true;
        }
        let mut route = routing_handler!(self).resolve_route(&qmgr, &name, &wish);
        // The member that the handle was bound to has left. Frameworks cache JMS producers, and never open them again.
        if matches!(&route, Err(why) if why.reason == ReasonCode::OBJECT_CHANGED)
            && self.connections.is_jms(connection)
        {
            wish.place = None;
            route = routing_handler!(self).resolve_route(&qmgr, &name, &wish);
        }
        let mut route = match route {
            Ok(route) => route,
            Err(why) => return self.discard_if_late(step, connection, &put, why),
        };
        self.check_putter(connection, &put, &name, &route)?;
        let pin = Pin::of(self.connections, connection, &put, &name);
        drop(name);
        if let (Object::Handle(handle), Some(place)) = (&put.object, route.place.take()) {
            self.connections
                .keep_place(connection, *handle, Some(place));
        }
        set_context(self.connections, self.topics, step, connection, &mut put)?;
        let persistence = route.persistence(put.persistence);
        let moves = self.connections.group_of_put(
            self.catalog,
            self.journal,
            connection,
            &mut put,
            persistence,
        )?;
        if wish.is_accepted
            && let Some(queue) = self.queues.get(route.queue.base.id)
        {
            self.redistribution.note_put(queue, step.now);
            if self.queues.lacks_space(queue) {
                self.redistribution.note_full(queue, step.now);
            }
        }
        // The other member would take the message for one that has been copied.
        let streams = route.queue.stream_queue().is_some();
        let overflows = self.redistribution.is_member()
            && !wish.is_accepted
            && self.find_room(
                &qmgr,
                &mut route,
                (connection, &put, pin.is_none() && !streams),
                step.now,
            )?;
        let mut checked = routing_handler!(self).check_put(step, put, &route)?;
        if overflows {
            room::mark_moving(&mut checked.message.descriptor);
        }
        let (to_queue, to_queue_manager) = route.resolved(&qmgr);
        if let Some(placement) = pin.and_then(|pin| pin.placement(&qmgr, to_queue_manager)) {
            checked.message.descriptor.set_placement(placement);
        }
        let bytes = memory_bytes(&checked.message);
        let write_bytes = match checked.message.descriptor.persistence {
            Persistence::Persistent => {
                (checked.message.total_length() as u64).saturating_add(ROW_BYTES)
            }
            Persistence::NonPersistent => 0,
        };
        self.bodies
            .check_memory(checked.message.descriptor.persistence, bytes)?;
        let report = routing_handler!(self).report_arrival(step, &mut checked, write_bytes);
        let with_report = report.as_ref().map_or(0, Report::write_bytes);
        match syncpoint {
            Some(unit) => self.transactions.check_unit_room(
                self.catalog,
                unit,
                bytes.saturating_add(with_report),
                write_bytes.saturating_add(with_report),
            )?,
            None if write_bytes > self.catalog.limits().write_set_bytes_max => {
                return Err(ReasonCode::MSG_TOO_BIG_FOR_Q_MGR.into());
            }
            None => {}
        }
        let (queue, message, is_demoted) = (checked.queue, checked.message, checked.is_demoted);
        let copy = if streams && message.descriptor.failure.is_none() {
            let before = (bytes, write_bytes.saturating_add(with_report));
            self.stream_copy(step, (queue, &message), syncpoint, before)?
        } else {
            None
        };
        let is_alone = syncpoint.is_none() && report.is_none() && copy.is_none();
        let position = if is_alone && due.is_none() {
            self.put_now(step, connection, queue, message, is_demoted, token)
        } else {
            // The message, its delay, its report and its copy: all or nothing.
            let unit = syncpoint.unwrap_or_else(|| self.transactions.begin_own(connection));
            commit_handler!(self).put_in_unit(unit, queue, message, is_demoted, bytes, write_bytes);
            self.transactions.delay_last_put(self.queues, unit, due);
            for report in report.into_iter().chain(copy) {
                commit_handler!(self).report_in_unit(unit, report);
            }
            let record = match token {
                Some(id) => CommitRecord::Token(UnitOfWorkRow {
                    id,
                    outcome: UnitOfWorkOutcome::Committed,
                    time: step.now,
                    message_id: Some(checked.done.message_id),
                }),
                None => CommitRecord::Nothing,
            };
            match syncpoint {
                Some(_) => Position::ZERO,
                None => commit_handler!(self).commit_unit(step, unit, record),
            }
        };
        if let Some(to) = moves
            && let Some(warning) = self.connections.moved_by_put(connection, &to)
        {
            self.transactions.unit_moves(&to);
            if warning != ReasonCode::NONE {
                checked.done.warning = warning;
            }
        }
        if names == Names::Always || checked.done.warning != ReasonCode::NONE {
            checked.done.resolved_queue.push_str(to_queue.as_str());
            (checked.done.resolved_queue_manager).push_str(to_queue_manager.as_str());
        }
        Ok((position, Reply::Put(checked.done)))
    }

    /// The copy of a put for `STREAMQ`. The put itself takes `bytes` in memory and `write_bytes` in the write set.
    fn stream_copy(
        &mut self,
        step: &mut Step<'_>,
        original: (ObjectId, &Message),
        syncpoint: Option<UnitOfWorkId>,
        (bytes, write_bytes): (u64, u64),
    ) -> Result<Option<Report>, Failure> {
        let (catalog, transactions) = (self.catalog, &*self.transactions);
        let copy = routing_handler!(self).stream_copy(step, original, |_, copy| {
            let more = (copy.message.total_length() as u64).saturating_add(ROW_BYTES);
            let (bytes, both) = (bytes.saturating_add(more), write_bytes.saturating_add(more));
            match syncpoint {
                Some(unit) => transactions.check_unit_room_for(catalog, unit, 2, bytes, both),
                None if both > catalog.limits().write_set_bytes_max => {
                    Err(ReasonCode::MSG_TOO_BIG_FOR_Q_MGR.into())
                }
                None => Ok(()),
            }
        })?;
        Ok(copy.map(Report::from))
    }

    /// The answer to a put whose token was used before (invariant I1).
    fn answer_again(&self, token: UnitOfWorkId, put: &Put, name: &ObjectName) -> Option<Answer> {
        let (position, message_id) = match self.transactions.token_used(self.journal, token)? {
            Ok(earlier) => earlier,
            Err(failure) => return Some(Err(failure)),
        };
        let me = self.catalog.qmgr().attributes.name.to_string();
        let resolution = self
            .catalog
            .qmgr()
            .resolve_for_output(&name.queue, name.queue_manager.as_ref());
        let (resolved_queue, resolved_queue_manager) = match resolution.map(|r| r.target) {
            Ok(Target::Local(local)) => (local.base.name.to_string(), me),
            Ok(Target::Remote {
                remote_queue,
                remote_queue_manager,
                ..
            }) => (remote_queue.to_string(), remote_queue_manager.to_string()),
            // Which place it was is not remembered.
            Ok(Target::Cluster(target)) => (target.queue.to_string(), String::new()),
            // The definitions changed since: it was put all the same.
            Err(_) => (name.queue.to_string(), me),
        };
        Some(Ok((
            position,
            Reply::Put(PutDone {
                message_id,
                correlation_id: put.descriptor.correlation_id,
                group_id: put.descriptor.group_id,
                message_sequence_number: put.descriptor.message_sequence_number,
                warning: ReasonCode::NONE,
                resolved_queue,
                resolved_queue_manager,
            }),
        )))
    }

    /// Puts a message that is visible as soon as it is durable.
    fn put_now(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        queue: ObjectId,
        message: Message,
        is_demoted: bool,
        token: Option<UnitOfWorkId>,
    ) -> Position {
        let sequence = self.journal.next_sequence();
        let mut entry = new_entry(&message, sequence, State::Available);
        entry.is_demoted = is_demoted;
        let outcome = token.map(|id| UnitOfWorkRow {
            id,
            outcome: UnitOfWorkOutcome::Committed,
            time: step.now,
            message_id: Some(entry.message_id),
        });
        let who = || self.connections.actor(connection);
        let note = traffic_handler!(self).put(queue, (&entry, Some(&message)), who);
        let (changes, kept) = if entry.is_persistent() {
            // The depth is an upper bound of the backlog, and needs no search for the key.
            let is_cached = self.queues.get(queue).is_none_or(|q| {
                Bodies::caches(&message, q.depth())
                    || Bodies::caches(&message, q.backlog_of_put(&message.descriptor))
            });
            // A dead letter is examined when it is inserted.
            let is_needed = is_cached || Known::of(&message.descriptor, &message.header).is_some();
            let ((row, body), kept) = if is_needed {
                let row = self.journal.new_row(&message, entry.body);
                ((row, message.body.clone()), Some(Arc::new(message)))
            } else {
                self.queues.add_key(queue, sequence, &message.descriptor);
                (self.journal.split_message(message, entry.body), None)
            };
            let mut changes = self.journal.new_changes();
            self.queues
                .changes_of_put(queue, sequence, row, Some(body), &mut changes);
            changes.extend(outcome.clone().map(Change::SetUnitOfWork));
            (changes, kept)
        } else {
            (Vec::new(), Some(Arc::new(message)))
        };
        let position = (self.journal).write_logged(step, changes, Vec::from_iter(note));
        if let Some(row) = outcome {
            let producer = self.connections.producer(connection, Some(queue));
            self.journal
                .remember_outcome(row, position, position > Position::ZERO, producer);
        }
        self.queues.count_put(queue, step.now);
        message_handler!(self).insert_shown(queue, sequence, entry, kept, position);
        position
    }
}

/// Separates the MQDLH of a put from its body, so that the message is grouped, matched and retried like any other dead letter.
pub(crate) fn recognise_dead_letter(
    catalog: &Catalog,
    channels: &Channels,
    connection: ConnectionId,
    put: &mut Put,
) {
    if put.descriptor.format != MessageDescriptor::FORMAT_DEAD_LETTER_HEADER {
        return;
    }
    // A header that came in the body is its putter's, whatever name it bears.
    let is_own_header = !put.header.is_empty();
    if let Some(header) = embedded_header(&put.descriptor, &put.header, &put.body) {
        put.body = put.body.slice(header.len()..);
        put.header = header;
    }
    let mut receivers = channels.receivers();
    let Some(receiver) = receivers.find(|receiver| receiver.bound == Some(connection)) else {
        return;
    };
    // A channel signs its own headers; other dead letters are only passing through it.
    let channel = &receiver.row.channel;
    if is_own_header
        && let Ok(header) = DeadLetterHeader::read(&put.header)
        && header.put_application_name == channel.as_str()
    {
        let descriptor = &mut put.descriptor;
        let queue = descriptor
            .properties
            .take_destination(header.destination_queue);
        record_channel(catalog, descriptor, &put.header, &queue, channel);
        let putter = Putter::of(descriptor);
        if let Some(record) = &mut descriptor.failure {
            note_refusal(record, channel, &putter);
            catalog.complete_record_names(record);
        }
    }
}
