//! The state of one message, as operators see it.

use ferrymq_types::{MessageDescriptor, Timestamp};

use super::operation::{intervention_of, state_before_removal};

/// What the queue knows about a message beyond its descriptor.
#[derive(Debug, Clone)]
pub struct MessageState {
    /// When a delayed message is delivered again.
    pub due: Option<Timestamp>,
    /// Why it last failed on this queue; empty if that is not known.
    pub last_cause: String,
    /// Who has locked it; otherwise empty.
    pub holder: String,
    pub(crate) state: State,
    pub(crate) is_dead: bool,
}

impl MessageState {
    /// The due time that an export keeps. For a removed message it is the one that it had before its removal.
    #[must_use]
    pub fn schedule(&self, descriptor: &MessageDescriptor) -> Option<Timestamp> {
        self.due.or_else(|| state_before_removal(descriptor)?.due)
    }

    /// The state in one word, given the descriptor of the message.
    #[must_use]
    pub fn word(&self, descriptor: &MessageDescriptor) -> &'static str {
        let record = descriptor.failure.as_deref();
        let done = intervention_of(descriptor);
        match self.state {
            State::Uncommitted
            | State::Locked
            | State::Fetching
            | State::Channel
            | State::Browsed => "locked",
            State::Delayed => "delayed",
            State::Poison if record.is_some_and(|record| record.faulted) => "faulted",
            State::Poison | State::Damaged => "held",
            State::Available if !self.is_dead => "ready",
            State::Available
                if done.is_some_and(|done| done.replaced.is_some() && !done.restored) =>
            {
                "replaced"
            }
            State::Available if record.is_some_and(|record| record.removed.is_some()) => "removed",
            State::Available if done.is_some_and(|done| done.restored) => "restored",
            State::Available => "dead",
        }
    }
}

impl State {
    /// Whether a unit of work, a request, a channel or a browse has the message in hand.
    pub(crate) const fn is_held(self) -> bool {
        match self {
            Self::Uncommitted | Self::Locked | Self::Fetching | Self::Channel | Self::Browsed => {
                true
            }
            Self::Available | Self::Damaged | Self::Delayed | Self::Poison => false,
        }
    }

    /// Whether operators, rules and jobs may move the message: nobody has it in hand, and it can be read.
    pub(crate) const fn is_free(self) -> bool {
        matches!(self, Self::Available | Self::Delayed | Self::Poison)
    }

    /// Whether it belongs to `UNCOM`.
    pub(crate) const fn is_uncommitted(self) -> bool {
        matches!(self, Self::Uncommitted | Self::Locked)
    }
}

/// What may be done with a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    /// Anybody may get it.
    Available,
    /// Put in a unit of work that is open.
    Uncommitted,
    /// Got in a unit of work that is open.
    Locked,
    /// A get or a channel waits for its body.
    Fetching,
    /// A channel sends it.
    Channel,
    /// It cannot be read (rule U9).
    Damaged,
    /// A browse has locked it.
    Browsed,
    /// It failed and waits until it is delivered again.
    Delayed,
    /// It is to leave and no queue takes it (invariant B3).
    Poison,
}
