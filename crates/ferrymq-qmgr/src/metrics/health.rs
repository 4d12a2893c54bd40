//! Metrics of the node's health, its machine and its view of the cluster.

use ferrymq_journal::{Disk as _, OsDisk};
use ferrymq_types::ReasonCode;

use super::reading::{Kind, Metric, Reading};
use crate::logging;
use crate::node::{Node, health};

const DEGRADED: Metric = Metric {
    name: "degraded",
    kind: Kind::Gauge,
    help: "1 if this check of /readyz reports a problem",
};
const QMGR_UP: Metric = Metric {
    name: "qmgr_up",
    kind: Kind::Gauge,
    help: "1 if the queue manager runs, here or on another of its replicas",
};
const MEMBER_UP: Metric = Metric {
    name: "cluster_member_up",
    kind: Kind::Gauge,
    help: "1 if the cluster member answers this node",
};
const DISK_FREE: Metric = Metric {
    name: "disk_free_bytes",
    kind: Kind::Gauge,
    help: "Free space on the file system of the data directory",
};
const MEMORY_LIMIT: Metric = Metric {
    name: "memory_limit_bytes",
    kind: Kind::Gauge,
    help: "The memory that the node may use",
};
const MEMORY_USED: Metric = Metric {
    name: "memory_used_bytes",
    kind: Kind::Gauge,
    help: "The memory that the node uses, without cached files",
};
const MEMORY_REFUSED: Metric = Metric {
    name: "memory_refused_puts",
    kind: Kind::Counter,
    help: "Puts refused with 2071 to stay inside the memory limit",
};
const LOG_DROPPED: Metric = Metric {
    name: "log_dropped_lines",
    kind: Kind::Counter,
    help: "Log lines dropped because standard error was not writable",
};

pub(super) fn read(node: &Node, reading: &mut Reading) {
    let host = node.host();
    for check in health::checks(node) {
        reading.add(
            DEGRADED,
            vec![("check", check.name.to_owned())],
            check.problem.is_some().into(),
        );
    }
    for name in host.own_queue_managers() {
        let runs_elsewhere = node
            .replication()
            .not_active(&name)
            .is_some_and(|answer| answer.reason == ReasonCode::STANDBY_Q_MGR);
        reading.add(
            QMGR_UP,
            vec![("qmgr", name.to_string())],
            (node.queue_managers().local(&name).is_some() || runs_elsewhere).into(),
        );
    }
    for (member, is_up) in node.observations().members() {
        reading.add(MEMBER_UP, vec![("member", member)], is_up.into());
    }
    if let Some(bytes) = OsDisk::existing(&host.config().node.data_dir).free_bytes() {
        reading.add(DISK_FREE, Vec::new(), bytes as f64);
    }
    let memory = host.memory();
    for (metric, value) in [
        (MEMORY_LIMIT, memory.limit()),
        (MEMORY_USED, memory.used()),
        (MEMORY_REFUSED, memory.refused_puts()),
    ] {
        #[allow(clippy::cast_precision_loss, reason = "metrics are floating-point")]
        reading.add(metric, Vec::new(), value as f64);
    }
    reading.add(LOG_DROPPED, Vec::new(), logging::dropped_lines() as f64);
}
