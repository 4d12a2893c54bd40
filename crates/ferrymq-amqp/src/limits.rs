//! What one connection may use.

use std::time::Duration;

use ferrymq_types::{MESSAGE_LENGTH_MAX, UNIT_OF_WORK_MESSAGES_DEFAULT};

/// The limits of one connection. Nothing is allocated in advance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Bytes of a frame once the connection is open. Default 256 KiB.
    pub frame_size_max: u32,
    /// Bytes of a frame before that, and of any performative without its selector. Default 32 KiB: the standard's 512 bytes hold no bearer token.
    pub control_size_max: u32,
    /// Sessions. Default 4,096.
    pub sessions_max: u16,
    /// Links of all sessions, including those that are being attached or detached. Default 16,384.
    /// Exceeding it ends the connection, so the owner should refuse links at a lower number.
    pub links_max: u32,
    /// Open transactions. A further one is refused. Default 4,096.
    pub transactions_max: usize,
    /// Messages that one producer may send ahead of the owner's answers. Default 1,000.
    pub producer_credit: u32,
    /// Unsettled deliveries of one consumer. At the limit it has no credit. Default 10,000.
    pub unsettled_max: u32,
    /// Bytes of received messages and attaches that the owner has not answered. At the limit input pauses. Default 16 MiB.
    pub unanswered_bytes_max: usize,
    /// Bytes of all messages of which only some frames have arrived. The message that exceeds it is rejected.
    /// Default 101 MiB: the longest message with its other sections.
    pub incomplete_bytes_max: usize,
    /// Bytes of output at which transfers pause. Input pauses at twice this plus a frame. Default 256 KiB.
    pub output_bytes_max: usize,
    /// Time from the start until the connection is open. Default 10 s.
    pub handshake_timeout: Duration,
    /// Replaces that once SASL has succeeded. Qpid JMS sends `open` only when the application first uses its connection.
    /// Default 10 minutes.
    pub first_use_timeout: Duration,
    /// Silence after which the peer is given up; it is asked for a frame in half that time. Default 60 s.
    pub idle_timeout: Option<Duration>,
    /// The shortest idle timeout that a peer may ask us to serve. Default 100 ms.
    pub peer_idle_timeout_min: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            frame_size_max: 256 * 1024,
            control_size_max: 32 * 1024,
            sessions_max: 4096,
            links_max: 16_384,
            transactions_max: 4096,
            producer_credit: 1000,
            unsettled_max: UNIT_OF_WORK_MESSAGES_DEFAULT,
            unanswered_bytes_max: 16 * 1024 * 1024,
            incomplete_bytes_max: (MESSAGE_LENGTH_MAX as usize).saturating_add(1024 * 1024),
            output_bytes_max: 256 * 1024,
            handshake_timeout: Duration::from_secs(10),
            first_use_timeout: Duration::from_secs(600),
            idle_timeout: Some(Duration::from_secs(60)),
            peer_idle_timeout_min: Duration::from_millis(100),
        }
    }
}
