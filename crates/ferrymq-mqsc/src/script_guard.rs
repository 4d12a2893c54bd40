//! A script continues after a refused command, except with commands that could then lose or expose messages.

use std::collections::BTreeSet;

use ferrymq_objects::OperatorMessage;
use ferrymq_types::{QueueName, ReasonCode, mqrccf};

use crate::{Answer, Remainder, Statement, is_interruption, may_be_move, parse};

/// Remembers the failures of a script that later commands must not pass over.
#[derive(Debug, Default)]
pub struct ScriptGuard {
    /// A later change may depend on the interrupted one, and would succeed once a failover has ended.
    interruption: Option<ReasonCode>,
    /// Queues on which a `MOVE` has left messages.
    unmoved: BTreeSet<QueueName>,
    /// The source of each `MOVE` that may be misspelt, and so stand for any queue. `None` for a syntax error.
    doubtful: BTreeSet<Option<QueueName>>,
}

impl ScriptGuard {
    /// Takes the answer to a command.
    pub fn note(&mut self, command: &str, reason: ReasonCode, lines: &[String]) {
        let has = |id| lines.iter().any(|line| line.starts_with(id));
        // A MOVE leaves locked messages, and those on the other members of a uniform cluster.
        let is_complete =
            reason == ReasonCode::NONE && Remainder::of_answer(lines) == Remainder::Nothing;
        if is_complete && self.unmoved.is_empty() {
            return;
        }
        let Ok(statement) = parse(command) else {
            if may_be_move(command) {
                self.doubtful.insert(None);
            }
            return;
        };
        // That is the answer of a former active replica.
        if is_change(&statement) && (is_interruption(reason) || has("AMQ8146E")) {
            self.interruption = Some(reason);
        }
        // A script that deletes the source has spelt it as meant, and may have run before.
        if let Statement::Delete { name, .. } = &statement
            && let Ok(queue) = QueueName::new(name)
        {
            self.doubtful.remove(&Some(queue));
        }
        if let Statement::MoveQueue { from, .. } = statement {
            // These answers show that the source exists.
            if reason == ReasonCode::NONE || has("FMQ8053E") || has("FMQ8316I") {
                self.doubtful.remove(&Some(from.clone()));
            } else {
                self.doubtful.insert(Some(from.clone()));
            }
            if is_complete {
                self.unmoved.remove(&from);
            } else {
                self.unmoved.insert(from);
            }
        }
    }

    /// Takes a command that was found invalid, and not sent.
    pub fn note_skipped(&mut self, command: &str) {
        self.note(command, mqrccf::COMMAND_FAILED, &[]);
    }

    /// Whether a change was interrupted.
    #[must_use]
    pub const fn is_interrupted(&self) -> bool {
        self.interruption.is_some()
    }

    /// The answer to a command that must not run.
    #[must_use]
    pub fn refusal(&self, command: &str) -> Option<Answer> {
        if self.interruption.is_none() && self.unmoved.is_empty() && self.doubtful.is_empty() {
            return None;
        }
        let statement = parse(command)
            .ok()
            .filter(|it| is_change(it) || matches!(it, Statement::StartChannel { .. }))?;
        let (reason, text) = if let Some(reason) = self.interruption {
            let text = format!(
                "Not run, because an earlier change was interrupted ({reason}). Check that one, and repeat the script from there."
            );
            (reason, text)
        } else {
            let queue = purged_queue(&statement)
                .filter(|it| !self.doubtful.is_empty() || self.unmoved.contains(it))?;
            let text = format!(
                "Not run, because an earlier MOVE may have left messages on {queue}. Move them, or run this command alone."
            );
            (ReasonCode::Q_NOT_EMPTY, text)
        };
        Some(not_run(text, reason))
    }
}

pub(crate) fn not_run(text: String, reason: ReasonCode) -> Answer {
    let id = "FMQ8317E";
    Answer::message(&OperatorMessage { id, text }, reason)
}

fn is_change(statement: &Statement) -> bool {
    statement.action().is_some()
        || matches!(
            statement,
            Statement::MoveQueue { .. } | Statement::ClearQueue { .. }
        )
}

