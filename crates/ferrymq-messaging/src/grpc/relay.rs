//! Passes the calls of applications to the node that runs their queue manager, without decoding them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{self, HeaderMap, HeaderValue};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use ferrymq_proto::member_v1::RelayKind;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::host::Host;
use ferrymq_runtime::network::CONNECT_TIMEOUT;
use ferrymq_transport::{Connection, PeerInfo, Target};
use ferrymq_types::{QueueManagerName, ReasonCode};
use futures::StreamExt as _;
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt as _, BodyStream, StreamBody};
use parking_lot::Mutex;
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::metadata::MetadataMap;
use tonic::service::Routes;
use tonic::transport::Channel;
use tower::ServiceExt as _;

use super::deadline::Deadline;
use super::service::named_in_metadata;
use super::{QUEUE_MANAGER_KEY, default_name, queues};
use crate::relay::{HOLD, Relays, Unrelayed};

/// Marks a call of `Discovery` whose client would be relayed.
#[derive(Debug, Clone, Copy)]
pub struct MayRelay;

/// The relays of one client connection.
#[derive(Default)]
struct Links(Mutex<BTreeMap<QueueManagerName, Arc<OnceCell<Link>>>>);

#[derive(Clone)]
struct Link {
    channel: Channel,
    other_end: PeerInfo,
    outdated: CancellationToken,
}

/// Wraps the routes of `listen.mq`. It must be the outermost layer, because the other node applies every limit and check.
pub fn apply(relays: &Arc<Relays>, routes: Routes) -> Routes {
    let layer = from_fn_with_state(relays.clone(), serve);
    routes.into_axum_router().layer(layer).into()
}

async fn serve(State(relays): State<Arc<Relays>>, request: Request, next: Next) -> Response {
    let (mut head, body) = request.into_parts();
    let (uri, host) = (head.uri.clone(), relays.replication().host());
    let (service, method) = uri.path().rsplit_once('/').unwrap_or_default();
    let is_queues = service == "/ferrymq.queues.v1.Queues";
    if service == "/ferrymq.v1.Discovery" && accepts_relay(host, &head) {
        head.extensions.insert(MayRelay);
    }
    let is_messaging = matches!(service, "/ferrymq.v1.Messaging" | "/ferrymq.v1.Balancing");
    if is_queues || (is_messaging && accepts_relay(host, &head)) {
        let metadata = MetadataMap::from_headers(std::mem::take(&mut head.headers));
        let call = tonic::Request::from_parts(metadata, tonic::Extensions::new(), ());
        let name = match named_in_metadata(&call) {
            _ if is_queues => queues::queue_manager(host, &call).ok(),
            "" => default_name(host, &call),
            name => QueueManagerName::new(name).ok(),
        };
        let deadline = Deadline::of(call.metadata());
        head.headers = call.into_parts().0.into_headers();
        if let Some((name, peer)) = name.zip(head.extensions.get::<PeerInfo>())
            && relays.is_needed(peer, &name)
        {
            // These two are for a client that is choosing among addresses.
            let hold = match method {
                "Handshake" | "GetChannelTable" => Duration::ZERO,
                _ => deadline.map_or(HOLD, |it| it.wait_left().min(HOLD)),
            };
            let link = Box::pin(link(&relays, &name, peer.clone(), hold)).await;
            if let Some(deadline) = deadline {
                set(&mut head.headers, "grpc-timeout", &deadline.header());
            }
            match link {
                Ok(link) => {
                    set(&mut head.headers, QUEUE_MANAGER_KEY, name.as_str());
                    let request = Request::from_parts(head, body);
                    return Box::pin(link.forward(request, is_queues)).await;
                }
                // An administrator gets the table from any node.
                Err(Unrelayed::Failed(error)) if method != "GetChannelTable" => {
                    return error.to_descriptive_status().into_http();
                }
                Err(Unrelayed::Here | Unrelayed::Failed(_)) => {}
            }
        }
    }
    next.run(Request::from_parts(head, body)).await
}

/// A client that asks for a redirect gets one, unless it has dialled a load balancer.
fn accepts_relay(host: &Host, head: &http::request::Parts) -> bool {
    let is_balancer = |dialled: Target| {
        let mut all = host.config().advertise.load_balancers().into_iter();
        all.any(|it| it.port == dialled.port && it.host.eq_ignore_ascii_case(&dialled.host))
    };
    let dialled = || head.uri.authority()?.as_str().parse().ok();
    head.headers
        .get("ferrymq-redirect")
        .is_none_or(|it| it != "true")
        || dialled().is_some_and(is_balancer)
}

fn set(headers: &mut HeaderMap, key: &'static str, value: &str) {
    if let Ok(value) = HeaderValue::from_str(value) {
        headers.insert(key, value);
    }
}

/// The relay of a client connection to a queue manager, which its first call opens.
async fn link(
    relays: &Arc<Relays>,
    name: &QueueManagerName,
    peer: PeerInfo,
    hold: Duration,
) -> Result<Link, Unrelayed> {
    let (links, until) = (peer.state::<Links>(), Instant::now() + hold);
    let cell = {
        let mut links = links.0.lock();
        let is_over =
            |link: &Link| link.outdated.is_cancelled() || link.other_end.is_disconnected();
        links.retain(|_, cell| !cell.get().is_some_and(is_over));
        links.entry(name.clone()).or_default().clone()
    };
    let opening = cell.get_or_try_init(|| async {
        let relay = relays
            .open(name, &peer, (RelayKind::Grpc, None), until)
            .await?;
        let other_end = relay.io.peer().clone();
        let connection = Connection::over_relay(relay.io).await;
        Ok(Link {
            channel: connection
                .map_err(|_| Unrelayed::Failed(broken()))?
                .channel(),
            other_end,
            outdated: relay.outdated,
        })
    });
    // Calls that wait for the same relay try in turn.
    let opened = timeout_at(until + CONNECT_TIMEOUT, opening).await;
    opened.map_err(|_| Unrelayed::Failed(broken()))?.cloned()
}

impl Link {
    /// gRPC repeats no call whose response has begun, so a response of `Queues` leaves only once it is complete.
    async fn forward(self, mut request: Request, is_queues: bool) -> Response {
        request.extensions_mut().clear();
        let sent = self.channel.oneshot(request.map(tonic::body::Body::new));
        let Ok(response) = sent.await else {
            self.outdated.cancel();
            return broken().to_descriptive_status().into_http();
        };
        let (head, body) = response.into_parts();
        if body.is_end_stream() {
            return Response::from_parts(head, Body::empty());
        }
        if is_queues {
            return match body.collect().await {
                Ok(whole) => Response::from_parts(head, Body::new(whole)),
                Err(_) => broken().to_descriptive_status().into_http(),
            };
        }
        let frames = BodyStream::new(body).map(|frame| {
            frame.or_else(|_| {
                let mut trailers = HeaderMap::new();
                broken().to_descriptive_status().add_header(&mut trailers)?;
                Ok::<_, Status>(Frame::trailers(trailers))
            })
        });
        Response::from_parts(head, Body::new(StreamBody::new(frames)))
    }
}

/// 2009, as if the client's own connection had broken: the call may have taken effect.
fn broken() -> CallError {
    let text = "the relay to the queue manager's node has ended, so the call may have taken effect; connect again";
    call_error_with(ReasonCode::CONNECTION_BROKEN, text)
}
