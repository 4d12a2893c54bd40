//! Commands that run to their end, and command lines as one would type them.

use std::ffi::OsStr;
use std::io::{self, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};

use crate::Result;

/// Runs a command to its end with `input` on stdin. Returns its output, or all that it printed and how it ended.
pub fn run(command: &mut Command, input: &str) -> Result<String> {
    let stdin = if input.is_empty() {
        Stdio::null()
    } else {
        Stdio::piped()
    };
    command
        .stdin(stdin)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().map_err(|e| failed(command, &e))?;
    // In a thread, because the command may print more than a pipe holds before it has read everything.
    let writer = child.stdin.take().map(|mut stdin| {
        let input = input.to_owned();
        std::thread::spawn(move || stdin.write_all(input.as_bytes()))
    });
    let output = child.wait_with_output().map_err(|e| failed(command, &e))?;
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    if !output.status.success() {
        let (line, status) = (command_line(command), output.status);
        return Err(format!("{out}{err}{line} ended with {status}"));
    }
    if let Some(writer) = writer {
        let written = writer.join().map_err(|_| "the writer panicked")?;
        written.map_err(|e| failed(command, &e))?;
    }
    Ok(out.into_owned())
}

/// As [`run`], without input.
pub fn stdout(command: &mut Command) -> Result<String> {
    run(command, "")
}

/// Arguments as one would type them.
pub fn quote(arguments: impl IntoIterator<Item: AsRef<str>>) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=@,".contains(c);
    let quoted = arguments
        .into_iter()
        .map(|argument| match argument.as_ref() {
            plain if !plain.is_empty() && plain.chars().all(is_plain) => plain.to_owned(),
            other => format!("'{}'", other.replace('\'', r#"'"'"'"#)),
        });
    quoted.collect::<Vec<_>>().join(" ")
}

/// Splits a line at white space outside single and double quotes. It expands nothing.
pub(crate) fn words(line: &str) -> Vec<String> {
    let (mut words, mut word, mut open_quote) = (Vec::new(), None::<String>, None);
    for c in line.chars() {
        match (open_quote, c) {
            (None, '\'' | '"') => {
                open_quote = Some(c);
                word.get_or_insert_default();
            }
            (None, _) if c.is_whitespace() => words.extend(word.take()),
            _ if open_quote == Some(c) => open_quote = None,
            _ => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}

/// The program's name and its arguments.
pub fn command_line(command: &Command) -> String {
    let program = Path::new(command.get_program()).file_name();
    let words = program.into_iter().chain(command.get_args());
    quote(words.map(OsStr::to_string_lossy))
}

pub(crate) fn failed(command: &Command, error: &io::Error) -> String {
    format!("{}: {error}", command.get_program().display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_arguments_are_split_into_the_same_words() {
        let arguments = ["put", "", "two  words", "DESCR('it')", "\"", "$HOME"];
        assert_eq!(words(&quote(arguments)), arguments);
        assert_eq!(words(r#" -e  "A('b c')" "#), ["-e", "A('b c')"]);
    }
}
