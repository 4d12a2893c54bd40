//! Publishing.

mod cluster;
mod copies;
mod fan_out;

use ferrymq_types::{
    CorrelationId, Message, MessageDescriptor, MessageId, Persistence, Position, Properties,
    Property, ReasonCode, UnitOfWorkId, UnitOfWorkOutcome, UnitOfWorkRow,
};

use super::handler;
use crate::api::{
    Answer, ConnectionId, Failure, Object, Put, PutDone, Reply, Step, with_destination,
};
use crate::handlers::commit::{CommitRecord, commit_handler};
use crate::handlers::put::set_context;
use crate::handlers::routing::routing_handler;
use crate::topics::{PublishedTo, resolve_topic, topic_of_alias};
use copies::PUBLICATION_PROPERTIES;

pub(crate) use cluster::{is_retained_only, is_retained_there};
pub(crate) use copies::{Copies, Publication, Room};

handler! {
    PublishHandler, publish_handler! in publish;
    reads {}
    writes { catalog, journal, bodies, queues, routes, connections, transactions, topics, jobs, dead_letters }
}

handler! {
    CopyHandler, copy_handler! in publish;
    reads { bodies, topics }
    writes { catalog, journal, queues, routes, dead_letters }
}

impl PublishHandler<'_> {
    pub(crate) fn publish(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        mut put: Put,
        to: PublishedTo,
    ) -> Answer {
        put.token = put
            .token
            .map(|token| with_destination(token, &[to.topic.as_str()]));
        if let Some(token) = put.token {
            if put.syncpoint.is_some() || put.options.new_correlation_id {
                return Err(ReasonCode::OPTIONS_ERROR.into());
            }
            if let Some(earlier) = self.transactions.token_used(self.journal, token) {
                let (position, message_id) = earlier?;
                let done = self.published(&put.descriptor, message_id, ReasonCode::NONE);
                return Ok((position, Reply::Put(done)));
            }
        }
        if let Some(unit) = put.syncpoint {
            self.transactions.own_unit(connection, unit)?;
        }
        self.catalog
            .check_quiescing(put.options.fail_if_quiescing)?;
        if !is_retained_only(&to, &put.descriptor) {
            copy_handler!(self)
                .check_topic(&to, put.logical_order || put.descriptor.is_in_group())?;
        }
        set_context(self.connections, self.topics, step, connection, &mut put)?;
        let retain = put.options.retain || is_retained_there(&to, &put.descriptor);
        let due = cluster::time_of(&to, &put.descriptor, cluster::DUE_PROPERTY)
            .filter(|due| *due > step.now);
        let message = Message {
            descriptor: put.descriptor,
            header: put.header,
            body: put.body,
        };
        let mut publication = Publication::new(self.topics, &to, message, step.now)?;
        if retain && publication.version.is_none() {
            publication.version =
                self.topics
                    .next_version(self.catalog, to.topic.as_str(), step.now);
        }
        let attributes = self.topics.attributes(to.topic.as_str());
        let d = &mut publication.message.descriptor;
        d.priority = put.priority.unwrap_or(attributes.default_priority);
        d.persistence = put.persistence.unwrap_or(attributes.default_persistence);
        if d.message_id.is_none() {
            d.message_id = self.journal.next_message_id(self.catalog);
        }
        if put.options.new_correlation_id {
            d.correlation_id =
                CorrelationId::new(*self.journal.next_message_id(self.catalog).as_bytes());
        }
        let mut copies = Copies::due_at(put.options.deliver_at.or(due));
        copies.published = Some(publication.message.descriptor.message_id);
        let publisher = Some((connection, self.connections.client_id(connection)));
        let others =
            copy_handler!(self).address_all(step, publisher, &publication, retain, &mut copies)?;
        if others > 0 {
            self.topics.want_promises(self.catalog, step);
        }
        let reached = std::mem::take(&mut copies.reached);
        let record = put.token.map(|id| UnitOfWorkRow {
            id,
            outcome: UnitOfWorkOutcome::Committed,
            time: step.now,
            message_id: Some(publication.message.descriptor.message_id),
        });
        let position = self.put_publication(step, connection, put.syncpoint, copies, record)?;
        for number in &reached {
            self.topics.count_delivery(*number, step.now);
        }
        if let Object::Handle(handle) = put.object {
            self.topics.count_publication(connection, handle, step.now);
        }
        let warning = if put.options.priority_exceeds_maximum {
            ReasonCode::PRIORITY_EXCEEDS_MAXIMUM
        } else if reached.is_empty() && others == 0 && put.options.warn_if_no_subscriptions {
            ReasonCode::NO_SUBS_MATCHED
        } else {
            ReasonCode::NONE
        };
        let descriptor = &publication.message.descriptor;
        let done = self.published(descriptor, descriptor.message_id, warning);
        Ok((position, Reply::Put(done)))
    }

    /// `DEFPSIST` of a topic or queue, as a put finds it.
    pub(crate) fn default_persistence(&mut self, object: &Object) -> Option<Persistence> {
        let topic = match object {
            Object::Handle(_) => return None,
            Object::Topic(name) => resolve_topic(self.catalog, name).ok()?,
            Object::Named(name) => match topic_of_alias(self.catalog, name).ok()? {
                Some(to) => to.topic,
                None => return routing_handler!(self).default_persistence(name),
            },
        };
        Some(self.topics.attributes(topic.as_str()).default_persistence)
    }

    /// What a publisher is answered: there is no queue that its message went to.
    fn published(
        &self,
        descriptor: &MessageDescriptor,
        message_id: MessageId,
        warning: ReasonCode,
    ) -> PutDone {
        PutDone {
            message_id,
            correlation_id: descriptor.correlation_id,
            group_id: CorrelationId::NONE,
            message_sequence_number: 1,
            warning,
            resolved_queue: String::new(),
            resolved_queue_manager: self.catalog.qmgr().attributes.name.to_string(),
        }
    }

    /// Puts all copies: in the publisher's unit of work, or in one of their own.
    pub(crate) fn put_publication(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        syncpoint: Option<UnitOfWorkId>,
        copies: Copies,
        record: Option<UnitOfWorkRow>,
    ) -> Result<Position, Failure> {
        copies.check_storable(self.catalog, self.queues)?;
        let room = copies.room();
        room.check_memory(self.bodies)?;
        if let Some(unit) = syncpoint {
            self.transactions.check_unit_room_for(
                self.catalog,
                unit,
                room.messages,
                room.bytes,
                room.write_bytes,
            )?;
            self.put_copies(unit, copies);
            return Ok(Position::ZERO);
        }
        if room.write_bytes > self.catalog.limits().write_set_bytes_max {
            return Err(ReasonCode::MSG_TOO_BIG_FOR_Q_MGR.into());
        }
        if copies.is_empty() && record.is_none() {
            return Ok(Position::ZERO);
        }
        let unit = self.transactions.begin_own(connection);
        self.put_copies(unit, copies);
        let record = record.map_or(CommitRecord::Nothing, CommitRecord::Token);
        Ok(commit_handler!(self).commit_publishing(self.topics, step, unit, record))
    }
}

/// The properties that are the publisher's own.
pub(crate) fn without_publication(properties: &Properties) -> Result<Properties, ReasonCode> {
    let of_another = |p: &Property| p.name.starts_with(PUBLICATION_PROPERTIES);
    if !properties.iter().any(of_another) {
        return Ok(properties.clone());
    }
    properties.replaced(
        properties
            .iter()
            .filter(|p| !of_another(p))
            .cloned()
            .collect(),
    )
}
