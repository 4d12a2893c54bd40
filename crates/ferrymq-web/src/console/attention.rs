//! The cluster's problems on the Overview, each with the action that fixes it.

use std::collections::BTreeMap;

use ferrymq_authority::Permission;
use ferrymq_mqsc::HoldCause;
use ferrymq_operations::is_managed;
use ferrymq_proto::admin_v1::Problem;
use ferrymq_proto::problems::Severity;

use super::channels;
use super::coverage;
use super::links;
use super::params::{queue_url, url};
use super::queue;
use super::ui::problem::{explanation, tone};
use super::ui::{self, Html, Table, cells, format, prose};
use super::visit::Visit;
use crate::monitor::Snapshot;

/// Problems shown, unless the user asks for more.
const SHOWN: usize = 8;
const SHOWN_MAX: usize = 200;

/// A problem on the queue manager that is worst off, and the other members of its uniform cluster that have it too.
struct Row {
    problem: Problem,
    others: Vec<String>,
}

/// One row for each problem, the worst first. A node that is down stands for its replicas.
fn merged(snapshot: &Snapshot, problems: Vec<Problem>) -> Vec<Row> {
    let (mut rows, mut indexes) = (Vec::<Row>::new(), BTreeMap::new());
    for problem in problems {
        if problem.kind == "replica"
            && rows
                .iter()
                .any(|it| it.problem.kind == "node" && it.problem.node == problem.node)
        {
            continue;
        }
        let object = match problem.kind.as_str() {
            "job" => "",
            "dead-letters" => &problem.subject,
            _ if !problem.channel.is_empty() => &problem.channel,
            _ => &problem.queue,
        };
        let cluster = snapshot.cluster_of(&problem.queue_manager, object);
        let key = cluster
            .filter(|_| !object.is_empty() && !is_managed(object))
            .map(|it| (&it.name, problem.key()[2..].join(" ")));
        let index = key.map_or(usize::MAX, |key| *indexes.entry(key).or_insert(rows.len()));
        let Some(Row {
            problem: first,
            others,
        }) = rows.get_mut(index)
        else {
            rows.push(Row {
                problem,
                others: Vec::new(),
            });
            continue;
        };
        others.push(problem.queue_manager);
        if first.kind == "dead-letters" {
            first.messages += problem.messages;
            first.title = format!(
                "{} on {}",
                format::plural(first.messages, "dead letter"),
                first.queue
            );
        }
    }
    rows.sort_by_key(|row| row.problem.rank());
    rows
}

pub(super) fn cards(visit: &Visit, snapshot: &Snapshot) -> Html {
    let mut problems = visit.app.monitor.problems(snapshot);
    problems.retain(|it| it.queue_manager.is_empty() || visit.includes(&it.queue_manager));
    let rows = merged(snapshot, problems);
    let (problems, risks) =
        rows.split_at(rows.partition_point(|it| it.problem.level() < Severity::Risk));
    let shown = if visit.params.has("more") {
        SHOWN_MAX
    } else {
        SHOWN
    };
    let more = ui::note(format!("{shown} of {}", problems.len()))
        + ui::button(&visit.url_with("more", "yes"), "Show more").only_if(shown == SHOWN);
    let attention = table(visit, &problems[..problems.len().min(shown)]).or_empty(
        &coverage::qualified(visit, snapshot, "Nothing needs attention"),
        Html::from("No dead letters, no full queues and no failing channels.")
            .only_if(coverage::missing(visit, snapshot).is_none()),
    );
    ui::card_with(
        "Needs attention",
        more.only_if(problems.len() > shown),
        attention,
    ) + (!risks.is_empty()).then(|| {
        let texts = risks
            .iter()
            .take(SHOWN_MAX)
            .map(|it| ui::tag("p", "", prose::commands(&it.problem.to_string())));
        ui::card("Risks", texts.collect::<Html>())
    })
}

