//! The address at which other queue managers reach this node.

use ferrymq_transport::Target;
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
        node.client_address()
    } else {
        replicas.join(",")
    }
}

impl Node {
    /// As a `CONNAME`: `advertise.address`, or the address of `listen.mq`; if that is a wildcard, the host by which the cluster knows
    /// the node, or its host name.
    pub(crate) fn client_address(&self) -> String {
        if let Some(Target { host, port }) = self.config().additions().advertise.address() {
            return format!("{host}({port})");
        }
        let listener = self.config().listen.mq;
        let known_host = || {
            let members = self.metadata().nodes();
            let own = members
                .iter()
                .find(|member| member.id == self.config().node_id())?;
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
}
