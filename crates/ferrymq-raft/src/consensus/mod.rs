//! Times the elections and heartbeats of a group in place of openraft. ADR 22 gives the reasons.

mod elections;
mod requests;
mod timer;
mod window;

use std::time::Duration;

use openraft::Raft;
use openraft::raft::{VoteRequest, VoteResponse};
use openraft::storage::RaftStateMachine;

use crate::types::{Group, LogId, Vote};

pub use elections::{Elections, is_majority, raise_term, run};
pub use requests::{hear_leader, heartbeat, pre_vote, refusal, transfer_leader, vote};
pub use timer::Timing;
pub use window::Window;

/// How long a voter may take to store its vote and answer.
pub const VOTE_TIMEOUT: Duration = Duration::from_secs(30);

/// These parts of openraft log an unreachable peer, an interrupted change or a call during a stop as an error. Their callers handle
/// those. A storage error and the failure of a group come from other parts, and are logged.
pub const HIDDEN_LOG_TARGETS: [&str; 4] = [
    "openraft::raft",
    "openraft::core::heartbeat",
    "openraft::core::sm::handle",
    "openraft::replication::snapshot_transmitter",
];

/// The directives of a log filter that hides [`HIDDEN_LOG_TARGETS`].
#[must_use]
pub fn raft_log_filter() -> String {
    HIDDEN_LOG_TARGETS.map(|it| format!("{it}=off")).join(",")
}

/// The local member of a group. No method waits for the disk.
pub trait Participant: Send + Sync {
    type Group: Group;
    type Machine: RaftStateMachine<Self::Group>;

    fn raft(&self) -> &Raft<Self::Group, Self::Machine>;

    fn elections(&self) -> &Elections<Self::Group>;

    /// The stored vote, which is set before Raft learns that it is durable, and the last entry whether it is synced or not.
    fn position(&self) -> (Option<Vote>, Option<LogId>);

    /// Whether the log has the entry, or has purged its index.
    fn has_entry(&self, id: LogId) -> bool;

    /// Whether it may stand for election now.
    fn may_stand(&self) -> bool;

    /// Waits for at most `period`.
    fn beat(&self, period: Duration) -> impl Future<Output = ()> + Send;

    /// `None` if the voter gives no answer.
    fn ask_pre_vote(
        &self,
        voter: u64,
        request: VoteRequest<Self::Group>,
    ) -> impl Future<Output = Option<VoteResponse<Self::Group>>> + Send;
}
