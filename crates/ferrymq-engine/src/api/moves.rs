//! Requests to move, retry, edit or remove messages.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrymq_selector::Selector;
use ferrymq_types::{
    CorrelationId, MessageId, MoveExpiry, Properties, QueueManagerName, QueueName, ReasonCode,
    Sequence, Timestamp,
};

/// Where an operator's move leads.
#[derive(Debug, Clone, PartialEq)]
pub enum MoveTo {
    /// Each message to the queue where it failed.
    Origin,
    /// All to this queue.
    Queue(QueueName),
    /// All to a queue of any queue manager.
    Forward {
        /// The queue.
        queue: QueueName,
        /// Its queue manager; `None` is this one.
        queue_manager: Option<QueueManagerName>,
        /// Whether they keep a dead-letter header.
        header: bool,
    },
    /// Nowhere: they are removed, with an account entry each.
    Nowhere {
        /// For so long they can be brought back; zero: they are gone for good.
        undo: Duration,
    },
    /// Back to where they were removed.
    Back,
    /// On its way again as an operator changed it; the old one is removed.
    Edited(Box<Edited>),
    /// They stay where they are, and the answer has them.
    Here,
}

/// A message as an operator changed it.
#[derive(Debug, Clone, PartialEq)]
pub struct Edited {
    /// Where it goes; `None`: to where it failed.
    pub to: Option<QueueName>,
    /// Its data.
    pub body: Bytes,
    /// Its properties.
    pub properties: Properties,
    /// For so long the old one can be brought back.
    pub undo: Duration,
}

/// Which messages of a queue are meant: those that fit all that is given.
#[derive(Debug, Clone, Default)]
pub struct MoveFilter {
    /// `MsgId`.
    pub message_id: Option<MessageId>,
    /// `CorrelId`.
    pub correlation_id: Option<CorrelationId>,
    /// The queue where they failed.
    pub origin: Option<QueueName>,
    /// Why they failed.
    pub reason: Option<ReasonCode>,
    /// What causes that are alike have in common; 0 means dead messages of which no cause is known.
    pub cause_hash: Option<u64>,
    /// They died at this time or later; of messages that did not, they were put.
    pub since: Option<Timestamp>,
    /// They died before this time; of messages that did not, they were put.
    pub until: Option<Timestamp>,
    /// They satisfy it.
    pub selector: Option<Arc<Selector>>,
    /// They are at one of these places.
    pub places: Option<BTreeSet<Sequence>>,
}

/// A page of an operator's move.
#[derive(Debug, Clone)]
pub struct Move {
    /// From this queue.
    pub from: QueueName,
    /// To there.
    pub to: MoveTo,
    /// These messages.
    pub filter: MoveFilter,
    /// Behind this place: where the page before ended.
    pub after: Sequence,
    /// Up to this place, as the first page said; `None` is the first page.
    pub last: Option<Sequence>,
    /// Messages that are looked at, at most; no more than 256.
    pub examined_max: u32,
    /// Messages that are moved, at most; at least one.
    pub moved_max: u32,
    /// Nothing is moved: the answer is what would be.
    pub dry_run: bool,
    /// Their expiry, if they are sent on their way again.
    pub expiry: MoveExpiry,
    /// Who asks, for the account.
    pub who: String,
    /// Cycles of the dead-letter service that are over count on; else they begin anew.
    pub keeps_cycles: bool,
    /// The job that asks.
    pub job: Option<u32>,
}

/// What can be done with a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobControl {
    /// It begins, or goes on.
    Start,
    /// It halts until it is started again.
    Pause,
    /// It ends: what has not gone stays.
    Cancel,
    /// It ends, and messages that nobody has got yet are taken back.
    Undo,
}

/// The queue where messages are that were removed and can be brought back.
pub const REMOVED_QUEUE: &str = "SYSTEM.REMOVED.MESSAGES";

/// The dead-letter queue for failed messages that no other queue accepts, and that their own queue cannot keep safe.
pub const FALLBACK_QUEUE: &str = "SYSTEM.FALLBACK.DEAD.LETTERS";
