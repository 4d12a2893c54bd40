//! Metrics of queues, their dead letters and the message log.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_deadletter::Alert;
use ferrymq_engine::{DeadLetterStatistics, QueueStatistics, REMOVED_QUEUE, RaisedAlert};
use ferrymq_objects::Usage;
use ferrymq_types::{QueueManagerName, QueueName, ReasonCode, Timestamp};

use super::catalog::Metric;
use super::reading::{OTHERS, QueueManagerReading, Reading, age, or_empty};
use super::subscriptions::Subscriptions;

/// The numbers of one queue manager's queues.
pub(super) struct Queues {
    pub(super) qmgr: QueueManagerName,
    pub(super) statistics: BTreeMap<QueueName, QueueStatistics>,
    pub(super) subscriptions: Subscriptions,
    pub(super) dead: DeadLetterStatistics,
    pub(super) raised: Vec<RaisedAlert>,
    pub(super) now: Timestamp,
}

/// The numbers of a queue that add up.
fn counts(q: &QueueStatistics) -> [(Metric, u64); 13] {
    [
        (Metric::queue_depth, q.depth),
        (Metric::queue_max_depth, q.max_depth.into()),
        (Metric::queue_uncommitted_messages, q.uncommitted),
        (Metric::queue_input_handles, q.input_handles.into()),
        (Metric::queue_output_handles, q.output_handles.into()),
        (Metric::queue_put, q.puts),
        (Metric::queue_get, q.gets),
        (Metric::redelivery_scheduled, q.delayed),
        (Metric::queue_held_messages, q.held),
        (Metric::dlq_loop_blocked, q.loops),
        (Metric::dead_letter_failures, q.refusals),
        (Metric::queue_faulted, q.faulted.into()),
        (Metric::queue_stream_lost, q.lost_copies.count),
    ]
}

impl Queues {
    /// Takes time for each queue, so it must not run on a network thread.
    pub(super) fn add_to(&self, out: &mut Reading) {
        let out = &mut out.of(self.qmgr.as_str());
        self.add_message_log(out);
        let has_more = self.subscriptions.add(&self.statistics, self.now, out);
        // A managed queue has no series of its own by default, but its alerts must be seen.
        for queue in BTreeSet::from_iter(self.raised.iter().map(|it| &it.queue)) {
            let subscription = self.subscriptions.of(queue);
            if !out.wants(queue.as_str())
                && subscription.is_some_and(|(name, _)| out.wants(name))
                && let Some(q) = self.statistics.get(queue)
            {
                self.add_dead_letters(queue.as_str(), q, out);
            }
        }
        let wanted = self.statistics.iter().filter(|it| out.wants(it.0.as_str()));
        let wanted = Vec::from_iter(wanted);
        let (named, others) = wanted.split_at(out.max_objects().min(wanted.len()));
        for queue in named {
            self.add_sum(queue.0.as_str(), std::slice::from_ref(queue), out);
        }
        if !others.is_empty() {
            self.add_sum(OTHERS, others, out);
        }
        out.add(
            Metric::metrics_truncated,
            &[],
            has_more || !others.is_empty(),
        );
        // Queues for dead letters are few, and are never summed.
        for (name, q) in wanted {
            self.add_dead_letters(name.as_str(), q, out);
            self.add_arrivals(name, q, out);
        }
    }

    /// The series of one queue, or of several together.
    fn add_sum(
        &self,
        name: &str,
        queues: &[(&QueueName, &QueueStatistics)],
        out: &mut QueueManagerReading<'_>,
    ) {
        let labels = [("queue", name)];
        let mut sums = BTreeMap::<_, u64>::new();
        for (metric, count) in queues.iter().flat_map(|(_, q)| counts(q)) {
            *sums.entry(metric).or_default() += count;
        }
        for (metric, sum) in sums {
            out.add(metric, &labels, sum);
        }
        let oldest = age(queues.iter().filter_map(|(_, q)| q.oldest).min(), self.now);
        out.add(Metric::queue_oldest_message_age_seconds, &labels, oldest);
    }

    fn add_message_log(&self, out: &mut QueueManagerReading<'_>) {
        let dead = &self.dead;
        out.add(Metric::conservation_imbalance, &[], dead.imbalance());
        out.add(Metric::conservation_in, &[], dead.entered);
        out.add(Metric::conservation_out, &[], dead.left);
        out.add(Metric::conservation_accounted, &[], dead.accounted);
        out.add(Metric::conservation_on_queues, &[], dead.on_queues);
        for (event, count) in &dead.events {
            let reason = event.code().map_or(0, ReasonCode::get).to_string();
            let labels = [("event", &*event.to_string()), ("reason", &reason)];
            out.add(Metric::message_events, &labels, *count);
        }
    }

    fn add_arrivals(
        &self,
        name: &QueueName,
        q: &QueueStatistics,
        out: &mut QueueManagerReading<'_>,
    ) {
        let dlq = ("dlq", name.as_str());
        let Some(dead) = self.dead.queues.get(name) else {
            if q.usage.keeps_failed() {
                out.add(Metric::dlq_bytes, &[dlq], 0.0);
            }
            return;
        };
        out.add(Metric::dlq_bytes, &[dlq], dead.bytes);
        for ((topic, subscription, reason), count) in &dead.subscription_arrivals {
            let reason = reason.get().to_string();
            let labels = [
                dlq,
                ("topic", topic),
                ("subscription", subscription),
                ("reason", &reason),
            ];
            out.add(Metric::dlq_subscription_arrivals, &labels, *count);
        }
        for ((origin, reason), count) in &dead.arrivals {
            let (origin, reason) = (or_empty(origin.as_ref()), reason.get().to_string());
            let labels = [dlq, ("origin", &origin), ("reason", &reason)];
            out.add(Metric::dlq_arrivals, &labels, *count);
        }
    }

    fn add_dead_letters(
        &self,
        queue: &str,
        q: &QueueStatistics,
        out: &mut QueueManagerReading<'_>,
    ) {
        let usage = match q.usage {
            Usage::DeadLetter => "dlq",
            Usage::Backout => "backout",
            // A `BOQNAME` may lead to an ordinary queue, also through an alias or from another queue manager.
            Usage::Normal if (q.dead > 0 || q.revived > 0) && queue != REMOVED_QUEUE => "backout",
            Usage::Expiry => "expiry",
            Usage::Poison => "poison",
            // Alerts are for every queue that a message stopped, or that has to hold some back.
            Usage::Normal | Usage::Transmission => "",
        };
        if !usage.is_empty() {
            let labels = [("dlq", queue), ("usage", usage)];
            let oldest = age(q.oldest_death, self.now);
            out.add(Metric::dlq_depth, &labels, q.dead);
            out.add(Metric::dlq_unattended_messages, &labels, q.unattended);
            out.add(Metric::dlq_oldest_age_seconds, &labels, oldest);
            out.add(Metric::dead_lettered, &labels, q.died);
            out.add(Metric::dlq_left, &labels, q.revived);
        }
        for (alert, word) in Alert::ALL {
            let mut raised = self.raised.iter();
            let is_on = raised.any(|it| it.alert == alert && it.queue.as_str() == queue);
            if is_on || !usage.is_empty() {
                out.add(Metric::alert, &[("queue", queue), ("alert", word)], is_on);
            }
        }
    }
}
