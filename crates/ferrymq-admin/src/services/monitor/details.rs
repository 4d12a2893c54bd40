//! Details of connections, channel errors and the node, for the `Monitor` service.

use ferrymq_cluster::node::Node;
use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_engine::{ConnectionId, Failure, request};
use ferrymq_journal::{Disk as _, OsDisk};
use ferrymq_proto::admin_v1 as pb;

pub(super) async fn connections(
    local: &LocalQueueManager,
) -> Result<pb::ListConnectionsResponse, Failure> {
    let connection = local.handle.connect();
    let counts = connection.ask(request::Uncommitted).await?;
    let sessions = local.handle.sessions().entries();
    let connections = sessions.iter().map(|session| {
        let id = session.status().id;
        let (puts, gets) = counts.get(&ConnectionId(id)).copied().unwrap_or_default();
        pb::ConnectionDetails {
            id: format!("{id:016X}"),
            peer_name: session.peer_name().unwrap_or_default(),
            connected_ms: session.connected().as_millis(),
            uncommitted_puts: puts,
            uncommitted_gets: gets,
        }
    });
    Ok(pb::ListConnectionsResponse {
        connections: connections.collect(),
    })
}

pub(super) fn channel_errors(local: &LocalQueueManager) -> pb::ListChannelErrorsResponse {
    let instances = local.channels.statuses().into_iter();
    let failed = instances.filter(|instance| !instance.mca.last_error.is_empty());
    let errors = failed.filter_map(|instance| {
        Some(pb::ChannelError {
            channel: instance.mca.channel.to_string(),
            time_ms: instance.failed_at?.as_millis(),
            text: instance.mca.last_error,
        })
    });
    pb::ListChannelErrorsResponse {
        errors: errors.collect(),
    }
}

pub(crate) fn node(node: &Node) -> pb::DescribeNodeResponse {
    let host = node.host();
    let mut node = pb::DescribeNodeResponse {
        keys: host.refresh_keys().listed(),
        key_in_use: host
            .keys()
            .sealer()
            .map(|it| it.key_id())
            .unwrap_or_default(),
        problems: crate::problems::of_node(node),
        disk_free_bytes: OsDisk::existing(&host.config().node.data_dir).free_bytes(),
        ..Default::default()
    };
    let Some(tls) = host.connections().tls_watcher() else {
        return node;
    };
    let identity = tls.reloader().current();
    let own = std::iter::once(("", identity.certificate())).chain(identity.labelled_certificates());
    let own = own.map(|(label, certificate)| ("node", label, certificate));
    let authorities = identity.authorities().into_iter().map(|ca| ("ca", "", ca));
    let certificates =
        own.chain(authorities)
            .map(|(role, label, certificate)| pb::NodeCertificate {
                role: role.to_owned(),
                label: label.to_owned(),
                subject: certificate.subject.to_string(),
                not_before_ms: certificate.not_before.as_millis(),
                not_after_ms: certificate.not_after.as_millis(),
            });
    node.certificates.extend(certificates);
    let refused = tls.status().reload_failure;
    let refused = refused.map(|why| format!("the changed TLS files were refused: {why}"));
    let problems = identity.problems().into_iter().map(|problem| problem.text);
    node.tls_problems.extend(problems.chain(refused));
    node
}
