//! Lets an administrative call wait for the next active replica during a failover or switch.

use std::time::Duration;

use ferrymq_replica::{GroupStatus, Role};
use ferrymq_types::QueueManagerName;
use tokio::time::{Instant, sleep};

use super::placement::wanted;
use crate::replication::Replication;

/// How many election timeouts a call waits for a leader.
const ELECTION_TIMEOUTS: u32 = 25;

/// How long a leader may take to start its engine, which reads the index of all queued messages.
pub const TAKEOVER_WAIT: Duration = Duration::from_secs(60);

const RETRY_INTERVAL: Duration = Duration::from_millis(50);

fn can_elect(status: &GroupStatus) -> bool {
    let voters = status.members.iter().filter(|m| m.role != Role::Learner);
    voters.clone().filter(|m| m.connected).count() > voters.count() / 2
}

impl Replication {
    /// The id of another node that says now that it leads a replicated queue manager. `None` if the queue manager runs here, or no
    /// majority is connected, or the wait is over.
    pub async fn wait_for_active(&self, name: &QueueManagerName) -> Option<u64> {
        let host = self.host();
        let election_wait = host.config().replication.election_timeout.0 * ELECTION_TIMEOUTS;
        let started = Instant::now();
        while self.queue_managers().local(name).is_none() && !host.is_stopping() {
            let nodes = wanted(self, name);
            let status = self.replicas().status_of(name.as_str(), &nodes).await?;
            let wait = match status.active.filter(|active| *active == status.node) {
                Some(leader) if leader != host.config().node_id() => return Some(leader),
                Some(_) => TAKEOVER_WAIT,
                None if can_elect(&status) => election_wait,
                None => return None,
            };
            if started.elapsed() >= wait {
                break;
            }
            sleep(RETRY_INTERVAL).await;
        }
        None
    }
}
