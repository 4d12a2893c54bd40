//! Delivers and clears retained publications.

use std::cell::OnceCell;
use std::sync::Arc;

use ferrymq_objects::UseDlq;
use ferrymq_types::{
    AccountReason, Message, MessageDescriptor, MessageRow, Persistence, Position, PropertyValue,
    QueueManagerName, ReasonCode, TopicString, UnitOfWorkId,
};

use super::SubscriptionHandler;
use crate::api::{Answer, ConnectionId, Failure, HandleId, Reply, RequestId, Step, Subscribed};
use crate::handlers::messages::message_handler;
use crate::handlers::publish::{
    Copies, Publication, copy_handler, publish_handler, without_publication,
};
use crate::requests::{Pending, PendingRetained, Recipient};
use crate::topics::{PERSISTENCE_PROPERTY, TOPIC_PROPERTY, TopicHandle, version_of};
use crate::work::BTreeMap;

impl SubscriptionHandler<'_> {
    /// `CLEAR TOPICSTR`: 2437 if the topic has none.
    pub(crate) fn clear_retained(&mut self, step: &mut Step<'_>, topic: &str, who: &str) -> Answer {
        let place = self.topics.take_retained(self.queues, topic)?;
        let position = message_handler!(self).take_away(
            step,
            &[place],
            &AccountReason::Cleared,
            who,
            Vec::new(),
        );
        Ok((position, Reply::Done))
    }

    /// Gives a new subscription what was published before, and answers when it has all.
    pub(super) fn give_retained_first(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        subscription: u64,
        after: Position,
        subscribed: Subscribed,
    ) {
        let (to, left) = (
            Recipient::Subscription(subscription),
            self.topics.retained_for(subscription),
        );
        let mut pending = PendingRetained::new(connection, to, left);
        (pending.after, pending.subscribed) = (after, Some(Box::new(subscribed)));
        let arriving = self.arriving_retained(subscription, &mut pending);
        self.give_retained(step, id, pending);
        for (batch, publication) in arriving {
            let (descriptor, topic) = (&publication.message.descriptor, publication.topic.as_str());
            let mut copies = Copies::default();
            if self
                .topics
                .subscription(subscription)
                .is_some_and(|s| s.wants(descriptor, topic, step.now))
                && copy_handler!(self)
                    .address_copy(step, subscription, &publication, false, &mut copies)
                    .is_ok()
            {
                drop(publish_handler!(self).put_publication(
                    step,
                    connection,
                    Some(batch),
                    copies,
                    None,
                ));
            }
        }
    }

    /// The newer retained publications in open channel batches. They came too early to be copied for a new subscription, and are
    /// not retained yet, so it would skip them.
    fn arriving_retained(
        &self,
        subscription: u64,
        pending: &mut PendingRetained,
    ) -> Vec<(UnitOfWorkId, Publication)> {
        let must_read = pending
            .left
            .iter()
            .any(|(_, sequence)| self.bodies.get(*sequence).is_none());
        let mut arriving = BTreeMap::new();
        for (batch, sequence) in self.transactions.arriving_retained() {
            let Some(publication) = self.bodies.get(sequence).and_then(|it| as_published(it))
            else {
                continue;
            };
            let topic = publication.topic.as_str().to_owned();
            let (place, version) = self.topics.retained_version(&topic).unzip();
            if publication.version > version && self.topics.matching(&topic).contains(&subscription)
            {
                if must_read {
                    // The older one would be given after it.
                    pending.left.retain(|it| Some(*it) != place);
                }
                arriving.insert((publication.version, topic), (batch, publication));
            }
        }
        arriving.into_values().collect()
    }

    /// `MQSUBRQ`: gives a subscription the retained publications that there are now. 2437 if there are none.
    pub(crate) fn request_publications(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        handle: HandleId,
    ) {
        let found = self.topics.handle((connection, handle));
        let Some(TopicHandle::Subscription(number)) = found else {
            return step.fail(id, Position::ZERO, ReasonCode::HOBJ_ERROR);
        };
        self.give_retained_now(step, id, connection, *number);
    }

    /// Gives a subscription the retained publications that there are now. 2437 if there are none.
    pub(crate) fn give_retained_now(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        subscription: u64,
    ) {
        let left = self.topics.retained_for(subscription);
        let to = Recipient::Subscription(subscription);
        self.give_retained(step, id, PendingRetained::new(connection, to, left));
    }

    /// Sends another member the retained publications that are not in its list. 2437 if there are none.
    pub(crate) fn send_retained(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        member: QueueManagerName,
        listed: Vec<u64>,
    ) {
        let listed = listed.into_iter().collect();
        let left = self.topics.retained_missing(self.catalog, &member, &listed);
        let to = Recipient::Member(member);
        self.give_retained(step, id, PendingRetained::new(connection, to, left));
    }

    /// Goes on with what is in memory, until something has to be read.
    fn give_retained(&mut self, step: &mut Step<'_>, id: RequestId, mut p: PendingRetained) {
        while let Some((queue, sequence)) = p.left.pop_front() {
            // It may have been replaced meanwhile: then the subscription has the new one.
            if self.queues.entry(queue, sequence).is_none() {
                continue;
            }
            let Some(message) = self.bodies.get(sequence).cloned() else {
                self.requests.fetch(step, id, queue, sequence);
                return self.requests.wait(id, Pending::Retained(Box::new(p)));
            };
            if let Err(failure) = self.give_one(step, &mut p, &message) {
                return self.retained_refused(step, id, p, failure);
            }
        }
        let none = p.given == 0;
        match p.subscribed {
            Some(subscribed) => step.reply(id, p.after, Ok(Reply::Subscribed(subscribed))),
            None if none => step.fail(id, p.after, ReasonCode::NO_RETAINED_MSG),
            None => step.reply(id, p.after, Ok(Reply::PublicationsGiven(p.given))),
        }
    }

    /// A retained publication was read, or cannot be: it is reported as damaged then, and the others are given.
    pub(crate) fn retained_read(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        mut p: PendingRetained,
        read: Option<(Box<MessageRow>, Arc<Message>)>,
    ) {
        if let Some((_, message)) = read
            && let Err(failure) = self.give_one(step, &mut p, &message)
        {
            return self.retained_refused(step, id, p, failure);
        }
        self.give_retained(step, id, p);
    }

    /// 2526: a subscription that does not get what it was to begin with is not made.
    fn retained_refused(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        p: PendingRetained,
        failure: Failure,
    ) {
        if let (Some(_), Recipient::Subscription(number)) = (p.subscribed, p.to) {
            self.end_subscription(step, number);
        }
        step.reply(id, Position::ZERO, Err(failure));
    }

    fn give_one(
        &mut self,
        step: &mut Step<'_>,
        p: &mut PendingRetained,
        message: &Message,
    ) -> Result<(), Failure> {
        let Some(publication) = as_published(message) else {
            return Ok(());
        };
        let attributes = self.topics.attributes(publication.topic.as_str());
        let may_dead_letter = attributes.use_dead_letter_queue == UseDlq::Yes;
        let mut copies = Copies::default();
        let refused = |reason: ReasonCode| {
            let object = format!("{} ({reason})", publication.topic);
            Failure::of(ReasonCode::RETAINED_NOT_DELIVERED, &object)
        };
        let addressed = match &p.to {
            Recipient::Member(member) => {
                copy_handler!(self).address_retained(step, &publication, member, &mut copies)
            }
            &Recipient::Subscription(number) => {
                let subscription = self.topics.subscription(number);
                let (descriptor, topic) =
                    (&publication.message.descriptor, publication.topic.as_str());
                if !subscription.is_some_and(|s| s.wants(descriptor, topic, step.now)) {
                    return Ok(());
                }
                copy_handler!(self).address_copy(
                    step,
                    number,
                    &publication,
                    may_dead_letter,
                    &mut copies,
                )
            }
        };
        addressed.map_err(refused)?;
        let position =
            publish_handler!(self).put_publication(step, p.connection, None, copies, None)?;
        p.after = p.after.max(position);
        p.given = p.given.saturating_add(1);
        if let Recipient::Subscription(number) = p.to {
            self.topics.count_delivery(number, step.now);
        }
        Ok(())
    }
}

/// What was published, from the message that was kept of it.
fn as_published(message: &Message) -> Option<Publication> {
    let properties = &message.descriptor.properties;
    let Some(PropertyValue::String(topic)) = properties.get(TOPIC_PROPERTY) else {
        return None;
    };
    let persistence = match properties.get(PERSISTENCE_PROPERTY) {
        Some(PropertyValue::Boolean(false)) => Persistence::NonPersistent,
        Some(_) | None => Persistence::Persistent,
    };
    let descriptor = MessageDescriptor {
        properties: without_publication(properties).ok()?,
        persistence,
        ..message.descriptor.clone()
    };
    Some(Publication {
        topic: TopicString::new(topic).ok()?,
        message: Message {
            descriptor,
            header: message.header.clone(),
            body: message.body.clone(),
        },
        is_retained: true,
        is_from_another: false,
        accepted: None,
        version: Some(version_of(properties).unwrap_or(0)),
        common_properties: OnceCell::new(),
    })
}
