//! The rate chart and the consumers on a queue's status page.

use ferrymq_mqsc::Command;
use ferrymq_proto::admin_v1 as pb;

use super::connections::Details;
use super::ui::{self, Html, Table, cells, chart, format};
use super::visit::{ROWS, Visit};
use crate::monitor::Metric;

pub(super) fn rates(visit: &Visit, queue: &str) -> Html {
    let series = [
        ("Puts", Metric::QueuePutRate(queue.to_owned())),
        ("Gets", Metric::QueueGetRate(queue.to_owned())),
    ];
    let series =
        series.map(|(name, metric)| (name, visit.app.monitor.series(visit.qmgr(), &metric)));
    let title = "Messages per second";
    if series.iter().all(|(_, points)| points.is_empty()) {
        let advice = "This node recorded no put or get in the last hour.";
        return ui::card(title, ui::empty("No history", advice));
    }
    ui::card(title, chart::lines(title, &series))
}

pub(super) async fn consumers(visit: &Visit, queue: &pb::QueueSummary) -> Html {
    let title = "Consumers";
    if queue.input_handles == 0 {
        let advice = "No application has this queue open for input.";
        return ui::card(title, ui::empty("No consumers", advice));
    }
    let client = visit.client();
    let command = Command::new("DISPLAY", "QSTATUS", &queue.name)
        .set("TYPE", "HANDLE")
        .flag("ALL");
    let found = tokio::try_join!(client.display(visit.qmgr(), command), Details::read(visit));
    let (mut handles, details) = match found {
        Ok(found) => found,
        Err(error) => return ui::card(title, ui::error_notice(&error)),
    };
    handles.retain(|handle| matches!(handle.get("INPUT"), "SHARED" | "EXCL"));
    let shown = &handles[..handles.len().min(ROWS.into())];
    let rows = shown.iter().map(|handle| {
        let id = handle.get("CONN");
        cells![
            Html::from(handle.get("APPLTAG")) + ui::detail(id),
            Html::from(handle.get("USERID")) + details.certificate(id),
            handle.get("CONNAME"),
            if handle.get("INPUT") == "EXCL" {
                "Exclusive"
            } else {
                "Shared"
            },
            details.connected(id),
            details.unit_of_work(id),
        ]
    });
    let labels = [
        "Application",
        "User and certificate",
        "Address",
        "Input",
        "Connected",
        "Open unit of work",
    ];
    let table = Table::new(title, labels, rows)
        .keyed(shown.iter().map(|handle| handle.get("CONN").to_owned()))
        .prose(&labels[..2]);
    let more = (handles.len() > shown.len())
        .then(|| ui::note(format!("{} of {}", shown.len(), handles.len())));
    let unnamed = u64::from(queue.input_handles).saturating_sub(handles.len() as u64);
    let unnamed = (unnamed > 0).then(|| {
        ui::note(format!(
            "{} without a client session: a channel, or a single get that is waiting.",
            format::plural(unnamed, "consumer")
        ))
    });
    ui::card_with(
        title,
        Html::from(more)
            + ui::button(&visit.url("clients"), "All clients").only_if(visit.may_enter("clients")),
        Html::from(unnamed) + Html::from(table).only_if(!shown.is_empty()),
    )
}
