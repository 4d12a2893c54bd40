//! A node's certificates and trust at one moment, and the rustls configurations made from them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use ferrymq_authority::PeerPattern;
use ferrymq_types::CipherSpec;
use rustls::ServerConfig;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::{ClientHello, NoServerSessionStorage};

use crate::certificate::{PeerCertificate, sha256};
use crate::client::{ClientTls, ServerRule};
use crate::error::TlsError;
use crate::own_certificate::{KeyFiles, OwnCertificate, OwnCertificates};
use crate::password::KeyPassword;
use crate::problems::{self, TlsProblem};
use crate::protocol::{HTTP1, HTTP2, VERSIONS, provider};
use crate::revocation::RevocationList;
use crate::scope::{Purpose, TrustScope};
use crate::trust::{PeerRole, RevocationPolicy, Trust};
use crate::verifier::ClientVerifier;

/// The files of a node that accepts connections and opens them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// Its certificate, followed by those of intermediate authorities.
    pub certificate: PathBuf,
    /// The certificate's private key, mode 0640 or narrower.
    pub key: PathBuf,
    /// The authorities whose certificates are accepted.
    pub authorities: PathBuf,
    /// Revocation lists of these authorities. Default none: revocation is not checked.
    pub revocation_lists: Vec<PathBuf>,
    /// What to do where the lists give no answer.
    pub revocation: RevocationPolicy,
}

/// A node's optional TLS settings.
#[derive(Debug, Clone, Default)]
pub struct TlsOptions {
    /// The file with the password of the node's key and of its PKCS#12 files.
    pub password_file: Option<PathBuf>,
    /// Further certificates, by the label that `CERTLABL` names.
    pub labels: BTreeMap<String, KeyFiles>,
    /// The subject that the other nodes expect of this one.
    pub expected_subject: Option<PeerPattern>,
    /// Files of authorities that are trusted within a scope only, even if [`TlsFiles::authorities`] has them too.
    pub scoped_authorities: Vec<(PathBuf, TrustScope)>,
}

/// Whether a listener accepts peers without a certificate at the handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientVerification {
    /// A certificate is asked for, and must be valid if sent. Each channel decides later whether it needs one (SSLCAUTH). For the
    /// listener of applications and channels.
    Optional,
    /// Without a valid certificate there is no connection. For the listener between nodes.
    Required,
}

/// How one accepted connection differs from the default configuration.
#[derive(Debug, Clone, Default)]
pub struct HandshakeOptions {
    /// The label of the certificate to present. MQSC `CERTLABL`.
    pub label: Option<String>,
    /// The label to use if neither `label` nor the host name selects a certificate. `CERTLABL` of the queue manager.
    pub fallback_label: Option<String>,
    /// The cipher suites to use if the client offers one of them. MQSC `SSLCIPH`.
    pub cipher_spec: Option<CipherSpec>,
    /// Offer HTTP/1.1 beside HTTP/2.
    pub http1: bool,
    /// Require a client certificate even with [`ClientVerification::Optional`].
    pub require_certificate: bool,
}

/// Where an identity is loaded from.
#[derive(Debug)]
pub(crate) struct Source {
    pub(crate) files: TlsFiles,
    pub(crate) options: TlsOptions,
    verification: ClientVerification,
}

impl Source {
    fn password(&self) -> Result<Option<KeyPassword>, TlsError> {
        self.options
            .password_file
            .as_deref()
            .map(KeyPassword::from_file)
            .transpose()
    }

    pub(crate) fn load_own(&self) -> Result<OwnCertificates, TlsError> {
        let default = OwnCertificate::load(
            &self.files.certificate,
            &self.files.key,
            self.password()?.as_ref(),
        )?;
        let mut labelled = BTreeMap::new();
        for (label, files) in &self.options.labels {
            labelled.insert(label.clone(), files.load()?);
        }
        Ok(OwnCertificates { default, labelled })
    }

