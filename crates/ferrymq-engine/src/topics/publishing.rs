//! Publishing.

use ferrymq_objects::{Enabled, PublicationDelivery, UseDlq};
use ferrymq_selector::MessageFields;
use ferrymq_types::{
    AccountReason, CorrelationId, Message, MessageDescriptor, MessageId, Persistence, Position,
    Properties, Property, QueueName, ReasonCode, TopicString, UnitOfWorkId, UnitOfWorkOutcome,
    UnitOfWorkRow,
};

use super::copies::{Copies, PUBLICATION_PROPERTIES, Publication};
use super::elsewhere::HEARD_RETAINED_PROPERTY;
use super::{PUBLICATION_REACH_MAX, TopicHandle, TopicName};
use crate::account::{Detail, Note};
use crate::engine::{Answer, Step};
use crate::outcomes::with_destination;
use crate::put::check_descriptor;
use crate::unit_of_work::CommitRecord;
use crate::{ConnectionId, Engine, Failure, Object, ObjectName, Put, PutDone, Reply};

/// What is published to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PublishedTo {
    pub(crate) topic: TopicString,
    /// The alias that led there, whose `PUT` counts too.
    pub(crate) alias: Option<QueueName>,
    /// It was published at another queue manager of a cluster.
    pub(crate) is_from_another: bool,
}

impl Engine {
    /// The topic of these names. Whoever publishes or subscribes was asked for authorities before.
    pub(crate) fn resolve_topic(&self, name: &TopicName) -> Result<TopicString, Failure> {
        let topic = self.qmgr.resolve_topic(&name.object, &name.string);
        topic.map_err(|error| {
            let reason = ferrymq_objects::TermsError::from(error).reason();
            let object = if name.object.is_empty() {
                &name.string
            } else {
                &name.object
            };
            Failure::of(reason, object)
        })
    }

    /// The topic that the name of a queue stands for, if it is an alias of one. 2082 if there is no such topic.
    pub(crate) fn topic_of_alias(&self, name: &ObjectName) -> Result<Option<PublishedTo>, Failure> {
        let me = &self.qmgr.attributes.name;
        if name.queue_manager.as_ref().is_some_and(|qmgr| qmgr != me) {
            return Ok(None);
        }
        let Some(alias) = self.qmgr.topic_alias(&name.queue) else {
            return Ok(None);
        };
        let target = alias.target.as_ref().map_or("", QueueName::as_str);
        let topic = self.qmgr.resolve_topic(target, "");
        let topic =
            topic.map_err(|_| Failure::of(ReasonCode::UNKNOWN_ALIAS_BASE_Q, &name.queue))?;
        Ok(Some(PublishedTo {
            topic,
            alias: Some(name.queue.clone()),
            is_from_another: false,
        }))
    }

