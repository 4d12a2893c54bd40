//! Requests of commands, monitoring and dead-letter administration. `who` names the operator in the message log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_objects::{Attributes, LocalQueue, QueueManager};
use ferrymq_types::{
    AccountEntry, JobOrder, JobRow, Message, MessageId, ObjectId, ObjectName, QueueName,
    ReasonCode, Sequence, Subscriber, Timestamp, UnitOfWorkId, UnitOfWorkRow,
};

use crate::api::class::Class::{self, Change, Query};
use crate::api::{
    self, BranchId, BranchStatus, Closing, ConnectionId, DeadGroup, DeadGroupPlace, DumpItem,
    JobControl, Listed, Listing, Logged, MatchIds, Move, MoveTo, MovedPage, OpenOptions, Operation,
    RaisedAlert, StateCounts,
};

requests! {
    /// Alters a dynamic queue; 2085 if there is none.
    AlterQueue { queue: QueueName, attributes: Attributes } -> Done, |_| Change;

    /// Removes every message of a queue. 2042 if a unit of work or a channel holds one, or a request waits on it. A deep queue takes
    /// some ticks. Later messages stay, and cancelling does not stop it.
    Clear { queue: QueueName, who: String } -> Cleared(u64), |_| Change;

    /// Closes a queue before a change of its definition is proposed (rule U15): puts and gets then fail with 2052. 2055 if it holds
    /// messages that are not purged, 2042 if it is in use.
    CloseQueue { queue: QueueName, closing: Closing, who: String } -> Done, |_| Change;

    /// Opens a closed queue again.
    ReopenQueue { queue: QueueName } -> Done, |_| Change;

    /// Lets applications get from a faulted queue again.
    ReleaseFault(QueueName) -> Released(bool), |_| Change;

    /// Gives the retained publications to a subscription that a command has defined. 2437 if there are none, 2428 if there is no
    /// such subscription.
    GiveRetained { subscription: String } -> PublicationsGiven(u32), |_| Change;

    /// Removes an application's subscription: 2428 if there is none, 2429 if it is open.
    DeleteSubscription { name: String } -> Done, |_| Change;

    /// Removes the retained publication of a topic string; 2437 if there is none.
    ClearRetained { topic: String, who: String } -> Done, |_| Change;

    /// The statistics of the local queues whose names have this beginning.
    QueueStatistics { beginning: String } -> Queues(BTreeMap<QueueName, api::QueueStatistics>), |_| Query;

    /// The statistics of one local queue; empty if there is none.
    StatisticsOf(QueueName) -> Queues(BTreeMap<QueueName, api::QueueStatistics>), |_| Query;

    /// The definitions of all dynamic queues.
    DynamicQueues -> DynamicQueues(BTreeMap<QueueName, LocalQueue>), |_| Query;

    /// The definitions of the dynamic queues with these names.
    FindDynamic(Vec<QueueName>) -> DynamicQueues(BTreeMap<QueueName, LocalQueue>), |_| Query;

    /// Lists every queue handle.
    OpenQueues -> OpenQueues(Vec<(ConnectionId, QueueName, OpenOptions)>), |_| Query;

    /// Lists every queue handle and every consumer, with what it has got.
    Handles -> Handles(BTreeMap<api::HandleKey, api::HandleStatus>), |_| Query;

    /// Lists subscriptions, open topics and retained publications.
    TopicStatus -> Topics(Box<api::TopicStatus>), |_| Query;

    /// Lists the managed queues of durable subscriptions.
    DurableQueues -> DurableQueues(BTreeMap<QueueName, Subscriber>), |_| Query;

    /// Counts the messages in open units of work.
    Uncommitted -> Uncommitted(BTreeMap<ConnectionId, (u64, u64)>), |_| Query;

    /// Reads a stored outcome. Unlike [`super::InquireOutcome`], it does not wait until forwarded puts have reached their home.
    GetUnitOfWork { id: UnitOfWorkId } -> UnitOfWork(Option<UnitOfWorkRow>), |_| Query;

    /// How long the outcomes of the busiest producer are kept.
    OutcomeWindow -> OutcomeWindow(Duration), |_| Query;

    /// Lists a page of the XA branches that follow this one.
    Branches(Box<BranchId>) -> Branches(Vec<BranchStatus>), |_| Query;

    /// Counts the XA branches.
    BranchCounts -> BranchCounts(api::BranchCounts), |_| Query;

    /// Lists a page of all messages, in order of queue id and sequence.
    Dump { after: Option<(ObjectId, Sequence)>, limit: u32 } -> Dump(Vec<DumpItem>), |_| Query;

    /// Lists a page of the message log.
    Account {
        /// The number of an entry; 0 starts at the first.
        after: u64,
        /// Only entries at or after this time.
        since: Timestamp,
        limit: u32,
    } -> Account(Vec<Arc<AccountEntry>>), |_| Query;

    /// How far the message log reaches.
    LogExtent -> LogExtent(api::LogExtent), |_| Query;

    /// Up to `limit` ids of queued messages that end with these bytes. It reads every message's entry.
    IdsEnding { ending: Vec<u8>, limit: usize } -> MessageIds(Vec<MessageId>), |_| Query;

    /// One step of a search on a queue.
    ListMessages(Box<Listing>) -> Listed(Listed), |_| Query;

    /// One step of a search for ids, on the queues after this one.
    LocateMessage(MatchIds, Option<ObjectId>) -> Located(Vec<QueueName>, Option<ObjectId>), |_| Query;

    /// The states of a page of messages; `None` for one that has left.
    MessageStates(Vec<(ObjectId, Sequence)>) -> MessageStates(Vec<Option<api::MessageState>>), |_| Query;

    /// Counts the messages of a queue by state.
    CountStates(QueueName) -> StateCounts(StateCounts), |_| Query;

    /// Looks for a message on the queues with dead letters, and among held messages. The reply is empty if there is none.
    FindDead { message_id: MessageId } -> Dump(Vec<DumpItem>), |_| Query;

    /// Lists a page of the groups of dead letters.
    DeadGroups { after: Option<DeadGroupPlace>, limit: u32 } -> DeadGroups(Vec<DeadGroup>), |_| Query;

    /// Counts dead letters, for monitoring.
    DeadLetterStatistics -> DeadLetterStatistics(Box<api::DeadLetterStatistics>), |_| Query;

    /// Lists the raised alerts.
    Alerts -> Alerts(Vec<RaisedAlert>), |_| Query;

    /// What each dead-letter rule has matched and done.
    RuleHits -> RuleHits(BTreeMap<ObjectName, api::RuleHits>), |_| Query;

    /// The queues whose messages the rules and policies of these definitions may treat differently.
    AffectedBy(Arc<QueueManager>) -> Depths(Vec<(QueueName, u64)>), |_| Query;

    /// How many dead letters a policy change since the last such request has put past `DLQEXPIRY`.
    TakeOverdue -> Overdue(u64), |_| Change;

    /// The dead-letter and backout queues that hold dead letters.
    RetrySources -> QueueNames(Vec<QueueName>), |_| Query;

    /// The queues on which an undo of this operation, or of any removal, looks for messages.
    UndoSources(Option<u64>) -> QueueNames(Vec<QueueName>), |_| Query;

    /// One page of an operator's move, and the operation that it belongs to.
    MovePage(Box<Move>, Option<Box<Operation>>)
        -> MovedPage(MovedPage, Box<Operation>), |it| if it.0.dry_run || it.0.to == MoveTo::Here { Query } else { Change };

    /// Gives an operation to this connection, and reads its entries in the stored message log. Its pages from other connections
    /// then fail with 2009.
    ResumeOperation {
        operation: u64,
        /// Only entries with higher numbers count. `None`: no entry counts.
        after: Option<u64>,
    } -> Logged(Logged), |_| Change;

    /// Puts exported messages on a queue.
    Import {
        queue: QueueName,
        /// Each with its failure record, and the time before which it is not delivered.
        messages: Vec<(Message, Option<Timestamp>)>,
        who: String,
    } -> Imported(u64, Option<ReasonCode>), |_| Change;

    /// Creates a redrive job, which waits to be started. After a preview, it ends at the preview's last position.
    PlanJob(Box<JobOrder>, Option<Sequence>) -> Job(Box<JobRow>), |_| Change;

    /// Starts, pauses or ends a redrive job.
    ControlJob { id: u32, control: JobControl } -> Job(Box<JobRow>), |_| Change;

    /// Lists all redrive jobs.
    Jobs -> Jobs(Vec<JobRow>), |_| Query;
}
