//! Keeps an [`UndoState`] in its [`Sent`].
//!
//! Below command version 13 it is packed into an envelope of older fields, as release 0.2.0 does (ADR 11). Both forms stay readable.

use bytes::{Buf as _, BufMut as _, Bytes};
use ferrymq_objects::Command;
use ferrymq_types::{
    FailureRecord, Intervention, MessageDescriptor, QueueManagerId, ReasonCode, Rejection, Removal,
    Sent, Sequence, Timestamp, UndoState,
};

use super::operation::intervention_of;

/// The job number that marks a [`Sent`] as an envelope.
const ENVELOPE: u32 = u32::MAX;

/// The first byte of the packed state.
const VERSION: u8 = 1;

/// Consecutive operations on one message that can be undone, the last one first.
const UNDO_DEPTH_MAX: usize = 4;

/// Stores `state` in `sent`, in the form that every node with `command_version` reads.
pub(crate) fn attach(state: UndoState, sent: &mut Sent, command_version: u32) {
    forget_moves(&mut sent.before, UNDO_DEPTH_MAX.saturating_sub(1));
    if command_version >= Command::VERSION_OF_STORE_REVISION_1 {
        sent.before.intervention.get_or_insert_default().undo = Some(Box::new(state));
        return;
    }
    let previous = sent.before.intervention.take();
    // An undo by an older release leaves the wrapper on the message, so it repeats the marks that such a release reads.
    let mut wrapper = Intervention::default();
    if let Some(previous) = &previous {
        wrapper.restored = previous.restored;
        wrapper.replaced.clone_from(&previous.replaced);
    }
    wrapper.moved = Some(Box::new(Sent {
        job: ENVELOPE,
        from: sent.from.clone(),
        expires_at: None,
        before: FailureRecord {
            intervention: previous,
            removed: Some(Box::new(Removal {
                from: sent.from.clone(),
                until: Timestamp::ZERO,
                by: pack(&state),
            })),
            ..FailureRecord::default()
        },
    }));
    sent.before.intervention = Some(Box::new(wrapper));
}

/// Takes the state out of `sent`; `None` if a release before 0.2.0 moved the message.
pub(crate) fn detach(sent: &mut Sent) -> Option<UndoState> {
    let done = &mut sent.before.intervention;
    if let Some(state) = done.as_mut()?.undo.take() {
        done.take_if(|done| **done == Intervention::default());
        return Some(*state);
    }
    let envelope = envelope_of(sent)?;
    let state = unpack(&envelope.removed.as_ref()?.by);
    sent.before.intervention = envelope.intervention.clone();
    state
}

/// One character for each byte, because the field that carries them is text.
fn pack(state: &UndoState) -> String {
    let mut out = vec![VERSION];
    out.put_slice(state.queue_manager.as_bytes());
    out.put_u64(state.epoch);
    out.put_u64(state.sequence.get());
    out.put_u32(state.backout_count);
    out.put_u64(state.due.map_or(0, Timestamp::as_millis));
    out.put_u8(state.is_held.into());
    out.put_u8(state.is_death_derived.into());
    put_bytes(&mut out, &state.header);
    put_bytes(&mut out, state.format.as_bytes());
    out.put_u32(state.encoding);
    out.put_u32(state.coded_character_set_id);
    out.put_u32(state.channel_hops);
    out.put_u8(state.has_put_queue_manager.into());
    out.put_u8(state.failure.is_some().into());
    if let Some(failure) = &state.failure {
        out.put_u32(failure.reason.get());
        put_bytes(&mut out, failure.cause.as_bytes());
        put_bytes(&mut out, failure.consumer.as_bytes());
    }
    out.into_iter().map(char::from).collect()
}

fn unpack(text: &str) -> Option<UndoState> {
    let bytes: Option<Vec<u8>> = text.chars().map(|c| u8::try_from(c).ok()).collect();
    let input = &mut Bytes::from(bytes?);
    if input.try_get_u8().ok()? != VERSION {
        return None;
    }
    let mut queue_manager = [0; 16];
    input.try_copy_to_slice(&mut queue_manager).ok()?;
    let mut state = UndoState::default();
    state.queue_manager = QueueManagerId::new(queue_manager);
    state.epoch = input.try_get_u64().ok()?;
    state.sequence = Sequence::new(input.try_get_u64().ok()?);
    state.backout_count = input.try_get_u32().ok()?;
    state.due = Some(Timestamp::from_millis(input.try_get_u64().ok()?))
        .filter(|due| *due != Timestamp::ZERO);
    state.is_held = take_flag(input)?;
    state.is_death_derived = take_flag(input)?;
    state.header = take_bytes(input)?;
    state.format = take_text(input)?;
    state.encoding = input.try_get_u32().ok()?;
    state.coded_character_set_id = input.try_get_u32().ok()?;
    state.channel_hops = input.try_get_u32().ok()?;
    state.has_put_queue_manager = take_flag(input)?;
    if take_flag(input)? {
        state.failure = Some(Box::new(Rejection {
            reason: ReasonCode::new(input.try_get_u32().ok()?),
            cause: take_text(input)?,
            consumer: take_text(input)?,
            is_accounted: state.is_held,
        }));
    }
    Some(state)
}

/// The state of a removed message before its removal.
pub(crate) fn state_before_removal(descriptor: &MessageDescriptor) -> Option<UndoState> {
    descriptor.failure.as_ref()?.removed.as_ref()?;
    let sent = intervention_of(descriptor)?.moved.as_deref()?;
    let state = sent.before.intervention.as_ref()?.undo.as_deref().cloned();
    state.or_else(|| unpack(&envelope_of(sent)?.removed.as_ref()?.by))
}

fn envelope_of(sent: &Sent) -> Option<&FailureRecord> {
    let envelope = sent.before.intervention.as_ref()?.moved.as_ref()?;
    (envelope.job == ENVELOPE).then_some(&envelope.before)
}

/// Keeps only the last `kept` operations in a record, so that it does not grow.
fn forget_moves(record: &mut FailureRecord, kept: usize) {
    let Some(done) = &mut record.intervention else {
        return;
    };
    match (&mut done.moved, kept.checked_sub(1)) {
        (None, _) => {}
        (Some(sent), _) if sent.job == ENVELOPE => forget_moves(&mut sent.before, kept),
        (Some(sent), Some(kept)) => forget_moves(&mut sent.before, kept),
        (Some(_), None) => (done.moved, done.operation) = (None, None),
    }
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.put_u32(u32::try_from(bytes.len()).unwrap_or(u32::MAX));
    out.put_slice(bytes);
}

fn take_bytes(input: &mut Bytes) -> Option<Bytes> {
    let length = usize::try_from(input.try_get_u32().ok()?).ok()?;
    (length <= input.len()).then(|| input.split_to(length))
}

fn take_text(input: &mut Bytes) -> Option<String> {
    String::from_utf8(take_bytes(input)?.into()).ok()
}

fn take_flag(input: &mut Bytes) -> Option<bool> {
    Some(input.try_get_u8().ok()? != 0)
}
