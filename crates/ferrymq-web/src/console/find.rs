//! Where a message is and what has happened to it, on every queue manager.

use ferrymq_authority::Permission;
use ferrymq_operations::{Message, Search, Step, Timeline, WantedId, id_text, log_texts};

use super::links;
use super::messages;
use super::page::Page;
use super::params::{queue_url, url};
use super::states;
use super::ui::{self, Html, Table, Tone, cause, cells, format};
use super::visit::Visit;
use crate::error::Result;
use crate::node::Principal;

pub(super) async fn show(visit: Visit) -> Result<Page> {
    if !visit.may_find() {
        visit.session.user.require(Permission::ReadDeadLetters)?;
    }
    let field = visit.field("id", "Message id or correlation id, or trace id");
    let form = visit.filter(&[]).field(field.required()).button("Find", "");
    let results = match visit.params.get("id").map(str::parse::<WantedId>) {
        None => ui::note(
            "Searches the queues and logs of all queue managers. An id is 48 hexadecimal digits, their last 12, or a JMSMessageID; a correlation id can also be text. A trace id has 32 digits, and finds dead letters.",
        ),
        Some(Err(error)) => ui::error_notice(&error.into()),
        Some(Ok(id)) => {
            let (user, names) = (
                &*visit.session.user,
                visit.app.monitor.names(&*visit.session.user),
            );
            let scope =
                ui::note("Your role allows a search of dead-letter and backout queues only.");
            scope.only_if(reads_only_dead_letters(user))
                + results(&search(user, &names, &id, messages::EXCERPT_BYTES).await)
        }
    };
    Ok(Page::new("Find a message", Html::from(form) + results).under("/console/queues", "Queues"))
}

fn reads_only_dead_letters(user: &(dyn Principal + 'static)) -> bool {
    user.may(Permission::ReadDeadLetters) && !user.may(Permission::ReadMessages)
}

pub(crate) async fn search(
    user: &(dyn Principal + 'static),
    qmgrs: &[String],
    wanted: &WantedId,
    data_max: u32,
) -> Timeline {
    let search = Search {
        wanted,
        dead_letters_only: reads_only_dead_letters(user),
        data_max,
    };
    Box::pin(search.run(&user.client().impatient(), qmgrs)).await
}

fn results(timeline: &Timeline) -> Html {
    let gaps: Html = timeline
        .gaps
        .iter()
        .map(|gap| ui::notice(Tone::Warn, gap))
        .collect();
    let (headline, count) = match (gaps.is_empty(), timeline.steps.is_empty()) {
        (true, true) => ("No message has this id", ""),
        (true, false) => ("No queue has it now", ""),
        (false, _) => ("No match in what could be searched", "At least "),
    };
    let title = format!(
        "{count}{}",
        format::plural(timeline.places.len() as u64, "message")
    );
    let advice = Html::from("An application may have got it already.")
        .only_if(timeline.steps.iter().all(|it| it.entry.reason != "got"));
    let columns = ["Message", "Queue", "State", "Time", "Body", "Failure"];
    let places = Table::new(
        "Messages found",
        columns,
        timeline.places.iter().map(|(qmgr, it)| place(qmgr, it)),
    );
    let columns = ["Time", "Event", "Queue", "By", "Detail", "Message"];
    let steps = Table::new("Timeline", columns, timeline.steps.iter().map(step))
        .prose(&["Queue", "By", "Detail"]);
    gaps + ui::card(
        &title,
        places
            .prose(&["Body", "Failure"])
            .or_empty(headline, advice),
    ) + ui::card("Timeline", steps).only_if(!timeline.steps.is_empty())
        + ui::note(timeline.coverage() + ".")
}

fn step(Step { qmgr, entry }: &Step) -> [Html; 6] {
    let [from, to, detail] = log_texts(&entry.from, &entry.to, &entry.detail);
    let id = id_text(&entry.message_id);
    cells![
        ui::time(entry.time_ms),
        ui::badge(Tone::Neutral, &entry.reason.replace('_', " ")),
        Html::from(from)
            + ui::detail(format!("on {qmgr}"))
            + ui::detail(format!("to {to}")).only_if(!to.is_empty()),
        &entry.who,
        Html::from(cause::headline(&entry.cause, 160))
            + ui::detail(detail)
            + ui::detail(ui::reason(entry.reason_code)),
        ui::link(&url("queues/find", &[("id", &id)]), links::short_id(&id)),
    ]
}

fn place(qmgr: &str, message: &Message) -> [Html; 6] {
    let position = message.position.to_string();
    let place = [
        ("qmgr", qmgr),
        ("queue", message.queue.as_str()),
        ("position", position.as_str()),
    ];
    cells![
        ui::link(
            &url("queues/message", &place),
            links::short_id(&message.id())
        ),
        ui::link(
            &queue_url("queues/messages", qmgr, &message.queue),
            &message.queue
        ) + ui::detail(qmgr),
        states::cell(message),
        messages::time(message),
        messages::excerpt(message),
        states::failure(message),
    ]
}
