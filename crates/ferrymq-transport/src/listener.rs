//! Listeners: accept, shake hands within a deadline, count, and hand over to tonic.

mod inlet;

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ferrymq_tls::{ChannelHint, HandshakeOptions, PeerRole, TlsReloader};
use futures::future::BoxFuture;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinError, JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Router;

use crate::connect::RELAY;
use crate::error::{ListenError, TlsFault};
use crate::handshake::{AMQP, Established, Handshake};
use crate::keepalive::Keepalive;
use crate::limits::{ACCEPT_PAUSE, CONNECTIONS_PER_ADDRESS_MAX, HTTP1_IDLE_TIMEOUT, ServerLimits};
use crate::peer::{PeerInfo, PeerIo, Stream};
use crate::registry::ConnectionRegistry;
use crate::slots::{LimitReached, Slot, Slots};
use crate::socket::{Accepted, Socket, UNIX_ADDRESS};
pub use inlet::{Arriving, Inlet, RelayedClient};

/// Connections that are ready and wait for the server to take them.
const READY_MAX: usize = 64;

/// Refusals are logged one by one up to so many in a [`LOG_PERIOD`], then counted.
const LOG_LINES_MAX: u64 = 10;
const LOG_PERIOD: Duration = Duration::from_secs(10);

/// How a listener protects its connections.
#[derive(Debug, Clone)]
pub enum ListenerSecurity {
    /// TLS, by the files as last loaded.
    Tls(Arc<TlsReloader>),
    /// None: for loopback addresses only.
    PlainLoopback,
}

/// What a listener has seen since its start. Counters only grow.
#[derive(Debug, Default)]
pub struct ListenerStats {
    slots: Arc<Slots>,
    accepted: AtomicU64,
    refused_over_limit: AtomicU64,
    handshakes_failed: AtomicU64,
}

impl ListenerStats {
    /// Connections that are open now, handshakes included.
    #[must_use]
    pub fn open(&self) -> usize {
        self.slots.taken()
    }

    /// Connections that the kernel handed over.
    #[must_use]
    pub fn accepted(&self) -> u64 {
        self.accepted.load(Ordering::Relaxed)
    }

    /// Connections closed because there were too many.
    #[must_use]
    pub fn refused_over_limit(&self) -> u64 {
        self.refused_over_limit.load(Ordering::Relaxed)
    }

    /// Connections whose handshake failed or took too long.
    #[must_use]
    pub fn handshakes_failed(&self) -> u64 {
        self.handshakes_failed.load(Ordering::Relaxed)
    }
}

/// A connection that was refused before any call: for an event message (`MQRC_CHANNEL_SSL_ERROR`) and for the operator.
#[derive(Debug)]
pub struct Refusal {
    /// Who tried.
    pub address: SocketAddr,
    /// Why not.
    pub cause: RefusalCause,
}

/// Why a connection was refused.
#[derive(Debug, thiserror::Error)]
pub enum RefusalCause {
    /// As many connections as are allowed are open.
    #[error("too many connections")]
    TooManyConnections,
    /// The handshake took too long.
    #[error("the handshake was not finished within {0:?}")]
    HandshakeTimeout(Duration),
    /// It gave way to newer ones.
    #[error("too many handshakes at once, and this was the oldest")]
    TooManyHandshakes,
    /// The handshake failed.
    #[error("the handshake failed: {0}")]
    Tls(TlsFault),
    /// The socket failed.
    #[error("the connection failed: {0}")]
    Io(io::Error),
    /// A certificate that TLS accepts and that cannot be read for its name.
    #[error("the certificate cannot be read: {0}")]
    Certificate(ferrymq_tls::CertificateError),
}

/// A bound socket that does not accept yet.
pub struct Listener {
    socket: Socket,
    local_addr: SocketAddr,
    shared: Shared,
}

struct Shared {
    handshake: Handshake,
    limits: ServerLimits,
    per_address_max: usize,
    registry: ConnectionRegistry,
    stats: Arc<ListenerStats>,
    refusals: Option<mpsc::Sender<Refusal>>,
    /// Cancelled when the listener is told to stop.
    shutdown: CancellationToken,
    /// Cancelled when all connections must end.
    cut: CancellationToken,
}

