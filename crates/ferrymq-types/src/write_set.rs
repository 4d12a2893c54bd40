//! The write set: what one step of a queue manager changed, as absolute values, so that applying it twice is harmless.

use std::sync::Arc;

use bytes::Bytes;

use crate::{
    AccountEntry, AttributeValue, BodyId, ChannelName, CorrelationId, JobRow, MessageDescriptor,
    MessageId, ObjectId, Position, QueueManagerId, QueueManagerName, QueueName, Rejection,
    Sequence, Timestamp, UnitOfWorkId,
};

/// The state changes that one engine step made: applied as a whole or not at all.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteSet {
    /// Its ordinal; positions rise by one without a gap.
    pub position: Position,
    /// The changes, in order.
    pub changes: Vec<Change>,
}

/// One change of one row. All values are absolute (rule U13).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// A persistent message is on a queue.
    SetMessage {
        /// The queue.
        queue: ObjectId,
        /// Its place.
        sequence: Sequence,
        /// Everything but the body.
        row: Box<MessageRow>,
    },
    /// A message left a queue. Its delivery count goes with it; its body goes by [`Change::DeleteBody`].
    DeleteMessage {
        /// The queue.
        queue: ObjectId,
        /// Its place.
        sequence: Sequence,
    },
    /// What a message was through so far: how often it was shown under syncpoint without a commit, which is its backout count after a
    /// crash (rule U14), and what follows from that.
    SetDeliveryCount {
        /// The queue.
        queue: ObjectId,
        /// Its place.
        sequence: Sequence,
        /// The count, and what goes with it.
        delivery: DeliveryCount,
    },
    /// A body, written once, in the write set of the first row that names it (rule U8).
    SetBody {
        /// Its id.
        id: BodyId,
        /// Its bytes.
        body: Bytes,
    },
    /// The last row that named this body is gone.
    DeleteBody {
        /// Its id.
        id: BodyId,
    },
    /// A queue exists here. Written before its first message.
    SetQueue {
        /// Its id.
        queue: ObjectId,
        /// What recovery needs of it.
        row: QueueRow,
    },
    /// A queue is gone, and its messages with it (each also has a change of its own).
    DeleteQueue {
        /// Its id.
        queue: ObjectId,
    },
    /// Numbers below these may have been used: recovery goes on from here.
    SetCounters {
        /// Message sequences.
        sequence: Sequence,
        /// Body ids.
        body: BodyId,
    },
    /// State of a sending channel.
    SetSender(Box<SenderRow>),
    /// State of a receiving channel.
    SetReceiver(Box<ReceiverRow>),
    /// What is to become of a channel of any type at the next start of its queue manager.
    SetStanding(StandingRow),
    /// A channel definition is gone, and its state with it: sender, receiver and standing rows of that name.
    DeleteChannel {
        /// The channel.
        channel: ChannelName,
    },
    /// The outcome of a unit of work.
    SetUnitOfWork(UnitOfWorkRow),
    /// An outcome is past its time.
    DeleteUnitOfWork {
        /// Its id.
        id: UnitOfWorkId,
    },
    /// A message left by another way than a committed get. Whoever tells of it shares it.
    SetAccount(Arc<AccountEntry>),
    /// An account entry is past its time.
    DeleteAccount {
        /// Its number.
        number: u64,
    },
    /// A redrive job.
    SetJob(Box<JobRow>),
    /// A redrive job is forgotten.
    DeleteJob {
        /// Its number.
        id: u32,
    },
    /// A durable subscription.
    SetSubscription(Box<SubscriptionRow>),
    /// A durable subscription is gone.
    DeleteSubscription {
        /// Its number.
        number: u64,
    },
}

/// What is stored of the deliveries of a message that ended without a commit.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeliveryCount {
    /// How often it was shown under syncpoint without a commit.
    pub count: u32,
    /// It is not delivered before this.
    pub due: Option<Timestamp>,
    /// It is not delivered at all: it failed for the last time, and is on its way off its queue.
    pub rejection: Option<Box<Rejection>>,
}

impl DeliveryCount {
    /// A count with which nothing goes.
    #[must_use]
    pub const fn of(count: u32) -> Self {
        Self {
            count,
            due: None,
            rejection: None,
        }
    }

    /// The change that stores it for a message.
    #[must_use]
    pub const fn change(self, queue: ObjectId, sequence: Sequence) -> Change {
        Change::SetDeliveryCount {
            queue,
            sequence,
            delivery: self,
        }
    }
}

/// A message on a queue, without its body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MessageRow {
    /// The descriptor.
    pub descriptor: MessageDescriptor,
    /// Headers that the queue manager put in front of the body.
    pub header: Bytes,
    /// The body.
    pub body: BodyId,
    /// Bytes of the body.
    pub body_length: u32,
}

