//! Counts the messages that a command has left on a queue, on every member of a uniform cluster.

use std::time::Duration;

use ferrymq_client::admin_wire::UniformCluster;
use ferrymq_client::{Client, ClientError};
use ferrymq_operations::Operations as _;
use ferrymq_types::ReasonCode;
use futures::future::join_all;

use super::sugar;
use crate::failure::Failure;
use crate::invocation::Connected;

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
