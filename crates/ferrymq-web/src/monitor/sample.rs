//! The status of one queue manager at one moment.

use std::cmp::Reverse;
use std::time::Instant;

use ferrymq_operations::{
    Operations as _, REMOVED_QUEUE, Rates, Transport as _, group_label, is_of_applications,
};
use ferrymq_proto::admin_v1 as pb;

use crate::client::Client;
use crate::error::Result;
use crate::runtime::now_ms;

#[derive(Debug)]
pub(crate) struct Sample {
    taken: Instant,
    pub(crate) time_ms: u64,
    /// Sorted by name.
    pub(crate) queues: Vec<(pb::QueueSummary, Rates)>,
    pub(crate) channels: Vec<pb::ChannelSummary>,
    channel_errors: Vec<pb::ChannelError>,
    /// Its address, as a `CONNAME`.
    pub(crate) connection_name: String,
    pub(crate) problems: Option<pb::Problems>,
    /// Largest first, without discarded messages.
    pub(crate) groups: Vec<pb::DeadGroup>,
    pub(crate) alerts: Vec<pb::Alert>,
    pub(crate) jobs: Vec<pb::Job>,
    /// Summed over application queues, so that a message that crosses a channel counts once.
    pub(crate) rates: Rates,
    /// Messages on application and transmission queues, and those of subscriptions.
    pub(crate) depth: u64,
    pub(crate) dead_letters: u64,
}

impl Sample {
    pub(super) async fn take(client: &Client, qmgr: &str, previous: Option<&Self>) -> Result<Self> {
        let request = pb::GetStatusRequest {
            queue_manager: qmgr.to_owned(),
            with_problems: true,
            ..Default::default()
        };
        let (status, mut groups, alerts, jobs) = tokio::try_join!(
            client.call(request),
            client.groups(qmgr),
            client.alerts(qmgr),
            client.jobs(qmgr)
        )?;
        let mut channel_errors = Vec::new();
        if status.channels.iter().any(|it| !it.last_error.is_empty()) {
            let request = pb::ListChannelErrorsRequest {
                queue_manager: qmgr.to_owned(),
            };
            let listed = client.call(request).await?;
            channel_errors = listed.errors;
        }
        groups.retain(|group| group.queue != REMOVED_QUEUE);
        // One message's cause would misname the others of its group.
        for group in &mut groups {
            group.cause = group_label(group);
        }
        groups.sort_by_key(|group| Reverse(group.count));
        let mut sample = Self {
            taken: Instant::now(),
            time_ms: now_ms(),
            queues: Vec::with_capacity(status.queues.len()),
            channels: status.channels,
            channel_errors,
            connection_name: status.connection_name,
            problems: status.problems,
            dead_letters: groups.iter().map(|group| group.count).sum(),
            groups,
            alerts,
            jobs,
            rates: Rates::default(),
            depth: 0,
        };
        for queue in status.queues {
            let rates = previous
                .map(|previous| {
                    Rates::between(
                        previous.queue(&queue.name),
                        &queue,
                        sample.taken - previous.taken,
                    )
                })
                .unwrap_or_default();
            let is_application = queue.kind == "local" && is_of_applications(&queue.name);
            if is_application {
                sample.rates.put += rates.put;
                sample.rates.get += rates.get;
            }
            if is_application || queue.kind == "transmission" {
                sample.depth += queue.depth;
            }
            sample.queues.push((queue, rates));
        }
        Ok(sample)
    }

    /// The part about these queues, without channels and totals.
    pub(super) fn of_queues(&self, shows: impl Fn(&str) -> bool) -> Self {
        fn only<T: Clone>(all: &[T], keeps: impl Fn(&T) -> bool) -> Vec<T> {
            all.iter().filter(|it| keeps(it)).cloned().collect()
        }
        Self {
            taken: self.taken,
            time_ms: self.time_ms,
            queues: only(&self.queues, |(queue, _)| shows(&queue.name)),
            channels: Vec::new(),
            channel_errors: Vec::new(),
            connection_name: String::new(),
            problems: self.problems.as_ref().map(|it| pb::Problems {
                all: only(&it.all, |it| {
                    it.channel.is_empty() && !it.queue.is_empty() && shows(&it.queue)
                }),
            }),
            groups: only(&self.groups, |group| shows(&group.queue)),
            alerts: only(&self.alerts, |alert| shows(&alert.queue)),
            jobs: only(&self.jobs, |job| shows(&job.queue)),
            rates: Rates::default(),
            depth: 0,
            dead_letters: 0,
        }
    }

    pub(crate) fn queue(&self, name: &str) -> Option<&pb::QueueSummary> {
        self.queue_with_rates(name).map(|(queue, _)| queue)
    }

    pub(crate) fn queue_with_rates(&self, name: &str) -> Option<(&pb::QueueSummary, Rates)> {
        let index = self
            .queues
            .binary_search_by(|(queue, _)| queue.name.as_str().cmp(name))
            .ok()?;
        self.queues.get(index).map(|(queue, rates)| (queue, *rates))
    }

    /// When a channel had its last error; 0 if that is not known.
    pub(crate) fn error_time_ms(&self, channel: &pb::ChannelSummary) -> u64 {
        let mut errors = self.channel_errors.iter();
        let error = errors.find(|it| it.channel == channel.name && it.text == channel.last_error);
        error.map_or(0, |error| error.time_ms)
    }

    pub(crate) fn problem_of(&self, channel: &pb::ChannelSummary) -> Option<&pb::Problem> {
        self.problems
            .as_ref()?
            .all
            .iter()
            .find(|it| it.channel == channel.name)
    }

    pub(crate) fn depth_of(&self, queue: &str) -> u64 {
        self.queue(queue).map_or(0, |queue| queue.depth)
    }
}
