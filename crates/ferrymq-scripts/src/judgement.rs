//! What would become of each command of a script that was written for another queue manager.

use ferrymq_mqsc::{Statement, consequence, remedy, skipped_template};
use ferrymq_objects::NoEffect;
use ferrymq_objects::word_enum;
use ferrymq_types::{ReasonCode, mqrccf};

use crate::authentication::authentication_warning;
use crate::failure_rule::NOT_FOUND;
use crate::rehearsal::{Rehearsal, ScriptCommand};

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

word_enum!(pub Verdict: "accepted" = Accepted, "ignored" = Ignored, "unsupported" = Unsupported, "wrong" = Wrong);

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

/// Whether an import or a startup script passes over a command that fails with `reason`: a `DISPLAY` that finds nothing, or the start of
/// a listener or service, which FerryMQ only stores.
#[must_use]
pub fn is_ignorable(statement: &Statement, reason: ReasonCode) -> bool {
    if let Statement::NotSupported { what } = statement {
        matches!(what.as_str(), "START SERVICE" | "STOP SERVICE")
    } else if let Statement::StartListener { .. } = statement {
        reason == mqrccf::COMMAND_FAILED
    } else {
        matches!(
            statement,
            Statement::Display(_) | Statement::DisplayAuthorities(_)
        ) && NOT_FOUND.contains(&reason)
    }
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
            Ok(statement @ Statement::NotSupported { what }) => {
                if let Some(warning) = skipped_template(what) {
                    return judged(command.line, Verdict::Ignored, vec![warning.text]);
                }
                let verdict = if is_ignorable(statement, mqrccf::COMMAND_FAILED) {
                    Verdict::Ignored
                } else {
                    Verdict::Unsupported
                };
                let remarks = std::iter::once(what.as_str()).chain(remedy(what));
                return judged(command.line, verdict, remarks.map(str::to_owned).collect());
            }
            Ok(Statement::StartListener { .. }) => {
                let why = "a node listens on listen.mq of its configuration";
                return judged(command.line, Verdict::Ignored, vec![why.to_owned()]);
            }
            Ok(statement) => statement,
            Err(unreadable) => {
                let why = vec![unreadable.why.clone()];
                return judged(unreadable.line, Verdict::Wrong, why);
            }
        };
        if let Err(answer) = self.attempt(statement) {
            return judged(command.line, Verdict::Wrong, answer.lines);
        }
        let action = statement.action();
        if let Some(warning) =
            action.and_then(|it| authentication_warning(self.queue_manager(), &it))
        {
            return judged(command.line, Verdict::Unsupported, vec![warning.text]);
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
