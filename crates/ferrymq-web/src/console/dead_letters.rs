//! Dead letters grouped by origin and cause, and the message log.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ferrymq_authority::Permission;
use ferrymq_deadletter::cause_label;
use ferrymq_operations::{REMOVED_QUEUE, origin_text};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::ReasonCode;

use super::actions;
use super::coverage;
use super::history;
use super::links;
use super::page::Page;
use super::params::{Params, queue_url};
use super::ui::{self, Form, Html, Table, Tone, cells, chart, format};
use super::visit::Visit;
use crate::error::Result;
use crate::monitor::{Metric, Snapshot};

/// A failure within the last minute suggests that its cause is not fixed yet.
pub(super) fn is_still_failing(group: &pb::DeadGroup) -> bool {
    crate::runtime::now_ms().saturating_sub(group.newest_ms) < 60_000
}

pub(super) async fn groups(visit: Visit) -> Result<Page> {
    list(
        &visit,
        None,
        "dead letter",
        "Messages appear here when they exceed their redelivery limit or cannot be delivered.",
    )
    .await
}

pub(super) async fn poison(visit: Visit) -> Result<Page> {
    list(
        &visit,
        Some("poison"),
        "poison message",
        "Messages appear here when they have used up the retry cycles of their rule.",
    )
    .await
}

async fn list(visit: &Visit, kind: Option<&str>, noun: &str, advice: &str) -> Result<Page> {
    let snapshot = visit.snapshot().await;
    let search = visit.params.text("search").to_lowercase();
    let mut groups = Vec::new();
    let mut discarded = Html::default();
    let mut alerts = Vec::new();
    for (qmgr, sample) in snapshot
        .available()
        .filter(|(qmgr, _)| visit.includes(qmgr))
    {
        let matching = sample.groups.iter().filter(|group| {
            kind.is_none_or(|kind| {
                sample
                    .queue(&group.queue)
                    .is_some_and(|queue| queue.kind == kind)
            }) && (search.is_empty()
                || [
                    &group.queue,
                    &group.origin_queue,
                    &group.origin_topic,
                    &group.origin_subscription,
                    cause(group),
                ]
                .iter()
                .any(|text| text.to_lowercase().contains(&search))
                || may_contain(group, &search))
        });
        groups.extend(matching.map(|group| (qmgr, group)));
        alerts.extend(sample.alerts.iter().map(|alert| (qmgr, alert)));
        let removed = sample.depth_of(REMOVED_QUEUE);
        discarded += ui::button(
            &queue_url("queues/messages", qmgr, REMOVED_QUEUE),
            &format!("{} discarded on {qmgr}", format::count(removed)),
        )
        .only_if(removed > 0 && visit.may_browse(qmgr, REMOVED_QUEUE));
    }
    let total = groups.iter().map(|(_, group)| group.count).sum();
    let groups = merged(&snapshot, groups);
    let (shown, pager) = visit.paginate(&groups)?;
    let table = table(visit, shown);
    let table = if search.is_empty() {
        table.or_empty(
            &coverage::qualified(visit, &snapshot, &format!("No {noun}s")),
            advice,
        )
    } else {
        table.or_empty(
            &coverage::qualified(visit, &snapshot, "No group matches"),
            ui::link(&visit.url(&visit.page), "Clear the filter"),
        )
    };
    let title = format!(
        "{} in {}",
        format::plural(total, noun),
        format::plural(groups.len() as u64, "group")
    );
    let title = coverage::qualified(visit, &snapshot, &title);
    let filter = visit
        .filter(&["qmgr"])
        .field(visit.field("search", "Queue or cause"))
        .button("Filter", "");
    // The chart counts the dead letters of all queues.
    let has_chart = kind.is_none() && search.is_empty() && visit.may(Permission::Display);
    let history = has_chart.then(|| {
        history::card(
            visit,
            &snapshot,
            "Dead letters over time",
            &Metric::DeadLetters,
        )
    });
    let body = links::dead_letter_tabs(visit)
        + unattended(&alerts)
        + filter
        + ui::card_with(&title, discarded + pager, table)
        + history;
    Ok(Page::new("Dead letters", body)
        .action(visit.qmgr_filter())
        .live())
}