    pub(crate) fn load_trust(&self, own: &OwnCertificates) -> Result<Arc<Trust>, TlsError> {
        // An unreadable password file is reported by `load_own`, and must not hold back a revocation.
        let password = self.password().ok().flatten();
        let files = &self.files;
        Trust::load(
            &files.authorities,
            &self.options.scoped_authorities,
            password.as_ref(),
            &files.revocation_lists,
            files.revocation,
            own.default.chain(),
        )
    }
}

/// What a node needs for TLS: its own certificates and keys, whom it trusts, what is revoked.
#[derive(Debug)]
pub struct TlsIdentity {
    pub(crate) source: Arc<Source>,
    pub(crate) own: OwnCertificates,
    pub(crate) trust: Arc<Trust>,
}

impl TlsIdentity {
    /// Loads the files. See [`problems`](Self::problems) for files that load but cannot work.
    ///
    /// # Errors
    /// [`TlsError`] names the file and says what to do.
    pub fn load(
        files: TlsFiles,
        options: TlsOptions,
        verification: ClientVerification,
    ) -> Result<Self, TlsError> {
        let source = Arc::new(Source {
            files,
            options,
            verification,
        });
        let own = source.load_own()?;
        let trust = source.load_trust(&own)?;
        Ok(Self { source, own, trust })
    }

    /// The configuration for one accepted connection, and the label of the certificate that it presents.
    ///
    /// A label or CipherSpec that cannot be honoured is left out, so that the handshake succeeds and the channel can refuse the
    /// connection with a precise reason.
    #[must_use]
    pub fn server_config_for(
        &self,
        hello: &ClientHello<'_>,
        mut options: HandshakeOptions,
    ) -> (Arc<ServerConfig>, Option<&str>) {
        let (label, own) = self.own.select(
            options.label.as_deref(),
            hello.server_name(),
            options.fallback_label.as_deref(),
        );
        options.cipher_spec = options.cipher_spec.filter(|spec| {
            let allowed = provider(Some(*spec));
            allowed.cipher_suites.iter().any(|suite| {
                own.can_sign_for(*suite) && hello.cipher_suites().contains(&suite.suite())
            })
        });
        (self.build_server(own, &options), label)
    }

    pub(crate) fn build_server(
        &self,
        own: &OwnCertificate,
        options: &HandshakeOptions,
    ) -> Arc<ServerConfig> {
        let verifier = ClientVerifier {
            trust: Arc::clone(&self.trust),
            mandatory: options.require_certificate
                || self.source.verification == ClientVerification::Required,
        };
        let mut config = ServerConfig::builder_with_provider(provider(options.cipher_spec))
            .with_protocol_versions(VERSIONS)
            .expect("a CipherSpec is applied only if the provider has one of its suites")
            .with_client_cert_verifier(Arc::new(verifier))
            .with_cert_resolver(own.resolver());
        config.alpn_protocols = vec![HTTP2.to_vec()];
        if options.http1 {
            config.alpn_protocols.push(HTTP1.to_vec());
        }
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        config.max_early_data_size = 0;
        Arc::new(config)
    }

    /// For connections that this node opens, with its default certificate.
    ///
    /// # Errors
    /// [`TlsError::Request`] if the TLS library refuses the configuration.
    pub fn client(&self, rule: ServerRule) -> Result<ClientTls, TlsError> {
        self.build_client(None, rule, None)
    }

    /// For a connection to a server whose authority must be trusted for `purpose`. Without a label it presents the default certificate.
    ///
    /// # Errors
    /// [`TlsError::Request`] if no certificate has this label.
    pub fn client_for(
        &self,
        purpose: Purpose,
        label: Option<&str>,
        rule: ServerRule,
    ) -> Result<ClientTls, TlsError> {
        self.build_client(label, rule, Some(purpose))
    }

