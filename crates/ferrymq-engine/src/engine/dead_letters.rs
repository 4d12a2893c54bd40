//! Maps the requests of dead-letter administration to components and handlers.

use ferrymq_types::{Position, ReasonCode, Sequence};

use super::queries::{Pass, Query};
use super::{Engine, PutAdmission};
use crate::api::{ConnectionId, DeadLetterReply, DeadLetterRequest, RequestId, Step};
use crate::handlers::redrive::redrive_handler;
use crate::handlers::status::status_handler;

impl Engine {
    pub(super) fn dead_letter_request(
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
                return redrive_handler!(self).move_messages(
                    step,
                    id,
                    connection,
                    *page,
                    Some(operation),
                );
            }
            DeadLetterRequest::PlanJob(order, last) => {
                let planned = redrive_handler!(self).plan_job(step, *order, Some(last));
                return step.answer(id, planned);
            }
            DeadLetterRequest::RetrySources => {
                return self.query(step, id, connection, Query::RetrySources(Pass::default()));
            }
            DeadLetterRequest::UndoSources(operation) => at_once(Answer::Queues(
                self.journal.undo_sources(&self.catalog, operation),
            )),
            DeadLetterRequest::State(queue, sequence) => at_once(Answer::State(
                status_handler!(self).message_state(queue, sequence),
            )),
            DeadLetterRequest::Import { .. } | DeadLetterRequest::ImportScheduled { .. }
                if self.admission != PutAdmission::All =>
            {
                at_once(Answer::Imported(0, Some(ReasonCode::STORAGE_NOT_AVAILABLE)))
            }
            DeadLetterRequest::Import {
                queue,
                messages,
                who,
            } => {
                let messages = messages.into_iter().map(|message| (message, None));
                redrive_handler!(self).import(step, &queue, messages.collect(), &who)
            }
            DeadLetterRequest::ImportScheduled {
                queue,
                messages,
                who,
            } => redrive_handler!(self).import(step, &queue, messages, &who),
            DeadLetterRequest::ReleaseFault(queue) => {
                let released =
                    self.queues
                        .release_fault(&self.catalog, &mut self.journal, step, &queue);
                (
                    released.unwrap_or(Position::ZERO),
                    Answer::Released(released.is_some()),
                )
            }
            DeadLetterRequest::FirstOfGroups(places) => {
                let firsts = places
                    .into_iter()
                    .map(|place| self.queues.first_of_group(place).unwrap_or(Sequence::ZERO));
                at_once(Answer::Positions(firsts.collect()))
            }
            DeadLetterRequest::SubscribersOfGroups(places) => {
                let found = places
                    .into_iter()
                    .map(|place| self.queues.subscriber_of_group(place));
                at_once(Answer::Subscribers(found.collect()))
            }
            DeadLetterRequest::List(listing) => {
                let listed = status_handler!(self)
                    .examine(&listing.queue, |q| Answer::Listed(q.list(&listing)));
                return step.answer(id, listed);
            }
            DeadLetterRequest::CountStates(queue) => {
                let counts = status_handler!(self)
                    .examine(&queue, |q| Answer::StateCounts(q.state_counts()));
                return step.answer(id, counts);
            }
            DeadLetterRequest::Locate(ids, after) => {
                let (queues, next) = self.queues.locate(ids, after);
                at_once(Answer::Located(queues, next))
            }
            DeadLetterRequest::AffectedBy(proposed) => {
                let query = Query::AffectedBy(proposed, Pass::default());
                return self.query(step, id, connection, query);
            }
            DeadLetterRequest::RuleHits => {
                at_once(Answer::RuleHits(self.dead_letters.rule_hits().into_inner()))
            }
            DeadLetterRequest::Resume { operation, after } => self
                .journal
                .resume_operation(step, connection, operation, after),
            DeadLetterRequest::TakeOverdue => {
                at_once(Answer::Overdue(self.dead_letters.take_overdue()))
            }
            DeadLetterRequest::Statistics => {
                return self.query(step, id, connection, Query::DeadTotals(Pass::default()));
            }
        };
        step.reply(id, after, Ok(reply.into()));
    }
}
