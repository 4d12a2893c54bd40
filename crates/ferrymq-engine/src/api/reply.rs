//! The replies of the engine. The tables in [`super::request`] say which request has which.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ferrymq_objects::{
    Attributes, LocalQueue, ObjectKind, QueueManagerAttributes, SubscriptionTerms,
};
use ferrymq_types::{
    AccountEntry, ChannelName, JobRow, ObjectId, ObjectName, Persistence, QueueManagerName,
    QueueName, ReasonCode, ReceiverRow, SenderRow, Subscriber, Timestamp, UnitOfWorkId,
    UnitOfWorkRow,
};

use super::{
    BackoutResult, BranchCounts, BranchStatus, Browsed, ConnectionId, DeadGroup,
    DeadLetterStatistics, DumpItem, Got, HomeUse, Inquired, JmsSubscription, Listed, Logged,
    MessageState, MoveCounts, MovedPage, OpenOptions, Opened, Operation, Presence, PutDone,
    QueueStatistics, RaisedAlert, ReceiverState, RuleHits, SenderState, StateCounts, Subscribed,
    SubscriptionExport, TopicStatus, Transmission,
};

/// Any reply, as it travels from the engine. [`crate::Ask::reply`] unpacks it.
#[derive(Debug, Clone)]
pub enum Reply {
    /// The request has succeeded.
    Done,

    /// A message was put.
    Put(PutDone),
    /// A message was got.
    Got(Got),
    /// One or more messages were got.
    GotMany(Vec<Got>),
    /// A message was browsed.
    Browsed(Browsed),
    /// The replies to consecutive browses, which the runtime releases together. Never empty.
    BrowsePage(Vec<Browsed>),
    /// 2033 of a get or a browse with a selector.
    NothingSelected {
        /// Messages that the selector has examined.
        examined: u64,
    },
    /// 2080 of a get or a browse: the message exceeds the requested length, and stays.
    TooLong {
        /// The queue, by the name that was used.
        queue: QueueName,
        /// `DataLength`: bytes of the data, as it would have been returned.
        length: u32,
    },
    /// Ends the waiting get of a JMS consumer that has settled nothing for a second, and holds the key of its next message. A get
    /// that does not wait takes that message.
    AwaitsSettlement,
    /// A queue or topic is open.
    Opened(Opened),
    /// A handle is closed, with [`ReasonCode::NONE`], or the warning 2241 if it left a group incomplete.
    Closed(ReasonCode),
    /// The attributes of a queue.
    Inquired(Inquired),
    /// The attributes of the queue manager.
    InquiredQueueManager(Box<QueueManagerAttributes>),
    /// `None` for a dynamic queue, which has been changed. The caller must alter any other queue.
    Set(Option<Alteration>),
    /// `None` if the name leads nowhere, or to instances that differ.
    Persistence(Option<Persistence>),
    /// What happened to each message of a backout.
    BackedOut(Vec<BackoutResult>),
    /// How a unit of work ended; `None` if it is unknown or still open.
    UnitOfWork(Option<UnitOfWorkRow>),
    /// As [`Self::UnitOfWork`], and whether it is open.
    Outcome(Option<UnitOfWorkRow>, bool),
    /// Ids of outcomes that an older release stored.
    UnscopedIds(BTreeSet<UnitOfWorkId>),
    /// An application has a subscription.
    Subscribed(Box<Subscribed>),
    /// The terms of a durable JMS subscription.
    Subscription(Box<JmsSubscription>),
    /// The number of retained publications that were given.
    PublicationsGiven(u32),

    /// What a sender needs to bind.
    Sender(SenderState),
    /// At least one message for a channel, in order, and whether more are waiting.
    Transmissions(Vec<Transmission>, bool),
    /// What a receiver answers a bind with.
    Receiver(ReceiverState),
    /// How many of the received messages were put. The next one, if any, has failed.
    PutsDone(usize),
    /// The stored state of all channels.
    Channels(ChannelRecords),
    /// In bytes, with its headers; `None` if the message has left the queue.
    MessageLength(Option<u32>),

