//! Checks that apply to every request, and headers that every response carries.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Extension;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use ferrymq_transport::PeerInfo;
use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::time::timeout_at;

use crate::app::App;
use crate::error::{Error, Result};
use crate::node::Interface;

/// The time that a client has for each [`BODY_STEP_BYTES`] of a request body.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// One step holds a sign-in, so a client without credentials gets no more time.
const BODY_STEP_BYTES: usize = 16 * 1024;

/// A body up to this length is read for so long, even if the response does not depend on it.
const DISCARDED_BYTES_MAX: usize = 64 * 1024;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);

/// Set unless the handler set them.
const DEFAULT_HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'self'; object-src 'none'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
];

pub(crate) async fn check(
    State(app): State<Arc<App>>,
    Extension(peer): Extension<PeerInfo>,
    request: Request,
    next: Next,
) -> Response {
    let started = Instant::now();
    let (request, unread) = keep_short_body(request);
    let mut response = match refusal(&app, &peer, &request) {
        Some(why) => (StatusCode::FORBIDDEN, why).into_response(),
        None => next.run(request).await,
    };
    if let Some(body) = unread.and_then(|unread| take(&unread)) {
        let discard = axum::body::to_bytes(body, DISCARDED_BYTES_MAX);
        // The response is sent whether or not the body arrives.
        drop(tokio::time::timeout(DISCARD_TIMEOUT, discard).await);
    }
    let headers = response.headers_mut();
    for (name, value) in DEFAULT_HEADERS {
        headers
            .entry(name)
            .or_insert(HeaderValue::from_static(value));
    }
    if header(headers, "content-type") == Some("text/event-stream") {
        // Otherwise nginx holds the events back until its buffer is full.
        headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    }
    let milliseconds = started.elapsed().as_secs_f64() * 1000.0;
    if let Ok(timing) = format!("total;dur={milliseconds:.0}").parse() {
        headers.insert("server-timing", timing);
    }
    response
}

type Unread = Arc<Mutex<Option<Body>>>;

fn take(unread: &Unread) -> Option<Body> {
    unread.lock().take()
}

/// Keeps a short body until the handler reads it. Dropping an unread body resets an HTTP/2 stream, and curl then reports a protocol
/// error in place of the refusal.
fn keep_short_body(request: Request) -> (Request, Option<Unread>) {
    let length = header(request.headers(), "content-length").and_then(|text| text.parse().ok());
    if !length.is_some_and(|length: usize| (1..=DISCARDED_BYTES_MAX).contains(&length)) {
        return (request, None);
    }
    let (parts, body) = request.into_parts();
    let unread = Arc::new(Mutex::new(Some(body)));
    let shared = Arc::clone(&unread);
    let data = stream::once(async move { take(&shared).unwrap_or_default().into_data_stream() });
    let request = Request::from_parts(parts, Body::from_stream(data.flatten()));
    (request, Some(unread))
}

/// The Host check defeats DNS rebinding, and the Origin check cross-site requests.
fn refusal(app: &App, peer: &PeerInfo, request: &Request) -> Option<String> {
    let headers = request.headers();
    let authority = request.uri().authority().cloned();
    let authority = authority.or_else(|| header(headers, "host")?.parse::<Authority>().ok());
    let Some(authority) = authority.filter(|authority| is_own_host(app, peer, authority.host()))
    else {
        return Some(
            "This host name is not in the node's certificate. To use it, add it to listen.https_hosts.\n".to_owned(),
        );
    };
    let is_console = request.uri().path().starts_with("/console");
    if is_console
        && app
            .node
            .check_address_for_cluster(peer.address, Interface::Console)
            .is_err()
    {
        return Some("Requests from this address are refused.\n".to_owned());
    }
    // A proxy may terminate TLS in front of a plain loopback listener.
    let is_own_origin = |origin: &HeaderValue| {
        let own = ["https", app.site.scheme()].map(|scheme| format!("{scheme}://{authority}"));
        own.iter()
            .any(|own| origin.as_bytes().eq_ignore_ascii_case(own.as_bytes()))
    };
    if let Some(origin) = headers.get("origin").filter(|it| !is_own_origin(it)) {
        let origin = String::from_utf8_lossy(origin.as_bytes());
        return Some(format!(
            "Requests from another origin are refused: Origin is {:.200}, but Host is {authority}. \
             A proxy must pass on the Host header with its port. In nginx: proxy_set_header Host $http_host;\n",
            origin.escape_debug().to_string()
        ));
    }
    (is_cross_site(headers) && !request.method().is_safe())
        .then(|| "Requests from another origin are refused.\n".to_owned())
}

/// Whether the browser says that a page of another origin caused the request.
pub(crate) fn is_cross_site(headers: &HeaderMap) -> bool {
    matches!(
        header(headers, "sec-fetch-site"),
        Some("cross-site" | "same-site")
    )
}

fn is_own_host(app: &App, peer: &PeerInfo, host: &str) -> bool {
    let host = host.trim_matches(['[', ']']);
    let is_local = match host.parse::<IpAddr>() {
        Ok(ip) => {
            ip.is_loopback()
                || peer
                    .local_address
                    .is_some_and(|local| local.ip().to_canonical() == ip)
        }
        Err(_) => host.eq_ignore_ascii_case("localhost"),
    };
    is_local || app.node.has_host_name(host)
}

/// A header's value, if it is present and is UTF-8.
pub(crate) fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    std::str::from_utf8(headers.get(name)?.as_bytes()).ok()
}

/// Reads a request body within the size and time limits.
pub(crate) async fn read_body(body: Body, bytes_max: usize) -> Result<Bytes> {
    read_in_steps(body, bytes_max, BODY_TIMEOUT).await
}

async fn read_in_steps(body: Body, bytes_max: usize, step: Duration) -> Result<Bytes> {
    let late = |_| {
        Error::new(
            StatusCode::REQUEST_TIMEOUT,
            "the request body did not arrive in time",
        )
    };
    let (mut parts, mut bytes) = (body.into_data_stream(), Vec::new());
    let mut deadline = Instant::now() + step;
    while let Some(part) = timeout_at(deadline.into(), parts.next())
        .await
        .map_err(late)?
    {
        let Some(part) = part
            .ok()
            .filter(|part| bytes.len() + part.len() <= bytes_max)
        else {
            let text = format!("the request body is incomplete or longer than {bytes_max} bytes");
            return Err(Error::new(StatusCode::PAYLOAD_TOO_LARGE, text));
        };
        if bytes.len() % BODY_STEP_BYTES + part.len() >= BODY_STEP_BYTES {
            deadline = Instant::now() + step;
        }
        bytes.extend_from_slice(&part);
    }
    // A message may keep this buffer for long, so its spare room is freed.
    Ok(bytes.into_boxed_slice().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_slow_body_is_read_and_a_stalled_one_is_not() {
        let step = Duration::from_secs(2);
        let parts = || {
            stream::iter(0..12).then(move |_| async move {
                tokio::time::sleep(step / 10).await;
                std::io::Result::Ok(vec![0; BODY_STEP_BYTES])
            })
        };
        let read = |body| read_in_steps(body, usize::MAX, step);
        let stalled = Body::from_stream(parts().take(1).chain(stream::pending()));
        let (slow, stalled) = tokio::join!(read(Body::from_stream(parts())), read(stalled));
        assert_eq!(slow.unwrap().len(), 12 * BODY_STEP_BYTES);
        assert!(stalled.is_err());
    }
}
