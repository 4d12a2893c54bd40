//! Finds the resources of a request, which decide whether it may pass the parked puts of its connection.

use ferrymq_types::{QueueName, UnitOfWorkId};

use super::Engine;
use crate::api::{
    BrowseStep, ClientRequest, ConnectionId, Context, HandleId, Object, ObjectName, Request,
    Settlement, Source,
};
use crate::forwarding::Resource;

impl Engine {
    /// The request waits if a parked one holds any of these.
    #[allow(
        clippy::wildcard_enum_match_arm,
        reason = "any other request keeps its place"
    )]
    pub(super) fn resources_used(
        &self,
        connection: ConnectionId,
        request: &Request,
    ) -> Vec<Resource> {
        let of_handle = |handle: &HandleId| {
            let open = self.connections.find((connection, *handle));
            let queue = open.map_or(Resource::OtherDestinations, |it| {
                self.resource_named(it.name())
            });
            vec![Resource::Handle(*handle), queue]
        };
        let of_queue =
            |name: &QueueName| vec![self.resource_named(&ObjectName::local(name.clone()))];
        let (mut used, units) = match request {
            _ if self.sender_at(connection).is_some() => return vec![Resource::Everything],
            Request::Put(put) => {
                let mut used = match &put.object {
                    Object::Handle(handle) => of_handle(handle),
                    Object::Named(name) => vec![self.resource_named(name)],
                    Object::Topic(_) => vec![Resource::OtherDestinations],
                };
                if let Context::PassIdentity(from) | Context::PassAll(from) = put.context {
                    used.push(Resource::Handle(from));
                }
                (used, [put.syncpoint, put.token])
            }
            Request::Get(get) => match &get.source {
                Source::Queue(name) => (of_queue(name), [get.syncpoint, None]),
                Source::Handle(it) | Source::UnderCursor(it) => {
                    (of_handle(it), [get.syncpoint, None])
                }
            },
            Request::Browse(browse) => {
                return match &browse.step {
                    BrowseStep::First(name) | BrowseStep::After(name, _) => of_queue(name),
                    BrowseStep::FirstOf(it)
                    | BrowseStep::Next(it)
                    | BrowseStep::UnderCursor(it) => of_handle(it),
                };
            }
            Request::Open { name, options, .. } if options.input.is_some() => {
                return vec![self.resource_named(name)];
            }
            Request::Open { .. }
            | Request::OpenTopic { .. }
            | Request::Client(ClientRequest::EndBranch(..))
            | Request::Inquire { handle: None } => return Vec::new(),
            // The end of a subscription must follow the acknowledgements on its queue.
            Request::Close { handle, .. }
                if self.connections.find((connection, *handle)).is_none()
                    && self.topics.publisher(connection, *handle).is_none() =>
            {
                return vec![Resource::Everything];
            }
            Request::Close { handle, .. }
            | Request::Unlock { handle }
            | Request::Inquire {
                handle: Some(handle),
            } => return of_handle(handle),
            Request::Subscribe(_)
            | Request::Client(
                ClientRequest::AttachSubscription(_) | ClientRequest::FindSubscription(_),
            ) => return vec![Resource::OtherDestinations],
            Request::Commit { id }
            | Request::Client(
                ClientRequest::Commit { id, .. } | ClientRequest::Prepare { id, .. },
            ) => (self.deliveries_of(*id), [Some(*id), None]),
            Request::Settle {
                of,
                messages,
                settlement,
                ..
            } => {
                let acknowledged = Vec::from_iter(messages.iter().copied().map(Resource::Delivery));
                match settlement {
                    Settlement::Commit(id) => (acknowledged, [Some(*of), *id]),
                    Settlement::BackOut(id) => (Vec::new(), [Some(*of), *id]),
                    Settlement::Join(id) => (Vec::new(), [Some(*of), Some(*id)]),
                }
            }
            Request::Client(ClientRequest::BackOutDeliveries { of, id, .. }) => {
                (Vec::new(), [Some(*of), *id])
            }
            Request::Client(ClientRequest::BeginJmsPrefetch {
                id,
                shares_keys_with,
                ..
            }) => (Vec::new(), [Some(*id), *shares_keys_with]),
            Request::Begin { id }
            | Request::BackOut { id, .. }
            | Request::Client(
                ClientRequest::BackOut { id, .. }
                | ClientRequest::BeginPrefetch { id }
                | ClientRequest::ReturnDeliveries { of: id, .. },
            ) => return vec![Resource::Unit(*id)],
            _ => return vec![Resource::Everything],
        };
        used.extend(units.into_iter().flatten().map(Resource::Unit));
        used
    }

    /// Later requests that use any of these wait while this one is parked.
    pub(super) fn resources_held(
        &self,
        connection: ConnectionId,
        request: &Request,
    ) -> Vec<Resource> {
        let mut held = self.resources_used(connection, request);
        let is_commit = matches!(
            request,
            Request::Commit { .. }
                | Request::Client(ClientRequest::Commit { .. } | ClientRequest::Prepare { .. })
        );
        let stores = is_commit || matches!(request, Request::Put(put) if put.syncpoint.is_none());
        let settles = !matches!(request, Request::Put(_) | Request::Get(_));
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
