//! `ferrymq.admin.v1.UniformMember`, on the peer listener.

use std::sync::Arc;

use bytes::Bytes;
use ferrymq_cluster::backup::{self, BackupResults};
use ferrymq_cluster::homes::{Answer, Homes};
use ferrymq_cluster::queue_managers::APPLY_TIMEOUT;
use ferrymq_cluster::replication::{MEMBER_CALL_BYTES_MAX, MemberCall, failure_detail};
use ferrymq_cluster::subscriptions;
use ferrymq_engine::Failure;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::uniform_member_server::{UniformMember, UniformMemberServer};
use ferrymq_proto::member_v1::{
    AskUse, CheckIdle, FindDynamic, FindPut, Flush, Outcomes, PauseCall, Prepare, ReserveKeyIndex,
    Resolve, RunStage, TopicCall,
};
use ferrymq_runtime::engine_thread::handle::{stopping, unexpected};
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_types::{QueueManagerName, ReasonCode};
use futures::future::BoxFuture;
use prost::Message as _;
use tokio::time::timeout;
use tonic::{Request, Response, Status, Streaming};

use crate::commands::order_keys::reserve_key_index;
use crate::commands::plan::check_idle_here;
use crate::commands::stages::run_stage_for_node;
use crate::commands::{CommandServer, members};

#[derive(Debug)]
pub struct MemberService(Arc<CommandServer>);

impl MemberService {
    pub fn server(server: &Arc<CommandServer>) -> UniformMemberServer<Self> {
        UniformMemberServer::new(Self(server.clone()))
            .max_decoding_message_size(MEMBER_CALL_BYTES_MAX)
    }

    /// Lets the members on this node call each other without a listener.
    pub fn answer_own_node(server: &Arc<CommandServer>) {
        let weak = Arc::downgrade(server);
        let answer_call =
            move |request: pb::AskMemberRequest| -> BoxFuture<'static, Result<Bytes, Failure>> {
                let server = weak.upgrade().ok_or_else(stopping);
                Box::pin(async move { answer(&server?, request).await })
            };
        server
            .replication()
            .answer_members_with(Box::new(answer_call));
    }

    async fn admit<T>(&self, request: Request<T>) -> Result<T, Status> {
        let (headers, extensions, message) = request.into_parts();
        let metadata = self.0.host().metadata();
        metadata.admit_peer(&headers, &extensions).await?;
        Ok(message)
    }
}

/// Answers a [`MemberCall`].
async fn answer(
    server: &Arc<CommandServer>,
    request: pb::AskMemberRequest,
) -> Result<Bytes, Failure> {
    let absent = || Failure::of(ReasonCode::Q_MGR_NOT_AVAILABLE, &request.queue_manager);
    let name = QueueManagerName::new(&request.queue_manager).map_err(|_| absent())?;
    let local = server.queue_managers().local(&name).ok_or_else(absent)?;
    if request.index > 0 {
        let reached = timeout(APPLY_TIMEOUT, local.handle.homes().reached(request.index));
        if reached.await.is_err() || !local.handle.confirm().await {
            return Err(absent());
        }
    }
    let body = request.body.clone();
    let homes = Homes::new(server.replication(), &local.handle);
    match request.kind.as_str() {
        Flush::KIND => serve_with::<Flush>(body, &homes).await,
        Prepare::KIND => serve_with::<Prepare>(body, &homes).await,
        Outcomes::KIND => serve_with::<Outcomes>(body, &homes).await,
        Resolve::KIND => serve_with::<Resolve>(body, &homes).await,
        FindPut::KIND => serve_with::<FindPut>(body, &homes).await,
        FindDynamic::KIND => serve_with::<FindDynamic>(body, &homes).await,
        PauseCall::KIND => serve_with::<PauseCall>(body, &homes).await,
        AskUse::KIND => serve_with::<AskUse>(body, &homes).await,
        CheckIdle::KIND => serve(body, |call| check_idle_here(call, &local.handle)).await,
        RunStage::KIND => serve(body, |call| run_stage_for_node(call, server, local)).await,
        ReserveKeyIndex::KIND => {
            let memory = server.host().memory();
            serve(body, |call| reserve_key_index(call, &local.handle, memory)).await
        }
        TopicCall::KIND => {
            serve(body, |call: TopicCall| {
                Box::pin(subscriptions::answer(homes, call))
            })
            .await
        }
        _ => Err(ReasonCode::NODES_TOO_OLD.into()),
    }
}

async fn serve_with<C: Answer>(body: Bytes, homes: &Homes) -> Result<Bytes, Failure> {
    serve(body, |call: C| call.answer(homes)).await
}

async fn serve<C: MemberCall, F: Future<Output = Result<C::Reply, Failure>>>(
    body: Bytes,
    run: impl FnOnce(C) -> F,
) -> Result<Bytes, Failure> {
    let call = C::decode(body).map_err(|_| unexpected())?;
    Ok(Box::pin(run(call)).await?.encode_to_vec().into())
}

#[apply(grpc_service)]
impl UniformMember for MemberService {
    type JoinBackupStream = BackupResults;

    async fn join_backup(
        &self,
        request: Request<Streaming<pb::JoinBackupRequest>>,
    ) -> Result<Response<BackupResults>, Status> {
        let steps = self.admit(request).await?;
        Ok(Response::new(backup::join(
            self.0.replication().clone(),
            steps,
        )))
    }

    async fn ask_member(
        &self,
        request: Request<pb::AskMemberRequest>,
    ) -> Result<Response<pb::AskMemberResponse>, Status> {
        let request = self.admit(request).await?;
        let (reason, detail, body) = match answer(&self.0, request).await {
            Ok(body) => (0, None, body),
            Err(failure) => (failure.reason.get(), failure_detail(failure), Bytes::new()),
        };
        Ok(Response::new(pb::AskMemberResponse {
            reason,
            detail,
            body,
        }))
    }

    async fn prepare_change(
        &self,
        request: Request<pb::PrepareChangeRequest>,
    ) -> Result<Response<pb::PrepareChangeResponse>, Status> {
        let request = self.admit(request).await?;
        let name = QueueManagerName::new(&request.queue_manager)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let done = members::run_step(&self.0, &name, &request).await;
        let reason = done.err().unwrap_or(ReasonCode::NONE).get();
        Ok(Response::new(pb::PrepareChangeResponse { reason }))
    }

    async fn await_definitions(
        &self,
        request: Request<pb::AwaitDefinitionsRequest>,
    ) -> Result<Response<pb::AwaitDefinitionsResponse>, Status> {
        let index = self.admit(request).await?.index;
        if self.0.queue_managers().wait_served(index).await {
            Ok(Response::new(pb::AwaitDefinitionsResponse {}))
        } else {
            Err(Status::unavailable("the definitions have not arrived"))
        }
    }
}
