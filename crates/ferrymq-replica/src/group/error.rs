//! Why an operation on a replica fails, and why a replica ends.

use std::error::Error;
use std::time::Duration;

use ferrymq_store::with_cause;

use super::config::ELECTION_TIMEOUT_RANGE;

/// An operation on a replica failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReplicaError {
    /// The election timeout is out of range.
    #[error(
        "replication.election_timeout is {0:?}: set it between {min:?} and {max:?}",
        min = ELECTION_TIMEOUT_RANGE.start(),
        max = ELECTION_TIMEOUT_RANGE.end()
    )]
    ElectionTimeout(Duration),
    /// Raft could not be started on the store.
    #[error("cannot start the replica: {0}")]
    Start(String),
    /// Only the leader can transfer leadership.
    #[error("this replica is not the active one")]
    NotLeader,
    /// Leadership was not transferred.
    #[error("no replica that could take over is connected and in sync: check DISPLAY QMSTATUS")]
    NoSuccessor,
    /// The transfer began but did not end in time.
    #[error(
        "the replica on node {0} did not take over in time: the replicas will hold an election"
    )]
    TransferTimeout(String),
}

impl ReplicaError {
    pub(super) fn start(error: impl Error) -> Self {
        Self::Start(with_cause(&error))
    }
}

/// Why a replica has ended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Ended {
    /// It was shut down.
    #[error("the replica was shut down")]
    Shutdown,
    /// The group is complete without it. Its store can be deleted.
    #[error("the replica was removed from its group")]
    Removed,
    /// Its store must not be used again. An empty one in its place is rebuilt from the other replicas.
    #[error("the replica is outdated: {0}")]
    Outdated(String),
    /// Its store failed.
    #[error("the replica failed: {0}")]
    Failed(String),
}
