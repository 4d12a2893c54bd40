//! The two REST APIs: the paths of IBM MQ, and FerryMQ's own.

mod ibm;
mod json;
mod native;
mod trace;

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::FromRequestParts;
use axum::http::header::{RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode};
use axum::response::AppendHeaders;
use axum::response::Response;
use ferrymq_authority::Permission;
use ferrymq_proto::v1;
use ferrymq_transport::PeerInfo;
use ferrymq_types::MESSAGE_LENGTH_MAX;

use self::json::parse_json;
use crate::app::App;
use crate::client::messaging;
use crate::error::{Error, Result};
use crate::guard::{header, is_cross_site};
use crate::node::{Interface, Principal};

/// The longest request body of an authenticated caller.
const BODY_BYTES_MAX: usize = 16 << 20;
/// A browser does not send a custom header to another origin, so any value is enough.
const CSRF_HEADER: &str = "ibm-mq-rest-csrf-token";

pub(crate) fn routes(app: &Arc<App>) -> Router {
    ibm::routes(app).merge(native::routes(app))
}

/// How a caller is authenticated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Proof {
    Header,
    Cookie,
    Certificate,
}

/// The authenticated user of a request.
#[derive(Debug, Clone)]
struct Caller {
    app: Arc<App>,
    user: Arc<dyn Principal>,
    proof: Proof,
    address: SocketAddr,
}

impl Caller {
    async fn authenticate(app: Arc<App>, peer: &PeerInfo, request: &Parts) -> Result<Self> {
        let address = peer.address;
        if let Some(authorization) = header(&request.headers, "authorization") {
            app.node.check_address(address, Interface::Rest)?;
            let user = app
                .node
                .sign_in(authorization, peer.address, Interface::Rest)
                .await
                .map_err(Error::sign_in_failed)?;
            return Ok(Self {
                app,
                user,
                proof: Proof::Header,
                address,
            });
        }
        let session = app.sessions.find(&request.headers, Interface::Rest);
        if session.is_none() && peer.certificate.is_some() {
            return Self::of_certificate(app, peer, request);
        }
        // The queue managers check the address of the sign-in, which may be another.
        app.node
            .check_address_for_cluster(address, Interface::Rest)?;
        let session = session.ok_or_else(|| {
            Error::new(
                StatusCode::UNAUTHORIZED,
                "send an Authorization header, a client certificate, or a current cookie from /ibmmq/rest/v2/login",
            )
        })?;
        Ok(Self {
            app,
            user: Arc::clone(&session.user),
            proof: Proof::Cookie,
            address,
        })
    }

    fn of_certificate(app: Arc<App>, peer: &PeerInfo, request: &Parts) -> Result<Self> {
        app.node.check_address(peer.address, Interface::Rest)?;
        let refused = |text| Error::new(StatusCode::UNAUTHORIZED, text);
        // Unlike the cookie, a browser also sends its certificate on behalf of other sites.
        if is_cross_site(&request.headers) {
            return Err(refused(
                "a client certificate does not sign in a request from another site",
            ));
        }
        let user = app.node.sign_in_with_certificate(peer, Interface::Rest);
        Ok(Self {
            user: user.map_err(|_| refused("the client certificate has no role and names no user, or its user is disabled; send an Authorization header"))?,
            app,
            proof: Proof::Certificate,
            address: peer.address,
        })
    }

    /// Guards status that this crate caches, which no queue manager can guard.
    fn require_cached_status(&self) -> Result<()> {
        self.user.require(Permission::Display)?;
        self.check_address_for_cluster()
    }

    fn check_address_for_cluster(&self) -> Result<()> {
        let node = &self.app.node;
        Ok(node.check_address_for_cluster(self.address, Interface::Rest)?)
    }

    /// A destructive get outside a unit of work, at the queue's home if it has one.
    async fn get(&self, mut request: v1::GetRequest) -> Result<Option<v1::Message>> {
        request.queue_manager = match self.get_at(request.clone()).await {
            Err(error) => error.into_home()?,
            got => return got,
        };
        self.get_at(request).await
    }

    async fn get_at(&self, request: v1::GetRequest) -> Result<Option<v1::Message>> {
        let mut client = messaging(&*self.user, &request.queue_manager).await?;
        let request = v1::GetRequest {
            length_max: MESSAGE_LENGTH_MAX,
            properties: v1::PropertyOption::InDescriptor.into(),
            fail_if_quiescing: true,
            ..request
        };
        Ok(match client.get(request).await?.into_inner().result {
            Some(v1::get_response::Result::Message(message)) => Some(message),
            Some(v1::get_response::Result::None(_)) | None => None,
        })
    }
}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = StatusCode;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, StatusCode> {
        parts.extensions.remove().ok_or(StatusCode::UNAUTHORIZED)
    }
}

/// A header for each warning of an MQSC command, such as a missing target.
fn warnings(
    report: &ferrymq_proto::admin_v1::RunMqscResponse,
) -> AppendHeaders<Vec<(&'static str, String)>> {
    let lines = report.lines.iter().filter(|it| {
        it.split_once(": ")
            .is_some_and(|(id, _)| id.starts_with("FMQ") && id.ends_with('W'))
    });
    let ascii = |line: &String| line.replace(|it: char| !(' '..='~').contains(&it), "?");
    AppendHeaders(lines.map(|it| ("ferrymq-warning", ascii(it))).collect())
}

fn check_csrf_header(request: &Parts) -> Result<()> {
    if request.method.is_safe() || request.headers.contains_key(CSRF_HEADER) {
        return Ok(());
    }
    Err(Error::new(
        StatusCode::FORBIDDEN,
        format!("the request needs the header {CSRF_HEADER}, with any value"),
    ))
}

/// Adds the header that HTTP expects with an error status.
fn with_advice(mut response: Response) -> Response {
    let (name, value) = match response.status() {
        StatusCode::UNAUTHORIZED => (
            WWW_AUTHENTICATE,
            "Basic realm=\"FerryMQ\", charset=\"UTF-8\"",
        ),
        StatusCode::TOO_MANY_REQUESTS => (RETRY_AFTER, "2"),
        _ => return response,
    };
    response
        .headers_mut()
        .insert(name, HeaderValue::from_static(value));
    response
}

/// An expiry in tenths of a second, rounded up.
fn expiry_tenths(ms: u64) -> Result<u32> {
    let tenths = u32::try_from(ms.div_ceil(100))
        .ok()
        .filter(|tenths| (1..=ferrymq_types::ATTRIBUTE_MAX).contains(tenths));
    tenths
        .ok_or_else(|| Error::invalid("the expiry must be between 1 and 99999999900 milliseconds"))
}
