//! `ferrymq.admin.v1.Dlq`: dead messages by group and one by one, and moves. A call for a queue manager of another node is passed on.

mod asked;
mod cluster;
mod edit;
mod failover;
mod jobs;
mod listing;
pub(crate) mod log;
mod pages;
pub(crate) mod pause;
pub(crate) mod reading;
pub mod relay;
mod survey;

use std::convert::identity;
use std::pin::Pin;

use ferrymq_engine::{DeadGroupPlace, Failure, request};
use ferrymq_objects::Authority;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_runtime::failures::call_error;
use ferrymq_runtime::failures::status;
use ferrymq_runtime::security::{FoundMessage, View};
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_types::{MessageId, QueueManagerName, ReasonCode};
use futures::{Stream, TryStreamExt as _};
use tonic::{Request, Response, Status};

use crate::services::admin::{AdminService, Place, dlq_client};
use pages::{Browsing, Moving, Pages};

/// The service of one listener: who may call it, and which node has the queue manager, is as for administration.
#[derive(Debug, Clone)]
pub struct DlqService(pub AdminService);

impl DlqService {
    /// A server that accepts an import or an edit of the largest message, with 1 MiB for its descriptor and properties.
    pub fn into_server(self) -> pb::dlq_server::DlqServer<Self> {
        let largest = self
            .0
            .server
            .host()
            .config()
            .storage
            .max_message
            .0
            .max(4 << 20)
            .saturating_add(1 << 20);
        pb::dlq_server::DlqServer::new(self)
            .max_decoding_message_size(usize::try_from(largest).unwrap_or(usize::MAX))
    }
}

/// Groups of a page, each of less than 1.5 KiB.
const GROUPS: u32 = 256;

type GroupStream = Pin<Box<dyn Stream<Item = Result<pb::ListGroupsResponse, Status>> + Send>>;
type BrowseStream = Pin<Box<dyn Stream<Item = Result<pb::BrowseMessagesResponse, Status>> + Send>>;
type MoveStream = Pin<Box<dyn Stream<Item = Result<pb::MoveMessagesResponse, Status>> + Send>>;

/// Who calls, what for, and the queue manager. A call for one of another node is passed on, and ends with what that answers.
/// `read` marks a call that changes nothing.
macro_rules! here {
    (read $service:expr, $request:expr, $call:ident, $answer:expr) => {{
        let who = $service.0.admit_operator(&$request)?;
        let mut request = $request.into_inner();
        match $service.0.route(&mut request.queue_manager).await? {
            Place::Here(local) => (who, request, local),
            Place::There(member) => {
                let call = |channel| {
                    let request = who.pass_on(request.clone());
                    async move { dlq_client(channel).$call(request).await }
                };
                return Ok($service.0.read_from(&member, call).await?.map($answer));
            }
        }
    }};
    ($service:expr, $request:expr, $call:ident, $answer:expr) => {{
        let who = $service.0.admit_operator(&$request)?;
        let mut request = $request.into_inner();
        match $service.0.route(&mut request.queue_manager).await? {
            Place::Here(local) => (who, request, local),
            Place::There(member) => {
                let mut dlq = $service.0.dlq_of(&member).await?;
                let answer = dlq.$call(who.pass_on(request)).await?;
                return Ok(answer.map($answer));
            }
        }
    }};
}

impl DlqService {
    async fn find_message(
        &self,
        request: Request<pb::ReadMessageRequest>,
    ) -> Result<Response<pb::ReadMessageResponse>, Status> {
        let (who, request, local) = here!(self, request, read_message, identity);
        let found = read(&local.handle.connect(), &request.message_id, &who.view).await;
        let found = found.map_err(|failure| *status(failure, local.handle.name()))?;
        Ok(Response::new(found))
    }
}

#[apply(grpc_service)]
impl pb::dlq_server::Dlq for DlqService {
    type ListGroupsStream = GroupStream;
    type BrowseMessagesStream = BrowseStream;
    type MoveMessagesStream = MoveStream;
    type MoveClusterMessagesStream = cluster::ClusterStream;

