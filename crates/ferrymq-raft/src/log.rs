//! Helpers for a Raft log.

use std::ops::{Bound, Range, RangeBounds};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::Fatal;
use openraft::storage::RaftStateMachine;
use openraft::{LogIdOptionExt as _, Raft, RaftMetrics};

use crate::types::{Group, Vote};

/// Raft ignores a request for a snapshot while it builds an earlier one.
const SNAPSHOT_RETRY: Duration = Duration::from_millis(250);

/// Whether `vote` must be written to replace `stored`. Raft's safety needs the term and the candidate, but not the mark that the
/// candidate has won. Writing that would keep a new leader from sending heartbeats until its disk has synced.
pub fn is_new_vote(stored: Option<Vote>, vote: &Vote) -> bool {
    stored.is_none_or(|stored| stored.leader_id != vote.leader_id)
}

/// The indexes of a range. Its end is never before its start.
pub fn half_open(range: impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(index) => *index,
        Bound::Excluded(index) => index.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(index) => index.saturating_add(1),
        Bound::Excluded(index) => *index,
        Bound::Unbounded => u64::MAX,
    };
    start..end.max(start)
}

/// Asks Raft to purge its log up to an applied entry, after a snapshot that covers it.
pub async fn purge<G: Group, M: RaftStateMachine<G>>(
    raft: &Raft<G, M>,
    index: u64,
) -> Result<(), Fatal<G>> {
    let covers = |metrics: &RaftMetrics<G>| metrics.snapshot.index() >= Some(index);
    while !covers(&raft.metrics().borrow_watched()) {
        raft.trigger().snapshot().await?;
        let wait = raft.wait(Some(SNAPSHOT_RETRY));
        drop(wait.metrics(covers, "a snapshot").await);
    }
    raft.trigger().purge_log(index).await
}
