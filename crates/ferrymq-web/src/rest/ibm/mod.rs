//! The REST paths of IBM MQ, so that existing scripts work.
//!
//! Source: IBM MQ, "REST API resources".

mod attributes;
mod channels;
mod fields;
mod headers;
mod indent;
mod listing;
mod messaging;
mod mqsc;
mod queues;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{DefaultBodyLimit, Path, Request, State};
use axum::http::header::CONTENT_LENGTH;
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::{Next, from_fn_with_state, map_response};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get, post};
use axum::{Extension, Json, Router};
use ferrymq_authority::Role;
use ferrymq_operations::Operations as _;
use ferrymq_transport::PeerInfo;
use ferrymq_types::ReasonCode;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{BODY_BYTES_MAX, Caller, Proof, check_csrf_header, parse_json, with_advice};
use crate::app::App;
use crate::error::{Error, Result};
use crate::guard::{header, read_body};
use crate::node::Interface;
use crate::sessions::{SIGN_IN_BYTES_MAX, basic_authorization};

/// The number in `/ibmmq/rest/vN`.
#[derive(Debug, Clone, Copy)]
struct Version(u8);

pub(super) fn routes(app: &Arc<App>) -> Router {
    (1..=3).fold(Router::new(), |router, version| {
        router.nest(
            &format!("/ibmmq/rest/v{version}"),
            api(app, Version(version)),
        )
    })
}

/// The resources that only version 1 has.
fn objects() -> Router<Arc<App>> {
    let queues = get(queues::list).post(queues::create);
    let queue = get(queues::list)
        .patch(queues::alter)
        .delete(queues::delete);
    Router::new()
        .route("/admin/qmgr/{qmgr}/queue", queues.clone())
        .route("/admin/qmgr/{qmgr}/queue/", queues)
        .route("/admin/qmgr/{qmgr}/queue/{name}", queue)
        .route("/admin/qmgr/{qmgr}/channel", get(channels::list))
        .route("/admin/qmgr/{qmgr}/channel/", get(channels::list))
        .route("/admin/qmgr/{qmgr}/channel/{name}", get(channels::list))
}

fn api(app: &Arc<App>, version: Version) -> Router {
    let router = if version.0 == 1 {
        objects()
    } else {
        Router::new()
    };
    router
        .route("/login", get(current_user).delete(log_out))
        .route("/admin/installation", get(installation))
        .route("/admin/qmgr", get(queue_managers))
        .route("/admin/qmgr/{qmgr}", get(queue_managers))
        .route("/admin/action/qmgr/{qmgr}/mqsc", post(mqsc::run))
        .route("/messaging/qmgr/{qmgr}/queue/{queue}/message", post(messaging::put).get(messaging::browse).delete(messaging::get))
        .route("/messaging/qmgr/{qmgr}/queue/{queue}/messagelist", get(messaging::list))
        .route("/messaging/qmgr/{qmgr}/topic/{*topic}", post(messaging::publish))
        .route("/{*unknown}", any(async || Error::not_found("there is no such resource; objects are managed with /admin/action/qmgr/{name}/mqsc")))
        .route_layer(from_fn_with_state(Arc::clone(app), admit))
        .route("/login", post(log_in))
        .layer((Extension(version), map_response(indent_json), map_response(render_error), DefaultBodyLimit::disable()))
        .with_state(Arc::clone(app))
}

async fn admit(
    State(app): State<Arc<App>>,
    Extension(peer): Extension<PeerInfo>,
    request: Request,
    next: Next,
) -> Result<Response> {
    let (mut parts, body) = request.into_parts();
    let caller = Caller::authenticate(app, &peer, &parts).await?;
    check_csrf_header(&parts)?;
    parts.extensions.insert(caller);
    let body = read_body(body, BODY_BYTES_MAX).await?;
    Ok(next.run(Request::from_parts(parts, body.into())).await)
}

