//! The fields that a JMS consumer sees beside the native properties. A generated test in `ferrymq-amqp` compares the two views.

use std::borrow::Cow;

use ferrymq_types::amqp::{
    DEAD_LETTER_PREFIX, DELIVERY_TIME, Id, Item, JmsView, PROVIDER_PROPERTIES, Scalar,
    TOPIC_PROPERTY, field, header, is_native_name, uuid_text,
};
use ferrymq_types::{Persistence, PropertyValue, Timestamp};

use crate::ids::same_id;
use crate::{MessageFields, Value};

/// The numeric and the symbolic descriptor of an AMQP section.
type Section = (u64, &'static str);

const HEADER: Section = (0x70, "amqp:header:list");
const ANNOTATIONS: Section = (0x72, "amqp:message-annotations:map");
const PROPERTIES: Section = (0x73, "amqp:properties:list");
const APPLICATION: Section = (0x74, "amqp:application-properties:map");

/// Kinds of sections. It bounds the search in a property that an application has forged.
const SECTIONS_MAX: usize = 9;

pub(crate) struct JmsFields<'a> {
    message: MessageFields<'a>,
    view: JmsView<'a>,
}

impl<'a> JmsFields<'a> {
    pub(crate) fn new(message: MessageFields<'a>) -> Self {
        let view = JmsView::new(message.descriptor);
        Self { message, view }
    }

    /// The value of a name that no native property has.
    pub(crate) fn get(&self, name: &str) -> Option<Value<'a>> {
        let (d, backouts) = (self.message.descriptor, self.message.backout_count);
        let number = |n: u32| Some(Value::Integer(n.into()));
        match name {
            "JMSMessageID" => self.message_id(),
            "JMSTimestamp" => Some(self.timestamp()),
            "JMSExpiration" => Some(time(self.expiration().unwrap_or(Timestamp::ZERO))),
            "JMSDeliveryTime" => self
                .entry(ANNOTATIONS, DELIVERY_TIME)
                .and_then(value_of)
                .or_else(|| Some(self.timestamp())),
            "JMSPriority" => number(d.priority.get().into()),
            "JMSDeliveryMode" if self.is_persistent() => Some(string("PERSISTENT")),
            "JMSDeliveryMode" => Some(string("NON_PERSISTENT")),
            "JMSRedelivered" => Some(Value::Boolean(backouts > 0)),
            "JMSXDeliveryCount" => number(backouts.saturating_add(1)),
            "JMSDestination" => {
                let to = self.element(PROPERTIES, field::TO).and_then(Item::text);
                to.or_else(|| self.view.text(TOPIC_PROPERTY)).map(string)
            }
            "JMSReplyTo" if !d.reply_to_queue.is_empty() => Some(string(format!(
                "queue://{}/{}",
                d.reply_to_queue_manager, d.reply_to_queue
            ))),
            // An application property of this name proves nothing, so it does not count.
            "JMSXUserID" => {
                let stated = self.element(PROPERTIES, field::USER_ID);
                let stated = stated.and_then(|it| str::from_utf8(it.content()).ok());
                let mut users = stated.into_iter().chain([d.user_identifier.as_str()]);
                users.find(|it| !it.is_empty()).map(string)
            }
            "JMSXGroupID" => native_id(d.group_id.as_bytes()).map(string),
            "JMSXGroupSeq" if d.is_in_group() => number(d.message_sequence_number),
            "JMS_AMQP_REPLY_TO_GROUP_ID" => {
                value_of(self.element(PROPERTIES, field::REPLY_TO_GROUP_ID)?)
            }
            "JMSCorrelationID" | "JMSType" | "JMSReplyTo" | "JMSXGroupSeq" => None,
            _ => self.death(name).or_else(|| self.property(name)),
        }
    }

    pub(crate) fn correlation_id(&self) -> Option<Value<'a>> {
        let native = || native_id(self.view.native_correlation_id()?).map(string);
        self.view.correlation_id().map(string).or_else(native)
    }

    /// A native reply has only the 24 bytes that its request's id became. A native message always answers to its `MsgId`.
    pub(crate) fn has_id(&self, name: &str, text: &str) -> Option<bool> {
        match name {
            "JMSCorrelationID" => match self.view.correlation_id() {
                Some(stated) => Some(same_id(stated, text)),
                None => {
                    Some(*self.view.native_correlation_id()? == Id::from_text(text).to_native())
                }
            },
            "JMSMessageID" if self.is_native() && self.view.message_id().is_some() => {
                let id = native_id(self.message.descriptor.message_id.as_bytes())?;
                same_id(&id, text).then_some(true)
            }
            _ => None,
        }
    }

    const fn is_native(&self) -> bool {
        self.view.remainder().is_none()
    }

    fn message_id(&self) -> Option<Value<'a>> {
        match self.view.message_id() {
            Some(id) if id.starts_with("ID:") => Some(string(id)),
            Some(id) => Some(string(format!("ID:AMQP_NO_PREFIX:{id}"))),
            None if self.is_native() => {
                native_id(self.message.descriptor.message_id.as_bytes()).map(string)
            }
            None => None,
        }
    }

    fn timestamp(&self) -> Value<'a> {
        match self.view.timestamp() {
            None if self.is_native() => time(self.message.descriptor.put_time),
            stated => Value::Integer(stated.unwrap_or(0)),
        }
    }

    fn expiration(&self) -> Option<Timestamp> {
        let now = self.message.now;
        // A message that has outlived its expiry, as on a backout queue, is delivered without one.
        let stored = self.message.descriptor.expires_at.filter(|at| *at > now)?;
        match self
            .element(PROPERTIES, field::EXPIRY_TIME)
            .and_then(Item::number)
        {
            Some(0) => None,
            Some(ms) if self.view.is_expiry_stale(ms, now) => Some(stored),
            Some(ms) => Some(Timestamp::from_millis(ms)),
            None => {
                let ttl = self.element(HEADER, header::TTL).and_then(Item::number);
                (self.is_native() || ttl.is_some()).then_some(stored)
            }
        }
    }

    /// A temporary queue stores a durable message as non-persistent.
    fn is_persistent(&self) -> bool {
        self.message.descriptor.persistence == Persistence::Persistent
            || self.element(HEADER, header::DURABLE).and_then(Item::scalar)
                == Some(Scalar::Boolean(true))
    }

    fn death(&self, name: &str) -> Option<Value<'a>> {
        let death = self.message.descriptor.failure.as_ref()?.current.as_ref()?;
        match name.strip_prefix(DEAD_LETTER_PREFIX)? {
            "Reason" => Some(Value::Integer(death.reason.get().into())),
            "Queue" => Some(string(death.queue.as_str())),
            "QueueManager" => Some(string(death.queue_manager.as_str())),
            "Cause" => Some(string(&death.cause)),
            _ => None,
        }
    }

    /// A provider's property, or an application property whose name IBM MQ reserves.
    fn property(&self, name: &str) -> Option<Value<'a>> {
        if !self.is_native() {
            // One with an ordinary name is a native property, or an edit has removed it.
            let value = self.entry(APPLICATION, name)?;
            return value_of(value).filter(|_| !is_native_name(name));
        }
        let (_, read) = PROVIDER_PROPERTIES.iter().find(|it| it.0 == name)?;
        match read(self.message.descriptor) {
            Some(PropertyValue::String(text)) => Some(string(text)),
            Some(PropertyValue::Int32(n)) => Some(Value::Integer(n.into())),
            Some(PropertyValue::Boolean(value)) => Some(Value::Boolean(value)),
            _ => None,
        }
    }

    fn section(&self, (code, name): Section) -> Option<Item<'a>> {
        let mut rest = self.view.remainder()?;
        std::iter::from_fn(|| Item::read(&mut rest)?.described())
            .take(SECTIONS_MAX)
            .find(|(it, _)| it.number() == Some(code) || it.text() == Some(name))
            .map(|(_, value)| value)
    }

    fn element(&self, section: Section, position: usize) -> Option<Item<'a>> {
        self.section(section)?.elements()?.nth(position)
    }

    fn entry(&self, section: Section, name: &str) -> Option<Item<'a>> {
        // An array could announce billions of elements without bytes.
        let mut entries = self.section(section).filter(|it| it.is_map())?.entries();
        entries.find_map(|(key, value)| (key.content() == name.as_bytes()).then_some(value))
    }
}

