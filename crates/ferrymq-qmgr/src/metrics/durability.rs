//! How long writes take to become durable, and when they were last backed up.

use std::collections::BTreeSet;

use super::measures::{gauge, number};
use super::reading::{Histogram, Metric, Reading};
use crate::backup::LastBackups;
use crate::replication::Replication;

const SYNC: Histogram = Histogram {
    name: "journal_sync_seconds",
    help: "Time of one sync of the journal on this node",
};
const COMMIT: Histogram = Histogram {
    name: "commit_seconds",
    help: "Time until a batch of changes is durable, including its wait for earlier batches",
};
const REPLICATION: Histogram = Histogram {
    name: "replication_seconds",
    help: "Time from proposing a batch until a majority of the replicas has synced it",
};
const LAST_BACKUP: Metric = gauge(
    "last_backup_timestamp_seconds",
    "When this node began its last complete and current backup of the queue manager, in seconds since 1970; 0 if never",
);

/// Blocks.
pub(super) fn read(replication: &Replication, reading: &mut Reading) {
    let host = replication.host();
    let backups = LastBackups::read(host);
    let mut names = BTreeSet::from_iter(host.own_queue_managers());
    names.extend(replication.held());
    for name in names {
        let labels = || vec![("qmgr", name.to_string())];
        reading.add(
            LAST_BACKUP,
            labels(),
            number(backups.begun_ms(host, &name) / 1000),
        );
        let running = replication
            .queue_managers()
            .local(&name)
            .map(|it| it.condition.write_times());
        let of_replica = replication
            .registry()
            .store(&name)
            .map(|it| it.sync_times());
        for (histogram, times) in [
            (SYNC, of_replica.or(running.and_then(|it| it.sync))),
            (COMMIT, running.map(|it| it.commit)),
            (REPLICATION, running.and_then(|it| it.replication)),
        ] {
            if let Some(times) = times {
                reading.add_times(histogram, labels(), &times);
            }
        }
    }
}
