//! Finds files that load but lock peers out. rustls checks only that the node's key matches its certificate.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ferrymq_types::Timestamp;
use rustls::pki_types::UnixTime;
use rustls::{CertificateError, Error};

use crate::certificate::PeerCertificate;
use crate::identity::TlsIdentity;
use crate::own_certificate::OwnCertificate;
use crate::revocation::RevocationList;
use crate::scope::Purpose;
use crate::trust::{PeerRole, Trust, Verdict};
use crate::verifier::explain;

/// The longest notice of an expiry. Short-lived certificates and lists get the last quarter of their lifetime.
const NOTICE_MAX: Duration = Duration::from_secs(30 * 24 * 3600);

/// A fault in a node's TLS files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsProblem {
    /// Its kind.
    pub kind: ProblemKind,
    /// The file to look at.
    pub path: PathBuf,
    /// The cause and the next step.
    pub text: String,
}

/// The kinds of [`TlsProblem`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProblemKind {
    /// A certificate of the node has expired or is not valid yet.
    OutOfDate,
    /// A certificate of the node is revoked.
    Revoked,
    /// The node's certificate cannot accept connections.
    NotForServers,
    /// The node's certificate cannot open connections to other nodes and queue managers.
    NotForClients,
    /// The node's certificate does not chain to its own trusted authorities.
    Untrusted,
    /// The node's certificate has another subject than the other nodes expect.
    WrongSubject,
    /// A CA of the node's chain has no revocation list, and the policy requires one.
    MissingList,
    /// A revocation list is outdated, and the policy refuses its CA's certificates.
    OutdatedList,
    /// Connections work, but a certificate or list is due for renewal.
    RenewalDue,
    /// Several independent authorities can issue administrators, and not all of them were given that scope explicitly.
    BroadTrust,
}

impl fmt::Display for TlsProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.path.display(), self.text)
    }
}

type Finding = (ProblemKind, String);

pub(crate) fn find(identity: &TlsIdentity, now: UnixTime) -> Vec<TlsProblem> {
    let now = Timestamp::from_millis(now.as_secs().saturating_mul(1000));
    let TlsIdentity { source, own, trust } = identity;
    let mut problems = Vec::new();
    let mut add = |path: &Path, finding: Option<Finding>| {
        problems.extend(finding.map(|(kind, text)| TlsProblem {
            kind,
            path: path.to_owned(),
            text,
        }));
    };
    // webpki ignores the dates of trusted certificates, and an expired intermediate shows as a broken chain.
    let renewal =
        |authority| dates(authority, now).map(|(_, text)| (ProblemKind::RenewalDue, text));
    for own in own.all() {
        add(own.path(), dates(&own.details().certificate, now));
        for intermediate in own.intermediates() {
            add(own.path(), renewal(intermediate));
        }
    }
    let path = own.default.path();
    add(path, purpose(&own.default));
    add(path, chain(&own.default, trust, now));
    if let Some(expected) = &source.options.expected_subject {
        let PeerCertificate {
            subject, serial, ..
        } = identity.certificate();
        add(path, expected.matches(subject, serial).err().map(|mismatch| {
            (ProblemKind::WrongSubject, format!("the other nodes expect the subject {expected} (ssl_peer, or the subject that this node joined with), not {subject}: {mismatch}"))
        }));
    }
    // A labelled certificate may come from a partner's CA, and may serve one direction only.
    for own in own.labelled.values() {
        add(
            own.path(),
            chain(own, trust, now).filter(|(kind, _)| *kind == ProblemKind::Revoked),
        );
    }
    for authority in trust.authorities() {
        add(&source.files.authorities, renewal(authority));
    }
    add(&source.files.authorities, broad_trust(trust));
    for list in trust.lists() {
        add(
            &list.path,
            list_dates(list, source.files.revocation.outdated, now),
        );
    }
    problems
}

fn broad_trust(trust: &Trust) -> Option<Finding> {
    let issuers: Vec<&PeerCertificate> = trust
        .authorities()
        .iter()
        .filter(|ca| trust.restriction(ca).is_none_or(|s| s.administrators))
        .collect();
    // An issuing CA adds no trust to its root.
    let is_top = |ca: &&PeerCertificate| {
        ca.issuer == ca.subject || issuers.iter().all(|other| other.subject != ca.issuer)
    };
    let tops: Vec<&PeerCertificate> = issuers.iter().copied().filter(is_top).collect();
    let unrestricted: Vec<String> = tops
        .iter()
        .filter(|ca| trust.restriction(ca).is_none())
        .map(|ca| ca.subject.to_string())
        .collect();
    (tops.len() > 1 && !unrestricted.is_empty()).then(|| {
        let names = unrestricted.join(" and ");
        let text = format!(
            "several CAs can issue administrators, and nothing restricts {names}; unless you are changing the cluster's own CA, add a [[trust]] entry for each CA of a partner or of applications"
        );
        (ProblemKind::BroadTrust, text)
    })
}

