//! `ferrymq.v1.Discovery`: tells clients and channels where a replicated queue manager runs.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_cluster::replication::Replication;
use ferrymq_cluster::replication::location::location;
use ferrymq_messaging::grpc::default_name;
use ferrymq_messaging::grpc::relay::MayRelay;
use ferrymq_messaging::relay::{POLL_INTERVAL, Relays};
use ferrymq_proto::v1;
use ferrymq_proto::v1::discovery_server::{Discovery, DiscoveryServer};
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_types::{ChannelName, QueueManagerName};
use tokio::time::{Instant, sleep, sleep_until};
use tonic::{Request, Response, Status};

use super::channel::Wish;

const WAIT_MAX: Duration = Duration::from_secs(30);

/// A request holds two short names, and its caller is not authenticated.
const REQUEST_BYTES_MAX: usize = 1024;

#[derive(Debug)]
pub(crate) struct DiscoveryService(Arc<Replication>, Arc<Relays>);

impl DiscoveryService {
    pub(crate) fn server(relays: &Arc<Relays>) -> DiscoveryServer<Self> {
        DiscoveryServer::new(Self(relays.replication().clone(), relays.clone()))
            .max_decoding_message_size(REQUEST_BYTES_MAX)
    }

    fn queue_manager(&self, whole: &Request<v1::LocateRequest>) -> Option<QueueManagerName> {
        let request = whole.get_ref();
        if !request.queue_manager.is_empty() {
            return self.0.host().resolve_name(&request.queue_manager);
        }
        if request.channel.is_empty() {
            return default_name(self.0.host(), whole);
        }
        let wish = if request.requester {
            Wish::Receive
        } else {
            Wish::Send
        };
        wish.partner(&self.0, &ChannelName::new(&request.channel).ok()?)
    }
}

#[apply(grpc_service)]
impl Discovery for DiscoveryService {
    async fn locate(
        &self,
        request: Request<v1::LocateRequest>,
    ) -> Result<Response<v1::LocateResponse>, Status> {
        // Message channels are never relayed.
        let may_relay = request.extensions().get::<MayRelay>().is_some()
            && request.get_ref().channel.is_empty();
        let name = self.queue_manager(&request);
        let (replication, request) = (&self.0, request.get_ref());
        let current = || {
            let name = name.as_ref()?;
            let mut location = location(replication, name)?;
            if may_relay && !location.active && self.1.other_node(name).is_some() {
                (location.active, location.epoch) = (true, replication.status(name)?.epoch);
            }
            Some(location)
        };
        let deadline = Instant::now() + WAIT_MAX.min(Duration::from_millis(request.wait_ms.into()));
        let mut changes = replication.queue_managers().role_changes();
        while current().is_some_and(|now| !now.active || now.epoch < request.min_epoch) {
            tokio::select! {
                Ok(()) = changes.changed() => {}
                () = sleep(POLL_INTERVAL), if may_relay => {}
                () = sleep_until(deadline) => break,
                () = replication.host().cancelled() => break,
            }
        }
        Ok(Response::new(v1::LocateResponse {
            location: current(),
        }))
    }
}
