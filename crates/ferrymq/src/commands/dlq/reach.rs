//! How far a command reaches in a uniform cluster: one member, or with `--cluster` all of them.

use std::collections::BTreeMap;
use std::time::Duration;

use ferrymq_client::admin_wire::{MoveMessagesRequest, MoveMessagesResponse, UniformCluster};
use ferrymq_client::{Client, ClientError, ClusterMove, Responses};
use ferrymq_mqsc::Remainder;
use ferrymq_types::{QueueName, ReasonCode};
use futures::future::join_all;

use crate::commands::sugar;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation};

/// The move is done by then, so it does not wait long for a member's depth.
const COUNT_TIMEOUT: Duration = Duration::from_secs(5);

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

/// The queue manager's name, and its uniform cluster with only the other members, if there are any. It fails on an older node.
async fn others(connected: &Connected) -> Result<Option<(String, UniformCluster)>, Failure> {
    let all = connected.client.placement().uniform_clusters().await?;
    let mut name = connected.queue_manager();
    if name.is_empty() && !all.clusters.is_empty() {
        name = sugar::queue_manager_name(connected).await?;
    }
    let Some(mut cluster) = all
        .clusters
        .into_iter()
        .find(|it| it.members.contains(&name))
    else {
        return Ok(None);
    };
    cluster.members.retain(|member| *member != name);
    Ok((!cluster.members.is_empty()).then_some((name, cluster)))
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

/// What a failed command has left on a queue. An unknown depth counts as messages.
pub(crate) async fn left_on(
    invocation: &Invocation,
    connected: &Connected,
    queue: &QueueName,
) -> Result<Remainder, Failure> {
    let (client, query) = (
        invocation.client_for_one(connected),
        format!("DISPLAY QUEUE('{queue}') CURDEPTH"),
    );
    let answer = client
        .admin()
        .run_mqsc(&connected.queue_manager(), &query)
        .await?;
    let depth = answer
        .objects
        .iter()
        .find_map(|it| sugar::attribute(it, "CURDEPTH"));
    match (ReasonCode::new(answer.reason), depth) {
        (ReasonCode::NONE | ReasonCode::UNKNOWN_OBJECT_NAME, None) => {
            return Ok(Remainder::Nothing);
        }
        (ReasonCode::NONE, Some("0")) => {}
        _ => return Ok(Remainder::Here),
    }
    let Ok(found) = Box::pin(others(connected)).await else {
        return Ok(Remainder::Elsewhere);
    };
    if let Some((_, cluster)) = found
        && !cluster
            .own_queues
            .iter()
            .any(|own| QueueName::are_same(own, queue.as_str()))
        && !remainders(connected, cluster.members.iter(), queue.as_str())
            .await
            .is_empty()
    {
        return Ok(Remainder::Elsewhere);
    }
    Ok(Remainder::Nothing)
}

async fn remainders(
    connected: &Connected,
    members: impl Iterator<Item = &String>,
    queue: &str,
) -> Vec<String> {
    let client = connected.client.clone().with_timeout(Some(COUNT_TIMEOUT));
    let counts: Vec<_> = members
        .map(|member| remainder(&client, member, queue))
        .collect();
    join_all(counts).await.into_iter().flatten().collect()
}

/// Such as `5 on QM2`.
async fn remainder(client: &Client, member: &str, queue: &str) -> Option<String> {
    let counted = client.dlq().count_messages(member, queue).await;
    match counted.map(|it| it.ready + it.locked + it.delayed + it.scheduled + it.held) {
        Ok(0) => None,
        Ok(depth) => Some(format!("{depth} on {member}")),
        Err(ClientError::Refused(error)) if error.reason == ReasonCode::UNKNOWN_OBJECT_NAME => None,
        Err(_) => Some(format!("an unknown number on {member}")),
    }
}
