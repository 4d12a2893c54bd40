//! Asks the queue managers of this node for their numbers. They count nothing just for metrics.

use std::collections::BTreeMap;
use std::time::Duration;

use ferrymq_admin::problems::of_queue_manager;
use ferrymq_cluster::queue_managers::{LocalQueueManager, QueueManagers};
use ferrymq_engine::{Failure, request};
use ferrymq_mqsc::Diagnosis;
use ferrymq_proto::admin_v1::Problem;
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_types::{JobState, ReasonCode, Timestamp};

use super::catalog::Metric;
use super::queues::Queues;
use super::reading::{QueueManagerReading, Reading, age, or_empty};
use super::subscriptions::Subscriptions;

/// How long a scrape waits for the answer of a queue manager: half of Prometheus' default timeout.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Adds everything but the series of the queues, whose numbers it returns.
pub(super) async fn read_all(
    queue_managers: &QueueManagers,
    out: &mut Reading,
) -> Result<Vec<Queues>, String> {
    let mut all = Vec::new();
    for local in queue_managers.all_local() {
        match read(&local, &mut out.of(local.handle.name().as_str())).await {
            Ok(queues) => all.push(queues),
            // One that is stalled or has just failed is left out: `degraded` and `qmgr_up` say so.
            Err(why) if [ReasonCode::STOPPING, ReasonCode::IN_DOUBT].contains(&why.reason) => {}
            Err(why) => return Err(format!("{}: {}", local.handle.name(), why.reason)),
        }
    }
    Ok(all)
}

async fn in_time<T>(answer: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let answer = tokio::time::timeout(ANSWER_TIMEOUT, answer).await;
    answer.unwrap_or_else(|_| Err(ReasonCode::IN_DOUBT.into()))
}

async fn read(
    local: &LocalQueueManager,
    out: &mut QueueManagerReading<'_>,
) -> Result<Queues, Failure> {
    let (connection, beginning) = (local.handle.connect(), String::new());
    let statistics = in_time(connection.ask(request::QueueStatistics { beginning })).await?;
    let rest = async move {
        let raised = connection.ask(request::Alerts).await?;
        let dead = *connection.ask(request::DeadLetterStatistics).await?;
        let now = local.handle.clock().now();
        let diagnosis = ferrymq_cluster::channels::diagnose(&local.channels, &statistics, now);
        holds(&diagnosis.await?, out);
        problems(&of_queue_manager(local, &statistics).await?, out);
        engine_counts(&connection, now, out).await?;
        channels(local, out);
        Ok(Queues {
            qmgr: local.handle.name().clone(),
            statistics,
            subscriptions: Subscriptions(connection.ask(request::DurableQueues).await?),
            dead,
            raised,
            now,
        })
    };
    in_time(rest).await
}

async fn engine_counts(
    connection: &Connection,
    now: Timestamp,
    out: &mut QueueManagerReading<'_>,
) -> Result<(), Failure> {
    let branches = connection.ask(request::BranchCounts).await?;
    let oldest = age(branches.oldest, now);
    out.add(
        Metric::xa_branches,
        &[("state", "prepared")],
        branches.prepared,
    );
    out.add(
        Metric::xa_branches,
        &[("state", "heuristic")],
        branches.forced,
    );
    out.add(Metric::xa_oldest_branch_age_seconds, &[], oldest);

    let window = connection.ask(request::OutcomeWindow).await?;
    out.add(Metric::outcome_window_seconds, &[], window.as_secs_f64());

    // Only queues from which messages have moved have these series.
    let moved = connection.ask(request::MoveCounts).await?;
    let wanted = moved.iter().filter(|(name, _)| out.wants(name.as_str()));
    for (name, counts) in Vec::from_iter(wanted.take(out.max_objects())) {
        let labels = [("queue", name.as_str())];
        out.add(Metric::queue_redistributed, &labels, counts.sent);
        out.add(Metric::queue_recalled, &labels, counts.recalled);
    }

    let jobs = connection.ask(request::Jobs).await?;
    for (state, word) in JobState::ALL {
        let count = jobs.iter().filter(|job| job.state == state).count();
        out.add(Metric::jobs, &[("state", word)], count as u64);
    }
    Ok(())
}

