//! Deletes a queue manager. Unless its messages may be discarded, it is closed first, and deleted only if it then proves empty.

use ferrymq_cluster::channels::SYNC_QUEUE;
use ferrymq_cluster::home_transfer::{self, outcomes};
use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_engine::{REMOVED_QUEUE, request};
use ferrymq_mqsc::Command;
use ferrymq_objects::{
    CHANNEL_EVENT_QUEUE, CHANNEL_INITIATION_QUEUE, Channel, PERFORMANCE_EVENT_QUEUE,
    QUEUE_MANAGER_EVENT_QUEUE, QueueManager, STATISTICS_QUEUE, SenderChannel,
};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::placement_client::PlacementClient;
use ferrymq_proto::storage_v1::placement_proposal::Change;
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::ids;
use ferrymq_types::{Home, QueueManagerName, ReasonCode};
use futures::{StreamExt as _, stream};
use tonic::Status;
use tracing::info;

use super::hand_over::is_expendable;
use super::{PlacementService, not_proposed};
use crate::services::admin::{Place, passed_on};
use crate::services::cluster::refused;
use crate::services::xa::XaService;

/// Other queue managers that are asked at once.
const ASKED_AT_ONCE: usize = 16;

/// Obstacles that an error lists.
const LISTED_MAX: usize = 10;

/// Queues on which a queue manager reports about itself, or keeps messages that an operator has purged.
pub(super) const EXPENDABLE: [&str; 7] = [
    CHANNEL_EVENT_QUEUE,
    CHANNEL_INITIATION_QUEUE,
    PERFORMANCE_EVENT_QUEUE,
    QUEUE_MANAGER_EVENT_QUEUE,
    REMOVED_QUEUE,
    STATISTICS_QUEUE,
    SYNC_QUEUE,
];

/// Something that a deletion would lose or cut off.
#[derive(Debug)]
pub(super) struct Obstacle {
    /// Messages or connections.
    pub(super) count: u64,
    text: String,
}

pub(super) fn describe(obstacles: &[Obstacle]) -> String {
    let mut texts = Vec::from_iter(obstacles.iter().take(LISTED_MAX).map(|o| o.text.clone()));
    if obstacles.len() > LISTED_MAX {
        texts.push(format!("and {} more", obstacles.len() - LISTED_MAX));
    }
    texts.join("; ")
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn silent(name: &QueueManagerName) -> Obstacle {
    let text = format!("{name} does not answer, so its messages are unknown");
    Obstacle { count: 1, text }
}

fn in_use(defined: &QueueManager, obstacles: &[Obstacle]) -> Status {
    let name = &defined.attributes.name;
    let hand_over = match defined.attributes.uniform_cluster() {
        Some(_) => "Use --hand-over to pass its messages and applications to the other members",
        None => "Consume or move the messages, delete its subscriptions and stop its applications",
    };
    let text = format!(
        "{name} was not deleted: {}. {hand_over}, or confirm with --yes to discard what it holds",
        describe(obstacles)
    );
    call_error_with(ReasonCode::OBJECT_IN_USE, text).to_status()
}

/// Durable subscriptions belong to one queue manager. Without it, their subscribers would miss later publications.
async fn subscriptions(local: &LocalQueueManager) -> Vec<Obstacle> {
    let (name, connection) = (local.handle.name(), local.handle.connect());
    let Ok(status) = connection.ask(request::TopicStatus).await else {
        return vec![silent(name)];
    };
    let mut obstacles = Vec::new();
    for found in status.subscriptions.iter().filter(|s| s.is_durable) {
        let called = found.definition.name.as_str();
        if !called.starts_with("SYSTEM.") {
            let text = format!("{name} has the durable subscription {called:?}");
            obstacles.push(Obstacle { count: 1, text });
        }
    }
    obstacles
}

/// The defined channels of `other` that send to `target`.
fn senders_to<'a>(
    other: &'a QueueManager,
    target: &'a QueueManager,
) -> impl Iterator<Item = &'a SenderChannel> {
    let defined = other.channels.values().filter(|c| !c.is_template());
    defined.filter_map(Channel::sending).filter(|sender| {
        let end = target.channels.get(&sender.base.name);
        matches!(end, Some(Channel::Receiver(_) | Channel::Requester(_)))
    })
}

