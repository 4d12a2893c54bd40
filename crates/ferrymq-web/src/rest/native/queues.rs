//! Queues. Writes are the equivalent MQSC commands.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, Query};
use axum::http::header::ETAG;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use ferrymq_mqsc::Command;
use ferrymq_operations::Transport as _;
use ferrymq_proto::admin_v1 as pb;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::{IntoParams, ToSchema};

use super::request::{Call, List, Paging, Scope};
use crate::documents::time;
use crate::error::{Error, Result};
use crate::rest::{parse_json, warnings};

#[derive(Serialize, ToSchema)]
pub(super) struct Queue {
    name: String,
    /// local, transmission, backout, dead-letter, expiry, poison, remote, alias or model.
    kind: String,
    depth: u64,
    max_depth: u64,
    input_handles: u32,
    output_handles: u32,
    /// The put time of the oldest available message.
    oldest: Option<String>,
    /// Since the queue manager started.
    puts: u64,
    /// Since the queue manager started.
    gets: u64,
    /// MQSC attributes by lower-case keyword. Left out in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    attributes: Option<BTreeMap<String, Value>>,
}

impl From<pb::QueueSummary> for Queue {
    fn from(queue: pb::QueueSummary) -> Self {
        Self {
            name: queue.name,
            kind: queue.kind,
            depth: queue.depth,
            max_depth: queue.max_depth,
            input_handles: queue.input_handles,
            output_handles: queue.output_handles,
            oldest: time(queue.oldest_ms),
            puts: queue.puts,
            gets: queue.gets,
            attributes: None,
        }
    }
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct QueueDefinition {
    /// local, remote, alias or model. Default: local for PUT, and the current type for PATCH.
    r#type: Option<String>,
    /// MQSC attributes, such as `{"maxdepth": 100000}`.
    #[serde(default)]
    attributes: BTreeMap<String, Value>,
}

impl QueueDefinition {
    fn command(&self, verb: &str, default_noun: &str, name: &str) -> Result<Command> {
        let noun = match self.r#type.as_deref() {
            None => default_noun.to_owned(),
            Some(kind @ ("local" | "remote" | "alias" | "model")) => format!("Q{kind}"),
            Some(_) => return Err(Error::invalid("type must be local, remote, alias or model")),
        };
        let mut command = Command::checked(verb, &noun, Some(name))?;
        for (name, value) in &self.attributes {
            command = command.set_json(name, value)?;
        }
        Ok(command)
    }
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct NameFilter {
    /// Only queues whose name starts with this.
    prefix: Option<String>,
}

/// List queues with their status.
#[utoipa::path(
    get, path = "/queues", tag = "Queues",
    params(Scope, NameFilter, Paging),
    responses((status = 200, description = "Sorted by name", body = List<Queue>)),
)]
pub(super) async fn list_queues(
    call: Call<NameFilter>,
    Query(paging): Query<Paging>,
) -> Result<Json<List<Queue>>> {
    let request = pb::GetStatusRequest {
        queue_manager: call.qmgr,
        queue_prefix: call.options.prefix.unwrap_or_default(),
        queues_after: paging.cursor.clone().unwrap_or_default(),
        // One more shows whether another page follows.
        queue_limit: u32::from(paging.limit()?) + 1,
        ..Default::default()
    };
    let status = call.client.call(request).await?;
    paging.by_key(status.queues.into_iter().map(Queue::from), |queue| {
        queue.name.clone()
    })
}

/// Read a queue's status and attributes.
#[utoipa::path(
    get, path = "/queues/{queue}", tag = "Queues",
    params(("queue" = String, Path), Scope),
    responses((status = 200, description = "The queue, with an ETag for If-Match", body = Queue)),
)]
pub(super) async fn get_queue(call: Call, Path(name): Path<String>) -> Result<Response> {
    let object = call.client.object(&call.qmgr, "QUEUE", &name).await?;
    let status = call.client.queue(&call.qmgr, &name).await?;
    let status =
        status.ok_or_else(|| Error::not_found(format!("queue {name} has just been deleted")))?;
    let queue = Queue {
        attributes: Some(object.to_json()),
        ..status.into()
    };
    Ok(([(ETAG, format!("\"{}\"", object.version()))], Json(queue)).into_response())
}

/// Create a queue, or replace its definition and keep its messages.
#[utoipa::path(
    put, path = "/queues/{queue}", tag = "Queues",
    params(("queue" = String, Path), Scope),
    request_body = QueueDefinition,
    responses((status = 204, description = "Defined. A header `FerryMQ-Warning` names each setting or reference without effect")),
)]
pub(super) async fn define_queue(
    call: Call,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response> {
    let command = parse_json::<QueueDefinition>(&body)?.command("DEFINE", "QLOCAL", &name)?;
    execute(&call, &headers, command.flag("REPLACE")).await
}

/// Change some attributes of a queue.
#[utoipa::path(
    patch, path = "/queues/{queue}", tag = "Queues",
    params(("queue" = String, Path), Scope),
    request_body = QueueDefinition,
    responses((status = 204, description = "Altered. A header `FerryMQ-Warning` names each setting or reference without effect")),
)]
pub(super) async fn alter_queue(
    call: Call,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response> {
    let current = call.client.object(&call.qmgr, "QUEUE", &name).await?;
    let definition: QueueDefinition = parse_json(&body)?;
    let command = definition.command("ALTER", current.get("TYPE"), &name)?;
    execute(&call, &headers, command).await
}

/// Delete an empty queue.
#[utoipa::path(
    delete, path = "/queues/{queue}", tag = "Queues",
    params(("queue" = String, Path), Scope),
    responses((status = 204, description = "Deleted. A header `FerryMQ-Warning` names each setting or reference without effect")),
)]
pub(super) async fn delete_queue(
    call: Call,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<Response> {
    let current = call.client.object(&call.qmgr, "QUEUE", &name).await?;
    let command = Command::checked("DELETE", current.get("TYPE"), Some(&name))?;
    execute(&call, &headers, command).await
}

async fn execute(call: &Call, headers: &HeaderMap, command: Command) -> Result<Response> {
    let version = headers
        .get("if-match")
        .map(|tag| tag.to_str().unwrap_or_default().trim_matches('"').parse())
        .transpose();
    let version = version
        .map_err(|_| Error::invalid("If-Match must be an ETag that was returned for this queue"))?;
    let report = call
        .client
        .execute(&call.qmgr, command.unless_changed_since(version))
        .await?;
    Ok((StatusCode::NO_CONTENT, warnings(&report)).into_response())
}
