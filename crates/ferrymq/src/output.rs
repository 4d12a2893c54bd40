//! Where answers and remarks go: stdout has the answer and nothing else.

use std::borrow::Cow;
use std::fmt::Display;
use std::io::{self, BufWriter, IsTerminal as _, Stdout, Write as _};

use serde::Serialize;

use crate::cli::{Color, Format, GlobalOptions};
use crate::failure::Failure;
use crate::layout::Table;
use crate::printable::{printable, printable_lines};

/// The answer (stdout) and the remarks (stderr) of a command.
#[derive(Debug)]
pub(crate) struct Output {
    out: BufWriter<Stdout>,
    format: Format,
    quiet: bool,
    color: bool,
    terminal: bool,
}

impl Output {
    pub(crate) fn new(options: &GlobalOptions, no_color: bool) -> Self {
        let color = match options.color {
            Color::Auto => io::stderr().is_terminal() && !no_color,
            Color::Always => true,
            Color::Never => false,
        };
        Self {
            out: BufWriter::new(io::stdout()),
            format: options.output,
            quiet: options.quiet,
            color,
            terminal: io::stdout().is_terminal(),
        }
    }

    pub(crate) fn is_text(&self) -> bool {
        self.format == Format::Text
    }

    /// Whether only errors are said.
    pub(crate) fn is_quiet(&self) -> bool {
        self.quiet
    }

    /// Whether a person sees the answer.
    pub(crate) fn is_terminal(&self) -> bool {
        self.terminal
    }

    /// A line of the answer. What came from applications may be in it: nothing of that is obeyed by a terminal.
    pub(crate) fn line(&mut self, text: &str) -> Result<(), Failure> {
        self.exact(&printable(text))
    }

    /// Lines of the answer, each as by [`Output::line`].
    pub(crate) fn lines(
        &mut self,
        lines: impl IntoIterator<Item: AsRef<str>>,
    ) -> Result<(), Failure> {
        lines
            .into_iter()
            .try_for_each(|line| self.line(line.as_ref()))
    }

    /// The whole answer: a line for a person, or a document for a program.
    pub(crate) fn answer(&mut self, text: &str, document: &impl Serialize) -> Result<(), Failure> {
        if self.is_text() {
            self.line(text)
        } else {
            self.document(document)
        }
    }

    /// Text of our own, or for a program, as it is.
    pub(crate) fn exact(&mut self, text: &str) -> Result<(), Failure> {
        writeln!(self.out, "{text}").map_err(Failure::Output)
    }

    /// Bytes of the answer, as they are.
    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        self.out.write_all(bytes).map_err(Failure::Output)
    }

    /// The whole answer as one JSON document.
    pub(crate) fn document(&mut self, answer: &impl Serialize) -> Result<(), Failure> {
        let text = match self.format {
            Format::Text | Format::Json => serde_json::to_string_pretty(answer),
            Format::Ndjson => serde_json::to_string(answer),
        };
        self.json(text)
    }

    fn json(&mut self, text: serde_json::Result<String>) -> Result<(), Failure> {
        let text = text.map_err(|error| Failure::Output(error.into()))?;
        self.exact(&escaped(&text))
    }

    /// One of several answers, as a line of JSON.
    pub(crate) fn record(&mut self, answer: &impl Serialize) -> Result<(), Failure> {
        self.json(serde_json::to_string(answer))
    }

    /// Rows of a table: in columns under a heading on a terminal, else separated by tabs and without a heading.
    pub(crate) fn table(&mut self, heading: &[&str], rows: &[Vec<String>]) -> Result<(), Failure> {
        let lines = table_lines(heading, rows, self.terminal);
        lines.iter().try_for_each(|line| self.exact(line))
    }

    /// More rows of a table whose heading was written.
    pub(crate) fn more_rows(
        &mut self,
        heading: &[&str],
        rows: &[Vec<String>],
    ) -> Result<(), Failure> {
        let lines = table_lines(heading, rows, self.terminal);
        for line in lines.iter().skip(usize::from(self.terminal)) {
            self.exact(line)?;
        }
        Ok(())
    }

    /// Writes out what is held back.
    pub(crate) fn flush(&mut self) -> Result<(), Failure> {
        self.out.flush().map_err(Failure::Output)
    }

    /// A remark on stderr; none with `-q`.
    pub(crate) fn remark(&self, text: &str) {
        if !self.quiet {
            to_stderr(&format!("ferrymq: {}", printable_lines(text)));
        }
    }

    /// A failure with several causes: a line for each, also with `-q`, or in JSON all in the message.
    pub(crate) fn refusal(&self, causes: &[String], conclusion: &str) -> Failure {
        if !self.is_text() {
            return Failure::System(format!("{conclusion}. {}", causes.join(". ")));
        }
        for cause in causes {
            to_stderr(&format!("ferrymq: {}", printable(cause)));
        }
        Failure::System(conclusion.to_owned())
    }

    /// Why the command failed.
    pub(crate) fn failure(&self, action: &str, failure: &Failure) {
        if failure.is_silent() {
            return;
        }
        if self.format != Format::Text {
            to_stderr(&escaped(&failure.json()));
            return;
        }
        let text = failure.text(action);
        match text.strip_prefix("ferrymq:") {
            Some(rest) if self.color => to_stderr(&format!("\u{1b}[31mferrymq:\u{1b}[0m{rest}")),
            Some(_) | None => to_stderr(&text),
        }
    }

    /// What asks, on stderr, without a line end.
    pub(crate) fn ask(&self, text: &str) {
        let mut stderr = io::stderr();
        // Where nobody reads, nothing can be said about it either.
        drop(write!(stderr, "{text}").and_then(|()| stderr.flush()));
    }
}

