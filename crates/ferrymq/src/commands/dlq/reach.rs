//! How far a command reaches in a uniform cluster: one member, or with `--cluster` all of them.

use std::time::Duration;

use ferrymq_client::admin_wire::{ListUniformClustersRequest, UniformCluster};
use ferrymq_operations::{Members, Operations as _, Transport as _};
use ferrymq_types::{QueueName, ReasonCode};
use futures::future::join_all;

use crate::commands::sugar::queue_manager_name;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry};

/// The command is done by then, so it does not wait long for a member's depth.
const COUNT_TIMEOUT: Duration = Duration::from_secs(5);

/// Connects, and says if the command covers only one member of a uniform cluster: a message can fail on another one.
pub(crate) async fn connect(invocation: &mut Invocation) -> Result<Connected, Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    if let Some((name, cluster)) = Box::pin(others(&connected)).await {
        invocation.output.remark(&format!(
            "this covers only {name} of uniform cluster {}; choose another member with -m, or see all in the console",
            cluster.name
        ));
    }
    Ok(connected)
}

/// The queue manager's name, and its uniform cluster with only the other members, if there are any and the user may list them.
async fn others(connected: &Connected) -> Option<(String, UniformCluster)> {
    let queue_manager = connected.queue_manager();
    let request = ListUniformClustersRequest { queue_manager };
    let listed = connected.admin().call(request).await.ok()?;
    let (mut name, all) = (listed.queue_manager, listed.clusters);
    // An older node does not say which queue manager answered.
    if name.is_empty() && !all.is_empty() {
        name = queue_manager_name(connected).await.ok()?;
    }
    let mut cluster = all.into_iter().find(|it| it.members.contains(&name))?;
    cluster.members.retain(|member| *member != name);
    (!cluster.members.is_empty()).then_some((name, cluster))
}

/// Such as `5 on QM2`, for each member that may have messages on `queue`.
async fn remainders(
    connected: &Connected,
    members: impl Iterator<Item = &String>,
    queue: &str,
) -> Vec<String> {
    let client = &connected.client.clone().with_timeout(Some(COUNT_TIMEOUT));
    let counts = Vec::from_iter(members.map(|member| async move {
        let counted = client.admin().count_messages(member, queue).await;
        match counted.map(|it| it.ready + it.locked + it.delayed + it.scheduled + it.held) {
            Ok(0) => None,
            Ok(depth) => Some(format!("{depth} on {member}")),
            Err(error) if error.reason() == ReasonCode::UNKNOWN_OBJECT_NAME => None,
            Err(_) => Some(format!("an unknown number on {member}")),
        }
    }));
    join_all(counts).await.into_iter().flatten().collect()
}

/// Says what a move on one member leaves on the others.
pub(super) async fn mention_remainder(
    invocation: &Invocation,
    connected: &Connected,
    queue: Option<&QueueName>,
) {
    let Some((name, cluster)) = Box::pin(others(connected)).await else {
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
