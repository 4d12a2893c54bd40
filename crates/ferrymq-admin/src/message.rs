//! A message with its dead-letter header decoded and separated from the body.

use std::borrow::Cow;

use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use ferrymq_conversion::Representation;
use ferrymq_proto::v1::property::Value;
use ferrymq_proto::{admin_v1 as pb, v1};
use ferrymq_types::{DeadLetterHeader, MessageDescriptor, Timestamp};

use crate::error::{Error, Result};

/// UTF-8, with little-endian numbers.
const UTF8: Representation = Representation {
    coded_character_set_id: 1208,
    encoding: 546,
};

#[derive(Debug, Clone)]
pub(crate) struct Message {
    /// Its format, character set and encoding are those of `body`.
    pub(crate) descriptor: v1::MessageDescriptor,
    /// Possibly only the start of the body.
    pub(crate) body: Bytes,
    /// The length of the whole body.
    pub(crate) size: u64,
    /// The failure that brought the message to its queue.
    pub(crate) death: Option<v1::Death>,
    /// The place on the queue; 0 for a message that was got.
    pub(crate) position: u64,
    pub(crate) ruling: Option<pb::Ruling>,
}

impl Message {
    pub(crate) fn new(message: v1::Message) -> Self {
        let mut descriptor = message.descriptor.unwrap_or_default();
        let mut body = message.data;
        let mut death = descriptor
            .failure
            .as_ref()
            .and_then(|failure| failure.current.clone());
        if descriptor.format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER
            && let Ok(header) = DeadLetterHeader::read(&body)
        {
            body = body.slice(DeadLetterHeader::LENGTH.min(body.len())..);
            death.get_or_insert(v1::Death {
                reason: header.reason.get(),
                time_ms: header
                    .time()
                    .map_or(descriptor.put_time_ms, Timestamp::as_millis),
                queue: header.destination_queue,
                queue_manager: header.destination_queue_manager,
                by: header.put_application_name,
                ..Default::default()
            });
            descriptor.format = header.format;
            descriptor.coded_character_set_id = header.coded_character_set_id;
            descriptor.encoding = header.encoding;
        }
        Self {
            descriptor,
            size: body.len() as u64,
            body,
            death,
            position: 0,
            ruling: None,
        }
    }

    pub(crate) fn stored(found: pb::ReadMessageResponse) -> Self {
        let message = found.message.unwrap_or_default();
        let cut = found.data_length.saturating_sub(message.data.len() as u64);
        let message = Self::new(message);
        Self {
            size: message.size + cut,
            position: found.position,
            ruling: found.ruling,
            ..message
        }
    }

    pub(crate) fn id(&self) -> String {
        hex::encode(&self.descriptor.message_id)
    }

    pub(crate) fn correlation_id(&self) -> Option<String> {
        let id = &self.descriptor.correlation_id;
        id.iter().any(|byte| *byte != 0).then(|| hex::encode(id))
    }

    pub(crate) fn is_truncated(&self) -> bool {
        (self.body.len() as u64) < self.size
    }

    pub(crate) fn is_persistent(&self) -> bool {
        self.descriptor.persistence() == v1::Persistence::Persistent
    }

    pub(crate) const fn character_set(&self) -> u32 {
        match self.descriptor.coded_character_set_id {
            0 => UTF8.coded_character_set_id,
            other => other,
        }
    }

    pub(crate) const fn is_utf8(&self) -> bool {
        self.character_set() == UTF8.coded_character_set_id
    }

    /// The body decoded from its character set; `None` if it is not valid there.
    pub(crate) fn decoded(&self) -> Option<Cow<'_, str>> {
        // The cut may have split a character of up to four bytes.
        let spare = if self.is_truncated() { 3 } else { 0 };
        (0..=spare)
            .find_map(|spare| self.decode(self.body.get(..self.body.len().checked_sub(spare)?)?))
    }

    fn decode<'a>(&self, bytes: &'a [u8]) -> Option<Cow<'a, str>> {
        if self.is_utf8() {
            return std::str::from_utf8(bytes).ok().map(Cow::Borrowed);
        }
        let source = Representation {
            coded_character_set_id: self.descriptor.coded_character_set_id,
            encoding: if self.descriptor.encoding == 0 {
                UTF8.encoding
            } else {
                self.descriptor.encoding
            },
        };
        let converted =
            ferrymq_conversion::convert(&self.descriptor.format, bytes, source, UTF8).ok()?;
        String::from_utf8(converted.unwrap_or_default())
            .ok()
            .map(Cow::Owned)
    }

    /// The body as printable text; `None` if it is binary.
    pub(crate) fn text(&self) -> Option<Cow<'_, str>> {
        self.decoded().filter(|text| {
            text.chars()
                .all(|c| !c.is_control() || matches!(c, '\n' | '\r' | '\t'))
        })
    }

    /// The body as a file that no browser renders.
    pub(crate) fn into_download(self) -> Response {
        download(
            &format!("{}.bin", self.id()),
            "application/octet-stream",
            self.body.into(),
        )
    }
}

pub(crate) fn download(file_name: &str, content_type: &str, body: axum::body::Body) -> Response {
    let file_name = file_name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "_");
    let disposition = format!("attachment; filename=\"{file_name}\"");
    (
        [
            (CONTENT_TYPE, content_type),
            (CONTENT_DISPOSITION, &disposition),
        ],
        body,
    )
        .into_response()
}

/// A property's type, as JMS names it, and its value as text.
pub(crate) fn property_text(property: &v1::Property) -> (&'static str, String) {
    match &property.value {
        None => ("null", String::new()),
        Some(Value::Boolean(value)) => ("boolean", value.to_string()),
        Some(Value::Bytes(value)) => ("bytes", hex::encode(value)),
        Some(Value::Int8(value)) => ("byte", value.to_string()),
        Some(Value::Int16(value)) => ("short", value.to_string()),
        Some(Value::Int32(value)) => ("integer", value.to_string()),
        Some(Value::Int64(value)) => ("long", value.to_string()),
        Some(Value::Float32(value)) => ("float", value.to_string()),
        Some(Value::Float64(value)) => ("double", value.to_string()),
        Some(Value::String(value)) => ("string", value.clone()),
    }
}

/// The inverse of [`property_text`].
pub(crate) fn parse_property(name: &str, kind: &str, text: &str) -> Result<v1::Property> {
    let value = match kind.to_ascii_lowercase().as_str() {
        "null" if text.is_empty() => {
            return Ok(v1::Property {
                name: name.to_owned(),
                value: None,
            });
        }
        "boolean" => text.to_ascii_lowercase().parse().ok().map(Value::Boolean),
        "bytes" => hex::decode(text)
            .ok()
            .map(|bytes| Value::Bytes(bytes.into())),
        "byte" => text
            .parse::<i8>()
            .ok()
            .map(|value| Value::Int8(value.into())),
        "short" => text
            .parse::<i16>()
            .ok()
            .map(|value| Value::Int16(value.into())),
        "integer" => text.parse().ok().map(Value::Int32),
        "long" => text.parse().ok().map(Value::Int64),
        "float" => text.parse().ok().map(Value::Float32),
        "double" => text.parse().ok().map(Value::Float64),
        "string" => Some(Value::String(text.to_owned())),
        _ => None,
    };
    let value = value.ok_or_else(|| {
        Error::invalid(format!(
            "property {name}: {text:?} is not a valid value of type {kind}"
        ))
    })?;
    Ok(v1::Property {
        name: name.to_owned(),
        value: Some(value),
    })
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
