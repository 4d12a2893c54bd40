//! The TLS configuration of applications and of connections that a node opens.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use ferrymq_authority::PeerPattern;
use ferrymq_types::CipherSpec;
use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::pki_types::CertificateDer;

use crate::error::TlsError;
use crate::own_certificate::OwnCertificate;
use crate::password::KeyPassword;
use crate::protocol::{ChannelHint, HTTP2, VERSIONS, provider};
use crate::scope::{Purpose, TrustScope};
use crate::trust::{PeerRole, RevocationPolicy, Trust};
use crate::verifier::ServerVerifier;

/// The files of an application that only opens connections.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientFiles {
    /// Its certificate and the key to it, if it has one.
    pub certificate_and_key: Option<(PathBuf, PathBuf)>,
    /// The authorities whose certificates are accepted.
    pub authorities: PathBuf,
    /// Revocation lists of these authorities.
    pub revocation_lists: Vec<PathBuf>,
    /// What to do where the lists give no answer.
    pub revocation: RevocationPolicy,
}

/// Which server a client accepts, beside that a trusted authority must have signed its valid certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServerRule {
    /// The certificate must be for the host that was dialled.
    HostName,
    /// The subject must match the pattern. MQSC `SSLPEER` of senders and client connections.
    Name(PeerPattern),
    /// Both.
    HostNameAndName(PeerPattern),
    /// Any server with a certificate of a trusted authority: what `SSLPEER(' ')` means in IBM MQ. Whoever uses it must be sure that the
    /// authorities sign for nobody else.
    AnyTrusted,
}

/// How an application or a sender speaks TLS.
#[derive(Clone)]
pub struct ClientTls {
    config: Arc<ClientConfig>,
    rule: ServerRule,
    trust: Arc<Trust>,
    own: Option<Arc<OwnCertificate>>,
    purpose: Option<Purpose>,
}

impl fmt::Debug for ClientTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientTls")
            .field("rule", &self.rule)
            .finish_non_exhaustive()
    }
}

impl ClientTls {
    /// Loads the files of an application.
    ///
    /// # Errors
    /// [`TlsError`] names the file and says what to do.
    pub fn load(files: &ClientFiles, rule: ServerRule) -> Result<Self, TlsError> {
        Self::load_with_password(files, rule, None)
    }

    /// As [`load`](Self::load), with the password of an encrypted key and of PKCS#12 files.
    ///
    /// # Errors
    /// [`TlsError`] names the file and says what to do.
    pub fn load_with_password(
        files: &ClientFiles,
        rule: ServerRule,
        password: Option<&KeyPassword>,
    ) -> Result<Self, TlsError> {
        let own = files.certificate_and_key.as_ref();
        let own = own
            .map(|(certificate, key)| OwnCertificate::load(certificate, key, password))
            .transpose()?;
        let chain = own
            .as_deref()
            .map(OwnCertificate::chain)
            .unwrap_or_default();
        let trust = Trust::load(
            &files.authorities,
            &[],
            password,
            &files.revocation_lists,
            files.revocation,
            chain,
        )?;
        Self::build(trust, own, rule, None, None)
    }

    /// Offers only the protocol versions and cipher suites that `spec` allows. MQSC `SSLCIPH`.
    ///
    /// # Errors
    /// [`TlsError::Request`] if the TLS library has none of these suites.
    pub fn with_cipher_spec(self, spec: CipherSpec) -> Result<Self, TlsError> {
        let mut restricted =
            Self::build(self.trust, self.own, self.rule, self.purpose, Some(spec))?;
        Arc::make_mut(&mut restricted.config)
            .alpn_protocols
            .clone_from(&self.config.alpn_protocols);
        Ok(restricted)
    }

    /// Names the channel in the handshake, so that the server can apply its `CERTLABL` and `SSLCIPH`. `queue_manager` may be empty.
    #[must_use]
    pub fn for_channel(mut self, channel: &str, queue_manager: &str) -> Self {
        let hint = ChannelHint::encode(channel, queue_manager);
        Arc::make_mut(&mut self.config).alpn_protocols =
            [HTTP2.to_vec()].into_iter().chain(hint).collect();
        self
    }

    /// The rustls configuration.
    #[must_use]
    pub fn config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.config)
    }

    /// What the verified chain of a server is trusted for.
    #[must_use]
    pub fn scope_of_server(&self, chain: &[CertificateDer<'_>]) -> TrustScope {
        self.trust.scope_now(PeerRole::Server, chain)
    }

    pub(crate) fn build(
        trust: Arc<Trust>,
        own: Option<Arc<OwnCertificate>>,
        rule: ServerRule,
        purpose: Option<Purpose>,
        spec: Option<CipherSpec>,
    ) -> Result<Self, TlsError> {
        let (check_host, pattern) = match &rule {
            ServerRule::HostName => (true, None),
            ServerRule::Name(pattern) => (false, Some(pattern.clone())),
            ServerRule::HostNameAndName(pattern) => (true, Some(pattern.clone())),
            ServerRule::AnyTrusted => (false, None),
        };
        let verifier = ServerVerifier {
            trust: Arc::clone(&trust),
            check_host,
            pattern,
            purpose: purpose.clone(),
        };
        let builder = ClientConfig::builder_with_provider(provider(spec))
            .with_protocol_versions(VERSIONS)
            .map_err(|error| TlsError::Request(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match &own {
            Some(own) => builder.with_client_cert_resolver(own.resolver()),
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![HTTP2.to_vec()];
        config.resumption = Resumption::disabled();
        config.enable_early_data = false;
        Ok(Self {
            config: Arc::new(config),
            rule,
            trust,
            own,
            purpose,
        })
    }
}
