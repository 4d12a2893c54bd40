//! `ferrymq.admin.v1.Monitor`: compact status for dashboards. A call for another node's queue manager is forwarded.

pub(super) mod details;

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_channel::ChannelState;
use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_engine::{ChannelRecords, Failure, QueueStatistics, request};
use ferrymq_metadata::Member;
use ferrymq_objects::{
    Enabled, ObjectKind, Queue, QueueManager, RedeliveryPattern, Usage, redelivery_of,
};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::monitor_client::MonitorClient;
use ferrymq_proto::admin_v1::monitor_server::{Monitor, MonitorServer};
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::failures::status;
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_types::{MESSAGE_LENGTH_MAX, QueueName, ReasonCode, Timestamp};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::problems;
use crate::services::admin::{AdminService, Place};

/// Queues whose statistics are asked for together.
const STATISTICS_AT_ONCE: usize = 256;

const DELAYS_MAX: u32 = 12;

#[derive(Debug)]
pub struct MonitorService(pub(super) AdminService);

impl MonitorService {
    pub fn server(admin: &AdminService) -> MonitorServer<Self> {
        MonitorServer::new(Self(admin.clone()))
    }

    /// The queues and channels of a queue manager, wherever it runs.
    pub(super) async fn status(
        &self,
        mut request: pb::GetStatusRequest,
    ) -> Result<Response<pb::GetStatusResponse>, Status> {
        let local = match self.0.route(&mut request.queue_manager).await? {
            Place::Here(local) => local,
            Place::There(member) => {
                let call = |channel| {
                    let request = request.clone();
                    async move { client(channel).get_status(request).await }
                };
                return self.0.read_from(&member, call).await;
            }
        };
        let (connection, objects) = (local.handle.connect(), local.handle.objects());
        let fail = |failure| *status(failure, local.handle.name());
        let beginning = request.queue_prefix.clone();
        let with_problems = request.with_problems && beginning.is_empty();
        let (mut statistics, mut status) = (None, pb::GetStatusResponse::default());
        if with_problems || request.queue_limit == 0 {
            let all = connection.ask(request::QueueStatistics { beginning }).await;
            statistics = Some(all.map_err(fail)?);
        }
        if let Some(statistics) = statistics.as_ref().filter(|_| with_problems) {
            let all = problems::of_queue_manager(&local, statistics)
                .await
                .map_err(fail)?;
            status.problems = Some(pb::Problems { all });
        }
        if !request.without_lists {
            status.connection_name = self.0.server.host().client_address();
            let queues = queues(&connection, &objects, statistics, &request).await;
            status.queues = queues.map_err(fail)?;
            status.channels = channels(&connection, &objects, &local)
                .await
                .map_err(fail)?;
        }
        Ok(Response::new(status))
    }

    async fn of_node(&self, member: &Member) -> Result<MonitorClient<Channel>, Status> {
        Ok(client(self.0.channel_to(member).await?))
    }
}

fn client(channel: Channel) -> MonitorClient<Channel> {
    MonitorClient::new(channel).max_decoding_message_size(MESSAGE_LENGTH_MAX as usize)
}

#[apply(grpc_service)]
impl Monitor for MonitorService {
    async fn get_status(
        &self,
        request: Request<pb::GetStatusRequest>,
    ) -> Result<Response<pb::GetStatusResponse>, Status> {
        let view = self.0.admit_operator(&request)?.view;
        let mut request = request.into_inner();
        if view.is_limited() {
            // The limit would count queues that the caller may not see.
            request.queue_limit = 0;
        }
        let mut response = self.status(request).await?;
        if view.is_limited() {
            let status = response.get_mut();
            status.queues.retain(|queue| view.shows(&queue.name));
            status.channels.clear();
            if let Some(problems) = &mut status.problems {
                problems
                    .all
                    .retain(|it| it.channel.is_empty() && view.shows(&it.queue));
            }
        }
        Ok(response)
    }

