//! Protects leftovers for a caller who may not read the definitions.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::{AuthorityChange, DeleteKind, ObjectKind};
use ferrymq_types::{ChannelName, QueueName, ReasonCode, mqrccf};

use super::{Remainder, Suspensions, may_suspend_access, queue_to_empty};
use crate::script_guard::not_run;
use crate::{Answer, Statement, parse, runs_alone};

/// Refuses the first command that may expose leftovers, and all later changes, which may depend on it.
#[derive(Debug, Default)]
pub struct UncheckedScript {
    leftovers: BTreeSet<QueueName>,
    /// The queues to which the script has given `GET(DISABLED)`.
    inhibited: BTreeSet<QueueName>,
    /// The `STOP` of each channel that the script has not started again.
    stops: BTreeMap<ChannelName, String>,
    refusal: Option<Answer>,
}

impl UncheckedScript {
    /// Takes the result of each command in turn.
    pub fn note(&mut self, command: &str, reason: ReasonCode, remainder: Remainder) {
        match parse(command).ok().filter(|_| reason == ReasonCode::NONE) {
            Some(Statement::StopChannel { name, .. }) => {
                self.stops.extend([(name, command.to_owned())])
            }
            Some(Statement::StartChannel { name, .. }) => drop(self.stops.remove(&name)),
            Some(Statement::Alter {
                name, attributes, ..
            }) => {
                if let Some((queue, value)) = QueueName::new(&name).ok().zip(attributes.get("GET"))
                {
                    self.inhibited.remove(&queue);
                    self.inhibited
                        .extend((value.as_str() == Some("DISABLED")).then_some(queue));
                }
            }
            Some(_) | None => {}
        }
        if let Some(queue) = queue_to_empty(command) {
            self.leftovers.remove(&queue);
            self.leftovers
                .extend((remainder != Remainder::Nothing).then_some(queue));
        }
    }

    /// The answer to give in place of running the next command.
    pub fn refusal(&mut self, command: &str, suspensions: &Suspensions) -> Option<Answer> {
        let statement = parse(command).ok().filter(|it| {
            it.action().is_some() || runs_alone(it) || matches!(it, Statement::StartChannel { .. })
        })?;
        let cause = self
            .leftovers
            .first()
            .filter(|_| needs_check(&statement, &self.leftovers))
            .map(|it| format!("an earlier command may have left messages on {it}"));
        let cause = cause.or_else(|| {
            let mut queues = BTreeSet::from_iter(suspensions.unprotected().into_keys());
            queues.retain(|it| !self.inhibited.contains(it));
            let may_grant = statement.action().is_some()
                && needs_check(&statement, &queues)
                && (adds_authority(&statement) || !may_suspend_access(command));
            let mut attempts = suspensions.attempts();
            attempts.note_success(&statement);
            let (cause, queue) = attempts
                .any_cause(adds_authority(&statement) || adds_route(&statement, &queues))
                .zip(queues.first())
                .filter(|_| may_grant)?;
            Some(format!("{cause}, {queue} still has messages"))
        });
        if self.refusal.is_none()
            && let Some(cause) = cause
        {
            let text = format!(
                "Not run, because {cause}, and only an administrator's script can be checked for exposing them. Check those messages, and then run the refused commands in order."
            );
            self.refusal = Some(not_run(text, mqrccf::COMMAND_FAILED));
        }
        self.refusal.clone()
    }

    /// The command to run in place of a refused `START`. A channel that was deleted and defined again has lost its `STOP`.
    #[must_use]
    pub fn stop_instead(&self, command: &str) -> Option<String> {
        let Ok(Statement::StartChannel { name, .. }) = parse(command) else {
            return None;
        };
        self.stops.get(&name).cloned()
    }
}

fn adds_authority(statement: &Statement) -> bool {
    matches!(statement, Statement::ChangeAuthorities { change: AuthorityChange::Set { add, .. }, .. } if !add.is_empty())
}

/// Whether a command sets an alias, a sender or a backout queue for one of the `queues`, or an address for a sender whose queue it does not name.
fn adds_route(statement: &Statement, queues: &BTreeSet<QueueName>) -> bool {
    let (Statement::Define {
        name, attributes, ..
    }
    | Statement::Alter {
        name, attributes, ..
    }) = statement
    else {
        return false;
    };
    let is_listed = |name: &str| QueueName::new(name).is_ok_and(|it| queues.contains(&it));
    match attributes.get("TARGET").or_else(|| attributes.get("XMITQ")) {
        Some(queue) => queue.as_str().is_some_and(is_listed),
        None => {
            attributes.get("CONNAME").is_some()
                || (attributes.get("BOQNAME").is_some() && is_listed(name))
        }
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
