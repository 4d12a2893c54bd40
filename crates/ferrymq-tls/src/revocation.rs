//! Selects the revocation lists that apply: the newest of each issuer key.
//!
//! webpki consults only the first list whose issuer *name* matches. Left to that, an old list hides a newer one, and the list of a
//! re-keyed authority locks out the certificates of its other key.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use ferrymq_types::{DistinguishedName, Timestamp};
use rustls_pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_parser::num_bigint::BigUint;
use x509_parser::oid_registry::{
    OID_X509_EXT_DELTA_CRL_INDICATOR, OID_X509_EXT_ISSUER_DISTRIBUTION_POINT,
};
use x509_parser::prelude::{CertificateRevocationList, FromDer, ParsedExtension, X509Extension};

use crate::certificate::{distinguished_name, parse, timestamp};
use crate::error::TlsError;
use crate::files;
use crate::protocol::provider;

/// Combinations of issuer keys that are tried for one chain: enough for four authorities that are being re-keyed at once.
const ORDERINGS_MAX: usize = 16;

/// A certificate revocation list (CRL).
#[derive(Clone, PartialEq, Eq)]
pub struct RevocationList {
    /// The file that it came from.
    pub path: PathBuf,
    /// The authority that issued it.
    pub issuer: DistinguishedName,
    /// When it was issued.
    pub this_update: Timestamp,
    /// When it becomes outdated.
    pub next_update: Option<Timestamp>,
    /// The number of certificates that it revokes.
    pub entries: usize,
    pub(crate) der: CertificateRevocationListDer<'static>,
    number: Option<BigUint>,
    encoded_issuer: Vec<u8>,
    /// The issuer's public key if its certificate is known, else the authority key identifier. Set by [`load`].
    issuer_key: Option<Vec<u8>>,
    /// The issuing distribution point: an authority may partition its list.
    partition: Option<Vec<u8>>,
}

impl fmt::Debug for RevocationList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "RevocationList({} in {})",
            self.issuer,
            self.path.display()
        )
    }
}

impl RevocationList {
    pub(crate) fn read(
        path: &Path,
        der: CertificateRevocationListDer<'static>,
    ) -> Result<Self, TlsError> {
        Ok(Self::describe(path, &parse_list(path, &der)?))
    }

    fn describe(path: &Path, list: &CertificateRevocationList<'_>) -> Self {
        let partition = list
            .tbs_cert_list
            .find_extension(&OID_X509_EXT_ISSUER_DISTRIBUTION_POINT);
        Self {
            path: path.to_owned(),
            issuer: distinguished_name(list.issuer()),
            this_update: timestamp(list.last_update()),
            next_update: list.next_update().map(timestamp),
            entries: list.iter_revoked_certificates().count(),
            der: list.as_raw().to_vec().into(),
            number: list.crl_number().cloned(),
            encoded_issuer: list.issuer().as_raw().to_vec(),
            issuer_key: None,
            partition: partition.map(|extension| extension.value.to_vec()),
        }
    }

    /// Whether this list makes `other` obsolete.
    fn supersedes(&self, other: &Self) -> Result<bool, TlsError> {
        if self.encoded_issuer != other.encoded_issuer || self.partition != other.partition {
            return Ok(false);
        }
        let ambiguous = |why: &str| {
            let (issuer, path) = (&self.issuer, other.path.display());
            TlsError::content(
                &self.path,
                format!(
                    "the revocation list of {issuer} cannot be told apart from the one in {path}: {why}; keep only the current list"
                ),
            )
        };
        if self.issuer_key.is_none() || other.issuer_key.is_none() {
            return Err(ambiguous(
                "one has no authority key identifier, and no known certificate verifies it",
            ));
        }
        if self.issuer_key != other.issuer_key {
            return Ok(false);
        }
        match self.recency().cmp(&other.recency()) {
            Ordering::Equal => Err(ambiguous("they have the same number and date")),
            order => Ok(order.is_gt()),
        }
    }

    /// Greater is newer. The date comes first because not every list has a number.
    fn recency(&self) -> (Timestamp, Option<&BigUint>) {
        (self.this_update, self.number.as_ref())
    }
}

