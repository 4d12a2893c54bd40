//! The routes for messages.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, Query};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use ferrymq_operations::{Message, Reach, parse_full_id, parse_property};
use ferrymq_proto::admin_v1::move_messages_request::To;
use ferrymq_proto::{admin_v1 as pb, v1};
use ferrymq_types::{MessageDescriptor, PRIORITY_MAX};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::{IntoParams, ToSchema};

use super::jobs::Job;
use super::request::{Call, Paging, Scope};
use crate::documents::{Encoding, MessageDocument, Persistence, ReplyTo};
use crate::download::download_message;
use crate::error::{Error, Result};
use crate::export::Export;
use crate::operations::UNDO_SECONDS;
use crate::put_once::put;
use crate::rest::{expiry_tenths, parse_json, trace};
use crate::selection::{Filter, optional_id};

const LIST_BYTES: u32 = 4096;
const READ_BYTES: u32 = 1 << 20;

/// One page of a queue's messages.
#[derive(Serialize, ToSchema)]
pub(super) struct MessageList {
    items: Vec<MessageDocument>,
    /// Null on the last page. An earlier page can be short or empty.
    next_cursor: Option<String>,
    /// Messages that this page leaves out because their puts are not committed or they cannot be read.
    skipped: u64,
}

fn property_from_json(name: &str, value: &Value) -> Result<v1::Property> {
    let (kind, text) = match value {
        Value::Null => ("null", String::new()),
        Value::String(text) => ("string", text.clone()),
        Value::Bool(_) => ("boolean", value.to_string()),
        Value::Number(number) if number.is_f64() => ("double", value.to_string()),
        Value::Number(_) => ("long", value.to_string()),
        Value::Array(_) | Value::Object(_) => {
            return Err(Error::invalid(format!(
                "property {name} must be a string, a number, a boolean or null"
            )));
        }
    };
    Ok(parse_property(name, kind, &text)?)
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewMessage {
    body: String,
    #[serde(default)]
    encoding: Encoding,
    /// Default: the queue's DEFPSIST.
    persistence: Option<Persistence>,
    /// Default: the queue's DEFPRTY.
    #[schema(maximum = 9)]
    priority: Option<u8>,
    expiry_ms: Option<u64>,
    /// 48 hexadecimal digits.
    correl_id: Option<String>,
    reply_to: Option<ReplyTo>,
    /// Strings, numbers, booleans or null.
    #[serde(default)]
    properties: BTreeMap<String, Value>,
}

#[derive(Serialize, ToSchema)]
struct PutResult {
    message_id: String,
}

/// Put a message.
#[utoipa::path(
    post, path = "/queues/{queue}/messages", tag = "Messages",
    params(("queue" = String, Path), Scope),
    request_body = NewMessage,
    responses((status = 201, description = "Put; durable if it is persistent", body = PutResult)),
)]
pub(super) async fn put_message(
    call: Call,
    Path(queue): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response> {
    let message: NewMessage = parse_json(&body)?;
    if message.priority > Some(PRIORITY_MAX) {
        return Err(Error::invalid("priority must be between 0 and 9"));
    }
    let (format, data) = match message.encoding {
        Encoding::Text => (MessageDescriptor::FORMAT_STRING, message.body.into_bytes()),
        Encoding::Base64 => (
            "",
            BASE64_STANDARD
                .decode(message.body)
                .map_err(|error| Error::invalid(format!("body is not base64: {error}")))?,
        ),
    };
    let persistence = match message.persistence {
        None => v1::Persistence::Unspecified,
        Some(Persistence::Persistent) => v1::Persistence::Persistent,
        Some(Persistence::NonPersistent) => v1::Persistence::NonPersistent,
    };
    let reply_to = message.reply_to.unwrap_or_default();
    let mut descriptor = v1::MessageDescriptor {
        format: format.to_owned(),
        persistence: persistence.into(),
        priority: message.priority.map(u32::from),
        expiry: message.expiry_ms.map(expiry_tenths).transpose()?,
        correlation_id: optional_id(message.correl_id.as_deref())?.unwrap_or_default(),
        reply_to_queue: reply_to.queue,
        reply_to_queue_manager: reply_to.qmgr,
        properties: message
            .properties
            .iter()
            .map(|(name, value)| property_from_json(name, value))
            .collect::<Result<_>>()?,
        ..Default::default()
    };
    trace::adopt(&headers, &mut descriptor.properties);
    let user = &*call.caller.user;
    let put = put(user, &call.qmgr, &queue, descriptor, data.into()).await?;
    let message_id = hex::encode(put.message_id);
    Ok((StatusCode::CREATED, Json(PutResult { message_id })).into_response())
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct GetOptions {
    /// Milliseconds to wait for a message. Default 0.
    #[param(maximum = 65535)]
    wait: Option<u16>,
    /// Only a message with this correlation id.
    correl_id: Option<String>,
    /// Only a message that satisfies this selector.
    selector: Option<String>,
}

/// Get and remove the next message. Send an Idempotency-Key to be able to fetch a lost response again.
#[utoipa::path(
    post, path = "/queues/{queue}/messages:get", tag = "Messages",
    params(("queue" = String, Path), Scope, GetOptions),
    responses((status = 200, description = "The whole message", body = MessageDocument), (status = 204, description = "No message")),
)]
pub(super) async fn get_message(
    call: Call<GetOptions>,
    Path(queue): Path<String>,
) -> Result<Response> {
    if call
        .options
        .selector
        .as_ref()
        .is_some_and(|selector| selector.trim().is_empty())
    {
        return Err(Error::invalid("selector must not be empty"));
    }
    let request = v1::GetRequest {
        queue_manager: call.qmgr.clone(),
        queue: queue.clone(),
        wait_ms: call.options.wait.unwrap_or(0).into(),
        correlation_id: optional_id(call.options.correl_id.as_deref())?.unwrap_or_default(),
        selector: call.options.selector.unwrap_or_default(),
        ..Default::default()
    };
    Ok(match call.caller.get(request).await? {
        Some(message) => {
            let message = Message::new(message);
            let document = MessageDocument::new(&call.qmgr, &queue, &message);
            (trace::headers(&message), Json(document)).into_response()
        }
        None => StatusCode::NO_CONTENT.into_response(),
    })
}

