//! What a forced switch of sites means for replicas: the old site must not start, and the new one continues from its latest copies.

use std::time::Duration;

use ferrymq_replica::Role;
use ferrymq_types::QueueManagerName;
use tokio::time::Instant;
use tracing::warn;

use super::placement::voting;
use super::{Replication, copies, next_poll};

/// How long the nodes of two sites may take to start before the wait is logged.
const START_WAIT: Duration = Duration::from_secs(10);

/// Why a node runs no replica yet.
const UNCONFIRMED: &str = "this node runs no replica until it hears from the other site or an active replica, because a forced switch may have replaced its site. If the other site is down and has not taken over, start this site's nodes with `ferrymq serve --without-other-site`";

/// Lets this node's replicas start, once it knows that its site has not been replaced.
pub(super) async fn confirm(replication: &Replication) -> ! {
    let host = replication.host();
    let is_served = || {
        let definitions = host.metadata().definitions();
        let mut names = definitions.queue_managers.keys();
        names.any(|name| replication.status(name).is_some_and(|it| it.quorum))
    };
    let mut warns_at = Some(Instant::now() + START_WAIT);
    while !(*replication.is_site_confirmed.borrow() || host.is_new() || is_served()) {
        if host.metadata().is_site_confirmed().await {
            break;
        }
        if warns_at
            .take_if(|at| at.elapsed() > Duration::ZERO)
            .is_some()
            && !host.is_removed()
        {
            warn!(id = "FMQ9863W", "{UNCONFIRMED}");
        }
        next_poll().await;
    }
    replication.start_without_other_site();
    std::future::pending().await
}

/// What a queue manager needs after a forced switch.
#[derive(Debug, PartialEq, Eq)]
pub enum Continuation {
    /// It has a majority in this site.
    None,
    /// A forced recovery from the copy on this node.
    From(String),
    /// Not all copies of the site are known, none has any data, or its voters in this site are still to find each other.
    Unknown,
}

impl Replication {
    /// Lets the replicas start, whatever the other site has done.
    pub fn start_without_other_site(&self) {
        self.is_site_confirmed.send_replace(true);
    }

    /// Why the node's replicas wait, if they do.
    pub fn site_problem(&self) -> Option<String> {
        let waits = !*self.is_site_confirmed.borrow() && !self.host().is_removed();
        (waits && self.host().metadata().sites().are_several()).then(|| UNCONFIRMED.to_owned())
    }

    /// Compares the copies in the active site. With `needs_all`, every one of them must answer.
    pub async fn continuation(&self, name: &QueueManagerName, needs_all: bool) -> Continuation {
        let (sites, nodes) = (self.host().metadata().sites(), voting(self, name));
        let Some(status) = self.replicas().status_of(name.as_str(), &nodes).await else {
            return Continuation::Unknown;
        };
        if status.quorum && !status.active.is_some_and(|id| sites.is_excluded(id)) {
            return Continuation::None;
        }
        let mut voters = status.members.iter().filter(|it| it.role != Role::Learner);
        if voters.clone().count() > 0 && !voters.any(|it| sites.is_excluded(it.node)) {
            // It can find a majority by itself.
            return Continuation::Unknown;
        }
        let mut all = copies::all(self, name).await;
        all.retain(|copy| !sites.is_remote_name(&copy.node));
        if needs_all && all.iter().any(|copy| copy.position.is_none()) {
            return Continuation::Unknown;
        }
        copies::latest(all).map_or(Continuation::Unknown, |copy| Continuation::From(copy.node))
    }
}