    async fn list_groups(
        &self,
        request: Request<pb::ListGroupsRequest>,
    ) -> Result<Response<Self::ListGroupsStream>, Status> {
        let (who, _, local) =
            here!(read self, request, list_groups, |stream| Box::pin(stream) as _);
        let state = (local.handle.connect(), None);
        let stream = futures::stream::try_unfold(state, next_groups).map_ok(move |mut page| {
            page.groups.retain(|group| who.view.shows(&group.queue));
            page
        });
        Ok(Response::new(Box::pin(stream)))
    }

    async fn read_message(
        &self,
        request: Request<pb::ReadMessageRequest>,
    ) -> Result<Response<pb::ReadMessageResponse>, Status> {
        let (metadata, extensions) = (request.metadata().clone(), request.extensions().clone());
        let queue_manager = request.get_ref().queue_manager.clone();
        let found = self.find_message(request).await?;
        // Only the node that the caller asked knows the caller's roles, and only now is the queue known.
        let queue = found.get_ref().queue.clone();
        let read = FoundMessage {
            queue_manager,
            queue,
        };
        self.0
            .admit_operator(&Request::from_parts(metadata, extensions, read))?;
        Ok(found)
    }

    async fn browse_messages(
        &self,
        request: Request<pb::BrowseMessagesRequest>,
    ) -> Result<Response<Self::BrowseMessagesStream>, Status> {
        let (who, request, local) =
            here!(self, request, browse_messages, |stream| Box::pin(stream)
                as _);
        let asked = asked::browse(request.clone(), who.name);
        let asked = asked.map_err(|failure| *status(failure, local.handle.name()))?;
        let state = Browsing::new(Pages::new(local.handle.connect(), asked), &request);
        let stream = futures::stream::try_unfold(state, Browsing::next);
        Ok(Response::new(Box::pin(stream)))
    }

    async fn list_messages(
        &self,
        request: Request<pb::ListMessagesRequest>,
    ) -> Result<Response<pb::ListMessagesResponse>, Status> {
        let (who, request, local) = here!(read self, request, list_messages, identity);
        let page = listing::list(&local.handle.connect(), request, who.name).await;
        page.map(Response::new)
            .map_err(|failure| refused(failure, local.handle.name(), |_| None))
    }

    async fn find_messages(
        &self,
        request: Request<pb::FindMessagesRequest>,
    ) -> Result<Response<pb::FindMessagesResponse>, Status> {
        let (who, request, local) = here!(read self, request, find_messages, identity);
        let found = listing::find(&local.handle.connect(), request, who).await;
        found
            .map(Response::new)
            .map_err(|failure| refused(failure, local.handle.name(), |_| None))
    }

    async fn count_messages(
        &self,
        request: Request<pb::CountMessagesRequest>,
    ) -> Result<Response<pb::CountMessagesResponse>, Status> {
        let (_, request, local) = here!(read self, request, count_messages, identity);
        let counts = listing::count(&local.handle.connect(), &request.queue).await;
        counts
            .map(Response::new)
            .map_err(|failure| refused(failure, local.handle.name(), |_| None))
    }

