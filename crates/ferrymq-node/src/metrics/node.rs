//! Metrics of the node: its health, its view of the cluster, its listeners, certificates and stores.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ferrymq_cluster::backup::LastBackups;
use ferrymq_cluster::node::{Node, health};
use ferrymq_cluster::replication::{Fault, Replication};
use ferrymq_journal::{Disk as _, OsDisk};
use ferrymq_metadata::Role;
use ferrymq_runtime::connections::reload::TlsWatcher;
use ferrymq_runtime::host::Host;
use ferrymq_runtime::logging;
use ferrymq_types::{ReasonCode, Timestamp};

use super::catalog::Metric;
use super::reading::{Reading, Sample};

pub(super) fn read(node: &Node, out: &mut Reading) {
    let host = node.host();
    process(host, out);
    listeners(node, out);
    if let Some(tls) = host.connections().tls_watcher() {
        certificates(tls, out);
    }
    replicas(node.replication(), out);
    super::queue_manager::problems(&ferrymq_admin::problems::of_node(node), &mut out.of(""));
    for check in health::checks(node) {
        let labels = [("check", check.name)];
        out.add(Metric::degraded, &labels, check.problem.is_some());
    }
    for name in host.own_queue_managers() {
        let refusal = node.replication().not_active(&name);
        let runs_elsewhere = refusal.is_some_and(|it| it.reason == ReasonCode::STANDBY_Q_MGR);
        let is_up = node.queue_managers().local(&name).is_some() || runs_elsewhere;
        out.of(name.as_str()).add(Metric::qmgr_up, &[], is_up);
    }
    for (member, is_up) in node.observations().members() {
        out.add(Metric::cluster_member_up, &[("member", &member)], is_up);
    }
}

fn process(host: &Host, out: &mut Reading) {
    let (metadata, memory) = (host.metadata(), host.memory());
    let raft = metadata.status();
    let version = [("version", env!("CARGO_PKG_VERSION"))];
    out.add(Metric::build_info, &version, true);
    for (metric, value) in [
        (
            Metric::upgrade_unconfirmed,
            metadata.awaits_confirmation().into(),
        ),
        (Metric::raft_is_leader, (raft.role == Role::Leader).into()),
        (Metric::raft_has_quorum, raft.has_quorum.into()),
        (Metric::raft_term, raft.term),
        (Metric::raft_commit_index, raft.committed_index.unwrap_or(0)),
        (Metric::raft_applied_index, raft.applied_index.unwrap_or(0)),
        (Metric::memory_limit_bytes, memory.limit()),
        (Metric::memory_used_bytes, memory.used()),
        (Metric::memory_refused_puts, memory.refused_puts()),
        (Metric::log_dropped_lines, logging::dropped_lines()),
    ] {
        out.add(metric, &[], value);
    }
    if let Some(bytes) = OsDisk::existing(&host.config().node.data_dir).free_bytes() {
        out.add(Metric::disk_free_bytes, &[], bytes);
    }
}

fn listeners(node: &Node, out: &mut Reading) {
    for (name, stats) in node.host().connections().listener_stats() {
        let listener = ("listener", name);
        out.add(
            Metric::listener_connections,
            &[listener],
            stats.open() as u64,
        );
        for (cause, count) in [
            ("limit", stats.refused_over_limit()),
            ("handshake", stats.handshakes_failed()),
        ] {
            let labels = [listener, ("cause", cause)];
            out.add(Metric::listener_refused, &labels, count);
        }
    }
    for (interface, count) in node.security().audit().refused_sign_ins() {
        let labels = [("interface", interface.as_str())];
        out.add(Metric::sign_ins_refused, &labels, count);
    }
}

