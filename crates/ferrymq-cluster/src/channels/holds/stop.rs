//! The cause of a hold, in a form that can be saved for the queue manager's next run.

use ferrymq_channel::{ChannelFault, Event};
use ferrymq_types::{MessageId, ReasonCode, Sequence};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum StoppedBy {
    Operator,
    Retries,
}

/// The parts of a [`ChannelFault`] that a hold shows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Fault {
    /// With its message id.
    pub(super) text: String,
    /// The sequence numbers disagree.
    pub(super) is_mismatch: bool,
    reason: Option<u32>,
    queued: Option<(u64, [u8; MessageId::LENGTH])>,
}

impl Fault {
    pub(super) fn of(fault: &ChannelFault) -> Self {
        Self {
            text: format!("{}: {}", fault.event.id(), fault.event),
            is_mismatch: matches!(fault.event, Event::SequenceError { .. }),
            reason: fault.reason.map(ReasonCode::get),
            queued: fault
                .queued
                .map(|(sequence, id)| (sequence.get(), *id.as_bytes())),
        }
    }

    pub(super) fn reason(&self) -> Option<ReasonCode> {
        self.reason.map(ReasonCode::new)
    }

    /// The blocking message on the transmission queue.
    pub(super) fn queued(&self) -> Option<(Sequence, MessageId)> {
        self.queued
            .map(|(sequence, id)| (Sequence::new(sequence), MessageId::new(id)))
    }
}

/// Why a sender is `STOPPED`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::channels) struct Stop {
    pub(super) by: Option<StoppedBy>,
    pub(super) fault: Option<Fault>,
}
