//! An object that was closed for a command whose outcome is unknown must stay closed until that command can no longer be applied.
//! An empty `ALTER` of the object makes it fail (9014).

use ferrymq_metadata::{PlanWriter, Preconditions, ProposeError};
use ferrymq_objects::{Action, Attributes, Command, QueueManager};
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_runtime::ids;
use ferrymq_types::{QueueManagerName, ReasonCode};

use super::{Closable, QueueManagers};

/// Their names fit into one plan.
const FENCED_AT_ONCE: usize = 10_000;

fn empty_alter(object: &Closable, objects: &QueueManager) -> Option<Action> {
    Some(Action::Alter {
        kind: object.kind_and_id(objects)?.0,
        name: object.name().to_owned(),
        attributes: Attributes::default(),
    })
}

/// Returns the objects that still exist and may reopen; none if the queue manager ends first.
pub(super) async fn fence_objects(
    queue_managers: &QueueManagers,
    handle: &QueueManagerHandle,
    mut closed: Vec<Closable>,
) -> Vec<Closable> {
    let host = queue_managers.host();
    for some in closed.chunks(FENCED_AT_ONCE) {
        loop {
            // An object whose deletion has won refuses its fence, and needs none.
            let current = Box::pin(host.metadata().current()).await.ok();
            let objects = current
                .as_ref()
                .and_then(|it| it.queue_managers.get(handle.name()));
            let remaining = Vec::from_iter(some.iter().filter_map(|it| empty_alter(it, objects?)));
            let fenced = match remaining.as_slice() {
                [] if current.is_none() => Err(ReasonCode::NO_QUORUM),
                [] => Ok(()),
                [one] => queue_managers.alter(handle.name(), one.clone()).await,
                all => Box::pin(fence_together(queue_managers, handle.name(), all)).await,
            };
            // If a deletion won, the engine must hear of it first.
            if fenced.is_ok() && queue_managers.wait_served(host.applied()).await {
                break;
            }
            if host.pause().await.is_err() || handle.ended().is_cancelled() {
                return Vec::new();
            }
        }
    }
    // A queue manager that has only just started may not have heard of a deletion yet.
    let (served, definitions) = (handle.objects(), host.metadata().definitions());
    let newest = definitions.queue_managers.get(handle.name());
    closed.retain(|object| {
        let id = object.id(&served);
        id.is_some() && id == newest.and_then(|it| object.id(it))
    });
    closed
}

async fn fence_together(
    queue_managers: &QueueManagers,
    name: &QueueManagerName,
    fences: &[Action],
) -> Result<(), ReasonCode> {
    let host = queue_managers.host();
    let reason = |error: ProposeError| error.reason();
    let request = ids::random().map_err(|failure| failure.reason)?;
    let (mut writer, now) = (PlanWriter::new().map_err(reason)?, host.clock().now());
    for fence in fences {
        let command = Command::new(name.clone(), now, request, None, fence.clone());
        writer.push(&command).map_err(reason)?;
    }
    let Some(plan) = writer.finish(0).map_err(reason)? else {
        return Ok(());
    };
    let outcome = host
        .metadata()
        .propose_plan(&plan, &Preconditions::default())
        .await;
    let outcome = outcome
        .map_err(reason)?
        .map_err(|_| ReasonCode::CHANGED_MEANWHILE)?;
    if !queue_managers.wait_served(outcome.index()).await {
        return Err(ReasonCode::IN_DOUBT);
    }
    outcome
        .refusal()
        .map_or(Ok(()), |(_, error)| Err(error.reason()))
}
