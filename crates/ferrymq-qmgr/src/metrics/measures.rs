//! Every metric, and where its numbers come from. They are read when somebody asks; nothing is counted for them beforehand that the
//! queue managers do not count anyway.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_deadletter::{Alert, fits};
use ferrymq_engine::{
    DeadLetterStatistics, Failure, QueueStatistics, REMOVED_QUEUE, RaisedAlert, request,
};
use ferrymq_metadata::Role;
use ferrymq_objects::Usage;
use ferrymq_types::{JobState, QueueName, ReasonCode, Timestamp};

use super::Wanted;
use super::reading::{Kind, Labels, Metric, Reading};
use super::subscriptions::Subscriptions;
use crate::commands::channel_state;
use crate::config::MetricsSection;
use crate::engine_thread::handle::Connection;
use crate::queue_managers::LocalQueueManager;
use crate::queue_managers::QueueManagers;

/// How long a scrape waits for the answer of a queue manager: half of Prometheus' default timeout.
const ANSWER_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(5);

/// The label of all objects beyond `metrics.max_objects` together.
pub(super) const OTHERS: &str = "_other";

pub(super) const fn gauge(name: &'static str, help: &'static str) -> Metric {
    Metric {
        name,
        kind: Kind::Gauge,
        help,
    }
}

pub(super) const fn counter(name: &'static str, help: &'static str) -> Metric {
    Metric {
        name,
        kind: Kind::Counter,
        help,
    }
}

/// Where the number of a queue comes from.
type OfQueue = fn(&QueueStatistics, Timestamp) -> f64;

/// Of each local queue.
const QUEUE: &[(Metric, OfQueue)] = &[
    (
        gauge(
            "queue_depth",
            "Messages on the queue, including uncommitted messages",
        ),
        |q, _| number(q.depth),
    ),
    (
        gauge("queue_max_depth", "Maximum depth (MAXDEPTH)"),
        |q, _| f64::from(q.max_depth),
    ),
    (
        gauge(
            "queue_uncommitted_messages",
            "Messages in open units of work",
        ),
        |q, _| number(q.uncommitted),
    ),
    (
        gauge("queue_input_handles", "Handles open for input (IPPROCS)"),
        |q, _| f64::from(q.input_handles),
    ),
    (
        gauge("queue_output_handles", "Handles open for output (OPPROCS)"),
        |q, _| f64::from(q.output_handles),
    ),
    (
        gauge(
            "queue_oldest_message_age_seconds",
            "Age of the oldest available message",
        ),
        |q, now| age(q.oldest, now),
    ),
    (counter("queue_put", "Messages put on the queue"), |q, _| {
        number(q.puts)
    }),
    (
        counter(
            "queue_get",
            "Messages retrieved, including those backed out later",
        ),
        |q, _| number(q.gets),
    ),
    (
        gauge(
            "redelivery_scheduled",
            "Failed messages waiting for redelivery",
        ),
        |q, _| number(q.delayed),
    ),
    (
        gauge(
            "queue_held_messages",
            "Messages held because no backout, dead-letter or expiry queue accepts them",
        ),
        |q, _| number(q.held),
    ),
    (
        counter(
            "dlq_loop_blocked",
            "Messages held to prevent a dead-letter loop",
        ),
        |q, _| number(q.loops),
    ),
    (
        counter(
            "dead_letter_failures",
            "Times that another queue refused a failed message from this queue",
        ),
        |q, _| number(q.refusals),
    ),
    (
        gauge("queue_faulted", "1 if a poison message stopped the queue"),
        |q, _| f64::from(u8::from(q.faulted)),
    ),
];

/// Of each queue for messages that failed or expired.
const DEAD: &[(Metric, OfQueue)] = &[
    (gauge("dlq_depth", "Dead letters on the queue"), |q, _| {
        number(q.dead)
    }),
    (
        gauge(
            "dlq_unattended_messages",
            "Dead letters that no rule or operator is handling",
        ),
        |q, _| number(q.unattended),
    ),
    (
        gauge(
            "dlq_oldest_age_seconds",
            "Time since the oldest dead letter was dead-lettered",
        ),
        |q, now| age(q.oldest_death, now),
    ),
    (
        counter("dead_lettered", "Dead letters that arrived on the queue"),
        |q, _| number(q.died),
    ),
    (
        counter(
            "dlq_left",
            "Dead letters that left the queue for any reason",
        ),
        |q, _| number(q.revived),
    ),
];

