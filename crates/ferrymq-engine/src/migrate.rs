//! Reads what release 0.2.0 stored, and what release 0.3.0 stored below command version 13. Nothing writes these forms any more.

use bytes::{Buf as _, Bytes};
use ferrymq_types::{
    ChannelName, Death, FailureRecord, Properties, PropertyValue, QueueManagerId, QueueName,
    ReasonCode, Refusal, Rejection, Sent, Sequence, Timestamp, UndoState,
};

/// The job number that marks a [`Sent`] as an envelope. Its record has the packed undo state as the author of a removal.
const ENVELOPE: u32 = u32::MAX;

/// The first byte of the packed undo state.
const PACKED_VERSION: u8 = 1;

/// The ordinary property with the backout count and due time of a message that moves between members.
const TRANSIT_PROPERTY: &str = "mqext.ferrymq.delivery";

pub(crate) const fn is_envelope(sent: &Sent) -> bool {
    sent.job == ENVELOPE
}

/// The undo state in the envelope of `sent`.
pub(crate) fn undo_state(sent: &Sent) -> Option<UndoState> {
    unpack(&envelope_of(sent)?.removed.as_ref()?.by)
}

/// As [`undo_state`], and replaces the envelope with the intervention that it encloses.
pub(crate) fn take_undo_state(sent: &mut Sent) -> Option<UndoState> {
    let envelope = envelope_of(sent)?;
    let state = unpack(&envelope.removed.as_ref()?.by);
    sent.before.intervention = envelope.intervention.clone();
    state
}

/// The first 12 bytes of today's delivery state.
pub(crate) fn transit_state(properties: &Properties) -> Option<&Bytes> {
    let PropertyValue::Bytes(state) = properties.get(TRANSIT_PROPERTY)? else {
        return None;
    };
    Some(state)
}

pub(crate) fn remove_transit_state(properties: &mut Properties) {
    if let Ok(own) = properties.with(TRANSIT_PROPERTY, None) {
        *properties = own;
    }
}

/// The channel that dead-lettered a message, from the text that operators see.
pub(crate) fn channel(death: &Death) -> Option<ChannelName> {
    ChannelName::new(death.by.strip_prefix("channel ")?).ok()
}

/// The receiver that refused a message, and its user, from the texts that operators see.
pub(crate) fn refusal(death: &Death) -> Option<Refusal> {
    let user = death.last_consumer.strip_prefix("user ")?;
    Some(Refusal::new(channel(death)?, user.to_owned()))
}

/// A faulted queue stored its alteration time, so that any `ALTER` ended the fault.
pub(crate) fn is_faulted(mark: Option<Timestamp>, altered: Timestamp) -> bool {
    mark == Some(altered)
}

/// The prefix and number of a temporary queue whose name ends in a counter.
pub(crate) fn split_counter(name: &QueueName) -> Option<(&str, u64)> {
    let name = name.as_str();
    let (prefix, digits) = name.split_at_checked(name.len().checked_sub(16)?)?;
    let number = u64::from_str_radix(digits.strip_prefix("0000")?, 16).ok()?;
    Some((prefix, number))
}

fn envelope_of(sent: &Sent) -> Option<&FailureRecord> {
    let envelope = sent.before.intervention.as_ref()?.moved.as_ref()?;
    is_envelope(envelope).then_some(&envelope.before)
}

/// The state has one character for each byte, because the field that carries it is text.
fn unpack(text: &str) -> Option<UndoState> {
    let bytes: Option<Vec<u8>> = text.chars().map(|c| u8::try_from(c).ok()).collect();
    let input = &mut Bytes::from(bytes?);
    if input.try_get_u8().ok()? != PACKED_VERSION {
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
