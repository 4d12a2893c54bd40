//! What both ends have in common.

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
