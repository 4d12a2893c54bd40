//! `ferrymq dlq import`: puts the messages of an export back on their queues.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _};
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use encoding_rs_io::DecodeReaderBytes;
use ferrymq_client::admin_wire::{BrowseMessagesRequest, ExportedMessage, ImportMessagesRequest};
use ferrymq_conversion::text_file::{LineDecoder, Syntax};
use ferrymq_operations::{Operations as _, Transport as _};
use ferrymq_proto::storage::StoredRow as _;
use ferrymq_types::{MessageId, MessageRow, QueueName, ReasonCode};
use serde::Deserialize;
use tokio::sync::mpsc;
use xxhash_rust::xxh3::Xxh3Default;

use super::relocate::explain_refusal;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry};
use crate::output::plural;

/// More than the line of the longest message.
const LINE_LENGTH_MAX: u64 = 1024 * 1024 * 1024;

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

/// A hash of the message id, the data and the origin queue: ids need not be unique, and the copies of a publication may share one.
type Identity = u128;

fn identity(id: MessageId, data: &[u8], origin: Option<&QueueName>) -> Identity {
    let mut hash = Xxh3Default::new();
    let origin = origin.map_or("", QueueName::mq_name);
    for part in [&id.as_bytes()[..], origin.as_bytes(), b"\0", data] {
        hash.update(part);
    }
    hash.digest128()
}

/// Consecutive messages for one queue.
struct Batch {
    queue: QueueName,
    messages: Vec<(Identity, ExportedMessage)>,
    bytes: usize,
}

pub(super) async fn run(
    invocation: &mut Invocation,
    file: &Path,
    to: Option<&QueueName>,
) -> Result<(), Failure> {
    let (sender, mut batches) = mpsc::channel(1);
    let (path, to) = (file.to_owned(), to.cloned());
    // A thread of its own does not keep the process alive after an interrupt.
    std::thread::spawn(move || {
        // Nobody receives once the import has failed.
        let send = |batch| {
            sender
                .blocking_send(batch)
                .map_err(|_| io::ErrorKind::BrokenPipe.into())
        };
        if let Err(error) = read(&path, to.as_ref(), |batch| send(Ok(batch))) {
            drop::<io::Result<()>>(send(Err(error)));
        }
    });
    let refuse = |error: io::Error| format!("{}, {error}", file.display());
    let mut batch = match batches.recv().await {
        Some(Ok(first)) => first,
        Some(Err(error)) => return Err(Failure::Usage(refuse(error) + ". Nothing was imported.")),
        None => {
            let text = format!("{} contains no messages", file.display());
            return Err(Failure::NothingThere(text));
        }
    };
    let connected = invocation.connect(Retry::Yes).await?;
    let (mut imported, mut skipped, mut queues) = (0_u64, 0_u64, BTreeMap::new());
    loop {
        let Batch {
            queue,
            mut messages,
            ..
        } = batch;
        if !queues.contains_key(&queue) {
            queues.insert(queue.clone(), present_on(&connected, &queue).await?);
        }
        // Skipping what is already on the queue lets an interrupted import be repeated.
        let present = queues.entry(queue.clone()).or_default();
        messages.retain(|(identity, _)| match present.get_mut(identity) {
            Some(count) if *count > 0 => {
                (*count, skipped) = (*count - 1, skipped + 1);
                false
            }
            Some(_) | None => true,
        });
        let mut failure = None;
        if !messages.is_empty() {
            let request = ImportMessagesRequest {
                queue_manager: connected.queue_manager(),
                queue: queue.to_string(),
                messages: messages.into_iter().map(|it| it.1).collect(),
            };
            let answer = connected.admin().call(request).await?;
            imported += answer.imported;
            failure = (answer.reason != 0).then(|| explain_refusal(answer.reason, queue.as_str()));
        }
        let done = (imported > 0).then(|| format!("{} imported", plural(imported, "message")));
        let next = match failure {
            Some(failure) => Err(failure),
            None => batches.recv().await.transpose().map_err(refuse),
        };
        batch = match (next, done) {
            (Err(cause), Some(done)) => return Err(Failure::System(cause).after(done)),
            (Err(cause), None) => return Err(Failure::System(cause)),
            (Ok(None), _) => break,
            (Ok(Some(next)), done) => {
                invocation.done = done;
                next
            }
        };
    }
    invocation.output.answer(
        &format!(
            "Imported {} ({skipped} already on the queue).",
            plural(imported, "message")
        ),
        &serde_json::json!({ "imported": imported, "skipped": skipped }),
    )
}

