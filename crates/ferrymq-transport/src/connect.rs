//! Opening connections: one per call, owned by its caller, never reconnected behind his back.

mod relay;
mod socket;

use std::fmt;
use std::future::ready;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_tls::{ClientTls, PeerCertificate, PeerRole};
use futures::future::BoxFuture;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream, lookup_host};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel as GrpcChannel, Endpoint};

use crate::activity::Activity;
use crate::error::{ConnectError, TlsFault};
use crate::keepalive::{HYPER_PING_TIMEOUT, Keepalive, Meter, Metered};
use crate::limits::{
    CONNECTION_WINDOW_BYTES, FRAME_BYTES_MAX, HEADER_LIST_BYTES_MAX, STREAM_WINDOW_BYTES,
};
use crate::peer::{Disconnect, PeerInfo, Stream};
use crate::registry::{ConnectionRegistry, Registration};
pub(crate) use relay::RELAY;
pub use relay::open_relay;
use socket::ClientIo;

/// The first byte of an HTTP/2 server: the high byte of the length of its SETTINGS frame.
const HTTP2_FIRST_BYTE: u8 = 0;

/// The first byte of a TLS alert record.
const TLS_ALERT: u8 = 0x15;

/// How long the check for a TLS port may take.
const TLS_PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// A server to dial: `host:port`, `[::1]:port`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Target {
    /// A DNS name or an IP address, without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.parse::<Ipv6Addr>().is_ok() {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// A text that is no target.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not host:port")]
pub struct TargetError(String);

impl FromStr for Target {
    type Err = TargetError;

    fn from_str(text: &str) -> Result<Self, TargetError> {
        let wrong = || TargetError(text.to_owned());
        let (host, port) = text.rsplit_once(':').ok_or_else(wrong)?;
        let port = port.parse().map_err(|_| wrong())?;
        let host = match host.strip_prefix('[').and_then(|h| h.strip_suffix(']')) {
            Some(inside) => inside.parse::<Ipv6Addr>().map_err(|_| wrong())?.to_string(),
            None => {
                ServerName::try_from(host)
                    .ok()
                    .filter(|_| !host.contains(':'))
                    .ok_or_else(wrong)?;
                host.to_owned()
            }
        };
        Ok(Self { host, port })
    }
}

impl From<SocketAddr> for Target {
    fn from(address: SocketAddr) -> Self {
        Self {
            host: address.ip().to_string(),
            port: address.port(),
        }
    }
}

/// Who was reached.
#[derive(Debug, Clone)]
pub struct ServerInfo {
    /// Which of the targets.
    pub target: Target,
    /// The address behind it.
    pub address: SocketAddr,
    /// The address at this end, if the system tells.
    pub local_address: Option<SocketAddr>,
    /// Its certificate; none without TLS.
    pub certificate: Option<Arc<PeerCertificate>>,
    /// The name of the cipher suite; none without TLS.
    pub cipher_suite: Option<&'static str>,
}

/// An open connection. When it is lost, its calls fail; it is not opened again.
///
/// With TLS 1.3 a client's handshake is finished before the server has judged the client's certificate: a refusal comes with the first
/// call. [`failure`](Self::failure) then tells why.
#[derive(Debug, Clone)]
pub struct Connection {
    channel: GrpcChannel,
    server: Arc<ServerInfo>,
    name: Arc<str>,
    failure: Failure,
    activity: Activity,
    /// The first byte from the server. Closed with the socket.
    first_byte: watch::Receiver<Option<u8>>,
}

/// Boxed, so that TLS and HTTP/2 are compiled here and not again in each crate that connects.
type Opening<'a> = BoxFuture<'a, Result<Connection, ConnectError>>;

/// The start of the error for a connection without TLS to a port with it.
pub const SPEAKS_TLS: &str = "this port speaks TLS";

/// The first error of the socket.
type Failure = Arc<Mutex<Option<io::Error>>>;