/// Where connections go after their handshake.
#[derive(Clone)]
struct Ready {
    /// `None` if the listener serves AMQP only.
    http: Option<mpsc::Sender<io::Result<PeerIo>>>,
    other: mpsc::Sender<PeerIo>,
}

/// Serves one connection that does not speak HTTP. It keeps its own deadlines, and should end when its token is cancelled; after the grace period it is dropped.
pub type ServeStream = Box<dyn Fn(PeerIo, CancellationToken) -> BoxFuture<'static, ()> + Send>;

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Listener")
            .field("local_addr", &self.local_addr)
            .field("security", &self.shared.handshake.security)
            .finish_non_exhaustive()
    }
}

impl Listener {
    /// Binds an address; port 0 takes a free one.
    ///
    /// # Errors
    /// [`ListenError::PlainText`] for an address without TLS that other machines reach, [`ListenError::Bind`].
    pub fn bind(
        address: SocketAddr,
        security: ListenerSecurity,
        limits: ServerLimits,
    ) -> Result<Self, ListenError> {
        match &security {
            ListenerSecurity::PlainLoopback if !address.ip().to_canonical().is_loopback() => {
                return Err(ListenError::PlainText(address));
            }
            ListenerSecurity::PlainLoopback | ListenerSecurity::Tls(_) => {}
        }
        let (socket, local_addr) =
            Socket::tcp(address).map_err(|source| ListenError::Bind { address, source })?;
        Ok(Self::new(socket, local_addr, security, limits))
    }

    /// Binds a Unix socket with these permission bits. Its peers have [`PeerInfo::os_user_id`]. A socket file that nobody listens
    /// on is replaced, and the file is removed when the listener ends.
    ///
    /// # Errors
    /// The path is in use, is not a socket, or cannot be created.
    pub fn bind_unix(path: &Path, mode: u32, limits: ServerLimits) -> io::Result<Self> {
        Ok(Self::new(
            Socket::unix(path, mode)?,
            UNIX_ADDRESS,
            ListenerSecurity::PlainLoopback,
            limits,
        ))
    }

    fn new(
        socket: Socket,
        local_addr: SocketAddr,
        security: ListenerSecurity,
        limits: ServerLimits,
    ) -> Self {
        let shared = Shared {
            handshake: Handshake::new(security),
            limits,
            per_address_max: CONNECTIONS_PER_ADDRESS_MAX,
            registry: ConnectionRegistry::default(),
            stats: Arc::default(),
            refusals: None,
            shutdown: CancellationToken::new(),
            cut: CancellationToken::new(),
        };
        Self {
            socket,
            local_addr,
            shared,
        }
    }

    /// Also accepts TLS clients that offer HTTP/1.1 or no ALPN. The router must accept HTTP/1 too.
    #[must_use]
    pub fn with_http1(mut self) -> Self {
        self.shared.handshake.options.http1 = true;
        self
    }

    /// Also accepts plain text from any address on a TLS listener, for health probes. The router must treat a peer without TLS as
    /// anonymous, not as local.
    #[must_use]
    pub fn with_anonymous_plain_text(mut self) -> Self {
        self.shared.handshake.accepts_plain_text = true;
        self
    }

    /// Fails the handshake of a client without a certificate.
    #[must_use]
    pub fn with_required_certificate(mut self) -> Self {
        self.shared.handshake.options.require_certificate = true;
        self
    }

    /// Lets `lookup` adapt each handshake to the channel that the client names. It must not block.
    #[must_use]
    pub fn with_channel_lookup(
        mut self,
        lookup: impl Fn(Option<ChannelHint>, &mut HandshakeOptions) + Send + Sync + 'static,
    ) -> Self {
        self.shared.handshake.channel_lookup = Some(Box::new(lookup));
        self
    }

    /// Replaces [`CONNECTIONS_PER_ADDRESS_MAX`]. All peers of a Unix socket count as one address.
    #[must_use]
    pub fn with_connections_per_address(mut self, max: usize) -> Self {
        self.shared.per_address_max = max;
        self
    }

    /// Lists the listener's open connections in `registry`.
    #[must_use]
    pub fn with_registry(mut self, registry: ConnectionRegistry) -> Self {
        self.shared.registry = registry;
        self
    }

