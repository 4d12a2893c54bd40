//! `ferrymq.admin.v1.Replication`: status and control of replicas.

use std::time::Duration;

use ferrymq_cluster::replication::{TAKEOVER_WAIT, copies};
use ferrymq_metadata::Member;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::monitor_client::MonitorClient;
use ferrymq_proto::admin_v1::replication_client::ReplicationClient;
use ferrymq_proto::admin_v1::replication_server::{Replication, ReplicationServer};
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_types::QueueManagerName;
use tokio::time::{sleep, timeout};
use tonic::{Request, Response, Status};

use super::admin::{AdminService, Callers, Place, passed_on, unknown_queue_manager};
use super::cluster::{find_member, refused};

/// How often a switch or recovery checks whether the queue manager serves.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub struct ReplicationService(AdminService);

impl ReplicationService {
    pub fn server(admin: &AdminService) -> ReplicationServer<Self> {
        ReplicationServer::new(Self::new(admin))
    }

    pub(super) fn new(admin: &AdminService) -> Self {
        Self(admin.clone())
    }

    fn defined(&self, name: &str) -> Result<QueueManagerName, Status> {
        let definitions = self.0.server.host().metadata().definitions();
        let mut unknown = unknown_queue_manager(name);
        let name = QueueManagerName::new(name).ok();
        unknown.object = name.as_ref().map(ToString::to_string);
        name.filter(|name| definitions.queue_managers.contains_key(name))
            .ok_or_else(|| unknown.to_status())
    }

    async fn switch(
        &self,
        mut request: pb::SwitchActiveRequest,
        who: &str,
    ) -> Result<pb::SwitchActiveResponse, Status> {
        let server = &self.0.server;
        let name = match self.0.route(&mut request.queue_manager).await? {
            Place::Here(local) => local.handle.name().clone(),
            Place::There(member) => {
                let mut other = ReplicationClient::new(self.0.channel_to(&member).await?);
                return Ok(other
                    .switch_active(passed_on(request, who))
                    .await?
                    .into_inner());
            }
        };
        self.check_replicated(&name)?;
        let target = match request.node.as_str() {
            "" => None,
            target => Some(find_member(server.host(), target)?.name),
        };
        let switched = server
            .replication()
            .switch_active(&name, target.as_deref())
            .await;
        let switched = switched.map_err(|error| error.to_status())?;
        Ok(pb::SwitchActiveResponse {
            queue_manager: name.to_string(),
            active_node: target.unwrap_or(switched),
        })
    }

    pub(super) async fn recover(
        &self,
        request: pb::RecoverFromCopyRequest,
        who: &str,
    ) -> Result<pb::RecoverFromCopyResponse, Status> {
        let server = &self.0.server;
        let name = self.defined(&request.queue_manager)?;
        self.check_replicated(&name)?;
        let survivor = find_member(server.host(), &request.node)?;
        let recovered = if survivor.id == server.host().config().node_id() {
            let recovered = Box::pin(
                server
                    .replication()
                    .force_recovery(&name, request.discard_later_data),
            )
            .await;
            recovered.map_err(|error| error.to_status())?
        } else {
            self.recover_on(&survivor, request, who).await?
        };
        self.until_serving(name.as_str(), &survivor.name).await?;
        Ok(recovered)
    }

    async fn recover_on(
        &self,
        survivor: &Member,
        request: pb::RecoverFromCopyRequest,
        who: &str,
    ) -> Result<pb::RecoverFromCopyResponse, Status> {
        let mut other = ReplicationClient::new(self.0.channel_to(survivor).await?);
        let answer = other.recover_from_copy(passed_on(request, who)).await?;
        Ok(answer.into_inner())
    }

    /// A replica leads before its engine has started, and may fail to start it. Succeeds once the queue manager serves on `node`.
    async fn until_serving(&self, name: &str, node: &str) -> Result<(), Status> {
        let wait = async {
            loop {
                match self.serving_node(name).await {
                    Ok(serving) => return serving,
                    Err(_) => sleep(PROBE_INTERVAL).await,
                }
            }
        };
        match timeout(TAKEOVER_WAIT, Box::pin(wait)).await {
            Ok(serving) if serving == node => Ok(()),
            Ok(serving) => Err(refused(format!(
                "{name} is active on node {serving}, not on node {node}; the log of node {node} has the cause"
            ))),
            Err(_) => Err(refused(format!(
                "{name} does not serve on node {node} after {TAKEOVER_WAIT:?}; check that node's log and `ferrymq replica status`"
            ))),
        }
    }

