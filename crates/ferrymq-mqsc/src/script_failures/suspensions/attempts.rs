//! Recognises the attempts to suspend access, and the queues for which they may have been meant.

use std::collections::BTreeSet;

use ferrymq_objects::{AuthorityObject, DefinitionKey, ObjectClass, QueueManager, Usage};
use ferrymq_types::{ChannelName, QueueName, ReasonCode, mqrccf};

use crate::admission::serves_applications;
use crate::restrictions::object_stays;
use crate::routes::{Place, sent_queue, usage};
use crate::script_failures::spelling::{is_like, words};
use crate::{Remainder, Statement, StopStatus, parse};

/// How much of a command a refusal repeats, in characters.
const SUMMARY_LENGTH_MAX: usize = 80;

/// The failed suspensions, and each `STOP CHANNEL`.
#[derive(Debug, Default, Clone)]
pub(in crate::script_failures) struct Attempts {
    all: Vec<Attempt>,
    /// A stopped channel still admits applications on other members.
    is_uniform: bool,
}

#[derive(Debug, Clone, PartialEq)]
struct Attempt {
    /// The first words of the command.
    summary: String,
    /// `None` after a syntax error, and for a listener.
    object: Option<DefinitionKey>,
    outcome: Outcome,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Outcome {
    /// The channel is stopped, on this queue manager only.
    StoppedHere,
    NotFound,
    NoEffect,
}

impl Attempts {
    pub(super) fn note(&mut self, command: &str, reason: ReasonCode) {
        self.all.extend(Attempt::of(command, reason));
    }

    /// A deleted object needs no suspension. After a `START`, the script no longer relies on that channel's `STOP`.
    pub(in crate::script_failures) fn note_success(&mut self, statement: &Statement) {
        if let Statement::StartChannel { name, .. } = statement {
            let channel = Some(channel_key(name));
            self.all
                .retain(|it| it.object != channel || it.outcome != Outcome::StoppedHere);
        } else if let Statement::StopChannel {
            status: StopStatus::Stopped,
            ..
        }
        | Statement::StopListener { .. } = statement
        {
            self.note(&statement.to_string(), ReasonCode::NONE);
        } else if let Statement::Delete { kind, name, .. } = statement {
            let object = Some(DefinitionKey::object(kind.class(), name));
            self.all.retain(|it| it.object != object);
        }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Without those that did not find one of the `managed` objects.
    pub(super) fn judged(&self, is_uniform: bool, managed: &BTreeSet<DefinitionKey>) -> Self {
        let counts = |it: &&Attempt| {
            it.outcome != Outcome::NotFound
                || it.object.as_ref().is_none_or(|it| !managed.contains(it))
        };
        Self {
            all: self.all.iter().filter(counts).cloned().collect(),
            is_uniform,
        }
    }

    pub(in crate::script_failures) fn has_failure_since(&self, earlier: &Self) -> bool {
        self.all
            .iter()
            .any(|it| it.outcome != Outcome::StoppedHere && !earlier.all.contains(it))
    }

    /// Describes an ineffective one that may have been meant for `queue`, by the definitions `before` the script.
    pub(in crate::script_failures) fn cause(
        &self,
        before: &QueueManager,
        queue: &QueueName,
        location: Remainder,
    ) -> Option<String> {
        let stops_sender = |it: &&Attempt| {
            it.outcome == Outcome::StoppedHere
                && it.channel().and_then(|it| sent_queue(before, &it)).as_ref() == Some(queue)
        };
        let found = match self.all.iter().find(stops_sender) {
            // Each member runs its own instance of a shared sender.
            Some(stop) => (location == Remainder::Elsewhere).then_some(stop),
            None => self.ineffective().find(|it| it.concerns(before, queue)),
        };
        found.map(Attempt::describe)
    }

    /// As [`Self::cause`], for any queue.
    pub(in crate::script_failures) fn any_cause(&self) -> Option<String> {
        self.ineffective().next().map(Attempt::describe)
    }

    fn ineffective(&self) -> impl Iterator<Item = &Attempt> {
        self.all
            .iter()
            .filter(|it| self.is_uniform || it.outcome != Outcome::StoppedHere)
    }
}

impl Attempt {
    /// `None` for other commands, and for the usual answers to a repeated script.
    fn of(command: &str, reason: ReasonCode) -> Option<Self> {
        if [mqrccf::CHANNEL_NOT_ACTIVE, mqrccf::CHLAUTH_ALREADY_EXISTS].contains(&reason)
            || !may_suspend_access(command)
        {
            return None;
        }
        let statement = parse(command).ok();
        let object = match &statement {
            Some(Statement::StopChannel { name, .. }) => Some(channel_key(name)),
            other => other.as_ref().and_then(|it| it.action()?.key()),
        };
        // A repeated DELETE may find the successor of its object.
        let is_found = object_stays(reason)
            || (reason == mqrccf::OBJECT_WRONG_TYPE
                && !matches!(statement, Some(Statement::Delete { .. })));
        let outcome = match &object {
            Some(_) if reason == ReasonCode::NONE => Outcome::StoppedHere,
            // STOP LISTENER only warns.
            None => Outcome::NoEffect,
            Some(_) if is_found => Outcome::NoEffect,
            Some(DefinitionKey::Object(_, name)) if !name.starts_with("SYSTEM.") => {
                Outcome::NotFound
            }
            // Scripts remove records that are already gone, and close system objects that only IBM MQ has.
            Some(_) => return None,
        };
        let first_words = Vec::from_iter(words(command).into_iter().take(3)).join(" ");
        let summary = first_words
            .escape_debug()
            .take(SUMMARY_LENGTH_MAX)
            .collect();
        Some(Self {
            summary,
            object,
            outcome,
        })
    }

