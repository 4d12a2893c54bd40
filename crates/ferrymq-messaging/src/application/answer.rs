//! What an application is told.

use bytes::Bytes;
use ferrymq_engine::{BackoutResult, Got, JmsSubscription, Opened, PutDone, Reply, Subscribed};
use ferrymq_proto::status::CallError;
use ferrymq_types::{MessageId, QueueName, ReasonCode, UnitOfWorkId};

/// The answer to a call of a session.
#[derive(Debug)]
pub enum Answer {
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
    /// The messages of a [`super::Call::BrowsePage`] that found some.
    BrowsePage(Vec<Got>),
    /// The next messages of a consumer. Each is settled by its sequence.
    Deliveries(Vec<Got>),
    /// A fetch met a [passing condition](pauses_readers). The consumer goes on, and may fetch again later.
    Paused(ReasonCode),
    /// A waiting fetch has ended: its JMS consumer holds the key of the next message, and has settled nothing for a second.
    AwaitsSettlement,
    Begun(UnitOfWorkId),
    BackedOut(Vec<BackoutResult>),
    /// With a warning, or [`ReasonCode::NONE`].
    Done(ReasonCode),
    Failed(CallError),
}

/// The result of a get or a browse.
#[derive(Debug)]
pub enum Found {
    Message(Shown),
    /// A selector looked at this many messages.
    Nothing {
        examined: u64,
    },
}

/// A message as its reader wants it.
#[derive(Debug)]
pub struct Shown {
    pub got: Got,
    /// Bytes of its data before it was cut, if it was.
    pub(crate) whole_length: Option<u32>,
    /// Finds a browsed message again; empty after a get.
    pub token: Bytes,
}

/// Whether a get or a browse that failed for this reason and object may succeed later through the same handle.
pub(crate) fn pauses_readers(reason: ReasonCode, object: Option<&str>) -> bool {
    let is_poison_queue = |name| QueueName::new(name).is_ok_and(|it| it.is_poison_queue());
    match reason {
        ReasonCode::GET_INHIBITED => !object.is_some_and(is_poison_queue),
        ReasonCode::LIMIT_EXCEEDED
        | ReasonCode::Q_SPACE_NOT_AVAILABLE
        | ReasonCode::STORAGE_MEDIUM_FULL
        | ReasonCode::STORAGE_NOT_AVAILABLE
        | ReasonCode::SYNCPOINT_LIMIT_REACHED => true,
        _ => false,
    }
}
