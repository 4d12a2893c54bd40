//! Verification of the peer's certificate during a handshake.

use std::sync::Arc;

use ferrymq_authority::{PeerMismatch, PeerPattern};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, Error, OtherError, SignatureScheme};

use crate::certificate::PeerCertificate;
use crate::scope::Purpose;
use crate::trust::{PeerRole, Trust};

/// The server is genuine but not the one that was wanted. Found in the source chain of a failed handshake.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the server is {subject}, wanted {pattern}: {mismatch}")]
pub struct ServerNameMismatch {
    /// The subject of its certificate, as logs print it.
    pub subject: String,
    /// The whole pattern.
    pub pattern: String,
    /// The first element that differs.
    pub mismatch: PeerMismatch,
}

fn other(cause: impl std::error::Error + Send + Sync + 'static) -> Error {
    CertificateError::Other(OtherError(Arc::new(cause))).into()
}

/// The methods that the client and server verifier traits of rustls have in common.
macro_rules! signature_methods {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12_signature(message, cert, dss, self.trust.algorithms())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature(message, cert, dss, self.trust.algorithms())
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.trust.algorithms().supported_schemes()
        }
    };
}

/// Verifies chain, validity, purpose and revocation, then the host name if asked, then the subject against a pattern.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    pub(crate) trust: Arc<Trust>,
    pub(crate) check_host: bool,
    pub(crate) pattern: Option<PeerPattern>,
    pub(crate) purpose: Option<Purpose>,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.trust
            .verify(PeerRole::Server, end_entity, intermediates, now)?;
        if let Some(purpose) = &self.purpose
            && !self
                .trust
                .scope(PeerRole::Server, end_entity, intermediates, now)
                .allows(purpose)
        {
            return Err(other(std::io::Error::other(purpose.refusal())));
        }
        if self.check_host {
            verify_server_name(&ParsedCertificate::try_from(end_entity)?, server_name)?;
        }
        if let Some(pattern) = &self.pattern {
            let certificate = PeerCertificate::from_der(end_entity)
                .map_err(|_| Error::InvalidCertificate(CertificateError::BadEncoding))?;
            pattern
                .matches(&certificate.subject, &certificate.serial)
                .map_err(|mismatch| {
                    other(ServerNameMismatch {
                        subject: certificate.subject.to_string(),
                        pattern: pattern.to_string(),
                        mismatch,
                    })
                })?;
        }
        Ok(ServerCertVerified::assertion())
    }

    signature_methods!();
}

/// Verifies chain, validity, purpose and revocation of a client's certificate.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    pub(crate) trust: Arc<Trust>,
    pub(crate) mandatory: bool,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.mandatory
    }

    fn root_hint_subjects(&self) -> &[rustls::DistinguishedName] {
        self.trust.subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trust
            .verify(PeerRole::Client, end_entity, intermediates, now)?;
        Ok(ClientCertVerified::assertion())
    }

    signature_methods!();
}

/// A TLS error in an operator's words. rustls prints only the variant name of many certificate errors.
#[must_use]
pub fn explain(error: &Error) -> String {
    let Error::InvalidCertificate(cause) = error else {
        return error.to_string();
    };
    let text = match cause {
        CertificateError::Revoked => "the certificate is revoked",
        CertificateError::UnknownIssuer => {
            "the certificate is not from a trusted CA, or an intermediate certificate is missing"
        }
        CertificateError::BadSignature => {
            "a signature does not verify: the CA has another key than the trusted CA of that name, or an RSA key is shorter than 2048 bits"
        }
        CertificateError::UnknownRevocationStatus => {
            "no revocation list covers the certificate; every CA of its chain needs one, the root too"
        }
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "the certificate's signature algorithm is not supported; use SHA-256 or stronger with RSA, P-256, P-384 or Ed25519"
        }
        // rustls passes on webpki's other errors without their type.
        CertificateError::Other(other) => match other.to_string().as_str() {
            "UnsupportedCertVersion" => "only X.509 version 3 certificates are supported",
            "CaUsedAsEndEntity" => "a CA certificate cannot identify a client or server",
            other => return format!("invalid peer certificate: {other}"),
        },
        _ => return error.to_string(),
    };
    text.to_owned()
}
