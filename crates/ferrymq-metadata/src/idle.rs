//! Keeps a large cluster cheap while it is idle: no connection outlives its use, and learners do little.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;

use crate::handle::Inner;

/// A connection is closed after one to two times this long without a call.
const UNUSED: Duration = Duration::from_secs(5);

/// A start and a listing of the members call every node. Only the leader's connections are in constant use.
pub(crate) async fn close_unused_connections(inner: Arc<Inner>) {
    // A leader's heartbeats must count as use, however rare they are.
    let unused = UNUSED.max(inner.config.election_timeout.saturating_mul(2));
    loop {
        tokio::time::sleep(unused).await;
        inner.peers.close_unused(unused);
    }
}

/// Tells the network which nodes are learners.
pub(crate) async fn follow_learners(inner: Arc<Inner>) {
    let mut server = inner.raft.server_metrics();
    loop {
        let current = server.borrow_watched().clone();
        let members = current.membership_config.membership();
        let learners: BTreeSet<u64> = members.learner_ids().collect();
        inner.peers.set_learners(learners);
        if server.changed().await.is_err() {
            return;
        }
    }
}
