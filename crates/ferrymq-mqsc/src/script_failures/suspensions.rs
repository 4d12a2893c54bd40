//! Finds the commands that were to keep readers from a queue until it is empty, but do not (ADR 31).

mod attempts;

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_objects::{DefinitionKey, ObjectClass, QueueManager, Usage};
use ferrymq_types::{QueueName, ReasonCode, mqrccf};

use super::emptying::{Method, emptying};
use super::{Remainder, queue_to_empty};
use crate::interim_access::inhibitions;
use crate::routes::usage;
use crate::{Rehearsal, Statement, parse};
pub(super) use attempts::Attempts;
pub use attempts::may_suspend_access;

/// The ineffective suspensions of a running script, and the depths of the queues that it is yet to empty.
#[derive(Debug, Default)]
pub struct Suspensions {
    attempts: Attempts,
    /// `None` until it is known whether a uniform cluster has other members.
    has_other_members: Option<bool>,
    /// The objects that the script defines or deletes. If one is not found, its name is still as meant.
    managed: BTreeSet<DefinitionKey>,
    /// Those that it redefines after the last command that empties a queue, as far as it is read.
    just_redefined: Vec<DefinitionKey>,
    /// Those that it redefines before it empties a queue.
    redefined: BTreeSet<DefinitionKey>,
    /// The number of remaining commands that empty each queue.
    to_empty: BTreeMap<QueueName, usize>,
    /// Where each of those has messages, once it is counted.
    depths: BTreeMap<QueueName, Remainder>,
}

impl Suspensions {
    /// Takes each command once, before it runs.
    pub fn read(&mut self, command: &str) {
        let statement = parse(command);
        if let Ok(Statement::Define { kind, name, .. }) = &statement {
            self.just_redefined.extend(
                self.managed
                    .replace(DefinitionKey::object(kind.class(), name)),
            );
            return;
        } else if let Ok(Statement::Delete { kind, name, .. }) = &statement {
            self.managed
                .insert(DefinitionKey::object(kind.class(), name));
        }
        if let Some(queue) = queue_to_empty(command) {
            self.redefined.extend(self.just_redefined.drain(..));
            let count = self.to_empty.entry(queue).or_default();
            *count = count.saturating_add(1);
        }
    }

    /// Whether later commands must wait for the result of this one.
    #[must_use]
    pub fn needs_result(&self, command: &str) -> bool {
        !self.to_empty.is_empty() && may_suspend_access(command)
    }

    /// Takes the result of each command in turn.
    pub fn note(&mut self, command: &str, reason: ReasonCode) {
        let statement = parse(command).ok();
        match statement.as_ref().filter(|_| reason == ReasonCode::NONE) {
            Some(statement) => _ = self.attempts.note_success(statement),
            None => self.note_failure(command, reason),
        }
        if !self.to_empty.is_empty()
            && let Some(queue) = queue_to_empty(command)
        {
            self.depths.remove(&queue);
            if let Some(count @ 2..) = self.to_empty.remove(&queue) {
                self.to_empty.insert(queue, count.saturating_sub(1));
            }
            if let Some(Statement::MoveQueue { to, .. }) = &statement {
                self.depths.remove(to);
            }
        }
    }

    /// Takes a failure, which may be known before the command's turn.
    pub fn note_failure(&mut self, command: &str, reason: ReasonCode) {
        self.attempts.note(command, reason);
    }

    /// Whether [`Self::note_members`] must precede [`Self::uncounted`].
    #[must_use]
    pub fn needs_members(&self) -> bool {
        self.has_other_members.is_none() && !self.to_empty.is_empty() && !self.attempts.is_empty()
    }

    /// Takes whether applications can get this queue manager's messages through other members of a uniform cluster.
    pub const fn note_members(&mut self, has_others: bool) {
        self.has_other_members = Some(has_others);
    }

    /// The queues whose depths are needed before the next command.
    #[must_use]
    pub fn uncounted(&self) -> Vec<QueueName> {
        if self.to_empty.len() == self.depths.len()
            || !self.attempts().may_be_ineffective(&self.redefined)
        {
            return Vec::new();
        }
        self.to_empty
            .keys()
            .filter(|it| !self.depths.contains_key(it))
            .cloned()
            .collect()
    }

    /// Takes what one of the [`Self::uncounted`] queues holds. If it has messages both here and on other members, that is [`Remainder::Elsewhere`].
    pub fn note_depth(&mut self, queue: QueueName, messages: Remainder) {
        self.depths.insert(queue, messages);
    }

    /// The queues with messages that an early grant could expose.
    #[must_use]
    pub fn unprotected(&self) -> BTreeMap<QueueName, Remainder> {
        let mut filled = self.depths.clone();
        filled.retain(|_, it| *it != Remainder::Nothing);
        if !filled.is_empty() && !self.attempts().may_be_ineffective(&self.redefined) {
            filled.clear();
        }
        filled
    }

    pub(super) fn attempts(&self) -> Attempts {
        self.attempts
            .judged(self.has_other_members == Some(true), &self.managed)
    }
}

/// For a check before the script runs. Describes a suspension that will be ineffective when the script empties `queue`.
///
/// Unless the queue manager `is_serving` meanwhile, only its senders and the other members can read.
#[must_use]
pub fn ineffective_suspension(
    before: &QueueManager,
    commands: &[String],
    queue: &QueueName,
    is_serving: bool,
    has_other_members: bool,
) -> Option<String> {
    if !is_serving && usage(before, queue) != Some(Usage::Transmission) {
        let is_shared = before
            .queues
            .get(queue)
            .is_none_or(|it| it.base().is_shared());
        return (has_other_members && is_shared)
            .then(|| "other members of the uniform cluster serve meanwhile".to_owned());
    }
    let (mut suspensions, mut state) = (Suspensions::default(), Rehearsal::of(before));
    suspensions.note_members(has_other_members);
    commands.iter().for_each(|it| suspensions.read(it));
    commands.iter().find_map(|command| {
        let objects = state.queue_manager();
        if let Some((_, method)) = emptying(command).filter(|(it, _)| it == queue)
            && !is_get_disabled(objects, queue)
            && let Some(cause) = suspensions.attempts().cause(
                [before, objects],
                queue,
                Remainder::Here,
                method == Method::Delete,
            )
        {
            return Some(cause);
        }
        let reason = match parse(command) {
            Ok(Statement::StopChannel { name, .. }) if !objects.has_channel(&name) => {
                mqrccf::CHANNEL_NOT_FOUND
            }
            Err(_) => mqrccf::COMMAND_FAILED,
            Ok(statement) => state.attempt(&statement),
        };
        suspensions.note(command, reason);
        None
    })
}

/// That stops all readers, on every member of a uniform cluster.
pub(super) fn is_get_disabled(objects: &QueueManager, queue: &QueueName) -> bool {
    is_inhibited(objects, queue, "GET")
}

fn is_inhibited(objects: &QueueManager, queue: &QueueName, keyword: &str) -> bool {
    let key = DefinitionKey::object(ObjectClass::Queue, queue.as_str());
    inhibitions(objects, &key, queue).is_some_and(|it| it.contains(keyword))
}
