//! Why a channel is not sending, as `DISPLAY CHSTATUS` and `DISPLAY QSTATUS` show it.

use std::collections::BTreeMap;

use ferrymq_objects::word_enum;
use ferrymq_types::{ChannelName, MessageId, QueueName, ReasonCode};

use crate::status_row::{number, status_rows, text, word};

/// `HOLD`. The most specific cause sorts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum HoldCause {
    /// The sequence numbers of the two ends disagree.
    Sequence,
    /// A message is undeliverable, and no dead-letter queue accepts it.
    Message,
    /// The transmission queue has `GET(DISABLED)`.
    Inhibited,
    /// The retries have run out.
    Exhausted,
    /// The last attempt failed, and the channel retries.
    Error,
    /// The channel was stopped by an operator, or before the queue manager started.
    Stop,
    /// Messages wait beside an inactive channel.
    NotStarted,
    /// No channel uses the transmission queue.
    NoChannel,
}
word_enum!(pub HoldCause: "SEQUENCE" = Sequence, "MESSAGE" = Message, "INHIBITED" = Inhibited, "EXHAUSTED" = Exhausted,
    "ERROR" = Error, "STOP" = Stop, "NOTSTARTED" = NotStarted, "NOCHANNEL" = NoChannel);

/// Why messages do not leave a transmission queue, and the next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hold {
    /// `HOLD`.
    pub cause: HoldCause,
    /// `HOLDTEXT`. It may quote the partner.
    pub text: String,
    /// `HOLDCHL`.
    pub channel: Option<ChannelName>,
    /// `HOLDMSG`: the blocking message.
    pub message_id: Option<MessageId>,
    /// `HOLDRC`.
    pub reason: Option<ReasonCode>,
    /// `HOLDCMD`: shell commands that release the channel, in order.
    pub commands: Vec<String>,
}

impl Hold {
    /// A hold without details.
    #[must_use]
    pub const fn new(cause: HoldCause, text: String) -> Self {
        Self {
            cause,
            text,
            channel: None,
            message_id: None,
            reason: None,
            commands: Vec::new(),
        }
    }
}

/// The holds of a queue manager.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Diagnosis {
    /// The held senders, with or without waiting messages.
    pub channels: BTreeMap<ChannelName, Hold>,
    /// The transmission queues with messages that no channel is sending.
    pub queues: BTreeMap<QueueName, Hold>,
}

status_rows! {
    HOLD_STATUS: Hold;
    "HOLD", false, false, |h| word(h.cause.word());
    "HOLDCHL", false, false, |h| text(h.channel.as_ref()?.as_str());
    "HOLDCMD", false, false, |h| text(&h.commands.join(" && ")).filter(|_| !h.commands.is_empty());
    "HOLDMSG", false, false, |h| text(&h.message_id?.to_string());
    "HOLDRC", true, false, |h| number(h.reason?.get().into());
    "HOLDTEXT", false, false, |h| text(&h.text);
}
