//! Redrive jobs: dead messages sent on their way again, a few first and then all, watched by what becomes of them.

use crate::{CorrelationId, MessageId, QueueName, ReasonCode, Sequence, Timestamp};

/// What becomes of the expiry of a message that is sent on its way again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum MoveExpiry {
    /// What was left of it when the message failed is left now; one that expired has none.
    #[default]
    Remaining,
    /// The point in time that it had.
    Original,
    /// None.
    Never,
}

/// Which messages a job is for: those that fit all that is given.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct JobFilter {
    /// `MsgId`.
    pub message_id: Option<MessageId>,
    /// `CorrelId`.
    pub correlation_id: Option<CorrelationId>,
    /// The queue where they failed.
    pub origin: Option<QueueName>,
    /// Why they failed.
    pub reason: Option<ReasonCode>,
    /// What causes that are alike have in common.
    pub cause_hash: Option<u64>,
    /// They died at this time or later.
    pub since: Option<Timestamp>,
    /// They died before this time.
    pub until: Option<Timestamp>,
    /// They satisfy this selector; empty is any.
    pub selector: String,
}

/// What a job is to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobOrder {
    /// The queue where the messages are.
    pub from: QueueName,
    /// Where they go; `None`: each to where it failed.
    pub to: Option<QueueName>,
    /// Which of them.
    pub filter: JobFilter,
    /// At most so many; `None` is all that are there when it starts.
    pub limit: Option<u64>,
    /// At most so many in a second.
    pub rate: Option<u32>,
    /// So many go first, and then so many, and so on; each time what becomes of them is waited for.
    pub canary: Vec<u32>,
    /// The job stops if more than so many of a hundred die again.
    pub gate: u32,
    /// Their expiry.
    pub expiry: MoveExpiry,
    /// Cycles of the dead-letter service that are over count on.
    pub keeps_cycles: bool,
    /// Who wants it.
    pub who: String,
    /// Why, in words.
    pub why: String,
}

/// How far a job is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum JobState {
    /// It was not started.
    Planned,
    /// Messages go.
    Running,
    /// It waits for what becomes of the messages that went.
    Watching,
    /// An operator halted it.
    Paused,
    /// All messages that were meant went.
    Done,
    /// An operator ended it; what had not gone stays.
    Cancelled,
    /// Too many died again, or it cannot go on: what had not gone stays.
    Stopped,
    /// Messages that nobody has got yet are taken back.
    Undoing,
    /// They are back.
    Undone,
}

impl JobState {
    /// Every state, with the word for it.
    pub const ALL: [(Self, &'static str); 9] = [
        (Self::Planned, "planned"),
        (Self::Running, "running"),
        (Self::Watching, "watching"),
        (Self::Paused, "paused"),
        (Self::Done, "done"),
        (Self::Cancelled, "cancelled"),
        (Self::Stopped, "stopped"),
        (Self::Undoing, "undoing"),
        (Self::Undone, "undone"),
    ];

    /// The word for it.
    #[must_use]
    pub fn word(self) -> &'static str {
        let mut all = Self::ALL.into_iter();
        all.find(|(state, _)| *state == self)
            .map_or("", |(_, word)| word)
    }

    /// Whether it does something, or will by itself.
    #[must_use]
    pub const fn is_active(self) -> bool {
        matches!(self, Self::Running | Self::Watching | Self::Undoing)
    }
}

/// What a job did so far.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct JobProgress {
    /// It goes on behind this place.
    pub after: Sequence,
    /// It ends at this one; `None` until it started.
    pub last: Option<Sequence>,
    /// Messages that were looked at.
    pub examined: u64,
    /// Those of them that went.
    pub moved: u64,
    /// Those that were meant and could not go, or were in somebody's hand.
    pub left: u64,
    /// Why the last one could not go, or why it stopped; [`ReasonCode::NONE`] if there was none.
    pub reason: ReasonCode,
    /// Of those that went, somebody got them and committed.
    pub consumed: u64,
    /// Of those that went, they died again.
    pub died: u64,
    /// Of those that went, they left their queue in another way: nobody can tell more.
    pub gone: u64,
    /// The part of `gone` that a channel transferred to another queue manager.
    pub forwarded: u64,
    /// Of those that went, they were taken back.
    pub undone: u64,
    /// Groups of messages that went first and were found good.
    pub stage: u32,
    /// What had gone, had been consumed and had died when the present group began.
    pub before: [u64; 3],
    /// When it started and when it ended.
    pub started: Option<Timestamp>,
    /// See `started`.
    pub ended: Option<Timestamp>,
}

impl JobProgress {
    /// Messages that went and of which nothing is known yet.
    #[must_use]
    pub const fn outstanding(&self) -> u64 {
        let known = self
            .consumed
            .saturating_add(self.died)
            .saturating_add(self.gone)
            .saturating_add(self.undone);
        self.moved.saturating_sub(known)
    }
}

/// A redrive job, as it is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobRow {
    /// Its number, from 1. Never used again.
    pub id: u32,
    /// How far it is.
    pub state: JobState,
    /// What it is to do.
    pub order: JobOrder,
    /// What it did.
    pub progress: JobProgress,
    /// When it was planned.
    pub created: Timestamp,
}
