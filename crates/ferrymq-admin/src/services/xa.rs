//! `ferrymq.admin.v1.Xa`: lists XA branches, and forces their outcomes.

use ferrymq_engine::{BranchEnd, BranchId, BranchStatus, Failure, Xid, request};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_runtime::engine_thread::branches::list_branches;
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::failures::status;
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_types::{ReasonCode, Timestamp, UnitOfWorkOutcome};
use tonic::{Request, Response, Status};

use crate::services::admin::{AdminService, Place, passed_on};

/// Enough for the most branches with the longest ids.
const LIST_BYTES_MAX: usize = 32 * 1024 * 1024;

#[derive(Debug, Clone)]
pub struct XaService(pub(super) AdminService);

impl XaService {
    pub fn server(admin: &AdminService) -> pb::xa_server::XaServer<Self> {
        pb::xa_server::XaServer::new(Self(admin.clone()))
    }

    pub(super) async fn list(
        &self,
        mut queue_manager: String,
        who: &str,
    ) -> Result<Vec<pb::XaBranch>, Status> {
        let handle = match self.0.route(&mut queue_manager).await? {
            Place::Here(local) => local.handle.clone(),
            Place::There(member) => {
                let other = pb::xa_client::XaClient::new(self.0.channel_to(&member).await?);
                let mut other = other.max_decoding_message_size(LIST_BYTES_MAX);
                let request = passed_on(pb::ListBranchesRequest { queue_manager }, who);
                return Ok(other.list_branches(request).await?.into_inner().branches);
            }
        };
        let all = list_branches(&handle.connect(), None).await;
        let mut all = all.map_err(|why| *status(why, handle.name()))?;
        all.sort_by_key(|branch| branch.prepared);
        let now = handle.clock().now();
        Ok(all.into_iter().map(|branch| to_wire(branch, now)).collect())
    }
}

fn to_wire(branch: BranchStatus, now: Timestamp) -> pb::XaBranch {
    let state = match branch.forced {
        None => "prepared",
        Some(UnitOfWorkOutcome::Committed) => "heuristic-commit",
        Some(UnitOfWorkOutcome::BackedOut) => "heuristic-rollback",
    };
    pb::XaBranch {
        xid: branch.id.xid.to_string(),
        user: branch.id.user,
        application: branch.application,
        state: state.to_owned(),
        age_ms: now.as_millis().saturating_sub(branch.prepared.as_millis()),
        puts: branch.puts,
        gets: branch.gets,
    }
}

async fn find(connection: &Connection, xid: &Xid, user: Option<&str>) -> Result<BranchId, Failure> {
    let all = list_branches(connection, user).await?;
    let mut ids = all.into_iter().map(|it| it.id).filter(|id| id.xid == *xid);
    match (ids.next(), ids.next()) {
        (Some(id), None) => Ok(id),
        (None, _) => Err(Failure::from(ReasonCode::XID_UNKNOWN)
            .explained(&format!("there is no branch {xid}; see `ferrymq xa list`"))),
        (Some(_), Some(_)) => Err(Failure::from(ReasonCode::OPTIONS_ERROR).explained(&format!(
            "several users have a branch {xid}; name one with --owner"
        ))),
    }
}

#[apply(grpc_service)]
impl pb::xa_server::Xa for XaService {
    async fn list_branches(
        &self,
        request: Request<pb::ListBranchesRequest>,
    ) -> Result<Response<pb::ListBranchesResponse>, Status> {
        let who = self.0.admit(&request)?;
        let branches = self.list(request.into_inner().queue_manager, &who).await?;
        Ok(Response::new(pb::ListBranchesResponse { branches }))
    }

    async fn force_branch(
        &self,
        request: Request<pb::ForceBranchRequest>,
    ) -> Result<Response<pb::ForceBranchResponse>, Status> {
        let who = self.0.admit(&request)?;
        let mut request = request.into_inner();
        let invalid =
            |text: &str| call_error_with(ReasonCode::OPTIONS_ERROR, text.to_owned()).to_status();
        let xid: Xid = request.xid.parse().map_err(invalid)?;
        let end = match request.action.as_str() {
            "commit" => BranchEnd::Force(UnitOfWorkOutcome::Committed),
            "rollback" => BranchEnd::Force(UnitOfWorkOutcome::BackedOut),
            "forget" => BranchEnd::Forget,
            _ => return Err(invalid("the action must be commit, rollback or forget")),
        };
        let handle = match self.0.route(&mut request.queue_manager).await? {
            Place::Here(local) => local.handle.clone(),
            Place::There(member) => {
                let mut other = pb::xa_client::XaClient::new(self.0.channel_to(&member).await?);
                return other.force_branch(passed_on(request, &who)).await;
            }
        };
        let (connection, failed) = (handle.connect(), |why| *status(why, handle.name()));
        let id = find(&connection, &xid, request.user.as_deref())
            .await
            .map_err(failed)?;
        let (user, action) = (id.user.clone(), request.action);
        let end = request::EndBranch(Box::new(id), end);
        connection.ask(end).await.map_err(failed)?;
        tracing::info!(id = "FMQ9637I", qmgr = %handle.name(), %xid, user, action, who, "an operator ended an XA branch");
        Ok(Response::new(pb::ForceBranchResponse {}))
    }
}
