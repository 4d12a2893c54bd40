//! `ferrymq.v1.Discovery`: tells clients and channels where a replicated queue manager runs.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_cluster::replication::Replication;
use ferrymq_cluster::replication::location::location;
use ferrymq_messaging::grpc::default_name;
use ferrymq_messaging::grpc::relay::MayRelay;
use ferrymq_proto::v1;
use ferrymq_proto::v1::discovery_server::{Discovery, DiscoveryServer};
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_types::{ChannelName, QueueManagerName};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tonic::{Request, Response, Status};

use super::channel::Wish;

const WAIT_MAX: Duration = Duration::from_secs(30);

/// How often a waiting call tries to open a relay.
const RELAY_INTERVAL: Duration = Duration::from_millis(200);

/// How long even a call that does not wait may take to open a relay.
const RELAY_WAIT_MIN: Duration = Duration::from_millis(500);

/// A request holds two short names, and its caller is not authenticated.
const REQUEST_BYTES_MAX: usize = 1024;

#[derive(Debug)]
pub(crate) struct DiscoveryService(Arc<Replication>);

impl DiscoveryService {
    pub(crate) fn server(replication: &Arc<Replication>) -> DiscoveryServer<Self> {
        DiscoveryServer::new(Self(replication.clone())).max_decoding_message_size(REQUEST_BYTES_MAX)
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
        let relay = request.extensions().get::<MayRelay>();
        let relay = relay.filter(|_| request.get_ref().channel.is_empty());
        let name = self.queue_manager(&request);
        let (replication, request) = (&self.0, request.get_ref());
        let deadline = Instant::now() + WAIT_MAX.min(Duration::from_millis(request.wait_ms.into()));
        let mut changes = replication.queue_managers().role_changes();
        let location = loop {
            let mut relayed_epoch = None;
            if let (Some(name), Some(relay)) = (&name, relay)
                && let Some(epoch) = replication.status(name).map(|it| it.epoch)
                && epoch >= request.min_epoch
            {
                let until = deadline.max(Instant::now() + RELAY_WAIT_MIN);
                let reaches = timeout_at(until, relay.reaches(name)).await;
                relayed_epoch = (reaches == Ok(true)).then_some(epoch);
            }
            let mut location = name.as_ref().and_then(|name| location(replication, name));
            if let (Some(location), Some(epoch)) = (&mut location, relayed_epoch) {
                (location.active, location.epoch) = (true, epoch);
            }
            let waits = location
                .as_ref()
                .is_some_and(|it| !it.active || it.epoch < request.min_epoch);
            if !waits || Instant::now() >= deadline || replication.host().is_stopping() {
                break location;
            }
            tokio::select! {
                Ok(()) = changes.changed() => {}
                () = sleep(RELAY_INTERVAL), if relay.is_some() => {}
                () = sleep_until(deadline) => {}
                () = replication.host().cancelled() => {}
            }
        };
        Ok(Response::new(v1::LocateResponse { location }))
    }
}
