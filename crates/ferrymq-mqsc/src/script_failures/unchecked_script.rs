//! Protects leftovers for a caller who may not read the definitions.

use std::collections::BTreeSet;

use ferrymq_objects::{DeleteKind, ObjectKind};
use ferrymq_types::{QueueName, mqrccf};

use super::{Remainder, queue_to_empty};
use crate::script_guard::not_run;
use crate::{Answer, Statement, parse, runs_alone};

/// Refuses the first command that may expose leftovers, and all later changes, which may depend on it.
#[derive(Debug, Default)]
pub struct UncheckedScript {
    leftovers: BTreeSet<QueueName>,
    refusal: Option<Answer>,
}

impl UncheckedScript {
    /// Takes the result of each command in turn.
    pub fn note(&mut self, command: &str, remainder: Remainder) {
        if let Some(queue) = queue_to_empty(command) {
            self.leftovers.remove(&queue);
            self.leftovers
                .extend((remainder != Remainder::Nothing).then_some(queue));
        }
    }

    /// The answer to give in place of running the next command.
    pub fn refusal(&mut self, command: &str) -> Option<Answer> {
        let statement = parse(command).ok().filter(|it| {
            it.action().is_some() || runs_alone(it) || matches!(it, Statement::StartChannel { .. })
        })?;
        if self.refusal.is_none()
            && let Some(queue) = self.leftovers.first()
            && needs_check(&statement, &self.leftovers)
        {
            let text = format!(
                "Not run, because an earlier command may have left messages on {queue}, and only an administrator's script can be checked for exposing them. Check those messages, and then run the refused commands in order."
            );
            self.refusal = Some(not_run(text, mqrccf::COMMAND_FAILED));
        }
        self.refusal.clone()
    }
}

/// Whether a command can give the messages on the `leftovers` queues a reader or a route, under some definitions.
fn needs_check(statement: &Statement, leftovers: &BTreeSet<QueueName>) -> bool {
    if let Statement::MoveQueue { from, .. } = statement {
        leftovers.contains(from)
    } else if let Statement::Define {
        kind: ObjectKind::LocalQueue,
        name,
        replace,
        ..
    } = statement
    {
        *replace && QueueName::new(name).is_ok_and(|it| leftovers.contains(&it))
    } else if let Statement::Alter {
        kind: ObjectKind::LocalQueue,
        attributes,
        ..
    } = statement
    {
        ["BOQNAME", "BOTHRESH", "DLQSVC", "GET", "TRIGGER", "USAGE"]
            .iter()
            .any(|it| attributes.get(it).is_some())
    } else if let Statement::Delete { kind, .. } = statement {
        *kind != DeleteKind::Kind(ObjectKind::LocalQueue)
    } else {
        matches!(statement, Statement::StartChannel { .. }) || statement.action().is_some()
    }
}
