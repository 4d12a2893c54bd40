//! Tells the cluster this node's zone, client address and certificate subject. Placement needs them also while the node is down.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_proto::storage_v1::placement_proposal::Change;
use ferrymq_proto::storage_v1::{NodePlacement, PlacementProposal, SubjectAttribute};
use ferrymq_runtime::host::Host;
use tokio::time::sleep;

/// How often a proposal is repeated, and a reloaded certificate is noticed.
const INTERVAL: Duration = Duration::from_secs(2);

/// Keeps the cluster's record of this node current, until the node ends.
pub(super) async fn publish(host: Arc<Host>) {
    let follow = async {
        let mut applied = host.metadata().watch();
        loop {
            if let Some(node) = unpublished(&host) {
                let proposal = PlacementProposal {
                    change: Some(Change::DescribeNode(node)),
                    ..PlacementProposal::default()
                };
                // Whether it took effect shows in the placements.
                drop(host.metadata().change_placement(proposal).await);
                sleep(INTERVAL).await;
            }
            tokio::select! {
                Ok(()) = applied.changed() => {}
                () = sleep(INTERVAL) => {}
            }
        }
    };
    host.shutdown().run_until_cancelled(Box::pin(follow)).await;
}

/// The description of this node, if the cluster has another. A standalone node needs none.
fn unpublished(host: &Host) -> Option<NodePlacement> {
    let (metadata, config) = (host.metadata(), host.config());
    if metadata.nodes().len() < 2 || host.is_removed() {
        return None;
    }
    let (identity, placements) = (host.tls()?.current(), metadata.placements());
    let attributes = identity.certificate().subject.attributes.iter();
    let subject = attributes.map(|attribute| SubjectAttribute {
        oid: attribute.kind.oid().unwrap_or_default().to_owned(),
        value: attribute.value.clone(),
        rdn: u32::try_from(attribute.rdn).unwrap_or(u32::MAX),
    });
    let id = config.node_id();
    let node = NodePlacement {
        id,
        name: placements
            .node(id)
            .map(|it| it.name.clone())
            .unwrap_or_default(),
        zone: config.placement.zone().unwrap_or("").to_owned(),
        client_address: host.client_address(),
        subject: subject.collect(),
        draining: placements.is_draining(id),
    };
    (placements.node(id) != Some(&node)).then_some(node)
}
