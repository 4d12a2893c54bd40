//! From an AMQP message to a put.

use std::time::Duration;

use bytes::Bytes;

use ferrymq_types::amqp::{DEAD_LETTER_PREFIX, Id, copied_aliases};
use ferrymq_types::{
    CorrelationId, MessageDescriptor, MessageId, MessageType, PROPERTIES_LENGTH_MAX, Persistence,
    Priority, Properties, Property, PropertyValue, QueueManagerName, QueueName, ReasonCode,
    Timestamp,
};

use super::encode::{self, Field};
use super::properties::to_property;
use super::sections::{Parts, fields};
use super::{
    FORMAT_AMQP, JMS_DESTINATION, JMS_REPLY_TO, JMS_TYPE, PRIORITY_DEFAULT, REMAINDER_PROPERTY,
    Section, field, header, vendor,
};
use crate::wire::{Item, Scalar};
use crate::{Address, Error, NodeKind};

/// `mcd.Msd` for each value of `x-opt-jms-msg-type`.
const JMS_DOMAINS: [&str; 6] = [
    "jms_none",
    "jms_object",
    "jms_map",
    "jms_bytes",
    "jms_stream",
    "jms_text",
];

/// What a producer's message asks to be put.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Put {
    /// The descriptor with the properties. The context is left to the queue manager, as is `MsgId` if the message has no id.
    pub descriptor: MessageDescriptor,
    /// `None` if the message states none, so that the destination's `DEFPSIST` applies in place of the descriptor's value.
    pub persistence: Option<Persistence>,
    /// The data; a part of the payload, not a copy.
    pub data: Bytes,
    /// The destination that the message names, for a producer without an address.
    pub to: Option<Address>,
    /// It is not to be delivered before this time.
    pub deliver_at: Option<Timestamp>,
    /// The user that the message claims to be from. Consumers see it, so refuse one that is not the connection's.
    pub user_id: Option<Bytes>,
    /// For the log: properties that have an effect on another broker and none here, each with the form to use.
    pub warnings: Vec<&'static str>,
}

/// Converts the payload of a delivery.
///
/// # Errors
/// What to reject it with: 2110 if it is no AMQP message, 2442 for a repeated property, 2478 if all but its body is too long,
/// 2298 or 2473 for another broker's property that is not supported or has an invalid value.
pub fn to_native(payload: &Bytes, now: Timestamp) -> Result<Put, Error> {
    let parts = Parts::read(payload)
        .map_err(|problem| Error::from_reason(ReasonCode::FORMAT_ERROR, problem))?;
    let head = fields::<{ header::COUNT }>(parts.header);
    let all = fields::<{ field::COUNT }>(parts.properties);
    let after = |ms| now.saturating_add(Duration::from_millis(ms));
    let positive = |item: Option<Item<'_>>| item?.number().filter(|n| *n > 0);
    let address = |position: usize, annotation| {
        let kind = parts.annotation(annotation).and_then(Item::number);
        let kind = kind.and_then(|n| NodeKind::ALL.get(usize::try_from(n).ok()?));
        Some(Address::parse(all[position]?.text()?, kind.copied()))
    };
    let native_id = |position: usize| Some(Id::from_item(all[position]?)?.to_native());

    let (format, data, is_binary_value) = body(&parts);
    let priority = head[header::PRIORITY].and_then(Item::number);
    let priority = u8::try_from(priority.unwrap_or(PRIORITY_DEFAULT)).ok();
    let persistence = match head[header::DURABLE].and_then(Item::scalar) {
        Some(Scalar::Boolean(true)) => Some(Persistence::Persistent),
        Some(Scalar::Boolean(false)) => Some(Persistence::NonPersistent),
        // JMS always has a delivery mode, and Qpid JMS sends `NON_PERSISTENT` by leaving out the header.
        _ => parts
            .annotation(JMS_TYPE)
            .map(|_| Persistence::NonPersistent),
    };
    let mut descriptor = MessageDescriptor {
        format: format.to_owned(),
        persistence: persistence.unwrap_or(Persistence::NonPersistent),
        priority: priority.and_then(Priority::new).unwrap_or(Priority::MAX),
        // The time to live comes first, because it does not depend on the producer's clock.
        expires_at: positive(head[header::TTL])
            .map(after)
            .or(positive(all[field::EXPIRY_TIME]).map(Timestamp::from_millis)),
        message_id: native_id(field::MESSAGE_ID).map_or(MessageId::NONE, MessageId::new),
        correlation_id: native_id(field::CORRELATION_ID)
            .map_or(CorrelationId::NONE, CorrelationId::new),
        properties: properties(&parts, &all, is_binary_value).map_err(|reason| {
            Error::from_reason(reason, "the properties and annotations cannot be stored")
        })?,
        ..MessageDescriptor::default()
    };
    if let Some(reply_to) = address(field::REPLY_TO, JMS_REPLY_TO).filter(is_native_queue) {
        descriptor.message_type = MessageType::REQUEST;
        QueueName::from_address(&reply_to.name)
            .short_name()
            .clone_into(&mut descriptor.reply_to_queue);
        descriptor.reply_to_queue_manager = reply_to.queue_manager.unwrap_or_default();
    }
    let mut put = Put {
        descriptor,
        persistence,
        data: payload.slice_ref(data),
        to: address(field::TO, JMS_DESTINATION),
        deliver_at: None,
        user_id: all[field::USER_ID]
            .map(|it| payload.slice_ref(it.content()))
            .filter(|it| !it.is_empty()),
        warnings: Vec::new(),
    };
    vendor::apply(&parts, now, &mut put)?;
    Ok(put)
}