impl Connection {
    /// Connects and waits for the server's first HTTP/2 frame, so that a frozen server, a refused certificate and plain text
    /// to a TLS port all fail here. The connection is given up when the server is silent for `heartbeat_timeout`
    /// (default: [`crate::CLIENT_KEEPALIVE_INTERVAL`] plus [`crate::KEEPALIVE_TIMEOUT`]).
    ///
    /// # Errors
    /// As [`connect`].
    pub async fn open(
        target: &Target,
        tls: Option<&ClientTls>,
        limit: Duration,
        heartbeat_timeout: Option<Duration>,
    ) -> Result<Self, ConnectError> {
        let opening = async {
            let (tcp, address) = dial(target, tls.is_some(), limit).await?;
            let opened = match establish(target, tcp, address, tls, heartbeat_timeout, None).await {
                Ok(connection) => connection.greeted().await,
                Err(error) => Err(error),
            };
            if opened.is_err() && tls.is_none() && speaks_tls(address).await {
                let text =
                    format!("{SPEAKS_TLS}: use https://, or a cipherSpecification in the CCDT");
                return Err(protocol_error(&target.to_string(), &text));
            }
            opened
        };
        within(limit, target, opening).await
    }

    /// As [`open`](Self::open), over a Unix socket. Its [`server`](Self::server) is the loopback address with port 0.
    ///
    /// # Errors
    /// [`ConnectError::Unreachable`] or [`ConnectError::Timeout`].
    pub async fn open_unix(
        path: &Path,
        limit: Duration,
        heartbeat_timeout: Option<Duration>,
    ) -> Result<Self, ConnectError> {
        let name = format!("unix:{}", path.display());
        let opening = async {
            let socket = crate::socket::connect_unix(path)
                .await
                .map_err(|error| ConnectError::from_io(&name, error, false))?;
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
            let server = ServerInfo {
                target: address.into(),
                address,
                local_address: None,
                certificate: None,
                cipher_suite: None,
            };
            let meter = Arc::<Meter>::default();
            let stream: Box<dyn Stream> = Box::new(meter.attach(socket));
            let stream = Keepalive::client(stream, meter, heartbeat_timeout);
            Self::over(Box::new(stream), None, &name, server)
                .await?
                .greeted()
                .await
        };
        within(limit, &name, opening).await
    }

    /// As [`connect`]. A TLS connection is listed in `registry` while it is open, and can be closed from there.
    ///
    /// # Errors
    /// As [`connect`].
    pub async fn open_registered(
        target: &Target,
        tls: Option<&ClientTls>,
        limit: Duration,
        registry: Option<&ConnectionRegistry>,
    ) -> Result<Self, ConnectError> {
        let opening = async {
            let (tcp, address) = dial(target, tls.is_some(), limit).await?;
            establish(target, tcp, address, tls, None, registry).await
        };
        within(limit, target, opening).await
    }

    fn over(
        stream: Box<Keepalive<Box<dyn Stream>>>,
        registered: Option<(Disconnect, Registration)>,
        name: &str,
        server: ServerInfo,
    ) -> Opening<'_> {
        Box::pin(async move {
            let failure = Failure::default();
            let (activity, ping_interval) = (stream.activity(), stream.ping_interval());
            let (io, first_byte) = ClientIo::new(stream, registered, Arc::clone(&failure));
            let channel = speak_grpc(&server.target, io, ping_interval)
                .await
                .map_err(|error| {
                    let cause = failure.lock().take();
                    ConnectError::from_io(name, cause.unwrap_or(error), false)
                })?;
            Ok(Self {
                channel,
                server: Arc::new(server),
                name: name.into(),
                failure,
                activity,
                first_byte,
            })
        })
    }

    async fn greeted(mut self) -> Result<Self, ConnectError> {
        let first = self
            .first_byte
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|byte| *byte);
        match first {
            Some(HTTP2_FIRST_BYTE) => Ok(self),
            Some(_) => Err(protocol_error(
                &self.name,
                "the server does not speak HTTP/2; check the port",
            )),
            None => Err(self.failure().unwrap_or_else(|| {
                protocol_error(
                    &self.name,
                    "the server closed the connection without an answer",
                )
            })),
        }
    }

    /// `host:port` or `unix:PATH`.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// For the clients that tonic generates.
    #[must_use]
    pub fn channel(&self) -> GrpcChannel {
        self.channel.clone()
    }

    /// The progress of its calls.
    #[must_use]
    pub fn activity(&self) -> Activity {
        self.activity.clone()
    }

    /// Who is at the other end.
    #[must_use]
    pub fn server(&self) -> &ServerInfo {
        &self.server
    }

    /// Why the connection was lost, given once, if the socket or TLS said so. tonic's own errors hold no more than a text of it.
    #[must_use]
    pub fn failure(&self) -> Option<ConnectError> {
        let error = self.failure.lock().take()?;
        Some(ConnectError::from_io(&self.name, error, false))
    }
}

