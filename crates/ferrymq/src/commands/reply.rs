//! `ferrymq reply`: each request is got and its reply is put in one unit of work: both, or neither.

use std::io::{self, Read as _, Write as _};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use ferrymq_client::{ConnectionError, Get, Transaction, reply_to, wire};
use ferrymq_operations::id_text;
use ferrymq_types::{MESSAGE_LENGTH_MAX, MessageDescriptor, ReasonCode};

use crate::cli::{ReplyArgs, ReplyWith};
use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::output::plural;

/// How long to wait after a request that had to be backed out: it comes again at once, until the queue's BOTHRESH takes it away.
const PAUSE_AFTER_BACKOUT: Duration = Duration::from_secs(1);

/// What became of requests.
#[derive(Debug, Default)]
struct Tally {
    replied: u64,
    backed_out: u64,
    in_doubt: u64,
}

impl Tally {
    fn total(&self) -> u64 {
        self.replied
            .saturating_add(self.backed_out)
            .saturating_add(self.in_doubt)
    }

    fn words(&self) -> String {
        format!(
            "{} answered, {} backed out",
            plural(self.replied, "request"),
            self.backed_out
        )
    }
}

pub(crate) async fn run(invocation: &mut Invocation, args: ReplyArgs) -> Result<(), Failure> {
    let (connection, _) = invocation.open().await?;
    let open = wire::OpenCall {
        queue: args.queue.to_string(),
        input: wire::InputUse::Shared.into(),
        selector: args.selector.clone().unwrap_or_default(),
        ..wire::OpenCall::default()
    };
    let queue = connection.open(open).await?;
    let get = wire::GetRequest {
        // A command reads text in UTF-8; an echo gives back what came.
        convert: args.with.exec.as_ref().map(|_| wire::Conversion::default()),
        ..Get::default()
            .wait(args.wait.unwrap_or(Duration::MAX))
            .into()
    };
    let mut tally = Tally::default();
    let mut last_failure = None;
    while !args.count.is_reached_by(tally.total()) {
        let mut transaction = connection.transaction();
        let Some(request) = transaction.get_from(&queue, get.clone()).await? else {
            break;
        };
        let id = id_text(&request.descriptor.clone().unwrap_or_default().message_id);
        let (result, backouts) = match answer(&mut transaction, request, &args.with).await {
            Ok(()) => (
                transaction.commit().await.map_err(Failure::from),
                Vec::new(),
            ),
            Err(failure) => {
                let backouts = transaction.back_out(&failure.sentence()).await?;
                (Err(failure), backouts)
            }
        };
        match result {
            Ok(()) => {
                tally.replied = tally.replied.saturating_add(1);
                if invocation.output.is_text() {
                    invocation.output.line(&id)?;
                } else {
                    let document =
                        serde_json::json!({"request_id": id, "queue": args.queue.as_str()});
                    invocation.output.record(&document)?;
                }
                invocation.output.flush()?;
            }
            Err(Failure::Connection(error))
                if matches!(*error, ConnectionError::BackedOut { .. }) =>
            {
                invocation
                    .output
                    .remark(&format!("request {id} will be delivered again: {error}"));
            }
            Err(failure) if failure.reason() == Some(ReasonCode::IN_DOUBT) => {
                tally.in_doubt = tally.in_doubt.saturating_add(1);
                invocation
                    .output
                    .remark(&format!("request {id}: {}", failure.sentence()));
                last_failure = Some(failure);
            }
            Err(failure) => {
                tally.backed_out = tally.backed_out.saturating_add(1);
                invocation.output.remark(&format!(
                    "request {id} backed out: {}",
                    failure.text("reply")
                ));
                for backout in backouts {
                    invocation
                        .output
                        .remark(&format!("request {id}: {}", backout.text));
                }
                last_failure = Some(failure);
                if !args.count.is_reached_by(tally.total()) {
                    tokio::time::sleep(PAUSE_AFTER_BACKOUT).await;
                }
            }
        }
        invocation.done = Some(tally.words());
    }
    connection.close().await;
    match last_failure {
        Some(failure) if tally.replied == 0 => Err(failure),
        Some(failure) => Err(failure.after(tally.words())),
        None if tally.replied == 0 => Err(Failure::NoMessage),
        None => Ok(()),
    }
}