/// What recovery needs of a queue beside its definition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueRow {
    /// Its name when it was made.
    pub name: QueueName,
    /// It takes no more puts and gets: its deletion is under way (rule U15).
    pub closed: bool,
    /// Its trigger of `TRIGTYPE(DEPTH)` fired and switched itself off, as the definition stood that was altered at this time:
    /// an alteration since then has switched it on again.
    pub trigger_used: Option<Timestamp>,
    /// A message stopped it, as the definition stood that was altered at this time: nobody gets anything from it until an alteration.
    pub faulted: Option<Timestamp>,
    /// The definition of a permanent dynamic queue, by keywords: no command made it, so that nobody else knows it.
    pub definition: Option<Vec<(String, AttributeValue)>>,
    /// Set while the queue is being purged.
    pub purge: Option<Box<PurgeMark>>,
}

/// A running purge, which a restart or a failover resumes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PurgeMark {
    /// The last message that the purge covers.
    pub last: Sequence,
    /// For the message log.
    pub who: String,
}

/// A batch whose confirmation was, or may have been, asked for (rule U4).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BatchInDoubt {
    /// `LUWID` of the batch.
    pub id: UnitOfWorkId,
    /// The number of its first message.
    pub first_number: u64,
    /// The number of its last message. The numbers between are those of its messages and of messages that the partner
    /// refused and that were dead-lettered here.
    pub last_number: u64,
    /// Its messages on the transmission queue, in the order of their numbers.
    pub messages: Vec<Sequence>,
}

/// What becomes of a channel when its queue manager starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Standing {
    /// It rests until a message, its partner or an operator starts it. Nothing is stored of it.
    #[default]
    Idle,
    /// It ran, or tried to: it is started again.
    Started,
    /// It is `STOPPED` until an operator starts it.
    Stopped,
}

/// How a channel stands. Keyed by channel name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StandingRow {
    /// The channel.
    pub channel: ChannelName,
    /// How.
    pub standing: Standing,
}

/// What a sending channel remembers. Keyed by channel name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SenderRow {
    /// The channel.
    pub channel: ChannelName,
    /// Its transmission queue.
    pub transmission_queue: ObjectId,
    /// Starts at 1; a reset starts another. Numbers are compared only within one (rule U6).
    pub generation: u64,
    /// The number of the last message that the partner confirmed; 0 for none. Never wraps.
    pub last_confirmed: u64,
    /// `LSTLUWID`.
    pub last_batch: UnitOfWorkId,
    /// Batches in doubt, oldest first.
    pub in_doubt: Vec<BatchInDoubt>,
    /// The partner that was bound to last, if any was: what is in doubt went to it.
    pub partner: Option<(QueueManagerName, QueueManagerId)>,
    /// The number before the first one of this generation: 0, or what `RESET CHANNEL` with another `SEQNUM` than 1 said.
    pub start: u64,
    /// `RESETSEQ`: a reset that waits for the next start; the number of the first message then.
    pub reset_to: Option<u32>,
}

impl SenderRow {
    /// The only partner that can go on with this generation: another one cannot tell what became of the messages that this one was
    /// sent. `None` before the first of them.
    #[must_use]
    pub fn only_partner(&self) -> Option<&(QueueManagerName, QueueManagerId)> {
        let was_sent_some = self.last_confirmed > self.start || !self.in_doubt.is_empty();
        self.partner.as_ref().filter(|_| was_sent_some)
    }
}

/// What a receiving channel remembers. Keyed by channel name and the sender's queue manager id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceiverRow {
    /// The channel.
    pub channel: ChannelName,
    /// The sender's queue manager.
    pub sender: QueueManagerId,
    /// Its name.
    pub sender_name: QueueManagerName,
    /// The sender's generation that the number belongs to.
    pub generation: u64,
    /// The number of the last message that was committed here; 0 for none.
    pub last_committed: u64,
    /// `LSTLUWID`.
    pub last_batch: UnitOfWorkId,
    /// `RESETSEQ`: the number, as `SEQWRAP` shows it, that the next bind must go on with; an operator says so.
    pub reset_to: Option<u32>,
}

/// How a unit of work ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum UnitOfWorkOutcome {
    /// All of it took effect.
    Committed,
    /// None of it did.
    BackedOut,
}

/// The outcome of a unit of work, kept so that a lost answer can be asked for again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnitOfWorkRow {
    /// Its id.
    pub id: UnitOfWorkId,
    /// How it ended.
    pub outcome: UnitOfWorkOutcome,
    /// When.
    pub time: Timestamp,
    /// The message id of a unit of work that was a single put: a repeated put is answered with it (invariant I1).
    pub message_id: Option<MessageId>,
}

/// A durable subscription, or what is to be remembered of one that a command defined.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubscriptionRow {
    /// Never used again. By it rows are found.
    pub number: u64,
    /// `SUBID`.
    pub id: CorrelationId,
    /// The definition of `DEFINE SUB`; none if an application made the subscription.
    pub object: Option<ObjectId>,
    /// What an application asked for, by keywords; empty if a command says it.
    pub definition: Vec<(String, AttributeValue)>,
    /// The queue that was made for it.
    pub managed_queue: Option<ObjectId>,
    /// When it was made.
    pub created: Timestamp,
}
