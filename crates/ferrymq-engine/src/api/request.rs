//! What goes into the engine.

use std::sync::Arc;

use bytes::Bytes;
use ferrymq_objects::{Attributes, Binding, QueueManager};
use ferrymq_selector::Selector;
use ferrymq_types::{
    AccountReason, ChannelName, JobOrder, Message, MessageDescriptor, MessageId, MessageRow,
    ObjectId, PcfMessage, Persistence, Priority, QueueManagerId, QueueManagerName, QueueName,
    ReasonCode, Sequence, Timestamp, UnitOfWorkId,
};

use super::back_out_cause::BackOutCause;
use super::client::ClientRequest;
use super::dead_letters::DeadLetterRequest;
use super::moves::{JobControl, Move};
use super::reading::{Browse, Get};
use super::statistics::DeadGroupPlace;
use super::topics::{Subscribe, TopicName};

/// A request, numbered by the caller; its [`crate::Effect::Reply`] carries the number. Never used twice in one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// A connection: an application's session, or one end of a channel. Units of work belong to one; when it is gone they are
/// backed out (invariant A5). Never used twice in one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u64);

/// A queue that a connection has open. Never used twice in one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HandleId(pub u64);

/// How a queue is opened for input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InputUse {
    /// As its definition says. `MQOO_INPUT_AS_Q_DEF`.
    AsQueueDefined,
    /// With others. `MQOO_INPUT_SHARED`.
    Shared,
    /// By nobody else. `MQOO_INPUT_EXCLUSIVE`.
    Exclusive,
}

/// What a queue is opened for: at least one of these. `MQOO_*`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct OpenOptions {
    /// To get.
    pub input: Option<InputUse>,
    /// To browse.
    pub browse: bool,
    /// It is one of the co-operating handles of the queue, which share marks. Only with `browse`: 2046. `MQOO_CO_OP`.
    pub co_operative: bool,
    /// To put.
    pub output: bool,
    /// To ask for its attributes.
    pub inquire: bool,
    /// What may be done with the contexts of messages.
    pub context: ContextUse,
    /// Refused with 2161 while the queue manager quiesces. `MQOO_FAIL_IF_QUIESCING`.
    pub fail_if_quiescing: bool,
    /// To set some of its attributes. `MQOO_SET`.
    pub set: bool,
    /// Whether closing it may delete a permanent dynamic queue that it did not make: 2035 if not.
    pub may_delete: bool,
    /// When the queue manager of a cluster queue is chosen; `None` is as the queue says (`DEFBIND`). `MQOO_BIND_*`.
    pub binding: Option<Binding>,
}

/// What a handle may do with the contexts of messages. Those that set or pass one are for output only, and a wider one brings
/// the narrower ones: 2046 else. `MQOO_SAVE_ALL_CONTEXT`, `MQOO_PASS_*_CONTEXT`, `MQOO_SET_*_CONTEXT`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ContextUse {
    /// The context of the message that was got last is kept, to be passed on. For input only.
    pub save_all: bool,
    /// Puts may pass an identity on.
    pub pass_identity: bool,
    /// Puts may pass identity and origin on.
    pub pass_all: bool,
    /// Puts may set the identity.
    pub set_identity: bool,
    /// Puts may set identity and origin.
    pub set_all: bool,
}

/// What a queue is closed for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Closing {
    /// A change for which it has to be empty and at rest; then it is opened again.
    Change,
    /// Its deletion. 2042 if redelivery policies send there what fails on a queue. A dynamic queue is gone with that.
    Deletion {
        /// Whether its messages are removed with it.
        purge: bool,
    },
}

/// What the closing of a handle does besides with a dynamic queue, or with a subscription. `MQCO_*`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CloseOption {
    /// A temporary one is deleted with the handle that made it. `MQCO_NONE`.
    #[default]
    None,
    /// A permanent one is deleted if it is empty. `MQCO_DELETE`.
    Delete,
    /// A permanent one is deleted with its messages. `MQCO_DELETE_PURGE`.
    DeletePurge,
    /// A durable subscription is kept; so is one by default. 2045 for others. `MQCO_KEEP_SUB`.
    KeepSubscription,
    /// A subscription ends, with the queue that was made for it. 2045 for one that a command defined. `MQCO_REMOVE_SUB`.
    RemoveSubscription,
}

/// A fetch that the engine asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FetchId(pub u64);

