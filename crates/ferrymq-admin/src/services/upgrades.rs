//! `ferrymq.admin.v1.Upgrades`: the state of an upgrade, and its confirmation.

use ferrymq_objects::{Command, Definitions, Queue, QueueManager, quote};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_scripts::narrowed_grants;
use ferrymq_types::ReasonCode;
use tonic::{Request, Response, Status};

use crate::services::admin::AdminService;

#[derive(Debug, Clone)]
pub struct UpgradesService(AdminService);

impl UpgradesService {
    pub fn server(admin: &AdminService) -> pb::upgrades_server::UpgradesServer<Self> {
        pb::upgrades_server::UpgradesServer::new(Self(admin.clone()))
    }
}

/// The values of `MAXFSIZE` and `STREAMQ` that an earlier release stored without effect.
fn dormant_settings(objects: &QueueManager) -> Vec<String> {
    let sentences = |queue: &Queue| {
        let local = match queue {
            Queue::Local(local) => local,
            Queue::Model(model) => &model.template,
            Queue::Remote(_) | Queue::Alias(_) => return None,
        };
        let object = || format!("{}({})", queue.kind(), quote(queue.base().name.as_str()));
        let limit = local.max_megabytes().map(|max| format!(
            "MAXFSIZE({max}) of {0} begins to apply, so puts fail with 2056 at {max} MB; to remove it, run ALTER {0} MAXFSIZE(DEFAULT)", object()
        ));
        let refusals = if local.must_duplicate() {
            ", and puts fail if that queue refuses the copy"
        } else {
            ""
        };
        let stream = local.stream_queue().map(|target| format!(
            "STREAMQ({target}) of {0} begins to apply, so each message is copied{refusals}; to remove it, run ALTER {0} STREAMQ(' ')", object()
        ));
        Some(limit.into_iter().chain(stream))
    };
    objects
        .queues
        .values()
        .filter_map(sentences)
        .flatten()
        .collect()
}

/// What `list` finds on each queue manager, until the upgrade is confirmed.
fn before_confirmation(
    definitions: &Definitions,
    list: fn(&QueueManager) -> Vec<String>,
) -> Vec<String> {
    let all = definitions.queue_managers.iter();
    all.filter(|_| definitions.command_version < Command::VERSION)
        .flat_map(|(name, it)| list(it).into_iter().map(move |it| format!("{name}: {it}")))
        .collect()
}

#[apply(grpc_service)]
impl pb::upgrades_server::Upgrades for UpgradesService {
    async fn get_upgrade(
        &self,
        request: Request<pb::GetUpgradeRequest>,
    ) -> Result<Response<pb::GetUpgradeResponse>, Status> {
        self.0.admit(&request)?;
        let metadata = self.0.server.host().metadata();
        let mut obstacles = Vec::new();
        if metadata.definitions().command_version < Command::VERSION {
            // A node that lags must not say that a confirmed upgrade can be taken back.
            let current = Box::pin(metadata.current()).await;
            current
                .map_err(|error| call_error_with(error.reason(), error.to_string()).to_status())?;
            obstacles = Box::pin(metadata.upgrade_obstacles()).await;
        }
        Ok(Response::new(pb::GetUpgradeResponse {
            release: env!("CARGO_PKG_VERSION").to_owned(),
            awaits_confirmation: metadata.awaits_confirmation(),
            obstacles,
            changes: before_confirmation(&metadata.definitions(), dormant_settings),
            lost_access: before_confirmation(&metadata.definitions(), narrowed_grants),
            command_version: metadata.definitions().command_version,
        }))
    }

    async fn confirm_upgrade(
        &self,
        request: Request<pb::ConfirmUpgradeRequest>,
    ) -> Result<Response<pb::ConfirmUpgradeResponse>, Status> {
        self.0.admit(&request)?;
        let (server, metadata) = (&self.0.server, self.0.server.host().metadata());
        let Err(error) = Box::pin(metadata.confirm_upgrade()).await else {
            server
                .queue_managers()
                .wait_served(server.host().applied())
                .await;
            return Ok(Response::new(pb::ConfirmUpgradeResponse {}));
        };
        let text = if error.reason() == ReasonCode::NODES_TOO_OLD {
            let obstacles = Box::pin(metadata.upgrade_obstacles()).await.join(", ");
            format!(
                "the upgrade was not confirmed: {obstacles}; start every node with this release, or remove a lost one with `ferrymq cluster leave`"
            )
        } else {
            error.to_string()
        };
        Err(call_error_with(error.reason(), text).to_status())
    }
}
