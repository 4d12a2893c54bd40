//! The backlogs of subscriptions, under their own names instead of those of their managed queues.

use std::collections::BTreeMap;

use ferrymq_engine::{Failure, QueueStatistics, request};
use ferrymq_types::{QueueName, Subscriber, Timestamp};

use super::measures::{OTHERS, age, gauge, number};
use super::reading::{Labels, Metric, Reading};
use crate::engine_thread::handle::Connection;

/// These come and go with connections, so series of their own would pile up in Prometheus.
const NON_DURABLE: &str = "_non_durable";

const DEPTH: Metric = gauge(
    "subscription_depth",
    "Messages on the subscription's managed queue",
);
const FILL: Metric = gauge(
    "subscription_fill_ratio",
    "Depth as a share of MAXDEPTH; of several subscriptions, the highest",
);
const AGE: Metric = gauge(
    "subscription_oldest_message_age_seconds",
    "Age of the subscription's oldest available message",
);
const CONSUMERS: Metric = gauge(
    "subscription_input_handles",
    "Handles open for input; of several subscriptions, those of the one with the oldest message",
);

/// The durable subscriptions by their managed queues.
pub(super) struct Subscriptions(BTreeMap<QueueName, Subscriber>);

impl Subscriptions {
    pub(super) async fn read(connection: &Connection) -> Result<Self, Failure> {
        let found = connection.ask(request::DurableQueues).await?;
        Ok(Self(found))
    }

    /// The name and topic under which a managed queue is exported; `None` for any other queue.
    pub(super) fn of(&self, queue: &QueueName) -> Option<(&str, &str)> {
        Subscriber::is_queue_name(queue.as_str()).then(|| match self.0.get(queue) {
            Some(it) => (it.name.as_str(), it.topic.as_str()),
            None => (NON_DURABLE, ""),
        })
    }

    /// Returns whether there are more than `named_max`, so that the rest are summed.
    pub(super) fn add(
        &self,
        (queues, now): (&BTreeMap<QueueName, QueueStatistics>, Timestamp),
        named_max: usize,
        is_wanted: &impl Fn(&str) -> bool,
        labels: &impl Fn(Labels) -> Labels,
        reading: &mut Reading,
    ) -> bool {
        let mut backlogs = BTreeMap::<_, Backlog>::new();
        for (queue, statistics) in queues {
            if let Some(own) = self.of(queue).filter(|(name, _)| is_wanted(name)) {
                let has_room = backlogs.len() < named_max || own.0 == NON_DURABLE;
                let key = if has_room { own } else { (OTHERS, "") };
                backlogs.entry(key).or_default().add(statistics, now);
            }
        }
        for (&(name, topic), it) in &backlogs {
            let of = labels(vec![
                ("subscription", name.to_owned()),
                ("topic", topic.to_owned()),
            ]);
            for (metric, value) in [
                (DEPTH, it.depth),
                (FILL, it.fill),
                (AGE, it.age),
                (CONSUMERS, it.consumers),
            ] {
                reading.add(metric, of.clone(), value);
            }
        }
        backlogs.contains_key(&(OTHERS, ""))
    }
}

/// Of one subscription or several. A healthy one must not hide another from the alerts.
#[derive(Default)]
struct Backlog {
    depth: f64,
    fill: f64,
    age: f64,
    consumers: f64,
}

impl Backlog {
    fn add(&mut self, queue: &QueueStatistics, now: Timestamp) {
        let (depth, age) = (number(queue.depth), age(queue.oldest, now));
        self.depth += depth;
        self.fill = self.fill.max(depth / f64::from(queue.max_depth.max(1)));
        if age >= self.age {
            (self.age, self.consumers) = (age, queue.input_handles.into());
        }
    }
}
