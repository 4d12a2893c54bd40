//! The cluster senders to a queue manager vanish with it. This reports what stays on their transmission queues.

use std::time::Duration;

use ferrymq_objects::QueueManager;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::QueueManagerName;
use tokio::time::Instant;
use tonic::Status;

use super::PlacementService;

/// How long another queue manager may take to end its sender and empty its queue.
const SENDER_WAIT: Duration = Duration::from_secs(5);

/// A cluster sender of another queue manager.
#[derive(Debug)]
pub(super) struct ClusterSender {
    owner: QueueManagerName,
    channel: String,
    queue: String,
}

impl ClusterSender {
    fn depth(&self, status: &pb::GetStatusResponse) -> u64 {
        let queue = status.queues.iter().find(|queue| queue.name == self.queue);
        queue.map_or(0, |queue| queue.depth)
    }
}

impl PlacementService {
    pub(super) fn cluster_senders_to(&self, target: &QueueManager) -> Vec<ClusterSender> {
        let clusters = self.host().metadata().definitions().clusters_of(target);
        let mut senders = Vec::new();
        for receiver in clusters.members.iter().filter(|member| member.is_local) {
            for owner in clusters.ways.keys() {
                senders.push(ClusterSender {
                    owner: owner.clone(),
                    channel: receiver.channel_name().to_string(),
                    queue: receiver.channel.transmission_queue.to_string(),
                });
            }
        }
        senders
    }

    /// Warns of messages that were addressed to a queue manager between its last check and its deletion.
    pub(super) async fn late_messages(&self, senders: &[ClusterSender]) -> Vec<String> {
        let mut warnings = Vec::new();
        for sender in senders {
            let (owner, queue) = (&sender.owner, &sender.queue);
            match self.final_depth(sender).await {
                Ok(0) => {}
                Ok(depth) => warnings.push(format!(
                    "{owner} has messages for the deleted queue manager on {queue} (depth {depth}); browse them, then move or purge them"
                )),
                Err(status) => warnings.push(format!(
                    "could not check {queue} on {owner} for late messages: {}",
                    status.message()
                )),
            }
        }
        warnings
    }

    /// Once its owner has learnt of the deletion, it reroutes unbound messages and discards publications.
    async fn final_depth(&self, sender: &ClusterSender) -> Result<u64, Status> {
        let deadline = Instant::now() + SENDER_WAIT;
        loop {
            let status = self.status(&sender.owner, &sender.queue).await?;
            let has_ended = status.channels.iter().all(|c| c.name != sender.channel);
            let depth = sender.depth(&status);
            if (has_ended && depth == 0) || Instant::now() >= deadline {
                return Ok(depth);
            }
            self.pause().await?;
        }
    }
}