    async fn list_schedules(
        &self,
        request: Request<pb::ListSchedulesRequest>,
    ) -> Result<Response<pb::ListSchedulesResponse>, Status> {
        self.0.admit(&request)?;
        let mut request = request.into_inner();
        let objects = match self.0.route(&mut request.queue_manager).await? {
            Place::Here(local) => local.handle.objects(),
            Place::There(member) => {
                return self.of_node(&member).await?.list_schedules(request).await;
            }
        };
        let schedules = objects
            .redelivery
            .keys()
            .filter_map(|pattern| schedule(&objects, pattern));
        Ok(Response::new(pb::ListSchedulesResponse {
            schedules: schedules.collect(),
        }))
    }

    async fn list_connections(
        &self,
        request: Request<pb::ListConnectionsRequest>,
    ) -> Result<Response<pb::ListConnectionsResponse>, Status> {
        self.0.admit(&request)?;
        let mut request = request.into_inner();
        match self.0.route(&mut request.queue_manager).await? {
            Place::Here(local) => {
                Ok(Response::new(details::connections(&local).await.map_err(
                    |failure| *status(failure, local.handle.name()),
                )?))
            }
            Place::There(member) => {
                let call = |channel| {
                    let request = request.clone();
                    async move { client(channel).list_connections(request).await }
                };
                self.0.read_from(&member, call).await
            }
        }
    }

    async fn list_channel_errors(
        &self,
        request: Request<pb::ListChannelErrorsRequest>,
    ) -> Result<Response<pb::ListChannelErrorsResponse>, Status> {
        self.0.admit(&request)?;
        let mut request = request.into_inner();
        match self.0.route(&mut request.queue_manager).await? {
            Place::Here(local) => Ok(Response::new(details::channel_errors(&local))),
            Place::There(member) => {
                let call = |channel| {
                    let request = request.clone();
                    async move { client(channel).list_channel_errors(request).await }
                };
                self.0.read_from(&member, call).await
            }
        }
    }

    async fn describe_node(
        &self,
        request: Request<pb::DescribeNodeRequest>,
    ) -> Result<Response<pb::DescribeNodeResponse>, Status> {
        self.0.admit(&request)?;
        let (host, name) = (self.0.server.host(), request.into_inner().node);
        if name.is_empty() || name == host.config().node.name {
            return Ok(Response::new(details::node(self.0.server.node())));
        }
        let mut members = host.metadata().nodes().into_iter();
        let member = members.find(|member| member.name == name).ok_or_else(|| {
            let text = "the cluster has no node of this name; `ferrymq status` lists its nodes";
            call_error_with(ReasonCode::UNKNOWN_OBJECT_NAME, text.to_owned()).to_status()
        })?;
        let call = |channel| async move {
            let request = pb::DescribeNodeRequest::default();
            client(channel).describe_node(request).await
        };
        self.0.read_from(&member, call).await
    }

    async fn list_uniform_clusters(
        &self,
        request: Request<pb::ListUniformClustersRequest>,
    ) -> Result<Response<pb::ListUniformClustersResponse>, Status> {
        let view = self.0.admit_operator(&request)?.view;
        let definitions = self.0.server.host().metadata().definitions();
        let resolved = self
            .0
            .server
            .host()
            .resolve_name(&request.get_ref().queue_manager);
        let mut clusters = BTreeMap::<_, (Vec<_>, BTreeSet<_>)>::new();
        for (name, member) in &definitions.queue_managers {
            let Some(cluster) = member.attributes.uniform_cluster() else {
                continue;
            };
            let (members, own_queues) = clusters.entry(cluster).or_default();
            members.push(name.to_string());
            let own = member.queues.iter().filter(|(_, q)| !q.base().is_shared());
            own_queues.extend(own.map(|(name, _)| name.to_string()));
        }
        let clusters =
            clusters
                .into_iter()
                .map(|(name, (members, own_queues))| pb::UniformCluster {
                    name: name.to_string(),
                    members,
                    own_queues: own_queues.into_iter().filter(|it| view.shows(it)).collect(),
                });
        Ok(Response::new(pb::ListUniformClustersResponse {
            clusters: clusters.collect(),
            queue_manager: resolved.map(|it| it.to_string()).unwrap_or_default(),
        }))
    }
}

