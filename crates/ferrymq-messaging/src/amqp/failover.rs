//! The AMQP listeners of a queue manager's replicas, for redirects and failover lists.

use ferrymq_amqp::Endpoint;
use ferrymq_cluster::replication::{ReplicaStatus, Replication};
use ferrymq_transport::Target;
use ferrymq_types::QueueManagerName;

use super::port::Port;

/// `None` in an election, or if the address is unknown.
pub(super) fn active_replica(
    replication: &Replication,
    name: &QueueManagerName,
    port: Port,
) -> Option<Endpoint> {
    let status = replication.status(name)?;
    let active = status.active?;
    let mut replicas = status.replicas.iter();
    endpoint(
        replicas.find(|it| it.node == active && it.connected)?,
        name,
        port,
    )
}

/// Qpid JMS replaces the addresses of its URL with these. A wrong or partial list would strand it, so there is one only if the operator
/// has set `advertise.amqp`, and every replica's address is known.
pub(super) fn other_replicas(replication: &Replication, name: &QueueManagerName) -> Vec<Endpoint> {
    let config = replication.host().config();
    let advertised = config.advertise.amqp();
    let Some(status) = advertised.and_then(|_| replication.status(name)) else {
        return Vec::new();
    };
    let others = status
        .replicas
        .iter()
        .filter(|it| it.node != config.node.name);
    let known: Option<_> = others
        .map(|replica| endpoint(replica, name, Port::Amqp))
        .collect();
    known.unwrap_or_default()
}

fn endpoint(replica: &ReplicaStatus, name: &QueueManagerName, port: Port) -> Option<Endpoint> {
    Some(endpoint_at(&port.address_of(replica)?, name))
}

/// Its virtual host names the queue manager, because that node may have several.
pub(super) fn endpoint_at(address: &Target, name: &QueueManagerName) -> Endpoint {
    let mut endpoint = Endpoint::new(&address.host, address.port);
    endpoint.hostname = name.to_string();
    endpoint
}
