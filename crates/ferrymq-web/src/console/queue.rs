//! One queue: its status, and the frame that its pages share.

use axum::response::Redirect;
use ferrymq_mqsc::Command;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::problems::HIGH_PERCENT;

use super::actions;
use super::page::Page;
use super::params::{queue_url, url};
use super::ui::{self, Form, Html, Tone, chart, format, labelled};
use super::visit::Visit;
use crate::error::{Error, Result};
use crate::monitor::Metric;
use crate::mqsc::Object;

/// The frame that the pages of a local queue share.
pub(super) fn page(visit: &Visit, name: &str, body: Html) -> Page {
    let may_browse = visit.may_browse(visit.qmgr(), name);
    let tabs = [
        Some(("queues/status", "Status")),
        may_browse.then_some(("queues/messages", "Messages")),
        Some(("queues/settings", "Settings")),
        (visit.is_administrator()).then_some(("queues/put", "Put a message")),
    ];
    let tabs: Vec<_> = tabs.into_iter().flatten().collect();
    titled(visit, name, visit.tabs(&tabs, &["qmgr", "queue"]) + body)
}

fn titled(visit: &Visit, title: &str, body: Html) -> Page {
    Page::new(title, body).under(&visit.url("queues"), &format!("Queues of {}", visit.qmgr()))
}

/// A form for [`control`], if the user may use it.
pub(super) fn form(visit: &Visit, qmgr: &str, queue: &str) -> Option<Form> {
    visit
        .is_administrator()
        .then(|| visit.form("queues/status", qmgr).hidden([("queue", queue)]))
}

/// The buttons that allow and inhibit puts and gets.
pub(super) fn switches(visit: &Visit, qmgr: &str, queue: &pb::QueueSummary) -> Option<Form> {
    let form = form(visit, qmgr, &queue.name)?;
    let form = if queue.put_inhibited {
        form.primary("Allow puts", "allow-put")
    } else {
        form.button("Inhibit puts", "inhibit-put")
    };
    Some(if queue.get_inhibited || queue.faulted {
        form.primary("Allow gets", "allow-get")
    } else {
        form.button("Inhibit gets", "inhibit-get")
    })
}

/// Whether every member of the uniform cluster has this definition. A dynamic queue belongs to one member.
async fn is_shared(visit: &Visit, queue: &pb::QueueSummary) -> Result<bool> {
    let object = visit
        .client()
        .object(visit.qmgr(), "QUEUE", &queue.name)
        .await?;
    Ok(object.get("UNIFORM") != "NO" && object.get("DEFTYPE") == "PREDEFINED")
}

/// In a uniform cluster: a notice that says how far the page's actions reach, and a question for those that reach every member.
async fn reach(visit: &Visit, queue: &pb::QueueSummary) -> Result<(Html, Option<String>)> {
    let (qmgr, name) = (visit.qmgr(), queue.name.as_str());
    let Some(cluster) = visit.client().cluster_of(qmgr).await? else {
        return Ok((Html::default(), None));
    };
    let cluster = cluster.name.as_str();
    if !is_shared(visit, queue).await? {
        let text = format!(
            "The figures and actions of this page cover only {qmgr}, not the rest of uniform cluster {cluster}."
        );
        return Ok((ui::notice(Tone::Info, text), None));
    }
    let text = format!(
        "Allowing or inhibiting puts and gets applies to every member of uniform cluster {cluster}. The figures and Purge cover only {qmgr}. "
    );
    let whole = url("queues/uniform", &[("cluster", cluster), ("queue", name)]);
    let notice = Html::from(text) + ui::link(&whole, "Open the whole queue");
    let question = format!("Change {name} on every member of {cluster}?");
    Ok((ui::notice(Tone::Info, notice), Some(question)))
}