    /// Reports every refused connection to `refusals` as long as there is room in it; the counters miss none.
    #[must_use]
    pub fn with_refusals(mut self, refusals: mpsc::Sender<Refusal>) -> Self {
        self.shared.refusals = Some(refusals);
        self
    }

    /// Where it listens.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Its counters.
    #[must_use]
    pub fn stats(&self) -> Arc<ListenerStats> {
        Arc::clone(&self.shared.stats)
    }

    /// Serves `router`, made by [`listener_server`](crate::listener_server), in a task of its own.
    #[must_use]
    pub fn start(self, router: Router) -> ListenerHandle {
        self.spawn(Some(router), None)
    }

    /// Serves AMQP, with a task for each connection. Beside a `router`, AMQP clients are known by the ALPN identifier `amqp`, or
    /// without TLS by their first byte.
    #[must_use]
    pub fn start_amqp(mut self, serve: ServeStream, router: Option<Router>) -> ListenerHandle {
        match router {
            Some(_) => self.shared.handshake.other_protocol = Some(AMQP),
            // Stock clients offer no ALPN.
            None => self = self.with_http1(),
        }
        self.spawn(router, Some(serve))
    }

    /// Serves `router`, and beside it the relays of other nodes.
    #[must_use]
    pub fn start_with_relays(mut self, serve: ServeStream, router: Router) -> ListenerHandle {
        self.shared.handshake.other_protocol = Some(RELAY);
        self.spawn(Some(router), Some(serve))
    }

    fn spawn(self, router: Option<Router>, other: Option<ServeStream>) -> ListenerHandle {
        let shared = Arc::new(self.shared);
        let (to_http, for_http) = mpsc::channel(READY_MAX);
        let (to_other, for_other) = mpsc::channel(READY_MAX);
        let ready = Ready {
            http: router.is_some().then_some(to_http),
            other: to_other,
        };
        let inlet = Inlet::new(shared.clone(), &ready, self.local_addr);
        let (http, other) = (router.zip(Some(for_http)), other.zip(Some(for_other)));
        let serving = Self::serve(self.socket, shared.clone(), ready, http, other);
        ListenerHandle {
            local_addr: self.local_addr,
            stats: shared.stats.clone(),
            shutdown: shared.shutdown.clone(),
            cut: shared.cut.clone(),
            inlet,
            task: Some(tokio::spawn(serving)),
        }
    }

    /// Serves until `shutdown` is cancelled. Then it refuses new connections, asks the peers to finish, and ends what is still open
    /// after the grace period. Dropping the future ends every connection at once.
    async fn serve(
        socket: Socket,
        shared: Arc<Shared>,
        ready: Ready,
        http: Option<(Router, mpsc::Receiver<io::Result<PeerIo>>)>,
        other: Option<(ServeStream, mpsc::Receiver<PeerIo>)>,
    ) -> Result<(), tonic::transport::Error> {
        let shutdown = shared.shutdown.clone();
        let (cut, grace) = (shared.cut.clone(), shared.limits.shutdown_grace);
        let _cut_at_the_end = cut.clone().drop_guard();
        // Also when tonic ends early, accepting ends with it.
        let stop = shutdown.child_token();
        let accept = accept_loop(socket, shared, ready, stop.clone());
        let http = async {
            let Some((router, for_http)) = http else {
                return Ok(());
            };
            let _stop_at_the_end = stop.clone().drop_guard();
            let incoming = ReceiverStream::new(for_http);
            router
                .serve_with_incoming_shutdown(incoming, stop.cancelled())
                .await
        };
        let other = async {
            if let Some((serve, incoming)) = other {
                serve_streams(incoming, serve, shutdown.clone(), grace).await;
            }
        };
        let mut all = Box::pin(async { tokio::join!(accept, http, other).1 });
        let end_of_grace = async {
            shutdown.cancelled().await;
            sleep(grace).await;
        };
        tokio::select! {
            served = &mut all => served,
            () = end_of_grace => {
                cut.cancel();
                all.await
            }
        }
    }
}