/// Opens a connection to the first of `targets` that can be reached and is accepted, within `deadline` for all of them: each gets an equal
/// share of what is left.
///
/// Source: IBM MQ, CONNAME with several names are tried in order.
///
/// # Errors
/// [`ConnectError`] of the target whose failure tells most; its [`reason`](ConnectError::reason) is 2538, 2393 or 2398.
pub async fn connect(
    targets: &[Target],
    tls: Option<&ClientTls>,
    deadline: Duration,
) -> Result<Connection, ConnectError> {
    let end = Instant::now() + deadline;
    let mut worst: Option<ConnectError> = None;
    for (index, target) in targets.iter().enumerate() {
        let left = end.saturating_duration_since(Instant::now());
        let shares = u32::try_from(targets.len() - index).unwrap_or(u32::MAX);
        let share = left / shares.max(1);
        let error = match Connection::open_registered(target, tls, share, None).await {
            Ok(connection) => return Ok(connection),
            Err(error) => error,
        };
        tracing::debug!(%target, %error, "target not usable");
        if worst.as_ref().is_none_or(|w| error.weight() >= w.weight()) {
            worst = Some(error);
        }
    }
    Err(worst.unwrap_or_else(|| ConnectError::Unreachable {
        target: "nothing".to_owned(),
        source: io::Error::new(io::ErrorKind::InvalidInput, "no target was given"),
    }))
}

async fn within(
    limit: Duration,
    target: &impl fmt::Display,
    opening: impl Future<Output = Result<Connection, ConnectError>>,
) -> Result<Connection, ConnectError> {
    let opened = timeout(limit, opening).await;
    opened.map_err(|_| ConnectError::Timeout {
        target: target.to_string(),
        after: limit,
    })?
}

fn protocol_error(target: &str, text: &str) -> ConnectError {
    ConnectError::Unreachable {
        target: target.to_owned(),
        source: io::Error::new(io::ErrorKind::InvalidData, text),
    }
}

/// Whether the server answers plain HTTP/2 with a TLS alert. On the failed connection, a reset can overtake that alert.
async fn speaks_tls(address: SocketAddr) -> bool {
    let probe = async {
        let mut tcp = open_socket(address).await?;
        tcp.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await?;
        tcp.read_u8().await
    };
    matches!(timeout(TLS_PROBE_TIMEOUT, probe).await, Ok(Ok(TLS_ALERT)))
}

fn establish<'a>(
    target: &'a Target,
    tcp: TcpStream,
    address: SocketAddr,
    tls: Option<&'a ClientTls>,
    heartbeat_timeout: Option<Duration>,
    registry: Option<&'a ConnectionRegistry>,
) -> Opening<'a> {
    Box::pin(async move {
        let (mut registered, mut logged_as) = (None, None);
        let mut server = ServerInfo {
            target: target.clone(),
            address,
            local_address: tcp.local_addr().ok(),
            certificate: None,
            cipher_suite: None,
        };
        let meter = Arc::<Meter>::default();
        let tcp = meter.attach(tcp);
        let stream: Box<dyn Stream> = match tls {
            None => Box::new(tcp),
            Some(tls) => {
                let stream = shake_hands(target, tcp, tls.config()).await?;
                let session = stream.get_ref().1;
                server.certificate = session
                    .peer_certificates()
                    .and_then(|chain| chain.first())
                    .and_then(|leaf| PeerCertificate::from_der(leaf).ok())
                    .map(Arc::new);
                server.cipher_suite = session
                    .negotiated_cipher_suite()
                    .and_then(|suite| suite.suite().as_str());
                registered = registry.map(|registry| {
                    let mut peer =
                        PeerInfo::new(address, server.local_address, CancellationToken::new());
                    note_server(&mut peer, session, tls);
                    logged_as = Some(peer.clone());
                    (
                        Disconnect::of(&peer),
                        registry.register(PeerRole::Server, peer),
                    )
                });
                Box::new(stream)
            }
        };
        let stream =
            Box::new(Keepalive::client(stream, meter, heartbeat_timeout).logged_as(logged_as));
        Connection::over(stream, registered, &target.to_string(), server).await
    })
}

/// Records a server's certificate, so that it can be checked again.
fn note_server(peer: &mut PeerInfo, session: &ClientConnection, tls: &ClientTls) {
    peer.tls = true;
    peer.chain = session.peer_certificates().unwrap_or_default().into();
    let leaf = peer.chain.first();
    peer.certificate = leaf.and_then(|it| PeerCertificate::from_der(it).ok().map(Arc::new));
    peer.scope = Arc::new(tls.scope_of_server(&peer.chain));
}