    async fn move_messages(
        &self,
        request: Request<pb::MoveMessagesRequest>,
    ) -> Result<Response<Self::MoveMessagesStream>, Status> {
        let who = self.0.admit_operator(&request)?;
        let mut request = request.into_inner();
        let host = self.0.server.host();
        if let Some(name) = host.resolve_name(&request.queue_manager)
            && host.is_replicated(&name)
            && !self.0.is_for_nodes()
        {
            request.queue_manager = name.to_string();
            let stream = Box::pin(failover::start(&self.0, &request, &who)).await?;
            return Ok(Response::new(stream));
        }
        let local = match self.0.route(&mut request.queue_manager).await? {
            Place::Here(local) => local,
            Place::There(member) => {
                let mut dlq = self.0.dlq_of(&member).await?;
                let answer = dlq.move_messages(who.pass_on(request)).await?;
                let stream = answer.into_inner().map_err(failover::explain);
                return Ok(Response::new(Box::pin(stream)));
            }
        };
        let name = local.handle.name();
        let asked = asked::move_messages(request, who).map_err(|failure| *status(failure, name))?;
        log_move(name, &asked);
        let state = Moving::new(Pages::new(local.handle.connect(), asked));
        let stream = futures::stream::try_unfold(state, Moving::next);
        Ok(Response::new(Box::pin(stream)))
    }

    async fn move_cluster_messages(
        &self,
        request: Request<pb::MoveClusterMessagesRequest>,
    ) -> Result<Response<Self::MoveClusterMessagesStream>, Status> {
        let stream = Box::pin(cluster::start(&self.0, request)).await;
        stream.map(Response::new)
    }

    async fn plan_job(
        &self,
        request: Request<pb::PlanJobRequest>,
    ) -> Result<Response<pb::PlanJobResponse>, Status> {
        let (who, request, local) = here!(self, request, plan_job, identity);
        let name = local.handle.name();
        let last = request.filter.as_ref().and_then(|it| it.last_position);
        let order = jobs::order(request, who.name).map_err(|failure| *status(failure, name))?;
        let job = jobs::plan(&local.handle.connect(), order, last).await;
        let job = Some(job.map_err(|failure| refused(failure, name, jobs::explain_plan))?);
        Ok(Response::new(pb::PlanJobResponse { job }))
    }

    async fn control_job(
        &self,
        request: Request<pb::ControlJobRequest>,
    ) -> Result<Response<pb::ControlJobResponse>, Status> {
        let (who, request, local) = here!(self, request, control_job, identity);
        let name = local.handle.name();
        tracing::info!(
            id = "FMQ9071I", qmgr = %name, who = who.name, job = request.id, control = ?request.control(),
            "an operator sent a command to a redrive job"
        );
        let job = jobs::control(&local.handle.connect(), &request, &who.view).await;
        let explain = |failure: &Failure| jobs::explain_control(request.id, failure);
        let job = Some(job.map_err(|failure| refused(failure, name, explain))?);
        Ok(Response::new(pb::ControlJobResponse { job }))
    }

    async fn list_jobs(
        &self,
        request: Request<pb::ListJobsRequest>,
    ) -> Result<Response<pb::ListJobsResponse>, Status> {
        let (who, _, local) = here!(read self, request, list_jobs, identity);
        let jobs = jobs::list(&local.handle.connect(), &who.view).await;
        let jobs = jobs.map_err(|failure| *status(failure, local.handle.name()))?;
        Ok(Response::new(pb::ListJobsResponse { jobs }))
    }

    async fn edit_message(
        &self,
        request: Request<pb::EditMessageRequest>,
    ) -> Result<Response<pb::EditMessageResponse>, Status> {
        let (who, request, local) = here!(self, request, edit_message, identity);
        let name = local.handle.name();
        let keys = self.0.server.host().keys();
        let edited = edit::run(&local.handle.connect(), request, who, false, keys).await;
        edited.map_err(|failure| refused(failure, name, |_| None))?;
        Ok(Response::new(pb::EditMessageResponse {}))
    }

    async fn preview_edit(
        &self,
        request: Request<pb::PreviewEditRequest>,
    ) -> Result<Response<pb::PreviewEditResponse>, Status> {
        let (who, request, local) = here!(self, request, preview_edit, identity);
        let preview = edit::run(
            &local.handle.connect(),
            request.edit.unwrap_or_default(),
            who,
            true,
            self.0.server.host().keys(),
        )
        .await;
        preview
            .map(Response::new)
            .map_err(|failure| refused(failure, local.handle.name(), |_| None))
    }

