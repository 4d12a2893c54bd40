//! Typed calls to the node's gRPC services, in process.

use std::time::Duration;

use ferrymq_message::Message;
use ferrymq_mqsc::Command;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::v1::messaging_client::MessagingClient;
use ferrymq_types::{MESSAGE_LENGTH_MAX, QueueName, ReasonCode};
use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use tonic::service::Routes;
use tonic::{Response, Status};

use crate::error::{Error, Result};
use crate::mqsc::{self, Object};
use crate::node::Principal;

const CALL_TIMEOUT: Duration = Duration::from_secs(30);
const RESPONSE_BYTES_MAX: usize = MESSAGE_LENGTH_MAX as usize + (1 << 20);

/// Awaits a call, so that a node that hangs does not hold the request for ever.
pub(crate) fn call<'a, T: 'a>(
    call: impl Future<Output = Result<Response<T>, Status>> + Send + 'a,
) -> BoxFuture<'a, Result<T>> {
    Box::pin(async {
        let response = tokio::time::timeout(CALL_TIMEOUT, call).await;
        let late =
            "the queue manager did not answer in time; check whether the request took effect";
        Ok(response
            .map_err(|_| Error::unavailable(late))??
            .into_inner())
    })
}

pub(crate) async fn messaging(user: &dyn Principal, qmgr: &str) -> Result<MessagingClient<Routes>> {
    Ok(MessagingClient::new(user.messaging(qmgr).await?)
        .max_decoding_message_size(RESPONSE_BYTES_MAX))
}

impl dyn Principal {
    pub(crate) fn client(&self) -> Client {
        Client::new(self.services())
    }
}

/// The administration services, with one caller's identity.
#[derive(Debug, Clone)]
pub(crate) struct Client(Routes);

impl Client {
    pub(crate) const fn new(services: Routes) -> Self {
        Self(services)
    }

    pub(crate) fn admin(&self) -> pb::admin_client::AdminClient<Routes> {
        pb::admin_client::AdminClient::new(self.0.clone())
            .max_decoding_message_size(RESPONSE_BYTES_MAX)
    }

    pub(crate) fn dlq(&self) -> pb::dlq_client::DlqClient<Routes> {
        pb::dlq_client::DlqClient::new(self.0.clone()).max_decoding_message_size(RESPONSE_BYTES_MAX)
    }

    pub(crate) fn monitor(&self) -> pb::monitor_client::MonitorClient<Routes> {
        pb::monitor_client::MonitorClient::new(self.0.clone())
            .max_decoding_message_size(RESPONSE_BYTES_MAX)
    }

    pub(crate) async fn releases(&self) -> Result<pb::ListReleasesResponse> {
        let mut client = pb::diagnostics_client::DiagnosticsClient::new(self.0.clone());
        call(client.list_releases(pb::ListReleasesRequest {})).await
    }

    pub(crate) fn auth(&self) -> pb::auth_client::AuthClient<Routes> {
        pb::auth_client::AuthClient::new(self.0.clone())
    }

    /// Runs an MQSC command and returns its report, even if the command failed.
    pub(crate) async fn mqsc(
        &self,
        qmgr: &str,
        command: String,
        seen: Option<u64>,
    ) -> Result<pb::RunMqscResponse> {
        let request = pb::RunMqscRequest {
            queue_manager: qmgr.to_owned(),
            command,
            seen,
        };
        call(self.admin().run_mqsc(request)).await
    }

    /// Runs an MQSC command that must succeed.
    pub(crate) async fn execute(
        &self,
        qmgr: &str,
        command: Command,
    ) -> Result<pb::RunMqscResponse> {
        let (text, seen) = (command.text().to_owned(), command.seen());
        mqsc::succeeded(self.mqsc(qmgr, text, seen).await?)
    }

