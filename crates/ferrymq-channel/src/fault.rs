//! The error that holds a channel, in a form that displays can act on.

use ferrymq_types::{MessageId, ReasonCode, Sequence};

use crate::Event;

/// Why a channel's last attempt ended, or why a receiver is paused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChannelFault {
    /// The event that was logged.
    pub event: Event,
    /// Its reason code.
    pub reason: Option<ReasonCode>,
    /// The id that its application gave the message which blocks the channel.
    pub message_id: Option<MessageId>,
    /// At a sender: the sequence and id of that message on the transmission queue.
    pub queued: Option<(Sequence, MessageId)>,
}

impl ChannelFault {
    /// `None` for an event that does not hold a channel, or only follows from one that does.
    #[allow(
        clippy::wildcard_enum_match_arm,
        reason = "most events have no reason code"
    )]
    pub(crate) fn of(event: &Event) -> Option<Self> {
        let (reason, message_id) = match event {
            Event::NotConsumed { message_id, reason }
            | Event::MessageRetry {
                message_id, reason, ..
            } => (Some(*reason), Some(*message_id)),
            Event::QueueManagerRefused { reason, .. } => (Some(*reason), None),
            Event::SequenceError { .. } => (Some(ReasonCode::CHANNEL_SEQUENCE_ERROR), None),
            Event::TransmissionQueueInhibited => (Some(ReasonCode::GET_INHIBITED), None),
            Event::PartnerDidNotAuthorise => (Some(ReasonCode::NOT_AUTHORIZED), None),
            _ => (None, None),
        };
        event.can_hold().then(|| Self {
            event: event.clone(),
            reason,
            message_id,
            queued: None,
        })
    }
}
