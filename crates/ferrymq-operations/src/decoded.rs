//! A message with its dead-letter header decoded and separated from the body.

use std::borrow::Cow;

use bytes::Bytes;
use ferrymq_amqp::message::{FORMAT_AMQP, body_as_json};
use ferrymq_conversion::Representation;
use ferrymq_proto::v1::property::Value;
use ferrymq_proto::{admin_v1 as pb, convert, v1};
use ferrymq_types::amqp::{Id, jms_message_id};
use ferrymq_types::{DeadLetter, DeadLetterHeader, MessageDescriptor, Timestamp};

use crate::{Facts, InvalidValue, TRACE_PARENT, TraceId, id_text, is_shown, origin_text};

/// UTF-8, with little-endian numbers.
const UTF8: Representation = Representation {
    coded_character_set_id: 1208,
    encoding: 546,
};

/// A message that was got or browsed.
#[derive(Debug, Clone, Default)]
pub struct Message {
    /// The descriptor as it is stored: with a header, its format, character set and encoding are those of the header.
    pub descriptor: v1::MessageDescriptor,
    /// The data as it is stored, with any header.
    pub data: Bytes,
    /// The dead-letter header. Data that only claims to have one is all body.
    pub header: Option<DeadLetterHeader>,
    /// Possibly only the start of the body.
    pub body: Bytes,
    /// The length of the whole body.
    pub size: u64,
    /// The failure that brought the message to its queue: as its queue manager recorded it, or else as the header tells it.
    pub death: Option<v1::Death>,
    /// What its failure record has no field for.
    pub facts: Facts,
    /// The place on the queue; 0 for a message that was got.
    pub position: u64,
    /// What the dead-letter rules do with it next.
    pub ruling: Option<pb::Ruling>,
    /// The queue that it is on. This and the following fields are empty unless it is [stored](Self::stored).
    pub queue: String,
    /// As `ReadMessageResponse.state`.
    pub state: String,
    /// When a delayed or scheduled message becomes ready; otherwise 0.
    pub due_ms: u64,
    /// Why it last failed on this queue.
    pub last_cause: String,
    /// For the original of an edited message: the edit as a unified diff.
    pub difference: String,
    /// Who has locked it.
    pub holder: String,
    /// Where it was put; may be empty if that is where it is.
    pub put_queue_manager: String,
}

fn text_property<'a>(descriptor: &'a v1::MessageDescriptor, name: &str) -> Option<&'a str> {
    let found = descriptor.properties.iter().find(|it| it.name == name);
    match &found?.value {
        Some(Value::String(text)) => Some(text),
        _ => None,
    }
}

impl Message {
    /// Decodes a message of the messaging service.
    #[must_use]
    pub fn new(message: v1::Message) -> Self {
        let (mut descriptor, data) = (message.descriptor.unwrap_or_default(), message.data);
        let facts = Facts::read(&descriptor.properties);
        convert::remove_facts(&mut descriptor.properties);
        let outer = MessageDescriptor {
            format: descriptor.format.clone(),
            ..MessageDescriptor::default()
        };
        let header = DeadLetterHeader::of(&outer, &data);
        let body = data.slice(header.as_ref().map_or(0, |_| DeadLetterHeader::LENGTH)..);
        let told = || {
            let dead = DeadLetter::of(&outer, &data)?;
            Some(v1::Death {
                reason: dead.reason().get(),
                time_ms: dead
                    .time()
                    .map_or(descriptor.put_time_ms, Timestamp::as_millis),
                queue: dead.queue().to_owned(),
                queue_manager: dead.queue_manager().to_owned(),
                by: header.as_ref()?.put_application_name.clone(),
                ..Default::default()
            })
        };
        let recorded = descriptor.failure.as_ref().and_then(|f| f.current.clone());
        Self {
            death: recorded.or_else(told),
            facts,
            descriptor,
            data,
            header,
            size: body.len() as u64,
            body,
            ..Self::default()
        }
    }

    /// Decodes a message of the dead-letter service, whose data may be cut.
    #[must_use]
    pub fn stored(found: pb::ReadMessageResponse) -> Self {
        let message = found.message.unwrap_or_default();
        let cut = found.data_length.saturating_sub(message.data.len() as u64);
        let message = Self::new(message);
        Self {
            size: message.size + cut,
            position: found.position,
            ruling: found.ruling,
            queue: found.queue,
            state: found.state,
            due_ms: found.due_ms,
            last_cause: found.last_cause,
            difference: found.difference,
            holder: found.holder,
            put_queue_manager: found.put_queue_manager,
            ..message
        }
    }

    /// Whether an edited version was sent in its place.
    #[must_use]
    pub fn is_replaced(&self) -> bool {
        self.state == "replaced" || !self.difference.is_empty()
    }

