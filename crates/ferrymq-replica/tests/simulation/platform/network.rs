//! Carries encoded gRPC calls between nodes, in place of HTTP/2 and TCP.
//!
//! The frames of one call keep their order, and calls overtake each other. A blocked route holds frames and delivers them late.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt as _, stream};
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tonic::body::Body;
use tonic::codegen::{Service, StdError, http};
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Status};

use super::scheduler::{self, Process, Task, random_millis};
use super::time::{Elapsed, Instant, sleep, timeout};
use crate::{Connecting, Replicas, Transport};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

static ROUTES: Mutex<BTreeMap<(u64, u64), Arc<Route>>> = Mutex::new(BTreeMap::new());
static LISTENERS: Mutex<BTreeMap<u64, (Process, Replicas)>> = Mutex::new(BTreeMap::new());

/// Forgets all routes.
pub fn reset() {
    ROUTES.lock().clear();
}

/// Serves the replicas of the current process until it ends.
pub fn listen() -> Replicas {
    struct Listening(u64);

    impl Drop for Listening {
        fn drop(&mut self) {
            let listener = LISTENERS.lock().remove(&self.0);
            drop(listener);
        }
    }

    let process = Process::current();
    let replicas = Replicas::new(Arc::new(Identity(process.node())));
    LISTENERS
        .lock()
        .insert(process.node(), (process, replicas.clone()));
    let listening = Listening(process.node());
    process.spawn(std::future::pending().map(move |()| drop(listening)));
    replicas
}

#[derive(Debug)]
struct Identity(u64);

#[tonic::async_trait]
impl Transport for Identity {
    fn node(&self) -> u64 {
        self.0
    }

    fn connect(&self, _: u64) -> Connecting {
        unreachable!("connections are opened through `platform::connect`")
    }

    fn headers(&self, _: u64) -> Result<MetadataMap, Status> {
        Ok(MetadataMap::new())
    }

    async fn admit(&self, _: &MetadataMap, _: &Extensions) -> Result<(), Status> {
        Ok(())
    }
}

/// One direction between two nodes.
#[derive(Debug, Default)]
pub struct Route {
    is_blocked: watch::Sender<bool>,
    delay_millis_max: Mutex<u64>,
    /// The tasks that send on it.
    senders: Mutex<Vec<Task>>,
}

impl Route {
    pub fn between(from: u64, to: u64) -> Arc<Self> {
        ROUTES.lock().entry((from, to)).or_default().clone()
    }

    pub fn set_blocked(&self, is_blocked: bool) {
        self.is_blocked.send_replace(is_blocked);
    }

    pub fn set_delay(&self, millis_max: u64) {
        *self.delay_millis_max.lock() = millis_max;
    }

    /// Breaks the calls in progress.
    pub fn cut(&self) {
        let senders = std::mem::take(&mut *self.senders.lock());
        senders.into_iter().for_each(Task::abort);
    }

    /// When a frame that is sent now is due.
    fn arrival(&self) -> Duration {
        scheduler::now() + random_millis(0..1 + *self.delay_millis_max.lock())
    }

    async fn deliver_at(&self, arrival: Duration) {
        sleep(arrival.saturating_sub(scheduler::now())).await;
        if *self.is_blocked.borrow() {
            drop(self.is_blocked.subscribe().wait_for(|is| !is).await);
            // TCP retransmits at different times on different connections.
            sleep(random_millis(0..200)).await;
        }
    }

    async fn travel(&self) {
        self.deliver_at(self.arrival()).await;
    }
}

enum Packet {
    Response(http::response::Parts),
    Frame(Frame<Bytes>),
    End,
}

struct Outgoing(Arc<Route>, mpsc::UnboundedSender<(Duration, Packet)>);

struct Incoming(Arc<Route>, mpsc::UnboundedReceiver<(Duration, Packet)>);

fn pipe(route: &Arc<Route>) -> (Outgoing, Incoming) {
    let (sender, receiver) = mpsc::unbounded_channel();
    (
        Outgoing(route.clone(), sender),
        Incoming(route.clone(), receiver),
    )
}

