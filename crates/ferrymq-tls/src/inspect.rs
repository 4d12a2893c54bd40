//! Descriptions of certificates and revocation lists, for operators.

use std::net::IpAddr;
use std::path::Path;

use x509_parser::objects::{oid_registry, oid2sn};
use x509_parser::prelude::{GeneralName, X509Certificate};
use x509_parser::public_key::PublicKey;

use crate::certificate::{PeerCertificate, parse, sha256};
use crate::error::TlsError;
use crate::files;
use crate::password::KeyPassword;
use crate::revocation::RevocationList;

/// The public contents of a file.
#[derive(Debug)]
pub struct Inspection {
    /// Its certificates, in order.
    pub certificates: Vec<CertificateDetails>,
    /// Its revocation lists, in order.
    pub revocation_lists: Vec<RevocationList>,
}

/// A certificate with its extensions. Nothing in it is verified.
#[derive(Debug, Clone)]
pub struct CertificateDetails {
    /// Names, serial number and validity.
    pub certificate: PeerCertificate,
    /// The X.509 version: 1 to 3.
    pub version: u32,
    /// The DNS names and IP addresses among its subject alternative names, with control characters escaped.
    pub hosts: Vec<String>,
    /// Whether it is a CA certificate.
    pub is_authority: bool,
    /// Whether its extended key usage allows `serverAuth`.
    pub for_servers: bool,
    /// Whether its extended key usage allows `clientAuth`.
    pub for_clients: bool,
    /// The type and size of its public key, such as `RSA 2048`.
    pub key: String,
    /// Its SHA-256 fingerprint.
    pub fingerprint: [u8; 32],
}

/// Describes the certificates and revocation lists in a PEM, DER or PKCS#12 file.
///
/// # Errors
/// [`TlsError::Read`], or [`TlsError::Content`] if there are none or one is damaged.
pub fn inspect(path: &Path, password: Option<&KeyPassword>) -> Result<Inspection, TlsError> {
    let contents = files::contents(path, password)?;
    if contents.certificates.is_empty() && contents.lists.is_empty() {
        return Err(TlsError::content(
            path,
            "no certificate or revocation list in it; expected PEM, DER or PKCS#12",
        ));
    }
    let certificates = contents
        .certificates
        .iter()
        .map(|der| CertificateDetails::read(path, der));
    let lists = contents
        .lists
        .into_iter()
        .map(|der| RevocationList::read(path, der));
    Ok(Inspection {
        certificates: certificates.collect::<Result<_, _>>()?,
        revocation_lists: lists.collect::<Result<_, _>>()?,
    })
}

impl CertificateDetails {
    pub(crate) fn read(path: &Path, der: &[u8]) -> Result<Self, TlsError> {
        let damaged = || TlsError::content(path, "a certificate is damaged");
        let parsed = parse(der).ok_or_else(damaged)?;
        let usage = parsed
            .extended_key_usage()
            .map_err(|_| damaged())?
            .map(|usage| usage.value);
        let names = parsed.subject_alternative_name().ok().flatten();
        Ok(Self {
            certificate: PeerCertificate::from_der(der).map_err(|_| damaged())?,
            version: parsed.version().0.saturating_add(1),
            hosts: names
                .iter()
                .flat_map(|names| &names.value.general_names)
                .filter_map(host)
                .collect(),
            is_authority: parsed.is_ca(),
            for_servers: usage.is_none_or(|usage| usage.server_auth),
            for_clients: usage.is_none_or(|usage| usage.client_auth),
            key: key_type(&parsed),
            fingerprint: sha256(der),
        })
    }
}

fn host(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(name) => Some(name.escape_default().to_string()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            let address = v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
            Some(address.ok()?.to_string())
        }
        _ => None,
    }
}

fn key_type(certificate: &X509Certificate<'_>) -> String {
    let key = certificate.public_key();
    if let Ok(PublicKey::RSA(rsa)) = key.parsed() {
        return format!("RSA {}", rsa.key_size());
    }
    let curve = key
        .algorithm
        .parameters
        .as_ref()
        .and_then(|any| any.as_oid().ok());
    let oid = curve.as_ref().unwrap_or(&key.algorithm.algorithm);
    oid2sn(oid, oid_registry()).map_or_else(|_| oid.to_id_string(), str::to_owned)
}