/// What happened.
#[derive(Debug)]
pub enum Input {
    /// A connection asks for one thing, or for several in order. Who waits for what they bring is served once, after the
    /// last: so a getter of many has them together.
    Requests {
        /// Who asks.
        connection: ConnectionId,
        /// What, with the numbers of the requests.
        requests: Vec<(RequestId, Request)>,
    },
    /// An application has connected. What is not said so is the queue manager's own: a channel, a command.
    Connected {
        /// The connection.
        connection: ConnectionId,
        /// What the application calls itself.
        application: String,
    },
    /// Something happened beside the engine that an event of the queue manager or statistics tell, and somebody wants to know.
    Happened(Box<PcfMessage>),
    /// The queue manager is about to stop in good order: what this writes is the last.
    Stopping,
    /// Nobody waits for the answer any more: a get or a browse that waits ends, and takes nothing.
    Cancelled {
        /// The request.
        id: RequestId,
    },
    /// The application was given so many of the messages that were got in a unit of work, in their order: if it is backed out, the others
    /// did not fail. Where nobody says this, all count as given.
    Shown {
        /// Whose unit of work it is.
        connection: ConnectionId,
        /// The unit of work.
        unit: UnitOfWorkId,
        /// How many so far.
        messages: u64,
    },
    /// The connection is gone: its waiting requests end, its units of work are backed out.
    Disconnected {
        /// The connection.
        connection: ConnectionId,
    },
    /// A stored message was read, as [`crate::Effect::Fetch`] asked.
    Fetched {
        /// The fetch.
        fetch: FetchId,
        /// What was found.
        result: Fetched,
    },
    /// Rows were read, as [`crate::Effect::ReadRows`] asked: those of them that could be. Comes in any case.
    RowsRead {
        /// The read.
        fetch: FetchId,
        /// Place and row of each.
        rows: Vec<(Sequence, Box<MessageRow>)>,
    },
    /// Messages were read ahead, as [`crate::Effect::ReadAhead`] asked: those of them that could be. Comes in any case.
    ReadAhead {
        /// The queue.
        queue: ObjectId,
        /// Place, row and body of each, verified.
        messages: Vec<(Sequence, Box<MessageRow>, Bytes)>,
    },
    /// Messages were written aside, as [`crate::Effect::Spill`] asked, or none of them could be.
    Spilled {
        /// Their places.
        sequences: Vec<Sequence>,
        /// Why not: 2192, or 2071 if there are too many.
        result: Result<(), ReasonCode>,
    },
    /// The definitions are now these. Durable here as applied before they come in (rule U15).
    DefinitionsChanged(Arc<QueueManager>),
    /// The time that `Engine::next_tick` named has come.
    Ticked,
    /// The queue manager quiesces: what asks for it fails from now on, and gets and browses that wait and asked for it end (2161).
    Quiesced,
    /// Whether the journal has room for puts (rule U19). `false`: puts are refused with 2192; gets and commits go on.
    SpaceChanged {
        /// Whether puts are taken.
        puts_allowed: bool,
    },
    /// A sending channel is in another condition: where clusters have a choice, messages go elsewhere while it is in trouble.
    ChannelChanged {
        /// The channel.
        channel: ChannelName,
        /// How it is.
        health: ChannelHealth,
    },
}

/// The answer to a fetch.
#[derive(Debug, Clone)]
pub enum Fetched {
    /// The message, verified.
    Message(Box<MessageRow>, Bytes),
    /// It is damaged, or could not be read: it stays on its queue and is reported (rule U9). The text names file and position.
    Damaged(String),
}

/// Who sets the context of a message: its identity (user, accounting token, application identity data) and its origin
/// (application type and name, put time, application origin data). Who may set one is not decided here but by the listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Context {
    /// The engine sets `put_time`; all else in the descriptor was set by the listener. `MQPMO_DEFAULT_CONTEXT`.
    Default,
    /// It has none but the time of the put. `MQPMO_NO_CONTEXT`.
    None,
    /// The identity is that of the message that was got last through this handle. `MQPMO_PASS_IDENTITY_CONTEXT`.
    PassIdentity(HandleId),
    /// Identity and origin are those of the message that was got last through this handle. `MQPMO_PASS_ALL_CONTEXT`.
    PassAll(HandleId),
    /// The identity in the descriptor is the application's; the rest as by default. `MQPMO_SET_IDENTITY_CONTEXT`.
    SetIdentity,
    /// The descriptor is passed on as it is: what a message channel does. `MQPMO_SET_ALL_CONTEXT`.
    SetAll,
}

