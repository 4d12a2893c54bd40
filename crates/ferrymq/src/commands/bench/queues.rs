//! Defines the default benchmark queues, and explains errors about missing ones.

use ferrymq_client::{Client, ClientError, wire};
use ferrymq_operations::Operations as _;
use ferrymq_types::ReasonCode;

use super::{Workload, load};
use crate::cli::BenchArgs;
use crate::failure::Failure;
use crate::invocation::Invocation;

/// The request queues and reply queues that a workload uses.
pub(super) fn names(args: &BenchArgs, workload: Workload) -> Vec<String> {
    let mut queues: Vec<String> = (0..args.queues)
        .map(|n| load::queue_name(args, n))
        .collect();
    if workload == Workload::RoundTrip {
        queues.extend((0..args.clients).map(|n| load::reply_queue_name(args, n)));
    }
    queues
}

/// Defines missing queues under the default name only, so that a mistyped `--queue` creates nothing.
pub(super) async fn define_missing(
    invocation: &mut Invocation,
    args: &BenchArgs,
    workload: Workload,
) -> Result<(), Failure> {
    if workload == Workload::Get || args.queue.as_str() != BenchArgs::DEFAULT_QUEUE {
        return Ok(());
    }
    let (client, queue_manager) = super::connect(invocation).await?;
    for queue in missing(&client, names(args, workload)).await? {
        // The default MAXDEPTH is below the default number of messages.
        let define = format!("DEFINE QLOCAL({queue}) MAXDEPTH(999999999)");
        let refusal = match client.admin().run_mqsc(&queue_manager, &define).await {
            Ok(answer) => (answer.reason != 0).then(|| answer.lines.join(" ")),
            Err(ClientError::Refused(error)) => Some(error.to_string()),
            Err(error) => return Err(error.into()),
        };
        // Not fatal: a concurrent run may have defined it. Otherwise the workload fails with 2085.
        invocation.output.remark(&match refusal {
            None => format!("defined queue {queue}; remove it with DELETE QLOCAL({queue}) PURGE"),
            Some(why) => format!("warning: {define} failed: {why}"),
        });
    }
    Ok(())
}

/// Opening for output also finds cluster queues, which a local definition would hide.
async fn missing(client: &Client, queues: Vec<String>) -> Result<Vec<String>, Failure> {
    let session = client.session().await?;
    let mut missing = Vec::new();
    for queue in queues {
        let open = wire::OpenCall {
            queue: queue.clone(),
            output: true,
            ..wire::OpenCall::default()
        };
        match session.open(open).await {
            Ok(handle) => {
                handle.close().await?;
            }
            Err(error) if error.reason() == ReasonCode::UNKNOWN_OBJECT_NAME => missing.push(queue),
            // The workload counts and reports other refusals.
            Err(ClientError::Refused(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    session.close().await?;
    Ok(missing)
}

/// Adds the queue name and the next step to a 2085 error.
pub(super) fn explain_missing(mut failure: Failure) -> Failure {
    if let Failure::Call(ClientError::Refused(error)) = &mut failure
        && error.reason == ReasonCode::UNKNOWN_OBJECT_NAME
        && let Some(queue) = &error.object
    {
        error.text = format!(
            "queue {queue} does not exist; define it, or run `ferrymq bench put` as an \
             administrator without --queue to create and fill the default queue"
        );
    }
    failure
}