    /// The topic that a put goes to; `None` if it goes to a queue.
    pub(crate) fn published_to(
        &self,
        connection: ConnectionId,
        put: &Put,
    ) -> Result<Option<PublishedTo>, Failure> {
        match &put.object {
            Object::Topic(name) => Ok(Some(PublishedTo {
                topic: self.resolve_topic(name)?,
                alias: None,
                is_from_another: false,
            })),
            Object::Named(name) => match self.heard_from_another(name, put) {
                Some(to) => Ok(Some(to)),
                None => self.topic_of_alias(name),
            },
            Object::Handle(handle) => match self.topics.handles.get(&(connection, *handle)) {
                Some(TopicHandle::Publisher(publisher)) => Ok(Some(publisher.to.clone())),
                Some(TopicHandle::Subscription(_)) => Err(ReasonCode::HOBJ_ERROR.into()),
                None => Ok(None),
            },
        }
    }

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
            if let Some(earlier) = self.token_used(token) {
                let (position, message_id) = earlier?;
                let done = self.published(&put.descriptor, message_id, ReasonCode::NONE);
                return Ok((position, Reply::Put(done)));
            }
        }
        if let Some(unit) = put.syncpoint {
            self.own_unit(connection, unit)?;
        }
        self.check_quiescing(put.options.fail_if_quiescing)?;
        let topic = &to.topic;
        let attributes = std::sync::Arc::clone(self.topics.tree.attributes(topic.as_str()));
        let alias = to
            .alias
            .as_ref()
            .and_then(|name| self.qmgr.topic_alias(name));
        let inhibited = alias.is_some_and(|alias| alias.base.put == Enabled::No);
        if inhibited || attributes.publish == Enabled::No {
            return Err(Failure::of(ReasonCode::PUT_INHIBITED, topic));
        }
        // A group is an order on one queue.
        if put.logical_order || put.descriptor.is_in_group() {
            return Err(Failure::of(ReasonCode::OPTIONS_ERROR, topic));
        }
        self.set_context(step, connection, &mut put)?;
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
            d.message_id = self.next_message_id();
        }
        if put.options.new_correlation_id {
            d.correlation_id = CorrelationId::new(*self.next_message_id().as_bytes());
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
        if length > u64::from(self.qmgr.attributes.max_message_length) {
            return Err(ReasonCode::MSG_TOO_BIG_FOR_Q_MGR.into());
        }
        let mut copies = Copies::due_at(put.options.deliver_at);
        let delivery = match publication.message.descriptor.persistence {
            Persistence::Persistent => attributes.persistent_delivery,
            Persistence::NonPersistent => attributes.non_persistent_delivery,
        };
        let may_dead_letter = attributes.use_dead_letter_queue == UseDlq::Yes;
        let reached =
            self.address_copies(step, &publication, delivery, may_dead_letter, &mut copies)?;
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
            if let Some(subscription) = self.topics.subscription_mut(*number) {
                subscription.messages = subscription.messages.saturating_add(1);
                subscription.last_message = Some(step.now);
            }
        }
        if let Object::Handle(handle) = put.object
            && let Some(TopicHandle::Publisher(publisher)) =
                self.topics.handles.get_mut(&(connection, handle))
        {
            publisher.publications = publisher.publications.saturating_add(1);
            publisher.last = Some(step.now);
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
            resolved_queue_manager: self.qmgr.attributes.name.to_string(),
        }
    }

    /// Addresses a copy for each subscription that wants the publication, and returns their numbers. 2502 if one cannot have it who
    /// must.
    fn address_copies(
        &mut self,
        step: &mut Step<'_>,
        publication: &Publication,
        delivery: PublicationDelivery,
        may_dead_letter: bool,
        copies: &mut Copies,
    ) -> Result<Vec<u64>, Failure> {
        let mut reached = Vec::new();
        let topic = publication.topic.as_str();
        let hears_others = self.topics.tree.attributes(topic).subscribes_elsewhere;
        for number in self.topics.matching(publication.topic.as_str()) {
            let subscription = self.topics.subscription(number);
            let Some(subscription) = subscription.filter(|s| !s.terms.request_only) else {
                continue;
            };
            if publication.is_from_another && !(subscription.terms.hears_others && hears_others) {
                continue;
            }
            if !subscription.wants(&publication.message.descriptor, step.now) {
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
            self.check_memory(Persistence::NonPersistent, room.non_persistent_bytes)?;
        }
        if let Some(unit) = syncpoint {
            self.check_unit_room_for(unit, room.messages, room.bytes, room.write_bytes)?;
            self.put_copies(unit, copies);
            return Ok(Position::ZERO);
        }
        if room.write_bytes > self.limits.write_set_bytes_max {
            return Err(ReasonCode::MSG_TOO_BIG_FOR_Q_MGR.into());
        }
        if copies.is_empty() && record.is_none() {
            return Ok(Position::ZERO);
        }
        let unit = self.begin_own(connection);
        self.put_copies(unit, copies);
        let record = record.map_or(CommitRecord::Nothing, CommitRecord::Token);
        Ok(self.commit_unit(step, unit, record))
    }
}

impl super::subscription::Subscription {
    /// Whether its selector chooses a message.
    pub(crate) fn wants(
        &self,
        descriptor: &MessageDescriptor,
        now: ferrymq_types::Timestamp,
    ) -> bool {
        self.selector.as_ref().is_none_or(|selector| {
            selector.matches(&MessageFields {
                descriptor,
                backout_count: 0,
                now,
            })
        })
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