impl PlacementService {
    pub(super) async fn delete(
        &self,
        request: pb::DeleteQueueManagerRequest,
        who: &str,
    ) -> Result<pb::DeleteQueueManagerResponse, Status> {
        self.catch_up().await?;
        let defined = self.defined(&request.queue_manager)?;
        let (name, id) = (&defined.attributes.name, defined.attributes.id);
        let senders = self.cluster_senders_to(&defined);
        let mut warnings = Vec::new();
        if request.discard && !request.hand_over {
            Box::pin(self.check_no_branches(name, who)).await?;
            let (own, others) =
                tokio::join!(self.own_messages(name, false), self.messages_for(&defined));
            let has_unsent = !others.is_empty();
            warnings.extend(own.into_iter().chain(others).map(|obstacle| obstacle.text));
            if has_unsent {
                warnings.push(format!(
                    "a batch in doubt stays locked until you run RESOLVE CHANNEL on its sender; with ACTION(BACKOUT), messages that {name} has delivered are delivered again"
                ));
            }
            let deleted = self.host().change_placement(name, id, Change::Delete(0));
            Box::pin(deleted).await.map_err(not_proposed)?;
        } else {
            let unavailable = |_| in_use(&defined, &[silent(name)]);
            let place = self.admin.route(&mut name.to_string()).await;
            let local = match place.map_err(unavailable)? {
                Place::Here(local) => local,
                Place::There(member) => {
                    let channel = self.admin.channel_to(&member).await.map_err(unavailable)?;
                    if !self.serves(name).await {
                        return Err(in_use(&defined, &[silent(name)]));
                    }
                    let mut other = PlacementClient::new(channel);
                    let answer = other.delete_queue_manager(passed_on(request, who)).await;
                    return Ok(answer?.into_inner());
                }
            };
            if request.hand_over {
                warnings = Box::pin(self.hand_over(&local, &defined, who)).await?;
            } else if let Some(obstacles) = self.delete_if_unused(&local, None).await? {
                return Err(in_use(&defined, &obstacles));
            }
            warnings.extend(Box::pin(self.late_messages(&senders)).await);
        }
        info!(id = "FMQ9632I", qmgr = %name, who, warnings = warnings.join("; "), "queue manager deleted");
        warnings.extend(self.reset_senders(&defined, who).await);
        Ok(pb::DeleteQueueManagerResponse { warnings })
    }

    /// Other resources depend on the outcome of a branch. A queue manager that is lost can be deleted all the same.
    async fn check_no_branches(&self, name: &QueueManagerName, who: &str) -> Result<(), Status> {
        if self.serves(name).await
            && let Ok(branches) = XaService(self.anywhere()).list(name.to_string(), who).await
            && !branches.is_empty()
        {
            let text = format!(
                "{name} was not deleted, because it has XA branches; see `ferrymq xa list -m {name}`, and end them first"
            );
            return Err(call_error_with(ReasonCode::OBJECT_IN_USE, text).to_status());
        }
        Ok(())
    }

    /// Deletes a queue manager that runs here, or returns what stands against that. In a hand-over, `heir` gets its outcomes.
    pub(super) async fn delete_if_unused(
        &self,
        local: &LocalQueueManager,
        heir: Option<&QueueManagerName>,
    ) -> Result<Option<Vec<Obstacle>>, Status> {
        // Closing interrupts channels and refuses applications, so it is tried only when it is likely to succeed.
        let mut obstacles = self.own_obstacles(local, heir.is_some()).await?;
        if obstacles.is_empty() {
            obstacles = self.messages_for(&local.handle.objects()).await;
        }
        if obstacles.is_empty() {
            let (service, local, heir) = (self.clone(), local.clone(), heir.cloned());
            let closing =
                async move { Box::pin(service.close_and_delete(&local, heir.as_ref())).await };
            obstacles = self.admin.to_the_end(closing).await??;
        }
        Ok(Some(obstacles).filter(|obstacles| !obstacles.is_empty()))
    }

