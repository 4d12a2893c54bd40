//! The message log: its filters and its export.

use std::collections::VecDeque;

use axum::body::Body;
use axum::response::Response;
use ferrymq_deadletter::cause_label;
use ferrymq_operations::{REMOVED_QUEUE, WantedId, log_texts};
use ferrymq_proto::admin_v1 as pb;
use futures::StreamExt as _;
use futures::future::join_all;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::actions;
use super::links;
use super::page::Page;
use super::params::Params;
use super::ui::{self, Form, Html, Table, Tone, cause, cells, format};
use super::visit::{ROWS, Visit};
use crate::documents::LogEntry;
use crate::download::download;
use crate::error::{Error, Result};
use crate::monitor::Snapshot;

/// Entries that an export asks for at once.
const EXPORT_PAGE: u16 = 10_000;
const EVENTS: [(&str, &str); 20] = [
    ("", "Any event"),
    ("backed_out", "backed out"),
    ("cleared", "cleared"),
    ("dead_lettered", "dead lettered"),
    ("discarded", "discarded"),
    ("expired", "expired"),
    ("failed", "failed"),
    ("faulted", "faulted"),
    ("forwarded", "forwarded"),
    ("got", "got"),
    ("held", "held"),
    ("lapsed", "lapsed"),
    ("moved", "moved"),
    ("put", "put"),
    ("quarantined", "quarantined"),
    ("rejected", "rejected"),
    ("removed", "removed"),
    ("restored", "restored"),
    ("retried", "retried"),
    ("waiting", "waiting"),
];

/// The value of a date and time field, which is in UTC, as milliseconds since 1970.
fn moment(visit: &Visit, name: &str) -> Result<Option<u64>> {
    let Some(text) = visit.params.get(name) else {
        return Ok(None);
    };
    let parsed = OffsetDateTime::parse(&format!("{text}:00Z"), &Rfc3339).map_err(|_| {
        Error::invalid(format!(
            "the field \"{name}\" needs a time such as 2026-03-01T14:30, not {text:?}"
        ))
    })?;
    Ok(Some(
        u64::try_from(parsed.unix_timestamp()).unwrap_or(0) * 1000,
    ))
}

/// The newest `limit` entries before a number that match the page's filter.
async fn search(
    visit: &Visit,
    qmgr: &str,
    before: u64,
    limit: u16,
) -> Result<Vec<pb::ListAccountResponse>> {
    let wanted = visit
        .params
        .get("id")
        .map(str::parse::<WantedId>)
        .transpose()?;
    let request = pb::SearchLogRequest {
        queue_manager: qmgr.to_owned(),
        entries: Some(pb::ListAccountRequest {
            queue: visit.params.owned("queue"),
            since_ms: moment(visit, "from")?.unwrap_or(0),
            newest: limit.into(),
            before,
            ..Default::default()
        }),
        event: visit.params.owned("event"),
        user: visit.params.owned("user"),
        until_ms: moment(visit, "until")?,
        ids: wanted.map(|it| it.ids).unwrap_or_default(),
        after: None,
    };
    visit.client().search_log(request).await
}

/// One page of the logs of several queue managers.
struct Merged<'a> {
    /// Newest first, each with its queue manager.
    entries: Vec<(&'a str, pb::ListAccountResponse)>,
    /// The parameters of the next page.
    older: Params,
    /// A notice for each queue manager that did not answer.
    missing: Html,
}

/// Each log has its own numbers, so each has its own parameter for where the page begins.
async fn merged<'a>(visit: &Visit, names: &'a [String]) -> Result<Merged<'a>> {
    let before = |qmgr: &str| match names {
        [_] => "before".to_owned(),
        _ => format!("before.{qmgr}"),
    };
    let mut searches = Vec::new();
    for qmgr in names {
        let first = visit.params.number(&before(qmgr))?.unwrap_or(0);
        searches.push(search(visit, qmgr, first, ROWS));
    }
    let found = join_all(searches).await;
    let (mut logs, mut missing) = (Vec::new(), Html::default());
    for (qmgr, log) in names.iter().zip(found) {
        match log {
            Ok(log) => logs.push((qmgr.as_str(), VecDeque::from(log))),
            Err(error) if names.len() == 1 || error.status.is_client_error() => return Err(error),
            Err(error) => {
                missing += ui::notice(Tone::Warn, format!("{qmgr} could not be asked: {error}"))
            }
        }
    }
    let (mut entries, mut older) = (Vec::new(), visit.params.clone());
    while entries.len() < usize::from(ROWS)
        && let Some((qmgr, log)) = logs
            .iter_mut()
            .max_by_key(|(_, log)| log.front().map(|it| it.time_ms))
        && let Some(entry) = log.pop_front()
    {
        older = older.with(&before(qmgr), entry.number);
        entries.push((*qmgr, entry));
    }
    Ok(Merged {
        entries,
        older,
        missing,
    })
}

