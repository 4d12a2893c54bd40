//! The node's gRPC services in process, and the operations that only REST and the console need.

use std::time::Duration;

use ferrymq_mqsc::Command;
use ferrymq_operations::{
    Call, Message, Operations as _, RESPONSE_BYTES_MAX, Responses, Transport, in_process,
};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::v1::messaging_client::MessagingClient;
use ferrymq_types::{QueueName, ReasonCode};
use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use crate::error::{Error, Result};
use crate::mqsc::{self, Object};
use crate::node::Principal;

const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Awaits a call, so that a node that hangs does not hold the request for ever.
pub(crate) fn call<'a, T: 'a>(
    call: impl Future<Output = Result<Response<T>, Status>> + Send + 'a,
) -> BoxFuture<'a, Result<T>> {
    call_within(CALL_TIMEOUT, call)
}

fn call_within<'a, T: 'a>(
    limit: Duration,
    call: impl Future<Output = Result<Response<T>, Status>> + Send + 'a,
) -> BoxFuture<'a, Result<T>> {
    Box::pin(async move {
        let response = tokio::time::timeout(limit, call).await;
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
pub(crate) struct Client {
    services: Routes,
    time_limit: Option<Duration>,
}

#[tonic::async_trait]
impl Transport for Client {
    type Error = Error;

    async fn call<C: Call>(&self, request: C) -> Result<C::Response> {
        let response = C::send(in_process(self.services.clone()), Request::new(request));
        match self.time_limit {
            Some(limit) => call_within(limit, response).await,
            None => Ok(response.await?.into_inner()),
        }
    }

    fn follow<T: Send + 'static>(&self, stream: Streaming<T>) -> Responses<T, Error> {
        Responses::new(stream.map_err(Error::from))
    }

    fn incomplete_response() -> Error {
        let text = "the queue manager's response does not match the request";
        Error::of(ReasonCode::UNEXPECTED_ERROR, text)
    }
}

impl Client {
    pub(crate) const fn new(services: Routes) -> Self {
        Self {
            services,
            time_limit: Some(CALL_TIMEOUT),
        }
    }

    /// For a call that may take minutes.
    pub(crate) fn without_time_limit(self) -> Self {
        Self {
            time_limit: None,
            ..self
        }
    }

    /// For calls to all nodes, which report those that do not answer.
    pub(crate) fn impatient(self) -> Self {
        Self {
            time_limit: Some(Duration::from_secs(5)),
            ..self
        }
    }

    /// Runs an MQSC command that must succeed.
    pub(crate) async fn execute(
        &self,
        qmgr: &str,
        command: Command,
    ) -> Result<pb::RunMqscResponse> {
        let report = self.run_mqsc_having_seen(qmgr, command.text(), command.seen());
        mqsc::succeeded(report.await?)
    }

    /// Runs a DISPLAY command. It is no error if nothing matches.
    pub(crate) async fn display(&self, qmgr: &str, command: Command) -> Result<Vec<Object>> {
        match self.execute(qmgr, command).await {
            Ok(report) => Ok(Object::all(report)),
            Err(error) if error.reason.is_some_and(mqsc::means_no_match) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    /// All attributes of the objects or statuses that a name or a generic name matches.
    pub(crate) async fn all(
        &self,
        qmgr: &str,
        noun: &'static str,
        name: &str,
    ) -> Result<Vec<Object>> {
        let command = Command::new("DISPLAY", noun, name).flag("ALL");
        self.display(qmgr, command).await
    }

    /// All attributes of the object with exactly this name.
    pub(crate) async fn object(
        &self,
        qmgr: &str,
        noun: &'static str,
        name: &str,
    ) -> Result<Object> {
        let found = self.all(qmgr, noun, name).await?;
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

    /// The uniform cluster of a queue manager.
    pub(crate) async fn cluster_of(&self, qmgr: &str) -> Result<Option<pb::UniformCluster>> {
        let mut clusters = self.uniform_clusters_at(qmgr).await?.into_iter();
        Ok(clusters.find(|cluster| cluster.members.iter().any(|member| member == qmgr)))
    }

    /// The status of the queue with exactly this name.
    pub(crate) async fn queue(&self, qmgr: &str, name: &str) -> Result<Option<pb::QueueSummary>> {
        // A name sorts before those that it begins.
        let request = pb::GetStatusRequest {
            queue_manager: qmgr.to_owned(),
            queue_prefix: QueueName::mq_form(name).into_owned(),
            queue_limit: 1,
            ..Default::default()
        };
        let queues = self.call(request).await?.queues;
        Ok(queues
            .into_iter()
            .find(|queue| QueueName::are_same(&queue.name, name)))
    }

    pub(crate) async fn job(&self, qmgr: &str, id: u32) -> Result<pb::Job> {
        let job = self.jobs(qmgr).await?.into_iter().find(|job| job.id == id);
        job.ok_or_else(|| Error::not_found(format!("{qmgr} has no job {id}")))
    }

    /// Creates a redrive job and starts it.
    pub(crate) async fn start_job(&self, plan: pb::PlanJobRequest) -> Result<pb::Job> {
        let qmgr = plan.queue_manager.clone();
        let id = self.plan_job(plan).await?.id;
        let started = self.control_job(&qmgr, id, pb::JobControl::Start).await;
        if started
            .as_ref()
            .is_err_and(|error| error.status.is_client_error())
        {
            self.control_job(&qmgr, id, pb::JobControl::Cancel).await?;
        }
        started
    }

    /// Entries of the message log, newest first.
    pub(crate) async fn search_log(
        &self,
        search: pb::SearchLogRequest,
    ) -> Result<Vec<pb::ListAccountResponse>> {
        if !search.ids.is_empty()
            || search.event.is_some()
            || search.user.is_some()
            || search.until_ms.is_some()
        {
            return Ok(self.call(search).await?.entries);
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
        let mut entries: Vec<_> = self.call(request).await?.try_collect().await?;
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
        Ok(found)
    }
}

/// The action on a redrive job that a request names.
pub(crate) fn job_control(verb: &str) -> Result<pb::JobControl> {
    match verb {
        "resume" => Ok(pb::JobControl::Start),
        "pause" => Ok(pb::JobControl::Pause),
        "cancel" => Ok(pb::JobControl::Cancel),
        "undo" => Ok(pb::JobControl::Undo),
        _ => Err(Error::invalid(
            "the action must be pause, resume, cancel or undo",
        )),
    }
}
