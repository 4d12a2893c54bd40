//! The rate chart and the consumers on a queue's status page.

use ferrymq_mqsc::Command;
use ferrymq_proto::admin_v1 as pb;

use super::connections::Details;
use super::ui::{self, Html, Table, Tone, cells, chart, format};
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
    let client = visit.client();
    let command = Command::new("DISPLAY", "QSTATUS", &queue.name)
        .set("TYPE", "HANDLE")
        .flag("ALL");
    let found = tokio::try_join!(client.display(visit.qmgr(), command), Details::read(visit));
    let (mut handles, details) = match found {
        Ok(found) => found,
        Err(error) => return ui::card(title, ui::error_notice(&error)),
    };
    handles.retain(|handle| !handle.get("GETS").is_empty());
    if handles.is_empty() && queue.input_handles == 0 {
        let advice = "No application has this queue open for input, or holds one of its messages.";
        return ui::card(title, ui::empty("No consumers", advice));
    }
    let shown = &handles[..handles.len().min(ROWS.into())];
    let rows = shown.iter().map(|handle| {
        let id = handle.get("CONN");
        let number = |keyword| handle.get(keyword).parse::<u64>().unwrap_or(0);
        let oldest = ui::detail(format!(
            "oldest {}",
            format::duration(number("UNSETAGE") * 1000)
        ));
        cells![
            Html::from(handle.get("APPLTAG"))
                + ui::detail(id)
                + ui::badge(Tone::Info, "Exclusive").only_if(handle.get("INPUT") == "EXCL"),
            Html::from(handle.get("USERID"))
                + details.certificate(id)
                + ui::detail(handle.get("CONNAME")),
            number("GETRATE"),
            number("GETS"),
            number("BACKOUTS"),
            Html::from(number("UNSETTLED")) + oldest.only_if(number("UNSETTLED") > 0),
            details.connected(id),
            details.unit_of_work(id),
        ]
    });
    let labels = [
        "Application",
        "User and address",
        "Gets/min",
        "Gets",
        "Backouts",
        "Unsettled",
        "Connected",
        "Open unit of work",
    ];
    let table = Table::new(title, labels, rows)
        .keyed(shown.iter().map(|handle| handle.get("CONN").to_owned()))
        .numeric(&labels[2..6])
        .prose(&labels[..2]);
    let more = (handles.len() > shown.len())
        .then(|| ui::note(format!("{} of {}", shown.len(), handles.len())));
    let unnamed = u64::from(queue.input_handles)
        .saturating_sub(handles.iter().filter(|it| it.get("INPUT") != "NO").count() as u64);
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