    fn build_client(
        &self,
        label: Option<&str>,
        rule: ServerRule,
        purpose: Option<Purpose>,
    ) -> Result<ClientTls, TlsError> {
        let own = match label {
            None => &self.own.default,
            Some(label) => self.own.labelled.get(label).ok_or_else(|| {
                TlsError::Request(format!("no certificate has the label {label:?}; add [tls.labels.{label:?}] to the node's configuration or clear CERTLABL"))
            })?,
        };
        let (trust, own) = (Arc::clone(&self.trust), Arc::clone(own));
        ClientTls::build(trust, Some(own), rule, purpose, None)
    }

    /// What a verified chain is trusted for now.
    #[must_use]
    pub fn scope_of(&self, role: PeerRole, chain: &[CertificateDer<'_>]) -> TrustScope {
        self.trust.scope_now(role, chain)
    }

    /// Whether a scope names this channel, so that its partner may be outside the organisation.
    #[must_use]
    pub fn is_partner_channel(&self, channel: &str) -> bool {
        let scoped = &self.source.options.scoped_authorities;
        scoped.iter().any(|(_, scope)| scope.names_channel(channel))
    }

    /// The node's default certificate.
    #[must_use]
    pub fn certificate(&self) -> &PeerCertificate {
        &self.own.default.details().certificate
    }

    /// The node's further certificates, with their labels.
    pub fn labelled_certificates(&self) -> impl Iterator<Item = (&str, &PeerCertificate)> {
        self.own
            .labelled
            .iter()
            .map(|(label, own)| (label.as_str(), &own.details().certificate))
    }

    /// The trusted CA certificates and the intermediate certificates of the node's own chains, each once.
    #[must_use]
    pub fn authorities(&self) -> Vec<&PeerCertificate> {
        let intermediates = self.own.all().flat_map(OwnCertificate::intermediates);
        let all = self.trust.authorities().iter().chain(intermediates);
        let unique: BTreeMap<_, _> = all
            .map(|certificate| (&certificate.der, certificate))
            .collect();
        unique.into_values().collect()
    }

    /// SHA-256 of each CA certificate that is trusted for nodes.
    #[must_use]
    pub fn trusted_fingerprints(&self) -> Vec<[u8; 32]> {
        self.trust
            .authorities()
            .iter()
            .filter(|ca| self.trust.restriction(ca).is_none_or(|scope| scope.nodes))
            .map(|certificate| sha256(&certificate.der))
            .collect()
    }

    /// The revocation lists in force: the newest of each issuer key.
    #[must_use]
    pub fn revocation_lists(&self) -> &[RevocationList] {
        self.trust.lists()
    }

    /// The faults that keep peers from connecting now, or soon will.
    #[must_use]
    pub fn problems(&self) -> Vec<TlsProblem> {
        problems::find(self, UnixTime::now())
    }

    /// Verifies a client's chain as a handshake would now.
    ///
    /// # Errors
    /// Why the chain would not be accepted now (expired, revoked, no longer trusted).
    pub fn verify_client_again(&self, chain: &[CertificateDer<'_>]) -> Result<(), rustls::Error> {
        let (leaf, intermediates) = chain
            .split_first()
            .ok_or(rustls::Error::NoCertificatesPresented)?;
        self.trust
            .verify(PeerRole::Client, leaf, intermediates, UnixTime::now())
    }

    /// Decides whether an open connection may continue. A missing or outdated revocation list says nothing about this peer, and is
    /// no error here: a late list must not disconnect everybody.
    ///
    /// # Errors
    /// The chain is expired, revoked or no longer trusted.
    pub fn verify_open_connection(
        &self,
        role: PeerRole,
        chain: &[CertificateDer<'_>],
    ) -> Result<(), rustls::Error> {
        let (leaf, intermediates) = chain
            .split_first()
            .ok_or(rustls::Error::NoCertificatesPresented)?;
        self.trust
            .verify_leniently(role, leaf, intermediates, UnixTime::now())
    }
}
