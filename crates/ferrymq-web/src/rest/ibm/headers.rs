//! The message descriptor and properties as `ibm-mq-*` HTTP headers.

use std::fmt::Display;

use axum::http::{HeaderMap, HeaderValue};
use bytes::Bytes;
use ferrymq_operations::{Message, parse_full_id, parse_property, property_text};
use ferrymq_proto::v1;
use ferrymq_types::amqp::Id;
use ferrymq_types::{CorrelationId, PRIORITY_MAX, Timestamp};

use super::Version;
use crate::error::{Error, Result};
use crate::guard::header;
use crate::rest::{expiry_tenths, trace};

pub(super) const MESSAGE_ID: &str = "ibm-mq-md-messageid";
const PERSISTENCE: &str = "ibm-mq-md-persistence";
const CORRELATION_ID: &str = "ibm-mq-md-correlationid";
const EXPIRY: &str = "ibm-mq-md-expiry";
const PRIORITY: &str = "ibm-mq-md-priority";
const REPLY_TO: &str = "ibm-mq-md-replyto";
const PROPERTIES: &str = "ibm-mq-usr";
/// `MQMT_REQUEST`.
const REQUEST: u32 = 1;

impl Version {
    pub(super) fn format_id(self, id: &[u8]) -> String {
        format!(
            "{}{}",
            if self.0 >= 3 { "ID:" } else { "" },
            hex::encode(id)
        )
    }

    /// Version 3 also takes an application's string.
    pub(super) fn parse_correlation_id(self, text: &str) -> Result<Bytes> {
        if self.0 < 3 || text.starts_with("ID:") {
            return Ok(parse_full_id(text)?);
        }
        match CorrelationId::from_slice(text.as_bytes()) {
            Some(id) if !text.is_empty() && !text.contains('\0') => {
                Ok(Bytes::copy_from_slice(id.as_bytes()))
            }
            _ => Err(Error::invalid(
                "a correlation id must be ID: and up to 48 hexadecimal digits, or a string of 1 to 24 bytes",
            )),
        }
    }

    /// A get can also name a longer string, as a JMS sender may have set it.
    pub(super) fn parse_wanted_correlation_id(self, text: &str) -> Result<Bytes> {
        if self.0 >= 3 && text.len() > CorrelationId::LENGTH && !text.starts_with("ID:") {
            return Ok(Bytes::copy_from_slice(&Id::String(text).to_native()));
        }
        self.parse_correlation_id(text)
    }

    pub(super) fn format_correlation_id(self, message: &Message) -> Option<String> {
        message.correlation_id()?;
        let id = &message.descriptor.correlation_id;
        let text = std::str::from_utf8(id)
            .ok()
            .map(|text| text.trim_end_matches('\0'));
        let text = text.filter(|text| {
            self.0 >= 3
                && !text.starts_with("ID:")
                && text.trim() == *text
                && !text.contains(char::is_control)
        });
        Some(text.map_or_else(|| self.format_id(id), str::to_owned))
    }
}

pub(super) fn read(headers: &HeaderMap, version: Version) -> Result<v1::MessageDescriptor> {
    let invalid = |name: &str, expected: &str| {
        Error::invalid(format!("the header {name} must be {expected}"))
    };
    if let Some((name, _)) = headers.iter().find(|(name, value)| {
        name.as_str().starts_with("ibm-mq-") && std::str::from_utf8(value.as_bytes()).is_err()
    }) {
        return Err(invalid(name.as_str(), "UTF-8"));
    }
    let word = |name| header(headers, name).map(str::to_ascii_lowercase);
    let mut descriptor = v1::MessageDescriptor::default();
    descriptor.set_persistence(match word(PERSISTENCE).as_deref() {
        None => v1::Persistence::Unspecified,
        Some("nonpersistent") => v1::Persistence::NonPersistent,
        Some("persistent") => v1::Persistence::Persistent,
        Some(_) => return Err(invalid(PERSISTENCE, "persistent or nonPersistent")),
    });
    if let Some(expiry) =
        word(EXPIRY).filter(|expiry| !matches!(expiry.as_str(), "unlimited" | "0"))
    {
        descriptor.expiry =
            Some(expiry_tenths(expiry.parse().map_err(|_| {
                invalid(EXPIRY, "unlimited or a number of milliseconds")
            })?)?);
    }
    if let Some(priority) = word(PRIORITY).filter(|priority| priority != "asdestination") {
        let priority = priority
            .parse()
            .ok()
            .filter(|priority| *priority <= u32::from(PRIORITY_MAX));
        descriptor.priority =
            Some(priority.ok_or_else(|| invalid(PRIORITY, "0 to 9 or asDestination"))?);
    }
    if let Some(id) = header(headers, CORRELATION_ID) {
        descriptor.correlation_id = version.parse_correlation_id(id)?;
    }
    if let Some(reply_to) = header(headers, REPLY_TO) {
        let (queue, qmgr) = reply_to.split_once('@').unwrap_or((reply_to, ""));
        descriptor.reply_to_queue = queue.to_owned();
        descriptor.reply_to_queue_manager = qmgr.to_owned();
        descriptor.message_type = REQUEST;
    }
    for line in headers.get_all(PROPERTIES) {
        let malformed = || {
            invalid(
                PROPERTIES,
                "name;value;type, with several properties separated by commas",
            )
        };
        for fields in
            split_properties(&String::from_utf8_lossy(line.as_bytes())).ok_or_else(malformed)?
        {
            descriptor.properties.push(match fields.as_slice() {
                [name, value] => parse_property(name, "string", value)?,
                [name, value, kind] => parse_property(name, kind, value)?,
                _ => return Err(malformed()),
            });
        }
    }
    trace::adopt(headers, &mut descriptor.properties);
    Ok(descriptor)
}

