//! `ferrymq.admin.v1.Cluster`: who is part of the cluster.

use std::path::Path;
use std::time::Duration;

use ferrymq_cluster::backup;
use ferrymq_cluster::replication::placement;
use ferrymq_metadata::{Member, MembershipError, TokenTerms};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::host::Host;
use ferrymq_runtime::network::subject_pattern;
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_types::mqrccf;
use tonic::{Request, Response, Status};
use tracing::info;

use crate::services::admin::{AdminService, hosted};

/// The service for administrators.
#[derive(Debug, Clone)]
pub struct ClusterService(pub AdminService);

pub(super) fn refused(text: impl ToString) -> Status {
    call_error_with(mqrccf::COMMAND_FAILED, text.to_string()).to_status()
}

fn failed(error: &MembershipError) -> Status {
    let text = error.to_string();
    let error = CallError::new(error.reason(), None, None);
    CallError { text, ..error }.to_status()
}

/// The member with this name or number.
pub(super) fn find_member(host: &Host, called: &str) -> Result<Member, Status> {
    let nodes = host.metadata().nodes();
    let names: Vec<String> = nodes.iter().map(|n| n.name.clone()).collect();
    let by_name = nodes.iter().find(|n| n.name == called);
    let by_number = || nodes.iter().find(|n| n.id.to_string() == called);
    by_name.or_else(by_number).cloned().ok_or_else(|| {
        refused(format!(
            "there is no node {called:?} in the cluster: {}",
            names.join(", ")
        ))
    })
}

#[apply(grpc_service)]
impl pb::cluster_server::Cluster for ClusterService {
    async fn create_join_token(
        &self,
        request: Request<pb::CreateJoinTokenRequest>,
    ) -> Result<Response<pb::CreateJoinTokenResponse>, Status> {
        let who = self.0.admit(&request)?;
        let request = request.into_inner();
        let replaces = match request.replaces.as_str() {
            "" => None,
            called => Some(find_member(self.0.server.host(), called)?.id),
        };
        let server = &self.0.server;
        let tls = server
            .host()
            .tls()
            .ok_or_else(|| refused("[tls] is missing: cluster nodes require mutual TLS"))?;
        let terms = TokenTerms {
            valid_for: Duration::from_millis(request.valid_ms),
            replaces,
            certificate: subject_pattern(tls.current().certificate()).map_err(refused)?,
            authorities: tls.current().trusted_fingerprints(),
        };
        let token = server.host().metadata().create_token(&terms).await;
        let token = token.map_err(|error| failed(&error))?;
        info!(
            id = "FMQ9073I",
            who,
            replaces,
            valid_ms = request.valid_ms,
            "join token created"
        );
        Ok(Response::new(pb::CreateJoinTokenResponse {
            token: token.to_text(),
        }))
    }

    async fn remove_member(
        &self,
        request: Request<pb::RemoveMemberRequest>,
    ) -> Result<Response<pb::RemoveMemberResponse>, Status> {
        let host = self.0.server.host();
        let who = self.0.admit(&request)?;
        let member = find_member(host, &request.into_inner().member)?;
        placement::check_leave(self.0.server.replication(), &member.name).map_err(refused)?;
        let metadata = host.metadata();
        let removed = metadata.remove(member.id).await;
        removed.map_err(|error| failed(&error))?;
        info!(
            id = "FMQ9074I",
            who,
            node = member.id,
            name = member.name,
            "a node was removed from the cluster"
        );
        Ok(Response::new(pb::RemoveMemberResponse {
            node_id: member.id,
            queue_managers: hosted(&metadata.definitions(), member.id),
        }))
    }

    async fn move_leadership(
        &self,
        request: Request<pb::MoveLeadershipRequest>,
    ) -> Result<Response<pb::MoveLeadershipResponse>, Status> {
        let host = self.0.server.host();
        self.0.admit(&request)?;
        let metadata = host.metadata();
        let to = match request.into_inner().member.as_str() {
            "" => {
                let members = metadata.members().await.members.into_iter();
                let mut others = members.filter(|m| m.voter && !m.leader && m.reachable);
                let next = others.next().map(|m| m.member.id);
                next.ok_or_else(|| refused("no other voter is reachable"))?
            }
            called => find_member(host, called)?.id,
        };
        metadata.lead(to).await.map_err(|error| failed(&error))?;
        Ok(Response::new(pb::MoveLeadershipResponse { node_id: to }))
    }

    async fn create_cluster_backup(
        &self,
        request: Request<pb::CreateClusterBackupRequest>,
    ) -> Result<Response<pb::CreateClusterBackupResponse>, Status> {
        let who = self.0.admit(&request)?;
        let directory = request.into_inner().directory;
        info!(id = "FMQ9751I", who, directory, "cluster backup started");
        let made = backup::back_up_cluster(self.0.server.replication(), Path::new(&directory));
        Box::pin(made).await.map(Response::new).map_err(|why| {
refused(format!("no cluster backup was made: {why}. Delete any parts in {directory}, and repeat the command"))
})
    }

    async fn create_snapshot(
        &self,
        request: Request<pb::CreateSnapshotRequest>,
    ) -> Result<Response<pb::CreateSnapshotResponse>, Status> {
        self.0.admit(&request)?;
        let index = self.0.server.host().metadata().snapshot().await;
        let index = index.map_err(|error| failed(&error))?;
        Ok(Response::new(pb::CreateSnapshotResponse { index }))
    }
}
