//! The address at which other queue managers reach this node.

use ferrymq_cluster::replication::Replication;
use ferrymq_types::QueueManagerName;

/// As a `CONNAME`: the addresses of all its replicas, or this node's.
pub(super) fn of_queue_manager(replication: &Replication, name: &QueueManagerName) -> String {
    let replicas: Vec<_> = replication
        .replica_addresses(name)
        .iter()
        .map(ToString::to_string)
        .collect();
    if replicas.is_empty() {
        replication.host().client_address()
    } else {
        replicas.join(",")
    }
}
