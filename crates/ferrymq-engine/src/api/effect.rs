//! What comes out of the engine.

use std::sync::Arc;

use ferrymq_deadletter::{Alert, DeadLetterAction};
use ferrymq_objects::Queue;
use ferrymq_types::{
    AccountEntry, ChannelName, CorrelationId, Message, MessageId, ObjectId, ObjectName, Position,
    Priority, QueueName, ReasonCode, ReceiverRow, SenderRow, Sequence, Timestamp, WriteSet,
};

use super::input::{FetchId, HandleId, RequestId};
use super::reading::Presentation;
use super::reply::Reply;

/// What the caller is to do, in order.
#[derive(Debug)]
pub enum Effect {
    /// Append this to the journal. Positions come in order, without a gap.
    Write(WriteSet),
    /// Answer a request, once `after` is durable; [`Position::ZERO`]: at once (rule U7).
    Reply {
        /// The request.
        id: RequestId,
        /// The highest position that the answer shows.
        after: Position,
        /// The answer.
        reply: Result<Reply, Failure>,
    },
    /// Read a stored message and come back with [`crate::Input::Fetched`].
    Fetch {
        /// The number of the fetch.
        fetch: FetchId,
        /// The queue.
        queue: ObjectId,
        /// The place.
        sequence: Sequence,
    },
    /// Read rows of messages, without their bodies, and come back with [`crate::Input::RowsRead`].
    ReadRows {
        /// The number of the read.
        fetch: FetchId,
        /// The queue.
        queue: ObjectId,
        /// The places; no more than 256.
        sequences: Vec<Sequence>,
    },
    /// Read stored messages that will be wanted soon, beside the fetches, and come back with [`crate::Input::ReadAhead`].
    ReadAhead {
        /// The queue.
        queue: ObjectId,
        /// The places, in the order of delivery; no more than 256.
        sequences: Vec<Sequence>,
    },
    /// Write these non-persistent messages aside, not to the journal, and come back with [`crate::Input::Spilled`]. From then on
    /// a [`Effect::Fetch`] or [`Effect::ReadAhead`] may ask for them, until they are forgotten or the queue manager stops.
    Spill {
        /// Places, none of them used twice, and messages.
        messages: Vec<(Sequence, Arc<Message>)>,
    },
    /// Messages that were written aside are not wanted any more.
    Forget {
        /// Their places.
        sequences: Vec<Sequence>,
    },
    /// Tell operators; becomes a log line, a metric or an event message. Once `after` is durable.
    Report {
        /// The highest position that the event shows.
        after: Position,
        /// What happened.
        event: Event,
    },
}

