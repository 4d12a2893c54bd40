//! Dead letters by origin, events of the message log, and the conservation check.

use std::collections::BTreeMap;

use ferrymq_engine::{DeadLetterStatistics, QueueStatistics};
use ferrymq_types::{QueueName, ReasonCode};

use super::measures::{counter, gauge, number};
use super::reading::{Labels, Metric, Reading};

const IMBALANCE: Metric = gauge(
    "conservation_imbalance",
    "Difference between messages in and messages out, on queues or accounted for; must be 0",
);
const IN: Metric = counter("conservation_in", "Messages recovered, put or received");
const OUT: Metric = counter(
    "conservation_out",
    "Messages got, transmitted, or withdrawn by a rollback",
);
const ACCOUNTED: Metric = counter(
    "conservation_accounted",
    "Messages deleted with an entry in the message log",
);
const ON_QUEUES: Metric = gauge("conservation_on_queues", "Messages on all queues");
const EVENTS: Metric = counter(
    "message_events",
    "Entries written to the message log, by event and reason code",
);
const BYTES: Metric = gauge("dlq_bytes", "Bytes of the dead letters on the queue");
const ARRIVALS: Metric = counter(
    "dlq_arrivals",
    "Dead letters that arrived, by origin queue and reason code",
);
const SUBSCRIPTION_ARRIVALS: Metric = counter(
    "dlq_subscription_arrivals",
    "Dead letters of subscriptions that arrived, by topic, subscription and reason code",
);

pub(super) fn add(
    statistics: &DeadLetterStatistics,
    queues: &BTreeMap<QueueName, QueueStatistics>,
    is_wanted: &impl Fn(&str) -> bool,
    labels: &impl Fn(Labels) -> Labels,
    reading: &mut Reading,
) {
    let mut add = |metric, more, value| reading.add(metric, labels(more), number(value));
    add(IMBALANCE, Vec::new(), statistics.imbalance());
    add(IN, Vec::new(), statistics.entered);
    add(OUT, Vec::new(), statistics.left);
    add(ACCOUNTED, Vec::new(), statistics.accounted);
    add(ON_QUEUES, Vec::new(), statistics.on_queues);
    for (event, count) in &statistics.events {
        let reason = event.code().map_or(0, ReasonCode::get);
        add(
            EVENTS,
            vec![("event", event.to_string()), ("reason", reason.to_string())],
            *count,
        );
    }
    for (name, queue) in queues.iter().filter(|(name, _)| is_wanted(name.as_str())) {
        let dead = statistics.queues.get(name);
        if dead.is_none() && !queue.usage.keeps_failed() {
            continue;
        }
        let dlq = || ("dlq", name.to_string());
        add(BYTES, vec![dlq()], dead.map_or(0, |dead| dead.bytes));
        let of_subscriptions = dead.iter().flat_map(|dead| &dead.subscription_arrivals);
        for ((topic, subscription, reason), count) in of_subscriptions {
            let more = vec![
                dlq(),
                ("topic", topic.clone()),
                ("subscription", subscription.clone()),
                ("reason", reason.get().to_string()),
            ];
            add(SUBSCRIPTION_ARRIVALS, more, *count);
        }
        for ((origin, reason), count) in dead.iter().flat_map(|dead| &dead.arrivals) {
            let origin = origin.as_ref().map(ToString::to_string).unwrap_or_default();
            add(
                ARRIVALS,
                vec![
                    dlq(),
                    ("origin", origin),
                    ("reason", reason.get().to_string()),
                ],
                *count,
            );
        }
    }
}
