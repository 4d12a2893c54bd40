//! `ferrymq cert inspect` and `ferrymq cert match-peer`.

use std::path::{Path, PathBuf};

use ferrymq_objects::quote;
use ferrymq_tls::{CertificateDetails, Inspection, KeyPassword, PeerPattern, RevocationList};
use ferrymq_types::Timestamp;
use serde::Serialize;

use crate::failure::Failure;
use crate::invocation::{Invocation, now};
use crate::layout::document;

#[derive(Debug, Serialize)]
struct CertificateDocument {
    subject: String,
    issuer: String,
    serial: String,
    version: u32,
    not_before: String,
    not_after: String,
    status: &'static str,
    hosts: Vec<String>,
    purposes: Vec<&'static str>,
    key: String,
    sha256: String,
    /// A pattern that names every attribute of the subject.
    ssl_peer: Option<String>,
}

#[derive(Debug, Serialize)]
struct ListDocument {
    issuer: String,
    this_update: String,
    next_update: Option<String>,
    status: &'static str,
    revoked: usize,
}

impl CertificateDocument {
    fn of(details: CertificateDetails) -> Self {
        let certificate = &details.certificate;
        let is_leaf = !details.is_authority;
        let purposes = [
            ("CA", details.is_authority),
            ("serverAuth", is_leaf && details.for_servers),
            ("clientAuth", is_leaf && details.for_clients),
        ];
        Self {
            subject: certificate.subject.to_string(),
            issuer: certificate.issuer.to_string(),
            serial: certificate.serial_text(),
            version: details.version,
            not_before: certificate.not_before.to_string(),
            not_after: certificate.not_after.to_string(),
            status: status(certificate.not_before, Some(certificate.not_after)),
            purposes: purposes
                .into_iter()
                .filter_map(|(name, has)| has.then_some(name))
                .collect(),
            sha256: details
                .fingerprint
                .map(|byte| format!("{byte:02X}"))
                .join(":"),
            ssl_peer: PeerPattern::of_subject(&certificate.subject)
                .map(|pattern| pattern.to_string()),
            hosts: details.hosts,
            key: details.key,
        }
    }

    fn lines(self) -> Vec<(&'static str, String)> {
        vec![
            ("Subject", self.subject),
            ("Issuer", self.issuer),
            ("Serial", self.serial),
            ("Version", self.version.to_string()),
            ("Not before", self.not_before),
            ("Not after", self.not_after),
            ("Status", self.status.to_owned()),
            ("Hosts", self.hosts.join(", ")),
            ("Purposes", self.purposes.join(", ")),
            ("Key", self.key),
            ("SHA-256", self.sha256),
            (
                "MQSC",
                self.ssl_peer
                    .map(|pattern| format!("SSLPEER({})", quote(&pattern)))
                    .unwrap_or_default(),
            ),
        ]
    }
}

impl ListDocument {
    fn of(list: RevocationList) -> Self {
        Self {
            issuer: list.issuer.to_string(),
            this_update: list.this_update.to_string(),
            next_update: list.next_update.map(|date| date.to_string()),
            status: status(list.this_update, list.next_update),
            revoked: list.entries,
        }
    }

    fn lines(self) -> Vec<(&'static str, String)> {
        vec![
            ("CRL issuer", self.issuer),
            ("This update", self.this_update),
            ("Next update", self.next_update.unwrap_or_default()),
            ("Status", self.status.to_owned()),
            ("Revoked", self.revoked.to_string()),
        ]
    }
}

/// Describes `file`, or else the file of `--cert`.
pub(super) fn inspect(invocation: &mut Invocation, file: Option<PathBuf>) -> Result<(), Failure> {
    let found = read(invocation, file.as_deref())?;
    let certificates = found.certificates.into_iter().map(CertificateDocument::of);
    let lists = found.revocation_lists.into_iter().map(ListDocument::of);
    if !invocation.output.is_text() {
        return invocation.output.document(&document! {
            certificates: Vec::from_iter(certificates),
            revocation_lists: Vec::from_iter(lists),
        });
    }
    let blocks = certificates
        .map(CertificateDocument::lines)
        .chain(lists.map(ListDocument::lines));
    for (index, block) in blocks.enumerate() {
        if index > 0 {
            invocation.output.line("")?;
        }
        for (name, value) in block.iter().filter(|(_, value)| !value.is_empty()) {
            invocation.output.line(&format!("{name:<12} {value}"))?;
        }
    }
    Ok(())
}

/// Compares the certificate of `--cert` with an SSLPEER pattern, as a channel does.
pub(super) fn match_peer(invocation: &mut Invocation, peer: String) -> Result<(), Failure> {
    let pattern = PeerPattern::parse_attribute(&peer)
        .map_err(|error| Failure::Usage(format!("--peer: {error}")))?;
    let found = read(invocation, None)?.certificates;
    let leaf = found.iter().min_by_key(|details| details.is_authority);
    let leaf = leaf.ok_or_else(|| {
        Failure::Usage("--cert names a revocation list, not a certificate".into())
    })?;
    let (subject, serial) = (&leaf.certificate.subject, &leaf.certificate.serial);
    let mismatch = pattern
        .and_then(|pattern| pattern.matches(subject, serial).err())
        .map(|mismatch| mismatch.to_string());
    if !invocation.output.is_text() {
        invocation.output.document(&document! {
            matches: mismatch.is_none(),
            subject: subject.to_string(),
            peer: &peer,
            mismatch: &mismatch,
        })?;
    } else if mismatch.is_none() {
        invocation
            .output
            .line(&format!("{subject} matches SSLPEER('{peer}')"))?;
    }
    mismatch.map_or(Ok(()), |why| {
        Err(Failure::System(format!(
            "{subject} does not match SSLPEER('{peer}'): {why}"
        )))
    })
}

fn read(invocation: &Invocation, file: Option<&Path>) -> Result<Inspection, Failure> {
    let options = &invocation.options;
    let file = file.or(options.cert.as_deref());
    let file = file
        .ok_or_else(|| Failure::Usage("no certificate file was given; use --cert FILE".into()))?;
    let password = options
        .key_password_file
        .as_deref()
        .map(KeyPassword::from_file)
        .transpose()?;
    Ok(ferrymq_tls::inspect(file, password.as_ref())?)
}

fn status(start: Timestamp, end: Option<Timestamp>) -> &'static str {
    match now() {
        now if now < start => "not yet valid",
        now if end.is_some_and(|end| now > end) => "expired",
        _ => "current",
    }
}
