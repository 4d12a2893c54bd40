//! The address at which other queue managers reach this node.

use ferrymq_types::QueueManagerName;

use crate::node::Node;
use crate::services::discovery::replica_addresses;

/// As a `CONNAME`: the addresses of all its replicas, or this node's.
pub(super) fn of_queue_manager(node: &Node, name: &QueueManagerName) -> String {
    let replicas: Vec<_> = replica_addresses(node, name)
        .iter()
        .map(ToString::to_string)
        .collect();
    if replicas.is_empty() {
        connection_name(node)
    } else {
        replicas.join(",")
    }
}

/// As a `CONNAME`: the address of `listen.mq`; if that is a wildcard, the host by which the cluster knows the node, or its host name.
pub(crate) fn connection_name(node: &Node) -> String {
    let listener = node.config().listen.mq;
    let known_host = || {
        let members = node.metadata().nodes();
        let own = members
            .iter()
            .find(|member| member.id == node.config().node_id())?;
        Some(
            own.address
                .rsplit_once(':')?
                .0
                .trim_matches(['[', ']'])
                .to_owned(),
        )
    };
    let host = if listener.ip().is_unspecified() {
        known_host().or_else(|| nix::unistd::gethostname().ok()?.into_string().ok())
    } else {
        None
    };
    format!(
        "{}({})",
        host.unwrap_or_else(|| listener.ip().to_string()),
        listener.port()
    )
}
