//! What would become of each command of a script that was written for another queue manager.

use ferrymq_objects::NoEffect;

use crate::dumps::skipped_template;
use crate::rehearsal::{Rehearsal, ScriptCommand};
use crate::remarks::consequence;
use crate::statement::Statement;

/// What would become of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Verdict {
    /// It does here what it does there; perhaps without some of its attributes.
    Accepted,
    /// It is taken, kept and shown, and has no effect.
    Ignored,
    /// There is no such thing here.
    Unsupported,
    /// It cannot be read, or is refused.
    Wrong,
}

impl Verdict {
    /// Every verdict.
    pub const ALL: [Self; 4] = [
        Self::Accepted,
        Self::Ignored,
        Self::Unsupported,
        Self::Wrong,
    ];

    /// Its word.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::Ignored => "ignored",
            Self::Unsupported => "unsupported",
            Self::Wrong => "wrong",
        }
    }
}

/// A command with what would become of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Judgement {
    /// The line to look at, counted from 1: where the command begins, or the one with the word that is wrong.
    pub line: u64,
    /// What would become of it.
    pub verdict: Verdict,
    /// Why; of an accepted command what of it has no effect.
    pub remarks: Vec<String>,
}

impl Rehearsal {
    /// Judges a command and, if it changes definitions, changes them.
    pub fn judge(&mut self, command: &ScriptCommand) -> Judgement {
        let judged = |line, verdict, remarks| Judgement {
            line,
            verdict,
            remarks,
        };
        let statement = match &command.statement {
            Ok(Statement::NotSupported { what }) => {
                return match skipped_template(what) {
                    Some(warning) => judged(command.line, Verdict::Ignored, vec![warning.text]),
                    None => judged(command.line, Verdict::Unsupported, vec![what.clone()]),
                };
            }
            Ok(statement) => statement,
            Err(unreadable) => {
                let why = vec![unreadable.why.clone()];
                return judged(unreadable.line, Verdict::Wrong, why);
            }
        };
        if let Err(answer) = statement.check_against(self.queue_manager()) {
            return judged(command.line, Verdict::Wrong, answer.lines);
        }
        if let Some(action) = statement.action()
            && let Err(error) = self.apply(action)
        {
            return judged(command.line, Verdict::Wrong, vec![error.message().text]);
        }
        let verdict = if statement.is_in_vain() {
            Verdict::Ignored
        } else {
            Verdict::Accepted
        };
        let remark =
            |(what, no_effect): (&str, NoEffect)| format!("{what} {}", consequence(no_effect.why));
        let cipher_spec = statement
            .unsupported_cipher_spec()
            .map(|warning| warning.text);
        let remarks = statement
            .in_vain()
            .into_iter()
            .map(remark)
            .chain(cipher_spec)
            .collect();
        judged(command.line, verdict, remarks)
    }
}
