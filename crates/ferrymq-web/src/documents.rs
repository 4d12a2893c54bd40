//! Messages and entries of the message log as JSON, for the REST API and for downloads.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ferrymq_operations::{Facts, Message, property_text};
use ferrymq_proto::{admin_v1 as pb, v1};
use ferrymq_types::{ReasonCode, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Encoding {
    #[default]
    Text,
    Base64,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Persistence {
    Persistent,
    NonPersistent,
}

#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReplyTo {
    pub(crate) queue: String,
    #[serde(default)]
    pub(crate) qmgr: String,
}

#[derive(Serialize, ToSchema)]
struct DeadLetter {
    mqrc: u32,
    reason: Option<&'static str>,
    cause: String,
    origin_queue: String,
    origin_qmgr: String,
    // `openapi.rs` lists them from their table.
    #[serde(flatten)]
    #[schema(ignore)]
    facts: Facts,
    time: Option<String>,
    /// Failed deliveries in the last cycle; 0 if only a dead-letter header is known.
    attempts: u32,
}

#[derive(Serialize, ToSchema)]
#[schema(as = Message)]
pub(crate) struct MessageDocument {
    message_id: String,
    /// The id that an AMQP sender gave it. It is accepted in place of `message_id`.
    jms_message_id: Option<String>,
    /// The trace id in its `traceparent` property.
    trace_id: Option<String>,
    correl_id: Option<String>,
    queue: String,
    qmgr: String,
    put_time: Option<String>,
    put_appl: String,
    user: String,
    format: String,
    /// The character set of the body.
    ccsid: u32,
    persistence: Persistence,
    priority: u32,
    /// The remaining lifetime. A dead letter does not expire, and this is the lifetime that a retry gives it.
    expiry_ms: Option<u64>,
    backout_count: u32,
    reply_to: Option<ReplyTo>,
    /// Bytes of the whole body.
    size: u64,
    encoding: Encoding,
    /// Without the dead-letter header. Text if it is printable UTF-8, otherwise base64.
    body: String,
    /// The body as JSON, if it is an AMQP map, stream or other typed value and is not truncated.
    #[serde(skip_serializing_if = "Option::is_none")]
    amqp_value: Option<Value>,
    truncated: bool,
    properties: BTreeMap<String, Value>,
    dead_letter: Option<DeadLetter>,
    /// ready, locked, delayed, scheduled, held, faulted, dead, restored, removed or replaced. Absent for a message that was got.
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<String>,
    /// When a delayed or scheduled message becomes ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    due: Option<String>,
    /// Why it last failed on the queue where it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_cause: Option<String>,
    /// For the original of an edited message: the edit as a unified diff.
    #[serde(skip_serializing_if = "Option::is_none")]
    difference: Option<String>,
    /// Who has locked it.
    #[serde(skip_serializing_if = "Option::is_none")]
    holder: Option<String>,
}

impl MessageDocument {
    pub(crate) fn new(qmgr: &str, queue: &str, message: &Message) -> Self {
        let descriptor = &message.descriptor;
        let (encoding, body) = match message.is_utf8().then(|| message.text()).flatten() {
            Some(text) => (Encoding::Text, text.into_owned()),
            None => (Encoding::Base64, BASE64_STANDARD.encode(&message.body)),
        };
        Self {
            message_id: message.id(),
            jms_message_id: message.jms_id(),
            trace_id: message.trace_id(),
            correl_id: message.correlation_id(),
            queue: queue.to_owned(),
            qmgr: qmgr.to_owned(),
            put_time: time(descriptor.put_time_ms),
            put_appl: descriptor.put_application_name.clone(),
            user: descriptor.user_identifier.clone(),
            format: message.format().to_owned(),
            ccsid: message.representation().coded_character_set_id,
            persistence: if message.is_persistent() {
                Persistence::Persistent
            } else {
                Persistence::NonPersistent
            },
            priority: descriptor.priority(),
            expiry_ms: message.expiry_ms(),
            backout_count: descriptor.backout_count,
            reply_to: non_empty(&descriptor.reply_to_queue).map(|queue| ReplyTo {
                queue,
                qmgr: descriptor.reply_to_queue_manager.clone(),
            }),
            size: message.size,
            encoding,
            body,
            amqp_value: message.amqp_value(),
            truncated: message.is_truncated(),
            properties: message
                .shown_properties()
                .map(|property| (property.name.clone(), property_to_json(property)))
                .collect(),
            dead_letter: message.death.clone().map(|death| DeadLetter {
                mqrc: death.reason,
                reason: ReasonCode::new(death.reason).name(),
                cause: death.cause,
                origin_queue: death.queue,
                origin_qmgr: death.queue_manager,
                facts: message.facts.clone(),
                time: time(death.time_ms),
                attempts: death.failed,
            }),
            state: non_empty(&message.state),
            due: time(message.due_ms),
            last_cause: non_empty(&message.last_cause),
            difference: non_empty(&message.difference),
            holder: non_empty(&message.holder),
        }
    }
}

fn property_to_json(property: &v1::Property) -> Value {
    match property_text(property) {
        ("null", _) => Value::Null,
        ("string" | "bytes", text) => text.into(),
        // JSON has no number for NaN and infinity.
        (_, text) => text.parse().unwrap_or_else(|_| text.into()),
    }
}

/// An entry of the message log.
#[derive(Serialize, ToSchema)]
pub(crate) struct LogEntry {
    time: Option<String>,
    message_id: String,
    /// Such as put, got, failed, dead_lettered, retried, moved or removed.
    event: String,
    from: String,
    to: Option<String>,
    mqrc: u32,
    by: String,
    /// The id for `ferrymq dlq undo`.
    operation: Option<String>,
    detail: Option<String>,
    /// The start of the cause of a failure.
    cause: Option<String>,
}

impl LogEntry {
    pub(crate) fn new(entry: pb::ListAccountResponse) -> Self {
        Self {
            time: time(entry.time_ms),
            message_id: hex::encode(entry.message_id),
            event: entry.reason,
            from: entry.from,
            to: non_empty(&entry.to),
            mqrc: entry.reason_code,
            by: entry.who,
            operation: non_empty(&entry.operation),
            detail: non_empty(&entry.detail),
            cause: non_empty(&entry.cause),
        }
    }
}

/// RFC 3339 in UTC; `None` for 0, which is no time.
pub(crate) fn time(ms: u64) -> Option<String> {
    (ms != 0).then(|| Timestamp::from_millis(ms).to_string())
}

pub(crate) fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}
