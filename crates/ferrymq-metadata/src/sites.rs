//! The sites of a cluster. The active site is the one whose nodes vote on the definitions, so the membership is its only record.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::types::{MAIN_SITE, PeerNode, StoredMembership};

/// The site of each node, as of one membership.
#[derive(Debug, Clone)]
pub struct Sites(pub(crate) Arc<StoredMembership>);

impl Sites {
    /// During a switch, its target. In a new cluster, the site of the first node.
    #[must_use]
    pub fn active(&self) -> &str {
        let sets = self.0.membership().get_joint_config();
        let first = sets.last().and_then(|voters| voters.first());
        first.and_then(|id| self.of(*id)).unwrap_or(MAIN_SITE)
    }

    /// `None` if the node is no member.
    #[must_use]
    pub fn of(&self, node: u64) -> Option<&str> {
        self.0.get_node(&node).map(PeerNode::site)
    }

    /// As [`Self::of`], by the node's name.
    #[must_use]
    pub fn of_name(&self, name: &str) -> Option<&str> {
        let found = self.0.nodes().find(|(_, node)| node.name == name);
        found.map(|(_, node)| node.site())
    }

    /// Whether a node is a member outside the active site.
    #[must_use]
    pub fn is_remote(&self, node: u64) -> bool {
        self.of(node).is_some_and(|site| site != self.active())
    }

    /// As [`Self::is_remote`], by the node's name.
    #[must_use]
    pub fn is_remote_name(&self, name: &str) -> bool {
        self.of_name(name).is_some_and(|site| site != self.active())
    }

    /// The members outside the active site.
    pub fn remote(&self) -> impl Iterator<Item = u64> {
        let all = self.0.nodes().map(|(id, _)| *id);
        all.filter(|id| self.is_remote(*id))
    }

    /// Whether the cluster has a recovery site.
    #[must_use]
    pub fn are_several(&self) -> bool {
        self.remote().next().is_some()
    }

    /// Whether a forced recovery has excluded a node.
    #[must_use]
    pub fn is_excluded(&self, node: u64) -> bool {
        self.0.get_node(&node).is_some_and(PeerNode::is_excluded)
    }

    /// Whether a node belongs to a site that a forced switch has replaced, and has not joined again.
    #[must_use]
    pub fn is_replaced_name(&self, name: &str) -> bool {
        let mut nodes = self.0.nodes();
        nodes.any(|(id, node)| node.name == name && node.is_excluded() && self.is_remote(*id))
    }

    /// Checks that a node may join in `site`, in place of `replaces` if that is given.
    pub(crate) fn check_join(&self, site: &str, replaces: Option<u64>) -> Result<(), String> {
        let mut names = BTreeSet::from_iter(self.0.nodes().map(|(_, node)| node.site()));
        if let Some(former) = replaces.and_then(|id| self.of(id)) {
            names = BTreeSet::from([former]);
        } else if names.len() < 2 {
            return Ok(());
        }
        if names.contains(site) {
            return Ok(());
        }
        Err(format!(
            "this node cannot join in site {site}; set placement.site to {}",
            Vec::from_iter(names).join(" or ")
        ))
    }

    /// Whether nodes of several sites vote, as they do in a new cluster and during a switch.
    pub(crate) fn have_remote_voters(&self) -> bool {
        self.0.voter_ids().any(|id| self.is_remote(id))
    }

    /// Checks that these nodes can hold the replicas of a queue manager.
    ///
    /// # Errors
    /// A site would have a number of them that is not allowed.
    pub fn check_counts(&self, nodes: &[String]) -> Result<(), String> {
        let remote = nodes.iter().filter(|it| self.is_remote_name(it)).count();
        let counts = [nodes.len() - remote, remote];
        let Some(count) = counts.iter().find(|it| ![0, 1, 3, 5].contains(*it)) else {
            return Ok(());
        };
        let scope = if self.are_several() {
            " in one site"
        } else {
            ""
        };
        Err(format!(
            "a queue manager cannot have {count} replicas{scope}; use 1 for a single copy, 3 to survive the loss of one node, or 5 for two"
        ))
    }
}
