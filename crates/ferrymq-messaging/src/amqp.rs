//! The AMQP 1.0 listener. `ferrymq-amqp` speaks the protocol; this module translates its events to the application API, and the
//! answers back. One task serves each connection.
//!
//! | Module | Job |
//! |---|---|
//! | `wire` | Moves bytes and time between the socket and the protocol, or a relay |
//! | `admission`, `client_ids` | Who may connect, to which queue manager, and with which settings |
//! | `port` | What differs between `listen.amqp` and `listen.mq` |
//! | `control` | The requests of the Java library |
//! | `failover` | Where the other replicas are |
//! | `group`, `affinity` | Which member of a uniform cluster serves a connection |
//! | `repeats` | Whether another member has stored a send |
//! | `driver` | Runs an open connection, and ends it |
//! | `bridge` | What links, transfers and settlements mean |

mod admission;
mod affinity;
mod bridge;
mod client_ids;
mod compatibility;
mod control;
mod driver;
mod failover;
mod group;
mod names;
mod port;
mod repeats;
mod request_ids;
mod vendor_addresses;
mod wire;

use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrymq_amqp::{Command, Ending, Error, Event, Limits, Verdict};
use ferrymq_cluster::replication::Replication;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::host::Host;
use ferrymq_runtime::security::Security;
use ferrymq_runtime::text::shorten;
use ferrymq_transport::{Listener, ListenerHandle, PeerInfo, PeerIo, ServeStream};
use ferrymq_types::ReasonCode;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Router;
use tracing::{info, warn};

use crate::application::SessionOptions;
use crate::relay::{HOLD, Relay, Relays, Unrelayed};
use admission::{Admission, Applicant, Gate};
use affinity::Affinities;
use bridge::Bridge;
use client_ids::ClientIds;
use compatibility::Compatibility;
use driver::Driver;
use group::{Groups, Visit};
use port::Port;
use wire::Wire;

/// Browsers of a connection.
const BROWSERS_MAX: usize = 1000;

/// Bytes of a message beside its data: the other sections, and a margin.
const ENVELOPE_BYTES: u32 = 1024 * 1024;

/// Faults are logged one by one up to so many in a [`LOG_PERIOD`], then counted.
const LOG_LINES_MAX: u32 = 100;
const LOG_PERIOD: Duration = Duration::from_secs(10);

/// What the connections of the listener share.
struct Server {
    host: Arc<Host>,
    gate: Gate,
    relays: Arc<Relays>,
    groups: Arc<Groups>,
    client_ids: Arc<ClientIds>,
    compatibility: Arc<Compatibility>,
    limits: Limits,
    /// When the period began, and its faults so far.
    faults: Mutex<(Instant, u32)>,
}

/// Who serves a connection after its `open`.
enum Opened {
    Here(Box<Driver>),
    Elsewhere(Box<Relay>),
}

/// What the listeners share.
pub struct Servers {
    security: Arc<Security>,
    replication: Arc<Replication>,
    relays: Arc<Relays>,
    affinities: Arc<Affinities>,
    client_ids: Arc<ClientIds>,
    compatibility: Arc<Compatibility>,
}

impl Servers {
    pub fn new(security: &Arc<Security>, relays: &Arc<Relays>) -> Self {
        let replication = relays.replication();
        let host = replication.host().clone();
        let affinities = Arc::new(Affinities::new(host.gossip()));
        let followed = affinities.clone();
        replication.host().tasks().spawn(async move {
            tokio::select! {
                () = followed.follow() => {}
                () = host.cancelled() => {}
            }
        });
        Self {
            security: security.clone(),
            replication: replication.clone(),
            relays: relays.clone(),
            affinities,
            client_ids: Arc::default(),
            compatibility: Arc::default(),
        }
    }

    /// Starts `listen.amqp`.
    pub fn start(&self, listener: Listener) -> ListenerHandle {
        info!(id = "FMQ9440I", address = %listener.local_addr(), "the AMQP listener is ready");
        let server = self.server(Port::Amqp);
        let (port, shared) = (listener.local_addr().port(), server.clone());
        let listener = listener
            .with_channel_lookup(move |_, options| shared.gate.adapt_handshake(port, options));
        listener.start_amqp(server.into_service(), None)
    }

    /// Starts `listen.mq`, whose other clients go to `router`.
    pub fn start_beside(&self, listener: Listener, router: Router) -> ListenerHandle {
        listener.start_amqp(self.server(Port::Mq).into_service(), Some(router))
    }