/// What more is asked of a put. `MQPMO_*`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PutOptions {
    /// The correlation id is generated. `MQPMO_NEW_CORREL_ID`.
    pub new_correlation_id: bool,
    /// Refused with 2161 while the queue manager quiesces. `MQPMO_FAIL_IF_QUIESCING`.
    pub fail_if_quiescing: bool,
    /// The priority that was asked for is above `MAXPRTY`: it is put with the highest, and answered with warning 2049.
    pub priority_exceeds_maximum: bool,
    /// A publication is kept for subscriptions to come, in the place of the one before it. `MQPMO_RETAIN`.
    pub retain: bool,
    /// A publication that nobody gets is answered with warning 2550. `MQPMO_WARN_IF_NO_SUBS_MATCHED`.
    pub warn_if_no_subscriptions: bool,
    /// No get, browse or channel sees the message before this time.
    pub deliver_at: Option<Timestamp>,
}

/// What a put goes to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Object {
    /// An open queue: `MQPUT`.
    Handle(HandleId),
    /// A queue by its names: `MQPUT1`.
    Named(ObjectName),
    /// A topic by its names: what is put is published.
    Topic(TopicName),
}

/// What a queue is called. `MQOD`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectName {
    /// `ObjectName`.
    pub queue: QueueName,
    /// `ObjectQMgrName`; `None` is local.
    pub queue_manager: Option<QueueManagerName>,
}

impl ObjectName {
    /// A queue of the queue manager that is asked.
    #[must_use]
    pub fn local(queue: QueueName) -> Self {
        Self {
            queue,
            queue_manager: None,
        }
    }

    /// Names as text that nobody checked; an empty `queue_manager` is local.
    ///
    /// # Errors
    /// 2085 if the queue's name is none, 2087 if the queue manager's is none.
    pub fn parse(queue: &str, queue_manager: &str) -> Result<Self, ReasonCode> {
        let queue = QueueName::new(queue).map_err(|_| ReasonCode::UNKNOWN_OBJECT_NAME)?;
        let queue_manager = match queue_manager.trim_end_matches(' ') {
            "" => None,
            text => {
                let name = QueueManagerName::new(text);
                Some(name.map_err(|_| ReasonCode::UNKNOWN_REMOTE_Q_MGR)?)
            }
        };
        Ok(Self {
            queue,
            queue_manager,
        })
    }
}

/// A put.
#[derive(Debug, Clone)]
pub struct Put {
    /// Where it goes.
    pub object: Object,
    /// The descriptor. Its `priority` and `persistence` count only where the two fields below say so.
    pub descriptor: MessageDescriptor,
    /// `None`: as the first definition on the path says (`DEFPRTY`).
    pub priority: Option<Priority>,
    /// `None`: as the first definition on the path says (`DEFPSIST`).
    pub persistence: Option<Persistence>,
    /// A header that goes in front, such as the dead-letter header; mostly empty.
    pub header: Bytes,
    /// The data.
    pub body: Bytes,
    /// Who sets the context.
    pub context: Context,
    /// What more is asked.
    pub options: PutOptions,
    /// The unit of work that it belongs to.
    pub syncpoint: Option<UnitOfWorkId>,
    /// The handle says which message of which group it is: `MQPMO_LOGICAL_ORDER`.
    pub logical_order: bool,
    /// For a put outside a unit of work: an id to ask for it again. A put repeated with it takes effect once.
    pub token: Option<UnitOfWorkId>,
}

impl Put {
    /// The put that passes a message on as it is: origin, priority and persistence are its own.
    #[must_use]
    pub fn passing_on(message: &Message, name: ObjectName) -> Self {
        Self {
            object: Object::Named(name),
            descriptor: message.descriptor.clone(),
            priority: Some(message.descriptor.priority),
            persistence: Some(message.descriptor.persistence),
            header: message.header.clone(),
            body: message.body.clone(),
            context: Context::SetAll,
            options: PutOptions::default(),
            syncpoint: None,
            logical_order: false,
            token: None,
        }
    }
}

/// What becomes of messages that a unit of work has locked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Settlement {
    /// They leave their queue. With an id, the outcome can be asked for.
    Commit(Option<UnitOfWorkId>),
    /// They return to their places with a backout count one higher. With an id, the outcome can be asked for.
    BackOut(Option<UnitOfWorkId>),
    /// They belong to this open unit of work from now on.
    Join(UnitOfWorkId),
}