const ALERT: Metric = gauge("alert", "1 if this alert is active on the queue");
const JOBS: Metric = gauge("jobs", "Redrive jobs");
const CHANNEL_STATE: Metric = gauge("channel_state", "1 if the channel is in this state");
const CHANNEL_MESSAGES: Metric = counter("channel_messages", "Messages transferred");
const CHANNEL_BATCHES: Metric = counter("channel_batches", "Batches transferred");
const CHANNEL_SENT: Metric = counter("channel_bytes_sent", "Bytes of data sent");
const CHANNEL_RECEIVED: Metric = counter("channel_bytes_received", "Bytes of data received");
const CHANNEL_RETRIES: Metric =
    counter("channel_retries", "Times that the channel entered RETRYING");
const CHANNEL_FAST_LOST: Metric = counter(
    "channel_fast_lost",
    "Fast non-persistent messages that were lost with a connection",
);
const CHANNEL_FAST_UNCONFIRMED: Metric = counter(
    "channel_fast_unconfirmed",
    "Fast non-persistent messages that may have been lost in a crash of the partner",
);
const CHANNEL_UNDELIVERED: Metric = counter(
    "channel_undelivered",
    "Undeliverable messages, by outcome and reason",
);
const CHANNEL_IN_DOUBT: Metric = gauge(
    "channel_in_doubt",
    "1 if a batch is waiting for confirmation",
);
const BUILD: Metric = gauge("build_info", "Version of the running program");
const UNCONFIRMED: Metric = gauge(
    "upgrade_unconfirmed",
    "1 if the features of this release wait for the upgrade to be confirmed",
);
const CERTIFICATE: Metric = gauge(
    "certificate_expiry_timestamp_seconds",
    "When the node's certificate expires, in seconds since 1970",
);
const LEADER: Metric = gauge("raft_is_leader", "1 if this node is the metadata leader");
const QUORUM: Metric = gauge(
    "raft_has_quorum",
    "1 if the cluster has a quorum for definition changes",
);
const TERM: Metric = gauge("raft_term", "Current Raft election term");
const COMMITTED: Metric = gauge(
    "raft_commit_index",
    "Index of the last committed metadata log entry",
);
const APPLIED: Metric = gauge(
    "raft_applied_index",
    "Index of the last metadata log entry applied on this node",
);
const TRUNCATED: Metric = gauge(
    "metrics_truncated",
    "1 if there are more queues or subscriptions than metrics.max_objects; the rest are summed as _other",
);

/// Exact up to 2^53: more than a queue or a counter reaches.
#[expect(clippy::cast_precision_loss, reason = "nothing counts so far")]
pub(super) const fn number(count: u64) -> f64 {
    count as f64
}

pub(super) fn age(since: Option<Timestamp>, now: Timestamp) -> f64 {
    since.map_or(0.0, |since| now.since(since).as_secs_f64())
}

/// Reads everything that is wanted. The queues are left to [`add_queues`].
pub(super) async fn read(
    queue_managers: &QueueManagers,
    wanted: &Wanted,
) -> Result<(Reading, Vec<Queues>), String> {
    let mut reading = Reading::of(wanted.family.clone());
    of_node(queue_managers, &mut reading);
    let mut queues = Vec::new();
    for local in queue_managers.all_local() {
        // One that is stalled or has just failed is left out: `degraded` and `qmgr_up` say so.
        let read = async {
            let statistics = queue_statistics(&local.handle.connect()).await?;
            in_time(of_queue_manager(
                queue_managers,
                &local,
                statistics,
                wanted,
                &mut reading,
            ))
            .await
        };
        match read.await {
            Ok(read) => queues.push(read),
            Err(failure)
                if [ReasonCode::STOPPING, ReasonCode::IN_DOUBT].contains(&failure.reason) => {}
            Err(failure) => return Err(format!("{}: {}", local.handle.name(), failure.reason)),
        }
    }
    Ok((reading, queues))
}

async fn in_time<T>(answer: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let answer = tokio::time::timeout(ANSWER_TIMEOUT, answer).await;
    answer.unwrap_or_else(|_| Err(ReasonCode::IN_DOUBT.into()))
}

fn of_node(queue_managers: &QueueManagers, reading: &mut Reading) {
    let host = queue_managers.host();
    let version = ("version", env!("CARGO_PKG_VERSION").to_owned());
    reading.add(BUILD, vec![version], 1.0);
    if let Some(tls) = host.tls() {
        let ends = tls.current().certificate().not_after.as_millis() / 1000;
        reading.add(CERTIFICATE, Vec::new(), number(ends));
    }
    let status = host.metadata().status();
    let flag = |is_so| f64::from(u8::from(is_so));
    reading.add(
        UNCONFIRMED,
        Vec::new(),
        flag(host.metadata().awaits_confirmation()),
    );
    reading.add(LEADER, Vec::new(), flag(status.role == Role::Leader));
    reading.add(QUORUM, Vec::new(), flag(status.has_quorum));
    reading.add(TERM, Vec::new(), number(status.term));
    let index = |index: Option<u64>| number(index.unwrap_or_default());
    reading.add(COMMITTED, Vec::new(), index(status.committed_index));
    reading.add(APPLIED, Vec::new(), index(status.applied_index));
}