/// Also those of a node, whose `qmgr` label is empty.
pub(super) fn problems(all: &[Problem], out: &mut QueueManagerReading<'_>) {
    let is_wanted = |it: &&Problem| {
        let object = [&it.channel, &it.queue]
            .into_iter()
            .find(|name| !name.is_empty());
        object.is_none_or(|name| out.wants(name))
    };
    let mut counts = BTreeMap::<_, u64>::new();
    let mut wanted = Vec::from_iter(all.iter().filter(is_wanted));
    wanted.sort_by_key(|it| it.level());
    for it in wanted.into_iter().take(out.max_objects()) {
        let labels = [
            ("kind", it.kind.as_str()),
            ("level", &it.severity),
            ("queue", &it.queue),
            ("channel", &it.channel),
        ];
        *counts.entry(labels).or_default() += 1;
    }
    for (labels, count) in counts {
        out.add(Metric::problems, &labels, count);
    }
}

/// The transmission queues whose messages no channel is sending.
fn holds(diagnosis: &Diagnosis, out: &mut QueueManagerReading<'_>) {
    for (queue, hold) in &diagnosis.queues {
        let (queue, channel) = (queue.as_str(), hold.channel.as_ref().map(|it| it.as_str()));
        // A configured filter often excludes `SYSTEM.*`, and with it the transmission queues of all cluster senders.
        let shows_queue = out.wants(queue) || (channel.is_some() && queue.starts_with("SYSTEM."));
        if shows_queue && channel.is_none_or(|it| out.wants(it)) {
            let labels = [
                ("queue", queue),
                ("channel", channel.unwrap_or_default()),
                ("cause", hold.cause.word()),
                ("message_id", &or_empty(hold.message_id)),
            ];
            out.add(Metric::transmission_held, &labels, true);
        }
    }
}

fn channels(local: &LocalQueueManager, out: &mut QueueManagerReading<'_>) {
    let instances = local.channels.statuses();
    for status in instances.iter().map(|it| &it.mca) {
        if out.wants(status.channel.as_str()) {
            let labels = [
                ("channel", status.channel.as_str()),
                ("remote_qmgr", &or_empty(status.partner.as_ref())),
                ("state", status.state.as_str()),
            ];
            out.add(Metric::channel_state, &labels, true);
            out.add(Metric::channel_in_doubt, &labels[..2], status.in_doubt);
        }
    }
    for (name, total) in local.channels.totals().0 {
        if !out.wants(name.as_str()) {
            continue;
        }
        let (partner, counters) = (or_empty(total.partner), &total.counters);
        let labels = [("channel", name.as_str()), ("remote_qmgr", &partner)];
        for (metric, count) in [
            (Metric::channel_messages, counters.messages),
            (Metric::channel_batches, counters.batches),
            (Metric::channel_bytes_sent, counters.bytes_sent),
            (Metric::channel_bytes_received, counters.bytes_received),
            (Metric::channel_retries, counters.retries),
            (Metric::channel_fast_lost, counters.fast_lost),
            (Metric::channel_fast_unconfirmed, total.fast_unconfirmed),
        ] {
            out.add(metric, &labels, count);
        }
        for ((action, reason), count) in &counters.undelivered {
            let reason = reason.get().to_string();
            let labels = [labels, [("action", action.as_str()), ("reason", &reason)]];
            out.add(Metric::channel_undelivered, labels.as_flattened(), *count);
        }
    }
    for name in local.handle.objects().channels.keys() {
        if out.wants(name.as_str()) && instances.iter().all(|it| it.mca.channel != *name) {
            let is_stopped = local.channels.is_stopped(name);
            let labels = [
                ("channel", name.as_str()),
                ("remote_qmgr", ""),
                ("state", if is_stopped { "STOPPED" } else { "INACTIVE" }),
            ];
            out.add(Metric::channel_state, &labels, true);
        }
    }
}