fn is_due(start: Timestamp, end: Timestamp, now: Timestamp) -> bool {
    end.since(now) <= NOTICE_MAX.min(end.since(start) / 4)
}

fn dates(certificate: &PeerCertificate, now: Timestamp) -> Option<Finding> {
    let (subject, start, end) = (
        &certificate.subject,
        certificate.not_before,
        certificate.not_after,
    );
    if now > end {
        Some((
            ProblemKind::OutOfDate,
            format!("certificate {subject} expired at {end}; renew it"),
        ))
    } else if now < start {
        Some((
            ProblemKind::OutOfDate,
            format!("certificate {subject} is not valid before {start}; wait, or check the clock"),
        ))
    } else {
        is_due(start, end, now).then(|| {
            (
                ProblemKind::RenewalDue,
                format!("certificate {subject} expires at {end}; renew it"),
            )
        })
    }
}

fn list_dates(list: &RevocationList, outdated: Verdict, now: Timestamp) -> Option<Finding> {
    let (issuer, end) = (&list.issuer, list.next_update?);
    if now >= end && outdated == Verdict::Refuse {
        let text = format!(
            "the revocation list of {issuer} is outdated since {end}, so new connections with this CA's certificates are refused; fetch the current list or set tls.crl_outdated = \"accept\""
        );
        return Some((ProblemKind::OutdatedList, text));
    }
    let state = if now >= end {
        "is outdated since"
    } else {
        "expires at"
    };
    is_due(list.this_update, end, now).then(|| {
        (
            ProblemKind::RenewalDue,
            format!("the revocation list of {issuer} {state} {end}; fetch the current list"),
        )
    })
}

fn purpose(own: &OwnCertificate) -> Option<Finding> {
    let (kind, lack) = match (own.details().for_servers, own.details().for_clients) {
        (true, true) => return None,
        (false, _) => (
            ProblemKind::NotForServers,
            "serverAuth, so clients refuse it",
        ),
        (true, false) => (
            ProblemKind::NotForClients,
            "clientAuth, so it cannot connect to other nodes or start sender channels",
        ),
    };
    Some((
        kind,
        format!("the certificate's extended key usage lacks {lack}; request one for both purposes"),
    ))
}

/// Verifies the chain in a role and at a time that suit the certificate, so that other faults do not hide this one.
fn chain(own: &OwnCertificate, trust: &Trust, now: Timestamp) -> Option<Finding> {
    let (leaf, intermediates) = own.chain().split_first()?;
    let certificate = &own.details().certificate;
    let role = if own.details().for_servers {
        PeerRole::Server
    } else {
        PeerRole::Client
    };
    let at = now.min(certificate.not_after).max(certificate.not_before);
    let at = UnixTime::since_unix_epoch(Duration::from_millis(at.as_millis()));
    let Err(strict) = trust.verify(role, leaf, intermediates, at) else {
        let is_node = trust.scope(role, leaf, intermediates, at).nodes;
        return (!is_node).then(|| (ProblemKind::Untrusted, Purpose::Node.refusal()));
    };
    match trust.verify_leniently(role, leaf, intermediates, at) {
        Err(Error::InvalidCertificate(CertificateError::Revoked)) => Some((
            ProblemKind::Revoked,
            format!("certificate {} is revoked; replace it", certificate.subject),
        )),
        Err(error) => Some((
            ProblemKind::Untrusted,
            format!(
                "{}; append the intermediate certificates of {} to this file, and check tls.ca",
                explain(&error),
                certificate.issuer
            ),
        )),
        Ok(())
            if strict == Error::InvalidCertificate(CertificateError::UnknownRevocationStatus) =>
        {
            let mut issuers = [certificate]
                .into_iter()
                .chain(own.intermediates())
                .map(|c| &c.issuer);
            let missing =
                issuers.find(|issuer| trust.lists().iter().all(|list| list.issuer != **issuer));
            let issuer = missing.unwrap_or(&certificate.issuer);
            Some((
                ProblemKind::MissingList,
                format!(
                    "tls.crl has no revocation list of {issuer}; add one for every CA of the chain, the root too, or set tls.crl_missing = \"accept\""
                ),
            ))
        }
        Ok(()) => None,
    }
}
