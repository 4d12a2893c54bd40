//! How far a command reaches in a uniform cluster: one member, or with `--cluster` all of them.

use std::collections::BTreeMap;

use ferrymq_client::admin_wire::{MoveMessagesRequest, MoveMessagesResponse};
use ferrymq_client::{Client, ClientError, ClusterMove, Responses};
use ferrymq_types::QueueName;

use crate::commands::remainders::{others, remainders};
use crate::invocation::{Connected, Invocation};

/// The counts of a move on each member of a uniform cluster.
pub(super) type Members = BTreeMap<String, MoveMessagesResponse>;

/// A move that is under way.
pub(super) enum Answers {
    One(Responses<MoveMessagesResponse>),
    Cluster(ClusterMove),
}

impl Answers {
    /// With `cluster` it covers all members, and ends where those counts of a preview ended.
    pub(super) async fn start(
        client: &Client,
        request: MoveMessagesRequest,
        cluster: Option<&Members>,
    ) -> Result<Self, ClientError> {
        let dlq = client.dlq();
        Ok(match cluster {
            Some(previewed) => {
                Self::Cluster(Box::pin(dlq.move_cluster_messages(request, previewed)).await?)
            }
            None => Self::One(Box::pin(dlq.move_messages(request)).await?),
        })
    }

    pub(super) async fn next(&mut self) -> Result<Option<MoveMessagesResponse>, ClientError> {
        match self {
            Self::One(answers) => answers.next().await,
            Self::Cluster(answers) => answers.next().await,
        }
    }

    /// `None` for a move on one queue manager.
    pub(super) fn members(&self) -> Option<Members> {
        match self {
            Self::One(_) => None,
            Self::Cluster(answers) => Some(answers.members().clone()),
        }
    }
}

/// In a uniform cluster a message can fail on another member than the one where it was put.
pub(crate) async fn mention_other_members(invocation: &Invocation, connected: &Connected) {
    if let Ok(Some((name, cluster))) = Box::pin(others(connected)).await {
        invocation.output.remark(&format!(
            "this covers only {name} of uniform cluster {}; choose another member with -m, or see all in the console",
            cluster.name
        ));
    }
}

/// Says what a move on one member leaves on the others.
pub(super) async fn mention_remainder(
    invocation: &Invocation,
    connected: &Connected,
    queue: Option<&QueueName>,
) {
    let Ok(Some((name, cluster))) = Box::pin(others(connected)).await else {
        return;
    };
    let mut remaining = format!("not {}", cluster.members.join(", "));
    if let Some(queue) = queue.map(QueueName::as_str) {
        if cluster
            .own_queues
            .iter()
            .any(|own| QueueName::are_same(own, queue))
        {
            return;
        }
        let counts = remainders(connected, cluster.members.iter(), queue).await;
        if counts.is_empty() {
            return;
        }
        remaining = format!("and messages remain on {queue}: {}", counts.join(", "));
    }
    invocation.output.remark(&format!(
        "this covers only {name} of uniform cluster {}, {remaining}; --cluster covers every member",
        cluster.name
    ));
}

/// After a move of all messages on all members: names those that were locked, refused or new.
pub(super) async fn mention_leftovers(
    invocation: &Invocation,
    connected: &Connected,
    members: &Members,
    queue: &QueueName,
) {
    let counts = remainders(connected, members.keys(), queue.as_str()).await;
    if !counts.is_empty() {
        invocation.output.remark(&format!(
            "messages remain on {queue}: {}",
            counts.join(", ")
        ));
    }
}
