//! `ferrymq get`: each message is removed in a unit of work that ends when it is written out, so that one that nobody
//! could read is back on its queue.

use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Write as _};
use std::path::Path;
use std::time::Duration;

use ferrymq_client::{Connection, QueueHandle, Transaction, wire};
use ferrymq_operations::{Message, id_text};
use ferrymq_types::ReasonCode;

use super::lines;
use crate::cli::GetArgs;
use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::message::{Decoding, Place, document};
use crate::output::{Output, plural};
use crate::parse::Count;

/// Messages of one unit of work: many share one sync, and few come again if it fails.
const BATCH: u64 = 256;

/// Messages up to this length are got together, in one round trip.
const SHORT_BYTES: u32 = 64 * 1024;

/// Files that may have the name of one message id, since ids need not be unique.
const SAME_NAME_MAX: u32 = 10_000;

pub(crate) async fn run(invocation: &mut Invocation, args: GetArgs) -> Result<(), Failure> {
    lines::check(args.lines, &invocation.output)?;
    let (connection, _) = invocation.open().await?;
    let result = Box::pin(get_all(invocation, &connection, None, &args)).await;
    connection.close().await;
    result
}

/// Gets and writes out as many messages as are asked for, or as there are.
pub(super) async fn get_all(
    invocation: &mut Invocation,
    connection: &Connection,
    queue: Option<&QueueHandle>,
    args: &GetArgs,
) -> Result<(), Failure> {
    let request = wire::GetRequest {
        queue: args.queue.to_string(),
        wait_ms: 0,
        message_id: args.id.clone().unwrap_or_default(),
        correlation_id: args.correl.clone().unwrap_or_default(),
        selector: args.selector.clone().unwrap_or_default(),
        length_max: 0,
        // UTF-8 by default.
        convert: (!args.no_convert).then(wire::Conversion::default),
        ..wire::GetRequest::default()
    };
    let getter = Getter {
        connection,
        queue,
        request,
        args,
    };
    let mut got: u64 = 0;
    // A stream goes on after a reconnect, but its exit status tells that messages may have been written twice.
    let mut repeated = None;
    let ended = loop {
        match getter.batch(invocation, got).await {
            Ok(0) => break repeated,
            Err(failure)
                if matches!(
                    failure.reason(),
                    Some(ReasonCode::BACKED_OUT | ReasonCode::IN_DOUBT)
                ) =>
            {
                invocation.output.remark(&format!(
                    "{}; the last messages written may be delivered again",
                    failure.sentence()
                ));
                if !matches!(args.count, Count::All) {
                    break Some(failure);
                }
                repeated = Some(failure);
            }
            Ok(more) => {
                got = got.saturating_add(more);
                invocation.done = Some(messages_got(got));
                if args.count.is_reached_by(got) {
                    break None;
                }
            }
            Err(failure) => break Some(failure),
        }
    };
    match (ended, args.count) {
        (Some(failure), _) if got == 0 => Err(failure),
        (Some(failure), _) => Err(failure.after(messages_got(got))),
        (None, _) if got == 0 => Err(Failure::NoMessage),
        (None, Count::Exactly(count)) if got < count => Err(Failure::Partly {
            done: messages_got(got),
            cause: None,
        }),
        (None, Count::Exactly(_) | Count::All) => Ok(()),
    }
}

fn messages_got(count: u64) -> String {
    format!("{} got", plural(count, "message"))
}

struct Getter<'a> {
    connection: &'a Connection,
    queue: Option<&'a QueueHandle>,
    request: wire::GetRequest,
    args: &'a GetArgs,
}

