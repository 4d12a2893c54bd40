//! The cluster's members, and its event stream.

use axum::Json;
use axum::http::{HeaderMap, StatusCode};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use ferrymq_operations::Operations as _;
use futures::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::documents::non_empty;
use crate::error::Result;
use crate::guard::header;
use crate::monitor::LIVE_INTERVAL;
use crate::rest::{Caller, parse_json};

#[derive(Serialize, ToSchema)]
pub(super) struct Cluster {
    name: String,
    /// The node that answered.
    node_id: u64,
    /// Whether definitions can be changed from this node.
    quorum: bool,
    term: u64,
    committed_index: u64,
    members: Vec<Member>,
}

#[derive(Serialize, ToSchema)]
struct Member {
    id: u64,
    name: String,
    /// leader, follower, learner or unreachable.
    role: String,
    peer_address: String,
    qmgrs: Vec<String>,
    applied_index: u64,
    problem: Option<String>,
}

/// Read the state of the cluster and its members.
#[utoipa::path(
    get, path = "/cluster", tag = "Cluster",
    responses((status = 200, description = "As this node sees it", body = Cluster)),
)]
pub(super) async fn get_cluster(caller: Caller) -> Result<Json<Cluster>> {
    let cluster = caller.user.client().members().await?;
    let members = cluster.members.into_iter().map(|member| Member {
        id: member.id,
        name: member.name,
        role: member.role,
        peer_address: member.peer_address,
        qmgrs: member.queue_managers,
        applied_index: member.applied_index,
        problem: non_empty(&member.problem),
    });
    Ok(Json(Cluster {
        name: caller.app.site.cluster.clone(),
        node_id: cluster.node_id,
        quorum: cluster.quorum,
        term: cluster.term,
        committed_index: cluster.committed_index,
        members: members.collect(),
    }))
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Transfer {
    /// The name or number of the new leader. Default: any other voter.
    #[serde(default)]
    member: String,
}

/// Transfer Raft leadership.
#[utoipa::path(
    post, path = "/cluster:transfer", tag = "Cluster",
    request_body = Transfer,
    responses((status = 204, description = "Transferred")),
)]
pub(super) async fn transfer_leadership(caller: Caller, body: Bytes) -> Result<StatusCode> {
    caller
        .user
        .client()
        .transfer_leadership(&parse_json::<Transfer>(&body)?.member)
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Follow changes in the whole cluster as server-sent events. Resume with Last-Event-ID.
#[utoipa::path(
    get, path = "/events/stream", tag = "Cluster",
    responses((status = 200, description = "Events named queue, channel, job, alert, cluster, unavailable or reset", content_type = "text/event-stream")),
)]
pub(super) async fn stream_events(caller: Caller, headers: HeaderMap) -> Result<Response> {
    caller.require_cached_status()?;
    let stopped = caller.app.tasks.stopping();
    let last_id = header(&headers, "last-event-id").and_then(|id| id.parse().ok());
    let batches = stream::unfold((caller, last_id), |(caller, last_id)| async move {
        while caller.user.is_current() && caller.require_cached_status().is_ok() {
            caller.app.monitor.watch();
            let events = caller.app.monitor.events.after(last_id);
            if let Some(id) = events.last().map(|event| event.id) {
                return Some((stream::iter(events), (caller, Some(id))));
            }
            tokio::time::sleep(LIVE_INTERVAL / 4).await;
        }
        None
    });
    let events = batches.flatten().map(|event| {
        Ok::<_, !>(
            Event::default()
                .id(event.id.to_string())
                .event(event.kind)
                .data(&event.json),
        )
    });
    Ok(Sse::new(events.take_until(stopped))
        .keep_alive(KeepAlive::default())
        .into_response())
}
