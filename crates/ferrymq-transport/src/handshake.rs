//! From an accepted socket to a byte stream with a known peer.

use std::io;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use ferrymq_tls::{ChannelHint, HandshakeOptions, PeerCertificate, PeerRole, TlsReloader};
use rustls::pki_types::CertificateDer;
use rustls::server::Acceptor;
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::timeout;
use tokio_rustls::LazyConfigAcceptor;

use crate::error::{TlsFault, find_tls};
use crate::listener::{ListenerSecurity, RefusalCause};
use crate::peer::{PeerInfo, Stream};
use crate::socket::Accepted;

/// The first byte of every TLS connection: the content type `handshake`.
const TLS_FIRST_BYTE: u8 = 0x16;

/// The ALPN identifier by which a TLS client asks for AMQP.
pub(crate) const AMQP: &[u8] = b"amqp";

/// A plain-text client that is silent for so long is taken for an HTTP client, which may wait for the server to speak first.
const FIRST_BYTE_WAIT: Duration = Duration::from_secs(3);

/// A connection after its handshake.
pub(crate) struct Established {
    pub(crate) stream: Box<dyn Stream>,
    /// The peer has chosen the listener's [other protocol](Handshake::other_protocol).
    pub(crate) is_other: bool,
}

impl Established {
    fn new(stream: impl Stream + 'static, is_other: bool) -> Self {
        Self {
            stream: Box::new(stream),
            is_other,
        }
    }
}

type ChannelLookup = dyn Fn(Option<ChannelHint>, &mut HandshakeOptions) + Send + Sync;

/// A listener's rules for handshakes.
pub(crate) struct Handshake {
    pub(crate) security: ListenerSecurity,
    pub(crate) options: HandshakeOptions,
    pub(crate) accepts_plain_text: bool,
    /// The ALPN identifier of what is served beside HTTP.
    pub(crate) other_protocol: Option<&'static [u8]>,
    pub(crate) channel_lookup: Option<Box<ChannelLookup>>,
}

impl Handshake {
    pub(crate) fn new(security: ListenerSecurity) -> Self {
        Self {
            security,
            options: HandshakeOptions::default(),
            accepts_plain_text: false,
            other_protocol: None,
            channel_lookup: None,
        }
    }

    /// Completes `info` with what the peer proves about itself. `None` if it left before its first byte, as a TCP health check does.
    pub(crate) async fn run(
        &self,
        accepted: Accepted,
        info: &mut PeerInfo,
    ) -> Result<Option<Established>, RefusalCause> {
        let tcp = match accepted {
            Accepted::Tcp(tcp) => tcp,
            #[cfg(unix)]
            Accepted::Unix(stream) => {
                let peer = stream.peer_cred().map_err(RefusalCause::Io)?;
                info.os_user_id = Some(peer.uid());
                return Ok(Some(Established::new(info.meter.attach(stream), false)));
            }
        };
        tcp.set_nodelay(true).map_err(RefusalCause::Io)?;
        info.local_address = tcp.local_addr().ok();
        let ListenerSecurity::Tls(reloader) = &self.security else {
            let local = info.local_address.unwrap_or(info.address);
            info.is_own_user = crate::socket_owner::is_own_user(info.address, local)
                .inspect_err(|error| tracing::warn!(%error, "cannot ask the kernel for the user of a loopback connection, so it is no administrator; allow AF_NETLINK sockets, or use TLS"))
                .unwrap_or(false);
            let is_amqp = self.other_protocol == Some(AMQP) && begins_amqp(&tcp).await;
            return Ok(Some(Established::new(info.meter.attach(tcp), is_amqp)));
        };
        let mut first = [0];
        // Some load balancers end their check with a reset.
        if !matches!(tcp.peek(&mut first).await, Ok(1)) {
            return Ok(None);
        }
        if self.accepts_plain_text && first != [TLS_FIRST_BYTE] {
            return Ok(Some(Established::new(info.meter.attach(tcp), false)));
        }
        self.tls(tcp, reloader, info).await.map(Some)
    }

    async fn tls(
        &self,
        tcp: TcpStream,
        reloader: &TlsReloader,
        info: &mut PeerInfo,
    ) -> Result<Established, RefusalCause> {
        let start = LazyConfigAcceptor::new(Acceptor::default(), info.meter.attach(tcp))
            .await
            .map_err(tls_cause)?;
        let config = {
            let (hello, identity) = (start.client_hello(), reloader.current());
            let mut options = self.options.clone();
            if let Some(lookup) = &self.channel_lookup {
                lookup(ChannelHint::of(&hello), &mut options);
            }
            let (mut config, label) = identity.server_config_for(&hello, options);
            if let Some(protocol) = self.other_protocol {
                let protocols = &mut Arc::make_mut(&mut config).alpn_protocols;
                protocols.insert(0, protocol.to_vec());
            }
            info.certificate_label = label.map(Arc::from);
            config
        };
        let stream = start.into_stream(config).await.map_err(tls_cause)?;
        let session = stream.get_ref().1;
        let is_other =
            self.other_protocol.is_some() && session.alpn_protocol() == self.other_protocol;
        if !self.options.http1 && !is_other && session.alpn_protocol() != Some(b"h2") {
            return Err(RefusalCause::Tls(TlsFault::NoHttp2));
        }
        note_chain(
            info,
            reloader,
            session.peer_certificates().unwrap_or_default(),
        )?;
        info.cipher_suite = session
            .negotiated_cipher_suite()
            .and_then(|suite| suite.suite().as_str());
        Ok(Established::new(stream, is_other))
    }
}

/// Records that a client uses TLS, with this verified chain or none.
pub(crate) fn note_chain(
    info: &mut PeerInfo,
    reloader: &TlsReloader,
    chain: &[CertificateDer<'_>],
) -> Result<(), RefusalCause> {
    info.tls = true;
    if let Some(leaf) = chain.first() {
        let certificate = PeerCertificate::from_der(leaf).map_err(RefusalCause::Certificate)?;
        info.certificate = Some(Arc::new(certificate));
        info.scope = Arc::new(reloader.current().scope_of(PeerRole::Client, chain));
        info.chain = chain.iter().map(|der| der.clone().into_owned()).collect();
    }
    Ok(())
}

/// AMQP begins with its name, and HTTP/2 with `PRI`.
async fn begins_amqp(tcp: &TcpStream) -> bool {
    let mut first = [0];
    let peeked = timeout(FIRST_BYTE_WAIT, tcp.peek(&mut first)).await;
    matches!(peeked, Ok(Ok(1))) && first == *b"A"
}

/// The threads that run handshakes, so that a flood of signatures does not delay established connections. They use at most half
/// the cores. Sockets stay registered with the runtime that accepted them.
pub(crate) fn runtime() -> Handle {
    static RUNTIME: LazyLock<io::Result<Runtime>> = LazyLock::new(|| {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Builder::new_multi_thread()
            .worker_threads(cores.div_ceil(2))
            .thread_name("handshake")
            .enable_time()
            .build()
    });
    RUNTIME
        .as_ref()
        .map_or_else(|_| Handle::current(), |runtime| runtime.handle().clone())
}

fn tls_cause(error: io::Error) -> RefusalCause {
    if let Some(tls) = find_tls(&error) {
        return RefusalCause::Tls(TlsFault::Protocol(tls.clone()));
    }
    if error.kind() == io::ErrorKind::UnexpectedEof {
        return RefusalCause::Tls(TlsFault::Closed);
    }
    RefusalCause::Io(error)
}