async fn queues(
    connection: &Connection,
    objects: &QueueManager,
    statistics: Option<BTreeMap<QueueName, QueueStatistics>>,
    request: &pb::GetStatusRequest,
) -> Result<Vec<pb::QueueSummary>, Failure> {
    let dynamic = connection.ask(request::DynamicQueues).await?;
    let dynamic: BTreeMap<_, _> = dynamic
        .into_iter()
        .filter(|(name, _)| !objects.queues.contains_key(name))
        .map(|(name, queue)| (name, Queue::Local(queue)))
        .collect();
    let all = || objects.queues.values().chain(dynamic.values());
    let backout_queues: BTreeSet<_> = all()
        .filter_map(|queue| match queue {
            Queue::Local(local) => local.backout_requeue_name.as_ref(),
            Queue::Alias(_) | Queue::Model(_) | Queue::Remote(_) => None,
        })
        .collect();
    let prefix = &request.queue_prefix;
    let whole = QueueName::mq_form(prefix);
    let mut queues = Vec::from_iter(all().map(|it| (&it.base().name, it)).filter(|(name, _)| {
        (name.as_str().starts_with(prefix) || name.mq_name() == whole)
            && name.as_str() > request.queues_after.as_str()
    }));
    queues.sort_by_key(|(name, _)| name.as_str());
    let statistics = if let Some(all) = statistics {
        all
    } else {
        queues.truncate(request.queue_limit as usize);
        let names = Vec::from_iter(queues.iter().map(|it| it.0.clone()));
        let mut statistics = BTreeMap::new();
        for page in names.chunks(STATISTICS_AT_ONCE) {
            let asked = page
                .iter()
                .map(|it| connection.ask(request::StatisticsOf(it.clone())));
            let found = futures::future::try_join_all(Vec::from_iter(asked)).await?;
            statistics.extend(found.into_iter().flatten());
        }
        statistics
    };
    let summaries = queues.into_iter().map(|(name, queue)| {
        queue_summary(queue, statistics.get(name), backout_queues.contains(name))
    });
    Ok(summaries.collect())
}

/// An ordinary queue that some `BOQNAME` names counts as a backout queue.
fn queue_summary(
    queue: &Queue,
    statistics: Option<&QueueStatistics>,
    is_backout_queue: bool,
) -> pb::QueueSummary {
    let (kind, get) = match queue {
        Queue::Local(local) => {
            let usage = match statistics.map_or(local.usage, |statistics| statistics.usage) {
                Usage::Normal if is_backout_queue => Usage::Backout,
                usage => usage,
            };
            (usage_name(usage), local.get)
        }
        Queue::Alias(alias) => ("alias", alias.get),
        Queue::Model(model) => ("model", model.template.get),
        Queue::Remote(_) => ("remote", Enabled::Yes),
    };
    let definition = pb::QueueSummary {
        name: queue.base().name.to_string(),
        kind: kind.to_owned(),
        put_inhibited: queue.base().put != Enabled::Yes,
        get_inhibited: get != Enabled::Yes,
        ..pb::QueueSummary::default()
    };
    let Some(statistics) = statistics else {
        return definition;
    };
    pb::QueueSummary {
        depth: statistics.depth,
        max_depth: statistics.max_depth.into(),
        input_handles: statistics.input_handles,
        output_handles: statistics.output_handles,
        oldest_ms: statistics.oldest.map_or(0, Timestamp::as_millis),
        puts: statistics.puts,
        gets: statistics.gets,
        faulted: statistics.faulted,
        bytes: statistics.bytes,
        ..definition
    }
}

