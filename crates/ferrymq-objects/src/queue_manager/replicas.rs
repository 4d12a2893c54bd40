//! `REPLICAS`: the nodes that are to hold a copy of a queue manager's messages.
//!
//! The definition holds only the wanted placement. Replica ids, voters and the active replica are state of the replica group.

use std::collections::BTreeSet;

use ferrymq_types::AttributeValue;

use super::QueueManagerAttributes;
use crate::attribute::{AttributeError, AttributeForm, shorten};
use crate::queue_manager::keys;

/// The keyword of the queue manager attribute that lists the nodes of its replicas.
pub const REPLICAS: &str = "REPLICAS";

/// The most replicas that a queue manager can have in one site.
const REPLICAS_MAX: usize = 5;

pub(crate) const NODE_NAMES: AttributeForm = AttributeForm::List {
    items: 2 * REPLICAS_MAX,
    item: 255,
};

impl QueueManagerAttributes {
    /// `REPLICAS`: node names, in the order given. Empty for a queue manager that has never been replicated.
    #[must_use]
    pub fn replicas(&self) -> &[String] {
        let nodes = keys::REPLICAS
            .get(&self.kept)
            .and_then(AttributeValue::as_list);
        nodes.unwrap_or_default()
    }

    /// Whether `REPLICAS` is set. It cannot be cleared again.
    #[must_use]
    pub fn is_replicated(&self) -> bool {
        !self.replicas().is_empty()
    }

    /// Checks `REPLICAS` after a change. The proposing node checks that the names are cluster members, and how many are in each site.
    pub(crate) fn check_replicas(
        &self,
        before: &Self,
        allows_sites: bool,
    ) -> Result<(), AttributeError> {
        let nodes = self.replicas();
        let distinct: BTreeSet<_> = nodes.iter().filter(|node| !node.is_empty()).collect();
        let allowed = match nodes.len() {
            0 if !before.is_replicated() => return Ok(()),
            0 => {
                "at least one node for a replicated queue manager; name one node to keep a single copy"
            }
            count if count != distinct.len() => "a list of different node names",
            count if allows_sites && count.is_multiple_of(2) => return Ok(()),
            count if count.is_multiple_of(2) || count > REPLICAS_MAX => {
                "1, 3 or 5 nodes. Name 1 for a single copy, 3 to survive the loss of one node, or 5 to survive the loss of two"
            }
            _ => return Ok(()),
        };
        Err(AttributeError::value(
            REPLICAS,
            shorten(&nodes.join(",")),
            allowed,
        ))
    }
}
