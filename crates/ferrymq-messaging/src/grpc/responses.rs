//! Answers of the application API as responses.

use bytes::Bytes;
use ferrymq_engine::{BackoutAction, BackoutResult, Got, Presentation, PutDone};
use ferrymq_proto::status::CallError;
use ferrymq_proto::{convert, v1};
use ferrymq_types::{Timestamp, UnitOfWorkOutcome};

use crate::application::{Found, Outcome};

pub(super) fn put(done: PutDone) -> v1::PutResponse {
    let (group_id, message_sequence_number) = match done.group_id {
        id if id.is_none() => (Bytes::new(), 0),
        id => (
            Bytes::copy_from_slice(id.as_bytes()),
            done.message_sequence_number,
        ),
    };
    v1::PutResponse {
        message_id: Bytes::copy_from_slice(done.message_id.as_bytes()),
        correlation_id: Bytes::copy_from_slice(done.correlation_id.as_bytes()),
        resolved_queue: done.resolved_queue,
        resolved_queue_manager: done.resolved_queue_manager,
        reason: done.warning.get(),
        group_id,
        message_sequence_number,
    }
}

pub(super) fn message(got: &Got, now: Timestamp) -> v1::Message {
    let mut descriptor =
        convert::descriptor_to_wire(&got.message.descriptor, got.backout_count, now);
    if let Some(dead) = got.message.dead_letter()
        && got.presentation == Presentation::Beside
    {
        convert::add_facts(&dead, &mut descriptor.properties);
    }
    v1::Message {
        descriptor: Some(descriptor),
        data: got.message.data(),
    }
}

pub(super) fn get(found: Found, now: Timestamp) -> v1::GetResponse {
    match found {
        Found::Nothing { examined } => v1::GetResponse {
            result: Some(v1::get_response::Result::None(v1::NoMessage {})),
            examined,
            ..v1::GetResponse::default()
        },
        Found::Message(shown) => v1::GetResponse {
            result: Some(v1::get_response::Result::Message(message(&shown.got, now))),
            reason: shown.got.warning.get(),
            examined: shown.got.examined,
            message_length: shown.whole_length.unwrap_or(0),
            message_token: shown.token,
            data_length: 0,
        },
    }
}

pub(super) fn browse(found: Found, now: Timestamp) -> Option<v1::BrowseResponse> {
    let Found::Message(shown) = found else {
        return None;
    };
    Some(v1::BrowseResponse {
        message: Some(message(&shown.got, now)),
        position: shown.got.sequence.get(),
        examined: shown.got.examined,
        reason: shown.got.warning.get(),
        message_length: shown.whole_length.unwrap_or(0),
        message_token: shown.token,
    })
}

pub(super) fn outcome(outcome: Outcome) -> v1::GetUnitOfWorkResponse {
    let state = match outcome.row.as_ref().map(|row| row.outcome) {
        Some(UnitOfWorkOutcome::Committed) => v1::UnitOfWorkState::Committed,
        Some(UnitOfWorkOutcome::BackedOut) => v1::UnitOfWorkState::BackedOut,
        None => v1::UnitOfWorkState::Unknown,
    };
    let message_id = outcome.row.and_then(|row| row.message_id);
    v1::GetUnitOfWorkResponse {
        state: state.into(),
        message_id: message_id.map_or_else(Bytes::new, |id| Bytes::copy_from_slice(id.as_bytes())),
        open: outcome.is_open,
    }
}

pub(super) fn backout_result(result: BackoutResult) -> v1::BackoutResult {
    let mut wire = v1::BackoutResult {
        message_id: Bytes::copy_from_slice(result.message_id.as_bytes()),
        delivery: result.sequence.get(),
        attempt: result.attempt,
        attempts_max: result.attempts_max.unwrap_or(0),
        text: result.to_string(),
        ..v1::BackoutResult::default()
    };
    let action = match result.action {
        BackoutAction::Redeliver(delay) => {
            wire.delay_ms = u64::try_from(delay.as_millis()).unwrap_or(u64::MAX);
            v1::BackoutAction::Redeliver
        }
        BackoutAction::Moved(queue) => {
            wire.moved_to = queue;
            v1::BackoutAction::Moved
        }
        BackoutAction::Released => v1::BackoutAction::Released,
        BackoutAction::Isolated => v1::BackoutAction::Isolated,
        BackoutAction::Discarded => v1::BackoutAction::Discarded,
        BackoutAction::Held => v1::BackoutAction::Held,
    };
    wire.set_action(action);
    wire
}

pub(super) fn error(e: CallError) -> v1::Error {
    v1::Error {
        completion_code: 2,
        reason: e.reason.get(),
        reason_name: e.reason.name().unwrap_or_default().to_owned(),
        object: e.object.unwrap_or_default(),
        queue_manager: e.queue_manager.unwrap_or_default(),
        message: e.text,
        message_length: e.message_length.unwrap_or_default(),
    }
}
