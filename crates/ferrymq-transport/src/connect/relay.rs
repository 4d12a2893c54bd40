//! Opens a relay: a TLS connection to another node's peer listener, which carries the bytes of one client.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_tls::{ClientTls, PeerRole};
use tokio_util::sync::CancellationToken;

use super::{Connection, ServerInfo, Target, dial, note_server, shake_hands};
use crate::error::ConnectError;
use crate::keepalive::Keepalive;
use crate::peer::{PeerInfo, PeerIo, Stream};
use crate::registry::ConnectionRegistry;
use crate::slots::Slot;

/// The ALPN identifier of a relay.
pub(crate) const RELAY: &[u8] = b"ferrymq-relay/1";

/// Connects to a node. `cut` ends the relay, and `limit` is shared among the addresses of the target's name. `None` if the node's
/// release has no relays.
///
/// # Errors
/// As [`connect`](super::connect).
pub async fn open_relay(
    (target, tls): (&Target, &ClientTls),
    limit: Duration,
    registry: &ConnectionRegistry,
    slot: Slot,
    cut: &CancellationToken,
) -> Result<Option<PeerIo>, ConnectError> {
    let (tcp, address) = dial(target, true, limit).await?;
    let mut peer = PeerInfo::new(address, tcp.local_addr().ok(), cut.child_token());
    let mut config = tls.config();
    // HTTP/2 stays on offer, so that an older node logs no failed handshake.
    Arc::make_mut(&mut config)
        .alpn_protocols
        .push(RELAY.to_vec());
    let stream = shake_hands(target, peer.meter.attach(tcp), config).await?;
    let session = stream.get_ref().1;
    if session.alpn_protocol() != Some(RELAY) {
        return Ok(None);
    }
    note_server(&mut peer, session, tls);
    let registration = registry.register(PeerRole::Server, peer.clone());
    let io = PeerIo::new(Box::new(stream), peer, slot, registration);
    Ok(Some(io.disconnecting_on_drop()))
}

impl Connection {
    /// Speaks gRPC over a relay that the other node has accepted.
    ///
    /// # Errors
    /// The relay has ended.
    pub async fn over_relay(relay: PeerIo) -> Result<Self, ConnectError> {
        let peer = relay.peer().clone();
        let server = ServerInfo {
            target: peer.address.into(),
            address: peer.address,
            local_address: peer.local_address,
            certificate: peer.certificate.clone(),
            cipher_suite: None,
        };
        let stream: Box<dyn Stream> = Box::new(relay);
        let stream = Box::new(Keepalive::client(stream, peer.meter, None));
        Self::over(stream, None, &peer.address.to_string(), server).await
    }
}
