//! The cluster senders to a queue manager vanish with it. This deals with what is on their transmission queues.

use std::time::Duration;

use ferrymq_authority::TOPIC_PROPERTY;
use ferrymq_engine::MOVING_MARKER;
use ferrymq_objects::QueueManager;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::QueueManagerName;
use tokio::time::Instant;
use tonic::Status;

use super::PlacementService;
use crate::services::dlq::DlqService;

/// How long another queue manager may take to end its sender.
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

    /// Removes the copies of publications that were addressed to a queue manager between its last check and its deletion. It had no
    /// subscriber. Returns warnings of other messages.
    pub(super) async fn clear_publications(
        &self,
        senders: &[ClusterSender],
        who: &str,
    ) -> Vec<String> {
        let mut warnings = Vec::new();
        for sender in senders {
            let (owner, queue) = (&sender.owner, &sender.queue);
            match self.purge_publications(sender, who).await {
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

    /// Returns how many other messages there are.
    async fn purge_publications(&self, sender: &ClusterSender, who: &str) -> Result<u64, Status> {
        let deadline = Instant::now() + SENDER_WAIT;
        let mut status = self.status(&sender.owner, &sender.queue).await?;
        // Publications arrive until its owner has learnt of the deletion.
        while status.channels.iter().any(|c| c.name == sender.channel) && Instant::now() < deadline
        {
            self.pause().await?;
            status = self.status(&sender.owner, &sender.queue).await?;
        }
        if sender.depth(&status) == 0 {
            return Ok(0);
        }
        // A message that moves may have come from a subscription, and has a topic too.
        let copies =
            format!("{TOPIC_PROPERTY} IS NOT NULL AND Root.MQMD.CorrelId <> \"0x{MOVING_MARKER}\"");
        let for_good = pb::ToNowhere::default();
        let request = pb::MoveMessagesRequest {
            queue_manager: sender.owner.to_string(),
            queue: sender.queue.clone(),
            to: Some(pb::move_messages_request::To::Nowhere(for_good)),
            filter: Some(pb::MoveFilter {
                selector: Some(copies),
                ..pb::MoveFilter::default()
            }),
            ..pb::MoveMessagesRequest::default()
        };
        let service = DlqService(self.anywhere());
        Box::pin(service.move_all(request, who)).await?;
        Ok(sender.depth(&self.status(&sender.owner, &sender.queue).await?))
    }
}
