//! Converts the forms that only earlier releases stored to the current ones. Nothing writes these forms any more.

use bytes::{Buf, Bytes};
use ferrymq_types::ReasonCode;

use crate::storage_v1 as pb;

/// The job number that marks a `Sent` of release 0.2.0 as an envelope. Its record has the intervention that the envelope has
/// displaced, and the packed undo state as the author of a removal.
const ENVELOPE: u32 = u32::MAX;
/// The first byte of the packed undo state.
const PACKED_VERSION: u8 = 1;

/// The first rejections had no reason.
pub(crate) const fn upgrade_rejection(stored: &mut pb::Rejection) {
    if stored.reason == 0 {
        stored.reason = ReasonCode::MESSAGE_REJECTED.get();
    }
}

/// Upgrades the record that a message had before a move.
pub(crate) fn upgrade_undo_state(before: &mut pb::FailureRecord) {
    let done = before.intervention.as_mut();
    if let Some(envelope) = done.and_then(|it| it.moved.take_if(|it| it.job == ENVELOPE)) {
        let enclosed = envelope.before.unwrap_or_default();
        before.intervention = enclosed.intervention;
        before.intervention.get_or_insert_default().undo =
            enclosed.removed.and_then(|it| unpack(&it.by));
    }
    // Releases up to 0.3.0 added the death that only the MQDLH told, for an undo by their predecessors.
    let state = before.intervention.as_ref().and_then(|it| it.undo.as_ref());
    if state.is_some_and(|it| it.is_death_derived) {
        before.current = None;
    }
}

/// The state has one character for each byte, because the field that carries it is text.
fn unpack(text: &str) -> Option<pb::UndoState> {
    let bytes: Option<Vec<u8>> = text.chars().map(|c| u8::try_from(c).ok()).collect();
    let input = &mut Bytes::from(bytes?);
    if input.try_get_u8().ok()? != PACKED_VERSION {
        return None;
    }
    let mut state = pb::UndoState {
        queue_manager: take(input, 16)?,
        epoch: input.try_get_u64().ok()?,
        sequence: input.try_get_u64().ok()?,
        backout_count: input.try_get_u32().ok()?,
        due: Some(input.try_get_u64().ok()?).filter(|due| *due != 0),
        is_held: take_flag(input)?,
        is_death_derived: take_flag(input)?,
        header: take_bytes(input)?,
        format: take_text(input)?,
        encoding: input.try_get_u32().ok()?,
        coded_character_set_id: input.try_get_u32().ok()?,
        channel_hops: input.try_get_u32().ok()?,
        has_put_queue_manager: take_flag(input)?,
        failure: None,
    };
    if take_flag(input)? {
        state.failure = Some(pb::Rejection {
            reason: input.try_get_u32().ok()?,
            cause: take_text(input)?,
            consumer: take_text(input)?,
            is_accounted: state.is_held,
        });
    }
    Some(state)
}

fn take(input: &mut Bytes, length: usize) -> Option<Bytes> {
    (length <= input.len()).then(|| input.split_to(length))
}

fn take_bytes(input: &mut Bytes) -> Option<Bytes> {
    let length = usize::try_from(input.try_get_u32().ok()?).ok()?;
    take(input, length)
}

fn take_text(input: &mut Bytes) -> Option<String> {
    String::from_utf8(take_bytes(input)?.into()).ok()
}

fn take_flag(input: &mut Bytes) -> Option<bool> {
    Some(input.try_get_u8().ok()? != 0)
}