    async fn close_and_delete(
        &self,
        local: &LocalQueueManager,
        heir: Option<&QueueManagerName>,
    ) -> Result<Vec<Obstacle>, Status> {
        let (name, id) = (local.handle.name(), local.handle.objects().attributes.id);
        let token = ids::random().map_err(|failure| refused(failure.reason))?;
        let token = u64::from_le_bytes(token).max(1);
        let change = |change| Box::pin(self.host().change_placement(name, id, change));
        let interrupted = || {
            refused(format!(
                "another command is deleting {name}, or a deletion was interrupted; check `ferrymq qmgr list`, and repeat the command in 20 seconds"
            ))
        };
        if !change(Change::Close(token)).await.map_err(not_proposed)? {
            return Err(interrupted());
        }
        let found = self.obstacles_while_closed(local, heir).await;
        if found.as_ref().is_ok_and(Vec::is_empty) {
            let is_deleted = change(Change::Delete(token)).await.map_err(not_proposed)?;
            return if is_deleted {
                found
            } else {
                Err(interrupted())
            };
        }
        change(Change::Reopen(token)).await.map_err(not_proposed)?;
        local.channels.resume_receiving();
        found
    }

    async fn obstacles_while_closed(
        &self,
        local: &LocalQueueManager,
        heir: Option<&QueueManagerName>,
    ) -> Result<Vec<Obstacle>, Status> {
        self.catch_up().await?;
        // A replica that takes over waits for the definitions of its predecessor, so from here on it starts closed too.
        let (handle, index) = (&local.handle, self.host().applied());
        let is_fenced = self.replication().queue_managers().wait_served(index).await
            && handle.set_objects(handle.objects(), index).await.is_ok()
            && handle.confirm().await;
        if !is_fenced {
            return Err(moved_away(handle.name()));
        }
        // In this order: a message leaves its sender only after it has arrived here.
        local.channels.stop_receiving();
        let mut obstacles = self.messages_for(&handle.objects()).await;
        local.channels.stop_receiving();
        obstacles.extend(self.own_obstacles(local, heir.is_some()).await?);
        if let Some(heir) = heir.filter(|_| obstacles.is_empty())
            && let Err(failure) = outcomes::pass_on(&self.homes(local), heir).await
        {
            let text = format!(
                "{heir} did not take the outcomes: {}",
                home_transfer::cause(failure)
            );
            obstacles.push(Obstacle { count: 1, text });
        }
        Ok(obstacles)
    }

    async fn own_obstacles(
        &self,
        local: &LocalQueueManager,
        has_heir: bool,
    ) -> Result<Vec<Obstacle>, Status> {
        let name = local.handle.name();
        if local.handle.ended().is_cancelled() {
            return Err(moved_away(name));
        }
        // Counted first: an application that has left puts nothing more.
        let count = local.handle.callers() as u64;
        let mut obstacles = self.own_messages(name, has_heir).await;
        let is_here = |it: &Home| (has_heir && it.member() == name) || it.successor() == Some(name);
        for (key, _) in home_transfer::rows(&self.homes(local), is_here) {
            let text = format!("{name} serves {key}");
            obstacles.push(Obstacle { count: 1, text });
        }
        obstacles.extend(subscriptions(local).await);
        match ferrymq_runtime::engine_thread::branches::list_branches(&local.handle.connect(), None)
            .await
            .map(|all| all.len() as u64)
        {
            Ok(0) => {}
            Ok(count) => obstacles.push(Obstacle {
                count,
                text: format!("{name} has XA branches (see `ferrymq xa list`)"),
            }),
            Err(_) => obstacles.push(silent(name)),
        }
        if count > 0 {
            let text = format!("{name} has {}", counted(count, "application connection"));
            obstacles.push(Obstacle { count, text });
        }
        Ok(obstacles)
    }