/// Names the queues whose dead letters no rule or operator handles.
fn unattended(alerts: &[(&str, &pb::Alert)]) -> Html {
    let queues: Vec<_> = alerts
        .iter()
        .filter(|(_, alert)| alert.alert == "unattended")
        .map(|(qmgr, alert)| format!("{} on {qmgr}", alert.queue))
        .collect();
    let text = format!(
        "{} unattended for 15 minutes or more: {}. Retry or discard the dead letters, or add a rule for them.",
        format::plural(queues.len() as u64, "queue"),
        format::shorten(&queues.join(", "), 300)
    );
    ui::notice(Tone::Warn, text).only_if(!queues.is_empty())
}

/// Whether a search text with numbers, such as `HTTP 503`, fits the group's label. Only the messages have the numbers.
fn may_contain(group: &pb::DeadGroup, search: &str) -> bool {
    let pattern = cause_label(search).to_lowercase();
    pattern != search.to_lowercase() && group.cause.to_lowercase().contains(&pattern)
}

/// The dead letters of one origin and cause: on one queue manager, or on the members of a uniform cluster.
#[derive(Debug)]
pub(super) struct Merged<'a> {
    /// The queue manager or the uniform cluster.
    place: &'a str,
    total: pb::DeadGroup,
    instances: Vec<(&'a str, &'a pb::DeadGroup)>,
}

/// Largest first.
pub(super) fn merged<'a>(
    snapshot: &'a Snapshot,
    groups: Vec<(&'a str, &'a pb::DeadGroup)>,
) -> Vec<Merged<'a>> {
    let mut all = BTreeMap::new();
    for (qmgr, group) in groups {
        let cluster = snapshot.cluster_of(qmgr, &group.origin_queue);
        let place = cluster.map_or(qmgr, |cluster| &cluster.name);
        // Outside a uniform cluster, the origin's queue manager tells groups apart too.
        let origin = cluster.is_none().then_some(&group.origin_queue_manager);
        let cause = (group.reason, group.cause_hash);
        let source = (&group.origin_queue, origin_name(group));
        let key = (place, &group.queue, source, origin, cause);
        let merged = all.entry(key).or_insert_with(|| Merged {
            place,
            total: pb::DeadGroup {
                count: 0,
                ..group.clone()
            },
            instances: Vec::new(),
        });
        if merged.total.cause != group.cause {
            merged.total.cause = cause_label(&group.cause);
        }
        merged.total.count += group.count;
        merged.total.oldest_ms = merged.total.oldest_ms.min(group.oldest_ms);
        merged.total.newest_ms = merged.total.newest_ms.max(group.newest_ms);
        merged.instances.push((qmgr, group));
    }
    let mut all: Vec<_> = all.into_values().collect();
    all.sort_by_key(|merged| Reverse(merged.total.count));
    all
}

