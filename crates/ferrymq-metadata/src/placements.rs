//! What the cluster records to create, move and delete queue managers. It is replicated through the same log as the definitions.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_objects::HomeTable;
use ferrymq_proto::storage_v1 as pb;
use ferrymq_types::{ClusterName, QueueManagerId, QueueManagerName};

/// The outcome of a change that took effect, now or before.
pub(crate) const CHANGED: &str = "placement-changed";
/// The outcome of a change whose condition did not hold.
pub(crate) const UNCHANGED: &str = "placement-unchanged";

/// The nodes' zones and addresses, the queue managers that commands have created, closed or deleted, the homes of names, and the ids of keys.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Placements {
    pub(crate) queue_managers: BTreeMap<QueueManagerId, pb::QueueManagerPlacement>,
    pub(crate) nodes: BTreeMap<u64, pb::NodePlacement>,
    pub(crate) homes: BTreeMap<ClusterName, Arc<HomeTable>>,
    pub(crate) keys: pb::KeyUse,
}

impl Placements {
    /// The ids of the keys that every node needs. The last one encrypts new messages.
    #[must_use]
    pub fn keys(&self) -> &[String] {
        &self.keys.ids
    }

    /// The homes of a uniform cluster.
    #[must_use]
    pub fn homes(&self, cluster: &ClusterName) -> Arc<HomeTable> {
        self.homes.get(cluster).cloned().unwrap_or_default()
    }

    /// What a node has said about itself. `None` until it has started with this release.
    #[must_use]
    pub fn node(&self, id: u64) -> Option<&pb::NodePlacement> {
        self.nodes.get(&id)
    }

    /// Whether nothing new may be placed on a node.
    #[must_use]
    pub fn is_draining(&self, node: u64) -> bool {
        self.node(node).is_some_and(|node| node.draining)
    }

    /// Whether a queue manager runs without an entry in a configuration file.
    #[must_use]
    pub fn is_created_by_command(&self, id: QueueManagerId) -> bool {
        let found = self.queue_managers.get(&id);
        found.is_some_and(|q| q.created_by_command && !q.deleted)
    }

    /// The plan of a queue manager whose creation is not complete.
    #[must_use]
    pub fn unfinished(&self, id: QueueManagerId) -> Option<&pb::PlannedCreation> {
        self.queue_managers.get(&id)?.unfinished.as_ref()
    }

    /// The token with which a queue manager is closed for its deletion.
    #[must_use]
    pub fn closed(&self, id: QueueManagerId) -> Option<u64> {
        Some(self.queue_managers.get(&id)?.closed).filter(|token| *token != 0)
    }

    /// Whether this queue manager was deleted.
    #[must_use]
    pub fn is_deleted(&self, id: QueueManagerId) -> bool {
        self.queue_managers.get(&id).is_some_and(|q| q.deleted)
    }

    /// Whether a queue manager of this name was deleted while `node`, or the node that it replaces, was a member.
    #[must_use]
    pub fn was_deleted_under(&self, name: &str, node: &str) -> bool {
        let mut named = self.queue_managers.values().filter(|q| q.name == name);
        named.any(|q| q.barred_nodes.iter().any(|barred| barred == node))
    }

    /// Every queue manager that was deleted.
    pub fn deleted(&self) -> impl Iterator<Item = (QueueManagerId, QueueManagerName)> {
        let deleted = self.queue_managers.iter().filter(|(_, q)| q.deleted);
        deleted.filter_map(|(id, q)| Some((*id, QueueManagerName::new(&q.name).ok()?)))
    }
}
