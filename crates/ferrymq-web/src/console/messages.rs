//! Browsing and filtering the messages of a queue.

use axum::response::{IntoResponse, Redirect, Response};
use ferrymq_deadletter::cause_label;
use ferrymq_operations::Message;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::Subscriber;

use super::actions::{self, Offer};
use super::correlation;
use super::dead_letters;
use super::links;
use super::page::Page;
use super::params::{Params, queue_url};
use super::queue;
use super::states;
use super::transmission;
use super::ui::{self, Field, Form, Html, Table, Tone, cells, format};
use super::visit::{ROWS, Visit};
use crate::error::{Error, Result};
use crate::export::Export;
use crate::listing::QueuedPage;
use crate::runtime::now_ms;
use crate::selection::Filter;

/// Enough for a transmission header, a dead-letter header and the start of the body.
pub(super) const EXCERPT_BYTES: u32 = 1024;
const LIST: &str = "queues/messages";
const FILTERS: [&str; 11] = [
    "origin", "reason", "cause", "text", "id", "correl", "trace", "minutes", "selector",
    "contains", "state",
];

/// The messages that the parameters of a form select for an action.
pub(super) fn selection(params: &Params) -> Result<pb::MoveFilter> {
    // An operation cannot select by state, so it would take more messages than the list showed.
    if params.has("state") {
        return Err(Error::invalid(
            "an action cannot select messages by state; tick them in the list instead",
        ));
    }
    Ok(pb::MoveFilter {
        positions: params.numbers("position")?,
        ..filter(params)?
    })
}

fn filter(params: &Params) -> Result<pb::MoveFilter> {
    let filter = Filter {
        message_id: params.owned("id"),
        trace_id: params.owned("trace"),
        origin: params.owned("origin"),
        reason: params.number("reason")?,
        // A cause text takes the place of the group.
        cause_hash: params.owned("cause").filter(|_| !params.has("text")),
        cause_text: params.owned("text"),
        since_ms: params
            .number::<u32>("minutes")?
            .map(|minutes| now_ms().saturating_sub(u64::from(minutes) * 60_000)),
        selector: params.owned("selector"),
        contains: params.owned("contains"),
        ..Filter::default()
    };
    Ok(pb::MoveFilter {
        correlation_id: params.get("correl").map(correlation::parse).transpose()?,
        ..filter.into_wire()?
    })
}

/// The parameters that say which list this is: the queue, the filter and the order.
pub(super) fn view(visit: &Visit) -> Params {
    let names = [&["queue", "order"][..], &FILTERS[..]].concat();
    visit.params.only(&names).with("qmgr", visit.qmgr())
}

pub(super) async fn list(visit: Visit) -> Result<Page> {
    let name = visit.params.required("queue")?;
    let results = match browse(&visit, ROWS.into()).await {
        Ok(page) => results(&visit, &page),
        // The filter stays on the page, so that it can be corrected.
        Err(error) if error.status == axum::http::StatusCode::BAD_REQUEST => {
            ui::error_notice(&error)
        }
        Err(error) => return Err(error),
    };
    let held = ui::notice(
        Tone::Info,
        "Held messages must leave this queue, but no backout or dead-letter queue accepts them. Open one to see why it was refused.",
    )
    .only_if(visit.params.text("state") == "held");
    let body = Html::from(filter_bar(&visit)) + held + results;
    Ok(group_page(&visit, name, body))
}

/// Leads to the message before or after a position. If none is found, the list says why.
pub(super) async fn neighbour(visit: Visit) -> Result<Redirect> {
    let address = match browse(&visit, 1).await?.messages.first() {
        Some(found) => address(&view(&visit), found),
        None => visit.params.url(LIST),
    };
    Ok(Redirect::to(&address))
}

fn address(view: &Params, message: &Message) -> String {
    view.clone()
        .with("position", message.position)
        .url("queues/message")
}

/// The messages `after` or `before` a position, in the order of the list. The page's `next` continues in the direction of the search.
async fn browse(visit: &Visit, limit: u32) -> Result<QueuedPage> {
    let params = &visit.params;
    let before = params.number::<u64>("before")?;
    let newest_first = (params.text("order") == "newest") != before.is_some();
    let mut filter = filter(params)?;
    match before.or(params.number("after")?) {
        Some(position) if newest_first => filter.last_position = Some(position.saturating_sub(1)),
        Some(position) => filter.after_position = position,
        None => {}
    }
    let request = pb::ListMessagesRequest {
        queue_manager: visit.qmgr().to_owned(),
        queue: params.required("queue")?.to_owned(),
        filter: Some(filter),
        state: params.text("state").to_owned(),
        newest_first,
        limit,
        data_max: Some(EXCERPT_BYTES),
    };
    let mut page = visit.client().list(request).await?;
    if before.is_some() {
        page.messages.reverse();
    }
    Ok(page)
}

