//! A message for a person or a program to read: as JSON, in a line, in hexadecimal.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ferrymq_client::wire;
use ferrymq_operations::{Message, hex_dump, id_text, is_shown};
use ferrymq_types::{AccountingToken, ReasonCode, Timestamp};
use serde::Serialize;
use serde_json::value::RawValue;

use crate::layout::{document, given, time};
use crate::structure;

/// Characters of a body that a list shows.
const PREVIEW_CHARACTERS: usize = 60;

/// A message as JSON.
pub(crate) fn document(place: Place<'_>, message: &Message, decoding: Decoding) -> impl Serialize {
    let (d, data) = (&message.descriptor, &message.data);
    let (encoding, body) = match decoding {
        Decoding::Exact => body(data, decoding),
        Decoding::Readable => match structure::json(d, data).or_else(|| message.amqp_value()) {
            Some(value) => ("json", Body::Structure(value)),
            None => body(&message.body, decoding),
        },
    };
    let reply_to =
        given(&d.reply_to_queue).map(|queue| document! { queue, qmgr: &d.reply_to_queue_manager });
    document! {
        message_id: message.id(),
        jms_message_id: message.jms_id(),
        #[serde(flatten)]
        trace_id: message.trace_id().map(|trace_id| document! { trace_id }),
        correl_id: id_text(&d.correlation_id),
        queue: place.queue,
        qmgr: place.queue_manager,
        put_time: time(d.put_time_ms),
        put_appl: &d.put_application_name,
        user: &d.user_identifier,
        accounting_token: accounting_token(d),
        appl_identity_data: &d.application_identity_data,
        put_appl_type: d.put_application_type,
        appl_origin_data: &d.application_origin_data,
        #[serde(rename = "type")]
        message_type: message_type(d.message_type),
        report: d.report,
        feedback: d.feedback,
        ccsid: d.coded_character_set_id,
        format: &d.format,
        persistence: persistence(d),
        priority: d.priority(),
        expiry_ms: message.expiry_ms(),
        backout_count: d.backout_count,
        reply_to,
        #[serde(flatten)]
        group: group(d).map(|group| document! { group }),
        size: data.len(),
        encoding,
        body,
        truncated: false,
        properties: properties(d, decoding),
        dead_letter: dead_letter(message),
        trace: (),
        #[serde(flatten)]
        position: place.position.map(|position| document! { position }),
        #[serde(flatten)]
        held: place.held.map(|held| document! { held }),
    }
}

/// The place of a message in its group, or of a segment in its message; `None` for any other.
fn group(d: &wire::MessageDescriptor) -> Option<impl Serialize> {
    let is_single = d.group_id.is_empty()
        && d.message_sequence_number <= 1
        && d.offset == 0
        && d.message_flags == 0
        && d.original_length.is_none();
    (!is_single).then(|| {
        document! {
            id: id_text(&d.group_id),
            sequence: d.message_sequence_number,
            offset: d.offset,
            flags: d.message_flags,
            original_length: d.original_length,
        }
    })
}

/// The queue manager's record of a dead letter. One that another queue manager has dead-lettered may have only a header.
fn failure_record(message: &Message) -> Option<&wire::FailureRecord> {
    let record = message.descriptor.failure.as_ref();
    record.filter(|record| record.current.is_some())
}

/// When a message was dead-lettered, as RFC 3339.
pub(crate) fn dead_since(message: &Message) -> Option<String> {
    match failure_record(message) {
        Some(_) => Some(time(message.death.as_ref()?.time_ms)),
        None => Some(message.header.as_ref()?.time()?.to_string()),
    }
}

/// `None` unless it is a dead letter. Without a failure record, what its header lacks is null.
fn dead_letter(message: &Message) -> Option<impl Serialize> {
    let (death, record) = (message.death.as_ref()?, failure_record(message));
    let recorded = |text| record.and(given(text));
    Some(document! {
        reason: ReasonCode::new(death.reason).name(),
        mqrc: death.reason,
        origin_queue: &death.queue,
        origin_qmgr: &death.queue_manager,
        #[serde(flatten)]
        facts: &message.facts,
        format: message.format(),
        ccsid: message.representation().coded_character_set_id,
        channel: death.by.strip_prefix("channel ").and_then(recorded),
        time: dead_since(message),
        attempts: record.map(|_| death.failed),
        cause: recorded(&death.cause),
        cause_hash: record.map(|_| format!("{:016x}", death.cause_hash)),
        last_consumer: recorded(&death.last_consumer),
        by: recorded(&death.by),
        total_failed: record.map(|record| record.total_failed),
        redrives: record.map(|record| record.redrive_count),
    })
}

/// Message properties by name: numbers, booleans, strings, null; byte strings in hex digits.
type Properties<'a> = BTreeMap<&'a str, serde_json::Value>;

