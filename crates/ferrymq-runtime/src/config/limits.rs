//! `[limits]`: the resources that the node and each client may take.

use std::time::Duration;

use ferrymq_transport::{
    CONNECTIONS_PER_ADDRESS_MAX, HANDSHAKE_DEADLINE, REQUEST_MEMORY_BYTES_MAX,
};
use serde::Deserialize;

use super::{ByteSize, Interval};

/// `[limits]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LimitsSection {
    /// Open connections from one IP address, on each listener except `listen.peer`. Default 5000.
    pub connections_per_address: usize,
    /// The time allowed for a TLS handshake, and again for the first bytes after it. Default `10s`.
    pub handshake_timeout: Interval,
    /// Memory for the partly received requests of one connection; a request beyond it fails with 2071. Default `256MiB`.
    pub connection_memory: ByteSize,
    /// The node's memory, at least `256MiB`. Caches are sized from it, and puts fail with 2071 at 70%. The limit of its container or
    /// service applies if that is lower. Default: that limit, or the machine's memory.
    pub memory: Option<ByteSize>,
}

impl Default for LimitsSection {
    fn default() -> Self {
        Self {
            connections_per_address: CONNECTIONS_PER_ADDRESS_MAX,
            handshake_timeout: Interval(HANDSHAKE_DEADLINE),
            connection_memory: ByteSize(REQUEST_MEMORY_BYTES_MAX as u64),
            memory: None,
        }
    }
}

impl LimitsSection {
    pub(super) fn validate(&self, max_message: ByteSize) -> Result<(), String> {
        if self.connections_per_address == 0 {
            return Err(
                "limits.connections_per_address is 0, which admits nobody; use at least 1".into(),
            );
        }
        if !(Duration::from_millis(100)..=Duration::from_secs(600))
            .contains(&self.handshake_timeout.0)
        {
            return Err("limits.handshake_timeout must be between 100ms and 10m".into());
        }
        if self.memory.is_some_and(|memory| memory.0 < 256 << 20) {
            return Err("limits.memory must be at least 256MiB".into());
        }
        if self.connection_memory.0 < max_message.0.saturating_add(1 << 20) {
            return Err(
                "limits.connection_memory must exceed storage.max_message by at least 1MiB".into(),
            );
        }
        Ok(())
    }
}
