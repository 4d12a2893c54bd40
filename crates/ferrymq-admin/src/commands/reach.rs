//! Tells the operator which members of a uniform cluster a command on a queue has reached.

use std::time::Duration;

use ferrymq_engine::request;
use ferrymq_mqsc::Statement;
use ferrymq_objects::{Action, OperatorMessage, QueueManager};
use ferrymq_proto::admin_v1::CountMessagesRequest;
use ferrymq_proto::admin_v1::dlq_client::DlqClient;
use ferrymq_proto::status::CallError;
use ferrymq_types::{QueueName, ReasonCode};
use futures::future::join_all;

use super::Executor;

/// The command is done by then, so it does not wait long for a member's depth.
const COUNT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) enum Reach {
    /// It empties this member's instance of the queue. With it, the `ferrymq` command that can empty all.
    Member(QueueName, String),
    /// It allows or inhibits puts or gets on a shared queue.
    Cluster,
}

impl Reach {
    pub(super) fn of(statement: &Statement, objects: &QueueManager) -> Option<Self> {
        let (queue, command) = match statement {
            Statement::ClearQueue { name } => (name, format!("purge {name}")),
            Statement::MoveQueue { from, to, .. } => (from, format!("move {from} {to}")),
            _ => {
                let action = statement.action()?;
                let switches = matches!(&action, Action::Alter { attributes, .. } if attributes.get("PUT").or(attributes.get("GET")).is_some());
                return (switches && objects.shares_object_of(&action)).then_some(Self::Cluster);
            }
        };
        let is_shared = objects
            .queues
            .get(queue)
            .is_none_or(|it| it.base().is_shared());
        is_shared.then(|| Self::Member(queue.clone(), command))
    }
}

impl Executor<'_> {
    /// `None` outside a uniform cluster, and if no message remains on another member.
    pub(super) async fn describe_reach(&self, reach: Reach) -> Option<OperatorMessage> {
        let cluster = self.objects().attributes.uniform_cluster()?;
        let Reach::Member(queue, command) = reach else {
            return Some(OperatorMessage {
                id: "FMQ9761I",
                text: format!(
                    "The attributes changed on every member of uniform cluster {cluster}."
                ),
            });
        };
        let definitions = self.server.host().metadata().definitions();
        let mut counts = Vec::new();
        for member in definitions.uniform_members(&cluster) {
            if member.attributes.name != *self.name() {
                counts.push(self.remainder(member, &queue));
            }
        }
        let remaining: Vec<String> = join_all(counts).await.into_iter().flatten().collect();
        (!remaining.is_empty()).then(|| OperatorMessage {
            id: "FMQ9760W",
            text: format!(
                "This covered only {}. Messages remain on {queue} in uniform cluster {cluster}: {}. `ferrymq {command} --all --cluster` covers every member.",
                self.name(),
                remaining.join(", ")
            ),
        })
    }

    pub(super) async fn has_messages_elsewhere(&self, name: QueueName) -> bool {
        match Reach::of(&Statement::ClearQueue { name }, &self.objects()) {
            Some(reach) => Box::pin(self.describe_reach(reach)).await.is_some(),
            None => false,
        }
    }

    /// Such as `5 on QM2`.
    async fn remainder(&self, member: &QueueManager, queue: &QueueName) -> Option<String> {
        let depth = tokio::time::timeout(COUNT_TIMEOUT, Box::pin(self.depth_on(member, queue)));
        let name = &member.attributes.name;
        match depth.await {
            Ok(Ok(0) | Err(ReasonCode::UNKNOWN_OBJECT_NAME)) => None,
            Ok(Ok(depth)) => Some(format!("{depth} on {name}")),
            Ok(Err(_)) | Err(_) => Some(format!("an unknown number on {name}")),
        }
    }

    async fn depth_on(&self, member: &QueueManager, queue: &QueueName) -> Result<u64, ReasonCode> {
        let (host, name) = (self.server.host(), &member.attributes.name);
        let down = ReasonCode::Q_MGR_NOT_AVAILABLE;
        if let Some(local) = self.server.queue_managers().local(name) {
            let request = request::CountStates(queue.clone());
            let reply = local.handle.connect().ask(request).await;
            let it = reply.map_err(|it| it.reason)?;
            return Ok(it.ready + it.locked + it.delayed + it.scheduled + it.held);
        }
        let node = if host.is_replicated(name) {
            self.server
                .replication()
                .wait_for_active(name)
                .await
                .ok_or(down)?
        } else {
            member.node
        };
        let channel = host.metadata().connect_peer(node).await.map_err(|_| down)?;
        let request = CountMessagesRequest {
            queue_manager: name.to_string(),
            queue: queue.to_string(),
        };
        let counted = DlqClient::new(channel).count_messages(request).await;
        let it = counted
            .map_err(|status| CallError::from_status(&status).reason)?
            .into_inner();
        Ok(it.ready + it.locked + it.delayed + it.scheduled + it.held)
    }
}
