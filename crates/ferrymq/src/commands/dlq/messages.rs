//! `ferrymq dlq browse`, `export` and `show`: single messages with their state and history.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ferrymq_client::ClientError;
use ferrymq_client::admin_wire::{BrowseMessagesRequest, ReadMessageResponse};
use ferrymq_operations::{Message, Operations as _};
use ferrymq_types::{MessageId, QueueName, ReasonCode};
use serde::Serialize;

use super::reason;
use super::relocate::{match_count, no_match};
use crate::cli::MessageFilter;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation};
use crate::layout::{Table, document, given, or_dash, time};
use crate::message::{Decoding, Place, dead_since};
use crate::output::{Output, plural};
use crate::progress::Progress;

const HEADING: &[&str] = &[
    "MESSAGE ID",
    "DEAD SINCE",
    "ORIGIN",
    "REASON",
    "CAUSE",
    "STATE",
    "FAILURES",
    "DUE",
    "JMS MESSAGE ID",
];

/// Rows that are written out at once: columns fit these rows.
const ROWS: usize = 256;

/// A message as JSON, with what the dead-letter service knows about it.
fn document<'a>(
    connected: &'a Connected,
    found: &'a ReadMessageResponse,
    message: &'a Message,
    decoding: Decoding,
) -> impl Serialize {
    let place = Place {
        queue: &found.queue,
        queue_manager: connected.queue_manager_if_said(),
        position: Some(found.position),
        held: Some(found.held),
    };
    let record = (!found.record.is_empty()).then(|| BASE64_STANDARD.encode(&found.record));
    document! {
        #[serde(flatten)]
        message: crate::message::document(place, message, decoding),
        state: &found.state,
        due: due(found),
        last_cause: given(&found.last_cause),
        operation: given(&found.operation),
        #[serde(flatten)]
        difference: given(&found.difference).map(|difference| document! { difference }),
        #[serde(flatten)]
        record: record.map(|record| document! { record }),
    }
}

fn due(found: &ReadMessageResponse) -> Option<String> {
    (found.due_ms > 0).then(|| time(found.due_ms))
}

fn origin(message: &Message) -> Option<String> {
    let (death, facts) = (message.death.as_ref()?, &message.facts);
    Some(super::origin(
        (&death.queue, &death.queue_manager),
        facts.topic().as_deref(),
        facts.subscription().as_deref(),
    ))
}

fn cause<'a>(found: &'a ReadMessageResponse, message: &'a Message) -> Option<&'a str> {
    let of_death = message.death.as_ref().and_then(|it| given(&it.cause));
    of_death.or(given(&found.last_cause))
}

fn row(found: &ReadMessageResponse, message: &Message) -> Vec<String> {
    vec![
        message.id(),
        or_dash(dead_since(message)),
        or_dash(origin(message)),
        or_dash(message.death.as_ref().map(|it| reason(it.reason))),
        or_dash(cause(found, message)),
        found.state.clone(),
        message.descriptor.backout_count.to_string(),
        or_dash(due(found)),
        or_dash(message.jms_id()),
    ]
}

/// State and history, one fact a line.
fn summary(found: &ReadMessageResponse, message: &Message) -> Vec<String> {
    let record = message.descriptor.failure.as_ref();
    let recorded = record.and_then(|record| record.current.as_ref());
    let mut lines = vec![format!("State: {}, on {}", found.state, found.queue)];
    let mut add = |label: &str, value: Option<String>| {
        let value = value.filter(|value| !value.is_empty());
        lines.extend(value.map(|value| format!("{label}: {value}")));
    };
    add("JMS message id", message.jms_id());
    add("Trace id", message.trace_id());
    add("Next delivery", due(found));
    add("Origin", origin(message));
    let reason = message.death.as_ref().map(|it| ReasonCode::new(it.reason));
    add("Reason", reason.map(|reason| reason.to_string()));
    add("Cause", cause(found, message).map(str::to_owned));
    for (label, value) in message.facts.labelled().filter(|_| reason.is_some()) {
        add(label, Some(value.to_string()));
    }
    add("Dead-lettered at", dead_since(message));
    add("Dead-lettered by", recorded.map(|it| it.by.clone()));
    add("Last consumer", recorded.map(|it| it.last_consumer.clone()));
    let failed = message.descriptor.backout_count;
    add("Failed deliveries", Some(failed.to_string()));
    let in_all = recorded.and(record).map(|it| it.total_failed.to_string());
    add("Failed deliveries in all cycles", in_all);
    let is_replaced = found.state == "replaced";
    let retries = record.map(|record| record.redrive_count.to_string());
    add("Retries by operators", retries.filter(|_| !is_replaced));
    if let Some(removed) = record.and_then(|record| record.removed.as_ref()) {
        let (from, by, until) = (&removed.from, &removed.by, time(removed.until_ms));
        lines.push(format!(
            "Removed: from {from} by {by}, restorable until {until}"
        ));
    }
    if is_replaced {
        lines.push("An edited version was retried in its place:".to_owned());
        lines.extend(found.difference.lines().map(str::to_owned));
    }
    lines
}

