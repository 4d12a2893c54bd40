//! The trusted authorities and their revocation lists.

use std::fmt;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{VerifierBuilderError, WebPkiClientVerifier};
use rustls::{CertificateError, Error, RootCertStore};

use crate::certificate::PeerCertificate;
use crate::error::TlsError;
use crate::files;
use crate::password::KeyPassword;
use crate::protocol::provider;
use crate::revocation::{self, RevocationList};
use crate::scope::{Scopes, TrustScope};

/// What to do where revocation lists are configured but give no answer. Default: refuse in both cases.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RevocationPolicy {
    /// A certificate whose authority has no list.
    pub unknown: Verdict,
    /// A list whose next update is overdue.
    pub outdated: Verdict,
}

/// Whether to refuse or accept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Verdict {
    /// Refuse.
    #[default]
    Refuse,
    /// Accept.
    Accept,
}

/// The end of a connection that presented a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum PeerRole {
    /// It opened the connection.
    Client,
    /// It accepted the connection.
    Server,
}

/// Decides whether a certificate chain is trusted.
pub(crate) struct Trust {
    authorities: Vec<PeerCertificate>,
    scopes: Scopes,
    lists: Vec<RevocationList>,
    roots: Arc<RootCertStore>,
    subjects: Vec<rustls::DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
    strict: Vec<ChainVerifier>,
    /// Accepts missing and outdated lists. Built on demand, because it holds another copy of every list.
    lenient: OnceLock<Vec<ChainVerifier>>,
}

impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Trust")
            .field("authorities", &self.authorities)
            .field("lists", &self.lists)
            .finish_non_exhaustive()
    }
}

impl PartialEq for Trust {
    fn eq(&self, other: &Self) -> bool {
        self.authorities == other.authorities
            && self.scopes == other.scopes
            && self.lists == other.lists
    }
}