/// The first address that accepts.
async fn dial(
    target: &Target,
    encrypted: bool,
    limit: Duration,
) -> Result<(TcpStream, SocketAddr), ConnectError> {
    let unreachable = |source| ConnectError::Unreachable {
        target: target.to_string(),
        source,
    };
    let addresses: Vec<SocketAddr> = match target.host.parse::<IpAddr>() {
        Ok(ip) => vec![SocketAddr::new(ip, target.port)],
        Err(_) => lookup_host((target.host.as_str(), target.port))
            .await
            .map_err(unreachable)?
            .collect(),
    };
    let (allowed, remote): (Vec<SocketAddr>, Vec<SocketAddr>) = addresses
        .into_iter()
        .partition(|address| encrypted || address.ip().to_canonical().is_loopback());
    first_to_accept(&allowed, limit, open_socket)
        .await
        .map_err(|error| match remote.first() {
            Some(&address) => ConnectError::PlainText {
                target: target.to_string(),
                address,
            },
            None => unreachable(error),
        })
}

/// Gives each address an equal share of the remaining time, so that one that drops packets does not hide the next.
async fn first_to_accept<T, F: Future<Output = io::Result<T>>>(
    addresses: &[SocketAddr],
    limit: Duration,
    open: impl Fn(SocketAddr) -> F,
) -> io::Result<(T, SocketAddr)> {
    let started = Instant::now();
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    for (index, &address) in addresses.iter().enumerate() {
        let share = match u32::try_from(addresses.len() - index).unwrap_or(u32::MAX) {
            // The caller's own timeout ends the last attempt.
            1 => Duration::MAX,
            shares => limit.saturating_sub(started.elapsed()) / shares,
        };
        match timeout(share, open(address)).await {
            Ok(Ok(socket)) => return Ok((socket, address)),
            Ok(Err(error)) => last = error,
            Err(elapsed) => last = elapsed.into(),
        }
    }
    Err(last)
}

async fn open_socket(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_keepalive(true)?;
    let tcp = socket.connect(address).await?;
    tcp.set_nodelay(true)?;
    Ok(tcp)
}

async fn shake_hands(
    target: &Target,
    tcp: Metered<TcpStream>,
    config: Arc<ClientConfig>,
) -> Result<TlsStream<Metered<TcpStream>>, ConnectError> {
    let name = target.to_string();
    let server_name =
        ServerName::try_from(target.host.clone()).map_err(|_| ConnectError::Unreachable {
            target: name.clone(),
            source: io::Error::new(io::ErrorKind::InvalidInput, "not a host name"),
        })?;
    let stream = TlsConnector::from(config)
        .connect(server_name, tcp)
        .await
        .map_err(|error| ConnectError::from_io(&name, error, true))?;
    if !matches!(stream.get_ref().1.alpn_protocol(), Some(b"h2" | RELAY)) {
        return Err(ConnectError::Tls {
            target: name,
            source: TlsFault::NoHttp2,
        });
    }
    Ok(stream)
}

/// Gives the open connection to tonic, which finds no second one when the first is lost.
async fn speak_grpc(
    target: &Target,
    io: ClientIo,
    ping_after: Duration,
) -> io::Result<GrpcChannel> {
    let endpoint = Endpoint::from_shared(format!("http://{target}"))
        .map_err(io::Error::other)?
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES_MAX)
        .http2_max_header_list_size(HEADER_LIST_BYTES_MAX)
        .http2_keep_alive_interval(ping_after)
        .keep_alive_timeout(HYPER_PING_TIMEOUT)
        .keep_alive_while_idle(true);
    let mut only = Some(TokioIo::new(io));
    let connector =
        tower::service_fn(move |_: http::Uri| {
            ready(only.take().ok_or_else(|| {
                io::Error::new(io::ErrorKind::NotConnected, "the connection was lost")
            }))
        });
    endpoint
        .connect_with_connector(connector)
        .await
        .map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn regression_an_address_that_drops_packets_does_not_hide_the_next() {
        let addresses = [1, 2].map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        let open = |address: SocketAddr| async move {
            if address.port() == 1 {
                std::future::pending::<()>().await;
            }
            Ok(())
        };
        let accepted = first_to_accept(&addresses, Duration::from_millis(20), open).await;
        assert_eq!(accepted.unwrap().1, addresses[1]);
    }
}