    async fn serving_node(&self, name: &str) -> Result<String, Status> {
        // The service of the peer listener would not look beyond this node.
        let admin = AdminService::new(self.0.server.clone(), Callers::Administrators);
        let mut queue_manager = name.to_owned();
        let Place::There(member) = admin.route(&mut queue_manager).await? else {
            return Ok(self.0.server.host().config().node.name.clone());
        };
        let mut other = MonitorClient::new(admin.channel_to(&member).await?);
        other
            .list_schedules(pb::ListSchedulesRequest { queue_manager })
            .await?;
        Ok(member.name)
    }

    fn check_replicated(&self, name: &QueueManagerName) -> Result<(), Status> {
        match self.0.server.replication().status(name) {
            Some(_) => Ok(()),
            None => Err(refused(format!(
                "{name} is not replicated; convert it with ALTER QMGR REPLICAS"
            ))),
        }
    }
}

#[apply(grpc_service)]
impl Replication for ReplicationService {
    async fn list_replicas(
        &self,
        request: Request<pb::ListReplicasRequest>,
    ) -> Result<Response<pb::ListReplicasResponse>, Status> {
        self.0.admit(&request)?;
        let server = &self.0.server;
        let names = match request.get_ref().queue_manager.as_str() {
            "" => server
                .host()
                .metadata()
                .definitions()
                .queue_managers
                .keys()
                .cloned()
                .collect(),
            name => vec![self.defined(name)?],
        };
        let replica_sets = names
            .iter()
            .filter_map(|name| server.replication().replica_set(name))
            .collect();
        Ok(Response::new(pb::ListReplicasResponse { replica_sets }))
    }

    async fn switch_active(
        &self,
        request: Request<pb::SwitchActiveRequest>,
    ) -> Result<Response<pb::SwitchActiveResponse>, Status> {
        let who = self.0.admit(&request)?;
        let switched = self.switch(request.into_inner(), &who).await?;
        self.until_serving(&switched.queue_manager, &switched.active_node)
            .await?;
        Ok(Response::new(switched))
    }

    async fn force_recovery(
        &self,
        request: Request<pb::ForceRecoveryRequest>,
    ) -> Result<Response<pb::ForceRecoveryResponse>, Status> {
        let who = self.0.admit(&request)?;
        let pb::ForceRecoveryRequest {
            queue_manager,
            node,
        } = request.into_inner();
        let request = pb::RecoverFromCopyRequest {
            queue_manager,
            node,
            discard_later_data: false,
        };
        self.recover(request, &who).await?;
        Ok(Response::new(pb::ForceRecoveryResponse {}))
    }

    async fn list_copies(
        &self,
        request: Request<pb::ListCopiesRequest>,
    ) -> Result<Response<pb::ListCopiesResponse>, Status> {
        self.0.admit(&request)?;
        let (server, request) = (&self.0.server, request.into_inner());
        let name = self.defined(&request.queue_manager)?;
        self.check_replicated(&name)?;
        let copies = if request.this_node_only {
            vec![copies::local(server.replication(), &name).await]
        } else {
            copies::all(server.replication(), &name).await
        };
        Ok(Response::new(pb::ListCopiesResponse { copies }))
    }

    async fn recover_from_copy(
        &self,
        request: Request<pb::RecoverFromCopyRequest>,
    ) -> Result<Response<pb::RecoverFromCopyResponse>, Status> {
        let who = self.0.admit(&request)?;
        self.recover(request.into_inner(), &who)
            .await
            .map(Response::new)
    }
}

/// The queue managers that run on a member. One without an active replica counts for the first node of its `REPLICAS`.
pub(super) fn running_on(
    replication: &ferrymq_cluster::replication::Replication,
    member: &Member,
) -> Vec<String> {
    let definitions = replication.host().metadata().definitions();
    let all = definitions.queue_managers.iter();
    let running = all.filter(|(name, defined)| {
        let active = replication.status(name).and_then(|status| status.active);
        let replica = active.as_ref().or(defined.attributes.replicas().first());
        replica.map_or(defined.node == member.id, |replica| *replica == member.name)
    });
    running.map(|(name, _)| name.to_string()).collect()
}
