//! FerryMQ's own REST API, `/api/v1`.

#![expect(unused_qualifications, reason = "in code that utoipa generates")]

mod cluster;
mod dead_letters;
mod jobs;
mod messages;
mod nulls;
mod openapi;
mod queues;
mod request;
mod timeline;

use std::sync::Arc;

use axum::extract::{DefaultBodyLimit, Request, State};
use axum::handler::Handler as _;
use axum::http::header::CONTENT_TYPE;
use axum::middleware::{Next, from_fn_with_state, map_response};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get, post};
use axum::{Extension, Json, Router};
use ferrymq_transport::PeerInfo;
use ferrymq_types::ReasonCode;
use serde::Serialize;
use utoipa::ToSchema;

use super::{BODY_BYTES_MAX, Caller, Proof, check_csrf_header, with_advice};
use crate::app::App;
use crate::error::{Error, Result};
use crate::guard::read_body;
use crate::secret::Digest;

const PROBLEM_JSON: &str = "application/problem+json";

pub(super) fn routes(app: &Arc<App>) -> Router {
    let api = Router::new()
        .route("/queues", get(queues::list_queues))
        .route(
            "/queues/{queue}",
            get(queues::get_queue)
                .put(queues::define_queue)
                .patch(queues::alter_queue)
                .delete(queues::delete_queue)
                .post(queue_action),
        )
        .route(
            "/queues/{queue}/messages",
            get(messages::browse_messages).post(messages::put_message),
        )
        .route("/queues/{queue}/messages:get", post(messages::get_message))
        .route(
            "/queues/{queue}/messages/{id}",
            get(messages::read_message).delete(messages::discard_message),
        )
        .route(
            "/queues/{queue}/messages/{id}/body",
            get(messages::download_body),
        )
        .route("/queues/{queue}/export", get(messages::export_messages))
        .route("/timeline", get(timeline::get_timeline))
        .route("/dlq/groups", get(dead_letters::list_groups))
        .route("/dlq/log", get(dead_letters::read_log))
        .route("/dlq:retry", post(jobs::retry_all))
        .route("/jobs", get(jobs::list_jobs))
        .route("/jobs/{id}", get(jobs::get_job).post(jobs::control_job))
        .route("/cluster", get(cluster::get_cluster))
        .route("/cluster:transfer", post(cluster::transfer_leadership))
        .route("/events/stream", get(cluster::stream_events))
        .route("/{*unknown}", any(async || unknown_resource()))
        .layer((
            map_response(render_error),
            from_fn_with_state(Arc::clone(app), admit),
            DefaultBodyLimit::disable(),
        ));
    Router::new()
        .nest("/api/v1", api)
        .route(
            "/api/openapi.json",
            get(openapi::json).with_state(Arc::clone(app)),
        )
        .route("/api/docs", get(openapi::page))
}

fn unknown_resource() -> Error {
    Error::not_found("there is no such resource; /api/docs lists them")
}

/// The router cannot match a suffix of a path parameter.
async fn queue_action(request: Request) -> Response {
    match request.uri().path().rsplit_once(':') {
        Some((_, "retry")) => jobs::retry_messages.call(request, ()).await,
        Some((_, "move")) => jobs::move_messages.call(request, ()).await,
        Some((_, "purge")) => jobs::purge_messages.call(request, ()).await,
        _ => unknown_resource().into_response(),
    }
}

async fn admit(
    State(app): State<Arc<App>>,
    Extension(peer): Extension<PeerInfo>,
    request: Request,
    next: Next,
) -> Result<Response> {
    let (mut parts, body) = request.into_parts();
    let caller = Caller::authenticate(Arc::clone(&app), &peer, &parts).await?;
    // A browser sends a cookie or a certificate by itself.
    if caller.proof != Proof::Header {
        check_csrf_header(&parts)?;
    }
    let body = read_body(body, BODY_BYTES_MAX).await?;
    nulls::check(parts.uri.path(), &body)?;
    // A certificate can have the name of an account or of another certificate, but must not get their responses.
    let certificate = peer
        .certificate
        .as_ref()
        .filter(|_| caller.proof == Proof::Certificate);
    let user = match certificate {
        Some(it) => format!("true {:?}", [it.subject.to_string(), it.issuer.to_string()]),
        None => format!("false {}", caller.user.name()),
    };
    // A stored response is not authorised again, so it is only for a caller with the same roles.
    let roles = format!("{:?}", caller.user.roles());
    let digests = match parts
        .headers
        .get("idempotency-key")
        .filter(|_| !parts.method.is_safe())
    {
        Some(key) if key.is_empty() => {
            return Err(Error::invalid("Idempotency-Key must not be empty"));
        }
        Some(key) => Some((
            Digest::of_parts(&[b"rest", user.as_bytes(), key.as_bytes()]),
            Digest::of_parts(&[
                format!("{} {}", parts.method, parts.uri.path()).as_bytes(),
                parts.uri.query().unwrap_or_default().as_bytes(),
                &body,
                roles.as_bytes(),
            ]),
        )),
        None => None,
    };
    parts.extensions.insert(caller);
    let handler = async move {
        Error::extract(next.run(Request::from_parts(parts, body.into())).await).await
    };
    match digests {
        Some((key, request)) => app.replays.once(key, request, Box::pin(handler)).await,
        None => handler.await,
    }
}

/// An error, in the format of RFC 9457.
#[derive(Serialize, ToSchema)]
struct Problem {
    title: &'static str,
    status: u16,
    detail: String,
    /// The completion code, if there is a reason code.
    mqcc: Option<u32>,
    /// The reason code.
    mqrc: Option<u32>,
    /// The name of the reason code.
    reason: Option<&'static str>,
    object: Option<String>,
    hint: Option<String>,
}

async fn render_error(response: Response) -> Response {
    Error::extract(response).await.unwrap_or_else(|error| {
        let problem = Problem {
            title: error.status.canonical_reason().unwrap_or_default(),
            status: error.status.as_u16(),
            detail: error.to_string(),
            mqcc: error.reason.map(|_| 2),
            mqrc: error.reason.map(ReasonCode::get),
            reason: error.reason.and_then(ReasonCode::name),
            hint: error.hint(),
            object: error.object,
        };
        with_advice((error.status, [(CONTENT_TYPE, PROBLEM_JSON)], Json(problem)).into_response())
    })
}