impl Table {
    pub(crate) fn print(&self, output: &mut Output) -> Result<(), Failure> {
        output.table(&self.heading, &self.rows)
    }
}

/// A line on stderr. Where nobody reads, nothing can be said about it either.
pub(crate) fn to_stderr(text: &str) {
    drop(writeln!(io::stderr(), "{text}"));
}

/// JSON that says the same without the control characters that JSON leaves as they are: they are in its strings alone.
fn escaped(json: &str) -> Cow<'_, str> {
    let is_left = |c: char| ('\u{7f}'..='\u{9f}').contains(&c);
    if !json.contains(is_left) {
        return Cow::Borrowed(json);
    }
    let mut text = String::with_capacity(json.len());
    for c in json.chars() {
        if is_left(c) {
            text.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            text.push(c);
        }
    }
    Cow::Owned(text)
}

fn table_lines(heading: &[&str], rows: &[Vec<String>], terminal: bool) -> Vec<String> {
    // A tab or a new line in a cell would make columns and rows of its own.
    let rows: Vec<Vec<String>> = rows
        .iter()
        .map(|row| row.iter().map(|cell| printable(cell)).collect())
        .collect();
    if !terminal {
        return rows.iter().map(|row| row.join("\t")).collect();
    }
    let heading: Vec<String> = heading.iter().map(|word| (*word).to_owned()).collect();
    let width = |column: usize| {
        let cells = rows
            .iter()
            .chain([&heading])
            .filter_map(|row| row.get(column));
        cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..heading.len()).map(width).collect();
    let line = |row: &Vec<String>| {
        let cells = row
            .iter()
            .zip(&widths)
            .map(|(cell, width)| format!("{cell:<width$}"));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    [&heading].into_iter().chain(&rows).map(line).collect()
}

/// A count with its noun: `1 message`, `2 messages`, `0 entries`.
pub(crate) fn plural(count: impl Display, noun: &str) -> String {
    match (count.to_string(), noun.strip_suffix("ry")) {
        (count, _) if count == "1" => format!("1 {noun}"),
        (count, Some(stem)) => format!("{count} {stem}ries"),
        (count, None) => format!("{count} {noun}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_count_of_one_is_singular() {
        assert_eq!(
            [0, 1, 11].map(|count| plural(count, "entry")),
            ["0 entries", "1 entry", "11 entries"]
        );
        assert_eq!(plural(2, "message"), "2 messages");
    }

    #[test]
    fn a_table_has_columns_on_a_terminal_and_tabs_elsewhere() {
        let row = |a: &str, b: &str| vec![a.to_owned(), b.to_owned()];
        let rows = [row("A.TO.B", "RUNNING"), row("X", "")];
        assert_eq!(
            table_lines(&["CHANNEL", "STATUS"], &rows, true),
            ["CHANNEL  STATUS", "A.TO.B   RUNNING", "X"]
        );
        assert_eq!(
            table_lines(&["CHANNEL", "STATUS"], &rows, false),
            ["A.TO.B\tRUNNING", "X\t"]
        );
    }

    #[test]
    fn what_applications_say_makes_no_columns_no_rows_and_no_colours() {
        let rows = [vec!["a\tb\n\u{1b}[31mc".to_owned(), "\u{9b}2Jd".to_owned()]];
        assert_eq!(table_lines(&["A", "B"], &rows, false), ["a b  [31mc\t 2Jd"]);
        assert_eq!(
            table_lines(&["A", "B"], &rows, true),
            ["A           B", "a b  [31mc   2Jd"]
        );
    }

    #[test]
    fn json_says_the_same_without_control_characters() {
        let said = "\u{9b}2J \u{7f} \u{1b} \u{fc}";
        let json = serde_json::to_string(said).unwrap();
        let escaped = escaped(&json);
        assert!(!escaped.contains(char::is_control), "{escaped:?}");
        assert_eq!(serde_json::from_str::<String>(&escaped).unwrap(), said);
    }
}