    fn describe(&self) -> String {
        let result = if self.outcome == Outcome::StoppedHere {
            "covers only one member of the uniform cluster"
        } else {
            "does not suspend access"
        };
        format!("\"{}\" {result}", self.summary)
    }

    fn channel(&self) -> Option<ChannelName> {
        let Some(DefinitionKey::Object(ObjectClass::Channel, name)) = &self.object else {
            return None;
        };
        ChannelName::new(name).ok()
    }

    fn concerns(&self, objects: &QueueManager, queue: &QueueName) -> bool {
        let has_failed = self.outcome != Outcome::StoppedHere;
        if let Some(channel) = self
            .channel()
            .filter(|it| objects.channels.contains_key(it))
        {
            return if serves_applications(objects, &channel) {
                usage(objects, queue) != Some(Usage::Transmission)
                    && (has_failed
                        || objects
                            .queues
                            .get(queue)
                            .is_none_or(|it| it.base().is_shared()))
            } else {
                has_failed && sent_queue(objects, &channel).as_ref() == Some(queue)
            };
        }
        let reaches = |name: &QueueName| {
            Place::read_through(objects, name).is_some_and(|it| it.queue() == Some(queue))
        };
        match &self.object {
            Some(DefinitionKey::Object(ObjectClass::Queue, name)) => QueueName::new(name)
                .ok()
                .filter(|it| objects.queues.contains_key(it))
                .is_none_or(|it| reaches(&it)),
            Some(DefinitionKey::Authorities(profile))
                if profile.object() == AuthorityObject::Queue =>
            {
                objects.queues.keys().chain([queue]).any(|it| {
                    (profile.covers(it.as_str()) || profile.covers(it.mq_name())) && reaches(it)
                })
            }
            Some(_) | None => has_failed,
        }
    }
}

fn channel_key(name: &ChannelName) -> DefinitionKey {
    DefinitionKey::object(ObjectClass::Channel, name.as_str())
}

/// Whether a command looks as if it keeps applications or a sender from reading. It may have a syntax error.
#[must_use]
pub fn may_suspend_access(command: &str) -> bool {
    let words = words(command);
    let Some(([verb, noun], rest)) = words.split_first_chunk() else {
        return false;
    };
    let has = |keywords: &[&str]| rest.iter().any(|it| is_like(it, keywords));
    let inhibits = || {
        rest.iter()
            .zip(rest.iter().skip(1))
            .any(|(keyword, value)| {
                (value == "0" && is_like(keyword, &["MAXINST"]))
                    || (is_like(keyword, &["GET"])
                        && !is_like(value, &["ENABLED"])
                        && keyword.starts_with('G'))
            })
    };
    if is_like(verb, &["STOP"]) {
        !["CONN", "SERVICE", "TRACE"].contains(&noun.as_str())
    } else if verb == "ALT" || is_like(verb, &["ALTER"]) {
        inhibits() || has(&["NOTRIGGER"])
    } else if verb == "DEF" || is_like(verb, &["DEFINE"]) {
        has(&["REPLACE"]) && inhibits()
    } else if verb == "DEL" || is_like(verb, &["DELETE"]) {
        ["CHL", "QA"].contains(&noun.as_str()) || is_like(noun, &["AUTHREC", "CHANNEL", "QALIAS"])
    } else {
        is_like(verb, &["SET"]) && has(&["AUTHRMV", "BLOCKADDR", "BLOCKUSER", "NOACCESS"])
    }
}
