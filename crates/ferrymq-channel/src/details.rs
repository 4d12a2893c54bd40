//! Protocol data that accompanies the frames: counts of fast messages, and why a batch was refused.

use ferrymq_types::ReasonCode;

/// A sender's running count of the fast messages that its partner has received. It travels with the bind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FastCount {
    /// Identifies the count. A sender begins a new one when its queue manager starts, unless it has saved the count.
    pub id: u64,
    /// The number of messages.
    pub received: u64,
    /// The binds that the sender has seen accepted. A receiver keeps the value at which it began to count.
    pub binds: u64,
}

/// Travels with every frame of a receiver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ReceiverDetails {
    /// The receiver's value of the sender's [`FastCount`].
    pub fast_received: Option<u64>,
    /// Whether that value includes every message of the sender's previous connection.
    pub is_fast_count_complete: bool,
    /// With a sequence error: the number of the last message that the receiver committed.
    pub last_committed: Option<u64>,
    /// With a refused batch. It promises that no unconfirmed batch is committed, now or later.
    pub refusal: Option<BatchRefusal>,
}

/// Why a receiver backed a batch out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchRefusal {
    /// Decides the sender's next step.
    pub cause: RefusalCause,
    /// The number of the message at which the batch failed.
    pub number: u64,
    /// The reason code of the receiving queue manager.
    pub reason: ReasonCode,
}

/// The kinds of [`BatchRefusal`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefusalCause {
    /// The queue manager cannot accept messages now. The sender retries later.
    QueueManager,
    /// Only the messages before this one fit a unit of work. The sender makes smaller batches.
    TooLarge,
    /// The receiver can neither deliver the message nor finish disposing of it. The sender tries its dead-letter queue.
    Undeliverable,
}