/// Loads the newest list of each issuer key, newest first. `known` holds the certificates of possible issuers.
pub(crate) fn load(
    paths: &[PathBuf],
    known: &[CertificateDer<'static>],
) -> Result<Vec<RevocationList>, TlsError> {
    let mut all = Vec::new();
    for path in paths {
        for der in files::load_revocation_lists(path)? {
            let list = parse_list(path, &der)?;
            let issuer_key = check_supported(&list).and_then(|()| issuer_key(&list, known));
            all.push(RevocationList {
                issuer_key: issuer_key.map_err(|problem| TlsError::content(path, problem))?,
                ..RevocationList::describe(path, &list)
            });
        }
    }
    all.sort_by(|a, b| b.recency().cmp(&a.recency()));
    let mut current: Vec<RevocationList> = Vec::new();
    'lists: for list in all {
        for newer in &current {
            if newer.der == list.der || newer.supersedes(&list)? {
                continue 'lists;
            }
        }
        current.push(list);
    }
    Ok(current)
}

/// The orders in which to offer the lists to webpki, so that every combination of issuer keys comes first once. There is one order
/// unless authorities share a name. A wrong order never admits a certificate: the list's signature does not verify.
pub(crate) fn orderings(lists: &[RevocationList]) -> Result<Vec<Vec<&RevocationList>>, TlsError> {
    let mut keys_by_name: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for list in lists {
        keys_by_name
            .entry(&list.encoded_issuer)
            .or_default()
            .insert(&list.issuer_key);
        if keys_by_name.values().map(BTreeSet::len).product::<usize>() > ORDERINGS_MAX {
            return Err(TlsError::content(
                &list.path,
                format!(
                    "authorities that share a name have more than {ORDERINGS_MAX} combinations of keys; remove the revocation lists of retired keys"
                ),
            ));
        }
    }
    let mut orderings: Vec<Vec<_>> = vec![lists.iter().collect()];
    for (name, keys) in keys_by_name {
        for ordering in std::mem::take(&mut orderings) {
            for key in &keys {
                let mut ordering = ordering.clone();
                ordering
                    .sort_by_key(|list| list.encoded_issuer == *name && list.issuer_key != **key);
                orderings.push(ordering);
            }
        }
    }
    Ok(orderings)
}

pub(crate) fn parse_list<'a>(
    path: &Path,
    der: &'a [u8],
) -> Result<CertificateRevocationList<'a>, TlsError> {
    match CertificateRevocationList::from_der(der) {
        Ok(([], list)) => Ok(list),
        Ok(_) | Err(_) => Err(TlsError::content(path, "a revocation list is damaged")),
    }
}

fn check_supported(list: &CertificateRevocationList<'_>) -> Result<(), &'static str> {
    if list.version().is_none_or(|version| version.0 == 0) {
        Err(
            "version 1 revocation lists are not supported; have the CA issue version 2 (OpenSSL: set crlnumber in its configuration, then run openssl ca -gencrl)",
        )
    } else if list
        .tbs_cert_list
        .find_extension(&OID_X509_EXT_DELTA_CRL_INDICATOR)
        .is_some()
    {
        Err("delta revocation lists are not supported; use the CA's complete list")
    } else {
        Ok(())
    }
}

/// Uses the algorithms of the handshake, so that both agree on which lists are valid.
fn is_signed_by(list: &CertificateRevocationList<'_>, public_key: &[u8]) -> bool {
    is_signature(
        list.tbs_cert_list.as_ref(),
        &list.signature_value.data,
        public_key,
    )
}

pub(crate) fn is_signature(message: &[u8], signature: &[u8], public_key: &[u8]) -> bool {
    let mut algorithms = provider(None).signature_verification_algorithms.all.iter();
    algorithms.any(|algorithm| {
        algorithm
            .verify_signature(public_key, message, signature)
            .is_ok()
    })
}

fn issuer_key(
    list: &CertificateRevocationList<'_>,
    known: &[CertificateDer<'static>],
) -> Result<Option<Vec<u8>>, &'static str> {
    let identifier =
        list.extensions()
            .iter()
            .find_map(|extension| match extension.parsed_extension() {
                ParsedExtension::AuthorityKeyIdentifier(authority) => {
                    authority.key_identifier.as_ref().map(|id| id.0)
                }
                _ => None,
            });
    let is_identifier = |extension: &X509Extension<'_>| matches!(extension.parsed_extension(), ParsedExtension::SubjectKeyIdentifier(id) if Some(id.0) == identifier);
    let candidates = known.iter().filter_map(|der| parse(der));
    for issuer in candidates.filter(|c| c.subject().as_raw() == list.issuer().as_raw()) {
        if is_signed_by(list, &issuer.public_key().subject_public_key.data) {
            return Ok(Some(issuer.public_key().raw.to_vec()));
        }
        if issuer.extensions().iter().any(is_identifier) {
            return Err("the signature of a revocation list is invalid; fetch the list again");
        }
    }
    Ok(identifier.map(<[u8]>::to_vec))
}
