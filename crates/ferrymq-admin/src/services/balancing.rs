//! `ferrymq.v1.Balancing`. A call is authorised by the secret of a session that was admitted, and learns nothing without one.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_cluster::balancing;
use ferrymq_cluster::queue_managers::QueueManagers;
use ferrymq_proto::v1;
use ferrymq_proto::v1::balancing_server::{Balancing, BalancingServer};
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_types::QueueManagerName;
use tonic::{Request, Response, Status};

/// How long `AwaitMove` waits.
const HOLD: Duration = Duration::from_secs(60);

/// The pause of a client whose queue manager is in no uniform cluster.
const PAUSE_OUTSIDE_MS: u32 = 60_000;

/// The pause of a client whose session is unknown or ends.
const PAUSE_UNKNOWN_MS: u32 = 1000;

/// A request holds names and a few addresses, and its caller is not authenticated.
const REQUEST_BYTES_MAX: usize = 8 * 1024;

#[derive(Debug)]
pub struct BalancingService(Arc<QueueManagers>);

impl BalancingService {
    pub fn server(queue_managers: &Arc<QueueManagers>) -> BalancingServer<Self> {
        BalancingServer::new(Self(queue_managers.clone()))
            .max_decoding_message_size(REQUEST_BYTES_MAX)
    }

    fn queue_manager(&self, name: &str) -> Option<QueueManagerHandle> {
        Some(self.0.local(&QueueManagerName::new(name).ok()?)?.handle)
    }

    /// The next move, or the milliseconds until the client is to call again.
    async fn next_move(&self, report: &v1::AwaitMoveRequest) -> Result<v1::Move, u32> {
        let handle = self.queue_manager(&report.queue_manager);
        let handle = handle.ok_or(PAUSE_UNKNOWN_MS)?;
        let session = handle.sessions().with_secret(&report.instance);
        let session = session.ok_or(PAUSE_UNKNOWN_MS)?;
        let movable = session.mobility().movable().ok_or(PAUSE_UNKNOWN_MS)?;
        if handle.objects().attributes.uniform_cluster().is_none() {
            return Err(PAUSE_OUTSIDE_MS);
        }
        tokio::select! {
            request = movable.await_move(report, handle.clock().now()) => request.ok_or(0),
            () = tokio::time::sleep(HOLD) => Err(0),
            () = session.ended() => Err(PAUSE_UNKNOWN_MS),
            () = self.0.host().cancelled() => Err(PAUSE_UNKNOWN_MS),
        }
    }
}

#[apply(grpc_service)]
impl Balancing for BalancingService {
    async fn await_move(
        &self,
        request: Request<v1::AwaitMoveRequest>,
    ) -> Result<Response<v1::AwaitMoveResponse>, Status> {
        let next = self.next_move(request.get_ref()).await;
        Ok(Response::new(v1::AwaitMoveResponse {
            pause_ms: next.as_ref().err().copied().unwrap_or_default(),
            r#move: next.ok(),
        }))
    }

    async fn confirm_arrival(
        &self,
        request: Request<v1::ConfirmArrivalRequest>,
    ) -> Result<Response<v1::ConfirmArrivalResponse>, Status> {
        let v1::ConfirmArrivalRequest { instance, r#move } = request.into_inner();
        let request = r#move.unwrap_or_default();
        let confirmed = self
            .queue_manager(&request.queue_manager)
            .is_some_and(|handle| {
                balancing::confirms_arrival(self.0.host(), &handle, &instance, &request)
            });
        Ok(Response::new(v1::ConfirmArrivalResponse { confirmed }))
    }
}
