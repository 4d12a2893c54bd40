//! Moves the votes on the definitions from one site to the other.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::timeout;

use super::leader::Attempt;
use super::membership::{Change, Changed, VOTERS_MAX};
use super::{Inner, Metadata};
use crate::error::MembershipError;
use crate::sites::Sites;

impl Inner {
    /// Makes the nodes of `site` the voters, and keeps the others as learners. The caller leads, and holds the lock of changes.
    pub(super) async fn switch_site(&self, site: &str, time: Duration) -> Attempt<Changed> {
        let metrics = self.metrics();
        let members = &metrics.membership_config;
        let sites = Sites(Arc::clone(members));
        if sites.active() == site && !sites.have_remote_voters() {
            return Ok(Ok(self.config.node));
        }
        let eligible = members
            .nodes()
            .filter(|(_, it)| it.site() == site && !it.stays_learner);
        let eligible = Vec::from_iter(eligible.take(VOTERS_MAX));
        let behind = eligible
            .iter()
            .find(|(id, _)| !self.has_caught_up(&metrics, **id));
        if let Some((_, node)) = behind {
            return Ok(Err(format!(
                "node {} does not answer, or lacks recent definitions; see `ferrymq cluster health`",
                node.name
            )));
        }
        let voters = BTreeSet::from_iter(eligible.iter().map(|(id, _)| **id));
        let Some(&first) = voters.first() else {
            return Ok(Err(format!(
                "site {site} has no node that may vote; see `ferrymq cluster health`"
            )));
        };
        let change = ChangeMembers::ReplaceAllVoters(voters);
        self.ended(
            first,
            timeout(time, self.raft.change_membership(change, true)).await,
        )
    }
}

impl Metadata {
    /// The sites, by the last membership that this node knows to be committed.
    #[must_use]
    pub fn sites(&self) -> Sites {
        let metrics = self.inner.raft.metrics();
        Sites(Arc::clone(
            &metrics.borrow_watched().committed_membership_config,
        ))
    }

    /// Makes a site the active one, unless it is. The replica groups follow.
    ///
    /// # Errors
    /// As [`Metadata::remove`]. It is refused unless all future voters are up to date.
    pub async fn switch_site(&self, site: &str) -> Result<(), MembershipError> {
        let change = Change::SwitchSite(site.to_owned());
        self.inner.change(&change).await.map(drop)
    }

    /// Whether no forced switch can have replaced this node's site: it is not the active one, there is no other, or a node of the
    /// other accepts a call from this one.
    pub async fn is_site_confirmed(&self) -> bool {
        let sites = self.sites();
        let others = sites.remote().filter(|id| !sites.is_excluded(*id));
        let others = Vec::from_iter(others.filter_map(|id| self.member(id)));
        if others.is_empty() || sites.is_remote(self.node_id()) {
            return true;
        }
        let answers = self.inner.probe_all(others).await;
        answers.iter().any(|(_, answer)| answer.is_ok()) && self.removed_by().is_none()
    }
}