pub(super) fn table(visit: &Visit, groups: &[Merged<'_>]) -> Table {
    let (mut rows, mut keys) = (Vec::new(), Vec::new());
    for merged in groups {
        let instances = merged.instances.iter();
        keys.extend(
            (merged.instances.len() > 1)
                .then(|| format!("all {}", key(merged.place, &merged.total))),
        );
        keys.extend(instances.map(|(qmgr, group)| key(qmgr, group)));
        if let [(qmgr, group)] = merged.instances[..] {
            rows.push(group_row(visit, qmgr, group, false));
            continue;
        }
        let total = &merged.total;
        let actions = merged.instances.first().and_then(|(qmgr, _)| {
            actions(
                visit,
                &selection(qmgr, total).with("cluster", merged.place),
                " all",
            )
        });
        rows.push(cells![
            ui::tag("strong", "", ui::cause::headline(cause(total), 160))
                + ui::detail(ui::reason(total.reason)),
            origin(merged.place, total),
            ui::tag("strong", "", total.count),
            "",
            last_failure(total),
            actions,
        ]);
        let instances = merged.instances.iter();
        rows.extend(instances.map(|(qmgr, group)| group_row(visit, qmgr, group, true)));
    }
    let labels = [
        "Cause",
        "Origin",
        "Messages",
        "Trend",
        "Last failure",
        "Actions",
    ];
    Table::new("Groups", labels, rows)
        .keyed(keys)
        .prose(&["Cause", "Origin"])
        .numeric(&["Messages"])
        .controls("Actions")
}

/// Identifies a row across live updates.
fn key(place: &str, group: &pb::DeadGroup) -> String {
    format!(
        "{place} {} {}@{} {} {:?}",
        group.queue, group.origin_queue, group.origin_queue_manager, group.reason, group.cause_hash
    )
}

/// The application's words, or else the meaning of the reason code.
pub(super) fn cause(group: &pb::DeadGroup) -> &str {
    match group.cause_hash {
        None => "Other causes",
        Some(_) => cause_or_meaning(&group.cause, group.reason),
    }
}

pub(super) fn cause_or_meaning(cause: &str, reason: u32) -> &str {
    if cause.trim().is_empty() {
        ReasonCode::new(reason).meaning().unwrap_or("Unknown cause")
    } else {
        cause
    }
}

fn origin_name(group: &pb::DeadGroup) -> String {
    origin_text(
        &group.origin_queue,
        Some(&group.origin_topic),
        Some(&group.origin_subscription),
    )
}

fn origin(place: &str, group: &pb::DeadGroup) -> Html {
    Html::from(origin_name(group)) + ui::detail(format!("{place} · {}", group.queue))
}

fn last_failure(group: &pb::DeadGroup) -> Html {
    ui::tag(
        "span",
        if is_still_failing(group) { "error" } else { "" },
        Html::from(format::age(group.newest_ms)) + " ago",
    ) + ui::detail(Html::from("oldest ") + format::age(group.oldest_ms))
}

fn selection(qmgr: &str, group: &pb::DeadGroup) -> Params {
    let mut selection = Params::default()
        .with("qmgr", qmgr)
        .with("queue", &group.queue)
        .with("origin", &group.origin_queue);
    if group.reason != 0 {
        selection = selection.with("reason", group.reason);
    }
    match group.cause_hash {
        Some(hash) => selection.with("cause", format!("{hash:016x}")),
        None => selection,
    }
}

/// The group's page has the other actions. No filter selects exactly the overflow group, so it has none.
fn actions(visit: &Visit, selection: &Params, suffix: &str) -> Option<Form> {
    let (qmgr, queue) = (selection.text("qmgr"), selection.text("queue"));
    let (may_move, may_discard) = (visit.may_move(qmgr, queue), visit.may_discard(qmgr, queue));
    let mut form = actions::form(visit, selection);
    if may_move {
        form = form.primary(&format!("Retry{suffix}"), "retry");
    }
    if may_discard {
        form = form.danger(&format!("Discard{suffix}"), "discard");
    }
    ((may_move || may_discard) && selection.has("cause")).then_some(form)
}

/// An instance stands beneath a row that has its cause and origin.
fn group_row(visit: &Visit, qmgr: &str, group: &pb::DeadGroup, is_instance: bool) -> [Html; 6] {
    let selection = selection(qmgr, group);
    let actions = actions(visit, &selection, "");
    let search = visit.params.text("search");
    let by_text = may_contain(group, search).then(|| {
        let matching = selection.without(&["cause"]).with("text", search);
        let label = format!("Show only causes that contain {search}");
        ui::detail(ui::link(&matching.url("queues/messages"), label))
    });
    let by_text = Html::from(by_text).only_if(visit.may_browse(qmgr, &group.queue));
    let browse = selection
        .with("after", group.first_position.saturating_sub(1))
        .url("queues/messages");
    let link = |text: String| {
        if visit.may_browse(qmgr, &group.queue) {
            ui::link(&browse, text)
        } else {
            text.into()
        }
    };
    let (title, origin, weight) = if is_instance {
        let link = link(format!("on {qmgr}"));
        (ui::tag("span", "instance", link), Html::default(), "span")
    } else {
        let link = link(ui::cause::headline(cause(group), 160));
        let title = link + ui::detail(ui::reason(group.reason));
        (title, origin(qmgr, group), "strong")
    };
    cells![
        title + by_text,
        origin,
        ui::tag(weight, "", group.count),
        chart::trend(&visit.app.monitor.series(qmgr, &Metric::group(group))),
        last_failure(group),
        actions,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_unattended_alert_names_its_queues() {
        let alert = |queue: &str, alert: &str| pb::Alert {
            queue: queue.to_owned(),
            alert: alert.to_owned(),
            since_ms: 1,
        };
        let (old, growing) = (alert("DLQ.A", "unattended"), alert("DLQ.B", "growing"));
        let shown = unattended(&[("QM1", &old), ("QM2", &growing)]).to_string();
        assert!(shown.contains("1 queue unattended for 15 minutes or more: DLQ.A on QM1."));
        assert!(unattended(&[("QM2", &growing)]).is_empty());
    }
}