/// Downloads the messages, but asks first if some would be missing.
pub(super) async fn export(visit: Visit) -> Result<Response> {
    let (qmgr, queue) = (visit.qmgr(), visit.params.required("queue")?);
    let export = Export::begin(&visit.session.user, qmgr, queue, selection(&visit.params)?).await?;
    if export.skipped == 0 || visit.params.has("incomplete") {
        return Ok(export.into_response());
    }
    let warning = ui::notice(
        Tone::Warn,
        format!(
            "The export would be incomplete. It leaves out {} on {queue} that applications have locked or that cannot be read. Nothing has been downloaded.",
            format::plural(export.skipped, "message")
        ),
    );
    let choices = ui::button(&visit.params.url(&visit.page), "Try again")
        + ui::button(&visit.url_with("incomplete", "yes"), "Export the others")
        + ui::button(
            &links::messages_in_state(qmgr, queue, "locked"),
            "Show locked messages",
        );
    let page = Page::new("Incomplete export", warning + ui::row(choices));
    Ok(page.under(&view(&visit).url(LIST), queue).into_response())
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
    let orders = [("", "Oldest first"), ("newest", "Newest first")];
    let clear = ui::link(
        &visit.params.only(&["qmgr", "queue"]).url(&visit.page),
        "Clear",
    );
    // The link of a group names its managed queue, because a topic would select other groups too.
    let origin = visit.params.text("origin");
    let mut kept = vec!["qmgr", "queue", "reason", "cause"];
    let origin = if Subscriber::is_queue_name(origin) {
        kept.push("origin");
        let text = visit.samples().origin(visit.qmgr(), origin);
        ui::note(format!("Origin: {text}"))
    } else {
        Html::from(
            visit
                .field("origin", "Origin")
                .example("ORDERS or topic prices/eu"),
        )
    };
    visit
        .filter(&kept)
        .field(visit.field("text", "Cause contains"))
        .field(visit.field("contains", "Body contains"))
        .field(visit.field("selector", "Selector").example("region = 'EU'"))
        .field(origin)
        .field(visit.field("id", "Message id"))
        .field(visit.field("correl", "Correlation id"))
        .field(visit.field("trace", "Trace id"))
        .field(visit.field("state", "State").select(&states::FILTERS))
        .field(visit.field("minutes", "Period").select(&periods))
        .field(visit.field("order", "Order").select(&orders))
        .button("Filter", "")
        .beside(clear.only_if(is_filtered(visit)))
}

/// Whether the search stopped before it had filled the page.
fn is_partial(page: &QueuedPage) -> bool {
    page.next.is_some() && page.messages.len() < ROWS.into()
}

fn pager(visit: &Visit, page: &QueuedPage) -> Html {
    let link =
        |name, position: u64, label| ui::button(&view(visit).with(name, position).url(LIST), label);
    let onward = |label| {
        if is_partial(page) {
            "Continue searching"
        } else {
            label
        }
    };
    let position = |message: &Message| message.position;
    let (first, last) = (
        page.messages.first().map(position),
        page.messages.last().map(position),
    );
    let (previous, next) = if visit.params.has("before") {
        (
            page.next
                .map(|at| link("before", at, onward("Previous page"))),
            last.map(|at| link("after", at, "Next page")),
        )
    } else {
        (
            first
                .filter(|_| visit.params.has("after"))
                .map(|at| link("before", at, "Previous page")),
            page.next.map(|at| link("after", at, onward("Next page"))),
        )
    };
    let has_cursor = visit.params.has("after") || visit.params.has("before");
    let start = has_cursor.then(|| ui::button(&view(visit).url(LIST), "First page"));
    let stopped = is_partial(page).then(|| {
        format!(
            " The search stopped after {}.",
            format::plural(page.examined, "message")
        )
    });
    let shown = format!(
        "Showing {} of {} on the queue.",
        page.messages.len(),
        format::count(page.depth)
    );
    ui::note(Html::from(shown) + stopped) + start + previous + next
}

