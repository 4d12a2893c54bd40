//! The middleware in front of all services. It verifies credentials, which takes time, so that the services can decide without waiting.

use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use bytes::Bytes;
use ferrymq_proto::status::CallError;
use ferrymq_transport::{Condition, PeerInfo};
use http_body::{Frame, SizeHint};
use tonic::service::Routes;
use tonic::{Code, Status};

use super::principal::Credentials;
use super::{Operation, Security, SignedIn, refused};
use crate::audit::{Actor, Interface, Origin};

/// The security context of one call, in the request's extensions. It lives until the response has been sent.
#[derive(Debug)]
pub struct Call {
    pub(super) origin: Origin,
    pub(super) credentials: Credentials,
    failure_delay: OnceLock<Duration>,
    audited: OnceLock<(Actor, Operation)>,
    condition: OnceLock<Condition>,
}

impl Call {
    const fn new(origin: Origin, credentials: Credentials) -> Self {
        Self {
            origin,
            credentials,
            failure_delay: OnceLock::new(),
            audited: OnceLock::new(),
            condition: OnceLock::new(),
        }
    }

    /// Verifies credentials, which have the form of an `Authorization` header. Admission decides whether wrong ones matter.
    ///
    /// # Errors
    /// 2537 if too many checks are pending.
    pub async fn authenticate(
        security: &Security,
        peer: &PeerInfo,
        interface: Interface,
        authorization: Option<&str>,
    ) -> Result<Self, CallError> {
        let origin = Origin::new(peer.address, interface);
        let Some(authorization) = authorization else {
            return Ok(Self::new(origin, Credentials::Absent));
        };
        let verified = security
            .authenticator
            .authenticate(authorization, peer.address);
        let credentials = Box::pin(verified).await?;
        if let Credentials::Valid(principal) = &credentials {
            security
                .actor(&principal.name, origin)
                .signed_in(principal.mechanism.as_str());
        }
        Ok(Self::new(origin, credentials))
    }

    /// Sleeps if wrong credentials were refused. A listener awaits this before it answers.
    pub async fn wait_before_answer(&self) {
        if let Some(delay) = self.failure_delay.get() {
            tokio::time::sleep(*delay).await;
        }
    }

    /// Fails with 2035 for a request that has not passed [`guard`].
    pub fn of<T>(request: &tonic::Request<T>) -> Result<&Arc<Self>, CallError> {
        request.extensions().get().ok_or_else(refused)
    }

    /// The user whose password or token was right.
    pub fn verified_user(&self) -> Option<&str> {
        match &self.credentials {
            Credentials::Valid(principal) => Some(&principal.name),
            Credentials::Absent | Credentials::Invalid { .. } => None,
        }
    }

    /// Holds the response back, to slow down password guessing.
    pub(super) fn delay_response(&self, delay: Duration) {
        self.failure_delay.get_or_init(|| delay);
    }

    /// Adds an audit entry if the service answers with an error.
    pub(super) fn audit_failure(&self, actor: Actor, operation: Operation) {
        self.audited.get_or_init(|| (actor, operation));
    }

    /// Keeps a condition on the connection in force until the call ends.
    pub(super) fn keep(&self, condition: Condition) {
        self.condition.get_or_init(|| condition);
    }

    /// Looks for an error status in the headers or trailers of the response.
    fn observe(&self, headers: &http::HeaderMap) {
        if let Some((actor, operation)) = self.audited.get()
            && let Some(status) =
                Status::from_header_map(headers).filter(|status| status.code() != Code::Ok)
        {
            let detail = CallError::from_status(&status).reason.to_string();
            actor.failed(operation.to_action().with(&detail));
        }
    }
}

/// Gives every call to `routes` its [`Call`].
pub fn guard(security: &Arc<Security>, routes: Routes) -> Routes {
    let layer = from_fn_with_state(Arc::clone(security), serve);
    routes.into_axum_router().route_layer(layer).into()
}

async fn serve(State(security): State<Arc<Security>>, request: Request, next: Next) -> Response {
    let (mut head, body) = request.into_parts();
    let call = match authenticate(&security, &head).await {
        Ok(call) => Arc::new(call),
        Err(error) => return error.to_status().into_http(),
    };
    head.headers.remove(http::header::AUTHORIZATION);
    head.extensions.insert(Arc::clone(&call));
    let response = next.run(Request::from_parts(head, body)).await;
    call.observe(response.headers());
    call.wait_before_answer().await;
    response.map(|body| Body::new(CallBody { body, call }))
}

async fn authenticate(security: &Security, head: &http::request::Parts) -> Result<Call, CallError> {
    if let Some(user) = head.extensions.get::<SignedIn>() {
        return Ok(Call::new(user.origin, user.credentials(security)));
    }
    let peer = head.extensions.get::<PeerInfo>().ok_or_else(refused)?;
    let header = head.headers.get(http::header::AUTHORIZATION);
    let authorization = header.map(|header| header.to_str().unwrap_or_default());
    Call::authenticate(security, peer, Interface::Grpc, authorization).await
}

/// A response body that keeps its [`Call`] alive.
struct CallBody {
    body: Body,
    call: Arc<Call>,
}

impl http_body::Body for CallBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        if let Poll::Ready(Some(Ok(frame))) = &polled
            && let Some(trailers) = frame.trailers_ref()
        {
            self.call.observe(trailers);
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
