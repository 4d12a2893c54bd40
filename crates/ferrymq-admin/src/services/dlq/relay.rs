//! `ferrymq.admin.v1.MoveRelay`: runs a move from a checkpoint, where the queue manager is active.
//!
//! A page can be committed although its response is lost. Its log entries are in the same write set, so the move's entries after the
//! checkpoint say how many messages that was. Reading them also stops an earlier attempt that still runs after a broken link.

use ferrymq_engine::{Logged, MoveTo, request};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::move_relay_server::{MoveRelay, MoveRelayServer};
use ferrymq_runtime::engine_thread::handle::{Connection, QueueManagerHandle};
use ferrymq_runtime::failures::status;
use ferrymq_runtime::server_trait::{apply, grpc_service};
use futures::StreamExt as _;
use futures::stream::BoxStream;
use tonic::{Request, Response, Status};

use super::pages::{Moving, Pages};
use super::{asked, failover, log_move, operation_text};
use crate::services::admin::{AdminService, Operator, Place};

pub(super) type Steps = BoxStream<'static, Result<pb::ContinueMoveResponse, Status>>;

#[derive(Debug, Clone)]
pub struct RelayService(AdminService);

impl RelayService {
    pub fn server(admin: AdminService) -> MoveRelayServer<Self> {
        MoveRelayServer::new(Self(admin))
    }
}

#[apply(grpc_service)]
impl MoveRelay for RelayService {
    type ContinueMoveStream = Steps;

    async fn continue_move(
        &self,
        request: Request<pb::ContinueMoveRequest>,
    ) -> Result<Response<Steps>, Status> {
        let who = self.0.admit_operator(&request)?;
        let request = request.into_inner();
        let mut order = request.request.unwrap_or_default();
        match self.0.route(&mut order.queue_manager).await? {
            Place::Here(local) => start(&local.handle, order, request.checkpoint, who)
                .await
                .map(Response::new),
            Place::There(_) => Err(Status::unavailable("it is active on another node")),
        }
    }
}

/// Without a checkpoint, the only step is the first checkpoint.
pub(super) async fn start(
    handle: &QueueManagerHandle,
    request: pb::MoveMessagesRequest,
    checkpoint: Option<pb::MoveCheckpoint>,
    who: Operator,
) -> Result<Steps, Status> {
    let asked = asked::move_messages(request, who);
    let asked = asked.map_err(|failure| *status(failure, handle.name()))?;
    let connection = handle.connect();
    let Some(mut checkpoint) = checkpoint else {
        log_move(handle.name(), &asked);
        let operation = asked.operation.id.unwrap_or_default();
        let logged = resume(&connection, operation, None).await?;
        let first = pb::ContinueMoveResponse {
            progress: None,
            checkpoint: Some(pb::MoveCheckpoint {
                operation,
                log_number: logged.last_entry,
                last_position: logged.last_message.get(),
                ..Default::default()
            }),
        };
        return Ok(futures::stream::iter([Ok(first)]).boxed());
    };
    let order = &asked.order;
    let is_removal = matches!(order.to, MoveTo::Nowhere { .. });
    let can_undo = order.to != MoveTo::Back;
    let after = Some(checkpoint.log_number);
    let logged = resume(&connection, checkpoint.operation, after).await?;
    checkpoint.log_number = logged.last_entry;
    let mut moving = Moving::from_checkpoint(Pages::new(connection, asked), &checkpoint);
    let moved = logged.targets.values().sum();
    let mut lost = pb::MoveMessagesResponse {
        examined: moved,
        matched: moved,
        moved,
        done: moving.deduct(moved),
        operation: operation_text((can_undo && logged.has_moved).then_some(checkpoint.operation)),
        ..Default::default()
    };
    let targets = logged.targets.into_iter().filter(|_| !is_removal);
    lost.targets = targets
        .map(|(queue, count)| pb::MoveTarget { queue, count })
        .collect();
    let first = (lost.moved > 0).then(|| {
        Ok(pb::ContinueMoveResponse {
            progress: Some(lost.clone()),
            checkpoint: Some(checkpoint.clone()),
        })
    });
    let relay = Relay {
        moving: (!lost.done).then_some(moving),
        checkpoint,
        lost,
    };
    let rest = futures::stream::try_unfold(relay, Relay::next);
    Ok(futures::stream::iter(first).chain(rest).boxed())
}

struct Relay {
    /// `None` at the end.
    moving: Option<Moving>,
    checkpoint: pb::MoveCheckpoint,
    /// What earlier attempts moved without reporting it.
    lost: pb::MoveMessagesResponse,
}

impl Relay {
    async fn next(mut self) -> Result<Option<(pb::ContinueMoveResponse, Self)>, Status> {
        let Some(moving) = self.moving.take() else {
            return Ok(None);
        };
        let Some((own, moving)) = moving.next().await? else {
            return Ok(None);
        };
        moving.advance(&mut self.checkpoint);
        let progress = failover::sum(&self.lost, own);
        self.moving = (!progress.done).then_some(moving);
        let step = pb::ContinueMoveResponse {
            progress: Some(progress),
            checkpoint: Some(self.checkpoint.clone()),
        };
        Ok(Some((step, self)))
    }
}

/// Makes this connection the only one that may run the operation.
async fn resume(
    connection: &Connection,
    operation: u64,
    after: Option<u64>,
) -> Result<Logged, Status> {
    let fail = |failure| *status(failure, connection.queue_manager().name());
    let reply = connection
        .ask(request::ResumeOperation { operation, after })
        .await;
    reply.map_err(fail)
}