fn results(visit: &Visit, page: &QueuedPage) -> Html {
    let skipped = ui::notice(
        Tone::Warn,
        format!(
            "Not shown: {} that an open unit of work has put or locked, or that cannot be read.",
            format::plural(page.skipped, "message")
        ),
    )
    .only_if(page.skipped > 0);
    if page.messages.is_empty() {
        let (headline, advice) = match (page.depth, is_partial(page)) {
            (0, _) => (
                "The queue is empty",
                "Messages appear here until an application gets them.",
            ),
            (_, true) => (
                "No match so far",
                "Only part of the queue has been searched.",
            ),
            (_, false) if is_filtered(visit) => {
                ("No further messages match", "Change or clear the filter.")
            }
            (_, false) => ("No further messages", "This is the end of the list."),
        };
        let pager = pager(visit, page).only_if(page.depth > 0);
        return skipped + ui::card_with("Messages", pager, ui::empty(headline, advice));
    }
    let view = view(visit);
    let rows = page.messages.iter().map(|queued| row(&view, queued));
    let columns = [
        "Select", "Message", "State", "Time", "Body", "Failure", "Size",
    ];
    let table = Table::new("Messages", columns, rows)
        .controls("Select")
        .prose(&["Body", "Failure"])
        .numeric(&["Size"]);
    let offer = Offer {
        retry: page.messages.iter().any(|it| it.death.is_some()),
        deliver: page.messages.iter().any(Message::is_waiting),
        is_replaced: false,
    };
    let select_all = Field::checkbox("select_all", "Select all on this page", false);
    let ticked = view.only(&["qmgr", "queue"]).with("selected", "yes");
    let selected = actions::offered(visit, &ticked, offer, " selected")
        .selecting(Html::from(select_all) + table)
        .beside(ui::row(pager(visit, page)));
    let suffix = if is_filtered(visit) {
        " all matching"
    } else {
        " all"
    };
    let all = actions::buttons(visit, &view.without(&["order"]), offer.retry, suffix);
    let all = Html::from(all).only_if(!visit.params.has("state"));
    skipped + ui::card_with("Messages", all, selected)
}

fn row(view: &Params, message: &Message) -> [Html; 7] {
    let (inner, _) = transmission::unwrap(message);
    let correlated = correlation::text(&inner).map(ui::detail);
    cells![
        ui::selector(message.position),
        ui::link(&address(view, message), links::short_id(&message.id())) + correlated,
        states::cell(message),
        time(message),
        excerpt(message),
        states::failure(message),
        format::bytes(inner.size),
    ]
}

/// When the message failed, or else when it was put.
pub(super) fn time(message: &Message) -> Html {
    let death = message.death.as_ref();
    ui::time(death.map_or(message.descriptor.put_time_ms, |death| death.time_ms))
}

/// The start of the body and, on a transmission queue, the destination.
pub(super) fn excerpt(message: &Message) -> Html {
    let (message, destination) = transmission::unwrap(message);
    let body = message.readable().map_or_else(
        || ui::detail("binary data"),
        |text| ui::mono(&format::shorten(&text, 64)),
    );
    body + destination.map(|destination| ui::detail(format!("to {destination}")))
}

/// The frame of a message list: that of a group if the list is one, or else that of its queue.
fn group_page(visit: &Visit, name: &str, body: Html) -> Page {
    let Ok(hash) = u64::from_str_radix(visit.params.text("cause"), 16) else {
        return queue::page(visit, name, body);
    };
    let snapshot = visit.samples();
    let title = if let Some(text) = visit.params.get("text") {
        format!("Causes that contain {}", format::shorten(text, 120))
    } else if let Some(text) = snapshot.cause(visit.qmgr(), hash) {
        let reason = visit.params.text("reason").parse().unwrap_or(0);
        ui::cause::headline(
            dead_letters::cause_or_meaning(&cause_label(text), reason),
            120,
        )
    } else {
        "Dead-letter group".to_owned()
    };
    let queue = ui::link(&queue_url("queues/status", visit.qmgr(), name), name);
    let place = ui::note(Html::from("Dead letters on ") + queue + format!(" of {}", visit.qmgr()));
    let mut groups = snapshot
        .get(visit.qmgr())
        .into_iter()
        .flat_map(|it| &it.groups);
    let group = groups.find(|it| {
        it.queue == name
            && it.cause_hash == Some(hash)
            && it.origin_queue == visit.params.text("origin")
    });
    Page::new(title, place + body)
        .under(&visit.url("dead-letters"), "Dead letters")
        .action(group.map(|it| super::rules::button_for_group(visit, it)))
}
