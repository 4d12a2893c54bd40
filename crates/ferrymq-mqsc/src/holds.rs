//! Why a channel is not sending, as `DISPLAY CHSTATUS` and `DISPLAY QSTATUS` show it.

use std::collections::BTreeMap;

use ferrymq_objects::AttributeValue;
use ferrymq_types::{ChannelName, MessageId, QueueManagerName, QueueName, ReasonCode};

use crate::status::ChannelStatus;
use crate::status_row::{number, shown, status_rows, text, word};

/// `HOLD`. The most specific cause sorts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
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

impl HoldCause {
    /// The value of `HOLD`.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Sequence => "SEQUENCE",
            Self::Message => "MESSAGE",
            Self::Inhibited => "INHIBITED",
            Self::Exhausted => "EXHAUSTED",
            Self::Error => "ERROR",
            Self::Stop => "STOP",
            Self::NotStarted => "NOTSTARTED",
            Self::NoChannel => "NOCHANNEL",
        }
    }
}

/// Why messages do not leave a transmission queue, and the next step.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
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

/// The holds and channel errors of a queue manager, and the releases of its partners.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Diagnosis {
    /// The held senders, with or without waiting messages.
    pub channels: BTreeMap<ChannelName, Hold>,
    /// The transmission queues with messages that no channel is sending.
    pub queues: BTreeMap<QueueName, Hold>,
    /// `LASTERR`, by channel and `CONNAME`.
    pub last_errors: BTreeMap<(ChannelName, String), String>,
    /// For `VERSION` of `CLUSQMGR`: the release that runs each queue manager, such as `0.3.0`.
    pub releases: BTreeMap<QueueManagerName, String>,
}

pub(crate) const LAST_ERROR: &str = "LASTERR";

status_rows! {
    HOLD_STATUS: Hold;
    "HOLD", false, false, |h| word(h.cause.word());
    "HOLDCHL", false, false, |h| text(h.channel.as_ref()?.as_str());
    "HOLDCMD", false, false, |h| text(&h.commands.join(" && ")).filter(|_| !h.commands.is_empty());
    "HOLDMSG", false, false, |h| text(&h.message_id?.to_string());
    "HOLDRC", true, false, |h| number(h.reason?.get().into());
    "HOLDTEXT", false, false, |h| text(&h.text);
}

type Attributes = Vec<(&'static str, AttributeValue)>;

fn attributes(hold: Option<&Hold>) -> Attributes {
    hold.map_or_else(Vec::new, |hold| shown(HOLD_STATUS, hold))
}

impl Diagnosis {
    pub(crate) fn of_queue(&self, queue: &QueueName) -> Attributes {
        attributes(self.queues.get(queue))
    }

    pub(crate) fn of_channel(&self, status: &ChannelStatus) -> Attributes {
        let mut all = attributes(self.channels.get(&status.name));
        let instance = (status.name.clone(), status.connection_name.clone());
        if let Some(error) = self.last_errors.get(&instance) {
            all.push((LAST_ERROR, AttributeValue::Text(error.clone())));
        }
        all
    }
}