/// Whether a command cannot be part of a plan, although later definitions may depend on it.
#[must_use]
pub const fn runs_alone(statement: &Statement) -> bool {
    match statement {
        Statement::Delete { purge: true, .. }
        | Statement::MoveQueue { .. }
        | Statement::ClearQueue { .. }
        | Statement::ClearTopic { .. }
        | Statement::StopChannel { .. }
        | Statement::ResetChannel { .. }
        | Statement::ResolveChannel { .. }
        | Statement::StopConnection { .. }
        | Statement::StopListener { .. }
        | Statement::Suspension { .. }
        | Statement::RemoveFromCluster { .. } => true,
        Statement::Define { .. }
        | Statement::Alter { .. }
        | Statement::AlterQueueManager { .. }
        | Statement::Delete { .. }
        | Statement::ChangeAuthorities { .. }
        | Statement::SetChannelRule { .. }
        | Statement::NotSupported { .. }
        | Statement::Display(_)
        | Statement::DisplayAuthorities(_)
        | Statement::DisplayRights(_)
        | Statement::CheckChannel { .. }
        | Statement::StartListener { .. }
        | Statement::StartChannel { .. }
        | Statement::PingChannel { .. }
        | Statement::PingQueueManager
        | Statement::RefreshSecurity
        | Statement::RefreshCluster
        | Statement::End => false,
    }
}

/// The queue whose messages a command discards.
#[must_use]
pub fn purged_queue(statement: &Statement) -> Option<QueueName> {
    if let Statement::ClearQueue { name } = statement {
        Some(name.clone())
    } else if let Statement::Delete {
        name, purge: true, ..
    } = statement
    {
        QueueName::new(name).ok()
    } else {
        None
    }
}

/// The queue whose messages a command discards or moves.
#[must_use]
pub fn emptied_queue(statement: &Statement) -> Option<QueueName> {
    if let Statement::MoveQueue { from, .. } = statement {
        return Some(from.clone());
    }
    purged_queue(statement)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOVE: &str = "MOVE QLOCAL(A) TOQLOCAL(B)";
    const LATER: [&str; 7] = [
        "CLEAR QLOCAL(A)",
        "DELETE QLOCAL(A) PURGE",
        "CLEAR QLOCAL(C)",
        "DELETE QLOCAL(A)",
        "DEFINE CHANNEL(C) CHLTYPE(SVRCONN)",
        "START CHANNEL(C)",
        "DISPLAY QLOCAL(A)",
    ];

    #[test]
    fn only_commands_that_depend_on_a_failure_are_refused() {
        let (done, full) = (ReasonCode::NONE, ReasonCode::Q_FULL);
        let locked = Answer::queue_moved(1, 1, None);
        let unknown = ReasonCode::UNKNOWN_OBJECT_NAME;
        let absent = ReasonCode::Q_MGR_NOT_AVAILABLE;
        for (earlier, count) in [
            (vec![(MOVE, done, "")], 0),
            (vec![(MOVE, full, "FMQ8053E")], 2),
            (vec![(MOVE, ReasonCode::Q_NOT_EMPTY, "FMQ8316I")], 2),
            (vec![(MOVE, unknown, "")], 3),
            (vec![(MOVE, unknown, ""), (LATER[1], unknown, "")], 2),
            (vec![("MOVE QLOCAL(TYPO) TOQLOCAL(B)", unknown, "")], 3),
            (vec![("MV QL(A) TOQLOCL(B)", mqrccf::COMMAND_FAILED, "")], 3),
            (vec![("MOV QL(A) TO(B)", mqrccf::COMMAND_FAILED, "")], 3),
            (vec![(MOVE, done, "FMQ9760W")], 2),
            (vec![(MOVE, done, locked.lines[1].as_str())], 2),
            (vec![(MOVE, full, ""), (MOVE, done, "")], 0),
            (vec![(MOVE, ReasonCode::STOPPING, "")], 6),
            (vec![(LATER[4], ReasonCode::NO_QUORUM, "")], 6),
            (vec![(LATER[4], ReasonCode::IN_DOUBT, "")], 6),
            (vec![(LATER[3], absent, "AMQ8146E")], 6),
            (vec![(LATER[3], absent, "FMQ9661E")], 0),
            (vec![(LATER[6], absent, "AMQ8146E")], 0),
        ] {
            let mut guard = ScriptGuard::default();
            for (command, reason, id) in &earlier {
                guard.note(command, *reason, &[(*id).to_owned()]);
            }
            let refused = LATER.into_iter().filter(|it| guard.refusal(it).is_some());
            assert_eq!(Vec::from_iter(refused), LATER[..count], "{earlier:?}");
        }
    }
}
