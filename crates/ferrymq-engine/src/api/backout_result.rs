//! What a backout did with each message.

use core::fmt;
use std::time::Duration;

use ferrymq_types::{MessageId, Sequence};

/// What a backout did with a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackoutAction {
    /// The attempt counted, and the message is delivered again after this delay.
    Redeliver(Duration),
    /// The attempt did not count.
    Released,
    /// Its last attempt did not count, because another message may have caused the failure. It is delivered again alone.
    Isolated,
    /// It was moved to this queue.
    Moved(String),
    /// It was discarded.
    Discarded,
    /// It waits on its queue until it can be moved.
    Held,
}

/// The result of a backout for one message. `Display` gives a sentence for people.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackoutResult {
    /// `MsgId`.
    pub message_id: MessageId,
    /// Its place on the queue that it was got from.
    pub sequence: Sequence,
    /// What happened.
    pub action: BackoutAction,
    /// Failed attempts so far.
    pub attempt: u32,
    /// Attempts that its queue allows; `None` is unlimited.
    pub attempts_max: Option<u32>,
}

impl fmt::Display for BackoutResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.action {
            BackoutAction::Redeliver(delay) => {
                write!(f, "attempt {}", self.attempt)?;
                if let Some(max) = self.attempts_max {
                    write!(f, " of {max}")?;
                }
                match delay.as_millis() {
                    0 => f.write_str(", available again now"),
                    ms @ 1..1_000 => write!(f, ", next in {ms} ms"),
                    _ => write!(f, ", next in {:.0} s", delay.as_secs_f64()),
                }
            }
            BackoutAction::Released => f.write_str("released, the attempt did not count"),
            BackoutAction::Isolated => {
                f.write_str("failed with other messages, last attempt follows alone")
            }
            BackoutAction::Moved(queue) => write!(f, "moved to {queue}"),
            BackoutAction::Discarded => f.write_str("discarded"),
            BackoutAction::Held => {
                f.write_str("held until it can be moved to a backout or dead-letter queue")
            }
        }
    }
}