fn certificates(tls: &TlsWatcher, out: &mut Reading) {
    let seconds = |at: Timestamp| at.as_millis() / 1000;
    let has_failed = tls.status().reload_failure.is_some();
    out.add(Metric::tls_reload_failed, &[], has_failed);
    let identity = tls.reloader().current();
    let expiry = seconds(identity.certificate().not_after);
    out.add(Metric::certificate_expiry_timestamp_seconds, &[], expiry);

    let own = std::iter::once(("", identity.certificate())).chain(identity.labelled_certificates());
    let own = own.map(|(label, it)| ("node", label, it));
    let authorities = identity.authorities().into_iter().map(|it| ("ca", "", it));
    let all = own.chain(authorities).map(|(role, label, it)| {
        let key = (role, label, it.subject.to_string());
        (key, (it.not_after, it.not_before))
    });
    for ((role, label, subject), (end, start)) in earliest(all) {
        let labels = [("role", role), ("label", label), ("subject", &subject)];
        let (expiry, lifetime) = (seconds(end), end.since(start).as_secs_f64());
        out.add(
            Metric::tls_certificate_expiry_timestamp_seconds,
            &labels,
            expiry,
        );
        out.add(Metric::tls_certificate_lifetime_seconds, &labels, lifetime);
    }

    let lists = identity.revocation_lists().iter();
    let all =
        lists.filter_map(|it| Some((it.issuer.to_string(), (it.next_update?, it.this_update))));
    for (issuer, (end, start)) in earliest(all) {
        let labels = [("issuer", issuer.as_str())];
        let (expiry, lifetime) = (seconds(end), end.since(start).as_secs_f64());
        out.add(Metric::tls_crl_expiry_timestamp_seconds, &labels, expiry);
        out.add(Metric::tls_crl_lifetime_seconds, &labels, lifetime);
    }
}

/// A re-keyed CA has the same labels twice, and a series may appear only once.
fn earliest<K: Ord, T: Ord + Copy>(all: impl Iterator<Item = (K, T)>) -> BTreeMap<K, T> {
    let mut earliest = BTreeMap::new();
    for (labels, dates) in all {
        let entry = earliest.entry(labels).or_insert(dates);
        *entry = dates.min(*entry);
    }
    earliest
}

fn replicas(replication: &Replication, out: &mut Reading) {
    for name in replication.held() {
        let Some(set) = replication.replica_set(&name) else {
            continue;
        };
        let mut out = out.of(name.as_str());
        let is_active = replication.queue_managers().local(&name).is_some();
        out.add(Metric::replica_active, &[], is_active);
        out.add(Metric::replica_quorum, &[], set.quorum);
        out.add(Metric::replica_epoch, &[], set.epoch);
        for (fault, kind) in [(Fault::Damaged, "damaged"), (Fault::Diverged, "diverged")] {
            let count = replication.registry().faults(&name, fault);
            out.add(Metric::replica_faults, &[("kind", kind)], count);
        }
        let own = &replication.host().config().node.name;
        let copies = set.replicas.iter().filter(|it| it.is_recovery());
        for copy in copies.filter(|it| is_active || it.node == *own) {
            let (labels, lag) = (
                [("replica", copy.node.as_str())],
                Duration::from_millis(copy.lag_ms),
            );
            out.add(Metric::site_lag_seconds, &labels, lag.as_secs_f64());
            out.add(Metric::site_lag_bytes, &labels, copy.lag_bytes);
            out.add(Metric::site_in_sync, &labels, copy.in_sync);
        }
        for replica in set.voting().filter(|_| is_active) {
            let labels = [("replica", replica.node.as_str())];
            out.add(Metric::replica_in_sync, &labels, replica.in_sync);
            out.add(Metric::replica_lag_bytes, &labels, replica.lag_bytes);
            out.add(Metric::replica_lag_entries, &labels, replica.lag_entries);
        }
    }
}

/// How long writes take to become durable, and when they were last backed up. Blocks.
pub(super) fn read_durability(replication: &Replication, out: &mut Reading) {
    let host = replication.host();
    let backups = LastBackups::read(host);
    let mut names = BTreeSet::from_iter(host.own_queue_managers());
    names.extend(replication.held());
    for name in names {
        let mut out = out.of(name.as_str());
        let begun = backups.begun_ms(host, &name) / 1000;
        out.add(Metric::last_backup_timestamp_seconds, &[], begun);
        let running = replication.queue_managers().local(&name);
        let running = running.map(|it| it.condition.write_times());
        let replica = replication.registry().store(&name);
        let sync = replica.map(|it| it.sync_times());
        let proposals = running.and_then(|it| it.replication);
        for (metric, times) in [
            (Metric::journal_sync_seconds, sync.or_else(|| running?.sync)),
            (Metric::commit_seconds, running.map(|it| it.commit)),
            (Metric::replication_seconds, proposals),
        ] {
            if let Some(times) = times {
                out.add(metric, &[], Sample::Times(Box::new(times)));
            }
        }
    }
}