/// Splits at commas and then at semicolons, outside double quotes.
fn split_properties(mut rest: &str) -> Option<Vec<Vec<String>>> {
    let (mut properties, mut fields) = (Vec::new(), Vec::new());
    loop {
        rest = rest.trim_start();
        let (field, length) = if rest.starts_with('"') {
            // A JSON string is a quoted string whose escapes can also express control characters.
            let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
            (strings.next()?.ok()?, strings.byte_offset())
        } else {
            let length = rest.find([',', ';']).unwrap_or(rest.len());
            (rest[..length].trim_end().to_owned(), length)
        };
        fields.push(field);
        let mut after = rest[length..].trim_start().chars();
        match after.next() {
            Some(';') => {}
            Some(',') => properties.push(std::mem::take(&mut fields)),
            Some(_) => return None,
            None => {
                properties.push(fields);
                return Some(properties);
            }
        }
        rest = after.as_str();
    }
}

pub(super) fn write(message: &Message, version: Version, with_extensions: bool) -> HeaderMap {
    let descriptor = &message.descriptor;
    let mut headers = trace::headers(message);
    let mut add = |name: &'static str, value: &dyn Display| {
        let value = value
            .to_string()
            .replace(|c: char| c.is_ascii_control(), "\u{fffd}");
        let value = HeaderValue::try_from(value);
        headers.append(
            name,
            value.expect("only control characters are invalid in a header"),
        );
    };
    add(MESSAGE_ID, &version.format_id(&descriptor.message_id));
    if message.is_persistent() {
        add(PERSISTENCE, &"persistent");
    } else {
        add(PERSISTENCE, &"nonPersistent");
    }
    match message.expiry_ms() {
        Some(ms) => add(EXPIRY, &ms),
        None => add(EXPIRY, &"unlimited"),
    }
    if let Some(id) = version.format_correlation_id(message) {
        add(CORRELATION_ID, &id);
    }
    if !descriptor.reply_to_queue.is_empty() {
        let qmgr = &descriptor.reply_to_queue_manager;
        add(REPLY_TO, &format!("{}@{qmgr}", descriptor.reply_to_queue));
        add("ibm-mq-md-replytoqmgr", qmgr);
    }
    if version.0 >= 3 {
        add(PRIORITY, &descriptor.priority());
        let properties: Vec<_> = message.shown_properties().map(format_property).collect();
        if !properties.is_empty() {
            add(PROPERTIES, &properties.join(","));
        }
    }
    if with_extensions {
        let put_time = Timestamp::from_millis(descriptor.put_time_ms);
        add("ferrymq-put-time", &put_time);
        add("ferrymq-backout-count", &descriptor.backout_count);
        if let Some(death) = &message.death {
            add("ferrymq-dead-letter-reason", &death.reason);
            let origin = format!("{}@{}", death.queue, death.queue_manager);
            add("ferrymq-dead-letter-origin", &origin);
            for (fact, value) in message.facts.iter() {
                add(fact.header, value);
            }
        }
    }
    headers
}

fn format_property(property: &v1::Property) -> String {
    let (kind, value) = property_text(property);
    let value = if kind == "string" {
        serde_json::Value::from(value).to_string()
    } else {
        value
    };
    format!("{};{value};{kind}", property.name)
}