    async fn import_messages(
        &self,
        request: Request<pb::ImportMessagesRequest>,
    ) -> Result<Response<pb::ImportMessagesResponse>, Status> {
        let (who, request, local) = here!(self, request, import_messages, identity);
        let imported = reading::import(&local.handle.connect(), request, who.name).await;
        imported
            .map(Response::new)
            .map_err(|failure| *status(failure, local.handle.name()))
    }

    async fn describe_log(
        &self,
        request: Request<pb::DescribeLogRequest>,
    ) -> Result<Response<pb::DescribeLogResponse>, Status> {
        let (_, _, local) = here!(self, request, describe_log, identity);
        let found = local
            .handle
            .connect()
            .ask(request::DeadLetterStatistics)
            .await;
        let found = found.map_err(|failure| *status(failure, local.handle.name()))?;
        let categories = found.log.iter().map(|category| pb::LogCategory {
            name: category.name.to_owned(),
            entries: category.entries as u64,
            oldest_ms: category.oldest.as_millis(),
        });
        Ok(Response::new(pb::DescribeLogResponse {
            capacity: found.log_capacity as u64,
            categories: categories.collect(),
        }))
    }

    async fn preview_definition(
        &self,
        request: Request<pb::PreviewDefinitionRequest>,
    ) -> Result<Response<pb::PreviewDefinitionResponse>, Status> {
        let (who, request, local) = here!(read self, request, preview_definition, identity);
        let proposal = crate::commands::propose(
            &self.0.server,
            &local,
            (&request.command, &request.serviced_queue),
            &who.name,
            request.seen,
        );
        let proposal = proposal.map_err(|answer| {
            ferrymq_runtime::error::call_error_with(answer.reason, answer.lines.join("\n"))
                .to_status()
        })?;
        let mut preview = match request.scan_ms {
            0 => pb::PreviewDefinitionResponse::default(),
            scan_ms => survey::effects(&local.handle, proposal.definitions, scan_ms).await?,
        };
        (preview.other_members, preview.warning) = (proposal.other_members, proposal.warning);
        Ok(Response::new(preview))
    }

    async fn count_causes(
        &self,
        request: Request<pb::CountCausesRequest>,
    ) -> Result<Response<pb::CountCausesResponse>, Status> {
        let (_, request, local) = here!(read self, request, count_causes, identity);
        let counted = survey::causes(&local.handle, request).await;
        counted.map(Response::new)
    }

    async fn search_log(
        &self,
        request: Request<pb::SearchLogRequest>,
    ) -> Result<Response<pb::SearchLogResponse>, Status> {
        let (who, request, local) = here!(read self, request, search_log, identity);
        let found = log::search(local.handle.connect(), request, who.view).await;
        let found = found.map_err(|failure| *status(failure, local.handle.name()))?;
        Ok(Response::new(found))
    }

    async fn list_rule_hits(
        &self,
        request: Request<pb::ListRuleHitsRequest>,
    ) -> Result<Response<pb::ListRuleHitsResponse>, Status> {
        let (_, _, local) = here!(read self, request, list_rule_hits, identity);
        let fail = |failure| *status(failure, local.handle.name());
        let reply = local.handle.connect().ask(request::RuleHits).await;
        let rules = reply.map_err(fail)?;
        let rules = rules.into_iter().map(|(rule, hits)| pb::RuleHits {
            rule: rule.to_string(),
            matches: hits.matches,
            actions: hits.actions,
        });
        let rules = rules.collect();
        Ok(Response::new(pb::ListRuleHitsResponse { rules }))
    }

