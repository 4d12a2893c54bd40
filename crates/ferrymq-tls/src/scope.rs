//! What a certificate authority is trusted for.

use std::path::PathBuf;

use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};

use crate::certificate::PeerCertificate;
use crate::error::TlsError;
use crate::files;
use crate::password::KeyPassword;
use crate::trust::PeerRole;

/// Whose certificates an authority may issue. The default is nobody's.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TrustScope {
    /// Nodes of the cluster, also as partners of any message channel.
    pub nodes: bool,
    /// Holders of a role, and monitoring.
    pub administrators: bool,
    /// Applications, whose user and groups come from the subject.
    pub applications: bool,
    /// The partners of these channels. A final `*` matches any characters.
    pub channels: Vec<String>,
}

impl TrustScope {
    /// The scope of an authority that nothing restricts.
    #[must_use]
    pub const fn everything() -> Self {
        Self {
            nodes: true,
            administrators: true,
            applications: true,
            channels: Vec::new(),
        }
    }

    /// Whether `channels` has this channel.
    #[must_use]
    pub fn names_channel(&self, channel: &str) -> bool {
        self.channels.iter().any(|pattern| {
            pattern
                .strip_suffix('*')
                .map_or(pattern == channel, |start| channel.starts_with(start))
        })
    }

    /// Whether a certificate in this scope may be used for `purpose`.
    #[must_use]
    pub fn allows(&self, purpose: &Purpose) -> bool {
        match purpose {
            Purpose::Node => self.nodes,
            Purpose::MessageChannel(name) => self.nodes || self.names_channel(name),
            Purpose::ClientChannel(name) => {
                self.applications || self.administrators || self.names_channel(name)
            }
        }
    }

    /// Whether it allows all that `other` does.
    #[must_use]
    pub fn contains(&self, other: &Self) -> bool {
        (self.nodes || !other.nodes)
            && (self.administrators || !other.administrators)
            && (self.applications || !other.applications)
            && other
                .channels
                .iter()
                .all(|name| (self.nodes && self.applications) || self.names_channel(name))
    }

    fn add(&mut self, other: &Self) {
        self.nodes |= other.nodes;
        self.administrators |= other.administrators;
        self.applications |= other.applications;
        self.channels.extend_from_slice(&other.channels);
    }
}

/// What a peer uses its certificate for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Purpose {
    /// To be a node of the cluster.
    Node,
    /// To be the queue manager at the other end of this channel.
    MessageChannel(String),
    /// To connect through this server-connection channel.
    ClientChannel(String),
}

impl Purpose {
    /// Why a certificate that is not trusted for it is refused, with the next step.
    #[must_use]
    pub fn refusal(&self) -> String {
        let what = match self {
            Self::Node => "nodes".to_owned(),
            Self::MessageChannel(name) | Self::ClientChannel(name) => format!("channel {name}"),
        };
        format!(
            "the certificate's CA is not trusted for {what}; use a certificate of another CA, or widen the CA's [[trust]] entry"
        )
    }
}

/// The trusted authorities with their scopes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Scopes {
    anchors: Vec<TrustAnchor<'static>>,
    /// In the order of `anchors`. `None`: no entry restricts it.
    scopes: Vec<Option<TrustScope>>,
}

impl Scopes {
    /// Adds the certificates of the `scoped` files to `certificates`, which are trusted for everything unless such a file has them too.
    pub(crate) fn load(
        certificates: &mut Vec<CertificateDer<'static>>,
        scoped: &[(PathBuf, TrustScope)],
        password: Option<&KeyPassword>,
    ) -> Result<Self, TlsError> {
        let mut all = Self {
            anchors: Vec::new(),
            scopes: Vec::new(),
        };
        for certificate in certificates.iter() {
            all.entry(certificate);
        }
        for (path, scope) in scoped {
            let found = files::load_certificates(path, password)?;
            files::root_store(path, &found)?;
            for certificate in found {
                if let Some(entry) = all.entry(&certificate) {
                    entry.get_or_insert_default().add(scope);
                }
                if !certificates.contains(&certificate) {
                    certificates.push(certificate);
                }
            }
        }
        Ok(all)
    }

    fn entry(&mut self, certificate: &CertificateDer<'_>) -> Option<&mut Option<TrustScope>> {
        let anchor = anchor_from_trusted_cert(certificate).ok()?.to_owned();
        let index = self.index(&anchor).unwrap_or_else(|| {
            self.anchors.push(anchor);
            self.scopes.push(None);
            self.scopes.len() - 1
        });
        self.scopes.get_mut(index)
    }

    /// An authority is its name and key, so a renewed copy of its certificate has the same scope.
    fn index(&self, anchor: &TrustAnchor<'_>) -> Option<usize> {
        self.anchors.iter().position(|known| {
            known.subject == anchor.subject
                && known.subject_public_key_info == anchor.subject_public_key_info
        })
    }

    /// The scope that entries give an authority; `None` if none does.
    pub(crate) fn of_authority(&self, authority: &PeerCertificate) -> Option<&TrustScope> {
        let der = CertificateDer::from(authority.der.as_slice());
        let index = self.index(&anchor_from_trusted_cert(&der).ok()?)?;
        self.scopes.get(index)?.as_ref()
    }

    /// The scope of the trusted authority that is nearest to a verified certificate. webpki tries the trusted authorities before the
    /// intermediate certificates at each step, so an issuing CA can have a narrower scope than its root.
    pub(crate) fn of_chain(
        &self,
        role: PeerRole,
        (leaf, intermediates): (&CertificateDer<'_>, &[CertificateDer<'_>]),
        algorithms: &[&dyn SignatureVerificationAlgorithm],
        now: UnixTime,
    ) -> TrustScope {
        if self.scopes.iter().all(Option::is_none) {
            return TrustScope::everything();
        }
        let usage = match role {
            PeerRole::Client => KeyUsage::client_auth(),
            PeerRole::Server => KeyUsage::server_auth(),
        };
        let index = EndEntityCert::try_from(leaf).ok().and_then(|leaf| {
            let anchors = &self.anchors;
            let path =
                leaf.verify_for_usage(algorithms, anchors, intermediates, now, usage, None, None);
            self.index(path.ok()?.anchor())
        });
        match index.and_then(|index| self.scopes.get(index)) {
            Some(Some(scope)) => scope.clone(),
            Some(None) => TrustScope::everything(),
            None => TrustScope::default(),
        }
    }
}