async fn of_queue_manager(
    queue_managers: &QueueManagers,
    local: &LocalQueueManager,
    queues: BTreeMap<QueueName, QueueStatistics>,
    wanted: &Wanted,
    reading: &mut Reading,
) -> Result<Queues, Failure> {
    let host = queue_managers.host();
    let connection = local.handle.connect();
    let raised = connection.ask(request::Alerts).await?;
    let jobs = connection.ask(request::Jobs).await?;
    let dead = *connection.ask(request::DeadLetterStatistics).await?;
    let name = local.handle.name().to_string();
    let labels = |more| labels_of(&name, more);
    let section = &host.config().metrics;
    let now = host.clock().now();
    let is_wanted = |name: &str| is_wanted(section, wanted, name);
    let diagnosis = crate::channels::diagnose(&local.channels, &queues, now).await?;
    super::holds::add(&diagnosis, &is_wanted, &labels, reading);
    let queues_max = section.max_objects;
    super::branches::add(&connection, now, &labels, reading).await?;
    super::outcomes::add(&connection, labels(Vec::new()), reading).await?;
    super::redistribution::add(&connection, queues_max, &is_wanted, &labels, reading).await?;
    for (state, word) in JobState::ALL {
        let count = jobs.iter().filter(|job| job.state == state).count();
        let of = vec![("state", word.to_owned())];
        reading.add(JOBS, labels(of), number(count as u64));
    }
    of_channels(local, &is_wanted, &labels, reading);
    Ok(Queues {
        name,
        statistics: queues,
        subscriptions: Subscriptions::read(&connection).await?,
        dead,
        raised,
        now,
    })
}

async fn queue_statistics(
    connection: &Connection,
) -> Result<BTreeMap<QueueName, QueueStatistics>, Failure> {
    let beginning = String::new();
    in_time(connection.ask(request::QueueStatistics { beginning })).await
}

fn labels_of(queue_manager: &str, more: Labels) -> Labels {
    let mut labels = vec![("qmgr", queue_manager.to_owned())];
    labels.extend(more);
    labels
}

/// The numbers of one queue manager's queues.
pub(super) struct Queues {
    name: String,
    statistics: BTreeMap<QueueName, QueueStatistics>,
    subscriptions: Subscriptions,
    dead: DeadLetterStatistics,
    raised: Vec<RaisedAlert>,
    now: Timestamp,
}

/// Takes time for each queue, so it must not run on a network thread.
pub(super) fn add_queues(
    read: Queues,
    section: &MetricsSection,
    wanted: &Wanted,
    reading: &mut Reading,
) {
    let (queues, raised, now) = (read.statistics, read.raised, read.now);
    let labels = |more| labels_of(&read.name, more);
    let is_wanted = |name: &str| is_wanted(section, wanted, name);
    super::dead_letters::add(&read.dead, &queues, &is_wanted, &labels, reading);
    let subscriptions = read.subscriptions;
    let has_more = subscriptions.add(
        (&queues, now),
        section.max_objects,
        &is_wanted,
        &labels,
        reading,
    );
    // A managed queue has no series of its own by default, but its alerts must be seen.
    let alerting = BTreeSet::from_iter(raised.iter().map(|it| &it.queue));
    for queue in alerting.into_iter().filter(|it| !is_wanted(it.as_str())) {
        if subscriptions
            .of(queue)
            .is_some_and(|(name, _)| is_wanted(name))
            && let Some(q) = queues.get(queue)
        {
            of_dead_letters(queue.as_str(), q, now, &raised, &labels, reading);
        }
    }
    let queues = queues.iter().filter(|(name, _)| is_wanted(name.as_str()));
    let mut others: BTreeMap<&str, (Metric, f64)> = BTreeMap::new();
    for (number, (queue, q)) in queues.enumerate() {
        let queue = queue.as_str();
        if number >= section.max_objects {
            for (metric, value) in QUEUE {
                let (_, sum) = others.entry(metric.name).or_insert((*metric, 0.0));
                let value = value(q, now);
                // Ages do not add up.
                *sum = if metric.name.ends_with("_seconds") {
                    sum.max(value)
                } else {
                    *sum + value
                };
            }
        } else {
            for (metric, value) in QUEUE {
                let of = vec![("queue", queue.to_owned())];
                reading.add(*metric, labels(of), value(q, now));
            }
        }
        // Those for dead messages are few, and are never summed up.
        of_dead_letters(queue, q, now, &raised, &labels, reading);
    }
    let is_truncated = f64::from(u8::from(has_more || !others.is_empty()));
    reading.add(TRUNCATED, labels(Vec::new()), is_truncated);
    for (metric, sum) in others.into_values() {
        reading.add(metric, labels(vec![("queue", OTHERS.to_owned())]), sum);
    }
}

