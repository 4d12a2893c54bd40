//! Making and printing a [`Problem`], for the nodes that find some and the clients that find the others.

use std::cmp::Reverse;
use std::fmt;

use crate::admin_v1::Problem;

/// A queue is nearly full from this share of `MAXDEPTH` on: the default of `QDEPTHHI`.
pub const HIGH_PERCENT: u64 = 80;

/// A disk with less room is a problem.
pub const DISK_LOW_BYTES: u64 = 2 << 30;

/// How bad a problem is, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Messages cannot move, applications cannot connect, or a node or replica is lost.
    Critical,
    /// Something needs an operator soon, or may be intended.
    Warning,
    /// All works, but one failure would be worse than it need be.
    Risk,
}

impl Severity {
    /// As `Problem.severity` has it.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
            Self::Risk => "risk",
        }
    }
}

/// A problem that names no object yet.
#[must_use]
pub fn problem(kind: &str, severity: Severity, title: String) -> Problem {
    Problem {
        kind: kind.to_owned(),
        severity: severity.word().to_owned(),
        title,
        ..Problem::default()
    }
}

impl Problem {
    /// Adds the cause, and the remedy in words. Neither ends with a full stop.
    #[must_use]
    pub fn because(mut self, cause: impl fmt::Display, remedy: impl fmt::Display) -> Self {
        (self.cause, self.remedy) = (cause.to_string(), remedy.to_string());
        self
    }

    /// Adds the command that ends it.
    #[must_use]
    pub fn ended_by(mut self, command: impl Into<String>) -> Self {
        self.command = command.into();
        self
    }

    /// Its severity. One that a later release has added is a warning.
    #[must_use]
    pub fn level(&self) -> Severity {
        let mut known = [Severity::Critical, Severity::Risk].into_iter();
        let found = known.find(|it| it.word() == self.severity);
        found.unwrap_or(Severity::Warning)
    }

    /// Sorts by severity; then those of nodes, of whole queue managers, and with the most messages come first.
    #[must_use]
    pub fn rank(&self) -> (Severity, bool, bool, Reverse<u64>) {
        (
            self.level(),
            !self.queue_manager.is_empty(),
            self.is_of_object(),
            Reverse(self.messages),
        )
    }

    /// Whether it concerns a queue, a quota or a channel, which a restart of its node would not help.
    #[must_use]
    pub fn is_of_object(&self) -> bool {
        !(self.queue.is_empty() && self.channel.is_empty()) || self.kind == "quota"
    }

    /// The same for as long as the problem lasts.
    #[must_use]
    pub fn key(&self) -> [&str; 6] {
        let subject = if self.channel.is_empty() {
            &self.subject
        } else {
            ""
        };
        [
            &self.queue_manager,
            &self.node,
            &self.kind,
            &self.queue,
            &self.channel,
            subject,
        ]
    }
}

/// One line with everything.
impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !(self.queue.is_empty() && self.channel.is_empty()) {
            write!(f, "{}: ", self.queue_manager)?;
        }
        f.write_str(&self.title)?;
        let is_sentence = self.cause.starts_with(char::is_uppercase);
        for (before, part) in [
            (if is_sentence { ". " } else { ": " }, &self.cause),
            (". ", &self.remedy),
            (". Run: ", &self.command),
        ] {
            if !part.is_empty() {
                write!(f, "{before}{part}")?;
            }
        }
        Ok(())
    }
}
