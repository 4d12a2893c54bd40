//! What an undo needs beyond [`Sent`]: the former position, delivery state and header of a message.
//!
//! The released formats have no field for it, and a replica of an older release drops unknown fields. It is therefore packed into an
//! envelope of existing fields, which such a release stores unchanged and never acts on (ADR 0011).

use bytes::{Buf as _, BufMut as _, Bytes};
use ferrymq_types::{
    FailureRecord, Intervention, MessageDescriptor, QueueManagerId, ReasonCode, Rejection, Removal,
    Sent, Sequence, Timestamp,
};

use super::operation::intervention_of;

/// The job number that marks a [`Sent`] as an envelope.
const ENVELOPE: u32 = u32::MAX;

/// The first byte of the packed state. Later releases may append fields without changing it.
const VERSION: u8 = 1;

/// Consecutive operations on one message that can be undone, the last one first.
const UNDO_DEPTH_MAX: usize = 4;

/// A message as it was on the queue that an operation took it from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct UndoState {
    /// The queue manager and its run in which `sequence` was given out.
    pub(crate) queue_manager: QueueManagerId,
    pub(crate) epoch: u64,
    pub(crate) sequence: Sequence,
    pub(crate) backout_count: u32,
    pub(crate) due: Option<Timestamp>,
    /// Why it was held, or else the cause of its last failure.
    pub(crate) failure: Option<Box<Rejection>>,
    pub(crate) is_held: bool,
    /// `Sent::before` has a death that was only in the dead-letter header.
    pub(crate) is_death_derived: bool,
    /// The header, and the fields of the descriptor that change with it.
    pub(crate) header: Bytes,
    pub(crate) format: String,
    pub(crate) encoding: u32,
    pub(crate) coded_character_set_id: u32,
    pub(crate) channel_hops: u32,
    pub(crate) has_put_queue_manager: bool,
}

impl UndoState {
    /// Stores this state in `sent`.
    pub(crate) fn attach(&self, sent: &mut Sent) {
        forget_moves(&mut sent.before, UNDO_DEPTH_MAX.saturating_sub(1));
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
                    by: self.pack(),
                })),
                ..FailureRecord::default()
            },
        }));
        sent.before.intervention = Some(Box::new(wrapper));
    }

    /// Takes the state out of `sent`; `None` if an older release moved the message.
    pub(crate) fn detach(sent: &mut Sent) -> Option<Self> {
        let envelope = envelope_of(sent)?;
        let state = Self::unpack(&envelope.removed.as_ref()?.by);
        sent.before.intervention = envelope.intervention.clone();
        state
    }

    /// One character for each byte, because the field that carries them is text.
    fn pack(&self) -> String {
        let mut out = vec![VERSION];
        out.put_slice(self.queue_manager.as_bytes());
        out.put_u64(self.epoch);
        out.put_u64(self.sequence.get());
        out.put_u32(self.backout_count);
        out.put_u64(self.due.map_or(0, Timestamp::as_millis));
        out.put_u8(self.is_held.into());
        out.put_u8(self.is_death_derived.into());
        put_bytes(&mut out, &self.header);
        put_bytes(&mut out, self.format.as_bytes());
        out.put_u32(self.encoding);
        out.put_u32(self.coded_character_set_id);
        out.put_u32(self.channel_hops);
        out.put_u8(self.has_put_queue_manager.into());
        out.put_u8(self.failure.is_some().into());
        if let Some(failure) = &self.failure {
            out.put_u32(failure.reason.get());
            put_bytes(&mut out, failure.cause.as_bytes());
            put_bytes(&mut out, failure.consumer.as_bytes());
        }
        out.into_iter().map(char::from).collect()
    }

    fn unpack(text: &str) -> Option<Self> {
        let bytes: Option<Vec<u8>> = text.chars().map(|c| u8::try_from(c).ok()).collect();
        let input = &mut Bytes::from(bytes?);
        if input.try_get_u8().ok()? != VERSION {
            return None;
        }
        let mut queue_manager = [0; 16];
        input.try_copy_to_slice(&mut queue_manager).ok()?;
        let mut state = Self {
            queue_manager: QueueManagerId::new(queue_manager),
            epoch: input.try_get_u64().ok()?,
            sequence: Sequence::new(input.try_get_u64().ok()?),
            backout_count: input.try_get_u32().ok()?,
            due: Some(Timestamp::from_millis(input.try_get_u64().ok()?))
                .filter(|due| *due != Timestamp::ZERO),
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
            state.failure = Some(Box::new(Rejection {
                reason: ReasonCode::new(input.try_get_u32().ok()?),
                cause: take_text(input)?,
                consumer: take_text(input)?,
                is_accounted: state.is_held,
            }));
        }
        Some(state)
    }
}

/// The state of a removed message before its removal.
pub(crate) fn state_before_removal(descriptor: &MessageDescriptor) -> Option<UndoState> {
    descriptor.failure.as_ref()?.removed.as_ref()?;
    let envelope = envelope_of(intervention_of(descriptor)?.moved.as_deref()?)?;
    UndoState::unpack(&envelope.removed.as_ref()?.by)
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