/// A listener at work. Dropping it ends the listener and its connections.
#[derive(Debug)]
pub struct ListenerHandle {
    local_addr: SocketAddr,
    stats: Arc<ListenerStats>,
    shutdown: CancellationToken,
    cut: CancellationToken,
    inlet: Inlet,
    task: Option<JoinHandle<Result<(), tonic::transport::Error>>>,
}

/// How the task of a listener ended, if not well.
#[derive(Debug, thiserror::Error)]
pub enum StopError {
    /// tonic reported an error.
    #[error("serve")]
    Serve(#[from] tonic::transport::Error),
    /// The task panicked or was aborted.
    #[error("listener task")]
    Task(#[from] JoinError),
}

impl ListenerHandle {
    /// Where it listens.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Its counters.
    #[must_use]
    pub fn stats(&self) -> &ListenerStats {
        &self.stats
    }

    /// Its entrance for relayed connections.
    #[must_use]
    pub fn inlet(&self) -> Inlet {
        self.inlet.clone()
    }

    /// Refuses new connections, lets open calls finish within the grace period, and waits for the end.
    ///
    /// # Errors
    /// [`StopError`] if the listener ended badly.
    pub async fn stop(mut self) -> Result<(), StopError> {
        self.shutdown.cancel();
        match self.task.take() {
            Some(task) => Ok(task.await??),
            None => Ok(()),
        }
    }
}

impl Drop for ListenerHandle {
    fn drop(&mut self) {
        self.shutdown.cancel();
        if let Some(task) = &self.task {
            // Not stopped in good order: nothing may go on without its handle.
            task.abort();
            self.cut.cancel();
        }
    }
}

/// Runs a task for each connection until no more come, and then for the grace period.
async fn serve_streams(
    mut incoming: mpsc::Receiver<PeerIo>,
    serve: ServeStream,
    shutdown: CancellationToken,
    grace: Duration,
) {
    let mut tasks = JoinSet::new();
    loop {
        tokio::select! {
            Some(_) = tasks.join_next() => {}
            next = incoming.recv() => match next {
                Some(io) => drop(tasks.spawn(serve(io, shutdown.child_token()))),
                None => break,
            },
        }
    }
    let all_ended = async { while tasks.join_next().await.is_some() {} };
    if timeout(grace, all_ended).await.is_err() {
        tasks.shutdown().await;
    }
}

/// Accepts until told to stop. No error of accept or of a handshake ends it.
async fn accept_loop(socket: Socket, shared: Arc<Shared>, ready: Ready, stop: CancellationToken) {
    let mut log = RefusalLog::default();
    let runtime = crate::handshake::runtime();
    let mut handshakes: JoinSet<Result<(), Refusal>> = JoinSet::new();
    let mut order: VecDeque<(SocketAddr, AbortHandle)> = VecDeque::new();
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            Some(ended) = handshakes.join_next(), if !handshakes.is_empty() => {
                match ended {
                    Ok(Ok(())) => {}
                    Ok(Err(refusal)) => log.refused(&shared, refusal),
                    Err(error) if error.is_cancelled() => {}
                    Err(error) => tracing::error!(%error, "handshake task"),
                }
            }
            accepted = socket.accept() => {
                match accepted {
                    Ok((accepted, address)) => {
                        shared.stats.accepted.fetch_add(1, Ordering::Relaxed);
                        let (total, per_address) = (shared.limits.connections_max, shared.per_address_max);
                        let slot = match shared.stats.slots.take(address.ip(), total, per_address) {
                            Ok(slot) => slot,
                            Err(limit) => {
                                drop(accepted);
                                log.over_limit(&shared, address, limit);
                                continue;
                            }
                        };
                        order.retain(|(_, handshake)| !handshake.is_finished());
                        if order.len() >= shared.limits.handshakes_max
                            && let Some((address, oldest)) = order.pop_front()
                        {
                            oldest.abort();
                            log.refused(&shared, Refusal {
                                address,
                                cause: RefusalCause::TooManyHandshakes,
                            });
                        }
                        let handshake = establish(accepted, address, Arc::clone(&shared), slot, ready.clone());
                        order.push_back((address, handshakes.spawn_on(handshake, &runtime)));
                    }
                    Err(error) => {
                        log.accept_failed(&error);
                        tokio::select! {
                            () = stop.cancelled() => return,
                            () = sleep(ACCEPT_PAUSE) => {}
                        }
                    }
                }
            }
        }
    }
}

