//! Metrics of the replicas on this node.

use super::measures::{counter, gauge};
use super::reading::{Metric, Reading};
use crate::replication::Fault;
use crate::replication::Replication;

const ACTIVE: Metric = gauge(
    "replica_active",
    "1 if the replica on this node runs the queue manager",
);
const QUORUM: Metric = gauge(
    "replica_quorum",
    "1 if the replica on this node is part of a connected majority",
);
const EPOCH: Metric = gauge("replica_epoch", "Rises with each takeover");
const IN_SYNC: Metric = gauge(
    "replica_in_sync",
    "1 if the replica could take over now, as the active one sees it",
);
const LAG_BYTES: Metric = gauge(
    "replica_lag_bytes",
    "Log bytes that the replica lacks, as the active one sees it",
);
const LAG_ENTRIES: Metric = gauge(
    "replica_lag_entries",
    "Log entries that the replica lacks, as the active one sees it",
);
const FAULTS: Metric = counter(
    "replica_faults",
    "Stores of the replica on this node that were found damaged, or diverged from the other replicas",
);

pub(super) fn read(replication: &Replication, reading: &mut Reading) {
    for name in replication.held() {
        let Some(set) = replication.replica_set(&name) else {
            continue;
        };
        let qmgr = || ("qmgr", name.to_string());
        let is_active = replication.queue_managers().local(&name).is_some();
        reading.add(ACTIVE, vec![qmgr()], is_active.into());
        reading.add(QUORUM, vec![qmgr()], set.quorum.into());
        reading.add(EPOCH, vec![qmgr()], set.epoch as f64);
        for (fault, kind) in [(Fault::Damaged, "damaged"), (Fault::Diverged, "diverged")] {
            let count = replication.registry().faults(&name, fault);
            reading.add(
                FAULTS,
                vec![qmgr(), ("kind", kind.to_owned())],
                count as f64,
            );
        }
        for replica in set.replicas.iter().filter(|_| is_active) {
            let labels = || vec![qmgr(), ("replica", replica.node.clone())];
            reading.add(IN_SYNC, labels(), replica.in_sync.into());
            reading.add(LAG_BYTES, labels(), replica.lag_bytes as f64);
            reading.add(LAG_ENTRIES, labels(), replica.lag_entries as f64);
        }
    }
}
