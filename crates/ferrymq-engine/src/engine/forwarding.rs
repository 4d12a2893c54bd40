//! Parks the puts that cannot reach their home now, drives the outboxes, and holds answers until the home has confirmed.

use ferrymq_objects::Target;
use ferrymq_types::{
    HomeKey, ObjectId, Position, QueueManagerName, ReasonCode, Sequence, Timestamp, UnitOfWorkId,
    UnitOfWorkOutcome,
};

use super::Engine;
use crate::api::{ClientRequest, ConnectionId, Object, ObjectName, Put, Request, RequestId, Step};
use crate::forwarding::{Parked, PutTarget, Verdict};
use crate::handlers::forward::forward_handler;

/// For a request whose answer can report a commit: the id of that commit, if it has one.
#[allow(
    clippy::wildcard_enum_match_arm,
    reason = "few requests report a commit"
)]
fn commit_of(request: &Request) -> Option<Option<UnitOfWorkId>> {
    match request {
        Request::Put(put) => Some(put.token),
        Request::Commit { id }
        | Request::Client(
            ClientRequest::Commit { id, .. }
            | ClientRequest::Inquire { id }
            | ClientRequest::Resolve { id, .. },
        ) => Some(Some(*id)),
        _ => None,
    }
}

impl Engine {
    pub(super) fn adopt_outboxes(&mut self, changed: &[HomeKey], now: Timestamp) {
        let last = Sequence::new(self.journal.last_sequence());
        self.forwarding
            .adopt(&self.catalog, &self.queues, changed, last, now);
    }

