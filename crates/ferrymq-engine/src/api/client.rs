//! Requests on behalf of remote applications, and their replies.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ferrymq_types::{
    ChannelName, MessageId, Persistence, QueueManagerName, QueueName, Sequence, Subscriber,
    Timestamp, UnitOfWorkId, UnitOfWorkRow,
};

use super::back_out_cause::BackOutCause;
use super::effect::Got;
use super::presence::{MoveCounts, Presence};
use super::topics::JmsSubscription;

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

/// A request on behalf of a remote application.
#[derive(Debug, Clone)]
pub enum ClientRequest {
    /// Commit, unless more puts and joins have failed than the application knows of: then back out, with 2003. Reply: [`crate::Reply::Done`].
    Commit {
        /// The unit of work.
        id: UnitOfWorkId,
        /// Failed puts and joins that the application has seen.
        failures_seen: u32,
        /// Puts and joins that never reached the engine.
        failures_outside: u32,
    },
    /// As [`crate::Request::BackOut`]. Reply: [`ClientReply::BackedOut`].
    BackOut {
        /// The unit of work.
        id: UnitOfWorkId,
        /// Why, if the application says so.
        cause: Option<Box<BackOutCause>>,
    },
    /// As [`crate::Request::Settle`] with [`crate::Settlement::BackOut`]. Reply: [`ClientReply::BackedOut`].
    BackOutDeliveries {
        /// The unit of work that has the messages locked.
        of: UnitOfWorkId,
        /// The messages.
        messages: Vec<Sequence>,
        /// The id under which the outcome is kept.
        id: Option<UnitOfWorkId>,
        /// Why, if the application says so.
        cause: Option<Box<BackOutCause>>,
    },
    /// As [`crate::Request::Begin`], for the deliveries of a client that prefetches and may not report what it showed to its
    /// application. The backout of this unit of work, or a crash, never uses up a message's last attempt. It holds one message at a
    /// time from a queue in strict order. With [`crate::Input::Shown`], only its oldest message can have been shown.
    BeginPrefetch {
        /// The unit of work.
        id: UnitOfWorkId,
    },
    /// As [`Self::BeginPrefetch`], for a JMS consumer. On a queue with `ORDERKEY` it can receive several messages of one key before it
    /// commits or acknowledges. A delivery that it never settles counts only for a message without a failure, to mark it as redelivered.
    /// Without transactions, its very first delivery also counts if the connection is lost.
    BeginJmsPrefetch {
        /// The unit of work.
        id: UnitOfWorkId,
        /// Each message joins a transaction before the application gets it, and a rollback returns the prefetched ones.
        is_transacted: bool,
        /// The unit of work of an earlier consumer of the same JMS session. The two hold their keys together.
        shares_keys_with: Option<UnitOfWorkId>,
    },
    /// Return prefetched messages to their places. This is no release, so it never counts as one. Reply: [`crate::Reply::Done`].
    ReturnDeliveries {
        /// The unit of work that has the messages locked.
        of: UnitOfWorkId,
        /// The messages; `None` is all.
        messages: Option<Vec<Sequence>>,
        /// The application may have had them: the attempt counts, unless it is the last.
        perhaps_shown: bool,
    },
    /// The application asked for any member of the uniform cluster, so its puts to a full queue may go to another member.
    /// Reply: [`crate::Reply::Done`].
    AllowOverflow,
    /// Look up a unit of work. Reply: [`ClientReply::Open`] or [`crate::Reply::UnitOfWork`].
    Inquire {
        /// The unit of work.
        id: UnitOfWorkId,
    },
    /// The persistence of a put to this name that states none. Reply: [`ClientReply::Persistence`].
    DefaultPersistence(Box<super::Object>),
    /// Make an outcome final: unless it has committed, the unit of work is backed out and its id is refused from now on.
    /// Reply: [`crate::Reply::UnitOfWork`], without a row if outcomes of that age are no longer kept.
    Resolve {
        /// The unit of work, or the token of a put.
        id: UnitOfWorkId,
        /// Time since the client first sent the request whose answer it lost.
        age: Duration,
    },
    /// The client closes in good order: it has reported every message that the application was shown. Reply: [`crate::Reply::Done`].
    Closing,
    /// List the stored outcomes whose ids are not a [`crate::ScopedId`]. Reply: [`ClientReply::UnscopedIds`].
    UnscopedIds,
    /// Return a message that was got outside a unit of work and never sent. It goes to the end of its queue, whatever `MAXDEPTH` and
    /// `PUT` say; one with a key goes to its former place. Reply: [`crate::Reply::Done`].
    Restore {
        /// The name that the get used.
        queue: QueueName,
        /// The reply of the get.
        got: Got,
    },
    /// Say whose connection this is. A connection that does not say so has an administrator's authority. Reply: [`crate::Reply::Done`].
    RunAs {
        /// The user, at most 64 bytes.
        user: String,
        /// Whether the user may resume the subscriptions of others.
        administrator: bool,
    },
    /// Let the connection browse the temporary and subscription queues of others. Reply: [`crate::Reply::Done`].
    AllowInspection,
    /// Ask how long the outcomes of the busiest producer are kept. Reply: [`ClientReply::OutcomeWindow`].
    OutcomeWindow,
    /// Give the connection its JMS client id, and the JMS rules for temporary queues. Reply: [`crate::Reply::Done`].
    SetClientId(String),
    /// Create, resume or join a JMS subscription, or replace an unused one whose terms differ. 2429 if it is in use and cannot be joined,
    /// 2432 if another kind of subscription has the name, 2035 if it is another user's. Reply: [`crate::Reply::Subscribed`].
    AttachSubscription(Box<JmsSubscription>),
    /// Look up a durable JMS subscription by name: 2428 if there is none. Reply: [`ClientReply::Subscription`].
    FindSubscription(String),
    /// Delete a durable JMS subscription by name: 2428 if there is none, 2429 while it has users. Reply: [`crate::Reply::Done`].
    Unsubscribe(String),
    /// Wait until the presence of this queue manager differs from the given one. A later request of this kind ends the wait with
    /// 2219. Reply: [`ClientReply::Presence`].
    WatchPresence(Option<Arc<Presence>>),
    /// Record the presence of another member of the uniform cluster; `None` if it is down. Reply: [`crate::Reply::Done`].
    SetPresence(QueueManagerName, Option<Arc<Presence>>),
    /// Until this connection ends, a suspended member keeps only the messages that its gets have attracted. Reply: [`crate::Reply::Done`].
    DrainAll,
    /// This connection is finishing its work to leave a suspended member. For 2 s its gets attract only replies. Reply: [`crate::Reply::Done`].
    Leaving,
    /// Stop holding the pending gets of this connection for the other members' messages. Reply: [`crate::Reply::Done`].
    EndInquiries,
    /// Hold the gets of this connection for at most 0.5 s beyond their wait. Reply: [`crate::Reply::Done`].
    ShortenHolds,
    /// Record the names of the queue managers that were deleted, and discard the publications that wait for them.
    /// Reply: [`crate::Reply::Done`].
    SetDeleted(BTreeSet<QueueManagerName>),
    /// Record the homes of the uniform cluster; `None` if it has none yet. Reply: [`crate::Reply::Done`].
    SetHomes(Option<Arc<ferrymq_objects::HomeTable>>),
    /// Record the definitions of the other members of the uniform cluster. Reply: [`crate::Reply::Done`].
    SetMembers(Vec<Arc<ferrymq_objects::QueueManager>>),
    /// Ask what this member holds for each name. Reply: [`ClientReply::HomeUse`].
    HomeUse(Vec<ferrymq_types::HomeKey>),
    /// Give a new name to each permanent dynamic queue whose messages a definition hides. Reply: [`ClientReply::Renamed`].
    RenameHiddenQueues,
    /// Let no message of these queues move to another member, for 10 s or until the next such request with this operation id.
    /// Reply: [`ClientReply::Queues`], those that exist.
    PauseMoves(u64, Vec<QueueName>),
    /// Ask which of these queues may have a message from another member behind this position. Reply: [`ClientReply::Queues`].
    ArrivedAfter(Sequence, Vec<QueueName>),
    /// Count the messages that have moved to other members. Reply: [`ClientReply::MoveCounts`].
    MoveCounts,
    /// List the managed queues of durable subscriptions. Reply: [`ClientReply::DurableQueues`].
    DurableQueues,
    /// Count the messages in open units of work. Reply: [`ClientReply::Uncommitted`].
    Uncommitted,
    /// Fire the trigger of this sender's transmission queue if messages or batches in doubt wait there and no channel has it open.
    /// Reply: [`crate::Reply::Done`].
    CheckChannelTrigger(ChannelName),
    /// Look for a message on a local queue, locked or not. Reply: [`ClientReply::MessageLength`].
    MessageLength(QueueName, Sequence),
    /// Wait until this member of the uniform cluster has confirmed the committed messages that are due for it now. 9023 if there are
    /// some and its channel does not run. Reply: [`crate::Reply::Done`].
    Flush(QueueManagerName),
    /// Wait until the work on the paused names has ended, and then [flush](Self::Flush) to every member.
    FlushPaused,
    /// Send all messages of a queue to another member, in order and with their state, and wait for the confirmation. 9023 if the
    /// channel does not run or a message is held. Reply: [`crate::Reply::Done`].
    SendQueue {
        /// A local queue.
        queue: QueueName,
        /// The member.
        to: QueueManagerName,
        /// A local queue there.
        target: QueueName,
    },
    /// Pass on, or take over, what a member that leaves the uniform cluster holds beside messages.
    HandOver(Box<HandOverRequest>),
    /// Keep topics and subscriptions in step with the uniform cluster.
    Topics(Box<super::TopicRequest>),
    /// The statistics of one local queue. Reply: [`crate::Reply::Queues`], empty if there is none.
    StatisticsOf(QueueName),
    /// The dynamic queues with these names. Reply: [`crate::Reply::DynamicQueues`].
    FindDynamic(Vec<QueueName>),
    /// As [`Self::Commit`], but only store the work as an XA branch, which outlives its connection. After a failure the unit of work
    /// is backed out. Reply: [`crate::Reply::Done`].
    Prepare {
        /// The unit of work.
        id: UnitOfWorkId,
        /// Failed puts and joins that the application has seen.
        failures_seen: u32,
        /// Puts and joins that never reached the engine.
        failures_outside: u32,
        /// Its id from now on.
        branch: Box<super::BranchId>,
    },
    /// End an XA branch: 9024 if it is unknown, 9026 or 9027 if its outcome was forced. Reply: [`crate::Reply::Done`].
    EndBranch(Box<super::BranchId>, super::BranchEnd),
    /// List a page of the XA branches that follow this one. Reply: [`ClientReply::Branches`].
    Branches(Box<super::BranchId>),
    /// Count the XA branches. Reply: [`ClientReply::BranchCounts`].
    BranchCounts,
}