/// Browse the messages or dead letters of a local queue.
#[utoipa::path(
    get, path = "/queues/{queue}/messages", tag = "Messages",
    params(("queue" = String, Path), Scope, Filter, Paging),
    responses((status = 200, description = "In order of arrival, cut to 4 KiB each", body = MessageList)),
)]
pub(super) async fn browse_messages(
    call: Call<Filter>,
    Path(queue): Path<String>,
    Query(paging): Query<Paging>,
) -> Result<Json<MessageList>> {
    let filter = pb::MoveFilter {
        after_position: paging.position()?,
        ..call.options.into_wire()?
    };
    let request = pb::ListMessagesRequest {
        queue_manager: call.qmgr.clone(),
        queue,
        filter: Some(filter),
        limit: paging.limit()?.into(),
        data_max: Some(LIST_BYTES),
        ..Default::default()
    };
    let page = call.client.list(request).await?;
    let items = page.messages.iter();
    Ok(Json(MessageList {
        items: items
            .map(|queued| MessageDocument::new(&call.qmgr, &queued.queue, queued))
            .collect(),
        next_cursor: page.next.map(|position| position.to_string()),
        skipped: page.skipped,
    }))
}

/// Export whole messages in the format that `ferrymq dlq import` reads.
#[utoipa::path(
    get, path = "/queues/{queue}/export", tag = "Messages",
    params(("queue" = String, Path), Scope, Filter),
    responses((
        status = 200, description = "One JSON object per line", content_type = "application/x-ndjson",
        headers(("FerryMQ-Export-Skipped" = u64, description = "Locked or damaged messages that are left out. Above 0 the export is incomplete.")),
    )),
)]
pub(super) async fn export_messages(
    call: Call<Filter>,
    Path(queue): Path<String>,
) -> Result<Response> {
    let filter = call.options.into_wire()?;
    let export = Export::begin(&call.caller.user, &call.qmgr, &queue, filter).await?;
    Ok(export.into_response())
}

async fn find(call: &Call, queue: &str, id: &str, data_max: Option<u32>) -> Result<Message> {
    call.client
        .queued(&call.qmgr, queue, by_id(id)?, data_max)
        .await
}

fn by_id(id: &str) -> Result<pb::MoveFilter> {
    Ok(pb::MoveFilter {
        message_id: Some(parse_full_id(id)?),
        ..Default::default()
    })
}

/// Read a message without removing it.
#[utoipa::path(
    get, path = "/queues/{queue}/messages/{id}", tag = "Messages",
    params(("queue" = String, Path), ("id" = String, Path), Scope),
    responses((status = 200, description = "Cut to 1 MiB", body = MessageDocument)),
)]
pub(super) async fn read_message(
    call: Call,
    Path((queue, id)): Path<(String, String)>,
) -> Result<Json<MessageDocument>> {
    let found = find(&call, &queue, &id, Some(READ_BYTES)).await?;
    Ok(Json(MessageDocument::new(&call.qmgr, &found.queue, &found)))
}

/// Download the whole body of a message.
#[utoipa::path(
    get, path = "/queues/{queue}/messages/{id}/body", tag = "Messages",
    params(("queue" = String, Path), ("id" = String, Path), Scope),
    responses((status = 200, description = "Without the dead-letter header", content_type = "application/octet-stream")),
)]
pub(super) async fn download_body(
    call: Call,
    Path((queue, id)): Path<(String, String)>,
) -> Result<Response> {
    Ok(download_message(find(&call, &queue, &id, None).await?))
}

/// Discard one message. The job can be undone for 24 hours.
#[utoipa::path(
    delete, path = "/queues/{queue}/messages/{id}", tag = "Messages",
    params(("queue" = String, Path), ("id" = String, Path), Scope),
    responses((status = 202, description = "The job", body = Job)),
)]
pub(super) async fn discard_message(
    call: Call,
    Path((queue, id)): Path<(String, String)>,
) -> Result<Response> {
    let found = call
        .client
        .message(&call.qmgr, &queue, by_id(&id)?, Some(1))
        .await?;
    let filter = pb::MoveFilter {
        positions: vec![found.position],
        ..by_id(&id)?
    };
    let to = Some(To::Nowhere(pb::ToNowhere {
        undo_s: UNDO_SECONDS,
    }));
    let request = pb::MoveMessagesRequest {
        queue_manager: call.qmgr.clone(),
        queue,
        filter: Some(filter),
        to,
        ..Default::default()
    };
    let operation = call.start(request, Reach::One).await?;
    Ok(Job::of_operation(&operation).accepted())
}
