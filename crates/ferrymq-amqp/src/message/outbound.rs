//! From a stored message to an AMQP message.

use std::borrow::Cow;

use bytes::Bytes;

use ferrymq_types::amqp::{
    DEAD_LETTER_PREFIX, Id, JmsView, PROVIDER_PROPERTIES, fact, fact_names, is_application_name,
    without_header,
};
use ferrymq_types::{
    DeadLetter, DeadLetterHeader, Message, MessageDescriptor, PRIORITY_MAX, Persistence, Priority,
    Timestamp,
};

use super::encode::{self, Field};
use super::properties::{to_property, to_scalar};
use super::sections::{Parts, fields};
use super::{FORMAT_AMQP, JMS_REPLY_TO, JMS_TYPE, PRIORITY_DEFAULT, Section, field, header};
use crate::wire::{Item, Scalar};
use crate::{Address, Payload};

/// Values of `x-opt-jms-msg-type`.
const BYTES_MESSAGE: i8 = 3;
const TEXT_MESSAGE: i8 = 5;

/// The circumstances in which a message is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delivery<'a> {
    /// The queue manager that the consumer is connected to.
    pub queue_manager: &'a str,
    /// Failed deliveries so far. `JMSXDeliveryCount` is one more, but a dead letter counts only those on its present queue.
    pub backout_count: u32,
    /// The time of day.
    pub now: Timestamp,
    /// The consumer uses JMS. It gets the sender, group and format of a native message.
    pub is_jms: bool,
    /// The topic of a publication, for a subscriber.
    pub topic: Option<&'a str>,
    /// The request's id, in the notation of `jms.Cid`, that a native reply's `CorrelId` was made from.
    pub correlation_id: Option<&'a str>,
    /// The reply address names its queue manager even if that is the consumer's.
    pub qualifies_reply_to: bool,
    /// For a [probe](crate::Command::Probe): the message is sent as expired, and with at most this priority.
    pub probe_priority: Option<Priority>,
}

impl<'a> Delivery<'a> {
    /// From its fields.
    #[must_use]
    pub const fn new(queue_manager: &'a str, backout_count: u32, now: Timestamp) -> Self {
        Self {
            queue_manager,
            backout_count,
            now,
            is_jms: false,
            topic: None,
            correlation_id: None,
            qualifies_reply_to: false,
            probe_priority: None,
        }
    }
}

/// Converts a stored message. Its data is not copied.
///
/// A message that was not put as AMQP becomes a TextMessage if it is `MQSTR` in UTF-8, so convert other character sets first.
/// Any other becomes a BytesMessage. A dead letter loses its `MQDLH` and its expiry, and has its facts as the properties
/// `JMS_FerryMQ_DeadLetter*`.
#[must_use]
pub fn to_amqp(message: &Message, delivery: &Delivery<'_>) -> Payload {
    let dead = message.dead_letter();
    let inner = without_header(&message.descriptor, message.front());
    let data = match &inner {
        Cow::Borrowed(_) => message.data(),
        Cow::Owned(_) if message.header.len() == DeadLetterHeader::LENGTH => message.body.clone(),
        Cow::Owned(_) => message.data().slice(DeadLetterHeader::LENGTH..),
    };
    let descriptor: &MessageDescriptor = &inner;
    let format = descriptor.format.as_str();
    let view = JmsView::new(descriptor);
    let is_text = format == MessageDescriptor::FORMAT_STRING
        && descriptor.coded_character_set_id == MessageDescriptor::CCSID_UTF8
        && !view.is_bytes_message()
        && str::from_utf8(&data).is_ok();
    let is_encoded =
        format == FORMAT_AMQP && Parts::read(&data).is_ok_and(|it| it.body.len() == data.len());
    let remainder = view.remainder().and_then(|it| Parts::read(it).ok());
    let source = Source {
        descriptor,
        view,
        delivery,
        dead: dead.as_ref(),
        is_native: remainder.is_none(),
        remainder: remainder.unwrap_or_default(),
    };

    let mut head = Vec::with_capacity(256);
    source.header(&mut head);
    let jms_type = if is_text { TEXT_MESSAGE } else { BYTES_MESSAGE };
    source.annotations((!is_encoded).then_some(jms_type), &mut head);
    source.properties(&mut head);
    source.application_properties(&mut head);
    if is_text {
        encode::body_prefix(Section::Value, encode::STRING, data.len(), &mut head);
    } else if !is_encoded {
        let was_value = source.remainder.first_body.is_some();
        let section = if was_value {
            Section::Value
        } else {
            Section::Data
        };
        encode::body_prefix(section, encode::BINARY, data.len(), &mut head);
    }
    let footer = source.remainder.footer.map_or(&[][..], |it| it.raw);
    Payload([head.into(), data, Bytes::copy_from_slice(footer)])
}

