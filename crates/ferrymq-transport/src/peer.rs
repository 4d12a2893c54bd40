//! An accepted connection and what is known of the peer.

use std::fmt;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use ferrymq_tls::{CipherSpec, PeerCertificate, TrustScope};
use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};
use tokio_util::sync::{CancellationToken, DropGuard, WaitForCancellationFutureOwned};
use tonic::transport::server::Connected;

use crate::activity::Activity;
use crate::condition::{Condition, Conditions};
use crate::keepalive::{DATA_BYTES_MIN, Meter};
use crate::limits::PREFACE_BYTES;
use crate::registry::Registration;
use crate::slots::Slot;

/// Who is at the other end of an accepted connection: `request.extensions().get::<PeerInfo>()`.
#[derive(Clone)]
pub struct PeerInfo {
    /// The address of the socket, never of a header.
    pub address: SocketAddr,
    /// The address at this end, if the system tells.
    pub local_address: Option<SocketAddr>,
    /// The certificate that the peer proved to own, if it sent one. It was valid at the handshake.
    pub certificate: Option<Arc<PeerCertificate>>,
    /// The certificate and those of intermediate authorities as they were sent, to be judged again after a reload
    /// ([`TlsIdentity::verify_client_again`](ferrymq_tls::TlsIdentity::verify_client_again)).
    pub chain: Arc<[CertificateDer<'static>]>,
    /// What the certificate was trusted for at the handshake.
    pub scope: Arc<TrustScope>,
    /// Whether the connection is encrypted. Without it, nothing is known but the address.
    pub tls: bool,
    /// The name of the cipher suite.
    pub cipher_suite: Option<&'static str>,
    /// The label of the certificate that this node presented; `None` for its default certificate.
    pub certificate_label: Option<Arc<str>>,
    /// The effective user id of the peer's process, on a Unix socket. Its `address` is then `127.0.0.1:0`.
    pub os_user_id: Option<u32>,
    /// On a listener without TLS: the kernel has shown that the peer's socket belongs to the user of this process.
    pub is_own_user: bool,
    /// Set if another node has accepted the connection. The other fields then describe the client, not that node.
    pub relayed: Option<Arc<Relayed>>,
    state: Arc<Mutex<http::Extensions>>,
    pub(crate) incomplete_bytes: Arc<AtomicUsize>,
    pub(crate) meter: Arc<Meter>,
    activity: Activity,
    application: Arc<OnceLock<String>>,
    conditions: Arc<Conditions>,
    cut: CancellationToken,
}

/// What the entry node says about a relayed connection.
pub struct Relayed {
    /// The queue manager that it has chosen.
    pub queue_manager: String,
    /// The credentials that an AMQP client gave it, in the form of an `Authorization` header.
    pub authorization: Option<String>,
    /// Cancelled when it stops. The connection should then end as at a stop of this node.
    pub entry_stops: CancellationToken,
}

impl fmt::Debug for Relayed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Relayed").field(&self.queue_manager).finish()
    }
}

impl PeerInfo {
    /// Who is at the other end of a connection before its handshake: an address. `cut` ends the connection.
    #[must_use]
    pub fn new(
        address: SocketAddr,
        local_address: Option<SocketAddr>,
        cut: CancellationToken,
    ) -> Self {
        Self {
            address,
            local_address,
            certificate: None,
            chain: Arc::new([]),
            scope: Arc::default(),
            tls: false,
            cipher_suite: None,
            certificate_label: None,
            os_user_id: None,
            is_own_user: false,
            relayed: None,
            state: Arc::default(),
            incomplete_bytes: Arc::default(),
            meter: Arc::default(),
            activity: Activity::default(),
            application: Arc::default(),
            conditions: Arc::default(),
            cut,
        }
    }

