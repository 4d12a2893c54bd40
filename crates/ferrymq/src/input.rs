//! What is typed or piped in.

use std::fs::File;
use std::io::{self, BufRead, IsTerminal as _, Read as _};

use bytes::Bytes;
use ferrymq_types::{MESSAGE_LENGTH_MAX, MessageDescriptor};
use tokio::process::Command;
use tokio::sync::mpsc;

use crate::failure::{Failure, cannot};
use crate::output::Output;

/// Whether a person types.
pub(crate) fn is_terminal() -> bool {
    io::stdin().is_terminal()
}

/// Lines of stdin, without their line ends, read by a thread of its own: a terminal has no other way to be waited for and
/// given up. At most so many are read ahead.
pub(crate) fn lines(ahead: usize) -> mpsc::Receiver<Result<Vec<u8>, Failure>> {
    let (sender, receiver) = mpsc::channel(ahead);
    tokio::task::spawn_blocking(move || {
        let mut stdin = io::stdin().lock();
        while let Some(line) = next_line(&mut stdin).transpose() {
            let failed = line.is_err();
            if sender.blocking_send(line).is_err() || failed {
                return;
            }
        }
    });
    receiver
}

/// The next line of stdin and no more: what comes after it is read by others.
pub(crate) async fn line() -> Result<Option<Vec<u8>>, Failure> {
    let reading = tokio::task::spawn_blocking(|| next_line(&mut io::stdin().lock()));
    reading
        .await
        .map_err(|error| Failure::System(format!("cannot read stdin: {error}")))?
}

/// The next line without its line end; `None` at the end.
pub(crate) fn next_line(from: &mut impl BufRead) -> Result<Option<Vec<u8>>, Failure> {
    let mut line = Vec::new();
    let limit = u64::from(MESSAGE_LENGTH_MAX) + 1;
    let read = from.take(limit).read_until(b'\n', &mut line);
    if read.map_err(|error| Failure::System(format!("cannot read input: {error}")))? == 0 {
        return Ok(None);
    }
    if line.last() == Some(&b'\n') {
        line.pop();
    } else if line.len() as u64 == limit {
        let text = format!("a line of the input is longer than {MESSAGE_LENGTH_MAX} bytes");
        return Err(Failure::Usage(text));
    }
    Ok(Some(line))
}

/// All of stdin.
pub(crate) async fn all() -> Result<Vec<u8>, Failure> {
    let reading = tokio::task::spawn_blocking(|| at_most_one_message("stdin", io::stdin().lock()));
    reading
        .await
        .map_err(|error| Failure::System(format!("cannot read stdin: {error}")))?
}

/// Asks, and returns whether the user types `expected`.
pub(crate) fn confirms(output: &Output, question: &str, expected: &str) -> Result<bool, Failure> {
    output.ask(question);
    let mut line = String::new();
    io::stdin()
        .read_line(&mut line)
        .map_err(|error| Failure::System(format!("cannot read the confirmation: {error}")))?;
    Ok(line.trim() == expected)
}

/// The data of an argument that is `TEXT`, `@FILE` or `-`, and the format that such data has.
pub(crate) async fn body(argument: &str) -> Result<(Bytes, &'static str), Failure> {
    let (data, format) = match argument.strip_prefix('@') {
        Some(path) => (
            at_most_one_message(path, open(path)?)?,
            MessageDescriptor::FORMAT_NONE,
        ),
        None if argument == "-" => (all().await?, MessageDescriptor::FORMAT_NONE),
        None => (argument.into(), MessageDescriptor::FORMAT_STRING),
    };
    Ok((data.into(), format))
}

/// Lets the user change `data` in a file that only its owner can read, and that is removed afterwards.
pub(crate) async fn edit(editor: &str, data: &[u8], suffix: &str) -> Result<Vec<u8>, Failure> {
    let draft = tempfile::NamedTempFile::with_suffix(suffix);
    let draft = draft.map_err(cannot("create a file in", &std::env::temp_dir()))?;
    std::fs::write(&draft, data).map_err(cannot("write", draft.path()))?;
    let mut words = editor.split_whitespace();
    let program = words.next().unwrap_or(editor);
    let status = Command::new(program).args(words).arg(draft.path()).status();
    let status = status.await.map_err(cannot("start", program.as_ref()))?;
    if !status.success() {
        return Err(Failure::System(format!("{program} ended with {status}")));
    }
    std::fs::read(&draft).map_err(cannot("read", draft.path()))
}

/// The file of an argument that is `@FILE`.
pub(crate) fn open(path: &str) -> Result<File, Failure> {
    File::open(path).map_err(|error| Failure::Usage(format!("cannot open {path}: {error}")))
}

/// All of a file, or of stdin, as long as it can be one message.
fn at_most_one_message(name: &str, from: impl io::Read) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    from.take(u64::from(MESSAGE_LENGTH_MAX) + 1)
        .read_to_end(&mut bytes)
        .map_err(|error| Failure::Usage(format!("cannot read {name}: {error}")))?;
    if bytes.len() as u64 > u64::from(MESSAGE_LENGTH_MAX) {
        let text = format!("{name} is longer than {MESSAGE_LENGTH_MAX} bytes");
        return Err(Failure::Usage(text));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_keep_their_bytes_and_the_last_needs_no_end() {
        let mut input: &[u8] = b"a\r\n\n\xff";
        let mut next = || next_line(&mut input).unwrap();
        assert_eq!(next().as_deref(), Some(&b"a\r"[..]));
        assert_eq!(next().as_deref(), Some(&b""[..]));
        assert_eq!(next().as_deref(), Some(&b"\xff"[..]));
        assert_eq!(next(), None);
    }
}
