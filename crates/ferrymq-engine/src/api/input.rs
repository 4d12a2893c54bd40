//! What goes into the engine.

use std::sync::Arc;

use bytes::Bytes;
use ferrymq_objects::status::ConnectionId;
use ferrymq_objects::{Binding, QueueManager};
use ferrymq_types::{
    ChannelName, Message, MessageDescriptor, MessageRow, ObjectId, PcfMessage, Persistence,
    Priority, QueueManagerName, QueueName, ReasonCode, Sequence, Timestamp, UnitOfWorkId,
};

use super::request::Request;
use super::topics::TopicName;

/// A request, numbered by the caller; its [`crate::Effect::Reply`] carries the number. Never used twice in one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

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
    /// Requests of one connection, in order. Waiting gets are served after the last request, so that they receive one batch.
    Requests {
        /// Who asks.
        connection: ConnectionId,
        /// What, with the numbers of the requests.
        requests: Vec<(RequestId, Request)>,
    },
    /// An application has connected. A connection without this input is internal, such as a channel's.
    Connected {
        /// The connection.
        connection: ConnectionId,
        /// What the application calls itself.
        application: String,
    },
    /// An event or statistics message from the runtime, to be put on its queue.
    PublishEvent(Box<PcfMessage>),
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

/// The puts and joins of a unit of work that have failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct FailedCalls {
    /// Those that the application has seen.
    pub seen: u32,
    /// Those that never reached the engine.
    pub outside: u32,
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

/// The puts of applications that an engine accepts. The others fail with 2071, as do imports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PutAdmission {
    /// All.
    #[default]
    All,
    /// Those in a unit of work that has got a message, so that an application which forwards or replies can drain its queue.
    AfterGet,
    /// None.
    None,
}
