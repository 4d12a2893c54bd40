//! Message channels: status, and start, stop, ping and resolve.

use axum::response::Redirect;
use ferrymq_mqsc::Command;
use ferrymq_proto::admin_v1 as pb;

use super::channel_map::{self, partner, sends, tone};
use super::coverage;
use super::links;
use super::page::Page;
use super::params::{queue_url, url};
use super::queue;
use super::ui::{self, Field, Form, Html, Table, Tone, cells, labelled};
use super::visit::Visit;
use crate::error::{Error, Result};
use crate::monitor::Sample;

fn state(sample: &Sample, channel: &pb::ChannelSummary) -> Html {
    ui::row(
        ui::badge(tone(sample, channel), &channel.state.to_lowercase())
            + ui::badge(Tone::Bad, "in doubt").only_if(channel.in_doubt),
    )
}

fn is_failing(channel: &pb::ChannelSummary) -> bool {
    !channel.last_error.is_empty() && channel.state != "RUNNING"
}

/// With its time. It is red only until the channel runs.
fn last_error(sample: &Sample, channel: &pb::ChannelSummary) -> Html {
    let time_ms = sample.error_time_ms(channel);
    let time = (ui::time(time_ms) + " · ").only_if(time_ms != 0);
    let class = if is_failing(channel) { "error" } else { "" };
    ui::tag("small", class, time + &channel.last_error).only_if(!channel.last_error.is_empty())
}

/// The cause of a problem, and the command that ends it.
fn explanation(problem: &pb::Problem) -> Html {
    let command = ui::code_block(&problem.command).only_if(!problem.command.is_empty());
    let title = if problem.subject.is_empty() {
        "Why it is not receiving"
    } else {
        "Why it is not sending"
    };
    ui::card(
        title,
        ui::tag("p", "", ui::problem::explanation(problem)) + command,
    )
}

/// A form for [`control`].
pub(super) fn form(visit: &Visit, qmgr: &str, channel: &str) -> Form {
    visit
        .form("channels", qmgr)
        .hidden([("name", channel), ("from", &visit.page)])
}

fn buttons(visit: &Visit, qmgr: &str, channel: &pb::ChannelSummary) -> Html {
    let form = || form(visit, qmgr, &channel.name);
    let can_connect = sends(channel) || channel.r#type == "RQSTR";
    let can_start = channel.state == "STOPPED"
        || (can_connect && matches!(channel.state.as_str(), "INACTIVE" | "RETRYING"));
    let question = format!(
        "Stop channel {} on {qmgr}? Messages will wait until it is started again.",
        channel.name
    );
    let buttons = Html::from(can_start.then(|| form().primary("Start", "start")))
        + (sends(channel) && channel.state != "RUNNING").then(|| form().button("Ping", "ping"))
        + (channel.state != "STOPPED").then(|| form().confirm(question).danger("Stop", "stop"));
    ui::row(buttons).only_if(visit.is_administrator())
}

pub(super) async fn list(visit: Visit) -> Result<Page> {
    let snapshot = visit.snapshot().await;
    let samples = snapshot
        .available()
        .filter(|(qmgr, _)| visit.includes(qmgr));
    let mut channels: Vec<_> = samples
        .flat_map(|(qmgr, sample)| {
            sample
                .channels
                .iter()
                .map(move |channel| (qmgr, sample, channel))
        })
        .collect();
    channels.sort_by_key(|(.., channel)| (!sends(channel), &channel.name));
    let (shown, pager) = visit.paginate(&channels)?;
    let rows = shown.iter().map(|&(qmgr, sample, channel)| {
        let direction = format!(
            "{} on {qmgr}, {} {}",
            channel.r#type,
            if sends(channel) { "to" } else { "from" },
            Some(partner(&snapshot, sample, channel))
                .filter(|name| !name.is_empty())
                .unwrap_or("any partner")
        );
        cells![
            ui::link(&links::channel(qmgr, &channel.name), &channel.name) + ui::detail(direction),
            state(sample, channel),
            sends(channel).then(|| sample.depth_of(&channel.transmission_queue)),
            channel.messages,
            ui::detail(&channel.peer_name) + last_error(sample, channel),
            buttons(&visit, qmgr, channel),
        ]
    });
    let table = Table::new(
        "Channels",
        [
            "Channel",
            "State",
            "Waiting",
            "Transferred",
            "Peer DN and last error",
            "Actions",
        ],
        rows,
    );
    let table = table
        .numeric(&["Waiting", "Transferred"])
        .prose(&["Peer DN and last error"])
        .controls("Actions");
    let table = table.or_empty(
        &coverage::qualified(&visit, &snapshot, "No message channels"),
        Html::from("Define a sender and a receiver channel in ")
            + ui::link(&visit.url("mqsc"), "MQSC")
            + " to connect two queue managers.",
    );
    let map = (!shown.is_empty()).then(|| ui::card("Map", channel_map::render(&snapshot, shown)));
    Ok(Page::new(
        "Channels",
        Html::from(map) + ui::card_with("Message channels", pager, table),
    )
    .action(ui::button(
        &visit.url("channels/definitions"),
        "Definitions",
    ))
    .action(visit.qmgr_filter())
    .live())
}