pub(super) async fn show(visit: Visit) -> Result<Page> {
    let cluster = visit.client().cluster_of(&visit.default_qmgr).await?;
    let switch = if cluster.is_some() {
        visit.qmgr_filter()
    } else {
        visit.qmgr_switch()
    };
    let (place, names) = match cluster.filter(|_| !visit.params.has("qmgr")) {
        Some(cluster) => (format!("uniform cluster {}", cluster.name), cluster.members),
        None => (visit.qmgr().to_owned(), vec![visit.qmgr().to_owned()]),
    };
    let is_merged = names.len() > 1;
    let Merged {
        entries,
        older,
        missing,
    } = merged(&visit, &names).await?;
    let older =
        ui::button(&older.url(&visit.page), "Older").only_if(entries.len() == usize::from(ROWS));
    let all = visit.params.without(&["before"]);
    let export = ui::button(&all.url("dead-letters/log/export"), "Export").only_if(!is_merged);
    let snapshot = visit.samples();
    let mut previous = "";
    let rows = entries.iter().map(|(qmgr, entry)| {
        let is_first_of_operation =
            std::mem::replace(&mut previous, &entry.operation) != entry.operation;
        row(
            &visit,
            &snapshot,
            is_merged.then_some(*qmgr),
            entry,
            is_first_of_operation,
        )
    });
    let labels = [
        "Time", "Event", "Queue", "Reason", "By", "Message", "Actions",
    ];
    let table = Table::new("Message log", labels, rows)
        .prose(&["Queue", "Reason", "By"])
        .controls("Actions")
        .or_empty(
            "No log entries match",
            "The log records each message that leaves a queue other than by a committed get, and all traffic of queues with MSGLOG(YES). When it is full, it drops old entries.",
        );
    let title = format!("Message log of {place}");
    let card = ui::card_with(&title, export.only_if(!entries.is_empty()) + older, table);
    let body = links::dead_letter_tabs(&visit) + missing + filter_bar(&visit) + card;
    Ok(Page::new("Dead letters", body).action(switch))
}

fn filter_bar(visit: &Visit) -> Form {
    visit
        .filter(&["qmgr"])
        .field(visit.field("queue", "Queue"))
        .field(visit.field("id", "Message id"))
        .field(visit.field("event", "Event").select(&EVENTS))
        .field(visit.field("user", "User or rule"))
        .field(
            visit
                .field("from", "From (UTC)")
                .input("datetime-local", "off"),
        )
        .field(
            visit
                .field("until", "Before (UTC)")
                .input("datetime-local", "off"),
        )
        .button("Filter", "")
}

/// `member` is the entry's queue manager, in the log of a whole cluster.
fn row(
    visit: &Visit,
    snapshot: &Snapshot,
    member: Option<&str>,
    entry: &pb::ListAccountResponse,
    offers_undo: bool,
) -> [Html; 7] {
    let qmgr = member.unwrap_or(visit.qmgr());
    let id = hex::encode(&entry.message_id);
    let history = visit.params.only(&["qmgr"]).with("id", &id);
    let [from, to, detail] = log_texts(&entry.from, &entry.to, &entry.detail);
    // An entry of an earlier release has only the hash of its cause, so the numbers are unknown.
    let group = snapshot
        .cause(qmgr, entry.cause_hash)
        .filter(|text| !text.is_empty());
    let cause = match group {
        Some(text) if entry.cause.is_empty() => {
            format!("Group: {}", cause::headline(&cause_label(text), 160))
        }
        Some(_) | None => cause::headline(&entry.cause, 160),
    };
    cells![
        ui::time(entry.time_ms) + member.map(|name| ui::detail(format!("on {name}"))),
        ui::badge(Tone::Neutral, &entry.reason.replace('_', " ")),
        Html::from(from) + ui::detail(format!("to {to}")).only_if(!to.is_empty()),
        Html::from(cause)
            + ui::detail(format::shorten(detail, 160))
            + ui::detail(ui::reason(entry.reason_code)),
        &entry.who,
        ui::link(&history.url(&visit.page), links::short_id(&id)),
        if !entry.operation.is_empty() {
            actions::undo_button(visit, qmgr, &entry.operation, member.is_some())
                .only_if(offers_undo && can_be_undone(entry))
        } else {
            let removed = Params::default()
                .with("qmgr", qmgr)
                .with("queue", REMOVED_QUEUE)
                .with("id", &id);
            let restore = Html::from(actions::form(visit, &removed).button("Restore", "restore"));
            restore.only_if(entry.to == REMOVED_QUEUE && visit.may_move(qmgr, REMOVED_QUEUE))
        },
    ]
}

/// An edit, a restore, a permanent discard and the end of a delay cannot.
fn can_be_undone(entry: &pb::ListAccountResponse) -> bool {
    match entry.reason.as_str() {
        "retried" | "moved" => entry.from != entry.to && !entry.detail.starts_with("edited"),
        reason => reason == "removed" && entry.to == REMOVED_QUEUE,
    }
}

/// All matching entries, newest first, one JSON object per line. A failure halfway aborts the response.
pub(super) async fn export(visit: Visit) -> Result<Response> {
    let file_name = format!("{}.log.ndjson", visit.qmgr());
    let (first, before) = export_page(&visit, 0).await?;
    let rest = futures::stream::try_unfold((visit, before), |(visit, before)| async move {
        let Some(before) = before else {
            return Ok::<_, Error>(None);
        };
        let (lines, next) = export_page(&visit, before).await?;
        Ok(Some((lines, (visit, next))))
    });
    let body = Body::from_stream(futures::stream::iter([Ok(first)]).chain(rest));
    Ok(download(&file_name, "application/x-ndjson", body))
}

/// The lines, and where the next page begins.
async fn export_page(visit: &Visit, before: u64) -> Result<(String, Option<u64>)> {
    let entries = search(visit, visit.qmgr(), before, EXPORT_PAGE).await?;
    let next = entries
        .get(usize::from(EXPORT_PAGE) - 1)
        .map(|last| last.number);
    let line = |entry| serde_json::json!(LogEntry::new(entry)).to_string() + "\n";
    Ok((entries.into_iter().map(line).collect(), next))
}
