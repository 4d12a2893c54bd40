//! The queues of a load: their names, their definition and their contents.

use ferrymq_client::{Client, ClientError, wire};
use ferrymq_operations::Operations as _;
use ferrymq_types::ReasonCode;

use crate::cli::BenchArgs;
use crate::failure::Failure;
use crate::invocation::Invocation;

/// The queue of a client.
pub(super) fn name(args: &BenchArgs, client: u32) -> String {
    match args.queues {
        1 => args.queue.to_string(),
        queues => format!("{}.{}", args.queue, client % queues + 1),
    }
}

/// The queue of the replies to a client.
pub(super) fn reply_name(args: &BenchArgs, client: u32) -> String {
    format!("{}.REPLY.{}", args.queue, client + 1)
}

/// All queues of a load.
pub(super) fn names(args: &BenchArgs, with_replies: bool) -> Vec<String> {
    let replies = (0..args.clients).filter(|_| with_replies);
    let queues = (0..args.queues).map(|n| name(args, n));
    queues.chain(replies.map(|n| reply_name(args, n))).collect()
}

/// The first messages of a queue.
pub(super) async fn browse(
    client: &Client,
    queue_manager: &str,
    queue: &str,
    limit: u32,
) -> Result<Vec<wire::Message>, Failure> {
    let browse = wire::BrowseRequest {
        queue_manager: queue_manager.to_owned(),
        queue: queue.to_owned(),
        limit,
        ..wire::BrowseRequest::default()
    };
    let mut responses = client.browse(browse).await?;
    let mut messages = Vec::new();
    while let Some(response) = responses.next().await? {
        messages.extend(response.message);
    }
    Ok(messages)
}

/// Messages that are there already would be taken for those of the load.
pub(super) async fn check_empty(
    client: &Client,
    queue_manager: &str,
    args: &BenchArgs,
) -> Result<(), Failure> {
    for queue in names(args, false) {
        if !browse(client, queue_manager, &queue, 1).await?.is_empty() {
            return Err(Failure::Usage(format!(
                "queue {queue} is not empty: CLEAR QLOCAL({queue}), or name another with --queue"
            )));
        }
    }
    Ok(())
}

/// Defines missing queues under the default name only, so that a mistyped `--queue` creates nothing.
pub(super) async fn define_missing(
    invocation: &mut Invocation,
    client: &Client,
    queue_manager: &str,
    args: &BenchArgs,
    with_replies: bool,
) -> Result<(), Failure> {
    if args.queue.as_str() != BenchArgs::DEFAULT_QUEUE {
        return Ok(());
    }
    for queue in missing(client, names(args, with_replies)).await? {
        // The default MAXDEPTH is below the default number of messages.
        let define = format!("DEFINE QLOCAL({queue}) MAXDEPTH(999999999)");
        let refusal = match client.admin().run_mqsc(queue_manager, &define).await {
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
