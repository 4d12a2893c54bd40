//! The fields that a JMS consumer sees beside the native properties. A generated test in `ferrymq-amqp` compares the two views.

use std::borrow::Cow;

use ferrymq_types::amqp::{
    DEAD_LETTER_PREFIX, DELIVERY_TIME, Item, JmsView, PROVIDER_PROPERTIES, Scalar, TOPIC_PROPERTY,
    fact, field, is_native_name, jms_message_id, uuid_text, without_header,
};
use ferrymq_types::{DeadLetter, PropertyValue, Timestamp};

use crate::ids::{literal_id_keys, same_id};
use crate::{MessageFields, Value};

pub(crate) struct JmsFields<'a> {
    message: MessageFields<'a>,
    header: &'a [u8],
    view: JmsView<'a>,
}

impl<'a> JmsFields<'a> {
    pub(crate) fn new(message: MessageFields<'a>, header: &'a [u8]) -> Self {
        let view = JmsView::new(message.descriptor);
        Self {
            message,
            header,
            view,
        }
    }

    /// The value of a name that no native property has.
    pub(crate) fn get(&self, name: &str) -> Option<Value<'a>> {
        let d = self.message.descriptor;
        let number = |n: u32| Some(Value::Integer(n.into()));
        match name {
            "JMSMessageID" => self.message_id(),
            "JMSTimestamp" => Some(self.timestamp()),
            "JMSExpiration" => Some(time(self.expiration().unwrap_or(Timestamp::ZERO))),
            "JMSDeliveryTime" => self
                .view
                .annotation(DELIVERY_TIME)
                .and_then(value_of)
                .or_else(|| Some(self.timestamp())),
            "JMSPriority" => number(d.priority.get().into()),
            "JMSDeliveryMode" => Some(string(self.view.delivery_mode())),
            "JMSRedelivered" => Some(Value::Boolean(self.backouts() > 0)),
            "JMSXDeliveryCount" => number(self.backouts().saturating_add(1)),
            "JMSDestination" => {
                let to = self.view.field(field::TO).and_then(Item::text);
                to.or_else(|| self.view.text(TOPIC_PROPERTY)).map(string)
            }
            "JMSReplyTo" if !d.reply_to_queue.is_empty() => Some(string(format!(
                "queue://{}/{}",
                d.reply_to_queue_manager, d.reply_to_queue
            ))),
            // An application property of this name proves nothing, so it does not count.
            "JMSXUserID" => {
                let stated = self.view.field(field::USER_ID);
                let stated = stated.and_then(|it| str::from_utf8(it.content()).ok());
                let mut users = stated.into_iter().chain([d.user_identifier.as_str()]);
                users.find(|it| !it.is_empty()).map(string)
            }
            "JMSXGroupID" => native_id(d.group_id.as_bytes()).map(string),
            "JMSXGroupSeq" if d.is_in_group() => number(d.message_sequence_number),
            "JMS_AMQP_REPLY_TO_GROUP_ID" => value_of(self.view.field(field::REPLY_TO_GROUP_ID)?),
            "JMSCorrelationID" | "JMSType" | "JMSReplyTo" | "JMSXGroupSeq" => None,
            // Release 0.2.0 stored the facts of a dead letter that was sent again.
            _ if name.starts_with(DEAD_LETTER_PREFIX) => self.fact(name),
            _ => self.fact(name).or_else(|| self.property(name)),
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
                None => Some(literal_id_keys(text).contains(self.view.native_correlation_id()?)),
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
            Some(id) => Some(string(jms_message_id(id))),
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
        let told = self.view.expiration(self.dead_letter().as_ref(), now);
        // A message that has outlived its expiry, as on a backout queue, is delivered without one.
        told.filter(|at| *at > now)
    }

    fn dead_letter(&self) -> Option<DeadLetter<'a>> {
        DeadLetter::of(self.message.descriptor, self.header)
    }

    fn backouts(&self) -> u32 {
        let count = self.message.backout_count;
        self.dead_letter()
            .map_or(count, |dead| dead.backouts_here(count))
    }

    fn fact(&self, name: &str) -> Option<Value<'a>> {
        let dead = self.dead_letter()?;
        match fact(&dead, name) {
            Some(Scalar::String(text)) => Some(string(text.to_owned())),
            Some(Scalar::Int(n)) => Some(Value::Integer(n.into())),
            Some(Scalar::Long(n)) => Some(Value::Integer(n)),
            _ => None,
        }
    }

    /// A provider's property, or an application property whose name IBM MQ reserves.
    fn property(&self, name: &str) -> Option<Value<'a>> {
        if !self.is_native() {
            // One with an ordinary name is a native property, or an edit has removed it.
            let value = self.view.application_property(name)?;
            return value_of(value).filter(|_| !is_native_name(name));
        }
        let (_, read) = PROVIDER_PROPERTIES.iter().find(|it| it.0 == name)?;
        match read(&without_header(self.message.descriptor, self.header)) {
            Some(PropertyValue::String(text)) => Some(string(text)),
            Some(PropertyValue::Int32(n)) => Some(Value::Integer(n.into())),
            Some(PropertyValue::Boolean(value)) => Some(Value::Boolean(value)),
            _ => None,
        }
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
