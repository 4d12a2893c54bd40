//! `ferrymq.admin.v1.Plans`: changes of several definitions, and their dry runs.

use ferrymq_authority::Permission;
use ferrymq_objects::OperatorMessage;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::plans_client::PlansClient;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::server_trait::{apply, grpc_service};
use prost::Message as _;
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use tonic::{Request, Response, Status, Streaming};

use crate::commands::allows_change;
use crate::commands::plan::{Failure, PlanCall};
use crate::services::admin::mqsc::Runner;
use crate::services::admin::{AdminService, Place, passed_on, run_response};

/// As much as a script may have.
const PLAN_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Counted for each part and each command, so that empty ones reach the limit too.
const OVERHEAD_BYTES: usize = 128;

#[derive(Debug, Clone)]
pub struct PlansService(AdminService);

/// All parts of a plan as one request, from a caller who may display.
async fn receive(
    service: &AdminService,
    request: Request<Streaming<pb::PlanRequest>>,
) -> Result<(Request<pb::PlanRequest>, String), Status> {
    let (metadata, extensions, mut stream) = request.into_parts();
    let first = stream.message().await?.unwrap_or_default();
    let mut whole = Request::from_parts(metadata, extensions, first);
    let who = service.admit(&whole)?;
    let plan = whole.get_mut();
    let size = |it: &pb::PlanRequest| it.encoded_len() + (it.commands.len() + 1) * OVERHEAD_BYTES;
    let mut bytes = size(plan);
    while let Some(part) = stream.message().await? {
        bytes += size(&part);
        if bytes > PLAN_BYTES_MAX {
            let text = "the plan exceeds 256 MiB; split the file";
            return Err(Status::invalid_argument(text));
        }
        plan.commands.extend(part.commands);
    }
    // A call that its client cancels looks like the end of the stream.
    let (count, total) = (plan.commands.len(), plan.total);
    if count as u64 != total {
        let text = format!("the plan has {count} commands, but its total is {total}");
        return Err(Status::invalid_argument(text));
    }
    Ok((whole, who))
}

/// The plan for another node, with one command in each part.
fn parts(mut plan: pb::PlanRequest) -> impl futures::Stream<Item = pb::PlanRequest> {
    let commands = std::mem::take(&mut plan.commands).into_iter();
    let rest = commands.map(|command| pb::PlanRequest {
        commands: vec![command],
        ..pb::PlanRequest::default()
    });
    futures::stream::iter(std::iter::once(plan).chain(rest))
}

fn client(channel: Channel) -> PlansClient<Channel> {
    PlansClient::new(channel).max_decoding_message_size(PLAN_BYTES_MAX)
}

fn response(
    total: u64,
    result: Result<Vec<OperatorMessage>, Failure>,
) -> Result<pb::PlanResponse, Status> {
    let (remarks, refusals) = match result {
        Ok(remarks) => (remarks, Vec::new()),
        Err(Failure::Refused(refusals)) => (Vec::new(), refusals),
        Err(Failure::Whole(error)) => return Err(error.to_status()),
    };
    let refusals = refusals.into_iter().map(|(index, answer)| pb::PlanRefusal {
        index: index as u64,
        answer: Some(run_response(answer)),
    });
    Ok(pb::PlanResponse {
        checked: total,
        refusals: refusals.collect(),
        remarks: remarks.iter().map(ToString::to_string).collect(),
        ..pb::PlanResponse::default()
    })
}

/// Why no command of a plan is known to have run.
fn cause_of_failure(result: &Result<pb::PlanResponse, Status>) -> Option<String> {
    match result {
        Ok(response) => {
            let answer = response.refusals.first()?.answer.as_ref()?;
            Some(format!("plan refused with reason {}", answer.reason))
        }
        Err(status) => Some(status.message().to_owned()),
    }
}

async fn off_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Status> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| Status::internal(error.to_string()))
}

impl PlansService {
    pub fn server(admin: &AdminService) -> pb::plans_server::PlansServer<Self> {
        pb::plans_server::PlansServer::new(Self(admin.clone()))
    }

    /// Fails without a majority, as every change would.
    async fn catch_up(&self) -> Result<(), Status> {
        let current = Box::pin(self.0.server.host().metadata().current()).await;
        current
            .map(drop)
            .map_err(|error| call_error_with(error.reason(), error.to_string()).to_status())
    }

