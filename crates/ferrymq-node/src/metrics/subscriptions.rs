//! The backlogs of subscriptions, under their own names instead of those of their managed queues.

use std::collections::BTreeMap;

use ferrymq_engine::QueueStatistics;
use ferrymq_types::{QueueName, Subscriber, Timestamp};

use super::catalog::Metric;
use super::reading::{OTHERS, QueueManagerReading, age};

/// These come and go with connections, so series of their own would pile up in Prometheus.
const NON_DURABLE: &str = "_non_durable";

/// The durable subscriptions by their managed queues.
pub(super) struct Subscriptions(pub(super) BTreeMap<QueueName, Subscriber>);

impl Subscriptions {
    /// The name and topic under which a managed queue is exported; `None` for any other queue.
    pub(super) fn of(&self, queue: &QueueName) -> Option<(&str, &str)> {
        Subscriber::is_queue_name(queue.as_str()).then(|| match self.0.get(queue) {
            Some(it) => (it.name.as_str(), it.topic.as_str()),
            None => (NON_DURABLE, ""),
        })
    }

    /// Returns whether there are more than `metrics.max_objects`, so that the rest are summed.
    pub(super) fn add(
        &self,
        queues: &BTreeMap<QueueName, QueueStatistics>,
        now: Timestamp,
        out: &mut QueueManagerReading<'_>,
    ) -> bool {
        let mut backlogs = BTreeMap::<_, Backlog>::new();
        for (queue, statistics) in queues {
            if let Some(own) = self.of(queue).filter(|(name, _)| out.wants(name)) {
                let has_room = backlogs.len() < out.max_objects() || own.0 == NON_DURABLE;
                let key = if has_room { own } else { (OTHERS, "") };
                backlogs.entry(key).or_default().add(statistics, now);
            }
        }
        for (&(name, topic), it) in &backlogs {
            let labels = [("subscription", name), ("topic", topic)];
            out.add(Metric::subscription_depth, &labels, it.depth);
            out.add(Metric::subscription_fill_ratio, &labels, it.fill);
            out.add(
                Metric::subscription_oldest_message_age_seconds,
                &labels,
                it.age,
            );
            out.add(Metric::subscription_input_handles, &labels, it.consumers);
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
        let (depth, age) = (queue.depth as f64, age(queue.oldest, now));
        self.depth += depth;
        self.fill = self.fill.max(depth / f64::from(queue.max_depth.max(1)));
        if age >= self.age {
            (self.age, self.consumers) = (age, queue.input_handles.into());
        }
    }
}