fn string<'a>(text: impl Into<Cow<'a, str>>) -> Value<'a> {
    Value::String(text.into())
}

fn time(at: Timestamp) -> Value<'static> {
    Value::Integer(at.as_millis().try_into().unwrap_or(i64::MAX))
}

fn native_id(bytes: &[u8; 24]) -> Option<String> {
    (*bytes != [0; 24]).then(|| format!("ID:{}", hex::encode(bytes)))
}

fn value_of(item: Item<'_>) -> Option<Value<'_>> {
    Some(match item.scalar() {
        Some(Scalar::Boolean(value)) => Value::Boolean(value),
        Some(Scalar::Unsigned(n)) => Value::Integer(n.try_into().ok()?),
        Some(Scalar::Byte(n)) => Value::Integer(n.into()),
        Some(Scalar::Short(n)) => Value::Integer(n.into()),
        Some(Scalar::Int(n)) => Value::Integer(n.into()),
        Some(Scalar::Long(n) | Scalar::Timestamp(n)) => Value::Integer(n),
        Some(Scalar::Float(n)) => Value::Float(n.into()),
        Some(Scalar::Double(n)) => Value::Float(n),
        Some(Scalar::Char(c)) => string(String::from(c)),
        Some(Scalar::Uuid(bytes)) => string(uuid_text(bytes)),
        Some(Scalar::Binary(bytes)) => Value::Bytes(bytes.into()),
        Some(Scalar::String(text) | Scalar::Symbol(text)) => string(text),
        _ => return None,
    })
}
