//! Decides which puts wait because they cannot reach their home now, and which later requests of their connection may pass them.

use ferrymq_objects::Target;
use ferrymq_types::{HomeKey, ObjectId, QueueManagerName, QueueName, Timestamp, UnitOfWorkId};

use super::handler;
use crate::api::{
    BrowseStep, Class, ConnectionId, Context, HandleId, Object, ObjectName, Put, Request,
    RequestId, Source,
};
use crate::forwarding::{PutTarget, Resource, Verdict};

handler! {
    ParkingHandler, parking_handler! in parking;
    reads { catalog, journal, queues, routes, connections, transactions, channels, topics, redistribution }
    writes { forwarding }
}

impl ParkingHandler<'_> {
    /// Whether a request may run now. It waits behind the parked requests of its connection that hold one of its resources.
    pub(crate) fn verdict(
        &mut self,
        connection: ConnectionId,
        request: &Request,
        now: Timestamp,
    ) -> Verdict {
        if self.forwarding.is_parked(connection)
            && self.forwarding.is_blocked(
                connection,
                &self.resources_used(connection, request.class()),
            )
        {
            return Verdict::Wait;
        }
        self.judge(connection, request, now)
    }

    pub(crate) fn park(&mut self, connection: ConnectionId, id: RequestId, request: Request) {
        let resources = self.resources_held(connection, request.class());
        self.forwarding.park(connection, id, request, resources);
    }

    /// Whether the end of a connection waits for its parked requests. A channel sends them again, and a subscription that moves
    /// waits for the end of its users.
    pub(crate) fn ends_after_parked(&self, connection: ConnectionId) -> bool {
        self.forwarding.is_parked(connection)
            && self.sender_at(connection).is_none()
            && !self.topics.subscriptions().any(|(_, it)| {
                let key = || HomeKey::Subscription(it.name().to_owned());
                it.users.iter().any(|(user, _)| *user == connection)
                    && self.catalog.check_home(&key()).is_err()
            })
    }

    /// The partner, if the connection is that of a receiving channel.
    pub(crate) fn sender_at(&self, connection: ConnectionId) -> Option<&QueueManagerName> {
        let mut receivers = self.channels.receivers();
        Some(
            &receivers
                .find(|it| it.bound == Some(connection))?
                .row
                .sender_name,
        )
    }

    pub(crate) fn judge(
        &mut self,
        connection: ConnectionId,
        request: &Request,
        now: Timestamp,
    ) -> Verdict {
        let puts = if let Request::Put(put) = request {
            std::slice::from_ref(&**put)
        } else if let Request::PutReceived(received) = request {
            received.puts.as_slice()
        } else {
            return Verdict::Proceed;
        };
        let parts = (self.catalog, self.queues, self.transactions);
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
            let parts = (self.catalog, self.routes, self.redistribution);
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
    pub(crate) fn is_repeated(&self, request: &Request) -> bool {
        let id = request.class().reported_commit().flatten();
        id.is_some_and(|id| self.journal.outcome(id).is_some())
    }

    fn target_of(&self, connection: ConnectionId, put: &Put) -> Option<PutTarget> {
        if self.forwarding.is_paused()
            && matches!(
                self.topics.published_to(self.catalog, connection, put),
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
    fn queue_in_cluster(&self, name: &ObjectName) -> Option<ObjectId> {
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

    fn resources_used(&self, connection: ConnectionId, class: Class<'_>) -> Vec<Resource> {
        if self.sender_at(connection).is_some() {
            return vec![Resource::Everything];
        }
        let of_handle = |handle: HandleId| {
            let open = self.connections.find((connection, handle));
            let queue = open.map_or(Resource::OtherDestinations, |it| {
                self.resource_named(it.name())
            });
            vec![Resource::Handle(handle), queue]
        };
        let of_queue =
            |name: &QueueName| vec![self.resource_named(&ObjectName::local(name.clone()))];
        let (mut used, units) = match class {
            Class::Query | Class::Change | Class::Outcome(_) => return vec![Resource::Everything],
            Class::Independent | Class::Inquiry(None) => return Vec::new(),
            Class::Subscription => return vec![Resource::OtherDestinations],
            Class::Input(name) => return vec![self.resource_named(name)],
            // The end of a subscription must follow the acknowledgements on its queue.
            Class::Close(handle)
                if self.connections.find((connection, handle)).is_none()
                    && self.topics.publisher(connection, handle).is_none() =>
            {
                return vec![Resource::Everything];
            }
            Class::Close(handle) | Class::Handle(handle) | Class::Inquiry(Some(handle)) => {
                return of_handle(handle);
            }
            Class::Browse(BrowseStep::First(name) | BrowseStep::After(name, _)) => {
                return of_queue(name);
            }
            Class::Browse(
                BrowseStep::FirstOf(it) | BrowseStep::Next(it) | BrowseStep::UnderCursor(it),
            ) => return of_handle(*it),
            Class::Put(put) => {
                let mut used = match &put.object {
                    Object::Handle(handle) => of_handle(*handle),
                    Object::Named(name) => vec![self.resource_named(name)],
                    Object::Topic(_) => vec![Resource::OtherDestinations],
                };
                if let Context::PassIdentity(from) | Context::PassAll(from) = put.context {
                    used.push(Resource::Handle(from));
                }
                (used, [put.syncpoint, put.token])
            }
            Class::Get(get) => match &get.source {
                Source::Queue(name) => (of_queue(name), [get.syncpoint, None]),
                Source::Handle(it) | Source::UnderCursor(it) => {
                    (of_handle(*it), [get.syncpoint, None])
                }
            },
            Class::Commit(id) | Class::Prepare(id) => (self.deliveries_of(id), [Some(id), None]),
            Class::Acknowledgement(of, id, messages) => {
                let acknowledged = messages.iter().copied().map(Resource::Delivery);
                (acknowledged.collect(), [Some(of), id])
            }
            Class::Units(first, second) => (Vec::new(), [Some(first), second]),
        };
        used.extend(units.into_iter().flatten().map(Resource::Unit));
        used
    }

    /// Later requests that use any of these wait while this one is parked.
    fn resources_held(&self, connection: ConnectionId, class: Class<'_>) -> Vec<Resource> {
        let mut held = self.resources_used(connection, class);
        let is_commit = matches!(class, Class::Commit(_) | Class::Prepare(_));
        let stores = is_commit || matches!(class, Class::Put(put) if put.syncpoint.is_none());
        let settles = !matches!(class, Class::Put(_) | Class::Get(_));
        for id in self.transactions.units_of(connection) {
            if stores {
                // It may pass on any message that was got before it, which a crash would lose if that was acknowledged first.
                held.extend(self.deliveries_of(id));
            }
            if settles
                && held.contains(&Resource::Unit(id))
                && let Some(unit) = self.transactions.get(id)
            {
                held.extend(unit.puts.iter().map(|(queue, _)| Resource::Queue(*queue)));
                held.extend(unit.gets.values().map(|it| Resource::Queue(it.queue)));
                held.extend(unit.puts.first().map(|_| Resource::OtherDestinations));
            }
        }
        held
    }

    fn resource_named(&self, name: &ObjectName) -> Resource {
        self.queue_in_cluster(name)
            .map_or(Resource::OtherDestinations, Resource::Queue)
    }

    fn deliveries_of(&self, id: UnitOfWorkId) -> Vec<Resource> {
        let gets = self
            .transactions
            .get(id)
            .into_iter()
            .flat_map(|unit| unit.gets.keys());
        gets.map(Resource::Delivery).collect()
    }
}
