//! The start page: totals, problems and the last hour.

use super::attention;
use super::coverage;
use super::history;
use super::page::Page;
use super::ui::{self, Html, format, labelled};
use super::visit::Visit;
use crate::error::Result;
use crate::monitor::{Metric, Sample};

const CHARTS: [(&str, Metric); 4] = [
    ("Puts per second", Metric::PutRate),
    ("Gets per second", Metric::GetRate),
    ("Queued messages", Metric::Depth),
    ("Dead letters", Metric::DeadLetters),
];

pub(super) async fn show(visit: Visit) -> Result<Page> {
    let snapshot = visit.snapshot().await;
    let samples = || {
        snapshot
            .available()
            .filter(|(qmgr, _)| visit.includes(qmgr))
            .map(|(_, sample)| sample)
    };
    let senders = || {
        samples()
            .flat_map(|sample| &sample.channels)
            .filter(|channel| !channel.transmission_queue.is_empty())
    };
    let in_state = |states: &[&str]| {
        senders()
            .filter(|it| states.contains(&it.state.as_str()))
            .count()
    };
    let (running, idle) = (in_state(&["RUNNING"]), in_state(&["INACTIVE"]));
    let failing = in_state(&["RETRYING", "STOPPED"]);
    let missing = coverage::missing(&visit, &snapshot);
    let total = |value: Html| match &missing {
        None => value,
        Some(_) if samples().next().is_none() => "Unknown".into(),
        Some(names) => value + ui::tag("small", "error", format!("without {names}")),
    };
    let rate = |of: fn(&Sample) -> f64| {
        total(format::compact(samples().fold(0.0, |sum, it| sum + of(it))).into())
    };
    let count = |page, of: fn(&Sample) -> u64| {
        total(ui::link(&visit.url(page), samples().map(of).sum::<u64>()))
    };
    let senders = ui::link(&visit.url("channels"), running.to_string())
        + ui::detail(format!("{idle} idle")).only_if(idle > 0)
        + ui::tag("small", "error", format!("{failing} stopped or retrying")).only_if(failing > 0);
    let stats = ui::stats(labelled![
        ("Puts per second", rate(|sample| sample.rates.put)),
        ("Gets per second", rate(|sample| sample.rates.get)),
        ("Queued messages", count("queues", |sample| sample.depth)),
        (
            "Dead letters",
            count("dead-letters", |sample| sample.dead_letters)
        ),
        ("Senders running", total(senders)),
        ("Nodes up", nodes_up(&visit)),
    ]);
    let charts = CHARTS
        .into_iter()
        .map(|(title, metric)| history::card(&visit, &snapshot, title, &metric));
    let body = stats + attention::cards(&visit, &snapshot) + ui::columns(charts.collect::<Html>());
    Ok(Page::new("Overview", body)
        .action(visit.qmgr_filter())
        .live())
}

fn nodes_up(visit: &Visit) -> Html {
    let Some(cluster) = visit.app.monitor.members() else {
        return "Unknown".into();
    };
    let all = cluster.members.len();
    let up = cluster
        .members
        .iter()
        .filter(|member| member.role != "unreachable")
        .count();
    let class = if up < all { "error" } else { "" };
    ui::link(
        "/console/cluster",
        ui::tag("span", class, format!("{up} of {all}")),
    )
}