/// Something that an operator may want to know.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A message can be transmitted and no channel has the queue open: its trigger is due.
    TransmissionQueueTriggered {
        /// The transmission queue.
        queue: QueueName,
        /// `TRIGDATA`, if it names a channel.
        channel: Option<ChannelName>,
    },
    /// The initiation queue could not take a trigger message.
    TriggerNotDelivered {
        /// The queue whose trigger fired.
        queue: QueueName,
        /// Where the trigger message was going.
        initiation_queue: QueueName,
        /// Why it could not.
        reason: ReasonCode,
        /// Whether the dead-letter queue took it; if not, it is gone.
        dead_lettered: bool,
    },
    /// An event queue does not take an event message; those that follow are dropped in silence.
    EventDropped {
        /// The event queue.
        queue: &'static str,
        /// Why.
        reason: ReasonCode,
    },
    /// An event queue takes event messages again.
    EventsDropped {
        /// The event queue.
        queue: &'static str,
        /// Event messages that it did not take.
        dropped: u64,
    },
    /// A message left by another way than a committed get.
    Accounted(Arc<AccountEntry>),
    /// A message cannot be read: it stays.
    Damaged {
        /// The queue.
        queue: QueueName,
        /// The place.
        sequence: Sequence,
        /// What is wrong, with file and position.
        what: String,
    },
    /// A get or a browse with a selector has judged many messages: more than 10,000.
    LongSelection {
        /// The queue.
        queue: QueueName,
        /// How many, so far.
        examined: u64,
    },
    /// A queue is full.
    QueueFull {
        /// The queue.
        queue: QueueName,
    },
    /// A message is to leave its queue because it failed or expired, and no queue takes it: it stays, gets pass it over, and the
    /// move is tried again every minute (invariants B3, B5).
    MessageHeld {
        /// The queue.
        queue: QueueName,
        /// The place.
        sequence: Sequence,
        /// `MsgId`.
        message_id: MessageId,
        /// Why it is to leave.
        failed: ReasonCode,
        /// Why no queue takes it.
        reason: ReasonCode,
    },
    /// A rule that only observes would have done something with a dead message.
    RuleObserved {
        /// The rule.
        rule: ObjectName,
        /// What it says.
        action: DeadLetterAction,
        /// The queue where the message is.
        queue: QueueName,
        /// `MsgId`.
        message_id: MessageId,
    },
    /// Operators are to look at a queue with dead messages, or no more.
    Alert {
        /// The queue.
        queue: QueueName,
        /// What is wrong.
        alert: Alert,
        /// Whether it is wrong now, or was.
        raised: bool,
        /// Dead messages on the queue.
        dead: u64,
    },
    /// Nothing happened in a unit of work for too long: it was backed out.
    UnitTimedOut {
        /// Whose it was.
        application: String,
        /// Messages that were got in it and are to be had again, or have left their queue.
        messages: u64,
    },
    /// A redrive job stopped by itself.
    JobStopped {
        /// The job.
        job: u32,
        /// Why.
        reason: ReasonCode,
    },
    /// Rows name a queue that no definition knows: kept, not served (rule U15).
    UnknownQueue {
        /// The id.
        queue: ObjectId,
        /// The name when it was made.
        name: QueueName,
        /// Messages on it.
        messages: u64,
    },
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The reason code.
    pub reason: ReasonCode,
    /// The object concerned, if any.
    pub object: Option<String>,
    /// A sentence for the caller, in place of the reason code's general one.
    pub explanation: Option<String>,
}

impl Failure {
    /// A failure without an explanation.
    #[must_use]
    pub const fn new(reason: ReasonCode, object: Option<String>) -> Self {
        Self {
            reason,
            object,
            explanation: None,
        }
    }

    /// A failure that concerns `object`.
    #[must_use]
    pub fn of(reason: ReasonCode, object: &impl ToString) -> Self {
        Self::new(reason, Some(object.to_string()))
    }

    /// Sets the explanation.
    #[must_use]
    pub fn explained(mut self, text: &str) -> Self {
        self.explanation = Some(text.to_owned());
        self
    }
}

impl From<ReasonCode> for Failure {
    fn from(reason: ReasonCode) -> Self {
        Self::new(reason, None)
    }
}

/// A put that took effect (or, in a unit of work, will).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutDone {
    /// `MsgId`.
    pub message_id: MessageId,
    /// `CorrelId`.
    pub correlation_id: CorrelationId,
    /// `GroupId`, all zeros for none.
    pub group_id: CorrelationId,
    /// `MsgSeqNumber`.
    pub message_sequence_number: u32,
    /// [`ReasonCode::NONE`], or the reason of a warning.
    pub warning: ReasonCode,
    /// `ResolvedQName`.
    pub resolved_queue: String,
    /// `ResolvedQMgrName`.
    pub resolved_queue_manager: String,
}

/// A queue is open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Opened {
    /// By which it is used.
    pub handle: HandleId,
    /// `ResolvedQName`.
    pub resolved_queue: String,
    /// `ResolvedQMgrName`.
    pub resolved_queue_manager: String,
}

/// The attributes of a queue, and what is on it now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inquired {
    /// Its definition.
    pub queue: Box<Queue>,
    /// `CurrentQDepth`; `None` if it is no local queue.
    pub depth: Option<u64>,
    /// `OpenInputCount`: handles.
    pub inputs: u32,
    /// `OpenOutputCount`: handles.
    pub outputs: u32,
}

