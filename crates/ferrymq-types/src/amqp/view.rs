//! The JMS header fields and provider properties of a stored message.

use std::borrow::Cow;
use std::time::Duration;

use super::{Id, Item, Scalar, field, header};
use crate::{
    AMQP_PROPERTY, ApplicationType, DeadLetter, DeadLetterHeader, MessageDescriptor, MessageType,
    Persistence, PropertyValue, Timestamp,
};

/// The numeric and the symbolic descriptor of an AMQP section.
type Section = (u64, &'static str);

const HEADER: Section = (0x70, "amqp:header:list");
const ANNOTATIONS: Section = (0x72, "amqp:message-annotations:map");
const PROPERTIES: Section = (0x73, "amqp:properties:list");
const APPLICATION: Section = (0x74, "amqp:application-properties:map");

/// Kinds of sections. It bounds the search in a property that an application has forged.
const SECTIONS_MAX: usize = 9;

/// A time to live counts from its arrival, so the expiry time that its sender stated may be this much earlier than the stored one.
const TRANSIT_MAX: Duration = Duration::from_secs(60);
/// With a clock that runs ahead, it may be this much later.
const SKEW_MAX: Duration = Duration::from_secs(1);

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

/// The descriptor of the data that a consumer gets, which is without an MQDLH at the start of `data`.
pub fn without_header<'a>(
    descriptor: &'a MessageDescriptor,
    data: &[u8],
) -> Cow<'a, MessageDescriptor> {
    let mut inner = Cow::Borrowed(descriptor);
    if let Some(header) = DeadLetterHeader::of(descriptor, data) {
        header.restore(inner.to_mut());
    }
    inner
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

    /// Whether an AMQP sender gave it its id. Applications know every copy of it by that id.
    pub fn has_senders_id(self) -> bool {
        self.remainder.is_some() && self.message_id().is_some()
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

    /// `JMSDeliveryMode`. A temporary queue stores a durable message as non-persistent.
    pub fn delivery_mode(self) -> &'static str {
        let is_persistent = self.descriptor.persistence == Persistence::Persistent
            || self.element(HEADER, header::DURABLE).and_then(Item::scalar)
                == Some(Scalar::Boolean(true));
        if is_persistent {
            "PERSISTENT"
        } else {
            "NON_PERSISTENT"
        }
    }

    /// The expiry time that its sender stated.
    pub fn stated_expiry(self) -> Option<Timestamp> {
        let ms = self.field(field::EXPIRY_TIME)?.number()?;
        (ms > 0).then_some(Timestamp::from_millis(ms))
    }

    /// The expiry time that a consumer is told, after which Qpid JMS drops the message. A dead letter has none.
    ///
    /// JMS promises the sender's value, so that one is used as long as it stands for the time that the queue manager applies.
    pub fn expiration(self, dead: Option<&DeadLetter<'_>>, now: Timestamp) -> Option<Timestamp> {
        let stored = self.descriptor.expires_at.filter(|_| dead.is_none())?;
        // A live message with a failure record may have got a new expiry from a retry.
        let stated = self.stated_expiry().filter(|stated| {
            self.descriptor.failure.is_none()
                && *stated > now
                && stored.since(*stated) <= TRANSIT_MAX
                && stated.since(stored) <= SKEW_MAX
        });
        Some(stated.unwrap_or(stored))
    }

    /// A field of the properties section, if it is in the remainder.
    pub fn field(self, position: usize) -> Option<Item<'a>> {
        self.element(PROPERTIES, position)
    }

    /// A message annotation.
    pub fn annotation(self, name: &str) -> Option<Item<'a>> {
        self.entry(ANNOTATIONS, name)
    }

    /// An application property, if it is in the remainder.
    pub fn application_property(self, name: &str) -> Option<Item<'a>> {
        self.entry(APPLICATION, name)
    }

    fn section(self, (code, name): Section) -> Option<Item<'a>> {
        let mut rest = self.remainder?;
        std::iter::from_fn(|| Item::read(&mut rest)?.described())
            .take(SECTIONS_MAX)
            .find(|(it, _)| it.number() == Some(code) || it.text() == Some(name))
            .map(|(_, value)| value)
    }

    fn element(self, section: Section, position: usize) -> Option<Item<'a>> {
        self.section(section)?.elements()?.nth(position)
    }

    fn entry(self, section: Section, name: &str) -> Option<Item<'a>> {
        // An array could announce billions of elements without bytes.
        let mut entries = self.section(section).filter(|it| it.is_map())?.entries();
        entries.find_map(|(key, value)| (key.content() == name.as_bytes()).then_some(value))
    }
}
