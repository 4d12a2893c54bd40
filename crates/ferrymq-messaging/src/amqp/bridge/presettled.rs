//! A presettled consumer with a `max-message-size`. Its messages are locked, measured, removed and only then sent, so that one that is
//! too long stays on its queue with those behind it.

use std::collections::VecDeque;

use ferrymq_amqp::{Error, Payload};
use ferrymq_types::ReasonCode;

/// The messages that fit, until they are sent.
#[derive(Debug)]
pub(super) struct Measured {
    size_max: u64,
    payloads: VecDeque<Payload>,
    awaits_removal: bool,
}

impl Measured {
    pub(super) const fn new(size_max: u64) -> Self {
        Self {
            size_max,
            payloads: VecDeque::new(),
            awaits_removal: false,
        }
    }

    /// # Errors
    /// The message is too long.
    pub(super) fn push(&mut self, payload: Payload) -> Result<(), Error> {
        if payload.size() as u64 > self.size_max {
            return Err(too_long(payload.size()));
        }
        self.payloads.push_back(payload);
        self.awaits_removal = true;
        Ok(())
    }

    pub(super) const fn awaits_removal(&self) -> bool {
        self.awaits_removal
    }

    pub(super) const fn removed(&mut self) {
        self.awaits_removal = false;
    }

    pub(super) fn pop(&mut self) -> Option<Payload> {
        self.payloads.pop_front()
    }
}

pub(super) fn too_long(size: usize) -> Error {
    let text = format!("the next message has {size} bytes; raise the consumer's max-message-size");
    Error::from_reason(ReasonCode::MSG_TOO_BIG_FOR_CHANNEL, &text)
}
