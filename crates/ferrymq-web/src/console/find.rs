//! The search for a message id or correlation id on every queue of the cluster, and for the dead letters of a trace.

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use ferrymq_authority::Permission;
use ferrymq_operations::{Message, Operations as _, REMOVED_QUEUE, TraceId, parse_full_id};
use ferrymq_proto::admin_v1 as pb;
use futures::future::{join_all, try_join};

use super::correlation;
use super::links;
use super::messages;
use super::page::Page;
use super::params::{queue_url, url};
use super::states;
use super::ui::{self, Html, Table, Tone, cells, format};
use super::visit::{ROWS, Visit};
use crate::error::{Error, Result};

/// A queue manager that takes longer is reported as not searched.
const ANSWER_TIME: Duration = Duration::from_secs(5);

enum Wanted {
    Id(Bytes),
    Trace(TraceId),
}

impl Wanted {
    /// A trace id is too long for the text of a correlation id, and too short for its digits.
    fn parse(text: &str) -> Result<Self> {
        text.parse()
            .map(Self::Trace)
            .or_else(|_| correlation::parse(text).map(Self::Id))
    }
}

pub(super) async fn show(visit: Visit) -> Result<Page> {
    if !visit.may_find() {
        visit.session.user.require(Permission::ReadDeadLetters)?;
    }
    let form = visit
        .filter(&[])
        .field(
            visit
                .field("id", "Message id or correlation id, or trace id")
                .required(),
        )
        .button("Find", "");
    let results = match visit.params.get("id").map(Wanted::parse) {
        None => ui::note(
            "Searches all queue managers. An id is 48 hexadecimal digits or a JMSMessageID; a correlation id can also be text. A trace id has 32 digits, and finds dead letters.",
        ),
        Some(Err(error)) => ui::error_notice(&error),
        Some(Ok(id)) => results(&visit, &id).await,
    };
    Ok(Page::new("Find a message", Html::from(form) + results).under("/console/queues", "Queues"))
}

/// The matching messages of one queue manager, and whether more may match.
async fn search(visit: &Visit, qmgr: &str, wanted: &Wanted) -> Result<(Vec<Message>, bool)> {
    let found = async {
        match wanted {
            Wanted::Id(id) => with_either_id(visit, qmgr, id).await,
            Wanted::Trace(id) => dead_letters_of(visit, qmgr, id).await,
        }
    };
    Box::pin(tokio::time::timeout(ANSWER_TIME, found))
        .await
        .map_err(|_| Error::unavailable("it did not answer in time"))?
}

/// No index has trace ids, so the queues take turns until half of the time is used.
async fn dead_letters_of(visit: &Visit, qmgr: &str, id: &TraceId) -> Result<(Vec<Message>, bool)> {
    let (client, began) = (visit.client(), Instant::now());
    let mut queues: BTreeSet<_> = client
        .groups(qmgr)
        .await?
        .into_iter()
        .map(|it| it.queue)
        .collect();
    queues.remove(REMOVED_QUEUE);
    let mut pending: VecDeque<_> = queues.into_iter().map(|queue| (queue, 0)).collect();
    let (mut found, mut has_gaps) = (Vec::new(), false);
    while found.len() < usize::from(ROWS)
        && began.elapsed() < ANSWER_TIME / 2
        && let Some((queue, after_position)) = pending.pop_front()
    {
        let request = pb::ListMessagesRequest {
            queue_manager: qmgr.to_owned(),
            queue: queue.clone(),
            filter: Some(pb::MoveFilter {
                selector: Some(id.selector(None)),
                after_position,
                ..Default::default()
            }),
            limit: ROWS.into(),
            data_max: Some(messages::EXCERPT_BYTES),
            ..Default::default()
        };
        // The queue may be gone, or closed to the user's role.
        let Ok(page) = client.list(request).await else {
            has_gaps = true;
            continue;
        };
        has_gaps |= page.skipped > 0;
        found.extend(page.messages);
        pending.extend(page.next.map(|position| (queue, position)));
    }
    Ok((found, has_gaps || !pending.is_empty()))
}

fn reads_only_dead_letters(visit: &Visit) -> bool {
    visit.may(Permission::ReadDeadLetters) && !visit.may(Permission::ReadMessages)
}

async fn with_either_id(visit: &Visit, qmgr: &str, id: &Bytes) -> Result<(Vec<Message>, bool)> {
    let request = pb::FindMessagesRequest {
        queue_manager: qmgr.to_owned(),
        dead_letters_only: reads_only_dead_letters(visit),
        limit: ROWS.into(),
        data_max: messages::EXCERPT_BYTES,
        ..Default::default()
    };
    let client = visit.client();
    let by_message = client.find(pb::FindMessagesRequest {
        message_id: Some(id.clone()),
        ..request.clone()
    });
    let by_correlation = client.find(pb::FindMessagesRequest {
        correlation_id: Some(id.clone()),
        ..request
    });
    let ((mut found, is_partial), (mut correlated, is_also_partial)) =
        try_join(by_message, by_correlation).await?;
    correlated.retain(|queued| queued.descriptor.message_id != id);
    found.append(&mut correlated);
    Ok((found, is_partial || is_also_partial))
}

async fn results(visit: &Visit, wanted: &Wanted) -> Html {
    let snapshot = visit.samples();
    let names: Vec<&str> = snapshot.names().collect();
    let answers = join_all(names.iter().map(|qmgr| search(visit, qmgr, wanted))).await;
    let (mut rows, mut gaps) = (Vec::new(), Html::default());
    for (qmgr, answer) in names.into_iter().zip(answers) {
        let gap = match answer {
            Ok((found, is_partial)) => {
                rows.extend(found.iter().map(|queued| row(qmgr, queued)));
                is_partial.then(|| {
                    format!("The search on {qmgr} is incomplete, so more messages may match. Filter a queue's messages to see them all.")
                })
            }
            Err(error) => Some(format!("{qmgr} was not searched: {error}")),
        };
        gaps += gap.map(|gap| ui::notice(Tone::Warn, gap));
    }
    let scope = ui::note("Your role allows a search of dead-letter and backout queues only.")
        .only_if(reads_only_dead_letters(visit));
    let (headline, count) = if gaps.is_empty() {
        match wanted {
            Wanted::Id(_) => ("No message has this id", ""),
            Wanted::Trace(_) => ("No dead letter has this trace id", ""),
        }
    } else {
        ("No match in what could be searched", "At least ")
    };
    let title = format!("{count}{}", format::plural(rows.len() as u64, "message"));
    let log = parse_full_id(visit.params.text("id")).ok().map(|id| {
        let address = url("dead-letters/log", &[("id", &hex::encode(id))]);
        Html::from(" The ")
            + ui::link(&address, "message log")
            + " has messages that failed, expired or were removed."
    });
    let advice = Html::from("An application may have got it already.") + log;
    let columns = ["Message", "Queue", "State", "Time", "Body", "Failure"];
    let table = Table::new("Messages found", columns, rows)
        .prose(&["Body", "Failure"])
        .or_empty(headline, advice);
    gaps + scope + ui::card(&title, table)
}

fn row(qmgr: &str, message: &Message) -> [Html; 6] {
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