/// Whether an object is among those of the configuration and of the question.
fn is_wanted(section: &MetricsSection, wanted: &Wanted, name: &str) -> bool {
    let asked = wanted.r#match.as_ref();
    let adapted = QueueName::mq_form(name);
    let matches = |pattern: &str| fits(pattern, name) || pattern == adapted;
    let configured =
        section
            .objects
            .iter()
            .fold(false, |is_in, pattern| match pattern.strip_prefix('!') {
                Some(pattern) => is_in && !matches(pattern),
                None => is_in || matches(pattern),
            });
    configured && asked.is_none_or(|pattern| matches(pattern))
}

fn of_dead_letters(
    queue: &str,
    q: &QueueStatistics,
    now: Timestamp,
    raised: &[RaisedAlert],
    labels: &impl Fn(Labels) -> Labels,
    reading: &mut Reading,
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
        for (metric, value) in DEAD {
            let of = vec![("dlq", queue.to_owned()), ("usage", usage.to_owned())];
            reading.add(*metric, labels(of), value(q, now));
        }
    }
    for (alert, word) in Alert::ALL {
        let is_on = raised
            .iter()
            .any(|raised| raised.alert == alert && raised.queue.as_str() == queue);
        if is_on || !usage.is_empty() {
            let of = vec![("queue", queue.to_owned()), ("alert", word.to_owned())];
            reading.add(ALERT, labels(of), f64::from(u8::from(is_on)));
        }
    }
}

fn of_channels(
    local: &LocalQueueManager,
    is_wanted: &impl Fn(&str) -> bool,
    labels: &impl Fn(Labels) -> Labels,
    reading: &mut Reading,
) {
    let objects = local.handle.objects();
    let instances = local.channels.statuses();
    for instance in &instances {
        let s = &instance.mca;
        if !is_wanted(s.channel.as_str()) {
            continue;
        }
        let partner = s.partner.as_ref().map(ToString::to_string);
        let of = labels(vec![
            ("channel", s.channel.to_string()),
            ("remote_qmgr", partner.unwrap_or_default()),
        ]);
        let mut state = of.clone();
        state.push(("state", channel_state(s.state).word().to_owned()));
        reading.add(CHANNEL_STATE, state, 1.0);
        reading.add(CHANNEL_IN_DOUBT, of, f64::from(u8::from(s.in_doubt)));
    }
    for (name, total) in local.channels.totals().0 {
        if !is_wanted(name.as_str()) {
            continue;
        }
        let partner = total.partner.map(|name| name.to_string());
        let of = labels(vec![
            ("channel", name.to_string()),
            ("remote_qmgr", partner.unwrap_or_default()),
        ]);
        let counters = &total.counters;
        for (metric, value) in [
            (CHANNEL_MESSAGES, counters.messages),
            (CHANNEL_BATCHES, counters.batches),
            (CHANNEL_SENT, counters.bytes_sent),
            (CHANNEL_RECEIVED, counters.bytes_received),
            (CHANNEL_RETRIES, counters.retries),
            (CHANNEL_FAST_LOST, counters.fast_lost),
            (CHANNEL_FAST_UNCONFIRMED, total.fast_unconfirmed),
        ] {
            reading.add(metric, of.clone(), number(value));
        }
        for ((action, reason), count) in &counters.undelivered {
            let mut of = of.clone();
            of.push(("action", action.as_str().to_owned()));
            of.push(("reason", reason.get().to_string()));
            reading.add(CHANNEL_UNDELIVERED, of, number(*count));
        }
    }
    for name in objects
        .channels
        .keys()
        .filter(|name| is_wanted(name.as_str()))
    {
        if instances.iter().any(|i| i.mca.channel == *name) {
            continue;
        }
        let state = if local.channels.is_stopped(name) {
            "STOPPED"
        } else {
            "INACTIVE"
        };
        let of = vec![
            ("channel", name.to_string()),
            ("remote_qmgr", String::new()),
            ("state", state.to_owned()),
        ];
        reading.add(CHANNEL_STATE, labels(of), 1.0);
    }
}
