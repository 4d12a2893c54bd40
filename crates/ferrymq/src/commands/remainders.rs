//! Counts the messages that a command has left on a queue, on every member of a uniform cluster.

use std::time::Duration;

use ferrymq_client::admin_wire::UniformCluster;
use ferrymq_client::{Client, ClientError};
use ferrymq_mqsc::{Remainder, Suspensions};
use ferrymq_operations::Operations as _;
use ferrymq_types::{QueueName, ReasonCode};
use futures::future::join_all;

use super::sugar;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation};

/// The command is done by then, so it does not wait long for a member's depth.
const COUNT_TIMEOUT: Duration = Duration::from_secs(5);

/// The queue manager's name, and its uniform cluster with only the other members, if there are any.
pub(super) async fn others(
    connected: &Connected,
) -> Result<Option<(String, UniformCluster)>, Failure> {
    let all = connected.client.admin().uniform_clusters().await?;
    let mut name = connected.queue_manager();
    if name.is_empty() && !all.is_empty() {
        name = sugar::queue_manager_name(connected).await?;
    }
    let Some(mut cluster) = all.into_iter().find(|it| it.members.contains(&name)) else {
        return Ok(None);
    };
    cluster.members.retain(|member| *member != name);
    Ok((!cluster.members.is_empty()).then_some((name, cluster)))
}

/// What a failed command has left on a queue. An unknown depth counts as messages.
pub(super) async fn left_on(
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
        (ReasonCode::NONE | ReasonCode::UNKNOWN_OBJECT_NAME, None) => Ok(Remainder::Nothing),
        (ReasonCode::NONE, Some("0")) => left_elsewhere(&client, connected, queue).await,
        _ => Ok(Remainder::Here),
    }
}

async fn left_elsewhere(
    client: &Client,
    connected: &Connected,
    queue: &QueueName,
) -> Result<Remainder, Failure> {
    let Ok(found) = Box::pin(others(connected)).await else {
        return Ok(if shows_cluster(client, connected).await? == Some(false) {
            Remainder::Nothing
        } else {
            Remainder::Elsewhere
        });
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

/// Whether the queue manager has `UNICLUS`, if the caller may see that. For a caller who may not list the members, or a node that is too old.
async fn shows_cluster(client: &Client, connected: &Connected) -> Result<Option<bool>, Failure> {
    let shown = client
        .admin()
        .run_mqsc(&connected.queue_manager(), "DISPLAY QMGR ALL")
        .await?;
    Ok(shown
        .objects
        .first()
        .map(|it| sugar::attribute(it, "UNICLUS").is_some_and(|it| !it.trim().is_empty())))
}

/// Gives `suspensions` the facts that it needs before the next command.
pub(super) async fn count_unprotected(
    invocation: &Invocation,
    connected: &Connected,
    suspensions: &mut Suspensions,
) -> Result<(), Failure> {
    let client = || invocation.client_for_one(connected);
    if suspensions.needs_members() {
        suspensions.note_members(match Box::pin(others(connected)).await {
            Ok(found) => found.is_some(),
            Err(_) => shows_cluster(&client(), connected).await? == Some(true),
        });
    }
    for queue in suspensions.uncounted() {
        let mut messages = Box::pin(left_on(invocation, connected, &queue)).await?;
        if messages == Remainder::Here
            && Box::pin(left_elsewhere(&client(), connected, &queue)).await? == Remainder::Elsewhere
        {
            messages = Remainder::Elsewhere;
        }
        suspensions.note_depth(queue, messages);
    }
    Ok(())
}

pub(super) async fn remainders(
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
    let counted = client.admin().count_messages(member, queue).await;
    match counted.map(|it| it.ready + it.locked + it.delayed + it.scheduled + it.held) {
        Ok(0) => None,
        Ok(depth) => Some(format!("{depth} on {member}")),
        Err(ClientError::Refused(error)) if error.reason == ReasonCode::UNKNOWN_OBJECT_NAME => None,
        Err(_) => Some(format!("an unknown number on {member}")),
    }
}
