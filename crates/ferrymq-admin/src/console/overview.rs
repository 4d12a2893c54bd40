//! The start page: totals, problems and the last hour.

use super::ui::{self, Html, chart, format, labelled};
use super::{Page, Visit, attention};
use crate::error::Result;
use crate::monitor::{Metric, Snapshot};

const CHARTS: [(&str, Metric); 4] = [
    ("Puts per second", Metric::PutRate),
    ("Gets per second", Metric::GetRate),
    ("Queued messages", Metric::Depth),
    ("Dead letters", Metric::DeadLetters),
];

pub(super) async fn show(visit: Visit) -> Result<Page> {
    let snapshot = visit.snapshot().await?;
    let monitor = &visit.app.monitor;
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
    let running = senders()
        .filter(|channel| channel.state == "RUNNING")
        .count();
    let members = monitor.members().unwrap_or_default().members;
    let reachable = members
        .iter()
        .filter(|member| member.role != "unreachable")
        .count();
    let stats = ui::stats(labelled![
        (
            "Puts per second",
            format::compact(samples().fold(0.0, |sum, sample| sum + sample.rates.put))
        ),
        (
            "Gets per second",
            format::compact(samples().fold(0.0, |sum, sample| sum + sample.rates.get))
        ),
        (
            "Queued messages",
            ui::link(
                &visit.url("queues"),
                samples().map(|sample| sample.depth).sum::<u64>()
            )
        ),
        (
            "Dead letters",
            ui::link(
                &visit.url("dead-letters"),
                samples().map(|sample| sample.dead_letters).sum::<u64>()
            )
        ),
        (
            "Senders running",
            ui::link(
                &visit.url("channels"),
                format!("{running} of {}", senders().count())
            )
        ),
        (
            "Nodes up",
            ui::link(
                "/console/cluster",
                format!("{reachable} of {}", members.len())
            )
        ),
    ]);
    let charts = CHARTS
        .into_iter()
        .map(|(title, metric)| history(&visit, &snapshot, title, &metric));
    let body = stats + attention::card(&visit, &snapshot) + ui::columns(charts.collect::<Html>());
    Ok(Page::new("Overview", body)
        .action(visit.qmgr_filter())
        .live())
}

/// A chart with a line for each queue manager.
pub(super) fn history(visit: &Visit, snapshot: &Snapshot, title: &str, metric: &Metric) -> Html {
    let names = snapshot.names().filter(|qmgr| visit.includes(qmgr));
    let series: Vec<_> = names
        .map(|qmgr| (qmgr, visit.app.monitor.series(qmgr, metric)))
        .collect();
    ui::card(title, chart::lines(title, &series))
}