/// A message that was got.
#[derive(Debug, Clone)]
pub struct Got {
    /// The message. `expires_at` is as put: what is left is the listener's to compute.
    pub message: Arc<Message>,
    /// Backouts on its queue: with [`ferrymq_types::MessageDescriptor::backouts`], `BackoutCount`.
    pub backout_count: u32,
    /// Its place on the queue.
    pub sequence: Sequence,
    /// [`ReasonCode::NONE`], or the reason of a warning.
    pub warning: ReasonCode,
    /// Messages that were judged by a selector up to this one; 0 without a selector.
    pub examined: u64,
    /// Where the getter has its properties.
    pub presentation: Presentation,
}

/// Where a browse is. Good for one run of the queue manager (rule U16).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cursor {
    /// Priority of the message, or 0 on a FIFO queue.
    pub priority: Priority,
    /// Its place.
    pub sequence: Sequence,
}

/// A message that was looked at.
#[derive(Debug, Clone)]
pub struct Browsed {
    /// The message.
    pub message: Arc<Message>,
    /// As [`Got::backout_count`].
    pub backout_count: u32,
    /// Where to go on.
    pub cursor: Cursor,
    /// As [`Got::examined`].
    pub examined: u64,
    /// As [`Got::presentation`].
    pub presentation: Presentation,
}

/// A message for a channel.
#[derive(Debug, Clone)]
pub struct Transmission {
    /// Its place on the transmission queue.
    pub sequence: Sequence,
    /// The message as it is on the transmission queue, transmission header included.
    pub message: Arc<Message>,
    /// Whether it travels fast: it is removed already.
    pub fast: bool,
}

/// What a sending channel needs to bind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SenderState {
    /// Its row.
    pub row: SenderRow,
    /// Number of the last message whose confirmation was, or may have been, asked for.
    pub last_sent: u64,
}

/// What a receiving channel answers a bind with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceiverState {
    /// Its row, as durable; with number 0 if nothing of this generation was committed.
    pub row: ReceiverRow,
}

/// What a page of an operator's move came to.
#[derive(Debug, Clone, Default)]
pub struct MovedPage {
    /// Messages that were looked at.
    pub examined: u64,
    /// Of these, they are meant.
    pub matched: u64,
    /// Of these, they were moved, or would be.
    pub moved: u64,
    /// Messages that somebody has in hand, or that cannot be read: not looked at.
    pub skipped: u64,
    /// Those that are meant and cannot be moved, and why.
    pub refused: Vec<(MessageId, ReasonCode)>,
    /// The result for each message that was tried, if the filter has positions.
    pub results: Vec<(Sequence, Result<(), ReasonCode>)>,
    /// Those that are meant, if they stay ([`crate::MoveTo::Here`]).
    pub found: Vec<DumpItem>,
    /// Why a job waits before the next message.
    pub waits_for: Option<ReasonCode>,
    /// `CURDEPTH` of the queue, before anything of the page left it.
    pub depth: u64,
    /// Where the next page goes on.
    pub next: Sequence,
    /// Where the move ends.
    pub last: Sequence,
    /// Whether there is no more.
    pub end: bool,
}

/// A line of a dump.
#[derive(Debug, Clone)]
pub struct DumpItem {
    /// The queue's id and name.
    pub queue: (ObjectId, QueueName),
    /// The place.
    pub sequence: Sequence,
    /// Whether a unit of work or a channel holds it.
    pub held: bool,
    /// As [`Got::backout_count`].
    pub backout_count: u32,
    /// The message, if it is in memory; else the store's reader has it.
    pub message: Option<Arc<Message>>,
    /// What rules say of it, if it was found on a queue that they are for ([`crate::MoveTo::Here`]).
    pub ruling: Option<Box<Ruling>>,
}

/// What rules say of a dead message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ruling {
    /// The rule that decides; `None`: there is none for it.
    pub rule: Option<ObjectName>,
    /// What is done with it next, and when; `None`: it stays for an operator.
    pub next: Option<(Timestamp, &'static str)>,
}