/// Leaves out the last column if no message has a JMS id.
fn write_table(output: &mut Output, rows: Vec<Vec<String>>) -> Result<(), Failure> {
    let has_ids = rows.iter().filter_map(|row| row.last()).any(|id| id != "-");
    let heading = HEADING.to_vec();
    let table = Table { heading, rows }.optional("JMS MESSAGE ID", has_ids);
    table.print(output)
}

/// Writes the messages that match a filter: as rows, as documents, or as an export. Without a queue, it searches all that have dead letters.
pub(super) async fn browse(
    invocation: &mut Invocation,
    queue: Option<QueueName>,
    filter: &MessageFilter,
    limit: Option<u64>,
    decoding: Decoding,
) -> Result<(), Failure> {
    let filter = filter.to_wire()?;
    let connected = super::connect(invocation).await?;
    let export = decoding == Decoding::Exact;
    let queues = if let Some(queue) = queue {
        BTreeSet::from([queue.to_string()])
    } else {
        let groups = super::all_groups(&connected).await?;
        groups.into_iter().map(|group| group.queue).collect()
    };
    let (mut written, mut examined, mut skipped) = (0_u64, 0, 0);
    // A progress bar would garble the messages on a terminal.
    let mut progress =
        (!invocation.output.is_terminal()).then(|| Progress::new(&invocation.output));
    let mut rows = Vec::new();
    for queue in queues {
        if limit == Some(written) {
            break;
        }
        let request = BrowseMessagesRequest {
            queue_manager: connected.queue_manager(),
            queue,
            filter: Some(filter.clone()),
            limit: limit.map(|limit| limit.saturating_sub(written)),
            export,
            ..BrowseMessagesRequest::default()
        };
        let mut answers = connected.admin().stream(request).await?;
        let before = (examined, skipped);
        while let Some(answer) = answers.next().await? {
            examined = answer.examined.saturating_add(before.0);
            skipped = answer.skipped.saturating_add(before.1);
            if let Some(progress) = &mut progress {
                progress.at(answer.examined, answer.depth);
            }
            let Some(mut found) = answer.found else {
                continue;
            };
            let message = Message::new(found.message.take().ok_or(ClientError::UnexpectedAnswer)?);

            let output = &mut invocation.output;
            if export || !output.is_text() {
                output.record(&document(&connected, &found, &message, decoding))?;
            } else {
                rows.push(row(&found, &message));
            }
            if rows.len() == ROWS {
                write_table(output, std::mem::take(&mut rows))?;
            }
            written = written.saturating_add(1);
            invocation.done = Some(format!("{} written", plural(written, "message")));
        }
    }
    if !rows.is_empty() {
        write_table(&mut invocation.output, rows)?;
    }
    drop(progress);
    invocation.output.remark(&format!(
        "{} ({examined} examined, {skipped} locked)",
        match_count(written)
    ));
    if export && skipped > 0 {
        let done = format!(
            "{} exported; {skipped} locked or damaged",
            plural(written, "message")
        );
        return Err(Failure::Partly { done, cause: None });
    }
    if written == 0 {
        Err(no_match(&connected))
    } else {
        Ok(())
    }
}

/// The failed message with this id.
pub(super) async fn find(
    connected: &Connected,
    id: MessageId,
) -> Result<ReadMessageResponse, Failure> {
    let found = connected
        .admin()
        .read_message(&connected.queue_manager(), id)
        .await;
    found.map_err(|error| match error.reason() {
        ReasonCode::NO_MSG_AVAILABLE => Failure::NothingThere(format!(
            "no failed message has the id {id}{}; `ferrymq find ID` shows its history",
            super::on_queue_manager(connected)
        )),
        _ => error.into(),
    })
}

pub(super) async fn show(invocation: &mut Invocation, id: MessageId) -> Result<(), Failure> {
    let connected = super::connect(invocation).await?;
    let mut found = find(&connected, id).await?;
    let message = Message::new(found.message.take().ok_or(ClientError::UnexpectedAnswer)?);
    let document = document(&connected, &found, &message, Decoding::Readable);
    let output = &mut invocation.output;
    if output.is_text() {
        output.lines(summary(&found, &message))?;
    }
    output.document(&document)
}
