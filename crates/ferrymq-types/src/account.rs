//! Account entries: every removal of a message that is no committed get leaves one (invariants V2, C1), and so does whatever else is
//! decided about a message that failed.

use core::fmt;

use crate::{CorrelationId, MessageId, QueueName, ReasonCode, Timestamp};

/// The start of the detail of a put, if the publication had another id than this copy. That id follows.
pub const PUBLISHED_AS: &str = "published as ";

/// What became of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AccountReason {
    /// Its expiry passed.
    Expired,
    /// The queue was cleared, or deleted with its messages.
    Cleared,
    /// It was moved to a dead-letter queue, for this reason code.
    DeadLettered(ReasonCode),
    /// It was moved to a backout queue because its backout count reached the threshold.
    BackedOut,
    /// A channel discarded it, for this reason code.
    Discarded(ReasonCode),
    /// An operator moved it, or it waited for a channel of a cluster and went to another one.
    Moved,
    /// A service or a job sent it on its way again.
    Retried,
    /// It is dead, and goes back to where it failed later.
    Waiting,
    /// It used up its cycles: it was moved to a poison queue.
    Quarantined,
    /// A rule sent it to another queue.
    Forwarded,
    /// A rule sent it back to where it was put.
    Rejected,
    /// A rule put it back where it failed and stopped that queue.
    Faulted,
    /// It was removed, and can be brought back for a while.
    Removed,
    /// It was brought back.
    Restored,
    /// It was dead, or removed, for as long as such messages are kept.
    Lapsed,
    /// No queue takes it, for this reason code: it stays, and gets pass it over.
    Held(ReasonCode),
    /// Its put to a queue with `MSGLOG(YES)` was committed.
    Put,
    /// Its get from such a queue was committed, or a channel has sent it.
    Got,
    /// A delivery from such a queue was backed out, and counted as a failure.
    Failed,
}

impl AccountReason {
    /// The reason code behind it, if there is one.
    #[must_use]
    pub const fn code(self) -> Option<ReasonCode> {
        match self {
            Self::DeadLettered(code) | Self::Discarded(code) | Self::Held(code) => Some(code),
            Self::Expired
            | Self::Cleared
            | Self::BackedOut
            | Self::Moved
            | Self::Retried
            | Self::Waiting
            | Self::Quarantined
            | Self::Forwarded
            | Self::Rejected
            | Self::Faulted
            | Self::Removed
            | Self::Restored
            | Self::Lapsed
            | Self::Put
            | Self::Got
            | Self::Failed => None,
        }
    }

    /// Whether only a queue with `MSGLOG(YES)` records it.
    #[must_use]
    pub const fn is_traffic(self) -> bool {
        matches!(self, Self::Put | Self::Got | Self::Failed)
    }
}

impl fmt::Display for AccountReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Expired => f.write_str("expired"),
            Self::Cleared => f.write_str("cleared"),
            Self::DeadLettered(_) => f.write_str("dead_lettered"),
            Self::BackedOut => f.write_str("backed_out"),
            Self::Discarded(_) => f.write_str("discarded"),
            Self::Moved => f.write_str("moved"),
            Self::Retried => f.write_str("retried"),
            Self::Waiting => f.write_str("waiting"),
            Self::Quarantined => f.write_str("quarantined"),
            Self::Forwarded => f.write_str("forwarded"),
            Self::Rejected => f.write_str("rejected"),
            Self::Faulted => f.write_str("faulted"),
            Self::Removed => f.write_str("removed"),
            Self::Restored => f.write_str("restored"),
            Self::Lapsed => f.write_str("lapsed"),
            Self::Held(_) => f.write_str("held"),
            Self::Put => f.write_str("put"),
            Self::Got => f.write_str("got"),
            Self::Failed => f.write_str("failed"),
        }
    }
}

/// An entry of the message log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccountEntry {
    /// Its place in the account of its queue manager, from 1.
    pub number: u64,
    /// The message.
    pub message_id: MessageId,
    /// The queue that it left; a receiver that discards a message names the queue that it was for.
    pub from: QueueName,
    /// Where it went, as `QUEUE` or `QUEUE@QMGR`; `None` is nowhere. The queue where it was if it stays there.
    pub to: Option<String>,
    /// What causes of failures that are alike have in common; 0 if nothing is known of one.
    pub cause_hash: u64,
    /// Why.
    pub reason: AccountReason,
    /// Who did it: a user, a channel, or the queue manager.
    pub who: String,
    /// When.
    pub time: Timestamp,
    /// The id of the operator's command that caused the entry.
    pub operation: Option<u64>,
    /// Further facts in words, such as the body hashes of an edit; usually empty.
    pub detail: String,
    /// The start of the cause of a failure; otherwise empty.
    pub cause: String,
    /// The correlation id of a message that was put; otherwise none.
    pub correlation_id: CorrelationId,
}
