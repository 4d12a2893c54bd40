//! Where a replicated queue manager runs, as clients are told.

use ferrymq_channel::Address;
use ferrymq_proto::v1;
use ferrymq_transport::Target;
use ferrymq_types::QueueManagerName;

use super::Replication;

/// `None` unless the queue manager is replicated.
pub fn location(replication: &Replication, name: &QueueManagerName) -> Option<v1::Location> {
    replication.status(name)?;
    let running = replication
        .queue_managers()
        .local(name)
        .filter(|_| replication.not_active(name).is_none());
    let addresses = replication.replica_addresses(name).into_iter();
    Some(v1::Location {
        queue_manager: name.to_string(),
        active: running.is_some(),
        epoch: running.map_or(0, |local| local.handle.epoch()),
        addresses: addresses
            .map(|Address { host, port }| Target { host, port }.to_string())
            .collect(),
    })
}
