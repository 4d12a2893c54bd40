//! What an application asks for. Unit-of-work ids are the application's own, also inside the engine's types.

use std::time::Duration;

use bytes::Bytes;
use ferrymq_conversion::Representation;
use ferrymq_engine::{
    BackOutCause, BranchEnd, Browse, CloseOption, Failure, Get, HandleId, InputUse,
    JmsSubscription, ObjectName, OpenOptions, Put, Settlement, Subscribe, TopicName, Xid,
};
use ferrymq_objects::{Attributes, Authority};
use ferrymq_runtime::answers::CallUnit;
use ferrymq_types::{QueueName, Sequence, UnitOfWorkId};

/// A call of a session. The listener numbers it, and its [`super::Answer`] has the same number.
#[derive(Debug)]
pub enum Call {
    Open(OpenCall),
    OpenTopic(TopicName, OpenOptions),
    Close(HandleId, CloseOption),
    Subscribe(Box<Subscribe>),
    /// Creates, resumes or joins a subscription by the rules of JMS.
    AttachSubscription(Box<JmsSubscription>),
    /// Asks for the terms of a durable JMS subscription.
    FindSubscription(String),
    Unsubscribe(String),
    RequestPublications(HandleId),
    /// Named attributes of an open queue, or else of the queue manager.
    Inquire(Option<HandleId>, Vec<String>),
    Set(HandleId, Attributes),
    Put(PutCall),
    /// A put whose body of this length follows in chunks with the same number.
    Upload(PutCall, u32),
    Chunk(Bytes),
    Get(ReadCall<Get>),
    Browse(ReadCall<Browse>),
    /// Browses up to so many messages, without a lock or marks. It waits only for the first.
    BrowsePage(ReadCall<Browse>, u32),
    Unlock(HandleId),
    /// Starts a consumer, which is known by the call's number. It is answered with deliveries, and last with an error.
    Consume(ConsumeCall),
    /// Lets a consumer have more messages. Not answered.
    Credit {
        consumer: u64,
        credit: u32,
        /// How many of its messages the application has been given so far.
        shown: u64,
    },
    /// Asks once for so many messages at most. The consumer is answered with deliveries, which may be none.
    Fetch {
        consumer: u64,
        messages: u32,
        waits: bool,
    },
    /// Ends the wait of a consumer's fetch. Not answered.
    Interrupt(u64),
    /// Returns prefetched messages. If the application perhaps had them, the attempt counts.
    Return {
        consumer: u64,
        deliveries: Vec<Sequence>,
        perhaps_shown: bool,
    },
    /// Ends a consumer, and returns what it has not settled before any later call takes effect. Not answered.
    Leave {
        consumer: u64,
        perhaps_shown: bool,
    },
    /// Creates a permanent queue from a model, unless it exists. The caller needs the authority for both.
    CreateQueue {
        name: QueueName,
        model: QueueName,
        wanted: Authority,
    },
    Settle(SettleCall),
    /// Without an id the unit of work is given one.
    Begin(Option<UnitOfWorkId>),
    Commit(UnitOfWorkId),
    /// In place of a commit: stores the unit of work as an XA branch of the user, or else backs it out.
    Prepare(UnitOfWorkId, Xid),
    /// In place of a commit: moves the first unit of work into the second, which any connection of the user may have open.
    Merge(UnitOfWorkId, UnitOfWorkId),
    EndBranch(Xid, BranchEnd),
    BackOut(UnitOfWorkId, Option<Box<BackOutCause>>),
    /// Ends the waiting call or the consumer with this number, or acknowledges that call's error. Not answered.
    Cancel(u64),
    /// The following calls belong to this lane; the first is 0. No acknowledgement or commit passes a waiting put of its own lane.
    /// Not answered.
    Lane(u16),
    /// A call that the listener could not translate. It is answered with this failure.
    Invalid {
        why: Failure,
        /// The unit of work that now lacks a put or a join.
        adds_to: Option<UnitOfWorkId>,
    },
}

impl Call {
    /// The unit of work that the call names.
    pub(super) fn unit(&self) -> Option<CallUnit> {
        let (id, adds_work) = match self {
            Self::Put(call) | Self::Upload(call, _) => match call.put.syncpoint {
                None => (call.put.token, false),
                syncpoint => (syncpoint, true),
            },
            Self::Settle(call) => match call.settlement {
                Settlement::Commit(id) | Settlement::BackOut(id) => (id, false),
                Settlement::Join(id) => (Some(id), true),
            },
            Self::Get(call) => (call.request.syncpoint, false),
            Self::Begin(id) => (*id, false),
            Self::Commit(id) | Self::Prepare(id, _) | Self::Merge(id, _) | Self::BackOut(id, _) => {
                (Some(*id), false)
            }
            Self::Invalid { adds_to, .. } => (*adds_to, true),
            _ => return None,
        };
        id.map(|id| CallUnit { id, adds_work })
    }
}

#[derive(Debug)]
pub struct OpenCall {
    pub name: ObjectName,
    /// `may_delete` is decided by the caller's authority.
    pub options: OpenOptions,
    /// `DynamicQName`, if `name` is a model queue.
    pub dynamic_name: String,
    /// Empty is none.
    pub selector: String,
}

#[derive(Debug)]
pub struct PutCall {
    /// Without a header. Its times, and the context fields that `context` does not leave to the application, are replaced.
    pub put: Box<Put>,
    pub expiry: Option<Duration>,
    pub delay: Duration,
    /// Unless there is a warning, a session answers with the message id alone.
    pub brief: bool,
    /// The listener has verified the AMQP `user-id` of the message.
    pub is_user_id_checked: bool,
    /// The time since its first attempt, if the client says that it is a repeat. The listener checks it.
    pub repeat_age: Option<Duration>,
}

/// A get or a browse.
#[derive(Debug)]
pub struct ReadCall<R> {
    /// Its selector, wait and sequence to match are replaced by the fields below.
    pub request: R,
    /// Empty is none.
    pub selector: String,
    pub wait: Wait,
    /// The token of the only message that is wanted; empty is none.
    pub token: Bytes,
    pub convert: Option<Representation>,
    /// Bytes of data that the listener can deliver. Data is never cut to this length.
    pub data_max: Option<u32>,
}

/// How long a get or a browse waits for a message.
#[derive(Debug, Clone, Copy)]
pub enum Wait {
    /// At most half a day.
    For(Duration),
    UntilCancelled,
}

#[derive(Debug)]
pub struct ConsumeCall {
    /// Its wait and its syncpoint do not count.
    pub get: ReadCall<Get>,
    /// How the queue is opened, unless the source is a handle.
    pub input: InputUse,
    /// Messages stay locked until they are settled. Otherwise they are removed before they are delivered.
    pub settles: bool,
    /// [`Call::Credit`] tells which messages the application was given. The others do not count as failed.
    pub tells_shown: bool,
    /// The client prefetches and does not report what it showed: a message that it has not settled keeps its last attempt. With
    /// `tells_shown`, it settles each message as it shows it. It gets messages by [`Call::Fetch`] alone.
    pub fetches: bool,
    /// It fetches for a JMS session, which is transacted if it `tells_shown`.
    pub is_jms: bool,
    /// An earlier consumer of that JMS session. The two hold their keys together.
    pub shares_keys_with: Option<u64>,
    pub credit: u32,
}

#[derive(Debug)]
pub struct SettleCall {
    pub consumer: u64,
    pub deliveries: Vec<Sequence>,
    pub settlement: Settlement,
    pub cause: Option<Box<BackOutCause>>,
    /// Credit that the consumer gains once these messages are settled.
    pub credit: u32,
}
