//! Browsing and filtering the messages of a queue.

use axum::response::Response;
use ferrymq_message::Message;
use ferrymq_proto::admin_v1 as pb;

use super::params::Params;
use super::ui::{self, Form, Html, Table, cells, format};
use super::visit::ROWS;
use super::{Page, Visit, dead_letters, operations, queue};
use crate::client::MessagePage;
use crate::error::Result;
use crate::now_ms;
use crate::selection::Filter;

/// Enough for a dead-letter header and the start of the body.
const EXCERPT_BYTES: u32 = 512;
const FILTERS: [&str; 7] = [
    "origin", "reason", "cause", "id", "minutes", "selector", "contains",
];

/// The messages that the parameters of a page or form select.
pub(super) fn selection(params: &Params) -> Result<pb::MoveFilter> {
    let filter = Filter {
        message_id: params.owned("id"),
        origin: params.owned("origin"),
        reason: params.number("reason")?,
        cause_hash: params.owned("cause"),
        since_ms: params
            .number::<u32>("minutes")?
            .map(|minutes| now_ms().saturating_sub(u64::from(minutes) * 60_000)),
        selector: params.owned("selector"),
        contains: params.owned("contains"),
        ..Filter::default()
    };
    Ok(pb::MoveFilter {
        positions: params.numbers("position")?,
        ..filter.into_wire()?
    })
}

pub(super) async fn list(visit: Visit) -> Result<Page> {
    let name = visit.params.required("queue")?;
    let results = match browse(&visit, name).await {
        Ok(page) => results(&visit, &page),
        // The filter stays on the page, so that it can be corrected.
        Err(error) if error.status == axum::http::StatusCode::BAD_REQUEST => {
            ui::error_notice(&error)
        }
        Err(error) => return Err(error),
    };
    Ok(queue::page(
        &visit,
        name,
        Html::from(filter_bar(&visit)) + results,
    ))
}

async fn browse(visit: &Visit, queue: &str) -> Result<MessagePage> {
    let filter = pb::MoveFilter {
        after_position: visit.params.number("after")?.unwrap_or(0),
        ..selection(&visit.params)?
    };
    visit
        .client()
        .browse(visit.qmgr(), queue, filter, ROWS.into(), EXCERPT_BYTES)
        .await
}

pub(super) async fn export(visit: Visit) -> Result<Response> {
    crate::export::ndjson(
        &visit.session.user,
        visit.qmgr(),
        visit.params.required("queue")?,
        selection(&visit.params)?,
    )
    .await
}

fn is_filtered(visit: &Visit) -> bool {
    FILTERS.iter().any(|name| visit.params.has(name))
}

fn filter_bar(visit: &Visit) -> Form {
    let periods = [
        ("", "Any time"),
        ("15", "Last 15 minutes"),
        ("60", "Last hour"),
        ("1440", "Last 24 hours"),
    ];
    let clear = ui::link(
        &visit.params.only(&["qmgr", "queue"]).url(&visit.page),
        "Clear",
    );
    visit
        .filter(&["qmgr", "queue", "reason", "cause"])
        .field(visit.field("contains", "Body contains"))
        .field(visit.field("selector", "Selector").example("region = 'EU'"))
        .field(visit.field("origin", "Origin queue"))
        .field(visit.field("id", "Message id"))
        .field(visit.field("minutes", "Period").select(&periods))
        .button("Filter", "")
        .beside(clear.only_if(is_filtered(visit)))
}

fn results(visit: &Visit, page: &MessagePage) -> Html {
    let is_partial = page.next.is_some() && page.messages.len() < ROWS.into();
    let pager = ui::note(format!(
        "Showing {}; examined {} of {} on the queue.",
        page.messages.len(),
        format::count(page.examined),
        format::count(page.depth)
    )) + page.next.map(|next| {
        ui::button(
            &visit.url_with("after", next),
            if is_partial {
                "Continue searching"
            } else {
                "Next page"
            },
        )
    });
    let title = if visit.params.has("cause") {
        "Messages with one cause"
    } else {
        "Messages"
    };
    if page.messages.is_empty() {
        let (headline, advice) = match (page.depth, is_partial) {
            (0, _) => (
                "The queue is empty",
                "Messages appear here until an application gets them.",
            ),
            (_, true) => (
                "No match so far",
                "Only part of the queue has been searched.",
            ),
            (_, false) => ("No further messages match", "Change or clear the filter."),
        };
        return ui::card_with(
            title,
            pager.only_if(page.depth > 0),
            ui::empty(headline, advice),
        );
    }
    let place = visit.params.only(&["queue"]).with("qmgr", visit.qmgr());
    let rows = page.messages.iter().map(|message| row(&place, message));
    let table = Table::new(
        "Messages",
        ["Select", "Message", "Time", "Body", "Failure", "Size"],
        rows,
    )
    .controls("Select")
    .prose(&["Body", "Failure"])
    .numeric(&["Size"]);
    let can_retry = page.messages.iter().any(|message| message.death.is_some());
    let selected = operations::buttons(
        visit,
        &place.with("selected", "yes"),
        can_retry,
        " selected",
    )
    .selecting(table.into())
    .beside(ui::row(pager));
    let all = visit
        .params
        .without(&["after", "action"])
        .with("qmgr", visit.qmgr());
    ui::card_with(
        title,
        operations::buttons(
            visit,
            &all,
            can_retry,
            if is_filtered(visit) {
                " all matching"
            } else {
                " all"
            },
        ),
        selected,
    )
}

fn row(place: &Params, message: &Message) -> [Html; 6] {
    let id = message.id();
    let address = place
        .clone()
        .with("position", message.position)
        .url("queues/message");
    let failure = match &message.death {
        Some(death) => {
            Html::from(format::shorten(
                dead_letters::cause_or_meaning(&death.cause, death.reason),
                90,
            )) + ui::detail(format!("on {}", death.queue))
        }
        None => Html::from(format::plural(
            message.descriptor.backout_count.into(),
            "backout",
        ))
        .only_if(message.descriptor.backout_count > 0),
    };
    cells![
        ui::selector(message.position),
        ui::link(&address, dead_letters::short_id(&id)),
        ui::time(
            message
                .death
                .as_ref()
                .map_or(message.descriptor.put_time_ms, |death| death.time_ms)
        ),
        message.readable().map_or_else(
            || ui::detail("binary data"),
            |text| ui::mono(&format::shorten(&text, 64))
        ),
        failure,
        format::bytes(message.size),
    ]
}
