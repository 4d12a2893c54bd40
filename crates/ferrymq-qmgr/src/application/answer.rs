//! What an application is told.

use bytes::Bytes;
use ferrymq_engine::{BackoutResult, Got, JmsSubscription, Opened, PutDone, Reply, Subscribed};
use ferrymq_proto::status::CallError;
use ferrymq_types::{MessageId, ReasonCode, UnitOfWorkId};

/// The answer to a call of a session.
#[derive(Debug)]
pub(crate) enum Answer {
    Opened(Opened),
    Subscribed(Box<Subscribed>),
    Subscription(Box<JmsSubscription>),
    /// The number of retained publications that were sent.
    Publications(u32),
    /// The engine's reply, and the names that the call asked for.
    Inquired(Reply, Vec<String>),
    Put(PutDone),
    BriefPut(MessageId),
    Found(Found),
    /// The next messages of a consumer. Each is settled by its sequence.
    Deliveries(Vec<Got>),
    Begun(UnitOfWorkId),
    BackedOut(Vec<BackoutResult>),
    /// With a warning, or [`ReasonCode::NONE`].
    Done(ReasonCode),
    Failed(CallError),
}

/// The result of a get or a browse.
#[derive(Debug)]
pub(crate) enum Found {
    Message(Shown),
    /// A selector looked at this many messages.
    Nothing {
        examined: u64,
    },
}

/// A message as its reader wants it.
#[derive(Debug)]
pub(crate) struct Shown {
    pub(crate) got: Got,
    /// Bytes of its data before it was cut, if it was.
    pub(crate) whole_length: Option<u32>,
    /// Finds a browsed message again; empty after a get.
    pub(crate) token: Bytes,
}
