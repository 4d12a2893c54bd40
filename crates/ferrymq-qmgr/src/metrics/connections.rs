//! Metrics of listeners, sign-ins, certificates and revocation lists.

use std::collections::BTreeMap;

use ferrymq_types::Timestamp;

use super::measures::{counter, number};
use super::reading::{Kind, Labels, Metric, Reading};
use crate::audit::AuditLog;
use crate::connections::Connections;

const OPEN: Metric = Metric {
    name: "listener_connections",
    kind: Kind::Gauge,
    help: "Open connections, handshakes included",
};
const REFUSED: Metric = Metric {
    name: "listener_refused",
    kind: Kind::Counter,
    help: "Connections closed because of a connection limit or a failed handshake",
};
const EXPIRY: Metric = Metric {
    name: "tls_certificate_expiry_timestamp_seconds",
    kind: Kind::Gauge,
    help: "When a certificate of the node or of a CA expires, in seconds since 1970",
};
const LIFETIME: Metric = Metric {
    name: "tls_certificate_lifetime_seconds",
    kind: Kind::Gauge,
    help: "The length of a certificate's validity period",
};
const LIST_LIFETIME: Metric = Metric {
    name: "tls_crl_lifetime_seconds",
    kind: Kind::Gauge,
    help: "The time from the issue of a revocation list until it becomes outdated",
};
const NEXT_UPDATE: Metric = Metric {
    name: "tls_crl_expiry_timestamp_seconds",
    kind: Kind::Gauge,
    help: "When a revocation list becomes outdated, in seconds since 1970",
};
const RELOAD_FAILED: Metric = Metric {
    name: "tls_reload_failed",
    kind: Kind::Gauge,
    help: "1 if the TLS files on disk were refused and earlier ones are in use",
};
const SIGN_INS_REFUSED: Metric = counter(
    "sign_ins_refused",
    "Sign-ins and connections refused for their credentials, certificate, channel or address",
);

pub(super) fn read_sign_ins(audit: &AuditLog, reading: &mut Reading) {
    for (interface, count) in audit.refused_sign_ins() {
        let labels = vec![("interface", interface.as_str().to_owned())];
        reading.add(SIGN_INS_REFUSED, labels, number(count));
    }
}

pub(super) fn read(connections: &Connections, reading: &mut Reading) {
    for (name, stats) in connections.listener_stats() {
        let listener = || ("listener", name.to_owned());
        reading.add(OPEN, vec![listener()], stats.open() as f64);
        for (cause, count) in [
            ("limit", stats.refused_over_limit()),
            ("handshake", stats.handshakes_failed()),
        ] {
            reading.add(
                REFUSED,
                vec![listener(), ("cause", cause.to_owned())],
                count as f64,
            );
        }
    }
    let Some(tls) = connections.tls_watcher() else {
        return;
    };
    reading.add(
        RELOAD_FAILED,
        Vec::new(),
        f64::from(tls.status().reload_failure.is_some()),
    );
    let identity = tls.reloader().current();
    let own = [("", identity.certificate())]
        .into_iter()
        .chain(identity.labelled_certificates());
    let own = own.map(|(label, certificate)| ("node", label, certificate));
    let authorities = identity
        .authorities()
        .into_iter()
        .map(|certificate| ("ca", "", certificate));
    let certificates = own.chain(authorities).map(|(role, label, certificate)| {
        (
            vec![
                ("role", role.to_owned()),
                ("label", label.to_owned()),
                ("subject", certificate.subject.to_string()),
            ],
            (certificate.not_after, certificate.not_before),
        )
    });
    add_earliest(reading, [EXPIRY, LIFETIME], certificates);
    let lists = identity.revocation_lists().iter();
    add_earliest(
        reading,
        [NEXT_UPDATE, LIST_LIFETIME],
        lists.filter_map(|list| {
            let dates = (list.next_update?, list.this_update);
            Some((vec![("issuer", list.issuer.to_string())], dates))
        }),
    );
}

/// A re-keyed CA has the same labels twice, and a series may appear only once. The dates are the end and the start.
fn add_earliest(
    reading: &mut Reading,
    [expiry, lifetime]: [Metric; 2],
    dates: impl Iterator<Item = (Labels, (Timestamp, Timestamp))>,
) {
    let mut earliest = BTreeMap::new();
    for (labels, date) in dates {
        let entry = earliest.entry(labels).or_insert(date);
        *entry = date.min(*entry);
    }
    for (labels, (end, start)) in earliest {
        reading.add(lifetime, labels.clone(), end.since(start).as_secs_f64());
        reading.add(expiry, labels, (end.as_millis() / 1000) as f64);
    }
}
