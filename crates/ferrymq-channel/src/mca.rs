//! What both ends have in common.

use core::fmt;
use core::time::Duration;

use ferrymq_engine::{Failure, Reply};
use ferrymq_objects::MessageCompression;

/// Data is taken to be still moving for this long after the last sign of it.
pub(crate) const ACTIVITY_GAP_MAX: Duration = Duration::from_secs(1);

/// A request to the queue manager, numbered by the machine that makes it, from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AskId(pub u64);

/// What the queue manager answered.
pub type Answer = Result<Reply, Failure>;

/// The state of a channel as an operator sees it. `STATUS`.
///
/// Three things differ from IBM MQ. `INITIALIZING` and `SWITCHING` do not occur: nothing is waited for before a start, and a channel
/// keeps its transmission queue until it ends. Numbers that do not fit together lead to `STOPPED`, not to `RETRYING`: one end has lost data,
/// and no retry brings it back. And a sender that is `STOPPED` leaves its transmission queue enabled for get: that is a definition, which a
/// channel could not change while the nodes have no majority.
///
/// Source: IBM MQ, "Channel states".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum ChannelState {
    /// `INACTIVE`: never run, or ended in good order.
    #[default]
    Inactive,
    /// `STARTING`: begun.
    Starting,
    /// `BINDING`: connecting and negotiating.
    Binding,
    /// `REQUESTING`: a requester waits for its sender to call back.
    Requesting,
    /// `RUNNING`: transferring, or waiting for work.
    Running,
    /// `PAUSED`: a receiver waits for its next try to put a message.
    Paused,
    /// `STOPPING`: a stop or an orderly end is under way.
    Stopping,
    /// `RETRYING`: waiting for the next try to connect.
    Retrying,
    /// `STOPPED`: an operator must start it.
    Stopped,
}

impl ChannelState {
    /// As displays show it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Inactive => "INACTIVE",
            Self::Starting => "STARTING",
            Self::Binding => "BINDING",
            Self::Requesting => "REQUESTING",
            Self::Running => "RUNNING",
            Self::Paused => "PAUSED",
            Self::Stopping => "STOPPING",
            Self::Retrying => "RETRYING",
            Self::Stopped => "STOPPED",
        }
    }
}

impl fmt::Display for ChannelState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// How a channel is stopped. `STOP CHANNEL MODE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum StopMode {
    /// `QUIESCE`: the current batch and its confirmation are finished first.
    #[default]
    Quiesce,
    /// `FORCE`: at once; a batch may stay in doubt.
    Force,
    /// `TERMINATE`: as `FORCE`; there is no thread of its own to end here.
    Terminate,
}

/// What a channel is after a stop. `STOP CHANNEL STATUS`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum StopStatus {
    /// `STOPPED`: until an operator starts it, also over a restart.
    #[default]
    Stopped,
    /// `INACTIVE`: a trigger, or the partner, may start it.
    Inactive,
}

/// `COMPMSG` of a sender as its partner is told: `ANY` is all of them.
pub(crate) fn offered(list: &[MessageCompression]) -> Vec<MessageCompression> {
    let all = &MessageCompression::ALL[..];
    let entry = |c: &MessageCompression| match c {
        // Who says ANY wants some.
        MessageCompression::Any => all.iter().copied().skip(1).collect(),
        MessageCompression::None
        | MessageCompression::RunLength
        | MessageCompression::ZlibFast
        | MessageCompression::ZlibHigh
        | MessageCompression::Lz4Fast
        | MessageCompression::Lz4High
        | MessageCompression::Zstd => vec![*c],
    };
    list.iter().flat_map(entry).collect()
}

/// The first of the sender's that the receiver has; `NONE` if it has none.
///
/// Source: IBM MQ, `COMPMSG`: the same rule as for all lists that are negotiated.
pub(crate) fn agreed_compression(
    sender: &[MessageCompression],
    receiver: &[MessageCompression],
) -> MessageCompression {
    let takes = |c: &MessageCompression| {
        receiver.contains(c) || receiver.contains(&MessageCompression::Any)
    };
    sender.iter().copied().find(takes).unwrap_or_default()
}

/// How long the partner may be silent before the link counts as dead: `HBINT` plus a grace of twice `HBINT` below a minute,
/// of a minute from there on. `None` without heartbeats.
#[must_use]
pub fn silence_limit(heartbeat_interval: u32) -> Option<Duration> {
    let seconds = u64::from(heartbeat_interval);
    let grace = if seconds < 60 {
        seconds.saturating_mul(2)
    } else {
        60
    };
    (seconds > 0).then(|| Duration::from_secs(seconds.saturating_add(grace)))
}
