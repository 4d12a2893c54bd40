//! Every limit of a connection, with its default.

use std::time::Duration;

use tonic::transport::Server;

/// Open connections of one listener, handshakes included.
pub const CONNECTIONS_MAX: usize = 10_000;

/// Open connections of one listener from one IP address: one host cannot use up [`CONNECTIONS_MAX`].
pub const CONNECTIONS_PER_ADDRESS_MAX: usize = 5_000;

/// Bytes of partly received requests on one connection: two messages of the largest size that a node can allow.
pub const REQUEST_MEMORY_BYTES_MAX: usize = 256 * 1024 * 1024;

/// How long a connection of a listener that offers HTTP/1.1 may go without being sent anything or uploading. HTTP/1.1 has no keepalive pings.
pub const HTTP1_IDLE_TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// TLS handshakes under way at once. One more ends the oldest: a peer that is silent is always older than one that is at work, so silent
/// peers cannot keep others out.
pub const HANDSHAKES_MAX: usize = 512;

/// How long a TLS handshake may take, from accept to its end.
pub const HANDSHAKE_DEADLINE: Duration = Duration::from_secs(10);

/// How long a peer may take to send the connection preface of HTTP/2 after the handshake.
pub const PREFACE_DEADLINE: Duration = Duration::from_secs(10);

/// How long the accept loop rests after an error of accept, such as too many open files.
pub const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Calls and streams at once on one connection.
pub const CONCURRENT_STREAMS_MAX: u32 = 1024;

/// Streams that a peer opened and reset before the server saw them, before the connection is closed (rapid reset). A call that
/// times out is such a reset, so every stream of a connection must be able to time out during one pause of the node.
pub const PENDING_ACCEPT_RESET_STREAMS_MAX: usize = CONCURRENT_STREAMS_MAX as usize;

/// Streams that the server reset because of the peer's errors, before the connection is closed.
pub const LOCAL_ERROR_RESET_STREAMS_MAX: usize = 64;

/// Headers of one call, in bytes after decompression.
pub const HEADER_LIST_BYTES_MAX: u32 = 16 * 1024;

/// What a peer may send ahead on one stream, in bytes. HTTP/2 gives room back by halves, so that a channel moves at least half of this in
/// a round trip: 40 MB a second over 200 ms.
pub const STREAM_WINDOW_BYTES: u32 = 16 * 1024 * 1024;

/// What a peer may send ahead on one connection, in bytes.
pub const CONNECTION_WINDOW_BYTES: u32 = 32 * 1024 * 1024;

/// The largest HTTP/2 frame that a peer may send, in bytes. Each frame costs its sender a system call, and the default is 16 KiB.
pub(crate) const FRAME_BYTES_MAX: u32 = 128 * 1024;

/// A server asks a silent peer for a sign of life this often.
pub const SERVER_KEEPALIVE_INTERVAL: Duration = Duration::from_secs(30);

/// A client asks a silent server for a sign of life this often.
pub const CLIENT_KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// How long a sign of life may take before the connection is given up.
pub const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long calls may go on after a listener was told to stop.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);

/// Connections that the kernel holds for the accept loop.
pub(crate) const BACKLOG: u32 = 1024;

/// The length of the connection preface of HTTP/2 (RFC 9113, section 3.4).
pub(crate) const PREFACE_BYTES: usize = 24;

/// The limits of a listener. [`Default`] takes the constants of this crate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerLimits {
    /// [`CONNECTIONS_MAX`].
    pub connections_max: usize,
    /// [`HANDSHAKES_MAX`].
    pub handshakes_max: usize,
    /// [`HANDSHAKE_DEADLINE`].
    pub handshake_deadline: Duration,
    /// [`PREFACE_DEADLINE`].
    pub preface_deadline: Duration,
    /// [`STREAM_WINDOW_BYTES`].
    pub stream_window_bytes: u32,
    /// [`CONNECTION_WINDOW_BYTES`].
    pub connection_window_bytes: u32,
    /// [`SERVER_KEEPALIVE_INTERVAL`].
    pub keepalive_interval: Duration,
    /// [`KEEPALIVE_TIMEOUT`].
    pub keepalive_timeout: Duration,
    /// [`SHUTDOWN_GRACE`].
    pub shutdown_grace: Duration,
}

impl Default for ServerLimits {
    fn default() -> Self {
        Self {
            connections_max: CONNECTIONS_MAX,
            handshakes_max: HANDSHAKES_MAX,
            handshake_deadline: HANDSHAKE_DEADLINE,
            preface_deadline: PREFACE_DEADLINE,
            stream_window_bytes: STREAM_WINDOW_BYTES,
            connection_window_bytes: CONNECTION_WINDOW_BYTES,
            keepalive_interval: SERVER_KEEPALIVE_INTERVAL,
            keepalive_timeout: KEEPALIVE_TIMEOUT,
            shutdown_grace: SHUTDOWN_GRACE,
        }
    }
}

/// A tonic server for a [`Listener`](crate::Listener), with every limit set that tonic leaves open. TCP options are the listener's. So is the
/// keepalive timeout, because the listener does not take a slow transfer for silence.
#[must_use]
pub fn listener_server(limits: &ServerLimits) -> Server {
    Server::builder()
        .max_concurrent_streams(CONCURRENT_STREAMS_MAX)
        .http2_max_pending_accept_reset_streams(Some(PENDING_ACCEPT_RESET_STREAMS_MAX))
        .http2_max_local_error_reset_streams(Some(LOCAL_ERROR_RESET_STREAMS_MAX))
        .http2_max_header_list_size(HEADER_LIST_BYTES_MAX)
        .initial_stream_window_size(limits.stream_window_bytes)
        .initial_connection_window_size(limits.connection_window_bytes)
        .max_frame_size(FRAME_BYTES_MAX)
        .http2_adaptive_window(Some(false))
        .http2_keepalive_interval(Some(limits.keepalive_interval))
        .http2_keepalive_timeout(Some(crate::keepalive::HYPER_PING_TIMEOUT))
        .accept_http1(false)
}