impl Getter<'_> {
    /// Gets and writes out messages of one unit of work, and commits it. Returns how many; 0 if there are none.
    async fn batch(&self, invocation: &mut Invocation, before: u64) -> Result<u64, Failure> {
        // Gets that search could overtake each other.
        let args = self.args;
        let mut together = args.selector.is_none() && args.correl.is_none() && args.id.is_none();
        let (transaction, got) = loop {
            let mut transaction = self.connection.transaction();
            let filled = self
                .fill(invocation, &mut transaction, before, together)
                .await;
            if let Ok(Some(got)) = filled {
                break (transaction, got);
            }
            // The messages are not at fault, so their backout counts stay. The first failure is the one to report.
            drop(transaction.release().await);
            filled?;
            together = false;
        };
        if self.args.rollback && got > 0 {
            for result in transaction.back_out(&self.args.cause).await? {
                invocation.output.remark(&format!(
                    "{} backed out: {}",
                    id_text(&result.message_id),
                    result.text
                ));
            }
        } else {
            transaction.commit().await?;
        }
        Ok(got)
    }

    /// `None`, with nothing written, if a get that was sent `together` with others was refused: they may have overtaken its message.
    async fn fill(
        &self,
        invocation: &mut Invocation,
        transaction: &mut Transaction,
        before: u64,
        together: bool,
    ) -> Result<Option<u64>, Failure> {
        let mut got: u64 = 0;
        // A message that is to fail has a unit of work of its own.
        let batch = if self.args.rollback { 1 } else { BATCH };
        while got < batch && !self.args.count.is_reached_by(before.saturating_add(got)) {
            // Only the first is waited for: others must not wait uncommitted.
            let wait = if got == 0 {
                self.args.wait
            } else {
                Duration::ZERO
            };
            let wait_ms = u32::try_from(wait.as_millis()).unwrap_or(u32::MAX);
            let response = match transaction
                .get_with(
                    self.queue,
                    wire::GetRequest {
                        wait_ms,
                        ..self.request.clone()
                    },
                )
                .await
            {
                // Commit the messages written so far. The commit or the next get reports the error.
                Err(_) if got > 0 => break,
                response => response?,
            };
            let Some(wire::get_response::Result::Message(message)) = response.result else {
                // Only an empty batch ends the command.
                if got == 0 && self.args.selector.is_some() {
                    invocation.output.remark(&format!(
                        "no further messages match ({} examined)",
                        response.examined
                    ));
                }
                break;
            };
            let more = if got == 0 && together && message.data.len() <= SHORT_BYTES as usize {
                let wanted =
                    (1..batch).take_while(|it| !self.args.count.is_reached_by(before + it));
                let request = wire::GetRequest {
                    length_max: SHORT_BYTES,
                    ..self.request.clone()
                };
                match transaction
                    .get_more(self.queue, request, wanted.count())
                    .await
                {
                    Ok(more) => more,
                    Err(_) => return Ok(None),
                }
            } else {
                Vec::new()
            };
            for message in [message].into_iter().chain(more) {
                self.write_out(invocation, transaction.queue_manager(), message)?;
                got = got.saturating_add(1);
            }
        }
        invocation.output.flush()?;
        Ok(Some(got))
    }

    fn write_out(
        &self,
        invocation: &mut Invocation,
        queue_manager: Option<&str>,
        message: wire::Message,
    ) -> Result<(), Failure> {
        let message = Message::new(message);
        if let Some(directory) = &self.args.out {
            let name = message.id();
            write_file(directory, &name, &message.data).map_err(|error| {
                Failure::System(format!(
                    "cannot write {name} in {}: {error}",
                    directory.display()
                ))
            })?;
        }
        let output = &mut invocation.output;
        if self.args.out.is_some() && output.is_text() {
            return output.line(&message.id());
        }
        if self.args.lines {
            return lines::write(output, &message);
        }
        let queue = self
            .queue
            .map_or_else(|| self.request.queue.clone(), QueueHandle::name);
        write_message(output, &queue, queue_manager, &message)
    }
}

/// Writes a message that was got: its data, or its document.
pub(super) fn write_message(
    output: &mut Output,
    queue: &str,
    queue_manager: Option<&str>,
    message: &Message,
) -> Result<(), Failure> {
    if !output.is_text() {
        let place = Place {
            queue,
            queue_manager: queue_manager.filter(|name| !name.is_empty()),
            ..Place::default()
        };
        return output.record(&document(place, message, Decoding::Readable));
    }
    output.bytes(&crate::message::printed_data(message))?;
    if output.is_terminal() {
        output.bytes(b"\n")?;
    }
    Ok(())
}

/// Writes a new file and makes it durable: after that its message is removed from the queue.
fn write_file(directory: &Path, name: &str, data: &[u8]) -> std::io::Result<()> {
    let mut number = 1u32;
    let mut file = loop {
        let path = match number {
            1 => directory.join(name),
            n => directory.join(format!("{name}-{n}")),
        };
        match OpenOptions::new().write(true).create_new(true).open(&path) {
            Ok(file) => break file,
            Err(error) if error.kind() == ErrorKind::AlreadyExists && number < SAME_NAME_MAX => {
                number = number.saturating_add(1);
            }
            Err(error) => return Err(error),
        }
    };
    file.write_all(data)?;
    file.sync_all()?;
    File::open(directory)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_file_is_overwritten() {
        let directory = tempfile::tempdir().unwrap();
        for data in ["a", "b", "c"] {
            write_file(directory.path(), "id", data.as_bytes()).unwrap();
        }
        let read = |name: &str| std::fs::read_to_string(directory.path().join(name)).unwrap();
        assert_eq!(
            (read("id"), read("id-2"), read("id-3")),
            ("a".into(), "b".into(), "c".into())
        );
    }
}
