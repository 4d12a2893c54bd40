//! The state of one message, as operators see it.

use ferrymq_types::{MessageDescriptor, ObjectId, Sequence, Timestamp};

use super::intervention_of;
use crate::Engine;
use crate::queue::State;

/// What the queue knows about a message beyond its descriptor.
#[derive(Debug, Clone)]
pub struct MessageState {
    /// When a delayed message is delivered again.
    pub due: Option<Timestamp>,
    /// Why it last failed on this queue; empty if that is not known.
    pub last_cause: String,
    state: State,
    is_dead: bool,
}

impl MessageState {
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
            State::Available if done.is_some_and(|done| done.replaced.is_some()) => "replaced",
            State::Available if record.is_some_and(|record| record.removed.is_some()) => "removed",
            State::Available if done.is_some_and(|done| done.restored) => "restored",
            State::Available => "dead",
        }
    }
}

impl Engine {
    pub(super) fn message_state(
        &self,
        queue: ObjectId,
        sequence: Sequence,
    ) -> Option<MessageState> {
        let entry = self.entry(queue, sequence)?;
        Some(MessageState {
            due: entry.due,
            last_cause: self.last_cause(queue, sequence).to_owned(),
            state: entry.state,
            is_dead: self.is_dead(queue, sequence),
        })
    }

    /// Whether a message is counted as a dead letter of its queue.
    pub(crate) fn is_dead(&self, queue: ObjectId, sequence: Sequence) -> bool {
        let dead = self.queues.get(&queue).and_then(|q| q.dead.as_ref());
        dead.is_some_and(|dead| dead.contains(sequence))
    }
}