    /// As [`Self::ask`], on a member that has outboxes or while a name moves.
    pub(super) fn ask_in_order(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        request: Request,
    ) {
        let verdict = if self.forwarding.is_parked(connection)
            && self
                .forwarding
                .is_blocked(connection, &self.resources_used(connection, &request))
        {
            Verdict::Wait
        } else {
            self.judge(connection, &request, step.now)
        };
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
            Verdict::Wait => {
                let resources = self.resources_held(connection, &request);
                self.forwarding.park(connection, id, request, resources);
            }
            Verdict::Refuse(failure) => {
                if let Request::Put(put) = &request {
                    self.transactions
                        .note_failed_call(connection, put.syncpoint, &failure);
                }
                step.reply(id, Position::ZERO, Err(failure));
            }
            Verdict::Proceed => {
                let Some(unit) =
                    commit_of(&request).filter(|_| self.sender_at(connection).is_none())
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

    /// Whether the end of a connection waits for its parked requests. A channel sends them again, and a subscription that moves
    /// waits for the end of its users.
    pub(super) fn ends_after_parked(&self, connection: ConnectionId) -> bool {
        self.forwarding.is_parked(connection)
            && self.sender_at(connection).is_none()
            && !self.topics.subscriptions().any(|(_, it)| {
                let key = || HomeKey::Subscription(it.name().to_owned());
                it.users.iter().any(|(user, _)| *user == connection)
                    && self.catalog.check_home(&key()).is_err()
            })
    }

    /// The partner, if the connection is that of a receiving channel.
    pub(super) fn sender_at(&self, connection: ConnectionId) -> Option<&QueueManagerName> {
        let mut receivers = self.channels.receivers();
        Some(
            &receivers
                .find(|it| it.bound == Some(connection))?
                .row
                .sender_name,
        )
    }

    fn judge(&mut self, connection: ConnectionId, request: &Request, now: Timestamp) -> Verdict {
        let puts = if let Request::Put(put) = request {
            std::slice::from_ref(&**put)
        } else if let Request::PutReceived { puts, .. } = request {
            puts.as_slice()
        } else {
            return Verdict::Proceed;
        };
        let parts = (&self.catalog, &self.queues, &self.transactions);
        if let Some(sender) = self.sender_at(connection) {
            // A move waits for the channels of members. Other channels wait for the move, because a refusal would dead-letter.
            let is_paused = |put: &Put| {
                self.target_of(connection, put).is_some_and(|target| {
                    let verdict = self.forwarding.check_pause(
                        parts,
                        (connection, put.syncpoint),
                        target,
                        now,
                    );
                    !matches!(verdict, Verdict::Proceed)
                })
            };
            let waits = self.forwarding.is_paused()
                && !self.catalog.qmgr().is_uniform_peer(sender)
                && puts.iter().any(is_paused);
            return if waits {
                Verdict::Wait
            } else {
                Verdict::Proceed
            };
        }
        let Some((put, target)) = puts
            .first()
            .and_then(|put| Some((put, self.target_of(connection, put)?)))
        else {
            return Verdict::Proceed;
        };
        let mut verdict =
            self.forwarding
                .check_pause(parts, (connection, put.syncpoint), target, now);
        if let (Verdict::Proceed, PutTarget::Queue(id)) = (&verdict, target)
            && let Some(queue) = self.queues.get(id)
        {
            let parts = (&self.catalog, &self.routes, &self.redistribution);
            verdict = self.forwarding.check_reach(parts, queue, now);
        }
        if matches!(verdict, Verdict::Proceed)
            || self.is_repeated(request)
            || self.channels.is_superseded(connection)
        {
            return Verdict::Proceed;
        }
        verdict
    }

    /// A repeated put stores nothing, and must get its first answer.
    fn is_repeated(&self, request: &Request) -> bool {
        let id = commit_of(request).flatten();
        id.is_some_and(|id| self.journal.outcome(id).is_some())
    }

    fn target_of(&self, connection: ConnectionId, put: &Put) -> Option<PutTarget> {
        if self.forwarding.is_paused()
            && matches!(
                self.topics.published_to(&self.catalog, connection, put),
                Ok(Some(_))
            )
        {
            return Some(PutTarget::Topic);
        }
        let name = match &put.object {
            Object::Named(name) => name,
            Object::Handle(handle) => self.connections.find((connection, *handle))?.name(),
            Object::Topic(_) => return None,
        };
        self.queue_in_cluster(name).map(PutTarget::Queue)
    }

    /// The local instance of the queue to which a name leads, here or on another member.
    pub(super) fn queue_in_cluster(&self, name: &ObjectName) -> Option<ObjectId> {
        let qmgr = self.catalog.qmgr();
        let is_member = |it: &QueueManagerName| qmgr.answers_to(it) || qmgr.is_uniform_peer(it);
        let named = name.queue_manager.as_ref();
        if named.is_none_or(is_member)
            && let Ok((queue, _)) = qmgr.resolve_for_input(&name.queue)
        {
            return Some(queue.base.id);
        }
        // A remote queue or a queue manager alias may lead to a member.
        let (queue, member) = match qmgr.resolve_for_output(&name.queue, named).ok()?.target {
            Target::Local(queue) => return Some(queue.base.id),
            Target::Remote {
                remote_queue,
                remote_queue_manager,
                ..
            } => (remote_queue, remote_queue_manager),
            Target::Cluster(target) => (target.queue, target.queue_manager?),
        };
        let (queue, _) = qmgr.resolve_for_input(&queue).ok()?;
        is_member(&member).then_some(queue.base.id)
    }

    /// Ends a step: lets parked requests go on, sends what the outboxes hold, and gives the answers that are due.
    pub(super) fn forward(&mut self, step: &mut Step<'_>) {
        if !self.forwarding.has_work() {
            return;
        }
        for connection in self.forwarding.parked_connections() {
            self.resume_parked(step, connection);
        }
        self.serve(step);
        for queue in self.forwarding.ready(&self.queues) {
            forward_handler!(self).send(step, queue, None);
        }
        self.serve(step);
        self.forwarding.release_answers(&self.queues, step);
        let parts = (&self.catalog, &self.journal, &self.queues);
        self.forwarding
            .finish_flushes(parts, (&self.routes, &self.transactions), step);
    }

    fn resume_parked(&mut self, step: &mut Step<'_>, connection: ConnectionId) {
        while let Some(parked) = self.forwarding.next_parked(connection) {
            let verdict = if parked.is_dropped && !self.is_repeated(&parked.request) {
                Verdict::Refuse(ReasonCode::STORAGE_NOT_AVAILABLE.into())
            } else {
                self.judge(connection, &parked.request, step.now)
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
