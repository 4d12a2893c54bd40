//! `ferrymq.admin.v1.Diagnostics`: the releases and log levels of nodes.

use ferrymq_metadata::PeerNetwork as _;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::diagnostics_client::DiagnosticsClient;
use ferrymq_proto::admin_v1::diagnostics_server::{Diagnostics, DiagnosticsServer};
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::logging;
use ferrymq_runtime::releases;
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_types::ReasonCode;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::services::admin::{AdminService, passed_on};
use crate::services::cluster::{find_member, refused};

#[derive(Debug)]
pub struct DiagnosticsService(AdminService);

impl DiagnosticsService {
    pub fn server(admin: &AdminService) -> DiagnosticsServer<Self> {
        DiagnosticsServer::new(Self(admin.clone()))
    }

    fn own_name(&self) -> String {
        self.0.server.host().config().node.name.clone()
    }

    /// A client of `node`; `None` if that is this one. A call is forwarded only once.
    async fn other(&self, node: &str) -> Result<Option<DiagnosticsClient<Channel>>, Status> {
        if node.is_empty() || self.0.is_for_nodes() {
            return Ok(None);
        }
        let host = self.0.server.host();
        let member = find_member(host, node)?;
        if member.id == host.config().node_id() {
            return Ok(None);
        }
        let channel = host.network().connect(&member).await.map_err(|error| {
            let text =
                format!("node {node} cannot be reached: {error}; run `ferrymq cluster health`");
            call_error_with(ReasonCode::Q_MGR_NOT_AVAILABLE, text).to_status()
        })?;
        Ok(Some(DiagnosticsClient::new(channel)))
    }
}

#[apply(grpc_service)]
impl Diagnostics for DiagnosticsService {
    async fn list_releases(
        &self,
        request: Request<pb::ListReleasesRequest>,
    ) -> Result<Response<pb::ListReleasesResponse>, Status> {
        self.0.admit(&request)?;
        let releases = releases::of_nodes(self.0.server.host())
            .into_iter()
            .collect();
        Ok(Response::new(pb::ListReleasesResponse { releases }))
    }

    async fn get_log_level(
        &self,
        request: Request<pb::GetLogLevelRequest>,
    ) -> Result<Response<pb::GetLogLevelResponse>, Status> {
        self.0.admit(&request)?;
        let request = request.into_inner();
        if let Some(mut other) = self.other(&request.node).await? {
            return other.get_log_level(request).await;
        }
        let (node, level) = (self.own_name(), logging::current_level().map_err(refused)?);
        Ok(Response::new(pb::GetLogLevelResponse { node, level }))
    }

    async fn set_log_level(
        &self,
        request: Request<pb::SetLogLevelRequest>,
    ) -> Result<Response<pb::SetLogLevelResponse>, Status> {
        let who = self.0.admit(&request)?;
        let request = request.into_inner();
        if let Some(mut other) = self.other(&request.node).await? {
            return other.set_log_level(passed_on(request, &who)).await;
        }
        logging::set_level(&request.level, &who).map_err(refused)?;
        let node = self.own_name();
        Ok(Response::new(pb::SetLogLevelResponse { node }))
    }
}
