//! `ferrymq.admin.v1.Plans`: dry runs of changes to the definitions.

use prost::Message as _;
use tonic::{Request, Response, Status, Streaming};

use crate::commands::dry_run;
use crate::error::call_error_with;
use crate::schema::admin::v1 as pb;
use crate::services::admin::{AdminService, Place, passed_on, run_response};
use crate::services::server_trait::{apply, grpc_service};

/// As much as a script may have.
const PLAN_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Counted for each part and each command, so that empty ones reach the limit too.
const OVERHEAD_BYTES: usize = 128;

#[derive(Debug, Clone)]
pub(crate) struct PlansService(AdminService);

impl PlansService {
    pub(crate) fn server(admin: &AdminService) -> pb::plans_server::PlansServer<Self> {
        pb::plans_server::PlansServer::new(Self(admin.clone()))
    }
}

async fn read_parts(
    first: pb::CheckPlanRequest,
    mut rest: Streaming<pb::CheckPlanRequest>,
) -> Result<Vec<pb::CheckPlanRequest>, Status> {
    let (mut parts, mut bytes, mut next) = (Vec::new(), 0, Some(first));
    while let Some(part) = next {
        bytes += part.encoded_len() + (part.commands.len() + 1) * OVERHEAD_BYTES;
        if bytes > PLAN_BYTES_MAX {
            return Err(Status::invalid_argument(
                "the plan exceeds 256 MiB; split the file",
            ));
        }
        parts.push(part);
        next = rest.message().await?;
    }
    Ok(parts)
}

#[apply(grpc_service)]
impl pb::plans_server::Plans for PlansService {
    async fn check_plan(
        &self,
        request: Request<Streaming<pb::CheckPlanRequest>>,
    ) -> Result<Response<pb::CheckPlanResponse>, Status> {
        let (metadata, extensions, mut stream) = request.into_parts();
        let first = stream.message().await?.unwrap_or_default();
        let first = Request::from_parts(metadata, extensions, first);
        let who = self.0.admit(&first)?;
        let mut first = first.into_inner();
        let (place, seen) = (self.0.route(&mut first.queue_manager).await?, first.seen);
        let parts = read_parts(first, stream).await?;
        let local = match place {
            Place::Here(local) => local,
            Place::There(member) => {
                let other = pb::plans_client::PlansClient::new(self.0.channel_to(&member).await?);
                let mut other = other.max_decoding_message_size(PLAN_BYTES_MAX);
                return other
                    .check_plan(passed_on(futures::stream::iter(parts), &who))
                    .await;
            }
        };
        // Without a majority the real run would refuse every command.
        let current = Box::pin(self.0.server.host().metadata().current()).await;
        current.map_err(|error| call_error_with(error.reason(), error.to_string()).to_status())?;
        let commands: Vec<String> = parts.into_iter().flat_map(|part| part.commands).collect();
        let refusals = Box::pin(dry_run::refusals(
            &self.0.server,
            &local,
            &commands,
            &who,
            seen,
        ))
        .await;
        let refusals = refusals.into_iter().map(|(index, answer)| pb::PlanRefusal {
            index: index as u64,
            answer: Some(run_response(answer)),
        });
        Ok(Response::new(pb::CheckPlanResponse {
            checked: commands.len() as u64,
            refusals: refusals.collect(),
        }))
    }
}
