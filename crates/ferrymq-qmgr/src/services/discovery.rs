//! `ferrymq.v1.Discovery`: tells clients and channels where a replicated queue manager runs.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_channel::{Address, parse_connection_name};
use ferrymq_objects::QueueManager;
use ferrymq_proto::v1;
use ferrymq_proto::v1::discovery_server::{Discovery, DiscoveryServer};
use ferrymq_transport::Target;
use ferrymq_types::{ChannelName, QueueManagerName};
use tokio::time::{Instant, sleep_until};
use tonic::{Request, Response, Status};

use super::channel::Wish;
use super::load_balancer::{Balanced, connect_again, single_copy_location};
use crate::node::Node;

const WAIT_MAX: Duration = Duration::from_secs(30);

/// A request holds two short names, and its caller is not authenticated.
const REQUEST_BYTES_MAX: usize = 1024;

#[derive(Debug)]
pub(crate) struct DiscoveryService(Arc<Node>);

impl DiscoveryService {
    pub(crate) fn server(node: &Arc<Node>) -> DiscoveryServer<Self> {
        DiscoveryServer::new(Self(node.clone())).max_decoding_message_size(REQUEST_BYTES_MAX)
    }

    fn queue_manager(&self, request: &v1::LocateRequest) -> Option<QueueManagerName> {
        if !request.queue_manager.is_empty() || request.channel.is_empty() {
            return self.0.resolve_name(&request.queue_manager);
        }
        let wish = if request.requester {
            Wish::Receive
        } else {
            Wish::Send
        };
        wish.partner(&self.0, &ChannelName::new(&request.channel).ok()?)
    }
}

#[tonic::async_trait]
impl Discovery for DiscoveryService {
    async fn locate(
        &self,
        request: Request<v1::LocateRequest>,
    ) -> Result<Response<v1::LocateResponse>, Status> {
        let is_balanced = request.extensions().get::<Balanced>().is_some();
        let (node, request) = (&self.0, request.get_ref());
        let name = self.queue_manager(request);
        let current = || {
            let name = name.as_ref()?;
            location(node, name)
                .or_else(|| is_balanced.then(|| single_copy_location(node, name))?)
        };
        let deadline = Instant::now() + WAIT_MAX.min(Duration::from_millis(request.wait_ms.into()));
        let mut changes = node.role_changes();
        while current().is_some_and(|now| !now.active || now.epoch < request.min_epoch) {
            if let Some(name) = name.as_ref().filter(|_| is_balanced && request.wait_ms > 0) {
                return Err(connect_again(name).to_descriptive_status());
            }
            tokio::select! {
                Ok(()) = changes.changed() => {}
                () = sleep_until(deadline) => break,
                () = node.cancelled() => break,
            }
        }
        Ok(Response::new(v1::LocateResponse {
            location: current(),
        }))
    }
}

/// `None` unless the queue manager is replicated.
pub(crate) fn location(node: &Node, name: &QueueManagerName) -> Option<v1::Location> {
    node.replication_status(name)?;
    let running = node.local(name).filter(|_| node.not_active(name).is_none());
    let addresses = replica_addresses(node, name).into_iter();
    Some(v1::Location {
        queue_manager: name.to_string(),
        active: running.is_some(),
        epoch: running.map_or(0, |local| local.handle.epoch()),
        addresses: addresses
            .map(|Address { host, port }| Target { host, port }.to_string())
            .collect(),
    })
}

/// The client addresses of a queue manager's replicas, as far as they are known here.
pub(crate) fn replica_addresses(node: &Node, name: &QueueManagerName) -> Vec<Address> {
    let replicas = node.replication_status(name).unwrap_or_default().replicas;
    let parsed = replicas
        .iter()
        .filter_map(|replica| parse_connection_name(&replica.address).ok());
    let mut addresses: Vec<_> = parsed.flatten().collect();
    addresses.sort();
    addresses.dedup();
    addresses
}

/// The queue managers that run or have a standby on this node: those of `node.qmgrs` first, then by name. The order does not
/// depend on where they are active.
pub(crate) fn present(node: &Node) -> Vec<Arc<QueueManager>> {
    let own = &node.config().node;
    let definitions = node.metadata().definitions();
    let all = definitions.queue_managers.iter();
    let mut present: Vec<_> = all
        .filter_map(|(name, defined)| match node.local(name) {
            Some(local) => Some(local.handle.objects()),
            None => defined
                .attributes
                .replicas()
                .contains(&own.name)
                .then(|| defined.clone()),
        })
        .collect();
    present.sort_by_key(|objects| !node.is_configured(&objects.attributes.name));
    present
}
