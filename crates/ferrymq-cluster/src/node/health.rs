//! The health of a node, as readiness, metrics and the gRPC health service report it.

use std::collections::BTreeMap;
use std::time::Duration;

use ferrymq_runtime::engine_thread::Condition;
use ferrymq_runtime::logging;
use ferrymq_types::{QueueManagerName, ReasonCode};
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use super::Node;
use crate::replication::ReplicaRole;

/// How often the gRPC health service is brought up to date.
const REPORT_INTERVAL: Duration = Duration::from_millis(250);

/// A failover that takes less than this leaves the nodes ready.
const FAILOVER_GRACE: Duration = Duration::from_secs(5);

/// The name of the check that fails while a node can serve none of its queue managers.
pub const SERVICE: &str = "service";

/// The names in the gRPC health service that stand for the node as a whole.
pub const SERVICES: [&str; 3] = ["", "ferrymq.v1.Messaging", "ferrymq.queues.v1.Queues"];

/// One aspect of a node's health.
#[derive(Debug)]
pub struct HealthCheck {
    pub name: &'static str,
    pub problem: Option<String>,
    /// Whether a problem makes the node unready. Otherwise it serves all clients in spite of it.
    pub is_vital: bool,
}

/// All checks. None waits for a queue manager or the disk.
pub fn checks(node: &Node) -> Vec<HealthCheck> {
    let host = node.host();
    let joined = |problems: Vec<String>| (!problems.is_empty()).then(|| problems.join("; "));
    let of_stores = |problem: fn(&Condition) -> Option<String>| {
        let all = node.queue_managers().all_local().into_iter();
        joined(
            all.filter_map(|l| Some(format!("{}: {}", l.handle.name(), problem(&l.condition)?)))
                .collect(),
        )
    };
    let down = if host.serves() {
        joined(
            node.queue_managers()
                .failures()
                .iter()
                .map(|(name, why)| format!("{name} is down: {why}"))
                .collect(),
        )
    } else {
        Some("starting or stopping".to_owned())
    };
    let removed = "this node was removed from the cluster, or excluded by a forced recovery, and refuses new messages; drain its single copies, then stop it";
    let vital = |name, problem| HealthCheck {
        name,
        problem,
        is_vital: true,
    };
    let advisory = |name, problem| HealthCheck {
        name,
        problem,
        is_vital: false,
    };
    let mut checks = vec![
        vital("queue managers", down),
        vital("definitions", host.metadata().status().stopped),
        vital("membership", host.is_removed().then(|| removed.to_owned())),
        vital("storage", of_stores(Condition::storage_problem)),
        vital("connections", host.listener_limits().problem()),
        advisory("definition changes", host.metadata().shortage()),
        advisory("integrity", of_stores(Condition::damage)),
        // Consumers must reach the node to free its memory.
        advisory("memory", host.memory().problem()),
        advisory("log", logging::problem()),
        advisory("clock", node.observations.clock_step()),
    ];
    if host.config().storage.key_file.is_some() || !host.metadata().placements().keys().is_empty() {
        checks.push(advisory("keys", host.keys().problem()));
    }
    if host.metadata().sites().are_several() {
        checks.push(vital("site", node.replication().site_problem()));
    }
    // `replication` is not vital: a node that is unready loses its place in a load balancer, also for its other queue managers.
    if !node.replication().held().is_empty() {
        checks.push(advisory(
            "replication",
            joined(node.replication().registry().problems()),
        ));
        checks.push(vital(SERVICE, outage(node)));
    }
    checks.extend(
        host.connections()
            .tls_watcher()
            .map(|tls| vital("tls", tls.status().outage)),
    );
    checks
}

/// Why a node with replicas is of no use to clients: no queue manager runs here, and it knows of no active replica to send them to.
fn outage(node: &Node) -> Option<String> {
    let held = node.replication().held();
    let runs_elsewhere = |name| {
        let answer = node.replication().not_active(name);
        answer.is_some_and(|answer| answer.reason == ReasonCode::STANDBY_Q_MGR)
    };
    let serves = !node.queue_managers().all_local().is_empty() || held.iter().any(runs_elsewhere);
    (!node.observations.latch_service(serves, FAILOVER_GRACE)).then(|| {
        let names = Vec::from_iter(held.iter().map(QueueManagerName::as_str)).join(", ");
        format!("no replica of {names} is active, so this node serves no queue manager; see `ferrymq replica status`")
    })
}

/// Fails from the start of the node until all its replicas are in sync. Later trouble does not count: it would make the pods of
/// a cluster unready together.
pub fn first_sync(node: &Node) -> HealthCheck {
    let host = node.host();
    let own = &host.config().node.name;
    let is_in_sync = |name: &QueueManagerName| {
        node.replication().status(name).is_some_and(|status| {
            let mut built = status
                .replicas
                .iter()
                .filter(|r| r.role != ReplicaRole::Learner || r.is_recovery);
            status.quorum && built.any(|replica| replica.node == *own && replica.in_sync)
        })
    };
    let serves = host.serves();
    let definitions = host.metadata().definitions();
    let all = definitions.queue_managers.iter();
    let behind: Vec<_> = all
        .filter(|(name, q)| q.attributes.replicas().contains(own) && !is_in_sync(name))
        .map(|(name, _)| name.as_str())
        .collect();
    let problem = if node.observations.latch_in_sync(serves && behind.is_empty()) {
        None
    } else if serves {
        let names = behind.join(", ");
        Some(format!("not in sync since the node started: {names}"))
    } else {
        Some("starting or stopping".to_owned())
    };
    HealthCheck {
        name: "first sync",
        problem,
        is_vital: true,
    }
}

/// Keeps the gRPC health service current until the node is to end. Then every name becomes `NOT_SERVING`, and watchers' streams end.
pub async fn report_until_shutdown(node: &Node, reporter: &mut HealthReporter) {
    let service = |name: QueueManagerName, status| (format!("qmgr/{name}"), (Some(name), status));
    let qmgrs = node.host().config().queue_managers().unwrap_or_default();
    let general = SERVICES.map(|service| (service.to_owned(), (None, ServingStatus::Serving)));
    let mut services = BTreeMap::from(general);
    services.extend(
        qmgrs
            .into_iter()
            .map(|name| service(name, ServingStatus::Serving)),
    );
    while !node.host().is_stopping() {
        // So that the result does not depend on when a probe asks.
        first_sync(node);
        outage(node);
        for (name, state) in node
            .replication()
            .held()
            .into_iter()
            .chain(node.host().own_queue_managers())
            .map(|name| service(name, ServingStatus::Unknown))
        {
            services.entry(name).or_insert(state);
        }
        for (service, (qmgr, reported)) in &mut services {
            let runs = qmgr.as_ref().map_or_else(
                || {
                    !node.queue_managers().all_local().is_empty()
                        || !node.replication().held().is_empty()
                },
                |name| node.queue_managers().local(name).is_some(),
            );
            let status = if runs && !node.host().is_removed() {
                ServingStatus::Serving
            } else {
                ServingStatus::NotServing
            };
            if std::mem::replace(reported, status) != status {
                reporter.set_service_status(service.as_str(), status).await;
            }
        }
        drop(tokio::time::timeout(REPORT_INTERVAL, node.host().cancelled()).await);
    }
    for service in services.keys() {
        reporter
            .set_service_status(service, ServingStatus::NotServing)
            .await;
        // Dropping the status ends its streams after the last value, which would otherwise hold up the listener's stop.
        reporter.clear_service_status(service).await;
        reporter
            .set_service_status(service, ServingStatus::NotServing)
            .await;
    }
}