    /// Whether a retry would make it ready on the queue where it is.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        matches!(self.state.as_str(), "delayed" | "scheduled" | "held") && self.death.is_none()
    }

    /// The message id in hexadecimal digits.
    #[must_use]
    pub fn id(&self) -> String {
        id_text(&self.descriptor.message_id)
    }

    /// The `JMSMessageID` that its sender gave it.
    #[must_use]
    pub fn jms_id(&self) -> Option<String> {
        let stated = text_property(&self.descriptor, "jms.Mid")?;
        // A report or a reply may have kept the properties of another message.
        let is_own = Id::from_text(stated).to_native()[..] == self.descriptor.message_id[..];
        is_own.then(|| jms_message_id(stated).into_owned())
    }

    /// The value of a string property.
    #[must_use]
    pub fn text_property(&self, name: &str) -> Option<&str> {
        text_property(&self.descriptor, name)
    }

    /// The trace id in its `traceparent` property.
    #[must_use]
    pub fn trace_id(&self) -> Option<String> {
        TraceId::of_parent(self.text_property(TRACE_PARENT)?).map(|id| id.to_string())
    }

    /// The [`origin_text`] of a dead letter; empty for any other message.
    #[must_use]
    pub fn origin(&self) -> String {
        let queue = self.death.as_ref().map_or("", |death| &death.queue);
        origin_text(
            queue,
            self.facts.topic().as_deref(),
            self.facts.subscription().as_deref(),
        )
    }

    /// The correlation id in hexadecimal digits; `None` if it is all zeros.
    #[must_use]
    pub fn correlation_id(&self) -> Option<String> {
        let id = &self.descriptor.correlation_id;
        id.iter().any(|byte| *byte != 0).then(|| id_text(id))
    }

    /// Whether `body` is only the start of the body.
    #[must_use]
    pub fn is_truncated(&self) -> bool {
        (self.body.len() as u64) < self.size
    }

    /// Whether it survives a restart.
    #[must_use]
    pub fn is_persistent(&self) -> bool {
        self.descriptor.persistence() == v1::Persistence::Persistent
    }

    /// The remaining lifetime in milliseconds; `None` if it is unlimited.
    #[must_use]
    pub fn expiry_ms(&self) -> Option<u64> {
        self.descriptor.expiry.map(|tenths| u64::from(tenths) * 100)
    }

    /// The format of the body.
    #[must_use]
    pub fn format(&self) -> &str {
        self.header
            .as_ref()
            .map_or(&self.descriptor.format, |header| &header.format)
    }

    /// The character set and encoding of the body. What the sender left open is UTF-8.
    #[must_use]
    pub fn representation(&self) -> Representation {
        let d = &self.descriptor;
        let (character_set, encoding) = match &self.header {
            Some(header) => (header.coded_character_set_id, header.encoding),
            None => (d.coded_character_set_id, d.encoding),
        };
        let or = |given, default| if given == 0 { default } else { given };
        Representation {
            coded_character_set_id: or(character_set, UTF8.coded_character_set_id),
            encoding: or(encoding, UTF8.encoding),
        }
    }

    /// Whether the body claims to be UTF-8.
    #[must_use]
    pub fn is_utf8(&self) -> bool {
        self.representation().coded_character_set_id == UTF8.coded_character_set_id
    }

    /// The body decoded from its character set; `None` if it is not valid there.
    #[must_use]
    pub fn decoded(&self) -> Option<Cow<'_, str>> {
        // The cut may have split a character of up to four bytes.
        let spare = if self.is_truncated() { 3 } else { 0 };
        (0..=spare)
            .find_map(|spare| self.decode(self.body.get(..self.body.len().checked_sub(spare)?)?))
    }

    fn decode<'a>(&self, bytes: &'a [u8]) -> Option<Cow<'a, str>> {
        if self.is_utf8() {
            return std::str::from_utf8(bytes).ok().map(Cow::Borrowed);
        }
        let converted =
            ferrymq_conversion::convert(self.format(), bytes, self.representation(), UTF8).ok()?;
        String::from_utf8(converted.unwrap_or_default())
            .ok()
            .map(Cow::Owned)
    }

    /// The properties for people to read.
    pub fn shown_properties(&self) -> impl Iterator<Item = &v1::Property> {
        self.descriptor.properties.iter().filter(|it| is_shown(it))
    }

    /// An AMQP map, stream or other typed value as JSON; `None` for any other body, and for one that is cut.
    #[must_use]
    pub fn amqp_value(&self) -> Option<serde_json::Value> {
        let is_whole = self.format() == FORMAT_AMQP && !self.is_truncated();
        is_whole.then(|| body_as_json(&self.body)).flatten()
    }

    /// Checks a body that is to replace this one.
    ///
    /// # Errors
    /// It would replace an AMQP value with bytes that AMQP clients cannot decode.
    pub fn check_edited(&self, body: &[u8]) -> Result<(), InvalidValue> {
        if self.amqp_value().is_some() && body_as_json(body).is_none() {
            return Err(InvalidValue(format!(
                "message {} has the format {FORMAT_AMQP}, and the new body is not valid AMQP; keep the encoding, or change only properties",
                self.id()
            )));
        }
        Ok(())
    }

    /// The body as printable text, or its [AMQP value](Self::amqp_value) as JSON text; `None` if it is binary.
    #[must_use]
    pub fn readable(&self) -> Option<Cow<'_, str>> {
        let value = self.amqp_value().map(|value| value.to_string().into());
        value.or_else(|| self.text())
    }

    /// The body as printable text; `None` if it is binary.
    #[must_use]
    pub fn text(&self) -> Option<Cow<'_, str>> {
        self.decoded().filter(|text| {
            text.chars()
                .all(|c| !c.is_control() || matches!(c, '\n' | '\r' | '\t'))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_decoded_and_binary_is_recognised() {
        let cases: [(u32, &[u8], u64, Option<&str>); 4] = [
            (1208, b"caf\xc3", 5, Some("caf")),
            (1208, b"caf\xc3", 4, None),
            (1208, b"a\0b", 3, None),
            (500, b"\xc8\x89", 2, Some("Hi")),
        ];
        for (coded_character_set_id, data, size, expected) in cases {
            let descriptor = v1::MessageDescriptor {
                coded_character_set_id,
                format: "MQSTR".into(),
                ..Default::default()
            };
            let message = Message::new(v1::Message {
                descriptor: Some(descriptor),
                data: data.into(),
            });
            assert_eq!(Message { size, ..message }.text().as_deref(), expected);
        }
    }
}
