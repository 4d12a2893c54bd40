//! Dead-letter groups and the message log.

use axum::Json;
use axum::extract::Query;
use ferrymq_operations::{
    Operations as _, REMOVED_QUEUE, cause_hash_text, group_label, origin_text,
};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::ReasonCode;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::request::{Call, List, Paging, Scope};
use crate::documents::{LogEntry, non_empty, time};
use crate::error::Result;
use crate::selection::optional_id;

/// Dead letters on one queue with the same origin and reason, and similar causes.
#[derive(Serialize, ToSchema)]
pub(super) struct Group {
    queue: String,
    origin_queue: String,
    origin_qmgr: String,
    /// The topic string, if the origin queue belongs to a managed subscription.
    origin_topic: Option<String>,
    /// The name of that subscription, if the application gave it one.
    origin_subscription: Option<String>,
    mqrc: u32,
    reason: Option<&'static str>,
    /// Null for the causes beyond a queue's first 1,000.
    cause_hash: Option<String>,
    /// The cause of one of the messages.
    cause: String,
    /// The cause with `<number>` for the parts that may differ within the group.
    label: String,
    count: u64,
    first: Option<String>,
    last: Option<String>,
}

/// List dead letters and poison messages by origin and cause.
#[utoipa::path(
    get, path = "/dlq/groups", tag = "Dead letters",
    params(Scope, Paging),
    responses((status = 200, description = "Sorted by queue and origin", body = List<Group>)),
)]
pub(super) async fn list_groups(
    call: Call,
    Query(paging): Query<Paging>,
) -> Result<Json<List<Group>>> {
    let mut groups = call.client.groups(&call.qmgr).await?;
    groups.retain(|group| group.queue != REMOVED_QUEUE);
    let groups = groups.into_iter().map(|group| Group {
        cause_hash: cause_hash_text(&group),
        label: group_label(&group),
        queue: group.queue,
        origin_queue: group.origin_queue,
        origin_qmgr: group.origin_queue_manager,
        origin_topic: non_empty(&group.origin_topic),
        origin_subscription: non_empty(&group.origin_subscription),
        mqrc: group.reason,
        reason: ReasonCode::new(group.reason).name(),
        cause: group.cause,
        count: group.count,
        first: time(group.oldest_ms),
        last: time(group.newest_ms),
    });
    paging.by_key(groups, |group| {
        format!(
            "{},{},{},{},{}{}",
            group.queue,
            group.origin_queue,
            group.origin_qmgr,
            group.mqrc,
            group.cause_hash.as_deref().unwrap_or_default(),
            origin_text(
                "",
                group.origin_topic.as_deref(),
                group.origin_subscription.as_deref()
            )
        )
    })
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct LogFilter {
    /// Only messages that left or reached this queue.
    queue: Option<String>,
    /// Only this message.
    message_id: Option<String>,
    /// Only this event, such as `removed`.
    event: Option<String>,
    /// Only entries whose `by` contains this text, ignoring case.
    user: Option<String>,
    /// Only entries at or after this time, in milliseconds since 1970.
    since_ms: Option<u64>,
    /// Only entries before this time.
    until_ms: Option<u64>,
}

/// Read the message log.
#[utoipa::path(
    get, path = "/dlq/log", tag = "Dead letters",
    params(Scope, LogFilter, Paging),
    responses((status = 200, description = "Newest first", body = List<LogEntry>)),
)]
pub(super) async fn read_log(
    call: Call<LogFilter>,
    Query(paging): Query<Paging>,
) -> Result<Json<List<LogEntry>>> {
    let limit = paging.limit()?;
    let entries = pb::ListAccountRequest {
        since_ms: call.options.since_ms.unwrap_or(0),
        queue: call.options.queue,
        message_id: optional_id(call.options.message_id.as_deref())?,
        newest: limit.into(),
        before: paging.position()?,
        ..Default::default()
    };
    let request = pb::SearchLogRequest {
        queue_manager: call.qmgr,
        entries: Some(entries),
        event: call.options.event,
        user: call.options.user,
        until_ms: call.options.until_ms,
        ..Default::default()
    };
    let entries = call.client.search_log(request).await?;
    let next_cursor = entries
        .get(usize::from(limit) - 1)
        .map(|last| last.number.to_string());
    let items = entries.into_iter().map(LogEntry::new);
    Ok(Json(List {
        items: items.collect(),
        next_cursor,
    }))
}