fn properties(descriptor: &wire::MessageDescriptor, decoding: Decoding) -> Properties<'_> {
    use wire::property::Value as V;
    let wanted = |property: &&wire::Property| decoding == Decoding::Exact || is_shown(property);
    let named = descriptor.properties.iter().filter(wanted).map(|property| {
        let value = match &property.value {
            None => serde_json::Value::Null,
            Some(V::Boolean(value)) => (*value).into(),
            Some(V::Bytes(value)) => hex::encode(value).into(),
            Some(V::Int8(value) | V::Int16(value) | V::Int32(value)) => (*value).into(),
            Some(V::Int64(value)) => (*value).into(),
            Some(V::Float32(value)) => (*value).into(),
            Some(V::Float64(value)) => (*value).into(),
            Some(V::String(value)) => value.as_str().into(),
        };
        (property.name.as_str(), value)
    });
    named.collect()
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Body<'a> {
    Json(&'a RawValue),
    Structure(serde_json::Value),
    Text(&'a str),
    Base64(String),
}

/// How much of the data is decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Decoding {
    /// A dead-letter header is taken off and JSON is shown as JSON.
    Readable,
    /// The body says every byte: text if it is UTF-8, else base64.
    Exact,
}

/// Where a message was found.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Place<'a> {
    pub(crate) queue: &'a str,
    pub(crate) queue_manager: Option<&'a str>,
    pub(crate) position: Option<u64>,
    pub(crate) held: Option<bool>,
}

fn body(data: &[u8], decoding: Decoding) -> (&'static str, Body<'_>) {
    let Ok(text) = core::str::from_utf8(data) else {
        return ("base64", Body::Base64(BASE64_STANDARD.encode(data)));
    };
    // Printed as it is, JSON must not break the line that it is printed on.
    let may_be_json = decoding == Decoding::Readable
        && text.starts_with(['{', '['])
        && !text.contains(['\n', '\r']);
    match serde_json::from_str::<&RawValue>(text) {
        Ok(json) if may_be_json && json.get().len() == text.len() => ("json", Body::Json(json)),
        Ok(_) | Err(_) => ("text", Body::Text(text)),
    }
}

fn accounting_token(descriptor: &wire::MessageDescriptor) -> String {
    AccountingToken::from_slice(&descriptor.accounting_token)
        .unwrap_or_default()
        .to_string()
}

fn persistence(descriptor: &wire::MessageDescriptor) -> &'static str {
    match descriptor.persistence() {
        wire::Persistence::Persistent => "persistent",
        wire::Persistence::NonPersistent | wire::Persistence::Unspecified => "non_persistent",
    }
}

fn message_type(number: u32) -> String {
    match number {
        1 => "request".to_owned(),
        2 => "reply".to_owned(),
        4 => "report".to_owned(),
        8 => "datagram".to_owned(),
        other => other.to_string(),
    }
}

/// The data as text output has it: unchanged, except that an AMQP value is JSON.
pub(crate) fn printed_data(message: &Message) -> bytes::Bytes {
    let value = message.amqp_value().map(|value| value.to_string().into());
    value.unwrap_or_else(|| message.data.clone())
}

/// With a dot for each control character.
fn clean(text: &str) -> String {
    text.replace(char::is_control, ".")
}

/// Headings of [`row`].
pub(crate) const ROW_HEADING: &[&str] = &[
    "POSITION",
    "MESSAGE ID",
    "PUT TIME",
    "PERSISTENCE",
    "PRIORITY",
    "SIZE",
    "DATA",
];

/// A message as a row of a list.
pub(crate) fn row(position: u64, message: &Message) -> Vec<String> {
    let (d, data) = (&message.descriptor, &message.data);
    let shown = printed_data(message);
    let start = &shown[..shown.len().min(PREVIEW_CHARACTERS * 4)];
    let text = structure::line(d, data).unwrap_or_else(|| {
        let start = String::from_utf8_lossy(start);
        start.chars().take(PREVIEW_CHARACTERS).collect()
    });
    vec![
        position.to_string(),
        message.id(),
        time(d.put_time_ms),
        persistence(d).to_owned(),
        d.priority.unwrap_or(0).to_string(),
        data.len().to_string(),
        clean(&text),
    ]
}

