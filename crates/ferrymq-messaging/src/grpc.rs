//! `ferrymq.v1.Messaging` and `ferrymq.queues.v1.Queues`: the translation between gRPC and the application API.

mod attributes;
pub mod bindings;
mod calls;
mod channel_table;
mod deadline;
mod queues;
mod receive_limit;
pub mod relay;
mod responses;
pub mod routes;
mod service;
mod session;
mod topics;
mod validation;

use ferrymq_runtime::host::Host;
use ferrymq_transport::PeerInfo;
use ferrymq_types::QueueManagerName;
use tonic::Request;

/// Metadata key of the queue manager that a client means.
pub const QUEUE_MANAGER_KEY: &str = "ferrymq-queue-manager";

/// The group that a client has asked for, such as `*ANY`; `*` if it has no name and several addresses.
fn group<T>(request: &Request<T>) -> Option<&str> {
    request.metadata().get("ferrymq-group")?.to_str().ok()
}

/// Resolves when the node that relays a client stops.
async fn entry_stopped(peer: Option<&PeerInfo>) {
    match peer.and_then(|peer| peer.relayed.as_ref()) {
        Some(relayed) => relayed.entry_stops.cancelled().await,
        None => std::future::pending().await,
    }
}

/// The queue manager for a request that names none.
pub fn default_name<T>(host: &Host, request: &Request<T>) -> Option<QueueManagerName> {
    host.resolve_name("").or_else(|| {
        let (name, definitions) = (host.for_group()?, host.metadata().definitions());
        if let Some(group) = group(request) {
            return (group != "*").then_some(name);
        }
        // Clients up to 0.3 do not send their group, but the CLNTCONN definition of their channel shows it.
        let channel = request.metadata().get("ferrymq-channel")?;
        let all = &definitions.queue_managers;
        let kept = all.get(&name)?.kept.values();
        let mut entries = kept.filter(|it| channel == it.name.as_str());
        let entry = entries.find_map(|it| it.client_connection())?;
        let group = QueueManagerName::new(entry.queue_manager).ok()?;
        (!all.contains_key(&group)).then_some(name)
    })
}