/// What can be asked of an engine.
///
/// A listing or search that passes more than 500 entries is answered after some [`Input::Ticked`], and is then no snapshot.
#[derive(Debug, Clone)]
pub enum Request {
    /// Put a message. Reply: [`crate::Reply::Put`].
    Put(Box<Put>),
    /// Get a message. Reply: [`crate::Reply::Got`], [`crate::Reply::TooLong`], or failure 2033.
    Get(Get),
    /// Look at the next message. Reply: [`crate::Reply::Browsed`], [`crate::Reply::TooLong`], or failure 2033.
    Browse(Browse),
    /// Open a queue. Reply: [`crate::Reply::Opened`].
    Open {
        /// Which.
        name: ObjectName,
        /// What for.
        options: OpenOptions,
        /// What the queue is to be called that the open of a model makes: a name, or up to 32 characters and an asterisk, in the
        /// place of which 16 characters come. Empty: `AMQ.*`. `None`: no queue is made, and a model is refused with 2045.
        /// `DynamicQName`.
        dynamic_name: Option<String>,
        /// Gets and browses through the handle see only messages that satisfy this; 2516 if it is open for neither.
        /// `SelectionString`.
        selector: Option<Arc<Selector>>,
    },
    /// Open a topic for publications; 2046 for anything else. Reply: [`crate::Reply::Opened`].
    OpenTopic {
        /// Which.
        name: TopicName,
        /// What for.
        options: OpenOptions,
    },
    /// Subscribe to topics. Reply: [`crate::Reply::Subscribed`], once retained publications are on the subscription's queue.
    Subscribe(Box<Subscribe>),
    /// Give a subscription the retained publications of its topics again; 2437 if there are none. Reply:
    /// [`crate::Reply::PublicationsGiven`].
    RequestPublications {
        /// The handle of the subscription.
        handle: HandleId,
    },
    /// Give a subscription that a command has defined what was published and retained before; 2437 if there is nothing, 2428 if there is no
    /// such subscription. Reply: [`crate::Reply::PublicationsGiven`].
    GiveRetained {
        /// Its name.
        subscription: String,
    },
    /// Remove a subscription of an application: 2428 if there is none of the name, 2429 if an application has it open. Reply:
    /// [`crate::Reply::Done`].
    DeleteSubscription {
        /// Its name.
        name: String,
    },
    /// Remove the retained publication of a topic; 2437 if there is none. Reply: [`crate::Reply::Done`].
    ClearRetained {
        /// The topic string.
        topic: String,
        /// Who, for the account.
        who: String,
    },
    /// Subscriptions, topics that are open, and retained publications. Reply: [`crate::Reply::Topics`].
    TopicStatus,
    /// Close a handle: a message that it has locked is free again. Reply: [`crate::Reply::Closed`].
    Close {
        /// The handle.
        handle: HandleId,
        /// What becomes of a dynamic queue. 2045 if it does not go with the queue, 2055 if messages are in its way; the handle
        /// stays open then.
        option: CloseOption,
    },
    /// Ask for attributes. Reply: [`crate::Reply::Inquired`], or [`crate::Reply::InquiredQueueManager`].
    Inquire {
        /// The handle, open for inquire; `None` asks for those of the queue manager.
        handle: Option<HandleId>,
    },
    /// Set attributes. 2067 for those that `MQSET` does not change, 2068 for those of other kinds of queue, and a reason of its
    /// own for each value that is not allowed. Reply: [`crate::Reply::Done`] for a dynamic queue, else
    /// [`crate::Reply::Alter`].
    Set {
        /// The handle, open for set.
        handle: HandleId,
        /// The attributes, by their MQSC keywords.
        attributes: Attributes,
    },
    /// The definitions of the dynamic queues. Reply: [`crate::Reply::DynamicQueues`].
    DynamicQueues,
    /// Every handle of a queue. Reply: [`crate::Reply::OpenQueues`].
    OpenQueues,
    /// Alter a dynamic queue; 2085 if there is none of the name. Reply: [`crate::Reply::Done`].
    AlterQueue {
        /// The queue.
        queue: QueueName,
        /// What changes.
        attributes: Attributes,
    },
    /// Free the message that a browse has locked; 2209 if it has none. Reply: [`crate::Reply::Done`].
    Unlock {
        /// The handle.
        handle: HandleId,
    },
    /// Begin a unit of work. An id that is open or has an outcome is refused. Reply: [`crate::Reply::Done`].
    Begin {
        /// Chosen by the caller, or at random by the listener.
        id: UnitOfWorkId,
    },
    /// Commit. Refused for a unit of work that is unknown, finished or another connection's (invariant A6); one that this id
    /// committed before is answered as then. Reply: [`crate::Reply::Done`].
    Commit {
        /// The unit of work.
        id: UnitOfWorkId,
    },
    /// Back out. Reply: [`crate::Reply::Done`].
    BackOut {
        /// The unit of work.
        id: UnitOfWorkId,
        /// Why, if the application says so.
        cause: Option<Box<BackOutCause>>,
    },
    /// Settle some of the messages that an open unit of work has locked: all of those named, or none if one is not among them
    /// (2034). Reply: [`crate::Reply::Done`].
    Settle {
        /// The unit of work that has them locked.
        of: UnitOfWorkId,
        /// The messages, by [`crate::Got::sequence`].
        messages: Vec<Sequence>,
        /// What becomes of them.
        settlement: Settlement,
        /// Why they are backed out, if the application says so.
        cause: Option<Box<BackOutCause>>,
    },
    /// A request on behalf of a remote application.
    Client(ClientRequest),
    /// How a unit of work ended. Reply: [`crate::Reply::UnitOfWork`].
    GetUnitOfWork {
        /// The unit of work.
        id: UnitOfWorkId,
    },
    /// Statistics of local queues. Reply: [`crate::Reply::Queues`].
    QueueStatistics {
        /// Only of those whose names begin so.
        beginning: String,
    },
    /// Remove every message of a queue. 2042 if a unit of work or a channel holds one, or somebody waits on it.
    /// Reply: [`crate::Reply::Cleared`], for a deep queue after some ticks. Later messages stay, and cancelling does not stop it.
    Clear {
        /// The queue.
        queue: QueueName,
        /// Who, for the account.
        who: String,
    },
    /// Close a queue before a change of its definition is proposed (rule U15): puts and gets fail with 2052 from now on. 2055 if it
    /// holds messages that are not purged; 2042 if somebody uses it. Reply: [`crate::Reply::Done`].
    CloseQueue {
        /// The queue.
        queue: QueueName,
        /// What is to become of it.
        closing: Closing,
        /// Who, for the account.
        who: String,
    },
    /// Open a closed queue again: its deletion was refused. Reply: [`crate::Reply::Done`].
    ReopenQueue {
        /// The queue.
        queue: QueueName,
    },
    /// A page of all messages of all queues, in order of queue id and sequence. Reply: [`crate::Reply::Dump`].
    Dump {
        /// Go on after this one.
        after: Option<(ObjectId, Sequence)>,
        /// Most items.
        limit: u32,
    },
    /// A page of the account. Reply: [`crate::Reply::Account`].
    Account {
        /// Go on after this number; 0 is from the start.
        after: u64,
        /// Only entries at or after this time.
        since: Timestamp,
        /// Most entries.
        limit: u32,
    },

