//! The address at which other queue managers reach this node.

use crate::node::Node;

/// As a `CONNAME`: the address of `listen.mq`; if that is a wildcard, the host by which the cluster knows the node, or its host name.
pub(super) fn connection_name(node: &Node) -> String {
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