    /// The connection's value of this type, which its calls share and which is dropped with it.
    #[must_use]
    pub fn state<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        Arc::clone(self.state.lock().get_or_insert_default::<Arc<T>>())
    }

    /// Names the application at the other end, for the log. The first name stays.
    pub fn name_application(&self, name: &str) {
        self.application.get_or_init(|| name.to_owned());
    }

    /// The progress of the calls on an accepted HTTP/2 connection.
    #[must_use]
    pub fn activity(&self) -> Activity {
        self.activity.clone()
    }

    pub(crate) fn log_silence(&self, silence: Duration) {
        tracing::warn!(
            id = "FMQ9422W",
            address = %self.address,
            application = self.application.get(),
            silent_seconds = silence.as_secs(),
            "keepalive timeout: connection closed because the peer did not answer a ping; its open units of work are backed out"
        );
    }

    /// Ends this connection at once, with everything that runs on it.
    pub fn disconnect(&self) {
        self.cut.cancel();
    }

    /// Whether this side has ended the connection.
    #[must_use]
    pub fn is_disconnected(&self) -> bool {
        self.cut.is_cancelled()
    }

    /// Attaches a check that the connection must keep passing. The check must not block; its error is the reason for the log.
    pub fn require(
        &self,
        check: impl Fn() -> Result<(), String> + Send + Sync + 'static,
    ) -> Condition {
        self.conditions.add(Arc::new(check))
    }

    /// Runs the attached checks that have not run in this `round` yet. The caller starts a new round when their inputs change.
    ///
    /// # Errors
    /// The reason of the first check that fails.
    pub fn evaluate_conditions(&self, round: u64) -> Result<(), String> {
        self.conditions.evaluate(round)
    }

    /// Compares the connection with a channel's `SSLCIPH`. A blank value allows any connection.
    ///
    /// # Errors
    /// The reason for the log. An unknown or unsupported CipherSpec allows no connection.
    pub fn check_cipher_spec(&self, ssl_cipher: &str) -> Result<(), String> {
        if ssl_cipher.is_empty() {
            return Ok(());
        }
        let spec = CipherSpec::parse(ssl_cipher).map_err(|error| format!("SSLCIPH: {error}"))?;
        match self.cipher_suite {
            None => Err("SSLCIPH requires TLS, but the connection is plain text".to_owned()),
            Some(suite) if spec.allows(suite) => Ok(()),
            Some(suite) => Err(format!(
                "SSLCIPH({spec}) does not allow the negotiated cipher suite {suite}; change the partner's TLS settings or the channel's SSLCIPH"
            )),
        }
    }
}

impl fmt::Debug for PeerInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerInfo")
            .field("address", &self.address)
            .field("certificate", &self.certificate)
            .field("tls", &self.tls)
            .field("cipher_suite", &self.cipher_suite)
            .finish_non_exhaustive()
    }
}

/// The decrypted bytes of a connection.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Stream for T {}

/// Fails the I/O of a connection after [`PeerInfo::disconnect`].
pub(crate) struct Disconnect(Pin<Box<WaitForCancellationFutureOwned>>);

impl Disconnect {
    pub(crate) fn of(peer: &PeerInfo) -> Self {
        Self(Box::pin(peer.cut.clone().cancelled_owned()))
    }

    /// Writes check too: a task that waits for a peer to read does not poll for input.
    pub(crate) fn check(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        match self.0.as_mut().poll(cx) {
            Poll::Pending => Ok(()),
            Poll::Ready(()) => Err(io::Error::new(
                io::ErrorKind::ConnectionAborted,
                "the connection was ended by this side",
            )),
        }
    }
}

/// An accepted connection: I/O fails once it is cut or if the peer does not begin to speak HTTP in time.
pub struct PeerIo {
    stream: Box<dyn Stream>,
    info: PeerInfo,
    disconnect: Disconnect,
    /// Until so many bytes have come, by then.
    preface: Option<(usize, Pin<Box<Sleep>>)>,
    /// The idle timeout, and its timer, which writes and uploads restart.
    idle: Option<(Duration, Pin<Box<Sleep>>)>,
    lingers_after: Option<CancellationToken>,
    is_shut_down: bool,
    slot: Option<Slot>,
    disconnects_on_drop: Option<DropGuard>,
    _registration: Registration,
}