/// A step of a hand-over.
#[derive(Debug, Clone)]
pub enum HandOverRequest {
    /// List a page of the commits whose ids follow this one. Reply: [`ClientReply::Commits`].
    Commits(Option<UnitOfWorkId>),
    /// Keep such a page of another member. Reply: [`crate::Reply::Done`].
    AdoptCommits(Vec<UnitOfWorkRow>, Timestamp),
    /// Create a dead-letter, expiry or poison queue, unless it exists. Reply: [`crate::Reply::Done`].
    ProvideQueue(QueueName, ferrymq_objects::Usage),
}

/// The answer to a [`ClientRequest`].
#[derive(Debug, Clone)]
pub enum ClientReply {
    /// What happened to each message of a backout.
    BackedOut(Vec<BackoutResult>),
    /// The unit of work is open.
    Open,
    /// `None` if the name leads nowhere, or to instances that differ.
    Persistence(Option<Persistence>),
    /// Ids of outcomes that an older release stored.
    UnscopedIds(BTreeSet<UnitOfWorkId>),
    /// The terms of a durable JMS subscription.
    Subscription(Box<JmsSubscription>),
    /// The consumers of this queue manager; `None` if it is in no uniform cluster.
    Presence(Option<Arc<Presence>>),
    /// In the order of the names.
    HomeUse(Vec<super::HomeUse>),
    /// The old and the new names.
    Renamed(Vec<(QueueName, QueueName)>),
    /// Some of the queues of the request.
    Queues(Vec<QueueName>),
    /// The moves of each queue that has had some.
    MoveCounts(BTreeMap<QueueName, MoveCounts>),
    /// Each queue with its subscription, whose texts are cut at 256 bytes.
    DurableQueues(BTreeMap<QueueName, Subscriber>),
    /// The uncommitted puts and gets of each connection that has a unit of work.
    Uncommitted(BTreeMap<super::ConnectionId, (u64, u64)>),
    /// In bytes, with its headers; `None` if the message has left the queue.
    MessageLength(Option<u32>),
    /// At most [`crate::OUTCOME_KEPT`].
    OutcomeWindow(Duration),
    /// Ends the waiting get of a JMS consumer that has settled nothing for a second, and holds the key of its next message. A get
    /// that does not wait takes that message.
    AwaitsSettlement,
    /// Outcomes in the order of their ids, and the time up to which some have been forgotten.
    Commits(Vec<UnitOfWorkRow>, Timestamp),
    /// The answer to [`ClientRequest::Topics`].
    Topics(super::TopicReply),
    /// The replies to consecutive browses, which the runtime releases together. Never empty.
    BrowsePage(Vec<super::Browsed>),
    /// In the order of their ids. Empty after the last.
    Branches(Vec<super::BranchStatus>),
    /// The answer to [`ClientRequest::BranchCounts`].
    BranchCounts(super::BranchCounts),
}