async fn indent_json(response: Response) -> Response {
    // A message's own body is text/plain or binary, so it is never changed.
    if header(response.headers(), "content-type") != Some("application/json") {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    let body = axum::body::to_bytes(body, usize::MAX).await;
    let Some(value) = body.ok().and_then(|it| serde_json::from_slice(&it).ok()) else {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    parts.headers.remove(CONTENT_LENGTH);
    Response::from_parts(parts, indent::indented(&value).into())
}

async fn render_error(response: Response) -> Response {
    let error = match Error::extract(response).await {
        Ok(response) => return response,
        Err(error) => error,
    };
    let is_inhibited = matches!(
        error.reason,
        Some(ReasonCode::PUT_INHIBITED | ReasonCode::GET_INHIBITED)
    );
    let status = if is_inhibited {
        StatusCode::METHOD_NOT_ALLOWED
    } else {
        error.status
    };
    let id = match (status.as_u16(), error.reason) {
        (401, _) => "MQWB0104E",
        (403, None) => "MQWB0100E",
        (403, Some(_)) => "MQWB0103E",
        (404, _) => "MQWB0116E",
        (415 | 501, _) => "MQWB0306E",
        (429, _) => "FMQW0429E",
        (500.., _) => "MQWB0000E",
        _ => "MQWB0302E",
    };
    let entry = json!({
        "msgId": id,
        "message": format!("{id}: {error}"),
        "explanation": error.reason.and_then(ReasonCode::meaning).unwrap_or(&error.text),
        "action": error.hint().unwrap_or_else(|| "Correct the request and send it again.".to_owned()),
        "completionCode": if error.reason.is_some() { 2 } else { 0 },
        "reasonCode": error.reason.map_or(0, ReasonCode::get),
        "type": if error.reason.is_some() { "qmgr" } else { "rest" },
    });
    with_advice((status, Json(json!({"error": [entry]}))).into_response())
}

/// Whether the client accepts what IBM MQ would not send.
fn prefers_extensions(headers: &HeaderMap) -> bool {
    header(headers, "prefer")
        .is_some_and(|prefer| prefer.split(',').any(|item| item.trim() == "ferrymq"))
}

#[derive(Deserialize)]
struct Login {
    username: String,
    password: String,
}

async fn log_in(
    State(app): State<Arc<App>>,
    Extension(peer): Extension<PeerInfo>,
    body: Body,
) -> Result<Response> {
    app.node
        .check_address_for_cluster(peer.address, Interface::Rest)?;
    // The parser's own message could quote the password.
    let login = parse_json::<Login>(&read_body(body, SIGN_IN_BYTES_MAX).await?);
    let login = login.map_err(|_| {
        Error::invalid("the body must be a JSON object with the strings username and password")
    })?;
    let user = app
        .node
        .sign_in(
            &basic_authorization(&login.username, &login.password),
            peer.address,
            Interface::Rest,
        )
        .await;
    let cookie = app
        .sessions
        .create(user.map_err(Error::sign_in_failed)?, Interface::Rest)?;
    Ok((StatusCode::NO_CONTENT, cookie).into_response())
}

async fn log_out(caller: Caller, headers: HeaderMap) -> Response {
    (
        StatusCode::NO_CONTENT,
        caller.app.sessions.end(&headers, Interface::Rest),
    )
        .into_response()
}

async fn current_user(caller: Caller) -> Json<Value> {
    let roles = caller.user.roles().iter().map(|role| match role {
        Role::Administrator => "MQWebAdmin",
        Role::ReadOnly => "MQWebAdminRO",
        other => other.as_str(),
    });
    let roles: Vec<_> = roles.chain(["MQWebUser"]).collect();
    let mechanism = match caller.proof {
        Proof::Header => "basic",
        Proof::Cookie => "form",
        Proof::Certificate => "clientCertificate",
    };
    Json(
        json!({"user": [{"name": caller.user.name(), "role": roles, "authenticationMechanism": mechanism}]}),
    )
}

async fn installation() -> Json<Value> {
    Json(
        json!({"installation": [{"name": "FerryMQ", "version": env!("CARGO_PKG_VERSION"), "platform": "unix"}]}),
    )
}

async fn queue_managers(caller: Caller, name: Option<Path<String>>) -> Result<Json<Value>> {
    let client = caller.user.client();
    let mut names: Vec<_> = client
        .members()
        .await?
        .members
        .into_iter()
        .flat_map(|member| member.queue_managers)
        .collect();
    if let Some(Path(name)) = name {
        names.retain(|known| *known == name);
        if names.is_empty() {
            return Err(Error::of(
                ReasonCode::Q_MGR_NAME_ERROR,
                format!("the cluster has no queue manager {name}"),
            ));
        }
    }
    // The cheapest call that the queue manager itself has to answer.
    let answers = futures::future::join_all(names.iter().map(|name| client.jobs(name))).await;
    let states = names.iter().zip(answers).map(|(name, answer)| json!({"name": name, "state": if answer.is_ok() { "running" } else { "stateNotAvailable" }}));
    Ok(Json(json!({"qmgr": states.collect::<Value>()})))
}
