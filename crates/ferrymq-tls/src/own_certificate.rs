//! The certificates that this side presents, with their private keys.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::SupportedCipherSuite;
use rustls::pki_types::CertificateDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use crate::certificate::PeerCertificate;
use crate::error::TlsError;
use crate::files;
use crate::inspect::CertificateDetails;
use crate::password::KeyPassword;
use crate::protocol::provider;
use crate::verifier::explain;

/// The files of a labelled certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyFiles {
    /// The certificate, followed by intermediate certificates.
    pub certificate: PathBuf,
    /// Its private key; for PKCS#12 the same file.
    pub key: PathBuf,
    /// The file with the key's password.
    pub password_file: Option<PathBuf>,
}

impl KeyFiles {
    pub(crate) fn load(&self) -> Result<Arc<OwnCertificate>, TlsError> {
        let password = self
            .password_file
            .as_deref()
            .map(KeyPassword::from_file)
            .transpose()?;
        OwnCertificate::load(&self.certificate, &self.key, password.as_ref())
    }
}

/// A certificate chain and the key that belongs to it.
pub(crate) struct OwnCertificate {
    certified: Arc<CertifiedKey>,
    details: CertificateDetails,
    intermediates: Vec<PeerCertificate>,
    path: PathBuf,
}

impl fmt::Debug for OwnCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.details.certificate, f)
    }
}

impl PartialEq for OwnCertificate {
    fn eq(&self, other: &Self) -> bool {
        self.chain() == other.chain()
    }
}

impl OwnCertificate {
    pub(crate) fn load(
        path: &Path,
        key_path: &Path,
        password: Option<&KeyPassword>,
    ) -> Result<Arc<Self>, TlsError> {
        let mut chain = files::load_certificates(path, password)?;
        let key = files::private_key(key_path, password)?;
        let key = provider(None).key_provider.load_private_key(key).map_err(|_| {
            TlsError::unusable(key_path, "the private key is damaged or of an unsupported type; supported are RSA with 2048 to 4096 bits, ECDSA with P-256 or P-384, and Ed25519")
        })?;
        // Some tools export the root first.
        let has_key = |der: &CertificateDer<'static>| {
            CertifiedKey::new(vec![der.clone()], Arc::clone(&key))
                .keys_match()
                .is_ok()
        };
        if let Some(leaf) = chain.iter().position(has_key) {
            chain.swap(0, leaf);
        }
        let certified = CertifiedKey::new(chain, key);
        let leaf = certified
            .keys_match()
            .and_then(|()| certified.end_entity_cert())
            .map_err(|error| match error {
                rustls::Error::InconsistentKeys(_) => TlsError::unusable(
                    path,
                    format!(
                        "the private key does not belong to the certificate; check {}",
                        key_path.display()
                    ),
                ),
                other => TlsError::unusable(
                    path,
                    format!("{}; have the certificate issued again", explain(&other)),
                ),
            })?;
        Ok(Arc::new(Self {
            details: CertificateDetails::read(path, leaf)?,
            intermediates: certified
                .cert
                .iter()
                .skip(1)
                .filter_map(|der| PeerCertificate::from_der(der).ok())
                .collect(),
            certified: Arc::new(certified),
            path: path.to_owned(),
        }))
    }

    pub(crate) fn chain(&self) -> &[CertificateDer<'static>] {
        &self.certified.cert
    }

    pub(crate) fn details(&self) -> &CertificateDetails {
        &self.details
    }

    pub(crate) fn intermediates(&self) -> &[PeerCertificate] {
        &self.intermediates
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// A TLS 1.2 suite requires either an RSA or an ECDSA key.
    pub(crate) fn can_sign_for(&self, suite: SupportedCipherSuite) -> bool {
        suite.usable_for_signature_algorithm(self.certified.key.algorithm())
    }

    pub(crate) fn resolver(&self) -> Arc<SingleCertAndKey> {
        Arc::new(Arc::clone(&self.certified).into())
    }
}

/// A node's default certificate and those that `CERTLABL` can select.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct OwnCertificates {
    pub(crate) default: Arc<OwnCertificate>,
    pub(crate) labelled: BTreeMap<String, Arc<OwnCertificate>>,
}

impl OwnCertificates {
    pub(crate) fn all(&self) -> impl Iterator<Item = &OwnCertificate> {
        [&self.default]
            .into_iter()
            .chain(self.labelled.values())
            .map(Arc::as_ref)
    }

    /// Selects by label. Without one, a host name that the fallback certificate does not cover selects a certificate that does.
    pub(crate) fn select(
        &self,
        label: Option<&str>,
        host: Option<&str>,
        fallback: Option<&str>,
    ) -> (Option<&str>, &OwnCertificate) {
        let covers = |own: &OwnCertificate| {
            host.is_some_and(|host| own.details.certificate.is_for_host(host))
        };
        let mut labelled = label
            .or(fallback)
            .and_then(|label| self.labelled.get_key_value(label));
        if label.is_none() && !covers(labelled.map_or(&self.default, |(_, own)| own)) {
            labelled = match self.labelled.iter().find(|(_, own)| covers(own)) {
                None if covers(&self.default) => None,
                found => found.or(labelled),
            };
        }
        match labelled {
            Some((label, own)) => (Some(label.as_str()), own.as_ref()),
            None => (None, self.default.as_ref()),
        }
    }
}
