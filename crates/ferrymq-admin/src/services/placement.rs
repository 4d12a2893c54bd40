//! `ferrymq.admin.v1.Placement`: creates, moves and deletes queue managers, and plans balancing and draining.
//!
//! No operation keeps its progress in memory. Each reads it from the definitions, so any node can continue one that was interrupted.

mod create;
mod delete;
mod hand_over;
mod leftovers;
mod links;
mod moves;
mod site_switch;
mod survey;
mod temporary;

use std::sync::Arc;
use std::time::Duration;

use ferrymq_cluster::replication::Replication;
use ferrymq_metadata::ProposeError;
use ferrymq_objects::{CommandError, QueueManager};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::placement_server::{Placement, PlacementServer};
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::host::Host;
use ferrymq_runtime::security::View;
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_types::{QueueManagerName, ReasonCode};
use tonic::{Request, Response, Status};

use super::admin::{AdminService, Callers, unknown_queue_manager};
use super::cluster::refused;
use super::monitor::MonitorService;

/// How often an operation looks whether a step is complete.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, Clone)]
pub struct PlacementService {
    admin: AdminService,
    /// Held from the choice of nodes until it is recorded, so that concurrent creations count each other.
    choosing: Arc<tokio::sync::Mutex<()>>,
}

impl PlacementService {
    pub fn server(admin: &AdminService) -> PlacementServer<Self> {
        PlacementServer::new(Self {
            admin: admin.clone(),
            choosing: Arc::default(),
        })
    }

    fn host(&self) -> &Arc<Host> {
        self.admin.server.host()
    }

    fn replication(&self) -> &Replication {
        self.admin.server.replication()
    }

    /// The service of the peer listener would not look beyond this node.
    fn anywhere(&self) -> AdminService {
        AdminService::new(self.admin.server.clone(), Callers::Administrators)
    }

    /// Waits until this node has every change that was made so far.
    async fn catch_up(&self) -> Result<(), Status> {
        let current = Box::pin(self.host().metadata().current()).await;
        current
            .map(drop)
            .map_err(|error| call_error_with(error.reason(), error.to_string()).to_status())
    }

    fn defined(&self, name: &str) -> Result<Arc<QueueManager>, Status> {
        let definitions = self.host().metadata().definitions();
        let found = QueueManagerName::new(name).ok();
        let found = found.and_then(|name| definitions.queue_managers.get(&name).cloned());
        found.ok_or_else(|| unknown_queue_manager(name).to_status())
    }

    /// Runs a command on a queue manager, with all the checks of MQSC.
    async fn mqsc(
        &self,
        name: &QueueManagerName,
        command: ferrymq_mqsc::Command,
        who: &str,
    ) -> Result<(), Status> {
        let request = pb::RunMqscRequest {
            queue_manager: name.to_string(),
            command: command.text().to_owned(),
            seen: None,
        };
        let (admin, who) = (self.anywhere(), who.to_owned());
        let run =
            async move { Box::pin(admin.dispatch(request, &who, None, &View::default())).await };
        let answer = self.admin.to_the_end(run).await??;
        if answer.completion_code != 0 {
            let text = format!("{name}: {}: {}", command.text(), answer.lines.join(" "));
            return Err(call_error_with(ReasonCode::new(answer.reason), text).to_status());
        }
        self.catch_up().await
    }

    /// As [`Self::mqsc`], for a command whose effect shows in the definitions. A failover may cost its answer, even one that the
    /// command itself has caused.
    async fn alter(
        &self,
        name: &QueueManagerName,
        command: ferrymq_mqsc::Command,
        who: &str,
        has_effect: impl Fn(&QueueManager) -> bool,
    ) -> Result<(), Status> {
        let Err(status) = self.mqsc(name, command, who).await else {
            return Ok(());
        };
        self.catch_up().await?;
        let defined = self.defined(name.as_str())?;
        has_effect(&defined).then_some(()).ok_or(status)
    }