pub(super) async fn status(visit: Visit) -> Result<Page> {
    let (qmgr, name) = (visit.qmgr(), visit.params.required("queue")?);
    let found = visit.client().queue(qmgr, name).await?;
    let found = found.filter(holds_messages);
    let queue =
        found.ok_or_else(|| Error::not_found(format!("{qmgr} has no local queue {name}")))?;
    let stats = ui::stats(labelled![
        ("Depth", queue.depth),
        ("Maximum depth", queue.max_depth),
        (
            "Oldest message",
            format::age(queue.oldest_ms).unwrap_or_else(|| "None".to_owned())
        ),
        ("Consumers", queue.input_handles),
        ("Puts since start", queue.puts),
        ("Gets since start", queue.gets),
    ]);
    let history = visit
        .app
        .monitor
        .series(qmgr, &Metric::QueueDepth(name.to_owned()));
    let history = if history.is_empty() {
        ui::empty(
            "No history",
            "No depth above zero was recorded in the last hour.",
        )
    } else {
        chart::lines("Depth", &[(name, history)])
    };
    let consumers = super::queue_activity::consumers(&visit, &queue).await;
    let stats = stats + super::states::counts(&visit, name).await;
    let (reach, question) = Box::pin(reach(&visit, &queue)).await?;
    let switches = switches(&visit, qmgr, &queue).map(|form| match question {
        Some(question) => form.confirm(question),
        None => form,
    });
    let purge = visit.may_discard(qmgr, name).then(|| {
        actions::form(&visit, &visit.params.only(&["qmgr", "queue"])).danger("Purge", "discard")
    });
    Ok(page(
        &visit,
        name,
        reach
            + stats
            + ui::columns(ui::card("Depth", history) + super::queue_activity::rates(&visit, name))
            + consumers,
    )
    .action(badges(&queue))
    .action(switches)
    .action(purge)
    .live())
}

pub(super) async fn control(visit: Visit) -> Result<Redirect> {
    let name = visit.params.required("queue")?;
    let (keyword, value) = match visit.params.text("action") {
        "allow-put" => ("PUT", "ENABLED"),
        "inhibit-put" => ("PUT", "DISABLED"),
        "allow-get" => ("GET", "ENABLED"),
        "inhibit-get" => ("GET", "DISABLED"),
        _ => return Err(visit.unknown_action()),
    };
    let command = || Command::new("ALTER", "QLOCAL", name).set(keyword, value);
    let Some(cluster) = visit.params.get("cluster") else {
        let next = queue_url("queues/status", visit.qmgr(), name);
        return visit.execute(command(), &next).await;
    };
    let client = visit.client();
    let mut report = client.execute(visit.qmgr(), command()).await?.lines;
    // One command changes a shared definition. A dynamic queue and a fault belong to one member.
    for member in client
        .cluster_of(visit.qmgr())
        .await?
        .unwrap_or_default()
        .members
    {
        let differs = |queue: &pb::QueueSummary| match (keyword, value) {
            ("PUT", _) => queue.put_inhibited != (value == "DISABLED"),
            (_, "DISABLED") => !queue.get_inhibited,
            _ => queue.get_inhibited || queue.faulted,
        };
        match client.queue(&member, name).await {
            Ok(Some(queue)) if differs(&queue) => drop(client.execute(&member, command()).await?),
            Ok(_) => {}
            Err(error) => {
                report.push(format!("{member} could not be asked: {error}"));
                continue;
            }
        }
        visit.app.monitor.resample(&member).await;
    }
    let next = url("queues/uniform", &[("cluster", cluster), ("queue", name)]);
    visit.done(report.join("\n"), &next).await
}

/// Every attribute of an object that has a value.
pub(super) fn attributes(title: &str, object: &Object) -> Html {
    ui::card(
        title,
        ui::tag(
            "div",
            "attributes",
            ui::facts(
                object
                    .pairs()
                    .map(|(keyword, value)| (keyword, value.into()))
                    .collect(),
            ),
        ),
    )
}

pub(super) fn holds_messages(queue: &pb::QueueSummary) -> bool {
    !matches!(queue.kind.as_str(), "remote" | "alias" | "model")
}

pub(super) fn fill_tone(queue: &pb::QueueSummary) -> Tone {
    match queue.depth * 100 / queue.max_depth.max(1) {
        100.. => Tone::Bad,
        HIGH_PERCENT.. => Tone::Warn,
        _ => Tone::Info,
    }
}

pub(super) fn badges(queue: &pb::QueueSummary) -> Html {
    let fill = fill_tone(queue);
    let badges = [
        (fill == Tone::Bad, fill, "full"),
        (fill == Tone::Warn, fill, "nearly full"),
        (queue.faulted, Tone::Bad, "faulted"),
        (queue.put_inhibited, Tone::Warn, "put inhibited"),
        (queue.get_inhibited, Tone::Warn, "get inhibited"),
    ];
    badges
        .into_iter()
        .filter(|(applies, ..)| *applies)
        .map(|(_, tone, text)| ui::badge(tone, text))
        .collect()
}
