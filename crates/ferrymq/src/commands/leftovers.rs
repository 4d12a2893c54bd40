//! Asks what a refused `MOVE` or purge has left on its queue.

use ferrymq_mqsc::{AfterRefusedPurge, Remainder, queue_to_empty};
use ferrymq_objects::QueueManager;
use ferrymq_types::ReasonCode;

use super::config::rehearsal;
use super::sugar::{attribute, queue_manager_name};
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation};

/// A queue whose depth the caller may not see counts as having messages.
pub(super) async fn remainder(
    invocation: &Invocation,
    connected: &Connected,
    objects: &QueueManager,
    command: &str,
) -> Result<Remainder, Failure> {
    let Some(queue) = queue_to_empty(command) else {
        return Ok(Remainder::Nothing);
    };
    let (client, query) = (
        invocation.client_for_one(connected),
        format!("DISPLAY QUEUE('{queue}') CURDEPTH"),
    );
    let answer = client
        .admin()
        .run_mqsc(&connected.queue_manager(), &query)
        .await?;
    let is_empty = [ReasonCode::NONE, ReasonCode::UNKNOWN_OBJECT_NAME]
        .contains(&ReasonCode::new(answer.reason))
        && answer
            .objects
            .iter()
            .all(|it| matches!(attribute(it, "CURDEPTH"), None | Some("0")));
    Ok(Remainder::of_depth(objects, &queue, is_empty))
}

/// `None` if the queue has no messages to protect.
pub(super) async fn after_refused_purge(
    invocation: &Invocation,
    connected: &Connected,
    earlier: &[String],
    purge: &str,
) -> Result<Option<Box<AfterRefusedPurge>>, Failure> {
    let mut objects = Box::pin(rehearsal(connected))
        .await?
        .0
        .queue_manager()
        .clone();
    if let Ok(name) = Box::pin(queue_manager_name(connected)).await?.parse() {
        objects.attributes.name = name;
    }
    let remainder = Box::pin(remainder(invocation, connected, &objects, purge)).await?;
    Ok((remainder != Remainder::Nothing)
        .then(|| Box::new(AfterRefusedPurge::new(&objects, earlier, purge, remainder))))
}
