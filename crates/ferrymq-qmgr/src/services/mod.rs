//! gRPC services: they turn calls into engine requests, and answers into responses. They decide nothing.

pub(crate) mod admin;
mod attributes;
pub(crate) mod channel;
pub(crate) mod cluster;
pub(crate) mod discovery;
pub(crate) mod dlq;
pub(crate) mod load_balancer;
mod message_token;
pub(crate) mod messaging;
pub(crate) mod monitor;
mod properties;
pub(crate) mod replication;
mod session;
mod topics;

use ferrymq_engine::{Failure, Reply};
use ferrymq_proto::status::CallError;
use ferrymq_types::{QueueManagerName, ReasonCode};
use tonic::Status;

/// A failure of the engine, as a caller sees it.
pub(crate) fn call_error(failure: Failure, queue_manager: &QueueManagerName) -> CallError {
    let reason = failure.reason;
    let (object, text) = failure.into_parts();
    let mut error = CallError::new(reason, object, Some(queue_manager.to_string()));
    let of_selector = [
        ReasonCode::SELECTOR_SYNTAX_ERROR,
        ReasonCode::SELECTOR_ALWAYS_FALSE,
        ReasonCode::SELECTION_STRING_ERROR,
    ];
    // The object of these is the parser's explanation, and clients show the text.
    if let Some(explanation) = &error.object
        && of_selector.contains(&error.reason)
    {
        error.text = format!("{}: {explanation}", error.text);
    } else if let Some(text) = text {
        error.text = text;
    } else if error.reason == ReasonCode::DATA_LENGTH_ERROR {
        "the message is longer than MAXMSGL of the server-connection channel, or its chunks exceed data_length".clone_into(&mut error.text);
    }
    error
}

/// Why a get or a browse has no message, where its reply says so.
pub(crate) fn no_message(
    reply: Result<Reply, Failure>,
    queue_manager: &QueueManagerName,
) -> CallError {
    match reply {
        Ok(Reply::TooLong { queue, length }) => {
            let failure = Failure {
                reason: ReasonCode::TRUNCATED_MSG_FAILED,
                object: Some(queue.to_string()),
            };
            CallError {
                message_length: Some(length),
                text: format!(
                    "the message has {length} bytes and stays on its queue: it exceeds length_max, the channel's MAXMSGL or the client's receive limit (metadata ferrymq-receive-max)"
                ),
                ..call_error(failure, queue_manager)
            }
        }
        Ok(_) => call_error(messaging::unexpected(), queue_manager),
        Err(failure) => call_error(failure, queue_manager),
    }
}

/// A failure of the engine as a status.
pub(crate) fn status(failure: Failure, queue_manager: &QueueManagerName) -> Box<Status> {
    Box::new(call_error(failure, queue_manager).to_status())
}
