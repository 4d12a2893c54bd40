//! The problems of a node that are not those of one of its queue managers or replicas.

use std::time::Duration;

use ferrymq_cluster::node::{Node, health};
use ferrymq_journal::{Disk as _, OsDisk};
use ferrymq_proto::admin_v1::Problem;
use ferrymq_proto::problems::{DISK_LOW_BYTES, Severity, problem};

/// A certificate is a problem this long before it expires, but only in the last quarter of its life.
const RENEWAL_TIME: Duration = Duration::from_hours(30 * 24);

/// The checks of `/readyz` that no other problem covers, with their effect and remedy.
const CHECKS: [(&str, Severity, &str, &str); 10] = [
    ("keys", Severity::Critical, "cannot read its keys", ""),
    ("site", Severity::Critical, "waits for the other site", ""),
    (
        "queue managers",
        Severity::Critical,
        "does not run all its queue managers",
        "Its log has the cause, and it keeps trying",
    ),
    (
        "connections",
        Severity::Critical,
        "refuses connections",
        "Look for a leaking client with DISPLAY CONN(*), or raise the descriptor limit",
    ),
    (
        "tls",
        Severity::Critical,
        "refuses TLS connections",
        "Renew its certificate or revocation list",
    ),
    (
        "memory",
        Severity::Critical,
        "is short of memory",
        "Drain the deepest queues, or raise its memory limit",
    ),
    (
        "definition changes",
        Severity::Warning,
        "cannot store definitions",
        "Free disk space or descriptors",
    ),
    (
        "integrity",
        Severity::Warning,
        "has a damaged message",
        "Read about damaged messages in the storage reference before you restart it",
    ),
    (
        "log",
        Severity::Warning,
        "loses log lines",
        "Fix the process that reads its standard error",
    ),
    (
        "clock",
        Severity::Warning,
        "had a clock step",
        "Check its time synchronisation",
    ),
];

/// It waits for no queue manager.
pub fn of_node(node: &Node) -> Vec<Problem> {
    let host = node.host();
    let name = &host.config().node.name;
    let titled = |kind, severity, what: &str| Problem {
        node: name.clone(),
        ..problem(kind, severity, format!("Node {name} {what}"))
    };
    let failed = health::checks(node).into_iter().filter_map(|check| {
        let (_, severity, what, remedy) = CHECKS.iter().find(|it| it.0 == check.name)?;
        Some(Problem {
            subject: check.name.to_owned(),
            ..titled("degraded", *severity, what).because(check.problem?, remedy)
        })
    });
    let mut problems = Vec::from_iter(failed);
    if !host.keys().listed().is_empty() && host.metadata().placements().keys().is_empty() {
        let what = "has a key file, but no key is in use";
        problems.push(titled("unencrypted", Severity::Warning, what).because(
            "new messages are stored in the clear",
            "Find the key with `ferrymq key list`, and choose it with `ferrymq key use`",
        ));
    }
    let free = OsDisk::existing(&host.config().node.data_dir).free_bytes();
    problems.extend(free.filter(|it| *it < DISK_LOW_BYTES).map(|free| {
        let what = format!("has only {} MiB of disk space left", free >> 20);
        titled("disk", Severity::Warning, &what).because(
            "on a full disk, persistent puts fail with 2192",
            "Enlarge the volume, or drain the deepest queues",
        )
    }));
    let Some(tls) = host.connections().tls_watcher() else {
        return problems;
    };
    problems.extend(tls.status().reload_failure.map(|why| {
        titled(
            "certificate",
            Severity::Warning,
            "refused its changed TLS files",
        )
        .because(why, "Correct them before it restarts")
    }));
    let (identity, now) = (tls.reloader().current(), host.clock().now());
    let own = std::iter::once(identity.certificate());
    let labelled = identity.labelled_certificates().map(|(_, it)| it);
    for certificate in own.chain(labelled).chain(identity.authorities()) {
        let end = certificate.not_after;
        if end.since(now) < RENEWAL_TIME.min(end.since(certificate.not_before) / 4) {
            let cause = format!("{} is valid until {end}", certificate.subject);
            let expiring = titled(
                "certificate",
                Severity::Warning,
                "has an expiring certificate",
            );
            problems.push(expiring.because(cause, "Renew it: see `ferrymq cert renew --help`"));
        }
    }
    problems
}