    async fn list_alerts(
        &self,
        request: Request<pb::ListAlertsRequest>,
    ) -> Result<Response<pb::ListAlertsResponse>, Status> {
        let (who, _, local) = here!(read self, request, list_alerts, identity);
        let fail = |failure| *status(failure, local.handle.name());
        let reply = local.handle.connect().ask(request::Alerts).await;
        let mut alerts = reply.map_err(fail)?;
        alerts.retain(|raised| who.view.shows(raised.queue.as_str()));
        let alerts = alerts.into_iter().map(|raised| pb::Alert {
            queue: raised.queue.to_string(),
            alert: raised.alert.word().to_owned(),
            since_ms: raised.since.as_millis(),
        });
        let alerts = alerts.collect();
        Ok(Response::new(pb::ListAlertsResponse { alerts }))
    }
}

fn log_move(name: &QueueManagerName, asked: &asked::Asked) {
    let order = &asked.order;
    let queue = if asked.all_queues {
        ""
    } else {
        order.from.as_str()
    };
    tracing::info!(
        id = "FMQ9070I", qmgr = %name, who = %order.who, queue, to = ?order.to,
        dry_run = order.dry_run, "an operator is moving or removing messages"
    );
}

/// An operation id as callers see it; empty for none.
pub(crate) fn operation_text(id: Option<u64>) -> String {
    id.map(|id| format!("{id:016x}")).unwrap_or_default()
}

/// A failure as a status whose text names the queue concerned, unless `explain` has a better text.
fn refused(
    failure: Failure,
    queue_manager: &QueueManagerName,
    explain: impl FnOnce(&Failure) -> Option<String>,
) -> Status {
    let explained = explain(&failure);
    let mut error = call_error(failure, queue_manager);
    error.text = explained.unwrap_or_else(|| match (&error.object, error.reason) {
(Some(queue), ReasonCode::UNKNOWN_OBJECT_NAME) => format!("queue {queue} does not exist on {queue_manager}; `ferrymq dlq list` shows the queues with dead letters"),
(Some(queue), _) => format!("{queue}: {}", error.text),
(None, _) => error.text.clone(),
});
    error.to_status()
}

/// The next page of groups.
async fn next_groups(
    (connection, after): (Connection, Option<DeadGroupPlace>),
) -> Result<Option<(pb::ListGroupsResponse, (Connection, Option<DeadGroupPlace>))>, Status> {
    let name = connection.queue_manager().name().clone();
    let fail = |failure| *status(failure, &name);
    let limit = GROUPS;
    let reply = connection.ask(request::DeadGroups { after, limit }).await;
    let page = reply.map_err(fail)?;
    let Some(after) = page.last().map(|group| group.place) else {
        return Ok(None);
    };
    let groups = page.into_iter().map(|group| pb::DeadGroup {
        origin_topic: (group.subscriber.as_ref()).map_or_else(String::new, |it| it.topic.clone()),
        origin_subscription: (group.subscriber).map_or_else(String::new, |it| it.name.clone()),
        first_position: group.first.get(),
        queue: group.queue.to_string(),
        origin_queue: group.origin.0,
        origin_queue_manager: group.origin.1,
        reason: group.reason.get(),
        cause_hash: group.cause_hash,
        cause: group.cause,
        count: group.count,
        oldest_ms: group.oldest.as_millis(),
        newest_ms: group.newest.as_millis(),
    });
    let response = pb::ListGroupsResponse {
        groups: groups.collect(),
    };
    Ok(Some((response, (connection, Some(after)))))
}

/// A dead message by its id.
async fn read(
    connection: &Connection,
    id: &[u8],
    view: &View,
) -> Result<pb::ReadMessageResponse, Failure> {
    let message_id = MessageId::from_slice(id).ok_or(ReasonCode::MATCH_OPTIONS_ERROR)?;
    let found = connection.ask(request::FindDead { message_id }).await?;
    let mut found = found.into_iter();
    let found = found.find(|item| view.allows(item.queue.1.as_str(), Authority::Browse));
    let mut found = reading::describe_first(connection, &mut Vec::from_iter(found), false).await?;
    let found = found.pop().and_then(|(_, read)| read);
    Ok(found.ok_or(ReasonCode::NO_MSG_AVAILABLE)?)
}
