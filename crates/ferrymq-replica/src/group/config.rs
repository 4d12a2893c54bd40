//! The settings of a replica, and the time limits derived from them.

use std::ops::RangeInclusive;
use std::time::Duration;

use openraft::SnapshotPolicy;

use ferrymq_raft::consensus::Timing;

use super::error::ReplicaError;

/// The default of [`ReplicaConfig::election_timeout`].
pub const ELECTION_TIMEOUT: Duration = Duration::from_millis(400);

/// The valid values of [`ReplicaConfig::election_timeout`].
pub const ELECTION_TIMEOUT_RANGE: RangeInclusive<Duration> =
    Duration::from_millis(50)..=Duration::from_secs(60);

/// What a replica is started with.
#[derive(Debug, Clone)]
pub struct ReplicaConfig {
    /// The queue manager's name.
    pub qmgr: String,
    /// The queue manager's id, which tells it from a deleted one of the same name.
    pub qmgr_id: String,
    /// Followers start an election 2.5 to 3 times this long after the leader's last message. The round trip between the nodes must
    /// take less than a quarter of it.
    pub election_timeout: Duration,
    /// The ids of the nodes that should have a replica.
    pub wanted: Vec<u64>,
    /// The ids of the nodes outside the active site. Their replicas do not vote, and delay no commit.
    pub remote: Vec<u64>,
    /// `host:port` where clients reach this node. Other replicas redirect to it.
    pub client_address: String,
    /// `host:port` where AMQP clients reach this node; empty if they cannot, or if that is unknown.
    pub amqp_address: String,
}

impl ReplicaConfig {
    /// The defaults, with no wanted nodes.
    #[must_use]
    pub fn new(qmgr: impl Into<String>, qmgr_id: impl Into<String>) -> Self {
        Self {
            qmgr: qmgr.into(),
            qmgr_id: qmgr_id.into(),
            election_timeout: ELECTION_TIMEOUT,
            wanted: Vec::new(),
            remote: Vec::new(),
            client_address: String::new(),
            amqp_address: String::new(),
        }
    }

    /// The time between a leader's heartbeats.
    pub(super) fn heartbeat_interval(&self) -> Duration {
        self.election_timeout / 4
    }

    pub(super) fn timing(&self) -> Timing {
        Timing::new(self.heartbeat_interval(), self.election_timeout * 3 / 2)
    }

    /// How long a replica may be silent before it counts as disconnected. By then its followers have started an election.
    pub(super) fn silence_max(&self) -> Duration {
        self.timing().silence_max()
    }

    /// How long a disk write or an append may make no progress.
    pub(super) fn stall_max(&self) -> Duration {
        (self.election_timeout * 10).max(Duration::from_secs(5))
    }

    pub(super) fn raft(&self) -> Result<openraft::Config, ReplicaError> {
        if !ELECTION_TIMEOUT_RANGE.contains(&self.election_timeout) {
            return Err(ReplicaError::ElectionTimeout(self.election_timeout));
        }
        openraft::Config {
            cluster_name: self.qmgr.clone(),
            // The store decides when to checkpoint and purge.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            broadcast_submitted_on_append: Some(true),
            // The pauses after failed calls to a follower. Equal ones keep the series from growing.
            backoff: Some("100ms 100ms 100ms".to_owned()),
            // They are short, so a handover waits for them too. The simulator uses that to interrupt one.
            reset_backoff_on_transfer_leader: Some(false),
            ..self.timing().raft_config()
        }
        .validate()
        .map_err(ReplicaError::start)
    }
}
