//! From lines to commands: continuation, comments, semicolons.
//!
//! Source: IBM MQ, "MQSC input file syntax", "Building command scripts".

use crate::secrets::{HIDDEN, Secrets, begins_command};

/// Characters of a line.
pub const LINE_LENGTH_MAX: usize = 2048;

/// Bytes of a command after its lines are joined. Our own limit; the longest command of IBM MQ's table needs a third of it.
pub const COMMAND_LENGTH_MAX: usize = 65_536;

/// Why a command of a script cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ScriptError {
    /// A line is too long.
    #[error("line is longer than {LINE_LENGTH_MAX} characters")]
    LineTooLong,
    /// The command is too long.
    #[error("command is longer than {COMMAND_LENGTH_MAX} bytes")]
    CommandTooLong,
    /// The script ends where another line should follow. The command is not run: what is missing may change its meaning.
    #[error("command is not complete at the end of the input")]
    Incomplete,
}

/// Which lines of a script a command stands on.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Place {
    /// Where the part of a line begins in the command, in bytes, and the number of the line, counted from 1. Lines that give nothing
    /// have none, so that there are at most as many as bytes.
    parts: Vec<(usize, u64)>,
}

impl Place {
    /// A place on one line.
    #[must_use]
    pub fn at(line: u64) -> Self {
        Self {
            parts: vec![(0, line)],
        }
    }

    /// The line that it begins on.
    #[must_use]
    pub fn first_line(&self) -> u64 {
        self.parts.first().map_or(0, |(_, line)| *line)
    }

    /// The line with the last character before `position`, a [`SyntaxError::position`](crate::SyntaxError::position).
    #[must_use]
    pub fn line_of(&self, position: usize) -> u64 {
        self.last_line_where(|begin| begin < position)
    }

    /// The last line whose part begins where `is_before` says so, which is true up to some place in the command.
    #[must_use]
    pub fn last_line_where(&self, is_before: impl Fn(usize) -> bool) -> u64 {
        let count = self.parts.partition_point(|(begin, _)| is_before(*begin));
        let last = count.checked_sub(1).and_then(|at| self.parts.get(at));
        last.map_or(self.first_line(), |(_, line)| *line)
    }
}

/// What a line was.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FedLine {
    /// The number of the command that starts on this line, counted from 1; none for comments, blank lines and continuations.
    pub number: Option<u64>,
    /// The commands that end on this line. More than one if semicolons separate them.
    pub commands: Vec<Result<String, ScriptError>>,
    /// Where each of them stands.
    pub places: Vec<Place>,
}

/// Reads a script line by line.
#[derive(Debug, Default)]
pub struct ScriptReader {
    pending: Option<Pending>,
    started: u64,
    lines: u64,
    /// The last command ended inside a password, so the text up to the next verb may be the rest of it.
    in_secret: bool,
}

#[derive(Debug)]
struct Pending {
    text: String,
    quoted: bool,
    refused: Option<ScriptError>,
    place: Place,
    /// The line before ended in `+`: blanks at the start of the next do not count.
    skip_blanks: bool,
}

impl Pending {
    fn new(line: u64) -> Self {
        Self {
            text: String::new(),
            quoted: false,
            refused: None,
            place: Place::at(line),
            skip_blanks: true,
        }
    }

    fn push(&mut self, part: &str, line: u64) {
        if self.text.len().saturating_add(part.len()) > COMMAND_LENGTH_MAX {
            self.refused.get_or_insert(ScriptError::CommandTooLong);
            self.text.clear();
        }
        if self.refused.is_none() && !part.is_empty() {
            if !self.text.is_empty() {
                self.place.parts.push((self.text.len(), line));
            }
            self.text.push_str(part);
        }
    }

    /// Adds the command to what the line was, if there is one.
    fn finish(self, fed: &mut FedLine, in_secret: &mut bool) {
        let command = match self.refused {
            Some(error) => Err(error),
            None if self.text.trim_matches(is_blank).is_empty() => return,
            None if *in_secret && !begins_command(&self.text) => Ok(HIDDEN.to_owned()),
            None => {
                *in_secret = Secrets::of(&self.text).is_unbounded();
                Ok(self.text)
            }
        };
        fed.commands.push(command);
        fed.places.push(self.place);
    }
}

const fn is_blank(c: char) -> bool {
    c == ' ' || c == '\t'
}

impl ScriptReader {
    /// Before the first line.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Whether a command has begun and goes on in the next line.
    #[must_use]
    pub const fn is_continued(&self) -> bool {
        self.pending.is_some()
    }

    /// Takes the next line, without its line end.
    pub fn feed(&mut self, line: &str) -> FedLine {
        let line = line.strip_suffix('\r').unwrap_or(line);
        let line = if self.lines == 0 {
            line.strip_prefix('\u{feff}').unwrap_or(line)
        } else {
            line
        };
        self.lines = self.lines.saturating_add(1);
        let mut fed = FedLine {
            number: None,
            commands: Vec::new(),
            places: Vec::new(),
        };
        if line.starts_with('*') || line.trim_matches(is_blank).is_empty() {
            return fed;
        }
        let too_long = line.len() > LINE_LENGTH_MAX && line.chars().count() > LINE_LENGTH_MAX;
        let trimmed = line.trim_end_matches(is_blank);
        let (body, goes_on, skip_blanks) = match trimmed.as_bytes().last() {
            Some(b'+') => (trimmed.get(..trimmed.len().saturating_sub(1)), true, true),
            Some(b'-') => (trimmed.get(..trimmed.len().saturating_sub(1)), true, false),
            Some(_) | None => (Some(line), false, false),
        };
        let mut rest = body.unwrap_or_default();
        let mut pending = match self.pending.take() {
            Some(pending) => pending,
            None => {
                self.started = self.started.saturating_add(1);
                fed.number = Some(self.started);
                Pending::new(self.lines)
            }
        };
        if pending.skip_blanks {
            rest = rest.trim_start_matches(is_blank);
        }
        loop {
            if too_long {
                pending.refused.get_or_insert(ScriptError::LineTooLong);
            }
            let quoted = &mut pending.quoted;
            let end = rest.char_indices().find(|(_, c)| {
                *quoted ^= *c == '\'';
                *c == ';' && !*quoted
            });
            let Some((at, _)) = end else {
                pending.push(rest, self.lines);
                break;
            };
            pending.push(rest.get(..at).unwrap_or_default(), self.lines);
            pending.finish(&mut fed, &mut self.in_secret);
            pending = Pending::new(self.lines);
            rest = rest.get(at.saturating_add(1)..).unwrap_or_default();
            rest = rest.trim_start_matches(is_blank);
            if rest.is_empty() {
                return fed;
            }
            self.started = self.started.saturating_add(1);
        }
        if goes_on {
            pending.skip_blanks = skip_blanks;
            self.pending = Some(pending);
        } else {
            pending.finish(&mut fed, &mut self.in_secret);
        }
        fed
    }

    /// The end of the input.
    ///
    /// # Errors
    /// [`ScriptError::Incomplete`] if a command goes on in a line that is not there.
    pub fn finish(&mut self) -> Result<(), ScriptError> {
        match self.pending.take() {
            Some(_) => Err(ScriptError::Incomplete),
            None => Ok(()),
        }
    }
}