impl fmt::Debug for PeerIo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PeerIo").field(&self.info).finish()
    }
}

impl PeerIo {
    pub(crate) fn new(
        stream: Box<dyn Stream>,
        info: PeerInfo,
        slot: Slot,
        registration: Registration,
    ) -> Self {
        Self {
            stream,
            disconnect: Disconnect::of(&info),
            info,
            preface: None,
            idle: None,
            lingers_after: None,
            is_shut_down: false,
            slot: Some(slot),
            disconnects_on_drop: None,
            _registration: registration,
        }
    }

    pub(crate) fn with_http_deadlines(mut self, preface: Duration, idle: Option<Duration>) -> Self {
        self.preface = Some((PREFACE_BYTES, Box::pin(sleep(preface))));
        self.idle = idle.map(|timeout| (timeout, Box::pin(sleep(timeout))));
        self
    }

    /// Makes [`PeerInfo::is_disconnected`] true however the connection ends.
    pub(crate) fn disconnecting_on_drop(mut self) -> Self {
        self.disconnects_on_drop = Some(self.info.cut.clone().drop_guard());
        self
    }

    /// Stops counting the connection for its listener.
    pub(crate) fn release_slot(&mut self) {
        self.slot = None;
    }

    /// Once `stop` is cancelled, a shutdown waits until the peer closes too, or the connection is cut.
    ///
    /// A closed socket answers data with a reset, so a client that is still sending would fail before it reads the last answers.
    pub(crate) fn linger_after(&mut self, stop: CancellationToken) {
        self.lingers_after = Some(stop);
    }

    /// Who is at the other end.
    #[must_use]
    pub const fn peer(&self) -> &PeerInfo {
        &self.info
    }

    fn check_open(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if let Some((_, timer)) = &mut self.idle
            && timer.as_mut().poll(cx).is_ready()
        {
            return Err(io::Error::new(
                io::ErrorKind::TimedOut,
                "the connection was idle for too long",
            ));
        }
        self.disconnect.check(cx)
    }

    fn note_write(&mut self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if let Poll::Ready(Ok(_)) = written {
            self.restart_idle_timer();
        }
        written
    }

    fn restart_idle_timer(&mut self) {
        if let Some((timeout, timer)) = &mut self.idle {
            timer.as_mut().reset(Instant::now() + *timeout);
        }
    }
}

impl Connected for PeerIo {
    type ConnectInfo = PeerInfo;

    fn connect_info(&self) -> PeerInfo {
        self.info.clone()
    }
}

impl AsyncRead for PeerIo {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.check_open(cx)?;
        let before = buf.filled().len();
        let polled = Pin::new(&mut this.stream).poll_read(cx, buf);
        if buf.filled().len() >= before + DATA_BYTES_MIN {
            this.restart_idle_timer();
        }
        if let Some((missing, deadline)) = &mut this.preface {
            *missing = missing.saturating_sub(buf.filled().len().saturating_sub(before));
            if *missing == 0 {
                this.preface = None;
            } else if deadline.as_mut().poll(cx).is_ready() {
                return Poll::Ready(Err(io::Error::new(
                    io::ErrorKind::TimedOut,
                    "the peer did not start HTTP/2 in time",
                )));
            }
        }
        polled
    }
}

impl AsyncWrite for PeerIo {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check_open(cx)?;
        let written = Pin::new(&mut self.stream).poll_write(cx, buf);
        self.note_write(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check_open(cx)?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check_open(cx)?;
        if !self.is_shut_down {
            ready!(Pin::new(&mut self.stream).poll_shutdown(cx))?;
            self.is_shut_down = true;
        }
        if (self.lingers_after.as_ref()).is_some_and(CancellationToken::is_cancelled) {
            let mut discarded = [0; 4096];
            loop {
                let mut buf = ReadBuf::new(&mut discarded);
                let read = ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buf));
                if read.is_err() || buf.filled().is_empty() {
                    break;
                }
            }
        }
        Poll::Ready(Ok(()))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.check_open(cx)?;
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, bufs);
        self.note_write(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