/// What the sections in front of the body are made from.
struct Source<'a> {
    descriptor: &'a MessageDescriptor,
    view: JmsView<'a>,
    delivery: &'a Delivery<'a>,
    dead: Option<&'a DeadLetter<'a>>,
    /// It was not put as AMQP.
    is_native: bool,
    remainder: Parts<'a>,
}

impl<'a> Source<'a> {
    fn property(&self, name: &str) -> Option<Scalar<'a>> {
        self.descriptor.properties.get(name).map(to_scalar)
    }

    fn header(&self, out: &mut Vec<u8>) {
        let was = fields::<{ header::COUNT }>(self.remainder.header);
        let descriptor = self.descriptor;
        // A temporary queue stores a durable message as non-persistent.
        let is_durable = descriptor.persistence == Persistence::Persistent
            || was[header::DURABLE].and_then(Item::scalar) == Some(Scalar::Boolean(true));
        let stated = was[header::PRIORITY].and_then(Item::number);
        let priority_max = self.delivery.probe_priority.unwrap_or(descriptor.priority);
        let priority = descriptor.priority.min(priority_max).get();
        let priority =
            if stated.unwrap_or(PRIORITY_DEFAULT).min(PRIORITY_MAX.into()) == u64::from(priority) {
                stated.map(|n| u8::try_from(n).unwrap_or(priority))
            } else {
                Some(priority)
            };
        let ttl = descriptor
            .expires_at
            .filter(|_| self.dead.is_none())
            .filter(|_| {
                self.is_native || was[header::TTL].is_some() || self.view.stated_expiry().is_none()
            });
        let ttl =
            ttl.and_then(|at| u32::try_from(at.since(self.delivery.now).as_millis().max(1)).ok());
        let count = self.delivery.backout_count;
        let count = self.dead.map_or(count, |dead| dead.backouts_here(count));
        let fields = [
            is_durable.then_some(Field::Scalar(Scalar::Boolean(true))),
            priority.map(Field::Ubyte),
            ttl.map(Field::Uint),
            None,
            (count > 0).then_some(Field::Uint(count)),
        ];
        encode::list(Section::Header, &fields, out);
    }

    fn annotations(&self, jms_type: Option<i8>, out: &mut Vec<u8>) {
        if !self.is_native {
            return out.extend_from_slice(self.remainder.annotations.map_or(&[], |it| it.raw));
        }
        // Without its annotation, JMS takes the reply address for the kind that the consumer reads from.
        let reply_kind = self
            .reply_to()
            .map(|it| i8::from(Address::parse(&it, None).kind.is_topic()));
        let entries = [(JMS_TYPE, jms_type), (JMS_REPLY_TO, reply_kind)].into_iter();
        let entries = entries.filter_map(|(key, n)| {
            Some([Scalar::Symbol(key), Scalar::Byte(n?)].map(Field::Scalar))
        });
        encode::map(
            Section::MessageAnnotations,
            &entries.collect::<Vec<_>>(),
            out,
        );
    }

    fn reply_to(&self) -> Option<String> {
        let stated = self.view.reply_to();
        let queue = &self.descriptor.reply_to_queue;
        let queue_manager = &self.descriptor.reply_to_queue_manager;
        let is_qualified = !queue_manager.is_empty()
            && (self.delivery.qualifies_reply_to || queue_manager != self.delivery.queue_manager);
        match stated {
            _ if is_qualified && !queue.is_empty() => {
                Some(format!("queue://{queue_manager}/{queue}"))
            }
            Some(stated) => Some(stated.to_owned()),
            None => (!queue.is_empty() && self.is_native).then(|| queue.clone()),
        }
    }

    fn properties(&self, out: &mut Vec<u8>) {
        let descriptor = self.descriptor;
        let was = fields::<{ field::COUNT }>(self.remainder.properties);
        let id = |stated: Option<&'a str>, native: &[u8; 24]| {
            let is_set = self.is_native && *native != [0; 24];
            stated
                .map(Id::from_text)
                .or_else(|| is_set.then(|| Id::Binary(native.to_vec())))
        };
        let message_id = id(self.view.message_id(), descriptor.message_id.as_bytes());
        let correlation_id = self.view.correlation_id().or(self.delivery.correlation_id);
        let correlation_id = id(correlation_id, descriptor.correlation_id.as_bytes());
        let is_jms = self.delivery.is_jms;
        let group = (is_jms && !descriptor.group_id.is_none())
            .then(|| format!("ID:{}", hex::encode(descriptor.group_id.as_bytes())));
        // Other clients would send it again with a forwarded message, which is then refused.
        let user = Some(descriptor.user_identifier.as_bytes())
            .filter(|it| is_jms && self.is_native && !it.is_empty());
        let topic = self
            .delivery
            .topic
            .filter(|_| was[field::TO].is_none() && (is_jms || self.is_native));
        let reply_to = self.reply_to();
        let string = |text| Field::Scalar(Scalar::String(text));
        let time = |at: Timestamp| {
            Field::Scalar(Scalar::Timestamp(
                at.as_millis().try_into().unwrap_or(i64::MAX),
            ))
        };
        let created = match self.view.timestamp() {
            Some(ms) => Some(Field::Scalar(Scalar::Timestamp(ms))),
            None => self.is_native.then(|| time(descriptor.put_time)),
        };
        let sequence = match self.property("jms.Seq") {
            Some(Scalar::Int(n)) => Some(Field::Uint(n.cast_unsigned())),
            _ => (is_jms && descriptor.is_in_group())
                .then_some(Field::Uint(descriptor.message_sequence_number)),
        };

        let mut fields = was.map(|item| Some(Field::Encoded(item?.raw())));
        for (position, value) in [
            (
                field::MESSAGE_ID,
                message_id.as_ref().map(|it| Field::Scalar(it.to_scalar())),
            ),
            (
                field::CORRELATION_ID,
                correlation_id
                    .as_ref()
                    .map(|it| Field::Scalar(it.to_scalar())),
            ),
            (field::USER_ID, user.map(Scalar::Binary).map(Field::Scalar)),
            (field::TO, topic.map(string)),
            (field::SUBJECT, self.view.text("mcd.Type").map(string)),
            (field::REPLY_TO, reply_to.as_deref().map(string)),
            (field::CREATION_TIME, created),
            (
                field::GROUP_ID,
                self.view.text("jms.Gid").or(group.as_deref()).map(string),
            ),
            (field::GROUP_SEQUENCE, sequence),
        ] {
            fields[position] = value.or(fields[position]);
        }
        // Without this field, a client derives the time from the header's time to live.
        let stated = was[field::EXPIRY_TIME].and_then(Item::number);
        let told = self.view.expiration(self.dead, self.delivery.now);
        if self.delivery.probe_priority.is_some() {
            fields[field::EXPIRY_TIME] = Some(Field::Scalar(Scalar::Timestamp(1)));
        } else if self.is_native || stated.is_some_and(|ms| ms > 0 || told.is_some()) {
            fields[field::EXPIRY_TIME] = told.map(time);
        }
        if self.remainder.properties.is_some() || fields.iter().any(Option::is_some) {
            encode::list(Section::Properties, &fields, out);
        }
    }

    fn application_properties(&self, out: &mut Vec<u8>) {
        let native = &self.descriptor.properties;
        let mut provided = Vec::new();
        if self.is_native && self.delivery.is_jms {
            let all = PROVIDER_PROPERTIES.iter();
            provided.extend(all.filter_map(|(name, read)| Some((*name, read(self.descriptor)?))));
        }
        let mut entries = Vec::new();
        let mut in_original_type = Vec::new();
        for (key, value) in self
            .remainder
            .application
            .iter()
            .flat_map(|it| it.value.entries())
        {
            let name = key.text().unwrap_or_default();
            let is_current = match to_property(key, value) {
                Some((name, stored, _)) => native.get(name) == Some(&stored),
                // Release 0.2.0 stored the facts of a dead letter that was sent again.
                None if name.starts_with(DEAD_LETTER_PREFIX) => false,
                None => !is_application_name(name) || native.get(name).is_none(),
            };
            if is_current {
                in_original_type.push(name);
                entries.push([Field::Encoded(key.raw()), Field::Encoded(value.raw())]);
            }
        }
        in_original_type.sort_unstable();
        let others = native
            .iter()
            .filter(|it| is_application_name(&it.name))
            .filter(|it| in_original_type.binary_search(&it.name.as_str()).is_err())
            .map(|it| (it.name.as_str(), to_scalar(&it.value)))
            .chain(
                provided
                    .iter()
                    .map(|(name, value)| (*name, to_scalar(value))),
            );
        entries
            .extend(others.map(|(name, value)| [Scalar::String(name), value].map(Field::Scalar)));
        if let Some(dead) = self.dead {
            let facts = fact_names(self.delivery.is_jms)
                .filter(|name| native.get(name).is_none() && !in_original_type.contains(name))
                .filter_map(|name| Some([Scalar::String(name), fact(dead, name)?]));
            entries.extend(facts.map(|entry| entry.map(Field::Scalar)));
        }
        if self.remainder.application.is_some() || !entries.is_empty() {
            encode::map(Section::ApplicationProperties, &entries, out);
        }
    }
}