    /// Returns a warning, and the commands that authority records refuse. It is no error, so that a reviewer who may only display can check a plan.
    async fn missing_authority(
        &self,
        request: &Request<pb::PlanRequest>,
    ) -> Result<(Option<String>, Vec<u64>), Status> {
        if self.0.has(request, Permission::Administer)? {
            return Ok((None, Vec::new()));
        }
        let (server, plan) = (&self.0.server, request.get_ref());
        // Authority records decide only on the queue manager's own node.
        let handle = server.replication().queue_manager(&plan.queue_manager).ok();
        let connected = handle
            .as_ref()
            .map(|it| self.0.connect_for_records(request, it));
        let connected = match connected.transpose() {
            Ok(connected) => handle.zip(connected.flatten()),
            Err(refusal) => {
                let warning = format!(
                    "FMQ8308W: Your run would be refused when it connects ({}). The node's log names the channel and the cause. Use another channel, or ask an administrator to apply the file.",
                    CallError::from_status(&refusal).reason.get()
                );
                return Ok((Some(warning), Vec::new()));
            }
        };
        let (mut first, mut unauthorized) = (None, Vec::new());
        for (index, command) in (0..).zip(&plan.commands) {
            if let Ok(statement) = ferrymq_mqsc::parse(command)
                && !connected.as_ref().is_some_and(|(handle, (_, client))| {
                    allows_change(&client.asker, handle, &statement)
                })
                && let Some(object) = statement.action().and_then(|it| it.key())
            {
                first.get_or_insert(object);
                unauthorized.extend(connected.is_some().then_some(index));
            }
            tokio::task::yield_now().await;
        }
        let warning = first.map(|object| format!(
            "FMQ8308W: On this connection you lack the authority to change {object}, so your run would be refused (2035). Ask an administrator to apply the file."
        ));
        Ok((warning, unauthorized))
    }

    async fn check(
        &self,
        who: &str,
        mut plan: pb::PlanRequest,
    ) -> Result<pb::PlanResponse, Status> {
        let local = match self.0.route(&mut plan.queue_manager).await? {
            Place::Here(local) => local,
            Place::There(member) => {
                let mut other = client(self.0.channel_to(&member).await?);
                return Ok(other
                    .check_plan(passed_on(parts(plan), who))
                    .await?
                    .into_inner());
            }
        };
        self.catch_up().await?;
        let call = PlanCall {
            server: &self.0.server,
            local: &local,
            commands: &plan.commands,
            who,
            asker: None,
            seen: plan.seen,
        };
        response(plan.total, call.check().await.map(|()| Vec::new()))
    }

    async fn run(
        &self,
        runner: &Runner,
        mut plan: pb::PlanRequest,
        abandoned: &CancellationToken,
    ) -> Result<pb::PlanResponse, Status> {
        let local = match self
            .0
            .route_as(runner.asker(), &mut plan.queue_manager)
            .await?
        {
            Place::Here(local) => local,
            Place::There(member) => {
                let mut other = client(self.0.channel_to(&member).await?);
                let call = Box::pin(other.apply_plan(passed_on(parts(plan), runner.name())));
                let answer = abandoned.run_until_cancelled(call).await;
                let text = "the caller has left, and the plan may have been applied";
                return Ok(answer.ok_or_else(|| Status::cancelled(text))??.into_inner());
            }
        };
        let call = PlanCall {
            server: &self.0.server,
            local: &local,
            commands: &plan.commands,
            who: runner.name(),
            asker: runner.asker(),
            seen: plan.seen,
        };
        response(plan.total, call.apply(abandoned).await)
    }
}

#[apply(grpc_service)]
impl pb::plans_server::Plans for PlansService {
    async fn check_plan(
        &self,
        request: Request<Streaming<pb::PlanRequest>>,
    ) -> Result<Response<pb::PlanResponse>, Status> {
        let (request, who) = receive(&self.0, request).await?;
        let (warning, unauthorized) = self.missing_authority(&request).await?;
        let mut answer = Box::pin(self.check(&who, request.into_inner())).await?;
        answer.remarks.extend(warning);
        answer.unauthorized = unauthorized;
        Ok(Response::new(answer))
    }

    async fn apply_plan(
        &self,
        request: Request<Streaming<pb::PlanRequest>>,
    ) -> Result<Response<pb::PlanResponse>, Status> {
        let (request, _) = receive(&self.0, request).await?;
        self.catch_up().await?;
        let abandoned = CancellationToken::new();
        let _while_the_caller_waits = abandoned.clone().drop_guard();
        let (service, admin) = (self.clone(), self.0.clone());
        let run = async move {
            // Each command is parsed and written to the audit log.
            let (runner, plan) = off_thread(move || {
                let plan = request.get_ref();
                let runner = admin.runner(&request, &plan.queue_manager, &plan.commands);
                (runner, request.into_inner())
            })
            .await?;
            let runner = runner?;
            let result = Box::pin(service.run(&runner, plan, &abandoned)).await;
            let cause = cause_of_failure(&result);
            off_thread(move || runner.audit(|_| cause.clone())).await?;
            result
        };
        self.0.to_the_end(run).await?.map(Response::new)
    }
}
