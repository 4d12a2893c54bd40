//! Uniform clusters: queue managers that share their definitions, and whose queues of one name act as one queue.
//!
//! A uniform cluster is also an MQ cluster of the same name, so its members reach each other over cluster channels.

use std::sync::Arc;

use ferrymq_types::ClusterName;

use crate::queue_manager::keys;
use crate::{ClusterMember, QueueManager, QueueManagerAttributes};

/// The keyword of the queue manager attribute that names its uniform cluster.
pub const UNICLUS: &str = "UNICLUS";

impl QueueManagerAttributes {
    /// `UNICLUS`, unless it is blank.
    #[must_use]
    pub fn uniform_cluster(&self) -> Option<ClusterName> {
        ClusterName::new(keys::UNICLUS.get(&self.kept)?.as_str()?).ok()
    }
}

impl QueueManager {
    /// The other members of its uniform cluster that have a cluster receiver, by name.
    pub fn uniform_peers(&self) -> impl Iterator<Item = &Arc<ClusterMember>> {
        let cluster = self.attributes.uniform_cluster();
        let members = self.clusters.members.iter();
        members.filter(move |m| !m.is_local && Some(&m.cluster) == cluster.as_ref())
    }
}