/// Descriptor and data in the layout of IBM's `amqsbcg`.
pub(crate) fn hexadecimal(number: u64, message: &Message) -> Vec<String> {
    let (d, data) = (&message.descriptor, &message.data);
    let put = Timestamp::from_millis(d.put_time_ms);
    let expiry = d
        .expiry
        .map_or_else(|| "-1".to_owned(), |tenths| tenths.to_string());
    let persistence = u8::from(message.is_persistent());
    let original_length = d
        .original_length
        .map_or_else(|| "-1".to_owned(), |length| length.to_string());
    let mut lines = vec![
        format!(" Message number {number}"),
        " ****Message descriptor****".to_owned(),
        String::new(),
        "  StrucId  : 'MD  '  Version : 2".to_owned(),
        format!("  Report   : {}  MsgType : {}", d.report, d.message_type),
        format!("  Expiry   : {expiry}  Feedback : {}", d.feedback),
        format!(
            "  Encoding : {}  CodedCharSetId : {}",
            d.encoding, d.coded_character_set_id
        ),
        format!("  Format : '{:<8}'", clean(&d.format)),
        format!(
            "  Priority : {}  Persistence : {persistence}",
            d.priority.unwrap_or(0)
        ),
        format!("  MsgId : X'{}'", message.id().to_uppercase()),
        format!(
            "  CorrelId : X'{}'",
            id_text(&d.correlation_id).to_uppercase()
        ),
        format!("  BackoutCount : {}", d.backout_count),
        format!("  ReplyToQ       : '{:<48}'", clean(&d.reply_to_queue)),
        format!(
            "  ReplyToQMgr    : '{:<48}'",
            clean(&d.reply_to_queue_manager)
        ),
        "  ** Identity Context".to_owned(),
        format!("  UserIdentifier : '{:<12}'", clean(&d.user_identifier)),
        format!(
            "  AccountingToken : X'{}'",
            accounting_token(d).to_uppercase()
        ),
        format!(
            "  ApplIdentityData : '{:<32}'",
            clean(&d.application_identity_data)
        ),
        "  ** Origin Context".to_owned(),
        format!("  PutApplType    : '{}'", d.put_application_type),
        format!(
            "  PutApplName    : '{:<28}'",
            clean(&d.put_application_name)
        ),
        format!(
            "  PutDate  : '{}'    PutTime  : '{}'",
            put.date8(),
            put.time8()
        ),
        format!(
            "  ApplOriginData : '{:<4}'",
            clean(&d.application_origin_data)
        ),
        String::new(),
        format!("  GroupId : X'{}'", id_text(&d.group_id).to_uppercase()),
        format!("  MsgSeqNumber   : '{}'", d.message_sequence_number),
        format!("  Offset         : '{}'", d.offset),
        format!("  MsgFlags       : '{}'", d.message_flags),
        format!("  OriginalLength : '{original_length}'"),
        String::new(),
    ];
    if !d.properties.is_empty() {
        lines.push(" ****Message properties****".to_owned());
        lines.push(String::new());
        // As JSON: what no terminal should see is escaped.
        let named = properties(d, Decoding::Exact);
        lines.extend(
            named
                .iter()
                .map(|(name, value)| format!("  {name} : {value}")),
        );
        lines.push(String::new());
    }
    lines.extend([
        " ****   Message      ****".to_owned(),
        String::new(),
        format!(" length - {} of {} bytes", data.len(), data.len()),
        String::new(),
    ]);
    lines.extend(hexadecimal_lines(data));
    lines.push(String::new());
    lines
}

