//! `DISPLAY`, with what the running queue manager knows.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_cluster::balancing;
use ferrymq_cluster::channels::diagnose;
use ferrymq_engine::{Failure, InputUse, request};
use ferrymq_mqsc::{
    Answer, Display, DisplayNoun, OpenObject, Pattern, QueueManagerStatus, ReplicaSummary,
    RuntimeStatus,
};
use ferrymq_objects::{AuthorityObject, BASE_TOPIC, KeptKind, QueueManager};
use ferrymq_runtime::authorities::Asker;
use ferrymq_types::{QueueManagerName, QueueName};

use super::{Executor, channel_status, rights};

/// The queue of a command that displays exactly one.
pub(super) fn single_queue(display: &Display) -> Option<QueueName> {
    match (&display.noun, &display.name) {
        (DisplayNoun::Queue { .. } | DisplayNoun::QueueStatus, Pattern::Exact(name)) => {
            QueueName::new(name).ok()
        }
        _ => None,
    }
}

impl Executor<'_> {
    /// `DISPLAY`: of the definitions, and of what runs.
    pub(super) async fn display(&self, display: &Display) -> Result<Answer, Failure> {
        let status = Box::pin(self.status(display)).await?;
        let mut objects = self.displayed_objects(display).await?;
        if let Some(asker) = self.asker {
            objects = rights::visible(asker, &self.local.handle, objects);
        }
        let mut found = ferrymq_mqsc::display(display, &objects, &status);
        if display.noun == DisplayNoun::QueueManagerStatus
            && let Some(problem) = self.local.condition.storage_problem()
            && let Some(shown) = found.first_mut()
        {
            shown.pairs.push((
                "STORERR".to_owned(),
                Some(ferrymq_types::AttributeValue::text(&problem)),
            ));
        }
        Ok(Answer::displayed(display, found))
    }

    /// The definitions of commands, and of dynamic queues whose names they leave. A display of one queue gets no others.
    async fn displayed_objects(&self, display: &Display) -> Result<Arc<QueueManager>, Failure> {
        let mut objects = self.objects();
        let only = single_queue(display);
        if let Some(name) = &only {
            let found = objects
                .queues
                .get(name)
                .map(|it| (it.base().name.clone(), it.clone()));
            Arc::make_mut(&mut objects).queues = found.into_iter().collect();
        }
        for (name, queue) in self.dynamic_queues(only.map(|name| vec![name])).await? {
            if !objects.queues.contains_key(&name) {
                let queue = ferrymq_objects::Queue::Local(queue);
                Arc::make_mut(&mut objects).queues.insert(name, queue);
            }
        }
        Ok(objects)
    }

    /// The release of the node that runs each queue manager.
    fn releases(&self) -> BTreeMap<QueueManagerName, String> {
        let metadata = self.server.host().metadata();
        let (nodes, definitions) = (metadata.nodes(), metadata.definitions());
        let releases = ferrymq_runtime::releases::of_nodes(self.server.host());
        let known = definitions
            .queue_managers
            .iter()
            .filter_map(|(name, defined)| {
                let node = if defined.attributes.is_replicated() {
                    let active = self.server.replication().status(name)?.active?;
                    nodes.iter().find(|it| it.name == active)?.id
                } else {
                    defined.node
                };
                Some((name.clone(), releases.get(&node)?.clone()))
            });
        known.collect()
    }

    fn replica_summary(&self) -> Option<ReplicaSummary> {
        let set = self.server.replication().replica_set(self.name())?;
        let replicas = Vec::from_iter(set.voting());
        Some(ReplicaSummary {
            active_node: self.server.host().config().node.name.clone(),
            in_sync: replicas.iter().filter(|replica| replica.in_sync).count(),
            total: replicas.len(),
            lag_bytes: replicas.iter().map(|replica| replica.lag_bytes).max()?,
        })
    }

    async fn open_queues(&self) -> Result<Vec<OpenObject>, Failure> {
        let mut open = Vec::from_iter(self.ask(request::Handles).await?);
        // Those who get by name come last.
        open.sort_by_key(|(_, handle)| handle.options.is_none());
        let shown = open.into_iter().map(|((connection, ..), handle)| {
            let options = handle.options.unwrap_or_default();
            OpenObject {
                connection: connection.0,
                name: handle.queue.to_string(),
                input: match options.input {
                    None => "NO",
                    Some(InputUse::Exclusive) => "EXCL",
                    Some(InputUse::Shared | InputUse::AsQueueDefined) => "SHARED",
                },
                browse: options.browse,
                output: options.output,
                inquire: options.inquire,
                set: options.set,
                consumer: handle.consumer,
                owner: handle.owner,
            }
        });
        Ok(shown.collect())
    }

    /// What this display needs to know of the running queue manager, and no more: some parts take a pass over all queues.
    async fn status(&self, display: &Display) -> Result<RuntimeStatus, Failure> {
        let (host, handle) = (self.server.host(), &self.local.handle);
        let mut status = RuntimeStatus {
            now: host.clock().now(),
            queue_manager: QueueManagerStatus {
                started: Some(handle.started()),
                listens_on: Some(host.config().listen.mq),
                connections: handle.sessions().all(),
                ..QueueManagerStatus::default()
            },
            ..RuntimeStatus::default()
        };
        let base = (AuthorityObject::Topic, BASE_TOPIC);
        let sees_topics = || {
            self.asker
                .is_none_or(|asker: &Asker| asker.sees(handle, base))
        };
        match display.noun {
            DisplayNoun::ApplicationStatus { .. } => {
                status.applications = balancing::application_status(host, handle).await
            }
            DisplayNoun::QueueManagerStatus => {
                status.queue_manager.replicas = self.replica_summary()
            }
            DisplayNoun::QueueHandles | DisplayNoun::ConnectionHandles => {
                status.queue_manager.open = self.open_queues().await?
            }
            DisplayNoun::TopicStatus { .. }
            | DisplayNoun::SubscriptionStatus
            | DisplayNoun::Kept {
                kind: KeptKind::Subscription,
                ..
            } if sees_topics() => {
                status.topics = self.topic_status().await?;
            }
            DisplayNoun::Queue { .. }
            | DisplayNoun::QueueStatus
            | DisplayNoun::ClusterQueue { own: true } => {
                let (Pattern::Exact(name) | Pattern::Prefix(name)) = &display.name;
                status.queues = match single_queue(display) {
                    Some(name) => self.ask(request::StatisticsOf(name)).await?,
                    // An exact name may be in its other form.
                    None if !display.name.is_generic() => {
                        self.ask(request::QueueStatistics {
                            beginning: String::new(),
                        })
                        .await?
                    }
                    None => {
                        self.ask(request::QueueStatistics {
                            beginning: name.clone(),
                        })
                        .await?
                    }
                };
            }
            // A channel has the depth of its transmission queue, and a quota the bytes of its queues.
            DisplayNoun::ChannelStatus { .. }
            | DisplayNoun::Kept {
                kind: KeptKind::Quota,
                ..
            } => {
                status.queues = self
                    .ask(request::QueueStatistics {
                        beginning: String::new(),
                    })
                    .await?
            }
            DisplayNoun::ClusterQueueManager => status.releases = self.releases(),
            _ => {}
        }
        if let DisplayNoun::QueueStatus | DisplayNoun::ChannelStatus { .. } = display.noun {
            status.diagnosis = diagnose(&self.local.channels, &status.queues, status.now).await?;
        }
        if let DisplayNoun::Channel { .. }
        | DisplayNoun::ChannelStatus { .. }
        | DisplayNoun::ClusterQueueManager = display.noun
        {
            let records = self.ask(request::ChannelRows).await?;
            status.channels = channel_status::instances(self.local, &records, &status.diagnosis);
            let of_senders = records
                .senders
                .iter()
                .map(|row| (&row.channel, row.reset_to));
            let of_receivers = records
                .receivers
                .iter()
                .map(|row| (&row.channel, row.reset_to));
            let resets = of_senders.chain(of_receivers);
            status.resets = resets
                .filter_map(|(name, number)| Some((name.clone(), number?)))
                .collect();
        }
        Ok(status)
    }
}
