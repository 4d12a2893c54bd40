//! Keeps an [`UndoState`] in its [`Sent`].

use ferrymq_types::{FailureRecord, Intervention, MessageDescriptor, Sent, UndoState};

use super::operation::intervention_of;
use crate::migrate;

/// Consecutive operations on one message that can be undone, the last one first.
const UNDO_DEPTH_MAX: usize = 4;

pub(crate) fn attach(state: UndoState, sent: &mut Sent) {
    forget_moves(&mut sent.before, UNDO_DEPTH_MAX.saturating_sub(1));
    sent.before.intervention.get_or_insert_default().undo = Some(Box::new(state));
}

/// Takes the state out of `sent`; `None` if a release before 0.2.0 moved the message.
pub(crate) fn detach(sent: &mut Sent) -> Option<UndoState> {
    let done = &mut sent.before.intervention;
    let Some(state) = done.as_mut()?.undo.take() else {
        return migrate::take_undo_state(sent);
    };
    done.take_if(|done| **done == Intervention::default());
    Some(*state)
}

/// The state of a removed message before its removal.
pub(crate) fn state_before_removal(descriptor: &MessageDescriptor) -> Option<UndoState> {
    descriptor.failure.as_ref()?.removed.as_ref()?;
    let sent = intervention_of(descriptor)?.moved.as_deref()?;
    let state = sent.before.intervention.as_ref()?.undo.as_deref().cloned();
    state.or_else(|| migrate::undo_state(sent))
}

/// Keeps only the last `kept` operations in a record, so that it does not grow.
fn forget_moves(record: &mut FailureRecord, kept: usize) {
    let Some(done) = &mut record.intervention else {
        return;
    };
    match (&mut done.moved, kept.checked_sub(1)) {
        (None, _) => {}
        (Some(sent), _) if migrate::is_envelope(sent) => forget_moves(&mut sent.before, kept),
        (Some(sent), Some(kept)) => forget_moves(&mut sent.before, kept),
        (Some(_), None) => (done.moved, done.operation) = (None, None),
    }
}