pub(super) async fn show(visit: Visit) -> Result<Page> {
    let (qmgr, name) = (visit.qmgr(), visit.params.required("name")?);
    let snapshot = visit.snapshot().await;
    if let Some((_, error)) = snapshot.unavailable().find(|(down, _)| *down == qmgr) {
        return Err(error.clone());
    }
    let end = |qmgr| {
        let sample = snapshot.get(qmgr)?;
        Some((
            qmgr,
            sample,
            sample
                .channels
                .iter()
                .find(|channel| channel.name == name)?,
        ))
    };
    let own @ (_, sample, channel) = end(qmgr)
        .ok_or_else(|| Error::not_found(format!("{qmgr} has no message channel {name}")))?;
    let ends = [Some(own), end(partner(&snapshot, sample, channel))]
        .into_iter()
        .flatten();
    let problems = ends
        .clone()
        .filter_map(|(_, sample, channel)| sample.problem_of(channel));
    let mut error: Html = problems.map(explanation).collect();
    if error.is_empty() && is_failing(channel) {
        error = ui::notice(Tone::Bad, &channel.last_error);
    }
    let ends: Html = ends
        .map(|(qmgr, sample, channel)| end_card(&visit, qmgr, sample, channel))
        .collect();
    let mut body = error + ui::columns(ends);
    if channel.in_doubt {
        let saved = Command::new("DISPLAY", "CHSTATUS", name).flag("SAVED ALL");
        let saved = visit.client().display(qmgr, saved).await?;
        body += saved
            .first()
            .map(|saved| queue::attributes("Saved status", saved));
        body += resolution(&visit, channel).only_if(visit.is_administrator());
    }
    let definition = url(
        "mqsc",
        &[
            ("qmgr", qmgr),
            (
                "script",
                &format!("DISPLAY CHANNEL('{name}') ALL\nDISPLAY CHSTATUS('{name}') ALL"),
            ),
        ],
    );
    Ok(Page::new(name, body)
        .under("/console/channels", "Channels")
        // An automatic cluster sender has no definition.
        .action((channel.r#type != "CLUSSDR").then(|| {
            let pairs = [("qmgr", qmgr), ("name", name)];
            ui::button(&url("channels/definition", &pairs), "Definition")
        }))
        .action(ui::button(&definition, "Open in MQSC"))
        .live())
}

fn end_card(visit: &Visit, qmgr: &str, sample: &Sample, channel: &pb::ChannelSummary) -> Html {
    let queue = &channel.transmission_queue;
    let facts = ui::facts(labelled![
        ("State", state(sample, channel)),
        ("Type", &channel.r#type),
        ("Partner", &channel.partner),
        ("Connection name", &channel.connection_name),
        ("Peer DN", &channel.peer_name),
        (
            "Transmission queue",
            sends(channel).then(|| ui::link(&queue_url("queues/status", qmgr, queue), queue))
        ),
        (
            "Messages waiting",
            sends(channel).then(|| sample.depth_of(queue))
        ),
        ("Messages transferred", channel.messages),
        ("Last error", last_error(sample, channel)),
    ]);
    ui::card_with(
        &format!(
            "{} end on {qmgr}",
            if sends(channel) {
                "Sending"
            } else {
                "Receiving"
            }
        ),
        buttons(visit, qmgr, channel),
        facts,
    )
}

fn resolution(visit: &Visit, channel: &pb::ChannelSummary) -> Html {
    let advice = "Starting the channel resolves the batch safely. Resolve it by hand only if the partner will not come back, or the sequence numbers disagree. \
        Commit if the partner's LSTLUWID equals CURLUWID above; otherwise back out. A wrong commit loses messages, and a wrong backout duplicates them.";
    let outcomes = [
        ("BACKOUT", "Back out: send the batch again"),
        ("COMMIT", "Commit: the partner has the batch"),
    ];
    let form = form(visit, visit.qmgr(), &channel.name)
        .field(Field::new("outcome", "Outcome", "").select(&outcomes))
        .field(Field::new("typed", &format!("Type {} to confirm", channel.name), "").required())
        .danger("Resolve", "resolve");
    ui::card("Resolve the in-doubt batch", ui::note(advice) + form)
}

pub(super) async fn control(visit: Visit) -> Result<Redirect> {
    let name = visit.params.required("name")?;
    let command = |verb| Command::new(verb, "CHANNEL", name);
    let command = match visit.params.text("action") {
        "start" => command("START"),
        "stop" => command("STOP"),
        "ping" => command("PING"),
        "resolve" => {
            visit.check_typed(name)?;
            command("RESOLVE").set("ACTION", visit.params.required("outcome")?)
        }
        _ => return Err(visit.unknown_action()),
    };
    let next = match visit.params.text("from") {
        page @ ("" | "channels") => url(page, &[]),
        _ => links::channel(visit.qmgr(), name),
    };
    visit.execute(command, &next).await
}
