//! Counting dead letters, and the conservation check: messages in = out + on queues + accounted for.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_deadletter::Alert;
use ferrymq_types::{
    AccountReason, ObjectId, QueueName, ReasonCode, Sequence, Subscriber, Timestamp,
};

use super::{ConnectionId, ConsumerStatus, HandleId, OpenOptions};

/// Numbers for monitoring, since the queue manager started.
#[derive(Debug, Clone)]
pub struct DeadLetterStatistics {
    /// Messages that were recovered, put or received. Moves between queues do not count.
    pub entered: u64,
    /// Messages that were got, sent over a channel, withdrawn by a rollback, or replaced as retained publications.
    pub left: u64,
    /// Messages whose removal has an entry in the message log.
    pub accounted: u64,
    /// Messages on all queues.
    pub on_queues: u64,
    /// Entries written to the message log.
    pub events: BTreeMap<AccountReason, u64>,
    /// The queues that have had dead letters.
    pub queues: BTreeMap<QueueName, DeadQueueStatistics>,
    /// The most entries that the message log keeps.
    pub log_capacity: usize,
    /// The categories of the message log that have entries.
    pub log: Vec<LogCategory>,
}

/// The dead letters of one queue.
#[derive(Debug, Clone, Default)]
pub struct DeadQueueStatistics {
    /// Bytes of those on the queue.
    pub bytes: u64,
    /// Arrivals by origin and reason. The origin is `None` if it is unknown, or beyond the first 1000 pairs.
    pub arrivals: BTreeMap<(Option<QueueName>, ReasonCode), u64>,
    /// Those of subscriptions, by topic, name and reason. Texts are cut at 256 bytes, and are empty beyond the first 1000 keys.
    pub subscription_arrivals: BTreeMap<(String, String, ReasonCode), u64>,
}

/// How far back one category of the message log reaches.
#[derive(Debug, Clone)]
pub struct LogCategory {
    /// Its name.
    pub name: &'static str,
    /// Entries that are kept.
    pub entries: usize,
    /// The time of the oldest.
    pub oldest: Timestamp,
}

/// How far the message log reaches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogExtent {
    /// The number of the newest entry.
    pub last: u64,
    /// The number of the newest entry that was recovered. Higher numbers belong to this run.
    pub recovered: u64,
    /// Older entries may have been evicted; `None` if the log has never been full. Traffic does not count.
    pub complete_since: Option<Timestamp>,
    /// The time of the oldest entry of traffic.
    pub traffic_since: Option<Timestamp>,
}

/// A consumer or an open queue: its connection, its handle unless it gets by name, and its local queue or zero.
pub type HandleKey = (ConnectionId, Option<HandleId>, ObjectId);

/// An open queue, or a queue from which a connection gets without a handle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HandleStatus {
    /// A local queue has its own name, any other the name that was used.
    pub queue: QueueName,
    /// `None` without a handle.
    pub options: Option<OpenOptions>,
    /// `None` unless it gets messages.
    pub consumer: Option<ConsumerStatus>,
    /// The user and the application of a consumer without a handle, which may have no session that names them.
    pub owner: Option<(String, String)>,
}

impl DeadLetterStatistics {
    /// Messages that vanished or appeared without a record. Anything but 0 is a defect.
    #[must_use]
    pub const fn imbalance(&self) -> u64 {
        self.entered.abs_diff(
            self.left
                .saturating_add(self.accounted)
                .saturating_add(self.on_queues),
        )
    }
}

/// An alert that is on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaisedAlert {
    /// The queue.
    pub queue: QueueName,
    /// What is wrong.
    pub alert: Alert,
    /// Since when.
    pub since: Timestamp,
}

/// Where a group is among all of a queue manager, for the next page.
pub type DeadGroupPlace = (ObjectId, u32);

/// Dead messages that failed on one queue for one reason and alike causes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadGroup {
    /// The queue where they are.
    pub queue: QueueName,
    /// Its place.
    pub place: DeadGroupPlace,
    /// The position of its first message.
    pub first: Sequence,
    /// The queue where they failed, and its queue manager; empty if they are of several.
    pub origin: (String, String),
    /// The subscription that owns that queue.
    pub subscriber: Option<Arc<Subscriber>>,
    /// Why; [`ReasonCode::NONE`] if that is empty.
    pub reason: ReasonCode,
    /// What their causes have in common; 0 if nothing is known of them, `None` if they are several: the queue has too many groups.
    pub cause_hash: Option<u64>,
    /// The cause of one of them.
    pub cause: String,
    /// How many.
    pub count: u64,
    /// When the first and the last of those that are there died.
    pub oldest: Timestamp,
    /// See `oldest`.
    pub newest: Timestamp,
}
