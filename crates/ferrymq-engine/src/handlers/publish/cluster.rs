//! Publications between queue managers of a cluster.
//!
//! What is published on a topic of a cluster goes to each of its queue managers as a message for one queue, with the topic in a property, and is
//! published there to whoever subscribes there. So nobody has to know who subscribes where, and the channels do what they do for all messages: none
//! is lost, none comes twice. What came from another queue manager goes to no third one.
//! In a uniform cluster, a member that has promised to have no subscriber gets no copy.
//!
//! Source: IBM MQ, "Distributed publish/subscribe networks", for what it looks like; how is ours.

use ferrymq_objects::PublicationDelivery;
use ferrymq_types::amqp::JmsView;
use ferrymq_types::{
    Message, MessageDescriptor, MessageId, PropertyValue, QueueManagerName, QueueName, ReasonCode,
    Timestamp,
};

use super::CopyHandler;
use super::copies::{Copies, Publication, flag};
use crate::api::{Failure, ObjectName, Step};
use crate::topics::{PUBLICATIONS, PublishedTo, VERSION_PROPERTY, lacks_receiver};

/// It is to be retained there too.
const HEARD_RETAINED_PROPERTY: &str = "mqps.Retain";

/// It is only to be retained there, because that member has missed it.
const RETAINED_ONLY_PROPERTY: &str = "mqps.RetainOnly";

/// When its delivery delay ends, in milliseconds since 1970.
pub(super) const DUE_PROPERTY: &str = "mqps.Due";

/// When its member accepted it, in the same form.
pub(super) const ACCEPTED_PROPERTY: &str = "mqps.At";

pub(crate) fn is_retained_only(to: &PublishedTo, descriptor: &MessageDescriptor) -> bool {
    to.is_from_another && descriptor.properties.get(RETAINED_ONLY_PROPERTY).is_some()
}

pub(super) fn time_of(
    to: &PublishedTo,
    descriptor: &MessageDescriptor,
    property: &str,
) -> Option<Timestamp> {
    let Some(PropertyValue::Int64(millis)) = descriptor.properties.get(property) else {
        return None;
    };
    to.is_from_another
        .then_some(Timestamp::from_millis(millis.cast_unsigned()))
}

fn publications_at(member: &QueueManagerName) -> Result<ObjectName, ReasonCode> {
    Ok(ObjectName {
        queue: QueueName::new(PUBLICATIONS).map_err(|_| ReasonCode::UNEXPECTED_ERROR)?,
        queue_manager: Some(member.clone()),
    })
}

/// Whether this is another member's publication, which that member has retained.
pub(crate) fn is_retained_there(to: &PublishedTo, descriptor: &MessageDescriptor) -> bool {
    to.is_from_another && descriptor.properties.get(HEARD_RETAINED_PROPERTY).is_some()
}

impl Publication {
    /// What another queue manager gets.
    fn for_another(
        &self,
        retain: bool,
        accepted: Option<Timestamp>,
        due: Option<Timestamp>,
    ) -> Result<Message, ReasonCode> {
        let mut message = self.message.clone();
        let d = &mut message.descriptor;
        let millis = |at: Timestamp| PropertyValue::Int64(at.as_millis().cast_signed());
        d.properties = self.with_topic([
            (HEARD_RETAINED_PROPERTY, flag(retain)),
            (RETAINED_ONLY_PROPERTY, flag(self.is_retained)),
            (VERSION_PROPERTY, self.version.map(PropertyValue::Int64)),
            (DUE_PROPERTY, due.map(millis)),
            (ACCEPTED_PROPERTY, accepted.map(millis)),
        ])?;
        if !JmsView::new(d).has_senders_id() {
            d.message_id = MessageId::NONE;
        }
        Ok(message)
    }
}

impl CopyHandler<'_> {
    /// Addresses a retained publication to a member that has missed it.
    pub(crate) fn address_retained(
        &mut self,
        step: &mut Step<'_>,
        publication: &Publication,
        member: &QueueManagerName,
        copies: &mut Copies,
    ) -> Result<(), ReasonCode> {
        let (message, name) = (
            publication.for_another(true, None, None)?,
            publications_at(member)?,
        );
        self.address(step, message, &name, None, false, copies)
    }

    /// Addresses a publication to each other queue manager that is to hear of it, and says how many share its topic. A queue manager counts as a durable
    /// subscription does.
    pub(super) fn tell_others(
        &mut self,
        step: &mut Step<'_>,
        publication: &Publication,
        retain: bool,
        delivery: PublicationDelivery,
        may_dead_letter: bool,
        copies: &mut Copies,
    ) -> Result<usize, Failure> {
        if self.catalog.homes().is_some() && lacks_receiver(self.catalog.qmgr()) {
            let text = "this member has no cluster receiver yet, so it reaches no other member; try again, or see FMQ9662W in its log";
            return Err(
                Failure::of(ReasonCode::HOME_NOT_AVAILABLE, &publication.topic).explained(text),
            );
        }
        let clusters = std::sync::Arc::clone(&self.catalog.qmgr().clusters);
        let topic = publication.topic.as_str();
        let mut others = clusters.hear_of(topic);
        let sharing = others.len();
        self.topics
            .keep_interested(&mut others, topic, retain, step.now);
        let must = delivery != PublicationDelivery::AllAvailable;
        for other in others {
            let length = publication.message.data_length();
            self.catalog.check_channel_length(other, length)?;
            let is_member =
                self.catalog.homes().is_some() && self.catalog.qmgr().is_uniform_peer(other);
            // The subscriptions of now get a delayed publication, not those that exist when it is due.
            let due = copies.due.filter(|_| is_member);
            let (message, name) = (
                publication.for_another(retain, is_member.then_some(step.now), due)?,
                publications_at(other)?,
            );
            match self.address(step, message, &name, None, may_dead_letter, copies) {
                Ok(()) => {
                    if let Some(copy) = copies.addressed.last_mut() {
                        copy.is_sent_early = due.is_some();
                    }
                }
                Err(reason) if must => {
                    let object = format!("{} (for {other}: {reason})", publication.topic);
                    return Err(Failure::of(ReasonCode::PUBLICATION_FAILURE, &object));
                }
                Err(reason) => {
                    let who = format!("publication for queue manager {other}");
                    copies.give_up(publication, name.queue, reason, who);
                }
            }
        }
        Ok(sharing)
    }
}
