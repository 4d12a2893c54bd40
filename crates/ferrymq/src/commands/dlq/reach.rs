//! How far a command reaches in a uniform cluster: one member, or with `--cluster` all of them.

use ferrymq_operations::Members;
use ferrymq_types::QueueName;

use crate::commands::remainders::{others, remainders};
use crate::invocation::{Connected, Invocation};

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
