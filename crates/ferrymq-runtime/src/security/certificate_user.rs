//! The client certificate behind a sign-in to REST or the console. A session outlives its connection, so it is checked again.

use std::sync::Arc;

use ferrymq_tls::{PeerRole, TlsIdentity};
use ferrymq_transport::PeerInfo;
use parking_lot::Mutex;

use crate::host::Host;

#[derive(Debug)]
pub(super) struct CertificateProof(Mutex<Proof>);

#[derive(Debug)]
struct Proof {
    peer: PeerInfo,
    /// The TLS files against which the chain was last verified, and the result.
    verified: Option<(Arc<TlsIdentity>, bool)>,
}

impl CertificateProof {
    pub(super) fn new(peer: &PeerInfo) -> Self {
        Self(Mutex::new(Proof {
            peer: peer.clone(),
            verified: None,
        }))
    }

    /// False once the certificate has expired or is revoked, or its CA is trusted for less.
    pub(super) fn is_current(&self, host: &Host) -> bool {
        let Some(identity) = host.tls().map(|tls| tls.current()) else {
            return false;
        };
        let mut proof = self.0.lock();
        let Proof { peer, verified } = &mut *proof;
        let is_trusted = match verified {
            Some((files, is_trusted)) if Arc::ptr_eq(files, &identity) => *is_trusted,
            _ => {
                let (role, chain) = (PeerRole::Client, &peer.chain);
                identity.verify_open_connection(role, chain).is_ok()
                    && identity.scope_of(role, chain).contains(&peer.scope)
            }
        };
        *verified = Some((identity, is_trusted));
        let certificate = peer.certificate.as_ref();
        is_trusted && certificate.is_some_and(|it| host.clock().now() <= it.not_after)
    }
}
