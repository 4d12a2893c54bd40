//! Dispatches requests on a member with outboxes: parks and resumes them, and holds answers until the home has confirmed.

use ferrymq_types::{Position, ReasonCode, UnitOfWorkOutcome};

use super::Engine;
use crate::api::{ConnectionId, Request, RequestId, Step};
use crate::forwarding::{Parked, Verdict};
use crate::handlers::delivery::delivery_handler;
use crate::handlers::forward::forward_handler;
use crate::handlers::parking::parking_handler;

impl Engine {
    /// As [`Self::ask`], on a member that has outboxes or while a name moves.
    pub(super) fn ask_in_order(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        request: Request,
    ) {
        let verdict = parking_handler!(self).verdict(connection, &request, step.now);
        self.follow_verdict(step, (id, connection), request, verdict);
    }

    fn follow_verdict(
        &mut self,
        step: &mut Step<'_>,
        (id, connection): (RequestId, ConnectionId),
        request: Request,
        verdict: Verdict,
    ) {
        match verdict {
            Verdict::Wait => parking_handler!(self).park(connection, id, request),
            Verdict::Refuse(failure) => {
                if let Request::Put(put) = &request {
                    self.transactions
                        .note_failed_call(connection, put.syncpoint, &failure);
                }
                step.reply(id, Position::ZERO, Err(failure));
            }
            Verdict::Proceed => {
                let Some(unit) = request
                    .class()
                    .reported_commit()
                    .filter(|_| parking_handler!(self).sender_at(connection).is_none())
                else {
                    return self.ask(step, id, connection, request);
                };
                let known = unit.and_then(|id| Some(self.journal.outcome(id)?.row.clone()));
                let before = (step.effects.len(), self.queues.woken_count());
                self.ask(step, id, connection, request);
                let asker = (id, self.connections.is_jms(connection));
                match known.filter(|row| row.outcome == UnitOfWorkOutcome::Committed) {
                    Some(row) => self.forwarding.hold_outcome(step, asker, &row, before.0),
                    None => self
                        .forwarding
                        .hold_answer(&self.queues, step, asker, unit, before),
                }
            }
        }
    }

    /// Ends a step: lets parked requests go on, sends what the outboxes hold, and gives the answers that are due.
    pub(super) fn forward(&mut self, step: &mut Step<'_>) {
        if !self.forwarding.has_work() {
            return;
        }
        for connection in self.forwarding.parked_connections() {
            self.resume_parked(step, connection);
        }
        delivery_handler!(self).serve(step);
        for queue in self.forwarding.ready(&self.queues) {
            forward_handler!(self).send(step, queue, None);
        }
        delivery_handler!(self).serve(step);
        self.forwarding.release_answers(&self.queues, step);
        let parts = (&self.catalog, &self.journal, &self.queues);
        self.forwarding
            .finish_flushes(parts, (&self.routes, &self.transactions), step);
    }

    fn resume_parked(&mut self, step: &mut Step<'_>, connection: ConnectionId) {
        while let Some(parked) = self.forwarding.next_parked(connection) {
            let verdict =
                if parked.is_dropped && !parking_handler!(self).is_repeated(&parked.request) {
                    Verdict::Refuse(ReasonCode::STORAGE_NOT_AVAILABLE.into())
                } else {
                    parking_handler!(self).judge(connection, &parked.request, step.now)
                };
            if matches!(verdict, Verdict::Wait) {
                return self.forwarding.park_again(connection, parked);
            }
            let Parked { id, request, .. } = parked;
            self.follow_verdict(step, (id, connection), request, verdict);
        }
        if self.forwarding.unpark(connection) {
            self.disconnect(step, connection);
        }
    }
}