    async fn own_messages(&self, name: &QueueManagerName, has_heir: bool) -> Vec<Obstacle> {
        let Ok(status) = self.status(name, "").await else {
            return vec![silent(name)];
        };
        let queues = status.queues.into_iter();
        let stays = |queue: &str| EXPENDABLE.contains(&queue) || (has_heir && is_expendable(queue));
        let held = queues.filter(|queue| queue.depth > 0 && !stays(&queue.name));
        held.map(|queue| Obstacle {
            count: queue.depth,
            text: format!(
                "{name} holds {} on {}",
                counted(queue.depth, "message"),
                queue.name
            ),
        })
        .collect()
    }

    /// What other queue managers have yet to send to `target`, or have sent without a confirmation.
    async fn messages_for(&self, target: &QueueManager) -> Vec<Obstacle> {
        let (name, definitions) = (
            &target.attributes.name,
            self.host().metadata().definitions(),
        );
        let clusters = definitions.clusters_of(target);
        let mut asked = Vec::new();
        for (other, defined) in definitions
            .queue_managers
            .iter()
            .filter(|(n, _)| *n != name)
        {
            let receivers = clusters
                .members
                .iter()
                .filter(|m| m.is_local && clusters.ways.contains_key(other));
            let senders = receivers
                .map(|m| m.channel.as_ref())
                .chain(senders_to(defined, target));
            let channels = Vec::from_iter(senders.map(|sender| sender.base.name.to_string()));
            if !channels.is_empty() {
                asked.push((other.clone(), channels));
            }
        }
        let asking = asked
            .into_iter()
            .map(|(other, channels)| self.unsent(other, channels, name));
        let answers = stream::iter(Vec::from_iter(asking)).buffered(ASKED_AT_ONCE);
        answers.concat().await
    }

    async fn unsent(
        &self,
        other: QueueManagerName,
        channels: Vec<String>,
        target: &QueueManagerName,
    ) -> Vec<Obstacle> {
        let Ok(status) = self.status(&other, "").await else {
            let text = format!("{other} does not answer, and may have messages for {target}");
            return vec![Obstacle { count: 1, text }];
        };
        let mut obstacles = Vec::new();
        for channel in status
            .channels
            .iter()
            .filter(|c| channels.contains(&c.name))
        {
            let mut queues = status.queues.iter();
            let queue = queues.find(|queue| queue.name == channel.transmission_queue);
            let count = queue.map_or(0, |queue| queue.depth);
            if channel.in_doubt {
                let text = format!("channel {} on {other} has a batch in doubt", channel.name);
                obstacles.push(Obstacle { count: 1, text });
            }
            if count > 0 {
                let text = format!(
                    "{other} has {} for {target} on {}",
                    counted(count, "message"),
                    channel.transmission_queue
                );
                obstacles.push(Obstacle { count, text });
            }
        }
        obstacles
    }

    /// Lets the senders to a deleted queue manager count from 1, as a new one of its name does. Cluster senders do so by themselves.
    async fn reset_senders(&self, deleted: &QueueManager, who: &str) -> Vec<String> {
        let definitions = self.host().metadata().definitions();
        let mut warnings = Vec::new();
        for (other, defined) in &definitions.queue_managers {
            let channels = Vec::from_iter(senders_to(defined, deleted).map(|s| &s.base.name));
            let serves = !channels.is_empty() && self.serves(other).await;
            for channel in channels {
                let reset = Command::new("RESET", "CHANNEL", channel.as_str());
                if !serves || self.mqsc(other, reset, who).await.is_err() {
                    warnings.push(format!(
                        "channel {channel} on {other} could not be reset; delete it, or resolve and reset it before it sends to a new {}",
                        deleted.attributes.name
                    ));
                }
            }
        }
        warnings
    }
}

fn moved_away(name: &QueueManagerName) -> Status {
    let text = format!(
        "{name} was not deleted, because it stopped or failed over meanwhile; repeat the command"
    );
    call_error_with(ReasonCode::Q_MGR_NOT_AVAILABLE, text).to_status()
}
