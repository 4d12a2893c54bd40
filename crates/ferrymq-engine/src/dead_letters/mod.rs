//! Dead-letter administration: operations and their undo, import, message states and statistics.

mod arrivals;
mod faults;
mod import;
mod last_cause;
mod message_state;
mod operation;
mod statistics;
mod subscriptions;
mod undo;

use ferrymq_types::{Message, ObjectId, Position, QueueName, ReasonCode, Sequence};

use crate::engine::Step;
use crate::{ConnectionId, DeadGroupPlace, Engine, Move, MovedPage, Reply, RequestId};
pub(crate) use arrivals::{Arrivals, embedded_header, record_channel};
pub(crate) use faults::UNTIL_RELEASED;
pub(crate) use last_cause::LastCauses;
pub use message_state::MessageState;
pub use operation::{EditSummary, Operation};
pub use statistics::{DeadLetterStatistics, DeadQueueStatistics, LogCategory};
pub(crate) use statistics::{Deaths, Ledger};
pub(crate) use subscriptions::SubscriptionNames;
pub(crate) use undo::intervention_of;

/// A request about dead letters.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum DeadLetterRequest {
    /// One page of an operation. Reply: [`DeadLetterReply::Page`].
    Page(Box<Move>, Box<Operation>),
    /// The dead-letter and backout queues that hold dead letters. Reply: [`DeadLetterReply::Queues`].
    RetrySources,
    /// The queues on which an undo of this operation, or of any removal, looks for messages. Reply: [`DeadLetterReply::Queues`].
    UndoSources(Option<u64>),
    /// Where each group begins. Reply: [`DeadLetterReply::Positions`].
    FirstOfGroups(Vec<DeadGroupPlace>),
    /// The state of one message. Reply: [`DeadLetterReply::State`].
    State(ObjectId, Sequence),
    /// Puts exported messages on a queue. Reply: [`DeadLetterReply::Imported`].
    Import {
        /// The target.
        queue: QueueName,
        /// The messages, with their failure records.
        messages: Vec<Message>,
        /// The operator, for the message log.
        who: String,
    },
    /// Lets applications get from a faulted queue again. Reply: [`DeadLetterReply::Released`].
    ReleaseFault(QueueName),
    /// How many dead letters a policy change since the last such request has put past `DLQEXPIRY`. Reply: [`DeadLetterReply::Overdue`].
    TakeOverdue,
    /// Reply: [`DeadLetterReply::Statistics`].
    Statistics,
}

/// The answer to a [`DeadLetterRequest`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum DeadLetterReply {
    /// The result of a page, and the operation to pass with the next page.
    Page(MovedPage, Box<Operation>),
    /// Positions of messages; zero for a group that is gone.
    Positions(Vec<Sequence>),
    /// Queue names.
    Queues(Vec<QueueName>),
    /// `None` if the message has left its queue.
    State(Option<MessageState>),
    /// How many messages were imported, and why the next one was refused.
    Imported(u64, Option<ReasonCode>),
    /// Whether the queue was faulted.
    Released(bool),
    /// A number of dead letters.
    Overdue(u64),
    /// Numbers for monitoring.
    Statistics(DeadLetterStatistics),
}

impl From<DeadLetterReply> for Reply {
    fn from(reply: DeadLetterReply) -> Self {
        Self::DeadLetters(Box::new(reply))
    }
}

impl Engine {
    pub(crate) fn dead_letter_request(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        request: DeadLetterRequest,
    ) {
        use DeadLetterReply as Answer;

        let at_once = |reply| (Position::ZERO, reply);
        let (after, reply) = match request {
            DeadLetterRequest::Page(page, operation) => {
                return self.move_messages(step, id, connection, *page, Some(operation));
            }
            DeadLetterRequest::RetrySources => at_once(Answer::Queues(self.retry_sources())),
            DeadLetterRequest::UndoSources(operation) => {
                at_once(Answer::Queues(self.undo_sources(operation)))
            }
            DeadLetterRequest::State(queue, sequence) => {
                at_once(Answer::State(self.message_state(queue, sequence)))
            }
            DeadLetterRequest::Import {
                queue,
                messages,
                who,
            } => self.import(step, &queue, messages, &who),
            DeadLetterRequest::ReleaseFault(queue) => {
                let released = self.release_fault(step, &queue);
                (
                    released.unwrap_or(Position::ZERO),
                    Answer::Released(released.is_some()),
                )
            }
            DeadLetterRequest::FirstOfGroups(places) => {
                let firsts = places
                    .into_iter()
                    .map(|place| self.first_of_group(place).unwrap_or(Sequence::ZERO));
                at_once(Answer::Positions(firsts.collect()))
            }
            DeadLetterRequest::TakeOverdue => at_once(Answer::Overdue(self.service.take_overdue())),
            DeadLetterRequest::Statistics => {
                at_once(Answer::Statistics(self.dead_letter_statistics()))
            }
        };
        step.reply(id, after, Ok(reply.into()));
    }
}