    /// The number of removed messages.
    Cleared(u64),
    /// Whether the queue was faulted.
    Released(bool),
    /// Statistics by queue.
    Queues(BTreeMap<QueueName, QueueStatistics>),
    /// Names of queues.
    QueueNames(Vec<QueueName>),
    /// Definitions of dynamic queues.
    DynamicQueues(BTreeMap<QueueName, LocalQueue>),
    /// Handles and their options. A local queue has its own name, any other the name that was used.
    OpenQueues(Vec<(ConnectionId, QueueName, OpenOptions)>),
    /// Handles and consumers.
    Handles(BTreeMap<super::HandleKey, super::HandleStatus>),
    /// Subscriptions, open topics and retained publications.
    Topics(Box<TopicStatus>),
    /// Each queue with its subscription, whose texts are cut at 256 bytes.
    DurableQueues(BTreeMap<QueueName, Subscriber>),
    /// The uncommitted puts and gets of each connection that has a unit of work.
    Uncommitted(BTreeMap<ConnectionId, (u64, u64)>),
    /// At most [`crate::OUTCOME_KEPT`].
    OutcomeWindow(Duration),
    /// In the order of their ids. Empty after the last.
    Branches(Vec<BranchStatus>),
    /// Totals over the XA branches.
    BranchCounts(BranchCounts),
    /// A page of messages. Empty after the last.
    Dump(Vec<DumpItem>),
    /// A page of the message log. Empty after the last.
    Account(Vec<Arc<AccountEntry>>),
    /// How far the message log reaches.
    LogExtent(super::LogExtent),
    /// Ids of messages, each once.
    MessageIds(Vec<ferrymq_types::MessageId>),
    /// The positions that one step of a search has found.
    Listed(Listed),
    /// The queues that may hold such a message, and where the search continues.
    Located(Vec<QueueName>, Option<ObjectId>),
    /// `None` if the message has left its queue.
    MessageStates(Vec<Option<MessageState>>),
    /// The messages of a queue by state.
    StateCounts(StateCounts),
    /// A page of the groups of dead letters. Empty after the last.
    DeadGroups(Vec<DeadGroup>),
    /// Numbers for monitoring.
    DeadLetterStatistics(Box<DeadLetterStatistics>),
    /// The raised alerts.
    Alerts(Vec<RaisedAlert>),
    /// The rules that have matched or acted.
    RuleHits(BTreeMap<ObjectName, RuleHits>),
    /// Queues and their depths.
    Depths(Vec<(QueueName, u64)>),
    /// A number of dead letters.
    Overdue(u64),
    /// The result of a page, and the operation to pass with the next page.
    MovedPage(MovedPage, Box<Operation>),
    /// The log entries of an operation.
    Logged(Logged),
    /// How many messages were imported, and why the next one was refused.
    Imported(u64, Option<ReasonCode>),
    /// A redrive job.
    Job(Box<JobRow>),
    /// All redrive jobs.
    Jobs(Vec<JobRow>),

    /// The consumers of this queue manager; `None` if it is in no uniform cluster.
    Presence(Option<Arc<Presence>>),
    /// The moves of each queue that has had some.
    MoveCounts(BTreeMap<QueueName, MoveCounts>),
    /// The old and the new names.
    Renamed(Vec<(QueueName, QueueName)>),
    /// In the order of the names.
    HomeUse(Vec<HomeUse>),
    /// Outcomes in the order of their ids, and the time up to which some have been forgotten.
    Commits(Vec<UnitOfWorkRow>, Timestamp),
    /// The members to ask for a promise, and the subscriptions that got no queue since the last reply.
    Watched(Vec<QueueManagerName>, Vec<(String, ReasonCode)>),
    /// For another member's engine.
    Hashes(Vec<u64>),
    /// Each other member, and how much longer it may rely on a promise.
    Promised(Vec<(QueueManagerName, Duration)>),
    /// Other members.
    Members(Vec<QueueManagerName>),
    /// What a subscription asks for.
    Terms(Box<SubscriptionTerms>),
    /// Names of subscriptions.
    SubscriptionNames(Vec<String>),
    /// A subscription, for another member.
    Exported(Box<SubscriptionExport>),
    /// Numbers of subscriptions.
    Ended(Vec<u64>),
}

/// An `ALTER` command whose attributes have been checked.
#[derive(Debug, Clone)]
pub struct Alteration {
    /// The kind of queue.
    pub kind: ObjectKind,
    /// Its name.
    pub name: QueueName,
    /// The attributes to change.
    pub attributes: Attributes,
}

/// The stored state of all channels.
#[derive(Debug, Clone, Default)]
pub struct ChannelRecords {
    /// Sending channels.
    pub senders: Vec<SenderRow>,
    /// Receiving channels.
    pub receivers: Vec<ReceiverRow>,
    /// Channels that an operator stopped.
    pub stopped: Vec<ChannelName>,
    /// Channels that run, or ran when the queue manager ended.
    pub started: Vec<ChannelName>,
}
