//! Turns the engine's failures into the errors of a call.

use std::sync::Arc;

use ferrymq_engine::Failure;
use ferrymq_proto::status::CallError;
use ferrymq_selector::Selector;
use ferrymq_types::{QueueManagerName, ReasonCode};
use tonic::Status;

/// A failure of the engine, as a caller sees it.
pub fn call_error(failure: Failure, queue_manager: &QueueManagerName) -> CallError {
    let reason = failure.reason;
    let (object, text) = (failure.object, failure.explanation);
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
        "the message is longer than MAXMSGL of the client's channel, or its chunks exceed the length that was announced".clone_into(&mut error.text);
    }
    error
}

/// A failure of the engine as a status.
pub fn status(failure: Failure, queue_manager: &QueueManagerName) -> Box<Status> {
    Box::new(call_error(failure, queue_manager).to_status())
}

/// Parses a selector; empty is none. What is wrong with one is told as the object concerned.
pub fn selector(text: &str) -> Result<Option<Arc<Selector>>, Failure> {
    if text.is_empty() {
        return Ok(None);
    }
    match Selector::parse_for_consumer(text) {
        Ok(selector) => Ok(Some(Arc::new(selector))),
        Err(error) => Err(Failure::new(
            error.reason(),
            Some(format!("selector {error}")),
        )),
    }
}