    /// Runs a DISPLAY command. It is no error if nothing matches.
    pub(crate) async fn display(&self, qmgr: &str, command: Command) -> Result<Vec<Object>> {
        match self.execute(qmgr, command).await {
            Ok(report) => Ok(Object::all(report)),
            Err(error) if error.reason.is_some_and(mqsc::means_no_match) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    /// All attributes of the object with exactly this name.
    pub(crate) async fn object(
        &self,
        qmgr: &str,
        noun: &'static str,
        name: &str,
    ) -> Result<Object> {
        let found = self
            .display(qmgr, Command::new("DISPLAY", noun, name).flag("ALL"))
            .await?;
        let found = found.into_iter().find(|object| {
            let own = object.get(noun);
            own == name || (noun == "QUEUE" && QueueName::are_same(own, name))
        });
        found.ok_or_else(|| {
            Error::of(
                ReasonCode::UNKNOWN_OBJECT_NAME,
                format!("{noun}({name}) does not exist on {qmgr}"),
            )
        })
    }

    pub(crate) async fn members(&self) -> Result<pb::ListMembersResponse> {
        call(self.admin().list_members(pb::ListMembersRequest {})).await
    }

    pub(crate) async fn transfer_leadership(&self, member: String) -> Result<()> {
        let mut cluster = pb::cluster_client::ClusterClient::new(self.0.clone());
        call(cluster.move_leadership(pb::MoveLeadershipRequest { member }))
            .await
            .map(drop)
    }

    pub(crate) async fn replica_sets(&self) -> Result<Vec<pb::ReplicaSet>> {
        let mut service = pb::replication_client::ReplicationClient::new(self.0.clone());
        Ok(
            call(service.list_replicas(pb::ListReplicasRequest::default()))
                .await?
                .replica_sets,
        )
    }

    pub(crate) async fn uniform_clusters(&self) -> Result<Vec<pb::UniformCluster>> {
        let mut service = pb::monitor_client::MonitorClient::new(self.0.clone());
        let request = pb::ListUniformClustersRequest::default();
        Ok(call(service.list_uniform_clusters(request)).await?.clusters)
    }

    /// The uniform cluster of a queue manager.
    pub(crate) async fn cluster_of(&self, qmgr: &str) -> Result<Option<pb::UniformCluster>> {
        let mut clusters = self.uniform_clusters().await?.into_iter();
        Ok(clusters.find(|cluster| cluster.members.iter().any(|member| member == qmgr)))
    }

    pub(crate) async fn switch_active(&self, qmgr: &str, node: &str) -> Result<()> {
        let mut service = pb::replication_client::ReplicationClient::new(self.0.clone());
        let request = pb::SwitchActiveRequest {
            queue_manager: qmgr.to_owned(),
            node: node.to_owned(),
        };
        call(service.switch_active(request)).await.map(drop)
    }

    pub(crate) async fn status(
        &self,
        qmgr: &str,
        queue_prefix: &str,
    ) -> Result<pb::GetStatusResponse> {
        let request = pb::GetStatusRequest {
            queue_manager: qmgr.to_owned(),
            queue_prefix: queue_prefix.to_owned(),
        };
        call(self.monitor().get_status(request)).await
    }

    /// The status of the queue with exactly this name.
    pub(crate) async fn queue(&self, qmgr: &str, name: &str) -> Result<Option<pb::QueueSummary>> {
        let queues = self.status(qmgr, &QueueName::mq_form(name)).await?.queues;
        Ok(queues
            .into_iter()
            .find(|queue| QueueName::are_same(&queue.name, name)))
    }

    pub(crate) async fn groups(&self, qmgr: &str) -> Result<Vec<pb::DeadGroup>> {
        let request = pb::ListGroupsRequest {
            queue_manager: qmgr.to_owned(),
        };
        let pages = call(self.dlq().list_groups(request)).await?;
        Ok(pages.map_ok(|page| page.groups).try_concat().await?)
    }

    pub(crate) async fn alerts(&self, qmgr: &str) -> Result<Vec<pb::Alert>> {
        let request = pb::ListAlertsRequest {
            queue_manager: qmgr.to_owned(),
        };
        Ok(call(self.dlq().list_alerts(request)).await?.alerts)
    }

    pub(crate) async fn jobs(&self, qmgr: &str) -> Result<Vec<pb::Job>> {
        let request = pb::ListJobsRequest {
            queue_manager: qmgr.to_owned(),
        };
        Ok(call(self.dlq().list_jobs(request)).await?.jobs)
    }

    pub(crate) async fn job(&self, qmgr: &str, id: u32) -> Result<pb::Job> {
        let job = self.jobs(qmgr).await?.into_iter().find(|job| job.id == id);
        job.ok_or_else(|| Error::not_found(format!("{qmgr} has no job {id}")))
    }

    /// Creates a redrive job and starts it.
    pub(crate) async fn start_job(&self, plan: pb::PlanJobRequest) -> Result<pb::Job> {
        let qmgr = plan.queue_manager.clone();
        let planned = call(self.dlq().plan_job(plan)).await?;
        let id = planned.job.unwrap_or_default().id;
        let started = self.control_job(&qmgr, id, "resume").await;
        if started
            .as_ref()
            .is_err_and(|error| error.status.is_client_error())
        {
            self.control_job(&qmgr, id, "cancel").await?;
        }
        started
    }

    pub(crate) async fn control_job(&self, qmgr: &str, id: u32, verb: &str) -> Result<pb::Job> {
        let control = match verb {
            "resume" => pb::JobControl::Start,
            "pause" => pb::JobControl::Pause,
            "cancel" => pb::JobControl::Cancel,
            "undo" => pb::JobControl::Undo,
            _ => {
                return Err(Error::invalid(
                    "the action must be pause, resume, cancel or undo",
                ));
            }
        };
        let request = pb::ControlJobRequest {
            queue_manager: qmgr.to_owned(),
            id,
            control: control.into(),
        };
        Ok(call(self.dlq().control_job(request))
            .await?
            .job
            .unwrap_or_default())
    }

    /// Entries of the message log, newest first.
    pub(crate) async fn search_log(
        &self,
        search: pb::SearchLogRequest,
    ) -> Result<Vec<pb::ListAccountResponse>> {
        if search.event.is_some() || search.user.is_some() || search.until_ms.is_some() {
            return Ok(call(self.dlq().search_log(search)).await?.entries);
        }
        // Unlike a search, this has no limit.
        self.log(pb::ListAccountRequest {
            queue_manager: search.queue_manager,
            ..search.entries.unwrap_or_default()
        })
        .await
    }

    /// Entries of the message log, newest first.
    pub(crate) async fn log(
        &self,
        request: pb::ListAccountRequest,
    ) -> Result<Vec<pb::ListAccountResponse>> {
        let mut entries: Vec<_> = call(self.admin().list_account(request))
            .await?
            .try_collect()
            .await?;
        entries.sort_by_key(|entry| std::cmp::Reverse(entry.number));
        Ok(entries)
    }

    /// The first message that matches and is not locked.
    pub(crate) async fn message(
        &self,
        qmgr: &str,
        queue: &str,
        filter: pb::MoveFilter,
        data_max: Option<u32>,
    ) -> Result<Message> {
        let found = self.queued(qmgr, queue, filter, data_max).await?;
        if found.state == "locked" {
            let text = format!("an application has locked the message on {queue}");
            return Err(Error::of(ReasonCode::NO_MSG_AVAILABLE, text));
        }
        Ok(found.message)
    }
}

pub(crate) fn browse_request(
    qmgr: &str,
    queue: &str,
    filter: pb::MoveFilter,
) -> pb::BrowseMessagesRequest {
    pb::BrowseMessagesRequest {
        queue_manager: qmgr.to_owned(),
        queue: queue.to_owned(),
        filter: Some(filter),
        ..Default::default()
    }
}