    fn server(&self, port: Port) -> Arc<Server> {
        let host = self.replication.host().clone();
        let configured = &host.config().limits;
        let limits = Limits {
            handshake_timeout: configured.handshake_timeout.0,
            incomplete_bytes_max: usize::try_from(configured.connection_memory.0)
                .unwrap_or(usize::MAX),
            ..Limits::default()
        };
        Arc::new(Server {
            host,
            gate: Gate::new(self.security.clone(), self.replication.clone(), port),
            relays: self.relays.clone(),
            groups: Groups::start(&self.replication, port, self.affinities.clone()),
            client_ids: self.client_ids.clone(),
            compatibility: self.compatibility.clone(),
            limits,
            faults: Mutex::new((Instant::now(), 0)),
        })
    }
}

impl Server {
    fn into_service(self: Arc<Self>) -> ServeStream {
        Box::new(move |io, stop| Box::pin(self.clone().serve(io, stop)))
    }

    async fn serve(self: Arc<Self>, io: PeerIo, stop: CancellationToken) {
        let peer = io.peer().clone();
        let mechanisms = self.gate.mechanisms(&peer);
        let mut wire = Wire::new(io, self.limits, &mechanisms, self.host.memory().clone());
        // Boxed, so that an open connection does not keep the memory of its handshake.
        let handshake = Box::pin(self.handshake(&mut wire, &peer));
        match stop.run_until_cancelled(handshake).await.flatten() {
            Some(Opened::Here(driver)) => {
                let entry_stops = peer.relayed.as_ref().map(|it| &it.entry_stops);
                driver
                    .run(&mut wire, &stop, entry_stops.unwrap_or(&stop))
                    .await;
            }
            // At a stop of this node, the other one ends the connection.
            Some(Opened::Elsewhere(relay)) => return Box::pin(wire.relay(relay.io)).await,
            None => {}
        }
        if let Some(Ending::Fault(fault)) = wire.close().await {
            self.log_end(&peer, &fault.to_string());
        }
    }

    /// Handles events until the connection is open, or has ended.
    async fn handshake(&self, wire: &mut Wire, peer: &PeerInfo) -> Option<Opened> {
        let mut call = None;
        loop {
            let command = match (wire.next_event().await?, &call) {
                (Event::AuthenticationRequested(credentials), _) => {
                    let authorization = admission::authorization(peer, &credentials);
                    match self.gate.authenticate(peer, authorization.as_deref()).await {
                        Ok(authenticated) => {
                            call = Some((authenticated, authorization));
                            Command::Authenticate(Verdict::Accepted)
                        }
                        Err(verdict) => Command::Authenticate(verdict),
                    }
                }
                (Event::OpenRequested(request), Some((call, authorization))) => {
                    let applicant = Applicant {
                        peer,
                        call,
                        request: &request,
                    };
                    match self.open(wire, applicant, authorization.clone()).await {
                        Ok(opened) => return Some(opened),
                        Err(error) => Command::Close(Some(error)),
                    }
                }
                _ => Command::Close(None),
            };
            tell(&mut wire.connection, command);
        }
    }