/// Checks the whole file, and then reads it again in batches. What cannot be read twice is copied to a temporary file.
fn read(
    path: &Path,
    to: Option<&QueueName>,
    send: impl Fn(Batch) -> io::Result<()>,
) -> io::Result<()> {
    let mut file = if path.as_os_str() == "-" {
        copy_of(io::stdin())?
    } else if path.is_file() {
        File::open(path)?
    } else {
        copy_of(File::open(path)?)?
    };
    for_each_message(&mut file, |_| Ok(()))?;
    let mut open: Option<Batch> = None;
    for_each_message(&mut file, |(queue, identity, message)| {
        let queue = to.cloned().unwrap_or(queue);
        let length = message.record.len() + message.data.len();
        let is_complete = |it: &mut Batch| {
            it.queue != queue
                || it.messages.len() == BATCH_MESSAGES
                || it.bytes + length > BATCH_BYTES
        };
        open.take_if(is_complete).map_or(Ok(()), &send)?;
        let batch = open.get_or_insert_with(|| Batch {
            queue,
            messages: Vec::new(),
            bytes: 0,
        });
        batch.bytes += length;
        batch.messages.push((identity, message));
        Ok(())
    })?;
    open.map_or(Ok(()), send)
}

fn copy_of(mut source: impl io::Read) -> io::Result<File> {
    let copy = tempfile::tempfile().and_then(|mut it| io::copy(&mut source, &mut it).map(|_| it));
    copy.map_err(|error| {
        let directory = std::env::temp_dir();
        io::Error::other(format!(
            "cannot copy it to {}: {error}; set TMPDIR, or name a file",
            directory.display()
        ))
    })
}

fn for_each_message(
    file: &mut File,
    mut take: impl FnMut((QueueName, Identity, ExportedMessage)) -> io::Result<()>,
) -> io::Result<()> {
    file.rewind()?;
    let mut reader = BufReader::with_capacity(1 << 16, DecodeReaderBytes::new(file));
    let (mut decoder, mut bytes, mut number) = (LineDecoder::new(Syntax::Json), Vec::new(), 0_u64);
    while (reader.by_ref().take(LINE_LENGTH_MAX)).read_until(b'\n', &mut bytes)? > 0 {
        for line in decoder.decode(&bytes).map_err(io::Error::other)?.lines() {
            number += 1;
            if !line.trim().is_empty() {
                let refuse = |why| io::Error::other(format!("line {number}: {why:.200}"));
                take(parse(line).map_err(refuse)?)?;
            }
        }
        bytes.clear();
    }
    Ok(())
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
    let origin = death.map(|it| it.queue);
    let identity = identity(row.descriptor.message_id, &data, origin.as_ref());
    Ok((
        queue,
        identity,
        ExportedMessage {
            record: record.into(),
            data: data.into(),
        },
    ))
}

/// How many of each message are on a queue.
async fn present_on(
    connected: &Connected,
    queue: &QueueName,
) -> Result<BTreeMap<Identity, u64>, Failure> {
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
                .entry(identity(
                    id.unwrap_or_default(),
                    &message.data,
                    origin.as_ref(),
                ))
                .or_default() += 1;
        }
    }
    Ok(present)
}
