//! Dead-letter administration: operations and their undo, import, message states and statistics.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_objects::QueueManager;
use ferrymq_types::{
    JobOrder, Message, ObjectId, ObjectName, QueueName, ReasonCode, Sequence, Subscriber, Timestamp,
};

use super::effect::{MovedPage, Reply};
use super::listing::{Listed, Listing, StateCounts};
use super::message_state::MessageState;
use super::moves::Move;
use super::operation::Operation;
use super::reading::MatchIds;
use super::statistics::{DeadGroupPlace, DeadLetterStatistics};
use super::survey::RuleHits;

/// A request about dead letters.
#[derive(Debug, Clone)]
pub enum DeadLetterRequest {
    /// One page of an operation. Reply: [`DeadLetterReply::Page`].
    Page(Box<Move>, Box<Operation>),
    /// The dead-letter and backout queues that hold dead letters. Reply: [`DeadLetterReply::Queues`].
    RetrySources,
    /// The queues on which an undo of this operation, or of any removal, looks for messages. Reply: [`DeadLetterReply::Queues`].
    UndoSources(Option<u64>),
    /// Where each group begins. Reply: [`DeadLetterReply::Positions`].
    FirstOfGroups(Vec<DeadGroupPlace>),
    /// The state of one message. Reply: [`DeadLetterReply::State`].
    State(ObjectId, Sequence),
    /// Puts exported messages on a queue. Reply: [`DeadLetterReply::Imported`].
    Import {
        /// The target.
        queue: QueueName,
        /// The messages, with their failure records.
        messages: Vec<Message>,
        /// The operator, for the message log.
        who: String,
    },
    /// As [`DeadLetterRequest::Import`], for messages that may have a due time.
    ImportScheduled {
        /// The target.
        queue: QueueName,
        /// The messages, each with the time before which it is not delivered.
        messages: Vec<(Message, Option<Timestamp>)>,
        /// The operator, for the message log.
        who: String,
    },
    /// Lets applications get from a faulted queue again. Reply: [`DeadLetterReply::Released`].
    ReleaseFault(QueueName),
    /// How many dead letters a policy change since the last such request has put past `DLQEXPIRY`. Reply: [`DeadLetterReply::Overdue`].
    TakeOverdue,
    /// Reply: [`DeadLetterReply::Statistics`].
    Statistics,
    /// The queues whose messages the rules and policies of these definitions may treat differently. Reply: [`DeadLetterReply::Depths`].
    AffectedBy(Arc<QueueManager>),
    /// Reply: [`DeadLetterReply::RuleHits`].
    RuleHits,
    /// Gives an operation to this connection, and asks what the stored message log says of it. From now on, its pages from other
    /// connections fail with 2009. Reply: [`DeadLetterReply::Logged`].
    Resume {
        /// Its id.
        operation: u64,
        /// Only entries with higher numbers count. `None`: no entry counts.
        after: Option<u64>,
    },
    /// As [`crate::Request::PlanJob`], for a job that ends at the last position of its preview. Reply: [`Reply::Job`].
    PlanJob(Box<JobOrder>, Sequence),
    /// One step of a search on a queue. Reply: [`DeadLetterReply::Listed`].
    List(Box<Listing>),
    /// One step of a search for ids, on the queues after this one. Reply: [`DeadLetterReply::Located`].
    Locate(MatchIds, Option<ObjectId>),
    /// Reply: [`DeadLetterReply::StateCounts`].
    CountStates(QueueName),
    /// The subscription where each group failed. Reply: [`DeadLetterReply::Subscribers`].
    SubscribersOfGroups(Vec<DeadGroupPlace>),
}

/// The answer to a [`DeadLetterRequest`].
#[derive(Debug, Clone)]
pub enum DeadLetterReply {
    /// The result of a page, and the operation to pass with the next page.
    Page(MovedPage, Box<Operation>),
    /// Positions of messages; zero for a group that is gone.
    Positions(Vec<Sequence>),
    /// Queue names.
    Queues(Vec<QueueName>),
    /// `None` if the message has left its queue.
    State(Option<MessageState>),
    /// How many messages were imported, and why the next one was refused.
    Imported(u64, Option<ReasonCode>),
    /// Whether the queue was faulted.
    Released(bool),
    /// A number of dead letters.
    Overdue(u64),
    /// Numbers for monitoring.
    Statistics(DeadLetterStatistics),
    /// Queues and their depths.
    Depths(Vec<(QueueName, u64)>),
    /// The rules that have matched or acted.
    RuleHits(BTreeMap<ObjectName, RuleHits>),
    /// The entries of an operation.
    Logged {
        /// Their counts by target queue, which is empty for a permanent removal.
        targets: BTreeMap<String, u64>,
        /// Whether any of the messages is on another queue now, from which an undo can take it.
        has_moved: bool,
        /// The number of the last stored entry of any operation.
        last_entry: u64,
        /// A position that no message has. Later messages get higher positions, also after a failover.
        last_message: Sequence,
    },
    /// The positions that one step has found.
    Listed(Listed),
    /// The queues that may hold such a message, and where the search continues.
    Located(Vec<QueueName>, Option<ObjectId>),
    /// The messages of a queue by state.
    StateCounts(StateCounts),
    /// `None` for a group that failed on an ordinary queue, or is gone.
    Subscribers(Vec<Option<Arc<Subscriber>>>),
}

impl From<DeadLetterReply> for Reply {
    fn from(reply: DeadLetterReply) -> Self {
        Self::DeadLetters(Box::new(reply))
    }
}