    /// A page of the groups of dead messages. Reply: [`crate::Reply::DeadGroups`].
    DeadGroups {
        /// Go on after this one.
        after: Option<DeadGroupPlace>,
        /// Most groups.
        limit: u32,
    },
    /// A message on a queue with dead messages, or one that its queue holds back. Reply: [`crate::Reply::Dump`], empty if there is none.
    FindDead {
        /// `MsgId`.
        message_id: MessageId,
    },
    /// A page of an operator's move. Reply: [`crate::Reply::MovedPage`].
    Move(Box<Move>),
    /// Make a redrive job, which waits to be started. Reply: [`crate::Reply::Job`].
    PlanJob(Box<JobOrder>),
    /// Start, halt or end a redrive job. Reply: [`crate::Reply::Job`].
    ControlJob {
        /// Its number.
        id: u32,
        /// What is to be done.
        control: JobControl,
    },
    /// All redrive jobs. Reply: [`crate::Reply::Jobs`].
    Jobs,
    /// The alerts that are on. Reply: [`crate::Reply::Alerts`].
    Alerts,
    /// Dead-letter administration. Reply: [`crate::Reply::DeadLetters`].
    DeadLetters(Box<DeadLetterRequest>),
    /// A sending channel opens its transmission queue. A running instance of the same channel loses its hold: what it locked
    /// and did not prepare is released. Reply: [`crate::Reply::Sender`].
    OpenSender {
        /// The channel.
        channel: ChannelName,
        /// Its `XMITQ`.
        transmission_queue: QueueName,
    },
    /// The next messages for a channel, locked to it. Waits for the first one. Fast non-persistent ones are removed at once and
    /// are in no batch. Reply: [`crate::Reply::Transmissions`]; failure 2033 when the wait is over, 2016 if the transmission
    /// queue is inhibited for get.
    SenderGet {
        /// The channel.
        channel: ChannelName,
        /// Most messages.
        messages_max: u32,
        /// Stop after the message that crosses this many bytes.
        bytes_max: u64,
        /// Whether non-persistent messages travel fast.
        fast: bool,
        /// Until when to wait for the first; `None` is not at all.
        wait_until: Option<Timestamp>,
    },
    /// The batch is complete and will be confirmed: its messages and their numbers become durable before the answer, and stay
    /// locked until they are settled (rule U4). 9004 beyond [`ferrymq_types::BATCH_WINDOW_MAX`] batches in doubt. Reply:
    /// [`crate::Reply::Done`].
    PrepareBatch {
        /// The channel.
        channel: ChannelName,
        /// The batch: an id that was not used before.
        batch: UnitOfWorkId,
        /// Its messages, of those that the channel has locked. One that was dead-lettered or discarded meanwhile is left out;
        /// its number stays.
        messages: Vec<Sequence>,
        /// Number of its first message.
        first_number: u64,
        /// Number of its last message.
        last_number: u64,
    },
    /// The partner's last committed number, from a confirmation or an accepted bind: batches up to it leave the transmission
    /// queue in one write set; with `release`, later ones are locked no longer (rules U4 to U6). A number below what was
    /// confirmed, above what was sent, or inside a batch is refused with 9005 and changes nothing.
    /// Reply: [`crate::Reply::Sender`].
    SettleSender {
        /// The channel.
        channel: ChannelName,
        /// The generation that the number belongs to.
        generation: u64,
        /// The number.
        last_committed: u64,
        /// `LUWID` that the partner committed last.
        last_batch: UnitOfWorkId,
        /// Who the partner is. Another id than before, with numbers that were confirmed or batches in doubt, is refused with 9005.
        partner: (QueueManagerName, QueueManagerId),
        /// Whether what the partner does not have is released: at a bind.
        release: bool,
    },
    /// Move a message that a channel cannot deliver from its transmission queue to the dead-letter queue of this queue
    /// manager, in one write set: its transmission header goes, a dead-letter header comes, and the exception report that its
    /// putter asked for is put. The batch that holds it, in doubt or not, goes on without it. Failure: the reason why the
    /// dead-letter queue cannot take it. Reply: [`crate::Reply::Done`].
    SenderDeadLetter {
        /// The channel.
        channel: ChannelName,
        /// The message.
        sequence: Sequence,
        /// Why.
        reason: ReasonCode,
        /// Whether a report that was asked for is put.
        report: bool,
    },
    /// Discard a message that a channel cannot deliver, with an account entry. Reply: [`crate::Reply::Done`].
    SenderDiscard {
        /// The channel.
        channel: ChannelName,
        /// The message.
        sequence: Sequence,
        /// Why.
        reason: ReasonCode,
    },
    /// The channel ends: what it locked and did not prepare goes back to its place (without a backout count: a channel is no
    /// application). Reply: [`crate::Reply::Done`].
    CloseSender {
        /// The channel.
        channel: ChannelName,
    },
    /// `RESET CHANNEL` of a sender: a new generation, whose first message has this number. While the channel is open it waits
    /// for the next start with nothing in doubt. 4025 while the channel rests with a batch in doubt: resolve it first. Reply:
    /// [`crate::Reply::Done`].
    ResetSender {
        /// The channel.
        channel: ChannelName,
        /// `SEQNUM`, from 1.
        number: u32,
    },
    /// `RESET CHANNEL` of a receiver: each sender that is known here must go on with this number at its next bind, and what was
    /// committed here counts no more. 3065 if no sender is known and the number is not 1, with which every new sender begins.
    /// Reply: [`crate::Reply::Done`].
    ResetReceiver {
        /// The channel.
        channel: ChannelName,
        /// `SEQNUM`, from 1, as `SEQWRAP` shows it.
        number: u32,
    },
    /// `RESOLVE CHANNEL`: messages of batches in doubt that the partner has leave the transmission queue, the others are available
    /// on it again. 4031 while the channel is open. Nothing in doubt is no failure. Reply: [`crate::Reply::Done`].
    ResolveSender {
        /// The channel.
        channel: ChannelName,
        /// What the partner has.
        resolution: Resolution,
    },
    /// A sender has bound to a receiving channel here: from now on only this connection may commit for it (rule U5); what an
    /// older one put and did not commit is backed out. Reply: [`crate::Reply::Receiver`].
    OpenReceiver {
        /// The channel.
        channel: ChannelName,
        /// The sender's queue manager.
        sender: QueueManagerId,
        /// Its name.
        sender_name: QueueManagerName,
        /// The sender's generation. An older one than was seen is refused with 9005.
        generation: u64,
        /// What the sender says of its numbers.
        claim: SenderClaim,
    },
    /// Put what came in through a channel, one after another, until one put fails: that one is the receiver's to deliver by
    /// itself. Reply: [`crate::Reply::PutsDone`].
    PutReceived {
        /// The unit of work of a batch that begins with these messages. If it cannot begin, nothing is put.
        begin: Option<UnitOfWorkId>,
        /// The messages, in order; those of a batch name its unit of work.
        puts: Vec<Put>,
    },
    /// Commit a batch: the messages that were put under `batch`, and the channel's last number, in one write set. Only if this
    /// connection's bind is the newest and `first_number` is the last committed + 1, else 9006 or 9005 and the batch is backed
    /// out (rule U5). Reply: [`crate::Reply::Done`].
    CommitReceived {
        /// The channel.
        channel: ChannelName,
        /// The sender's queue manager.
        sender: QueueManagerId,
        /// `LUWID`: the unit of work that the messages were put in; it is begun by the receiver with
        /// [`Request::PutReceived`] or [`Request::Begin`].
        batch: UnitOfWorkId,
        /// Number of the first message.
        first_number: u64,
        /// Number of the last message.
        last_number: u64,
    },
    /// Account for a message that a receiver discards. It was never on a queue here. Reply: [`crate::Reply::Done`].
    ReceiverDiscard {
        /// The channel.
        channel: ChannelName,
        /// The message.
        message_id: MessageId,
        /// Where it was going.
        queue: QueueName,
        /// Why.
        reason: AccountReason,
        /// The unit of work that the entry belongs to; `None` for a fast message.
        syncpoint: Option<UnitOfWorkId>,
    },
    /// Mark a channel as stopped by an operator, or no longer. Reply: [`crate::Reply::Done`].
    SetChannelStopped {
        /// The channel.
        channel: ChannelName,
        /// Whether it is.
        stopped: bool,
    },
    /// Mark a channel as one that runs, and is to run again when the queue manager starts, or no longer. [`Request::OpenSender`]
    /// does that too. One that is stopped stays so. Reply: [`crate::Reply::Done`].
    SetChannelStarted {
        /// The channel.
        channel: ChannelName,
        /// Whether it is.
        started: bool,
    },
    /// What is remembered of all channels. Reply: [`crate::Reply::Channels`].
    ChannelRows,
}

/// What an operator knows of the batches that a channel has in doubt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resolution {
    /// The partner has none of them.
    BackOut,
    /// The partner has it. 4025 if there are several: it may have some of them.
    Commit,
    /// This is the last one that the partner has. 9005 if it is neither in doubt nor the one that was confirmed last.
    CommitUpTo(UnitOfWorkId),
}

/// What a sender says of its numbers when it binds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SenderClaim {
    /// The number before the first one of its generation.
    pub start: u64,
    /// The last one that was confirmed.
    pub last_confirmed: u64,
    /// The last one whose confirmation may have been asked for.
    pub last_sent: u64,
    /// `LUWID` of the batch that was confirmed last.
    pub last_batch: UnitOfWorkId,
    /// The number after `last_confirmed`, as `SEQWRAP` shows it.
    pub next_shown: u32,
}

/// How a sending channel is, the best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum ChannelHealth {
    /// It runs, or it will when a message comes.
    #[default]
    Ready,
    /// It did not reach its partner, and tries again.
    Retrying,
    /// An operator stopped it.
    Stopped,
}