impl Outgoing {
    fn send(&self, packet: Packet) -> Option<()> {
        self.1.send((self.0.arrival(), packet)).ok()
    }

    async fn send_body(&self, mut body: Body) -> Option<()> {
        while let Some(frame) = body.frame().await {
            self.send(Packet::Frame(frame.ok()?))?;
        }
        self.send(Packet::End)
    }
}

impl Incoming {
    /// `None` if the sender has gone.
    async fn receive(&mut self) -> Option<Packet> {
        let Some((arrival, packet)) = self.1.recv().await else {
            self.0.travel().await;
            return None;
        };
        self.0.deliver_at(arrival).await;
        Some(packet)
    }

    fn into_body(self, activity: Activity) -> Body {
        let frames = stream::unfold((self, activity), |(mut this, activity)| async move {
            let frame = match this.receive().await {
                Some(Packet::Frame(frame)) => Ok(frame),
                Some(Packet::End) => return None,
                Some(Packet::Response(_)) | None => Err(connection_reset()),
            };
            *activity.0.lock() = scheduler::now();
            Some((frame, (this, activity)))
        });
        Body::new(StreamBody::new(futures::StreamExt::fuse(frames)))
    }
}

fn connection_reset() -> io::Error {
    io::ErrorKind::ConnectionReset.into()
}

/// A connection to one process.
#[derive(Debug, Clone)]
pub struct Channel {
    server: Process,
    out: Arc<Route>,
    back: Arc<Route>,
    activity: Activity,
}

type Opening = BoxFuture<'static, Result<Channel, StdError>>;

pub fn connect(transport: &dyn Transport, node: u64) -> Opening {
    let out = Route::between(transport.node(), node);
    let back = Route::between(node, transport.node());
    Box::pin(async move {
        timeout(CONNECT_TIMEOUT, out.travel().then(|()| back.travel())).await?;
        Ok(Channel {
            server: LISTENERS.lock().get(&node).ok_or("connection refused")?.0,
            out,
            back,
            activity: Activity::default(),
        })
    })
}

async fn serve(request: http::Request<Body>, responses: &Outgoing) -> Option<()> {
    let replicas = LISTENERS.lock()[&Process::current().node()].1.clone();
    let call = if request.uri().path().ends_with("/RunBatch") {
        replicas.batch_service().call(request)
    } else {
        replicas.service().call(request)
    };
    let (head, body) = call.await.ok()?.into_parts();
    responses.send(Packet::Response(head))?;
    responses.send_body(body).await
}

impl Service<http::Request<Body>> for Channel {
    type Response = http::Response<Body>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let ((requests, received), (responses, mut answers)) = (pipe(&self.out), pipe(&self.back));
        let (head, body) = request.into_parts();
        let client = Process::current().spawn(async move {
            requests.send_body(body).await;
        });
        let request = http::Request::from_parts(head, received.into_body(self.activity.clone()));
        let (out, activity) = (self.out.clone(), self.activity.clone());
        let server = self.server.spawn(async move {
            out.travel().await;
            tokio::select! {
                _ = serve(request, &responses) => {}
                () = responses.1.closed().then(|()| out.travel()) => {}
            }
        });
        self.out.senders.lock().push(client);
        self.back.senders.lock().push(server);
        Box::pin(async move {
            let Some(Packet::Response(head)) = answers.receive().await else {
                return Err(connection_reset());
            };
            Ok(http::Response::from_parts(
                head,
                answers.into_body(activity),
            ))
        })
    }
}

/// When a connection last delivered a frame.
#[derive(Debug, Clone, Default)]
pub struct Activity(Arc<Mutex<Duration>>);

impl Activity {
    pub async fn watch(self, opening: Opening) -> Result<Channel, StdError> {
        let mut channel = opening.await?;
        channel.activity = self;
        Ok(channel)
    }

    pub fn last_progress(&self) -> Instant {
        Instant::now() - (scheduler::now() - *self.0.lock())
    }

    /// Frames arrive whole, so no transfer extends the limit.
    pub async fn timeout<F: Future>(&self, limit: Duration, call: F) -> Result<F::Output, Elapsed> {
        timeout(limit, call).await
    }
}
