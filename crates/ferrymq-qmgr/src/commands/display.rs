//! `DISPLAY`, with what the running queue manager knows.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_engine::{ChannelRecords, Failure, InputUse, QueueStatistics, request};
use ferrymq_mqsc::{
    Answer, ChannelState, ChannelStatus, Diagnosis, Display, DisplayNoun, OpenObject, Pattern,
    QueueManagerStatus, QueueStatus, ReplicaSummary, RuntimeStatus,
};
use ferrymq_objects::{AuthorityObject, BASE_TOPIC, ObjectKind, QueueManager};
use ferrymq_types::{ChannelName, QueueManagerName, QueueName, Timestamp};

use super::channel_status::{
    application_status, channel_status, inactive_sender, last_error, saved_receiver, saved_sender,
    saved_state, sequence_wrap, type_of,
};
use super::{Executor, rights, topics};
use crate::authorities::Asker;
use crate::balancing;
use crate::channels::diagnose;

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
        if display.is_application_status() {
            let status =
                balancing::application_status(self.server.host(), &self.local.handle).await;
            let found = ferrymq_mqsc::display_applications(display, &status);
            return Ok(Answer::displayed(display, found));
        }
        let (mut status, mut diagnosis) = self.status(display).await?;
        if display.noun == DisplayNoun::ClusterQueueManager {
            diagnosis.releases = self.releases();
        }
        status.queue_manager = self.queue_manager_status();
        if matches!(
            display.noun,
            DisplayNoun::QueueHandles | DisplayNoun::ConnectionHandles
        ) {
            status.queue_manager.open = self.open_queues().await?;
        }
        let base = (AuthorityObject::Topic, BASE_TOPIC);
        let sees = |asker: &Asker| asker.sees(&self.local.handle, base);
        if topics::are_about(display) && self.asker.is_none_or(sees) {
            status.topics = self.topic_runtime().await?;
        }
        let mut objects = self.displayed_objects(display).await?;
        if let Some(asker) = self.asker {
            objects = rights::visible(asker, &self.local.handle, objects);
        }
        let mut found = if display.noun == DisplayNoun::QueueManagerStatus
            && let Some(replicas) = self.replica_summary()
        {
            ferrymq_mqsc::display_replicated_status(
                display,
                &objects,
                &status.queue_manager,
                &replicas,
            )
        } else {
            ferrymq_mqsc::display_diagnosed(display, &objects, &status, &diagnosis)
        };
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

    fn queue_manager_status(&self) -> QueueManagerStatus {
        QueueManagerStatus {
            started: Some(self.local.handle.started()),
            listens_on: Some(self.server.host().config().listen.mq),
            connections: self.local.handle.sessions().all(),
            open: Vec::new(),
        }
    }

    /// The release of the node that runs each queue manager.
    fn releases(&self) -> BTreeMap<QueueManagerName, String> {
        let metadata = self.server.host().metadata();
        let (nodes, definitions) = (metadata.nodes(), metadata.definitions());
        let releases = crate::releases::of_nodes(self.server.host());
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
        let replicas = self.server.replication().replica_set(self.name())?.replicas;
        let mut summary = ReplicaSummary::default();
        summary
            .active_node
            .clone_from(&self.server.host().config().node.name);
        summary.in_sync = replicas.iter().filter(|replica| replica.in_sync).count();
        summary.total = replicas.len();
        summary.lag_bytes = replicas.iter().map(|replica| replica.lag_bytes).max()?;
        Some(summary)
    }

    async fn open_queues(&self) -> Result<Vec<OpenObject>, Failure> {
        let open = self.ask(request::OpenQueues).await?;
        let shown = open
            .into_iter()
            .map(|(connection, name, options)| OpenObject {
                connection: connection.0,
                name: name.to_string(),
                input: match options.input {
                    None => "NO",
                    Some(InputUse::Exclusive) => "EXCL",
                    Some(InputUse::Shared | InputUse::AsQueueDefined) => "SHARED",
                },
                browse: options.browse,
                output: options.output,
                inquire: options.inquire,
                set: options.set,
            });
        Ok(shown.collect())
    }

    /// What DISPLAY needs to know of the running queue manager.
    async fn status(&self, display: &Display) -> Result<(RuntimeStatus, Diagnosis), Failure> {
        let now = self.server.host().clock().now();
        // Of many queues few may be meant; a channel has the depth of its transmission queue.
        let beginning = match (&display.noun, &display.name) {
            (
                DisplayNoun::Queue { .. } | DisplayNoun::QueueStatus,
                Pattern::Exact(name) | Pattern::Prefix(name),
            ) => name.clone(),
            // These show no queue or channel status, which takes a pass over all queues.
            (
                DisplayNoun::Connection
                | DisplayNoun::ConnectionHandles
                | DisplayNoun::ChannelRule { .. }
                | DisplayNoun::DeadLetterRule
                | DisplayNoun::Kept { .. }
                | DisplayNoun::QueueManager
                | DisplayNoun::SubscriptionStatus
                | DisplayNoun::TopicStatus { .. }
                | DisplayNoun::Redelivery { .. },
                _,
            ) => return Ok(Default::default()),
            _ => String::new(),
        };
        let queues = if matches!(display.noun, DisplayNoun::Channel { .. }) {
            // A channel's definition shows nothing of its transmission queue.
            BTreeMap::new()
        } else {
            match single_queue(display) {
                Some(name) => self.ask(request::StatisticsOf(name)).await?,
                None => self.ask(request::QueueStatistics { beginning }).await?,
            }
        };
        let ChannelRecords {
            senders,
            receivers,
            stopped,
            ..
        } = self.ask(request::ChannelRows).await?;
        let instances = self.local.channels.statuses();
        let mut diagnosis = match display.noun {
            DisplayNoun::QueueStatus | DisplayNoun::ChannelStatus { .. } => {
                diagnose(&self.local.channels, &queues, now).await?
            }
            _ => Diagnosis::default(),
        };
        diagnosis
            .last_errors
            .extend(instances.iter().filter_map(last_error));
        let mut channels: Vec<ChannelStatus> = instances
            .into_iter()
            .map(|instance| channel_status(instance, &queues))
            .collect();
        let connections = self.local.handle.instances().connections();
        let connections = connections.into_iter();
        channels.extend(connections.map(|(name, c)| application_status(name, &c)));
        let objects = self.objects();
        // Channels that run nowhere at this moment, as they are stored.
        let idle = |channels: &[ChannelStatus], name: &ChannelName| {
            channels.iter().all(|c| c.name != *name)
        };
        for sender in diagnosis
            .channels
            .keys()
            .filter_map(|name| objects.sender(name))
        {
            if idle(&channels, &sender.base.name) {
                channels.push(inactive_sender(sender, &queues));
            }
        }
        for row in &senders {
            let Some(wrap) = sequence_wrap(&objects, &row.channel) else {
                continue;
            };
            match channels.iter_mut().find(|c| c.name == row.channel) {
                // What an MCA at rest knows may be older than what an operator resolved or reset since.
                Some(status) if !status.mca_running => saved_sender(row, wrap, status),
                Some(_) => {}
                None => {
                    let state = saved_state(stopped.contains(&row.channel));
                    let kind = ObjectKind::SenderChannel;
                    let mut status = ChannelStatus::new(row.channel.clone(), kind, state);
                    saved_sender(row, wrap, &mut status);
                    channels.push(status);
                }
            }
        }
        let running = channels.len();
        for row in &receivers {
            let runs = channels.iter().take(running).any(|c| c.name == row.channel);
            if let (false, Some(wrap)) = (runs, sequence_wrap(&objects, &row.channel)) {
                channels.push(saved_receiver(row, wrap, stopped.contains(&row.channel)));
            }
        }
        for name in &stopped {
            if idle(&channels, name) && objects.has_channel(name) {
                let (name, kind) = (name.clone(), ObjectKind::SenderChannel);
                channels.push(ChannelStatus::new(name, kind, ChannelState::Stopped));
            }
        }
        for channel in &mut channels {
            channel.channel_type = type_of(&objects, channel);
            let defined = objects.channels.get(&channel.name);
            if let Some(value) = defined.and_then(|c| c.base().kept.get("KAINT")) {
                channel.keep_alive = value.clone();
            }
        }
        let of_senders = senders.iter().map(|row| (&row.channel, row.reset_to));
        let of_receivers = receivers.iter().map(|row| (&row.channel, row.reset_to));
        let resets = of_senders.chain(of_receivers);
        let resets = resets.filter_map(|(name, number)| Some((name.clone(), number?)));
        let queues = queues
            .into_iter()
            .map(|(name, q)| (name, queue_status(&q, now)))
            .collect();
        let status = RuntimeStatus {
            queues,
            channels,
            resets: resets.collect(),
            ..RuntimeStatus::default()
        };
        Ok((status, diagnosis))
    }
}

fn queue_status(q: &QueueStatistics, now: Timestamp) -> QueueStatus {
    QueueStatus {
        current_depth: q.depth,
        uncommitted: q.uncommitted,
        input_handles: u64::from(q.input_handles),
        output_handles: u64::from(q.output_handles),
        oldest_message_age_seconds: q.oldest.map(|oldest| now.since(oldest).as_secs()),
        last_get: q.last_get,
        last_put: q.last_put,
        delayed: q.delayed,
        held: q.held,
        dead: q.dead,
        unattended: q.unattended,
        faulted: q.faulted,
        trigger_used: q.trigger_used,
    }
}