    /// The queues that begin with `prefix`, and the channels, of a queue manager that serves.
    async fn status(
        &self,
        name: &QueueManagerName,
        prefix: &str,
    ) -> Result<pb::GetStatusResponse, Status> {
        const ANSWER_WAIT: Duration = Duration::from_secs(5);
        let request = pb::GetStatusRequest {
            queue_manager: name.to_string(),
            queue_prefix: prefix.to_owned(),
            ..Default::default()
        };
        let monitor = MonitorService(self.anywhere());
        match tokio::time::timeout(ANSWER_WAIT, Box::pin(monitor.status(request))).await {
            Ok(answer) => Ok(answer?.into_inner()),
            Err(_) => Err(refused(format!("no response within {ANSWER_WAIT:?}"))),
        }
    }

    async fn serves(&self, name: &QueueManagerName) -> bool {
        // No queue's name begins like this.
        self.status(name, " ").await.is_ok()
    }

    async fn pause(&self) -> Result<(), Status> {
        tokio::time::sleep(POLL_INTERVAL).await;
        if self.host().is_stopping() {
            let text = "the node is stopping; repeat the command on another node";
            return Err(call_error_with(ReasonCode::STOPPING, text).to_status());
        }
        Ok(())
    }
}

fn command_error(error: &CommandError) -> Status {
    call_error_with(error.reason(), error.message().text).to_status()
}

fn not_proposed(error: ProposeError) -> Status {
    match error {
        ProposeError::Refused(error) => command_error(&error),
        error => call_error_with(error.reason(), error.to_string()).to_status(),
    }
}

fn check_copies(count: usize) -> Result<(), Status> {
    if [1, 3, 5].contains(&count) {
        return Ok(());
    }
    Err(refused(format!(
        "a queue manager cannot have {count} replicas; use 1 for a single copy, 3 to survive the loss of one node, or 5 for two"
    )))
}

#[apply(grpc_service)]
impl Placement for PlacementService {
    async fn list_placement(
        &self,
        request: Request<pb::ListPlacementRequest>,
    ) -> Result<Response<pb::ListPlacementResponse>, Status> {
        self.admin.admit(&request)?;
        Ok(Response::new(self.list().await))
    }

    async fn add_queue_manager(
        &self,
        request: Request<pb::AddQueueManagerRequest>,
    ) -> Result<Response<pb::AddQueueManagerResponse>, Status> {
        let who = self.admin.admit(&request)?;
        let created = Box::pin(self.create(request.into_inner(), &who)).await;
        created.map(Response::new)
    }

    async fn move_queue_manager(
        &self,
        request: Request<pb::MoveQueueManagerRequest>,
    ) -> Result<Response<pb::MoveQueueManagerResponse>, Status> {
        let who = self.admin.admit(&request)?;
        let moved = Box::pin(self.relocate(request.into_inner(), &who)).await;
        moved.map(Response::new)
    }

    async fn delete_queue_manager(
        &self,
        request: Request<pb::DeleteQueueManagerRequest>,
    ) -> Result<Response<pb::DeleteQueueManagerResponse>, Status> {
        let who = self.admin.admit(&request)?;
        let deleted = Box::pin(self.delete(request.into_inner(), &who)).await;
        deleted.map(Response::new)
    }

    async fn plan_balance(
        &self,
        request: Request<pb::PlanBalanceRequest>,
    ) -> Result<Response<pb::PlanBalanceResponse>, Status> {
        self.admin.admit(&request)?;
        let planned = Box::pin(self.balance(request.get_ref().replicas)).await;
        planned.map(Response::new)
    }

    async fn drain_node(
        &self,
        request: Request<pb::DrainNodeRequest>,
    ) -> Result<Response<pb::DrainNodeResponse>, Status> {
        self.admin.admit(&request)?;
        let planned = Box::pin(self.drain(request.into_inner())).await;
        planned.map(Response::new)
    }

    async fn switch_site(
        &self,
        request: Request<pb::SwitchSiteRequest>,
    ) -> Result<Response<pb::SwitchSiteResponse>, Status> {
        let who = self.admin.admit(&request)?;
        let switched = Box::pin(self.switch(&request.get_ref().site, &who)).await;
        switched.map(Response::new)
    }
}
