//! Guards against the faults of openraft 0.10.0-alpha.37 that affect both kinds of group.

use std::collections::VecDeque;

use openraft::errors::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::storage::RaftStateMachine;
use openraft::type_config::alias::SnapshotOf;
use openraft::{Raft, RaftMetrics};

use crate::raft::{Group, LogId, Vote};

/// No more is read from the log while this much is unacknowledged. It bounds the memory that a slow follower costs.
const WINDOW_BYTES: usize = 16 << 20;
/// A follower that is this many requests behind gets fewer and larger ones.
const WINDOW_REQUESTS: usize = 64;

/// Drops a commit index of a later term than the request's. The stream of a leader's earlier term can pick one up, and the follower
/// would then apply entries that were overwritten.
pub fn commit_of_term(leader: &Vote, commit: Option<LogId>) -> Option<LogId> {
    commit.filter(|id| id.leader_id.term <= leader.leader_id.term)
}

/// Whether a leader may change the membership. Until it has committed an entry, a change of an earlier leader may still win.
pub fn has_committed_in_term<G: Group>(metrics: &RaftMetrics<G>) -> bool {
    (metrics.local_committed).is_some_and(|id| id.leader_id.term == metrics.current_term)
}

/// Returns this member's vote once the log is synced. openraft acknowledges a snapshot that it does not need at once,
/// although the entries that make it needless may not be durable yet.
pub async fn install_snapshot<G: Group, M: RaftStateMachine<G>>(
    raft: &Raft<G, M>,
    leader: Vote,
    snapshot: SnapshotOf<G, M::SnapshotData>,
) -> Result<Vote, RaftError<G>> {
    raft.install_full_snapshot(leader, snapshot).await?;
    let request = AppendEntriesRequest {
        vote: leader,
        prev_log_id: None,
        entries: Vec::new(),
        leader_commit: None,
    };
    Ok(match raft.append_entries(request).await? {
        AppendEntriesResponse::HigherVote(vote) => vote,
        _ => leader,
    })
}

/// The unacknowledged requests of a stream of entries, as their last log id and size.
#[derive(Debug, Default)]
pub struct Window {
    requests: VecDeque<(Option<LogId>, usize)>,
    bytes: usize,
}

impl Window {
    pub fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub fn has_room(&self) -> bool {
        self.bytes < WINDOW_BYTES && self.requests.len() < WINDOW_REQUESTS
    }

    pub(crate) fn oldest_bytes(&self) -> usize {
        self.requests.front().map_or(0, |(_, bytes)| *bytes)
    }

    pub fn push(&mut self, last: Option<LogId>, bytes: usize) {
        self.requests.push_back((last, bytes));
        self.bytes += bytes;
    }

    /// Removes the oldest request, and returns whether openraft may be told of its success.
    ///
    /// openraft matches responses by log id, and would take this one as the response to later requests without entries too. A
    /// response that waited in a socket while the leader was paused would then prove leadership after the pause.
    pub fn acknowledge(&mut self) -> bool {
        let Some((last, bytes)) = self.requests.pop_front() else {
            return false;
        };
        self.bytes -= bytes;
        self.requests.front().is_none_or(|(next, _)| *next != last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_is_withheld_while_a_later_request_ends_at_the_same_entry() {
        let mut window = Window::default();
        for index in [1, 2, 2, 2, 3] {
            window.push(Some(LogId::new_term_index(1, index)), 0);
        }
        let passed = [(); 5].map(|()| window.acknowledge());
        assert_eq!(passed, [true, false, false, true, true]);
    }

    #[test]
    fn the_window_limits_both_bytes_and_requests() {
        for (bytes, expected) in [(1 << 20, 16), (1, 64)] {
            let mut window = Window::default();
            while window.has_room() {
                window.push(None, bytes);
            }
            assert_eq!(window.requests.len(), expected);
            window.acknowledge();
            assert!(window.has_room());
        }
    }
}
