//! `ferrymq dlq browse`, `export` and `show`: single messages with their state and history.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ferrymq_client::admin_wire::{BrowseMessagesRequest, ReadMessageResponse};
use ferrymq_client::{ClientError, wire};
use ferrymq_operations::{Message, Operations as _};
use ferrymq_types::{MessageId, QueueName, ReasonCode};
use serde::Serialize;

use super::relocate::{match_count, no_match};
use super::{origin, reason, time};
use crate::cli::MessageFilter;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry, now};
use crate::message::{Decoding, MessageDocument, Place};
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
#[derive(Debug, Serialize)]
struct Document<'a> {
    #[serde(flatten)]
    message: MessageDocument<'a>,
    state: &'a str,
    due: Option<String>,
    last_cause: Option<&'a str>,
    operation: Option<&'a str>,
    #[serde(skip_serializing_if = "str::is_empty")]
    difference: &'a str,
    #[serde(skip_serializing_if = "String::is_empty")]
    record: String,
    #[serde(skip)]
    descriptor: &'a wire::MessageDescriptor,
}

impl<'a> Document<'a> {
    fn new(
        connected: &'a Connected,
        found: &'a ReadMessageResponse,
        message: &'a Message,
        decoding: Decoding,
    ) -> Self {
        let place = Place {
            queue: &found.queue,
            queue_manager: connected.queue_manager_if_said(),
            position: Some(found.position),
            held: Some(found.held),
        };
        let given = |text: &'a str| (!text.is_empty()).then_some(text);
        Self {
            message: MessageDocument::new(place, message, decoding),
            state: &found.state,
            due: (found.due_ms > 0).then(|| time(found.due_ms)),
            last_cause: given(&found.last_cause),
            operation: given(&found.operation),
            difference: &found.difference,
            record: BASE64_STANDARD.encode(&found.record),
            descriptor: &message.descriptor,
        }
    }

    fn origin(&self) -> Option<String> {
        let dead = self.message.dead_letter.as_ref()?;
        Some(origin(
            (&dead.origin_queue, &dead.origin_qmgr),
            dead.facts.topic().as_deref(),
            dead.facts.subscription().as_deref(),
        ))
    }

    fn cause(&self) -> Option<&str> {
        let dead = self.message.dead_letter.as_ref();
        dead.and_then(|dead| dead.cause.as_deref())
            .or(self.last_cause)
    }

    fn row(&self) -> Vec<String> {
        let dead = self.message.dead_letter.as_ref();
        let cells = [
            Some(self.message.message_id.clone()),
            dead.and_then(|d| d.time.clone()),
            self.origin(),
            dead.map(|d| reason(d.mqrc)),
            self.cause().map(str::to_owned),
            Some(self.state.to_owned()),
            Some(self.descriptor.backout_count.to_string()),
            self.due.clone(),
            self.message.jms_message_id.clone(),
        ];
        cells
            .map(|cell| cell.unwrap_or_else(|| "-".to_owned()))
            .into()
    }

    /// State and history, one fact a line.
    fn summary(&self, queue: &str) -> Vec<String> {
        let dead = self.message.dead_letter.as_ref();
        let record = self.descriptor.failure.as_ref();
        let death = record.and_then(|record| record.current.as_ref());
        let removed = record.and_then(|record| record.removed.as_ref());
        let mut facts = vec![
            ("State", Some(format!("{}, on {queue}", self.state))),
            ("JMS message id", self.message.jms_message_id.clone()),
            ("Trace id", self.message.trace_id.clone()),
            ("Next delivery", self.due.clone()),
            ("Origin", self.origin()),
            ("Reason", dead.map(|d| ReasonCode::new(d.mqrc).to_string())),
            ("Cause", self.cause().map(str::to_owned)),
        ];
        let labelled = dead.iter().flat_map(|dead| dead.facts.labelled());
        facts.extend(labelled.map(|(label, value)| (label, Some(value.to_string()))));
        facts.extend([
            ("Dead-lettered at", dead.and_then(|d| d.time.clone())),
            ("Dead-lettered by", death.map(|death| death.by.clone())),
            (
                "Last consumer",
                death.map(|death| death.last_consumer.clone()),
            ),
            (
                "Failed deliveries",
                Some(self.descriptor.backout_count.to_string()),
            ),
            (
                "Failed deliveries in all cycles",
                death
                    .and(record)
                    .map(|record| record.total_failed.to_string()),
            ),
            (
                "Retries by operators",
                record
                    .filter(|_| self.state != "replaced")
                    .map(|record| record.redrive_count.to_string()),
            ),
            (
                "Removed",
                removed.map(|r| {
                    format!(
                        "from {} by {}, restorable until {}",
                        r.from,
                        r.by,
                        time(r.until_ms)
                    )
                }),
            ),
        ]);
        let known = facts.into_iter().filter_map(|(name, value)| {
            Some(format!(
                "{name}: {}",
                value.filter(|value| !value.is_empty())?
            ))
        });
        let mut lines: Vec<String> = known.collect();
        if self.state == "replaced" {
            lines.push("An edited version was retried in its place:".to_owned());
            lines.extend(self.difference.lines().map(str::to_owned));
        }
        lines
    }
}

/// Leaves out the last column if no message has a JMS id.
fn write_table(output: &mut Output, mut rows: Vec<Vec<String>>) -> Result<(), Failure> {
    let has_ids = rows.iter().filter_map(|row| row.last()).any(|id| id != "-");
    let columns = HEADING.len() - usize::from(!has_ids);
    rows.iter_mut().for_each(|row| row.truncate(columns));
    output.table(&HEADING[..columns], &rows)
}

/// Writes the messages that match a filter: as rows, as documents, or as an export. Without a queue, it searches all that have dead letters.
pub(super) async fn browse(
    invocation: &mut Invocation,
    queue: Option<QueueName>,
    filter: &MessageFilter,
    limit: Option<u64>,
    decoding: Decoding,
) -> Result<(), Failure> {
    let filter = filter.to_wire(now())?;
    let connected = invocation.connect(Retry::Yes).await?;
    super::mention_other_members(invocation, &connected).await;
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
        let mut answers = connected.client.admin().stream(request).await?;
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
            let document = Document::new(&connected, &found, &message, decoding);
            let output = &mut invocation.output;
            if export || !output.is_text() {
                output.record(&document)?;
            } else {
                rows.push(document.row());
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
        .client
        .admin()
        .read_message(&connected.queue_manager(), id)
        .await;
    found.map_err(|error| match error.reason() {
        ReasonCode::NO_MSG_AVAILABLE => Failure::NothingThere(format!(
            "no failed message has the id {id}{}; `ferrymq dlq log --id ID` shows its history",
            super::on_queue_manager(connected)
        )),
        _ => error.into(),
    })
}

pub(super) async fn show(invocation: &mut Invocation, id: MessageId) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    super::mention_other_members(invocation, &connected).await;
    let mut found = find(&connected, id).await?;
    let message = Message::new(found.message.take().ok_or(ClientError::UnexpectedAnswer)?);
    let document = Document::new(&connected, &found, &message, Decoding::Readable);
    let output = &mut invocation.output;
    if output.is_text() {
        output.lines(document.summary(&found.queue))?;
    }
    output.document(&document)
}