const fn usage_name(usage: Usage) -> &'static str {
    match usage {
        Usage::Normal => "local",
        Usage::Transmission => "transmission",
        Usage::Backout => "backout",
        Usage::DeadLetter => "dead-letter",
        Usage::Expiry => "expiry",
        Usage::Poison => "poison",
    }
}

async fn channels(
    connection: &Connection,
    objects: &QueueManager,
    local: &LocalQueueManager,
) -> Result<Vec<pb::ChannelSummary>, Failure> {
    let ChannelRecords {
        senders, stopped, ..
    } = connection.ask(request::ChannelRows).await?;
    let defined = objects
        .channels
        .iter()
        .map(|(name, channel)| (name, (channel.kind(), channel.sending())));
    let defined = defined.filter(|(name, (kind, _))| {
        !matches!(
            kind,
            ObjectKind::ServerConnectionChannel | ObjectKind::AmqpChannel
        ) && !name.as_str().starts_with("SYSTEM.")
    });
    let automatic = objects
        .clusters
        .senders
        .iter()
        .map(|(name, sender)| (name, (ObjectKind::ClusterSenderChannel, Some(&**sender))));
    let (instances, totals) = (local.channels.statuses(), local.channels.totals());
    let mut channels = Vec::new();
    for (name, (kind, sender)) in defined.chain(automatic).collect::<BTreeMap<_, _>>() {
        let total = totals.0.get(name);
        let state = if stopped.contains(name) {
            ChannelState::Stopped
        } else {
            ChannelState::Inactive
        };
        let idle = pb::ChannelSummary {
            name: name.to_string(),
            r#type: kind.type_word().to_owned(),
            state: state.as_str().to_owned(),
            partner: total
                .and_then(|total| total.partner.as_ref())
                .map(ToString::to_string)
                .unwrap_or_default(),
            connection_name: sender
                .map(|sender| sender.connection_name.clone())
                .unwrap_or_default(),
            transmission_queue: sender
                .map(|sender| sender.transmission_queue.to_string())
                .unwrap_or_default(),
            messages: total.map_or(0, |total| total.counters.messages),
            in_doubt: senders
                .iter()
                .any(|row| row.channel == *name && !row.in_doubt.is_empty()),
            ..pb::ChannelSummary::default()
        };
        let active = instances
            .iter()
            .map(|instance| &instance.mca)
            .filter(|mca| mca.channel == *name);
        let count = channels.len();
        channels.extend(active.map(|mca| {
            pb::ChannelSummary {
                state: mca.state.as_str().to_owned(),
                partner: mca
                    .partner
                    .as_ref()
                    .map_or_else(|| idle.partner.clone(), ToString::to_string),
                connection_name: mca.connection_name.clone(),
                peer_name: mca.peer.clone(),
                last_error: mca.last_error.clone(),
                // A running channel always has batches awaiting confirmation.
                in_doubt: idle.in_doubt && mca.state != ChannelState::Running,
                ..idle.clone()
            }
        }));
        if channels.len() == count {
            channels.push(idle);
        }
    }
    Ok(channels)
}

/// The schedule of a queue that matches `pattern` and no more specific one.
fn schedule(objects: &QueueManager, pattern: &RedeliveryPattern) -> Option<pb::RedeliverySchedule> {
    // No pattern can name a question mark.
    let queue = pattern.as_str().replace(['*', '>'], "?");
    let policy = redelivery_of(&queue, Usage::Normal, objects.redelivery.values())?;
    let delays = policy.max_failures.map_or(DELAYS_MAX, |failures| {
        failures.saturating_sub(1).min(DELAYS_MAX)
    });
    Some(pb::RedeliverySchedule {
        pattern: pattern.as_str().to_owned(),
        max_failures: policy.max_failures,
        delays_ms: (1..=delays)
            .map(|failures| policy.schedule.base(failures))
            .collect(),
        jitter: policy.schedule.jitter,
    })
}
