//! Lets a connection that another node has accepted enter a listener as if its client had dialled it.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::{fmt, io};

use rustls::crypto::ring::ALL_CIPHER_SUITES;
use rustls::pki_types::CertificateDer;
use tokio::sync::mpsc::WeakSender;

use super::{ListenerSecurity, Ready, Shared, hand_over};
use crate::handshake::note_chain;
use crate::peer::{PeerInfo, PeerIo, Relayed};
use crate::slots::Slot;

/// The entrance of a running listener for relayed connections.
#[derive(Clone)]
pub struct Inlet {
    shared: Arc<Shared>,
    local_address: SocketAddr,
    /// Weak, because the servers run until their last sender is gone.
    http: Option<WeakSender<io::Result<PeerIo>>>,
    other: WeakSender<PeerIo>,
}

/// What the entry node saw of a client in the TLS handshake.
#[derive(Debug)]
pub struct RelayedClient {
    /// As [`PeerInfo::address`].
    pub address: SocketAddr,
    /// DER, the client's own certificate first; empty if it sent none.
    pub chain: Vec<Vec<u8>>,
    /// As [`PeerInfo::cipher_suite`].
    pub cipher_suite: String,
    /// As [`PeerInfo::certificate_label`].
    pub certificate_label: Option<String>,
}

/// A relayed client that is counted, and whose certificate is valid.
#[derive(Debug)]
pub struct Arriving {
    inlet: Inlet,
    info: PeerInfo,
    slot: Slot,
}

impl fmt::Debug for Inlet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Inlet").field(&self.local_address).finish()
    }
}

impl Inlet {
    pub(super) fn new(shared: Arc<Shared>, ready: &Ready, local_address: SocketAddr) -> Self {
        Self {
            shared,
            local_address,
            http: ready.http.as_ref().map(|it| it.downgrade()),
            other: ready.other.downgrade(),
        }
    }

    /// Whether the listener has been told to stop.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.shared.shutdown.is_cancelled()
    }

    /// Counts an outgoing relay as one more connection of the listener, because it takes a file descriptor too.
    ///
    /// # Errors
    /// The limit that is reached.
    pub fn reserve(&self) -> Result<Slot, String> {
        let (slots, limits) = (&self.shared.stats.slots, &self.shared.limits);
        let slot = slots.take(
            Ipv4Addr::UNSPECIFIED.into(),
            limits.connections_max,
            usize::MAX,
        );
        slot.map_err(|limit| limit.to_string())
    }

    /// Applies the listener's limits and trust to a client. The caller must have made sure that a node describes it.
    ///
    /// # Errors
    /// Why the listener would not have accepted the client.
    pub fn admit(&self, client: RelayedClient, relayed: Relayed) -> Result<Arriving, String> {
        let shared = &self.shared;
        let ListenerSecurity::Tls(reloader) = &shared.handshake.security else {
            return Err("the listener has no TLS".to_owned());
        };
        let (total, per_address) = (shared.limits.connections_max, shared.per_address_max);
        let slot = shared
            .stats
            .slots
            .take(client.address.ip(), total, per_address);
        let slot = slot.map_err(|limit| limit.to_string())?;
        let chain = Vec::from_iter(client.chain.into_iter().map(CertificateDer::from));
        if !chain.is_empty() {
            let verified = reloader.current().verify_client_again(&chain);
            verified.map_err(|error| ferrymq_tls::explain(&error))?;
        }
        let cut = shared.cut.child_token();
        let mut info = PeerInfo::new(client.address, Some(self.local_address), cut);
        note_chain(&mut info, reloader, &chain).map_err(|cause| cause.to_string())?;
        let mut suites = ALL_CIPHER_SUITES
            .iter()
            .filter_map(|it| it.suite().as_str());
        info.cipher_suite = suites.find(|name| *name == client.cipher_suite);
        info.certificate_label = client.certificate_label.map(Arc::from);
        info.relayed = Some(Arc::new(relayed));
        let inlet = self.clone();
        Ok(Arriving { inlet, info, slot })
    }
}

impl Arriving {
    /// Gives the rest of `relay` to the listener's server. It closes if the listener has stopped.
    pub async fn serve(mut self, mut relay: PeerIo, is_amqp: bool) {
        let Some(other) = self.inlet.other.upgrade() else {
            return;
        };
        let http = self.inlet.http.as_ref().and_then(WeakSender::upgrade);
        // Applications must not use up the connections that nodes need for each other.
        relay.release_slot();
        self.info.meter = relay.peer().meter.clone();
        let (ready, stream) = (Ready { http, other }, Box::new(relay));
        hand_over(
            &self.inlet.shared,
            ready,
            (stream, is_amqp),
            self.info,
            self.slot,
        )
        .await;
    }
}
