//! The "needs attention" list: each problem with the action that fixes it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ferrymq_authority::Permission;
use ferrymq_proto::admin_v1 as pb;

use super::channels;
use super::coverage;
use super::dead_letters;
use super::links;
use super::params::{queue_url, url};
use super::queue;
use super::ui::{self, Html, Table, Tone, cells, format};
use super::visit::Visit;
use crate::monitor::{Hold, Sample, Snapshot, is_managed, is_system};

/// Problems shown, unless the user asks for more.
const SHOWN: usize = 8;
const SHOWN_MAX: usize = 200;

enum Problem<'a> {
    Node(&'a pb::Member),
    Down,
    /// A node and its free bytes.
    Disk(&'a str, u64),
    Replica(&'a pb::Replica),
    Channel(&'a pb::ChannelSummary, u64, Option<&'a Hold>),
    /// A transmission queue without a channel, and its depth.
    Unsent(&'a Hold, u64),
    /// With its subscription, if it is a managed queue.
    Filling(&'a pb::QueueSummary, Option<&'a str>),
    /// With the depth of its queue.
    Alert(&'a pb::Alert, u64),
    /// The largest group of a queue, and the queue's total.
    DeadLetters(&'a pb::DeadGroup, u64),
    Job(&'a pb::Job),
}

impl Problem<'_> {
    /// Nodes and queue managers that are down come first. Within a severity, lost redundancy precedes the largest backlog.
    fn order(&self, tone: Tone) -> (u8, Tone, Reverse<u64>) {
        let (rank, messages) = match *self {
            Self::Node(_) => (0, 0),
            Self::Down | Self::Disk(..) => (1, 0),
            Self::Replica(_) => (2, u64::MAX),
            Self::Channel(_, messages, _)
            | Self::Unsent(_, messages)
            | Self::Alert(_, messages)
            | Self::DeadLetters(_, messages) => (2, messages),
            Self::Filling(queue, _) => (2, queue.depth),
            Self::Job(job) => (2, job.died),
        };
        (rank, tone, Reverse(messages))
    }

    /// The shared queue or the channel that it concerns; `None` if other members cannot have the same problem.
    fn object(&self) -> Option<&str> {
        match *self {
            Self::Channel(channel, ..) => Some(&channel.name),
            Self::Unsent(hold, _) => Some(&hold.queue),
            Self::Filling(queue, _) => (!is_managed(&queue.name)).then_some(&queue.name),
            Self::Alert(alert, _) => Some(&alert.queue),
            Self::DeadLetters(group, _) => Some(&group.origin_queue),
            Self::Node(_) | Self::Down | Self::Disk(..) | Self::Replica(_) | Self::Job(_) => None,
        }
    }

    /// The same for as long as the problem lasts.
    fn key(&self, qmgr: &str) -> String {
        match *self {
            Self::Node(member) => format!("node {}", member.name),
            Self::Down => format!("down {qmgr}"),
            Self::Disk(node, _) => format!("disk {node}"),
            Self::Replica(replica) => format!("replica {qmgr} {}", replica.node),
            Self::Unsent(hold, _) => format!("unsent {qmgr} {}", hold.queue),
            Self::Channel(channel, ..) => format!("channel {qmgr} {}", channel.name),
            Self::Filling(queue, _) => format!("filling {qmgr} {}", queue.name),
            Self::Alert(alert, _) => format!("alert {qmgr} {} {}", alert.queue, alert.alert),
            Self::DeadLetters(group, _) => format!("dead {qmgr} {}", group.queue),
            Self::Job(job) => format!("job {qmgr} {}", job.id),
        }
    }
}

/// A problem on the queue manager that is worst off, and the other members of its uniform cluster that have it too.
struct Row<'a> {
    tone: Tone,
    qmgr: &'a str,
    problem: Problem<'a>,
    others: Vec<&'a str>,
}

/// One row for each problem, the worst first.
fn merged<'a>(
    snapshot: &Snapshot,
    mut problems: Vec<(Tone, &'a str, Problem<'a>)>,
) -> Vec<Row<'a>> {
    problems.sort_by_key(|(tone, _, problem)| problem.order(*tone));
    let mut rows: Vec<Row<'a>> = Vec::new();
    let mut indexes = BTreeMap::new();
    for (tone, qmgr, problem) in problems {
        let cluster = problem
            .object()
            .and_then(|name| snapshot.cluster_of(qmgr, name));
        let index = cluster.map(|it| *indexes.entry(problem.key(&it.name)).or_insert(rows.len()));
        let Some(row) = rows.get_mut(index.unwrap_or(usize::MAX)) else {
            rows.push(Row {
                tone,
                qmgr,
                problem,
                others: Vec::new(),
            });
            continue;
        };
        row.others.push(qmgr);
        if let (Problem::DeadLetters(_, total), Problem::DeadLetters(_, more)) =
            (&mut row.problem, problem)
        {
            *total += more;
        }
    }
    rows.sort_by_key(|row| row.problem.order(row.tone));
    rows
}

struct Description {
    title: String,
    detail: String,
    since_ms: u64,
    action: Html,
}

pub(super) fn card(visit: &Visit, snapshot: &Snapshot) -> Html {
    let sets = visit.app.monitor.replica_sets();
    let members = visit.app.monitor.members().unwrap_or_default().members;
    let disks = visit.app.monitor.low_disks();
    let down = || members.iter().filter(|member| member.role == "unreachable");
    let mut problems: Vec<_> = snapshot
        .unavailable()
        .map(|(qmgr, _)| (Tone::Bad, qmgr, Problem::Down))
        .collect();
    for (qmgr, sample) in snapshot.available() {
        problems.extend(find(sample).map(|(tone, problem)| (tone, qmgr, problem)));
    }
    for set in sets.iter().filter(|set| set.quorum) {
        let behind = set.replicas.iter().filter(|replica| !replica.in_sync);
        let behind = behind.filter(|replica| down().all(|member| member.name != replica.node));
        problems.extend(behind.map(|replica| {
            (
                Tone::Warn,
                set.queue_manager.as_str(),
                Problem::Replica(replica),
            )
        }));
    }
    problems.retain(|(_, qmgr, _)| visit.includes(qmgr));
    problems.extend(down().map(|member| (Tone::Bad, "", Problem::Node(member))));
    problems.extend(
        disks
            .iter()
            .map(|(node, free)| (Tone::Bad, "", Problem::Disk(node, *free))),
    );
    let problems = merged(snapshot, problems);
    let shown = if visit.params.has("more") {
        SHOWN_MAX
    } else {
        SHOWN
    };
    let rows = problems.iter().take(shown).map(|row| {
        let Row {
            tone, qmgr, others, ..
        } = row;
        let Description {
            title,
            detail,
            since_ms,
            action,
        } = describe(visit, row);
        let severity = ui::badge(
            *tone,
            if *tone == Tone::Bad {
                "Critical"
            } else {
                "Warning"
            },
        );
        cells![
            severity,
            ui::tag("strong", "", title) + ui::detail(format::shorten(&detail, 200)),
            Html::from(*qmgr)
                + ui::detail(format!("also {}", others.join(", "))).only_if(!others.is_empty()),
            format::age(since_ms),
            action
        ]
    });
    let table = Table::new(
        "Problems",
        ["Severity", "Problem", "Queue manager", "Age", "Action"],
        rows,
    )
    .keyed(
        problems
            .iter()
            .take(shown)
            .map(|row| row.problem.key(row.qmgr)),
    )
    .prose(&["Problem"])
    .controls("Action");
    let more = ui::note(format!("{shown} of {}", problems.len()))
        + ui::button(&visit.url_with("more", "yes"), "Show more").only_if(shown == SHOWN);
    ui::card_with(
        "Needs attention",
        more.only_if(problems.len() > shown),
        table.or_empty(
            &coverage::qualified(visit, snapshot, "Nothing needs attention"),
            Html::from("No dead letters, no full queues and no failing channels.")
                .only_if(coverage::missing(visit, snapshot).is_none()),
        ),
    )
}

fn find(sample: &Sample) -> impl Iterator<Item = (Tone, Problem<'_>)> {
    let channels = sample.channels.iter().filter_map(|channel| {
        let waiting = sample.depth_of(&channel.transmission_queue);
        let hold = sample.hold_of(channel);
        let tone = match (channel.state.as_str(), waiting) {
            _ if channel.in_doubt || hold.is_some() => Tone::Bad,
            ("RETRYING" | "STOPPED", 1..) => Tone::Bad,
            ("RETRYING" | "STOPPED", 0) | ("INACTIVE", 1..) => Tone::Warn,
            _ => return None,
        };
        Some((tone, Problem::Channel(channel, waiting, hold)))
    });
    let unsent = sample.holds.iter().filter(|hold| hold.channel.is_empty());
    let channels = channels.chain(unsent.map(|hold| {
        (
            Tone::Bad,
            Problem::Unsent(hold, sample.depth_of(&hold.queue)),
        )
    }));
    // Event queues that nobody reads fill up by design.
    let queues = sample.queues.iter().filter(|(queue, _)| {
        queue.depth > 0
            && (queue.kind != "local" || !is_system(&queue.name) || is_managed(&queue.name))
    });
    let queues = queues
        .map(|(queue, _)| {
            (
                queue::fill_tone(queue),
                Problem::Filling(queue, sample.subscription_of(&queue.name)),
            )
        })
        .filter(|(tone, _)| *tone <= Tone::Warn);
    // Every queue with dead letters is listed anyway.
    let alerts = sample
        .alerts
        .iter()
        .filter(|alert| alert.alert != "unattended")
        .map(|alert| {
            (
                Tone::Bad,
                Problem::Alert(alert, sample.depth_of(&alert.queue)),
            )
        });
    let jobs = sample
        .jobs
        .iter()
        .filter(|job| job.state == "stopped")
        .map(|job| (Tone::Warn, Problem::Job(job)));
    let mut dead = BTreeMap::new();
    for group in &sample.groups {
        dead.entry(&group.queue).or_insert((group, 0)).1 += group.count;
    }
    let dead = dead
        .into_values()
        .map(|(group, total)| (Tone::Warn, Problem::DeadLetters(group, total)));
    channels.chain(alerts).chain(queues).chain(jobs).chain(dead)
}

fn describe(visit: &Visit, row: &Row<'_>) -> Description {
    let qmgr = row.qmgr;
    let only = if row.others.is_empty() { qmgr } else { "" };
    match row.problem {
        Problem::Node(member) => Description {
            title: format!("Node {} is down or unreachable", member.name),
            detail: "Start it or repair the network. Until then, its replicas fall behind and its single-copy queue managers are not available.".to_owned(),
            since_ms: 0,
            action: ui::button("/console/cluster", "View nodes"),
        },
        Problem::Down => Description {
            title: format!("{qmgr} is down or unreachable"),
            detail:
                "Start its node or repair the network. Messages for it wait on transmission queues."
                    .to_owned(),
            since_ms: 0,
            action: ui::button("/console/cluster", "View nodes"),
        },
        Problem::Disk(node, free) => Description {
            title: format!("Node {node} has only {} of disk space left", format::bytes(free)),
            detail: "Free some space. On a full disk, persistent puts fail with reason 2192.".to_owned(),
            since_ms: 0,
            action: ui::button("/console/settings", "View disks"),
        },
        Problem::Replica(replica) => Description {
            title: format!("The replica on {} is not in sync", replica.node),
            detail: format!("{qmgr} has one copy fewer until it catches up or is replaced."),
            since_ms: 0,
            action: ui::button("/console/cluster", "View replicas"),
        },
        Problem::Unsent(hold, waiting) => Description {
            title: format!("Transmission queue {} has no channel", hold.queue),
            detail: format!("{} waiting. {}", format::plural(waiting, "message"), hold.text),
            since_ms: 0,
            action: ui::button(&url("channels/definitions", &[("qmgr", qmgr)]), "View channels"),
        },
        Problem::Channel(channel, waiting, hold) => Description {
            title: format!(
                "Channel {} is {}",
                channel.name,
                if channel.in_doubt {
                    "in doubt".to_owned()
                } else if channel.state == "RUNNING" {
                    "blocked".to_owned()
                } else {
                    channel.state.to_lowercase()
                }
            ),
            detail: format!(
                "{} waiting. {}",
                format::plural(waiting, "message"),
                hold.map_or(&channel.last_error, |hold| &hold.text)
            ),
            since_ms: 0,
            action: if hold.map_or(channel.state != "RETRYING", Hold::ends_with_a_start)
                && !channel.in_doubt
                && visit.is_administrator()
            {
                channels::form(visit, qmgr, channel)
                    .button("Start channel", "start")
                    .into()
            } else {
                ui::button(&links::channel(qmgr, &channel.name), "Diagnose")
            },
        },
        Problem::Filling(queue, subscription) => Description {
            title: format!(
                "{} is {} % full",
                subscription.map_or_else(|| queue.name.clone(), |name| format!("The queue of subscription {name}")),
                queue.depth * 100 / queue.max_depth.max(1)
            ),
            detail: format!(
                "{} and {}. Puts fail at {}.",
                format::plural(queue.depth, "message"),
                format::plural(queue.input_handles.into(), "consumer"),
                format::count(queue.max_depth)
            ),
            since_ms: queue.oldest_ms,
            action: ui::button(
                &queue_url("queues/settings", qmgr, &queue.name),
                if visit.is_administrator() {
                    "Raise the limit"
                } else {
                    "View settings"
                },
            ),
        },
        Problem::Alert(alert, _) => describe_alert(visit, qmgr, alert),
        Problem::DeadLetters(group, total) => Description {
            title: format!(
                "{} on {}",
                format::plural(total, "dead letter"),
                group.queue
            ),
            detail: format!("Main cause: {}", ui::cause::headline(dead_letters::cause(group), 160)),
            since_ms: group.oldest_ms,
            action: ui::button(
                &url("dead-letters", &[("qmgr", only), ("search", &group.queue)]),
                if visit.may_move(qmgr, &group.queue) {
                    "Review and retry"
                } else {
                    "Review"
                },
            ),
        },
        Problem::Job(job) => Description {
            title: format!("Retry job {} on {} has stopped", job.id, job.queue),
            detail: format!(
                "{} of {} failed again.",
                job.died,
                format::plural(job.moved, "message")
            ),
            since_ms: job.started_ms,
            action: ui::button(
                &links::job(qmgr, job.id),
                if visit.may(Permission::ManageDeadLetters) {
                    "Resume or cancel"
                } else {
                    "View job"
                },
            ),
        },
    }
}

fn describe_alert(visit: &Visit, qmgr: &str, alert: &pb::Alert) -> Description {
    let open = |page, label| ui::button(&queue_url(page, qmgr, &alert.queue), label);
    let review =
        open("queues/messages", "Review messages").only_if(visit.may_browse(qmgr, &alert.queue));
    let (detail, action) = match alert.alert.as_str() {
        "faulted" => (
            "A poison message stopped the queue.",
            ui::row(
                review
                    + queue::form(visit, qmgr, &alert.queue)
                        .map(|form| form.button("Allow gets", "allow-get")),
            ),
        ),
        "held" => (
            "No backout or dead-letter queue accepts a failed message, or ORDERACT(HOLD) keeps it.",
            ui::button(
                &links::messages_in_state(qmgr, &alert.queue, "held"),
                "See why",
            )
            .only_if(visit.may_browse(qmgr, &alert.queue)),
        ),
        "refused" => (
            "A backout or dead-letter queue refused a failed message.",
            open("dead-letters/log", "See why"),
        ),
        "looping" => (
            "Backout queues form a loop.",
            open("queues/settings", "Change backout queue").only_if(visit.is_administrator()),
        ),
        "growing" => ("Dead letters arrive faster than they leave.", review),
        "urgent" => ("A dead letter matched a rule with ALERT(YES).", review),
        "lapsing" => ("Dead letters are about to be deleted by DLQEXPIRY.", review),
        "unordered" => (
            "JMS groups go to several consumers in any order. Set ORDERKEY to JMSXGroupID.",
            open("queues/settings", "Change settings").only_if(visit.is_administrator()),
        ),
        _ => ("", review),
    };
    Description {
        title: format!("Alert on {}: {}", alert.queue, alert.alert),
        detail: detail.to_owned(),
        since_ms: alert.since_ms,
        action,
    }
}