/// Makes the reply to a request and puts it in the unit of work.
async fn answer(
    transaction: &mut Transaction,
    mut request: wire::Message,
    with: &ReplyWith,
) -> Result<(), Failure> {
    let descriptor = request.descriptor.clone().unwrap_or_default();
    let data = match (&with.text, &with.exec) {
        (Some(text), _) => text_message(Bytes::copy_from_slice(text.as_bytes())),
        (None, Some(command)) => {
            let command = command.clone();
            let output = tokio::task::spawn_blocking(move || execute(&command, request.data));
            let output = output
                .await
                .map_err(|error| Failure::System(format!("cannot run the command: {error}")))??;
            text_message(output.into())
        }
        (None, None) => {
            let echoed = &mut request.descriptor.get_or_insert_default().properties;
            // The ids and the reply address of an AMQP request are not those of its reply.
            if echoed
                .iter()
                .any(|it| it.name == ferrymq_types::AMQP_PROPERTY)
            {
                echoed.retain(|it| !matches!(&*it.name, "jms.Mid" | "jms.Cid" | "jms.Rto"));
            }
            request
        }
    };
    let Some(put) = reply_to(&descriptor, data) else {
        let reason = ReasonCode::MISSING_REPLY_TO_Q;
        let meaning = reason.meaning().unwrap_or_default();
        return Err(Failure::System(format!("{reason}: {meaning}")));
    };
    transaction.put(put).await?;
    Ok(())
}

/// Text if it is some.
fn text_message(data: Bytes) -> wire::Message {
    let format = if core::str::from_utf8(&data).is_ok() {
        MessageDescriptor::FORMAT_STRING
    } else {
        MessageDescriptor::FORMAT_NONE
    };
    wire::Message {
        descriptor: Some(wire::MessageDescriptor {
            format: format.to_owned(),
            ..wire::MessageDescriptor::default()
        }),
        data,
    }
}

/// Runs a shell command with the data on stdin. Returns what it writes to stdout, at most as much as a message holds.
fn execute(command: &str, data: Bytes) -> Result<Vec<u8>, Failure> {
    let failed = |error: io::Error| Failure::System(format!("cannot run `{command}`: {error}"));
    let mut child = Command::new("sh")
        .args(["-c", command])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(failed)?;
    let (stdin, stdout) = (child.stdin.take(), child.stdout.take());
    // By a thread of its own: a command may write before it has read everything.
    let writer = thread::spawn(
        move || match stdin.map(|mut stdin| stdin.write_all(&data)) {
            // It need not read what it has no use for.
            Some(Err(error)) if error.kind() != io::ErrorKind::BrokenPipe => Err(error),
            Some(Ok(()) | Err(_)) | None => Ok(()),
        },
    );
    let limit = u64::from(MESSAGE_LENGTH_MAX);
    let mut output = Vec::new();
    let read = match stdout {
        Some(stdout) => stdout
            .take(limit.saturating_add(1))
            .read_to_end(&mut output),
        None => Ok(0),
    };
    if read.is_err() || output.len() as u64 > limit {
        child.kill().map_err(failed)?;
    }
    let status = child.wait().map_err(failed)?;
    let written = writer
        .join()
        .unwrap_or_else(|_| Err(io::Error::other("the thread that writes its input failed")));
    read.map_err(failed)?;
    if output.len() as u64 > limit {
        let text = format!("the output of `{command}` exceeds the message limit of {limit} bytes");
        return Err(Failure::System(text));
    }
    if !status.success() {
        return Err(Failure::System(format!("`{command}` ended with {status}")));
    }
    written.map_err(failed)?;
    Ok(output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_gets_the_request_and_says_the_reply() {
        let run = |command: &str, data: &'static [u8]| execute(command, Bytes::from_static(data));
        assert_eq!(run("tr a-z A-Z", b"abc").expect("it runs"), b"ABC");
        assert_eq!(run("true", &[7; 1_000_000]).expect("it reads nothing"), b"");
        let failure = run("echo x; exit 3", b"").expect_err("it fails");
        assert!(failure.text("reply").contains("exit status: 3"));
    }

    #[test]
    fn a_large_request_passes_through_a_command() {
        let data = vec![b'x'; 3_000_000];
        let output = execute("cat", data.clone().into()).expect("it runs");
        assert!(output == data);
    }
}
