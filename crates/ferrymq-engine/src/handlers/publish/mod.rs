//! Publishing.

mod cluster;
mod copies;

use ferrymq_objects::{Enabled, PublicationDelivery, UseDlq};
use ferrymq_types::{
    AccountReason, CorrelationId, Message, MessageDescriptor, MessageId, Persistence, Position,
    Properties, Property, ReasonCode, UnitOfWorkId, UnitOfWorkOutcome, UnitOfWorkRow,
};

use super::handler;
use crate::api::{
    Answer, ConnectionId, Failure, Object, Put, PutDone, Reply, Step, with_destination,
};
use crate::bodies::Bodies;
use crate::catalog::Catalog;
use crate::connections::Connections;
use crate::dead_letters::DeadLetters;
use crate::handlers::commit::{CommitRecord, commit_handler};
use crate::handlers::put::set_context;
use crate::handlers::routing::check_descriptor;
use crate::jobs::Jobs;
use crate::journal::{Detail, Journal, Note};
use crate::queues::Queues;
use crate::requests::Requests;
use crate::routes::Routes;
use crate::topics::{PUBLICATION_REACH_MAX, PublishedTo, Topics};
use crate::transactions::Transactions;
use cluster::HEARD_RETAINED_PROPERTY;
use copies::PUBLICATION_PROPERTIES;

pub(crate) use copies::{Copies, Publication};

handler! {
    PublishHandler, publish_handler! in publish;
    reads {}
    writes {
        catalog: Catalog,
        journal: Journal,
        bodies: Bodies,
        queues: Queues,
        routes: Routes,
        connections: Connections,
        transactions: Transactions,
        topics: Topics,
        jobs: Jobs,
        dead_letters: DeadLetters,
        requests: Requests,
    }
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
        let topic = &to.topic;
        let attributes = std::sync::Arc::clone(self.topics.attributes(topic.as_str()));
        if to.is_inhibited(self.catalog.qmgr()) || attributes.publish == Enabled::No {
            return Err(Failure::of(ReasonCode::PUT_INHIBITED, topic));
        }
        // A group is an order on one queue.
        if put.logical_order || put.descriptor.is_in_group() {
            return Err(Failure::of(ReasonCode::OPTIONS_ERROR, topic));
        }
        set_context(self.connections, self.topics, step, connection, &mut put)?;
        let (priority, persistence) = (put.priority, put.persistence);
        let d = &mut put.descriptor;
        d.leave_group();
        check_descriptor(d)?;
        d.priority = priority.unwrap_or(attributes.default_priority);
        d.persistence = persistence.unwrap_or(attributes.default_persistence);
        if let Some(cap) = attributes.cap_expiry {
            let latest = step.now.saturating_add(cap);
            d.expires_at = Some(d.expires_at.unwrap_or(latest).min(latest));
        }
        let was_retained = d.properties.get(HEARD_RETAINED_PROPERTY).is_some();
        let retain = put.options.retain || (to.is_from_another && was_retained);
        d.properties = without_publication(&d.properties)?;
        if d.message_id.is_none() {
            d.message_id = self.journal.next_message_id(self.catalog);
        }
        if put.options.new_correlation_id {
            d.correlation_id =
                CorrelationId::new(*self.journal.next_message_id(self.catalog).as_bytes());
        }
        let publication = Publication {
            topic: to.topic.clone(),
            message: Message {
                descriptor: put.descriptor,
                header: put.header,
                body: put.body,
            },
            is_retained: false,
            is_from_another: to.is_from_another,
        };
        let length = publication.message.stored_length() as u64;
        if length > u64::from(self.catalog.qmgr().attributes.max_message_length) {
            return Err(ReasonCode::MSG_TOO_BIG_FOR_Q_MGR.into());
        }
        let mut copies = Copies::due_at(put.options.deliver_at);
        let delivery = match publication.message.descriptor.persistence {
            Persistence::Persistent => attributes.persistent_delivery,
            Persistence::NonPersistent => attributes.non_persistent_delivery,
        };
        let may_dead_letter = attributes.use_dead_letter_queue == UseDlq::Yes;
        let reached = self.address_copies(
            step,
            connection,
            &publication,
            delivery,
            may_dead_letter,
            &mut copies,
        )?;
        let elsewhere = attributes.publishes_elsewhere && !to.is_from_another;
        let others = if elsewhere {
            self.tell_others(
                step,
                &publication,
                retain,
                delivery,
                may_dead_letter,
                &mut copies,
            )?
        } else {
            0
        };
        if retain {
            self.plan_retained(step, &publication, &mut copies)
                .map_err(|_| Failure::of(ReasonCode::PUT_NOT_RETAINED, topic))?;
        }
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

    /// Addresses a copy for each subscription that wants the publication, and returns their numbers. 2502 if one cannot have it who
    /// must.
    fn address_copies(
        &mut self,
        step: &mut Step<'_>,
        publisher: ConnectionId,
        publication: &Publication,
        delivery: PublicationDelivery,
        may_dead_letter: bool,
        copies: &mut Copies,
    ) -> Result<Vec<u64>, Failure> {
        let mut reached = Vec::new();
        let topic = publication.topic.as_str();
        let hears_others = self.topics.attributes(topic).subscribes_elsewhere;
        for number in self.topics.matching(publication.topic.as_str()) {
            let subscription = self.topics.subscription(number);
            let Some(subscription) = subscription.filter(|s| !s.terms.request_only) else {
                continue;
            };
            if publication.is_from_another && !(subscription.terms.hears_others && hears_others) {
                continue;
            }
            if subscription.excludes(publisher, self.connections.client_id(publisher))
                || !subscription.wants(&publication.message.descriptor, step.now)
            {
                continue;
            }
            if reached.len() >= PUBLICATION_REACH_MAX {
                return Err(Failure::of(ReasonCode::LIMIT_EXCEEDED, &publication.topic));
            }
            let must = match delivery {
                PublicationDelivery::All => true,
                PublicationDelivery::AllDurable => subscription.is_durable(),
                PublicationDelivery::AllAvailable => false,
            };
            let (name, queue) = (
                subscription.name().to_owned(),
                subscription.destination().queue,
            );
            let addressed = self.address_copy(step, number, publication, may_dead_letter, copies);
            match addressed {
                Ok(()) => reached.push(number),
                Err(reason) if must => {
                    let object = format!("{} (subscription {name}: {reason})", publication.topic);
                    return Err(Failure::of(ReasonCode::PUBLICATION_FAILURE, &object));
                }
                Err(reason) => copies.give_up(Note {
                    message_id: publication.message.descriptor.message_id,
                    from: queue,
                    to: None,
                    reason: AccountReason::Discarded(reason),
                    who: format!("publication for subscription {name}"),
                    cause_hash: 0,
                    durable: publication.message.descriptor.persistence == Persistence::Persistent,
                    detail: Detail::default(),
                }),
            }
        }
        Ok(reached)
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
        let room = copies.room();
        if room.non_persistent_bytes > 0 {
            self.bodies
                .check_memory(Persistence::NonPersistent, room.non_persistent_bytes)?;
        }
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
    Properties::new(
        properties
            .iter()
            .filter(|p| !of_another(p))
            .cloned()
            .collect(),
    )
}
