//! `ferrymq dlq import`: puts the messages of an export back on their queues.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ferrymq_client::admin_wire::{BrowseMessagesRequest, ExportedMessage, ImportMessagesRequest};
use ferrymq_conversion::text_file::Syntax;
use ferrymq_operations::{Operations as _, Transport as _};
use ferrymq_proto::storage::StoredRow as _;
use ferrymq_types::{MessageId, MessageRow, QueueName, ReasonCode};
use serde::Deserialize;
use xxhash_rust::xxh3::xxh3_128;

use super::read_text;
use super::relocate::explain_refusal;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry};
use crate::output::plural;

/// The whole file is checked in memory before the first message is imported.
const FILE_LENGTH_MAX: u64 = 1024 * 1024 * 1024;

/// Messages and bytes of one call; a larger message goes alone.
const BATCH_MESSAGES: usize = 256;
const BATCH_BYTES: usize = 512 * 1024;

/// The keys of an exported line that are read. The others repeat parts of `record` for people.
#[derive(Deserialize)]
struct Line {
    queue: String,
    encoding: String,
    body: String,
    record: Option<String>,
}

/// Message id, hash of the data, and origin queue: ids need not be unique, and the copies of a publication may share one.
type Identity = (MessageId, u128, Option<QueueName>);

type Messages = VecDeque<(Identity, ExportedMessage)>;

pub(super) async fn run(
    invocation: &mut Invocation,
    file: &Path,
    to: Option<&QueueName>,
) -> Result<(), Failure> {
    let mut queues: BTreeMap<QueueName, Messages> = BTreeMap::new();
    let text = read_text(file, Syntax::Json, FILE_LENGTH_MAX).await?;
    for (line, number) in text
        .lines()
        .zip(1_u64..)
        .filter(|(line, _)| !line.trim().is_empty())
    {
        let refuse = |why| {
            Failure::Usage(format!(
                "{}, line {number}: {why:.200}. Nothing was imported.",
                file.display()
            ))
        };
        let (queue, identity, message) = parse(line).map_err(refuse)?;
        queues
            .entry(to.cloned().unwrap_or(queue))
            .or_default()
            .push_back((identity, message));
    }
    drop(text);
    if queues.is_empty() {
        return Err(Failure::NothingThere(format!(
            "{} contains no messages",
            file.display()
        )));
    }
    let connected = invocation.connect(Retry::Yes).await?;
    let (mut imported, mut skipped) = (0_u64, 0);
    for (queue, mut messages) in queues {
        skipped += skip_present(&connected, &queue, &mut messages).await?;
        while !messages.is_empty() {
            let request = ImportMessagesRequest {
                queue_manager: connected.queue_manager(),
                queue: queue.to_string(),
                messages: next_batch(&mut messages),
            };
            let answer = connected.admin().call(request).await?;
            imported += answer.imported;
            let done = format!("{} imported", plural(imported, "message"));
            if answer.reason != 0 {
                let cause = Failure::System(explain_refusal(answer.reason, queue.as_str()));
                return Err(if imported == 0 {
                    cause
                } else {
                    cause.after(done)
                });
            }
            invocation.done = Some(done);
        }
    }
    invocation.output.answer(
        &format!(
            "Imported {} ({skipped} already on the queue).",
            plural(imported, "message")
        ),
        &serde_json::json!({ "imported": imported, "skipped": skipped }),
    )
}

fn parse(line: &str) -> Result<(QueueName, Identity, ExportedMessage), String> {
    let line: Line = serde_json::from_str(line).map_err(|error| {
        format!("expected one JSON object a line, as `ferrymq dlq export` writes: {error}")
    })?;
    let decode = |key: &str, text: &str| {
        BASE64_STANDARD
            .decode(text)
            .map_err(|error| format!("`{key}` is not base64: {error}"))
    };
    let record = line.record.ok_or(
        "`record` is missing; export the messages with `ferrymq dlq export` of this release",
    )?;
    let record = decode("record", &record)?;
    let row = MessageRow::from_stored(&record)
        .map_err(|error| format!("`record` is damaged: {error}"))?;
    let data = match line.encoding.as_str() {
        "text" => line.body.into_bytes(),
        "base64" => decode("body", &line.body)?,
        _ => return Err("`encoding` must be text or base64".to_owned()),
    };
    if data
        .strip_prefix(&row.header[..])
        .is_none_or(|body| body.len() != row.body_length as usize)
    {
        return Err(
            "`body` was changed after the export; import the original and use `ferrymq dlq edit`"
                .to_owned(),
        );
    }
    let queue = QueueName::new(&line.queue).map_err(|error| format!("`queue`: {error}"))?;
    let death = row.descriptor.failure.and_then(|record| record.current);
    let identity = (
        row.descriptor.message_id,
        xxh3_128(&data),
        death.map(|it| it.queue),
    );
    Ok((
        queue,
        identity,
        ExportedMessage {
            record: record.into(),
            data: data.into(),
        },
    ))
}

/// Drops the messages that are already on the queue, so that an interrupted import can be repeated. Returns their number.
async fn skip_present(
    connected: &Connected,
    queue: &QueueName,
    messages: &mut Messages,
) -> Result<usize, Failure> {
    let request = BrowseMessagesRequest {
        queue_manager: connected.queue_manager(),
        queue: queue.to_string(),
        ..BrowseMessagesRequest::default()
    };
    let mut present: BTreeMap<Identity, u64> = BTreeMap::new();
    let mut answers = connected.admin().stream(request).await?;
    loop {
        let answer = match answers.next().await {
            Ok(Some(answer)) => answer,
            // The import creates a dead-letter queue that does not exist yet.
            Err(error) if error.reason() != ReasonCode::UNKNOWN_OBJECT_NAME => {
                return Err(error.into());
            }
            Ok(None) | Err(_) => break,
        };
        if let Some(message) = answer.found.and_then(|found| found.message) {
            let descriptor = message.descriptor.unwrap_or_default();
            let id = MessageId::from_slice(&descriptor.message_id);
            let death = descriptor.failure.and_then(|record| record.current);
            let origin = death.and_then(|it| QueueName::new(&it.queue).ok());
            *present
                .entry((id.unwrap_or_default(), xxh3_128(&message.data), origin))
                .or_default() += 1;
        }
    }
    let before = messages.len();
    messages.retain(|(identity, _)| match present.get_mut(identity) {
        Some(count) if *count > 0 => {
            *count -= 1;
            false
        }
        Some(_) | None => true,
    });
    Ok(before - messages.len())
}

fn next_batch(messages: &mut Messages) -> Vec<ExportedMessage> {
    let mut bytes = 0;
    let fitting = messages
        .iter()
        .take(BATCH_MESSAGES)
        .take_while(|(_, message)| {
            bytes += message.record.len() + message.data.len();
            bytes <= BATCH_BYTES
        });
    let count = fitting.count().max(1);
    messages
        .drain(..count)
        .map(|(_, message)| message)
        .collect()
}