/// From an accepted socket to a connection that tonic serves.
async fn establish(
    accepted: Accepted,
    address: SocketAddr,
    shared: Arc<Shared>,
    slot: Slot,
    ready: Ready,
) -> Result<(), Refusal> {
    let refused = |cause| Refusal { address, cause };
    let deadline = shared.limits.handshake_deadline;
    let mut info = PeerInfo::new(address, None, shared.cut.child_token());
    let Established { stream, is_other } =
        match timeout(deadline, shared.handshake.run(accepted, &mut info)).await {
            Ok(Ok(Some(established))) => established,
            Ok(Ok(None)) => return Ok(()),
            Ok(Err(cause)) => return Err(refused(cause)),
            Err(_) => return Err(refused(RefusalCause::HandshakeTimeout(deadline))),
        };
    hand_over(&shared, ready, (stream, is_other), info, slot).await;
    Ok(())
}

/// Passes a connection whose peer is known to its server.
async fn hand_over(
    shared: &Shared,
    ready: Ready,
    (stream, is_other): (Box<dyn Stream>, bool),
    info: PeerInfo,
    slot: Slot,
) {
    let registration = shared.registry.register(PeerRole::Client, info.clone());
    let idle_timeout = shared.handshake.options.http1.then_some(HTTP1_IDLE_TIMEOUT);
    let Some(http) = ready.http.filter(|_| !is_other) else {
        let io = PeerIo::new(stream, info, slot, registration);
        // The receivers are gone only when the listener stops, and then this connection is too late.
        drop(ready.other.send(io).await);
        return;
    };
    // A browser that vanishes is not worth a warning.
    let logged_as = idle_timeout.is_none().then(|| info.clone());
    let stream = Box::new(Keepalive::server(stream, &info, &shared.limits).logged_as(logged_as));
    let io = PeerIo::new(stream, info, slot, registration);
    let mut io = io.with_http_deadlines(shared.limits.preface_deadline, idle_timeout);
    // An idle HTTP/1 client would not notice the close, and would use up the grace period.
    if idle_timeout.is_none() {
        io.linger_after(shared.shutdown.clone());
    }
    drop(http.send(Ok(io)).await);
}

/// Counts and reports refusals, and keeps a flood of them from flooding the log.
#[derive(Default)]
struct RefusalLog {
    period: Option<Instant>,
    lines: u64,
}

impl RefusalLog {
    fn over_limit(&mut self, shared: &Shared, address: SocketAddr, limit: LimitReached) {
        shared
            .stats
            .refused_over_limit
            .fetch_add(1, Ordering::Relaxed);
        if self.may_log() {
            tracing::warn!(id = "FMQ9421W", %address, cause = %limit, "connection refused");
        }
        let cause = RefusalCause::TooManyConnections;
        Self::report(shared, Refusal { address, cause });
    }

    fn refused(&mut self, shared: &Shared, refusal: Refusal) {
        shared
            .stats
            .handshakes_failed
            .fetch_add(1, Ordering::Relaxed);
        if self.may_log() {
            tracing::warn!(id = "FMQ9420W", address = %refusal.address, cause = %refusal.cause, "connection refused");
        }
        Self::report(shared, refusal);
    }

    fn report(shared: &Shared, refusal: Refusal) {
        if let Some(refusals) = &shared.refusals
            && let Err(error) = refusals.try_send(refusal)
        {
            tracing::debug!(%error, "report a refused connection");
        }
    }

    fn accept_failed(&mut self, error: &io::Error) {
        if self.may_log() {
            tracing::error!(%error, "accept a connection");
        }
    }

    fn may_log(&mut self) -> bool {
        let now = Instant::now();
        if self
            .period
            .is_none_or(|start| now.duration_since(start) >= LOG_PERIOD)
        {
            let hidden = self.lines.saturating_sub(LOG_LINES_MAX);
            if hidden > 0 {
                tracing::warn!(hidden, "more connections were refused than were logged");
            }
            self.period = Some(now);
            self.lines = 0;
        }
        self.lines = self.lines.saturating_add(1);
        self.lines <= LOG_LINES_MAX
    }
}
