//! What a selector sees of a message: its properties, the fields of its descriptor, and those that JMS names.

use std::borrow::Cow;

use ferrymq_types::amqp::TOPIC_PROPERTY;
use ferrymq_types::{MessageDescriptor, Persistence, PropertyValue, Timestamp};

use crate::jms::JmsFields;
use crate::value::{Fields, Value};

/// The fields whose values change while a message stays on its queue.
pub(crate) const CHANGING_FIELDS: [&str; 5] = [
    "JMSExpiration",
    "JMSRedelivered",
    "JMSXDeliveryCount",
    "Root.MQMD.BackoutCount",
    "Root.MQMD.Expiry",
];

/// A message without its data. `Root.MQMD.` before a field of the descriptor, by IBM's name; JMS header names as IBM MQ maps
/// them, or for an AMQP message as Qpid JMS shows them; any other name is a property.
///
/// Source: IBM MQ, "Message selector syntax", "Mapping JMS fields onto IBM MQ fields".
#[derive(Debug, Clone, Copy)]
pub struct MessageFields<'a> {
    /// The descriptor, with its properties.
    pub descriptor: &'a MessageDescriptor,
    /// `BackoutCount`.
    pub backout_count: u32,
    /// By which `Expiry` counts.
    pub now: Timestamp,
}

impl MessageFields<'_> {
    fn value<'a>(&'a self, header: &'a [u8], name: &str) -> Option<Value<'a>> {
        if let Some(field) = name.strip_prefix("Root.MQMD.") {
            return self.field(field);
        }
        let jms = || JmsFields::new(*self, header);
        if name == "JMSCorrelationID"
            && let Some(id) = jms().correlation_id()
        {
            return Some(id);
        }
        let Some(value) = self.descriptor.properties.get(name) else {
            return jms().get(name);
        };
        Some(match value {
            PropertyValue::Null => return None,
            PropertyValue::Boolean(value) => Value::Boolean(*value),
            PropertyValue::Bytes(value) => Value::Bytes(Cow::Borrowed(value)),
            PropertyValue::Int8(value) => Value::Integer(i64::from(*value)),
            PropertyValue::Int16(value) => Value::Integer(i64::from(*value)),
            PropertyValue::Int32(value) => Value::Integer(i64::from(*value)),
            PropertyValue::Int64(value) => Value::Integer(*value),
            PropertyValue::Float32(value) => Value::Float(f64::from(*value)),
            PropertyValue::Float64(value) => Value::Float(*value),
            PropertyValue::String(value) => Value::String(Cow::Borrowed(value)),
        })
    }
}

impl Fields for MessageFields<'_> {
    fn get(&self, name: &str) -> Option<Value<'_>> {
        self.value(&[], name)
    }

    fn has_id(&self, name: &str, text: &str) -> Option<bool> {
        JmsFields::new(*self, &[]).has_id(name, text)
    }
}

/// A message on a queue, with its headers. An MQDLH may be all that is known of a dead letter.
#[derive(Debug, Clone, Copy)]
pub struct QueuedFields<'a> {
    message: MessageFields<'a>,
    header: &'a [u8],
}

impl<'a> QueuedFields<'a> {
    /// `backouts_here` counts its failed deliveries on this queue.
    #[must_use]
    pub fn new(
        descriptor: &'a MessageDescriptor,
        header: &'a [u8],
        backouts_here: u32,
        now: Timestamp,
    ) -> Self {
        let message = MessageFields {
            descriptor,
            backout_count: descriptor.backouts(backouts_here),
            now,
        };
        Self { message, header }
    }

    /// The descriptor.
    #[must_use]
    pub const fn descriptor(&self) -> &'a MessageDescriptor {
        self.message.descriptor
    }
}

impl Fields for QueuedFields<'_> {
    fn get(&self, name: &str) -> Option<Value<'_>> {
        self.message.value(self.header, name)
    }

    fn has_id(&self, name: &str, text: &str) -> Option<bool> {
        self.message.has_id(name, text)
    }
}

/// A message that is being published. Its topic is not yet among its properties.
#[derive(Debug, Clone, Copy)]
pub struct PublicationFields<'a> {
    message: MessageFields<'a>,
    topic: &'a str,
}

impl<'a> PublicationFields<'a> {
    /// From a message and its topic string.
    #[must_use]
    pub const fn new(message: MessageFields<'a>, topic: &'a str) -> Self {
        Self { message, topic }
    }
}

impl Fields for PublicationFields<'_> {
    fn get(&self, name: &str) -> Option<Value<'_>> {
        let is_topic = matches!(name, TOPIC_PROPERTY | "JMSDestination");
        let topic = is_topic.then_some(Value::String(Cow::Borrowed(self.topic)));
        self.message.get(name).or(topic)
    }

    fn has_id(&self, name: &str, text: &str) -> Option<bool> {
        self.message.has_id(name, text)
    }
}

impl MessageFields<'_> {
    fn field(&self, name: &str) -> Option<Value<'_>> {
        let d = self.descriptor;
        let number = |n: u32| Some(Value::Integer(i64::from(n)));
        let text = |t| Some(Value::String(Cow::Borrowed(t)));
        let bytes = |b| Some(Value::Bytes(Cow::Borrowed(b)));
        match name {
            "Report" => number(d.report.bits()),
            "MsgType" => number(d.message_type.get()),
            "Expiry" => Some(Value::Integer(d.expires_at.map_or(-1, |at| {
                let tenths = at.since(self.now).as_millis().div_ceil(100);
                i64::try_from(tenths).unwrap_or(i64::MAX)
            }))),
            "Feedback" => number(d.feedback),
            "Encoding" => number(d.encoding),
            "CodedCharSetId" => number(d.coded_character_set_id),
            "Format" => text(d.format.as_str()),
            "Priority" => number(u32::from(d.priority.get())),
            "Persistence" => number(u32::from(self.is_persistent())),
            "MsgId" => bytes(&d.message_id.as_bytes()[..]),
            "CorrelId" => bytes(&d.correlation_id.as_bytes()[..]),
            "BackoutCount" => number(self.backout_count),
            "ReplyToQ" => text(d.reply_to_queue.as_str()),
            "ReplyToQMgr" => text(d.reply_to_queue_manager.as_str()),
            "UserIdentifier" => text(d.user_identifier.as_str()),
            "AccountingToken" => bytes(&d.accounting_token.as_bytes()[..]),
            "ApplIdentityData" => text(d.application_identity_data.as_str()),
            "ApplOriginData" => text(d.application_origin_data.as_str()),
            "PutApplType" => Some(Value::Integer(i64::from(d.put_application_type.get()))),
            "PutApplName" => text(d.put_application_name.as_str()),
            "PutDate" => Some(Value::String(d.put_time.date8().into())),
            "PutTime" => Some(Value::String(d.put_time.time8().into())),
            "GroupId" => bytes(&d.group_id.as_bytes()[..]),
            "MsgSeqNumber" => number(d.message_sequence_number),
            "Offset" => number(d.offset),
            "MsgFlags" => number(d.message_flags),
            "OriginalLength" => Some(Value::Integer(i64::from(d.original_length))),
            _ => None,
        }
    }

    fn is_persistent(&self) -> bool {
        match self.descriptor.persistence {
            Persistence::Persistent => true,
            Persistence::NonPersistent => false,
        }
    }
}