fn hexadecimal_lines(data: &[u8]) -> impl Iterator<Item = String> {
    hex_dump(data).map(|(offset, digits, text)| {
        format!("{offset:08X}:  {:<39} '{text:<16}'", digits.to_uppercase())
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use bytes::Bytes;
    use ferrymq_types::{DeadLetterHeader, MessageDescriptor};
    use serde_json::Value;

    use super::*;

    /// Every key that the schema requires is there, and no key is there that the schema does not know.
    pub(crate) fn check_keys(schema: &Value, document: &Value) {
        let keys = document.as_object().unwrap();
        for key in schema["required"].as_array().unwrap() {
            assert!(keys.contains_key(key.as_str().unwrap()), "{key} is missing");
        }
        for key in keys.keys() {
            assert!(
                schema["properties"].get(key).is_some(),
                "{key} is not in the schema"
            );
        }
    }

    fn descriptor() -> wire::MessageDescriptor {
        let mut descriptor = wire::MessageDescriptor {
            message_type: 8,
            expiry: Some(6000),
            format: "MQSTR".into(),
            priority: Some(4),
            message_id: Bytes::from_static(&[0xab; 24]),
            put_time_ms: 951_782_399_999,
            ..wire::MessageDescriptor::default()
        };
        descriptor.set_persistence(wire::Persistence::Persistent);
        descriptor
    }

    fn message(descriptor: &wire::MessageDescriptor, data: &Bytes) -> Message {
        Message::new(wire::Message {
            descriptor: Some(descriptor.clone()),
            data: data.clone(),
        })
    }

    fn document(descriptor: &wire::MessageDescriptor, data: &Bytes, decoding: Decoding) -> Value {
        let place = Place {
            queue: "A",
            position: Some(7),
            ..Place::default()
        };
        let message = message(descriptor, data);
        serde_json::to_value(super::document(place, &message, decoding)).unwrap()
    }

    #[test]
    fn a_message_in_json_has_the_keys_of_its_schema() {
        let json = document(
            &descriptor(),
            &Bytes::from_static(b"hi"),
            Decoding::Readable,
        );
        assert_eq!(json["message_id"], "ab".repeat(24));
        assert_eq!(json["correl_id"], "00".repeat(24));
        assert_eq!(json["put_time"], "2000-02-28T23:59:59.999Z");
        assert_eq!(json["type"], "datagram");
        assert_eq!(json["persistence"], "persistent");
        assert_eq!(json["expiry_ms"], 600_000);
        assert_eq!(json["reply_to"], Value::Null);
        assert_eq!(json["accounting_token"], "00".repeat(32));
        assert_eq!(json.get("group"), None);
        assert_eq!(json["size"], 2);
        assert_eq!(
            (&json["encoding"], &json["body"]),
            (&"text".into(), &"hi".into())
        );
        assert_eq!(json["position"], 7);
        let schema = include_str!("../../../docs/schema/message.schema.json");
        check_keys(&serde_json::from_str(schema).unwrap(), &json);
    }

    #[test]
    fn a_body_is_json_text_or_base64() {
        let check = |data: &'static [u8], decoding, encoding: &str, body: &str| {
            let message = message(&descriptor(), &Bytes::from_static(data));
            let document = super::document(Place::default(), &message, decoding);
            let line = serde_json::to_string(&document).unwrap();
            let expected = format!(r#""encoding":"{encoding}","body":{body},"#);
            assert!(line.contains(&expected), "{line} has no {expected}");
        };
        check(
            br#"{"b": 1, "a":1e0}"#,
            Decoding::Readable,
            "json",
            r#"{"b": 1, "a":1e0}"#,
        );
        check(br#"{"b": 1}"#, Decoding::Exact, "text", r#""{\"b\": 1}""#);
        check(b"42", Decoding::Readable, "text", r#""42""#);
        check(b"{\n}", Decoding::Readable, "text", r#""{\n}""#);
        check(b"{} ", Decoding::Readable, "text", r#""{} ""#);
        check(b"", Decoding::Readable, "text", r#""""#);
        check(b"\xff\x00", Decoding::Exact, "base64", r#""/wA=""#);
    }

    #[test]
    fn a_dead_letter_header_is_decoded_and_taken_off() {
        let mut descriptor = MessageDescriptor::default();
        let header = DeadLetterHeader::wrap(
            &mut descriptor,
            &Bytes::new(),
            ReasonCode::Q_FULL,
            "ORDERS",
            "QM2",
            "ferrymq",
            Timestamp::from_millis(951_782_399_991),
        );
        let data = Bytes::from([&header[..], b"body"].concat());
        let d = wire::MessageDescriptor {
            format: descriptor.format,
            ..Default::default()
        };
        let json = document(&d, &data, Decoding::Readable);
        assert_eq!(json["body"], "body");
        assert_eq!(json["size"], 176);
        let dead = &json["dead_letter"];
        assert_eq!(dead["mqrc"], 2053);
        assert_eq!(dead["reason"], "MQRC_Q_FULL");
        assert_eq!(
            (&dead["origin_queue"], &dead["origin_qmgr"]),
            (&"ORDERS".into(), &"QM2".into())
        );
        assert_eq!(dead["time"], "2000-02-28T23:59:59.990Z");
        let exact = document(&d, &data, Decoding::Exact);
        assert_ne!(exact["body"], "body");
        assert_eq!(exact["dead_letter"], *dead);
        let date = DeadLetterHeader::LENGTH - 16;
        let undated = [&data[..date], b"00000000", &data[date + 8..]].concat();
        let json = document(&d, &undated.into(), Decoding::Readable);
        assert_eq!(json["dead_letter"]["time"], Value::Null);
    }

    #[test]
    fn a_header_that_is_none_stays_in_the_body() {
        let d = wire::MessageDescriptor {
            format: "MQDEAD".into(),
            ..Default::default()
        };
        let json = document(&d, &Bytes::from_static(b"DLH"), Decoding::Readable);
        assert_eq!(
            (&json["body"], &json["dead_letter"]),
            (&"DLH".into(), &Value::Null)
        );
    }

    #[test]
    fn a_hexadecimal_line_has_offset_pairs_and_characters() {
        let lines: Vec<String> = hexadecimal_lines(b"hello world, it is me\x00").collect();
        assert_eq!(
            lines[0],
            "00000000:  6865 6C6C 6F20 776F 726C 642C 2069 7420 'hello world, it '"
        );
        assert_eq!(
            lines[1],
            "00000010:  6973 206D 6500                          'is me.          '"
        );
    }
}