fn is_native_queue(address: &Address) -> bool {
    let queue_manager = address.queue_manager.as_deref();
    !address.kind.is_topic()
        && !address.name.is_empty()
        && !address.name.contains(['?', ','])
        && queue_manager.is_none_or(|name| name.parse::<QueueManagerName>().is_ok())
}

/// The format, the data, and whether that was a binary value, as which Proton sends bytes.
fn body<'a>(parts: &Parts<'a>) -> (&'static str, &'a [u8], bool) {
    let only = parts
        .first_body
        .filter(|it| it.raw.len() == parts.body.len());
    match only.and_then(|it| Some((it.section, it.value.scalar()?))) {
        Some((Section::Value, Scalar::String(text))) => {
            (MessageDescriptor::FORMAT_STRING, text.as_bytes(), false)
        }
        Some((section, Scalar::Binary(bytes))) => (
            MessageDescriptor::FORMAT_NONE,
            bytes,
            section == Section::Value,
        ),
        _ => (FORMAT_AMQP, parts.body, false),
    }
}

fn properties(
    parts: &Parts<'_>,
    all: &[Option<Item<'_>>; field::COUNT],
    is_binary_value: bool,
) -> Result<Properties, ReasonCode> {
    // Before anything is copied. The factor leaves room for constructors and sizes, which are not stored.
    let others = [
        parts.header,
        parts.annotations,
        parts.properties,
        parts.application,
        parts.footer,
    ];
    let size: usize = others.iter().flatten().map(|it| it.raw.len()).sum();
    if size > PROPERTIES_LENGTH_MAX.saturating_mul(2) {
        return Err(ReasonCode::PROPERTIES_TOO_BIG);
    }
    let mut native = Vec::new();
    let mut add = |name: &str, value| {
        let name = name.to_owned();
        native.push(Property { name, value });
    };
    let mut remainder = Vec::with_capacity(128);
    for part in [parts.header, parts.annotations].into_iter().flatten() {
        remainder.extend_from_slice(part.raw);
    }
    let jms_type = parts.annotation(JMS_TYPE).and_then(Item::number);
    if let Some(domain) = jms_type.and_then(|n| JMS_DOMAINS.get(usize::try_from(n).ok()?)) {
        add("mcd.Msd", PropertyValue::String((*domain).to_owned()));
    }
    if parts.properties.is_some() {
        let kept: [_; field::COUNT] = std::array::from_fn(|position| {
            let item = all[position]?;
            let Some((name, value)) = field_property(position, item) else {
                return Some(Field::Encoded(item.raw()));
            };
            add(name, value);
            None
        });
        encode::list(Section::Properties, &kept, &mut remainder);
    }
    let mut copied = None;
    if let Some(application) = parts.application {
        let mut kept = Vec::new();
        for (key, value) in application.value.entries() {
            if key.content() == vendor::DELAY.as_bytes() {
                continue;
            }
            // A dead letter that is sent again is a live message.
            if key.content().starts_with(DEAD_LETTER_PREFIX.as_bytes()) {
                copied = Some(application.value);
                continue;
            }
            let property = to_property(key, value);
            if !matches!(property, Some((_, _, true))) {
                kept.push([Field::Encoded(key.raw()), Field::Encoded(value.raw())]);
            }
            if let Some((name, value, _)) = property {
                add(name, value);
            }
        }
        encode::map(Section::ApplicationProperties, &kept, &mut remainder);
    }
    if is_binary_value {
        encode::body_prefix(Section::Value, encode::BINARY, 0, &mut remainder);
    }
    remainder.extend_from_slice(parts.footer.map_or(&[], |it| it.raw));
    add(
        REMAINDER_PROPERTY,
        PropertyValue::Bytes(remainder.into_boxed_slice().into()),
    );
    if let Some(sent) = copied {
        let aliases = copied_aliases(|name| {
            let (_, value) = sent
                .entries()
                .find(|it| it.0.content() == name.as_bytes())?;
            value.scalar()
        });
        native.retain(|it| !aliases.contains(&it.name.as_str()));
    }
    Properties::new(native)
}

/// The native property that holds a field of the properties section.
fn field_property(position: usize, item: Item<'_>) -> Option<(&'static str, PropertyValue)> {
    let text = |text: &str| PropertyValue::String(text.to_owned());
    let id = || Some(PropertyValue::String(Id::from_item(item)?.to_text()));
    Some(match (position, item.scalar()?) {
        (field::MESSAGE_ID, _) => ("jms.Mid", id()?),
        (field::CORRELATION_ID, _) => ("jms.Cid", id()?),
        (field::SUBJECT, Scalar::String(it)) => ("mcd.Type", text(it)),
        (field::REPLY_TO, Scalar::String(it)) => ("jms.Rto", text(it)),
        (field::GROUP_ID, Scalar::String(it)) => ("jms.Gid", text(it)),
        (field::CREATION_TIME, Scalar::Timestamp(ms)) => ("jms.Tms", PropertyValue::Int64(ms)),
        (field::GROUP_SEQUENCE, Scalar::Unsigned(n)) => (
            "jms.Seq",
            PropertyValue::Int32(u32::try_from(n).ok()?.cast_signed()),
        ),
        _ => return None,
    })
}