impl Trust {
    /// `own_chain` is not trusted: its intermediate certificates only help to identify the issuers of lists.
    pub(crate) fn load(
        path: &Path,
        scoped: &[(PathBuf, TrustScope)],
        password: Option<&KeyPassword>,
        lists: &[PathBuf],
        policy: RevocationPolicy,
        own_chain: &[CertificateDer<'static>],
    ) -> Result<Arc<Self>, TlsError> {
        let mut certificates = files::load_certificates(path, password)?;
        let scopes = Scopes::load(&mut certificates, scoped, password)?;
        let roots = Arc::new(files::root_store(path, &certificates)?);
        let lists = revocation::load(lists, &[certificates.as_slice(), own_chain].concat())?;
        let build = |ordering: &Vec<&RevocationList>| {
            ChainVerifier::build(&roots, ordering, policy).map_err(|error| {
                let culprit = lists.iter().find(|list| ChainVerifier::build(&roots, &[*list], policy).is_err());
                match culprit {
                    Some(list) => TlsError::content(&list.path, format!("{error}; supported are complete, direct version 2 lists with a number and a next update")),
                    None => TlsError::unusable(path, error),
                }
            })
        };
        let strict = revocation::orderings(&lists)?
            .iter()
            .map(build)
            .collect::<Result<_, _>>()?;
        Ok(Arc::new(Self {
            authorities: certificates
                .iter()
                .filter_map(|der| PeerCertificate::from_der(der).ok())
                .collect(),
            scopes,
            lists,
            subjects: roots.subjects(),
            roots,
            algorithms: provider(None).signature_verification_algorithms,
            strict,
            lenient: OnceLock::new(),
        }))
    }

    pub(crate) fn authorities(&self) -> &[PeerCertificate] {
        &self.authorities
    }

    /// The scope that entries give an authority; `None` if it is trusted for everything.
    pub(crate) fn restriction(&self, authority: &PeerCertificate) -> Option<&TrustScope> {
        self.scopes.of_authority(authority)
    }

    /// What a verified chain is trusted for.
    pub(crate) fn scope(
        &self,
        role: PeerRole,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> TrustScope {
        self.scopes
            .of_chain(role, (leaf, intermediates), self.algorithms.all, now)
    }

    pub(crate) fn scope_now(&self, role: PeerRole, chain: &[CertificateDer<'_>]) -> TrustScope {
        chain
            .split_first()
            .map(|(leaf, rest)| self.scope(role, leaf, rest, UnixTime::now()))
            .unwrap_or_default()
    }

    pub(crate) fn lists(&self) -> &[RevocationList] {
        &self.lists
    }

    pub(crate) fn subjects(&self) -> &[rustls::DistinguishedName] {
        &self.subjects
    }

    pub(crate) fn algorithms(&self) -> &WebPkiSupportedAlgorithms {
        &self.algorithms
    }

    /// Verifies chain, validity, purpose and revocation, but no name.
    pub(crate) fn verify(
        &self,
        role: PeerRole,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        combine(
            self.strict
                .iter()
                .map(|v| v.verify(role, leaf, intermediates, now)),
        )
    }

    /// As [`verify`](Self::verify), but a missing or outdated list is no error. The entries of an outdated list still count.
    pub(crate) fn verify_leniently(
        &self,
        role: PeerRole,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        if let decided @ (Ok(()) | Err(Error::InvalidCertificate(CertificateError::Revoked))) =
            self.verify(role, leaf, intermediates, now)
        {
            return decided;
        }
        let lenient = self.lenient.get_or_init(|| {
            let policy = RevocationPolicy {
                unknown: Verdict::Accept,
                outdated: Verdict::Accept,
            };
            // Neither step can fail: `load` did both with the same lists.
            let orderings = revocation::orderings(&self.lists).into_iter().flatten();
            orderings
                .filter_map(|lists| ChainVerifier::build(&self.roots, &lists, policy).ok())
                .collect()
        });
        combine(
            lenient
                .iter()
                .map(|v| v.verify(role, leaf, intermediates, now)),
        )
    }
}

/// Combines the results for all orders of the lists. Revocation wins; a list of another key says least.
fn combine(results: impl Iterator<Item = Result<(), Error>>) -> Result<(), Error> {
    let decisive = results.min_by_key(|result| match result {
        Err(Error::InvalidCertificate(CertificateError::Revoked)) => 0,
        Ok(()) => 1,
        Err(
            Error::InvalidCertRevocationList(_)
            | Error::InvalidCertificate(CertificateError::BadSignature),
        ) => 3,
        Err(_) => 2,
    });
    decisive.unwrap_or_else(|| Err(CertificateError::UnknownIssuer.into()))
}

/// webpki's verifiers for one order of the revocation lists.
struct ChainVerifier {
    clients: Arc<dyn ClientCertVerifier>,
    servers: Arc<WebPkiServerVerifier>,
}

impl ChainVerifier {
    fn build(
        roots: &Arc<RootCertStore>,
        lists: &[&RevocationList],
        policy: RevocationPolicy,
    ) -> Result<Self, VerifierBuilderError> {
        let lists = || lists.iter().map(|list| list.der.clone());
        let mut clients =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(roots), provider(None))
                .with_crls(lists());
        let mut servers =
            WebPkiServerVerifier::builder_with_provider(Arc::clone(roots), provider(None))
                .with_crls(lists());
        if policy.unknown == Verdict::Accept {
            clients = clients.allow_unknown_revocation_status();
            servers = servers.allow_unknown_revocation_status();
        }
        if policy.outdated == Verdict::Refuse {
            clients = clients.enforce_revocation_expiration();
            servers = servers.enforce_revocation_expiration();
        }
        Ok(Self {
            clients: clients.build()?,
            servers: servers.build()?,
        })
    }

    fn verify(
        &self,
        role: PeerRole,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        if role == PeerRole::Client {
            return self
                .clients
                .verify_client_cert(leaf, intermediates, now)
                .map(|_| ());
        }
        // rustls requires a name, and checks it only after everything else has passed.
        let placeholder = ServerName::from(Ipv4Addr::UNSPECIFIED);
        match self
            .servers
            .verify_server_cert(leaf, intermediates, &placeholder, &[], now)
        {
            Ok(_)
            | Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
