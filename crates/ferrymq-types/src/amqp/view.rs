//! The JMS header fields and provider properties of a stored message.

use super::Id;
use crate::{
    AMQP_PROPERTY, ApplicationType, MessageDescriptor, MessageType, PropertyValue, Timestamp,
};

/// What the names of a dead letter's properties begin with. JMS reserves `JMS_` and a vendor's name for this.
pub const DEAD_LETTER_PREFIX: &str = "JMS_FerryMQ_DeadLetter";

type Reader = fn(&MessageDescriptor) -> Option<PropertyValue>;

/// The properties through which a JMS application reads the descriptor of a native message. The names are IBM MQ's.
pub const PROVIDER_PROPERTIES: [(&str, Reader); 10] = [
    ("JMSXAppID", |d| text(d.put_application_name.clone())),
    ("JMS_IBM_MsgType", |d| Some(number(d.message_type.get()))),
    ("JMS_IBM_Feedback", |d| {
        (d.feedback != 0).then(|| number(d.feedback))
    }),
    ("JMS_IBM_Format", |d| {
        text(d.format.clone()).filter(|_| !has_dead_letter_header(d))
    }),
    ("JMS_IBM_Character_Set", |d| {
        is_unconverted(d).then(|| number(d.coded_character_set_id))
    }),
    ("JMS_IBM_Encoding", |d| {
        is_unconverted(d).then(|| number(d.encoding))
    }),
    ("JMS_IBM_PutApplType", |d| {
        Some(PropertyValue::Int32(d.put_application_type.get()))
    }),
    ("JMS_IBM_PutDate", |d| text(d.put_time.date8())),
    ("JMS_IBM_PutTime", |d| text(d.put_time.time8())),
    ("JMS_IBM_Last_Msg_In_Group", |d| {
        d.is_last_in_group().then_some(PropertyValue::Boolean(true))
    }),
];

fn text(text: String) -> Option<PropertyValue> {
    (!text.is_empty()).then_some(PropertyValue::String(text))
}

const fn number(n: u32) -> PropertyValue {
    PropertyValue::Int32(n.cast_signed())
}

fn has_dead_letter_header(descriptor: &MessageDescriptor) -> bool {
    descriptor.format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER
}

/// Whether the descriptor's character set and encoding are those of the delivered body.
fn is_unconverted(descriptor: &MessageDescriptor) -> bool {
    descriptor.format != MessageDescriptor::FORMAT_STRING && !has_dead_letter_header(descriptor)
}

/// Decides which fields of a message come from its properties, and which from its descriptor.
#[derive(Debug, Clone, Copy)]
pub struct JmsView<'a> {
    descriptor: &'a MessageDescriptor,
    remainder: Option<&'a [u8]>,
    /// A report about an AMQP message is a native message, although it has the original's properties.
    is_report: bool,
}

impl<'a> JmsView<'a> {
    pub fn new(descriptor: &'a MessageDescriptor) -> Self {
        let remainder = match descriptor.properties.get(AMQP_PROPERTY) {
            Some(PropertyValue::Bytes(bytes)) => Some(&bytes[..]),
            _ => None,
        };
        let is_report = remainder.is_some()
            && descriptor.message_type == MessageType::REPORT
            && descriptor.put_application_type == ApplicationType::QUEUE_MANAGER;
        Self {
            descriptor,
            remainder: remainder.filter(|_| !is_report),
            is_report,
        }
    }

    /// The encoded sections without a native form, if the message was put over AMQP. They are not checked.
    pub const fn remainder(self) -> Option<&'a [u8]> {
        self.remainder
    }

    /// A property of type string.
    pub fn text(self, name: &str) -> Option<&'a str> {
        match self.descriptor.properties.get(name) {
            Some(PropertyValue::String(text)) => Some(text),
            _ => None,
        }
    }

    /// Whether it was sent as a `BytesMessage`. It stays one, whichever format its sender declared.
    pub fn is_bytes_message(self) -> bool {
        self.remainder.is_some() && self.text("mcd.Msd") == Some("jms_bytes")
    }

    /// The message id, if a property holds it.
    pub fn message_id(self) -> Option<&'a str> {
        self.text("jms.Mid").filter(|_| !self.is_report)
    }

    /// The reply address, if a property holds it.
    pub fn reply_to(self) -> Option<&'a str> {
        self.text("jms.Rto").filter(|_| !self.is_report)
    }

    /// The correlation id, if a property holds it.
    ///
    /// A report, or a reply that kept its request's properties, has the request's id there and its native form in `CorrelId`.
    pub fn correlation_id(self) -> Option<&'a str> {
        let native = &self.descriptor.correlation_id;
        let is_copied = |text: &&str| Id::from_text(text).to_native() == *native.as_bytes();
        let stated = self
            .text("jms.Cid")
            .filter(|it| !self.is_report || is_copied(it));
        if stated.is_some() || native.is_none() {
            return stated;
        }
        self.text("jms.Mid").filter(is_copied)
    }

    /// `CorrelId`, if that is the message's only correlation id.
    pub fn native_correlation_id(self) -> Option<&'a [u8; 24]> {
        let id = &self.descriptor.correlation_id;
        (self.remainder.is_none() && !id.is_none() && self.correlation_id().is_none())
            .then_some(id.as_bytes())
    }

    /// The time of sending, if a property holds it.
    pub fn timestamp(self) -> Option<i64> {
        match self.descriptor.properties.get("jms.Tms") {
            Some(PropertyValue::Int64(ms)) if !self.is_report => Some(*ms),
            _ => None,
        }
    }

    /// Whether the descriptor's expiry replaces the time that the sender stated.
    ///
    /// Qpid JMS drops a message whose expiry time has passed, even a dead letter that no longer expires.
    pub fn is_expiry_stale(self, stated: u64, now: Timestamp) -> bool {
        self.descriptor.expires_at.is_none() || stated <= now.as_millis()
    }
}