    async fn open(
        &self,
        wire: &mut Wire,
        applicant: Applicant<'_>,
        authorization: Option<String>,
    ) -> Result<Opened, Error> {
        let (peer, request) = (applicant.peer, applicant.request);
        let chosen = peer.relayed.as_ref().map(|it| it.queue_manager.as_str());
        let default = self
            .gate
            .queue_manager(chosen.or(request.hostname.as_deref()));
        self.gate.check_port(request, default.as_deref())?;
        self.gate.check_case(request, default.as_deref())?;
        let visit = self.groups.visit(request, default.as_deref())?;
        let name = visit.as_ref().map(|it| it.member().clone());
        let name = name.or_else(|| Some(default?.attributes.name.clone()));
        if let Some(name) = name
            .as_ref()
            .filter(|name| self.relays.is_needed(peer, name))
            && let Some(kind) = self.gate.relay_kind(request)
        {
            let until = tokio::time::Instant::now() + HOLD;
            match self
                .relays
                .open(name, peer, (kind, authorization), until)
                .await
            {
                Ok(relay) => return Ok(Opened::Elsewhere(Box::new(relay))),
                Err(Unrelayed::Failed(error)) => {
                    return Err(try_again(error_of(&error).description()));
                }
                Err(Unrelayed::Here) => {}
            }
        }
        if let Some(visit) = visit.as_ref().filter(|it| it.is_elsewhere()) {
            let member = visit.member();
            let text = "the member for this connection does not run on this node";
            let to = visit.endpoint(member);
            let error = self.gate.redirect(applicant, member, to.as_ref(), text);
            applicant.call.wait_before_answer().await;
            return Err(error);
        }
        let Admission {
            caller,
            settings,
            mut failover,
        } = self.gate.admit(applicant, name).await?;
        let library =
            control::Library::greet(request, &caller, visit.as_ref(), &mut wire.connection)?;
        if peer.relayed.is_some() {
            // The client may reach no other address than the one that it has.
            failover.clear();
        }
        if visit.as_ref().is_some_and(Visit::is_of_group) {
            // The list would replace the addresses of the other members.
            failover.clear();
            caller.allow_overflow();
        }
        // Other clients follow no redirect.
        let mut visit = visit.filter(|_| request.is_qpid_jms());
        let _entrance = caller.homes().handle().sessions().enter().await;
        let home = Box::pin(client_ids::acquire_home(&caller, request, visit.as_ref())).await;
        // With a failover URL that names its member, the client would try for ever without an error.
        if let (Err(error), None) = (&home, &visit) {
            self.log_end(peer, error.description());
        }
        let claimed = self.client_ids.claim(&caller, peer, request, home?);
        let client_id = claimed.inspect_err(|error| self.log_end(peer, error.description()))?;
        if let Some(visit) = &mut visit {
            if let Some(redirect) = visit.leave_on_arrival(&caller.homes()).await {
                return Err(redirect);
            }
            visit
                .begin()
                .inspect_err(|error| self.log_end(peer, error.description()))?;
            // New names go to the home of its client id.
            if visit.is_of_group() && client_ids::is_generated(&request.container_id) {
                caller.follow_homes();
            }
        }
        caller.set_client_id(&request.container_id).await;
        let container_id = caller.queue_manager_name().to_string();
        wire.connection.set_idle_timeout(settings.idle_timeout);
        let longest = u32::try_from(self.host.config().storage.max_message.0).unwrap_or(u32::MAX);
        let compatibility = self.compatibility.clone();
        let bridge = Bridge::new(
            settings,
            compatibility,
            request,
            library,
            longest.saturating_add(ENVELOPE_BYTES),
        );
        let options = SessionOptions {
            strict_commit: true,
            parks_puts: true,
            browsers_max: BROWSERS_MAX,
            peer: Some(peer.clone()),
            ..SessionOptions::default()
        };
        let session = caller.into_session(options).await;
        let open = Command::Open {
            container_id,
            failover,
        };
        tell(&mut wire.connection, open);
        let driver = Driver::new(bridge.with_visit(visit), session, client_id);
        Ok(Opened::Here(Box::new(driver)))
    }

    fn log_end(&self, peer: &PeerInfo, cause: &str) {
        let mut faults = self.faults.lock();
        if faults.0.elapsed() >= LOG_PERIOD {
            if let hidden @ 1.. = faults.1.saturating_sub(LOG_LINES_MAX) {
                warn!(
                    id = "FMQ9441W",
                    hidden, "more AMQP connections were closed than were logged"
                );
            }
            *faults = (Instant::now(), 0);
        }
        faults.1 = faults.1.saturating_add(1);
        if faults.1 <= LOG_LINES_MAX {
            let cause = shorten(cause, 400);
            warn!(id = "FMQ9441W", address = %peer.address, cause, "AMQP connection closed; any open transaction is backed out");
        }
    }
}

/// Carries out a command that has no effect if its link or connection has ended meanwhile. That end is an event of its own.
fn tell(connection: &mut ferrymq_amqp::Connection, command: Command) {
    connection.command(command).unwrap_or_default();
}

/// An error of the application API, as a peer sees it.
fn error_of(error: &CallError) -> Error {
    match &error.object {
        // The object of 9022 has the addresses for gRPC clients.
        Some(object)
            if error.reason != ReasonCode::HOME_ELSEWHERE && !error.text.contains(object) =>
        {
            Error::from_reason(error.reason, &format!("{object}: {}", error.text))
        }
        _ => Error::from_reason(error.reason, &error.text),
    }
}

/// Ends a connection in the way after which a client connects again.
fn try_again(why: &str) -> Error {
    Error::new("amqp:connection:forced", why)
}

/// Whether a call failed because the queue manager no longer runs here. It may have taken effect all the same.
fn is_outage(reason: ReasonCode) -> bool {
    [
        ReasonCode::IN_DOUBT,
        ReasonCode::NO_QUORUM,
        ReasonCode::STOPPING,
        ReasonCode::Q_MGR_STOPPING,
        ReasonCode::Q_MGR_QUIESCING,
        ReasonCode::Q_MGR_NOT_AVAILABLE,
        ReasonCode::STANDBY_Q_MGR,
        ReasonCode::CONNECTION_BROKEN,
    ]
    .contains(&reason)
}
