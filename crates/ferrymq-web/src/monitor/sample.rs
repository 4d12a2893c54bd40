//! The status of one queue manager at one moment.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Instant;

use ferrymq_deadletter::fits;
use ferrymq_objects::SYSTEM_QUEUES_OF_APPLICATIONS;
use ferrymq_operations::{Operations as _, REMOVED_QUEUE, Transport as _, group_label};
use ferrymq_proto::admin_v1 as pb;

use super::holds::{self, Hold};
use crate::client::Client;
use crate::error::Result;
use crate::mqsc::Object;
use crate::runtime::now_ms;

/// The default of QDEPTHHI.
pub(crate) const HIGH_PERCENT: u64 = 80;

/// Messages per second since the previous sample.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Rates {
    pub(crate) put: f64,
    pub(crate) get: f64,
}

#[derive(Debug)]
pub(crate) struct Sample {
    taken: Instant,
    pub(crate) time_ms: u64,
    /// Sorted by name.
    pub(crate) queues: Vec<(pb::QueueSummary, Rates)>,
    pub(crate) channels: Vec<pb::ChannelSummary>,
    channel_errors: Vec<pb::ChannelError>,
    pub(crate) holds: Vec<Hold>,
    /// The names of subscriptions by their queues. Empty unless a managed queue is nearly full.
    subscriptions: BTreeMap<String, String>,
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
        let (status, mut groups, alerts, jobs) = tokio::try_join!(
            client.status(qmgr, ""),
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
        let holds = holds::find(client, qmgr, &status).await?;
        let subscriptions = subscriptions(client, qmgr, &status.queues).await;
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
            holds,
            subscriptions,
            dead_letters: groups.iter().map(|group| group.count).sum(),
            groups,
            alerts,
            jobs,
            rates: Rates::default(),
            depth: 0,
        };
        for queue in status.queues {
            let rates = previous
                .map(|previous| previous.rates_until(&queue, sample.taken))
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
            holds: Vec::new(),
            subscriptions: BTreeMap::new(),
            groups: only(&self.groups, |group| shows(&group.queue)),
            alerts: only(&self.alerts, |alert| shows(&alert.queue)),
            jobs: only(&self.jobs, |job| shows(&job.queue)),
            rates: Rates::default(),
            depth: 0,
            dead_letters: 0,
        }
    }

    fn rates_until(&self, queue: &pb::QueueSummary, now: Instant) -> Rates {
        let seconds = now
            .duration_since(self.taken)
            .as_secs_f64()
            .max(f64::EPSILON);
        let (puts, gets) = self
            .queue(&queue.name)
            .map_or((0, 0), |before| (before.puts, before.gets));
        // Counters restart with the queue manager.
        let rate = |now: u64, before| now.checked_sub(before).unwrap_or(now) as f64 / seconds;
        Rates {
            put: rate(queue.puts, puts),
            get: rate(queue.gets, gets),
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

    /// Why a channel does not send its waiting messages.
    pub(crate) fn hold_of(&self, channel: &pb::ChannelSummary) -> Option<&Hold> {
        self.holds.iter().find(|hold| hold.channel == channel.name)
    }

    /// The subscription of a managed queue that is nearly full.
    pub(crate) fn subscription_of(&self, queue: &str) -> Option<&str> {
        self.subscriptions.get(queue).map(String::as_str)
    }

    pub(crate) fn depth_of(&self, queue: &str) -> u64 {
        self.queue(queue).map_or(0, |queue| queue.depth)
    }
}

async fn subscriptions(
    client: &Client,
    qmgr: &str,
    queues: &[pb::QueueSummary],
) -> BTreeMap<String, String> {
    let is_filling = |it: &pb::QueueSummary| {
        is_managed(&it.name) && it.depth * 100 >= it.max_depth.max(1) * HIGH_PERCENT
    };
    if !queues.iter().any(is_filling) {
        return BTreeMap::new();
    }
    let command = "DISPLAY SUB(*) WHERE(DESTCLAS EQ MANAGED) DEST".to_owned();
    // Without an answer, the queue is shown under its own name.
    let found = Object::all(client.run_mqsc(qmgr, &command).await.unwrap_or_default());
    found
        .iter()
        .map(|it| (it.get("DEST").to_owned(), it.get("SUB").to_owned()))
        .collect()
}

/// Whether the queue belongs to a subscription.
pub(crate) fn is_managed(name: &str) -> bool {
    name.starts_with("SYSTEM.MANAGED.")
}

/// Whether applications' messages wait on a queue of this name.
pub(crate) fn is_of_applications(name: &str) -> bool {
    !is_system(name)
        || is_managed(name)
        || SYSTEM_QUEUES_OF_APPLICATIONS
            .iter()
            .any(|it| fits(it, name))
}

pub(crate) fn is_system(name: &str) -> bool {
    name.starts_with("SYSTEM.")
}