fn table(visit: &Visit, rows: &[Row]) -> Table {
    let cells = rows.iter().map(|row @ Row { problem, others }| {
        let severity = if problem.level() == Severity::Critical {
            "Critical"
        } else {
            "Warning"
        };
        cells![
            ui::badge(tone(problem), severity),
            ui::tag("strong", "", &problem.title)
                + ui::detail(prose::commands(&format::shorten(
                    &explanation(problem),
                    600
                ))),
            Html::from(&problem.queue_manager)
                + ui::detail(format!("also {}", others.join(", "))).only_if(!others.is_empty()),
            format::age(problem.since_ms),
            action(visit, row)
        ]
    });
    Table::new(
        "Problems",
        ["Severity", "Problem", "Queue manager", "Age", "Action"],
        cells,
    )
    .keyed(rows.iter().map(|row| row.problem.key().join(" ")))
    .prose(&["Problem"])
    .controls("Action")
}

fn action(visit: &Visit, Row { problem, others }: &Row) -> Html {
    let (qmgr, name, is_administrator) = (
        &problem.queue_manager,
        &problem.queue,
        visit.is_administrator(),
    );
    let open = |page, label| ui::button(&queue_url(page, qmgr, name), label);
    let either = |may: bool, label, other| if may { label } else { other };
    let settings = |label| {
        open(
            "queues/settings",
            either(is_administrator, label, "View settings"),
        )
    };
    let review = open("queues/messages", "Review messages").only_if(visit.may_browse(qmgr, name));
    let ends_with_a_start = problem.kind == "stopped"
        || ([HoldCause::Stop, HoldCause::NotStarted]
            .map(HoldCause::word)
            .contains(&problem.subject.as_str())
            && !problem.command.is_empty());
    match (problem.kind.as_str(), problem.subject.as_str()) {
        ("held", _) if problem.channel.is_empty() => ui::button(
            &url("channels/definitions", &[("qmgr", qmgr)]),
            "View channels",
        ),
        ("held" | "channel" | "stopped", _) if ends_with_a_start && is_administrator => {
            channels::form(visit, qmgr, &problem.channel)
                .button("Start channel", "start")
                .into()
        }
        ("stopped", _) => ui::button(
            &url(
                "channels/definition",
                &[("qmgr", qmgr), ("name", &problem.channel)],
            ),
            "View channel",
        ),
        ("held" | "channel" | "paused", _) => {
            ui::button(&links::channel(qmgr, &problem.channel), "Diagnose")
        }
        ("full", _) => settings("Raise the limit"),
        ("put-inhibited" | "get-inhibited" | "lost-copies", _) | ("alert", "unordered") => {
            settings("Change settings")
        }
        ("unread", _) => open("queues/status", "View queue"),
        ("dead-letters", _) => {
            let only = if others.is_empty() { qmgr.as_str() } else { "" };
            let label = either(visit.may_move(qmgr, name), "Review and retry", "Review");
            ui::button(
                &url("dead-letters", &[("qmgr", only), ("search", name)]),
                label,
            )
        }
        ("job", id) => {
            let label = either(
                visit.may(Permission::ManageDeadLetters),
                "Resume or cancel",
                "View job",
            );
            ui::button(&links::job(qmgr, id.parse().unwrap_or_default()), label)
        }
        ("alert", "faulted") => ui::row(
            review
                + queue::form(visit, qmgr, name).map(|form| form.button("Allow gets", "allow-get")),
        ),
        ("alert", "held") => ui::button(&links::messages_in_state(qmgr, name, "held"), "See why")
            .only_if(visit.may_browse(qmgr, name)),
        ("alert", "refused") => open("dead-letters/log", "See why"),
        ("alert", "looping") => settings("Change backout queue"),
        ("alert", _) => review,
        ("disk" | "certificate", _) => ui::button("/console/settings", "View nodes"),
        ("replica", _) => ui::button("/console/cluster", "View replicas"),
        ("node" | "down" | "quorum" | "degraded", _) => {
            ui::button("/console/cluster", "View nodes")
        }
        _ => Html::default(),
    }
}
