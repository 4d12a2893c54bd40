//! Recognises the attempts to suspend access, and the queues for which they may have been meant.

use std::collections::BTreeSet;

use ferrymq_objects::{AuthorityObject, DefinitionKey, ObjectClass, QueueManager, Usage};
use ferrymq_types::{ChannelName, QueueName, ReasonCode, mqrccf};

use super::is_inhibited;
use crate::admission::serves_applications;
use crate::restrictions::{lacks_block, object_stays};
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
    /// The command, if it has failed because its CHLAUTH record exists. That record may block already.
    duplicate: Option<Statement>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Outcome {
    /// The channel is stopped, on this queue manager only.
    StoppedHere,
    /// The channel was stopped, and then deleted.
    Deleted,
    /// Applications or a trigger can start the channel.
    Inactive,
    NotFound,
    NoEffect,
}

impl Attempts {
    pub(super) fn note(&mut self, command: &str, reason: ReasonCode) {
        if let Some(new) = Attempt::of(command, reason) {
            let is_stopped =
                |it: &Attempt| it.object == new.object && it.outcome == Outcome::StoppedHere;
            if reason != ReasonCode::NONE && self.all.iter().any(is_stopped) {
                return;
            }
            self.all
                .retain(|it| it.object != new.object || new.outcome != Outcome::StoppedHere);
            self.all.push(new);
        }
    }

    /// Returns whether the command undoes a `STOP`, by defining its channel again.
    pub(in crate::script_failures) fn note_success(&mut self, statement: &Statement) -> bool {
        if let Statement::StartChannel { name, .. } = statement {
            // The script no longer relies on its STOP.
            let channel = Some(channel_key(name));
            self.all
                .retain(|it| it.object != channel || it.has_failed());
        } else if let Statement::StopChannel { .. } | Statement::StopListener { .. } = statement {
            self.note(&statement.to_string(), ReasonCode::NONE);
        } else if let Statement::Delete { kind, name, .. } = statement {
            let object = Some(DefinitionKey::object(kind.class(), name));
            self.all
                .retain(|it| it.object != object || !it.has_failed());
            for it in self.all.iter_mut().filter(|it| it.object == object) {
                it.outcome = Outcome::Deleted;
            }
        } else if let Statement::Define { kind, name, .. } = statement
            && let object = Some(DefinitionKey::object(kind.class(), name))
            && let Some(it) = self
                .all
                .iter_mut()
                .find(|it| it.object == object && it.outcome == Outcome::Deleted)
        {
            it.outcome = Outcome::Inactive;
            return true;
        }
        false
    }

    /// Whether one is ineffective, or will be once its channel is `redefined`.
    pub(super) fn may_be_ineffective(&self, redefined: &BTreeSet<DefinitionKey>) -> bool {
        self.ineffective().next().is_some()
            || self
                .all
                .iter()
                .flat_map(|it| &it.object)
                .any(|it| redefined.contains(it))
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
            .any(|it| it.has_failed() && !earlier.all.contains(it))
    }

    /// Describes an ineffective one that may have been meant for `queue`, by the definitions `before` the script and in its current `state`.
    ///
    /// The script `keeps_messages` if it deletes the queue without `PURGE`.
    pub(in crate::script_failures) fn cause(
        &self,
        [before, state]: [&QueueManager; 2],
        queue: &QueueName,
        location: Remainder,
        keeps_messages: bool,
    ) -> Option<String> {
        // After an interruption, the next run could not tell an inactive sender with a new partner from an unchanged one.
        let may_start = keeps_messages || !is_inhibited(state, queue, "TRIGGER");
        let stops_sender = |it: &&Attempt| {
            !(it.has_failed() || (it.outcome == Outcome::Inactive && may_start))
                && it.channel().and_then(|it| sent_queue(before, &it)).as_ref() == Some(queue)
        };
        let found = match self.all.iter().find(stops_sender) {
            // Each member runs its own instance of a shared sender.
            Some(stop) => (location == Remainder::Elsewhere).then_some(stop),
            None => self.ineffective().find(|it| {
                it.concerns(before, queue)
                    && it
                        .duplicate
                        .as_ref()
                        .is_none_or(|it| lacks_block(state, it))
            }),
        };
        found.map(Attempt::describe)
    }

    /// As [`Self::cause`], for any queue. Many scripts recreate unchanged channels, so an inactive one counts only for a command that `is_grant`: it adds an authority or a route.
    pub(in crate::script_failures) fn any_cause(&self, is_grant: bool) -> Option<String> {
        self.ineffective()
            .find(|it| is_grant || it.outcome != Outcome::Inactive)
            .map(Attempt::describe)
    }

    fn ineffective(&self) -> impl Iterator<Item = &Attempt> {
        self.all.iter().filter(|it| {
            it.outcome != Outcome::Deleted
                && (self.is_uniform || it.outcome != Outcome::StoppedHere)
        })
    }
}

impl Attempt {
    /// `None` for other commands, and for a record that is already gone.
    fn of(command: &str, reason: ReasonCode) -> Option<Self> {
        if !may_suspend_access(command) {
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
        let stops = matches!(
            statement,
            Some(Statement::StopChannel {
                status: StopStatus::Stopped,
                ..
            })
        );
        let outcome = match &object {
            Some(_) if reason == ReasonCode::NONE && stops => Outcome::StoppedHere,
            Some(_) if [ReasonCode::NONE, mqrccf::CHANNEL_NOT_ACTIVE].contains(&reason) => {
                Outcome::Inactive
            }
            // STOP LISTENER only warns.
            None => Outcome::NoEffect,
            Some(_) if is_found => Outcome::NoEffect,
            Some(DefinitionKey::Object(_, name)) if !name.starts_with("SYSTEM.") => {
                Outcome::NotFound
            }
            // Scripts remove records that are already gone, and close system objects that only IBM MQ has.
            Some(_) => return None,
        };
        let first_words = match words(command).as_slice() {
            [verb, noun, name, ..] if noun != "AUTHREC" => format!("{verb} {noun}({name})"),
            all => all.get(..2).unwrap_or(all).join(" "),
        };
        let summary = first_words
            .escape_debug()
            .take(SUMMARY_LENGTH_MAX)
            .collect();
        Some(Self {
            summary,
            object,
            outcome,
            duplicate: statement.filter(|_| reason == mqrccf::CHLAUTH_ALREADY_EXISTS),
        })
    }

    fn describe(&self) -> String {
        let result = if self.outcome == Outcome::StoppedHere {
            "covers only one member of the uniform cluster"
        } else if self.outcome == Outcome::Inactive {
            "does not keep the channel stopped (it must cover all connections, set STATUS(STOPPED), and not be followed by DELETE and DEFINE)"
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

    const fn has_failed(&self) -> bool {
        matches!(self.outcome, Outcome::NotFound | Outcome::NoEffect)
    }

    fn concerns(&self, objects: &QueueManager, queue: &QueueName) -> bool {
        let is_open_here = self.outcome != Outcome::StoppedHere;
        if let Some(channel) = self
            .channel()
            .filter(|it| objects.channels.contains_key(it))
        {
            return if serves_applications(objects, &channel) {
                usage(objects, queue) != Some(Usage::Transmission)
                    && (is_open_here
                        || objects
                            .queues
                            .get(queue)
                            .is_none_or(|it| it.base().is_shared()))
            } else {
                is_open_here && sent_queue(objects, &channel).as_ref() == Some(queue)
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
            Some(_) | None => self.has_failed(),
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
    if verb.starts_with("STOP") || is_like(verb, &["STOP"]) {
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
