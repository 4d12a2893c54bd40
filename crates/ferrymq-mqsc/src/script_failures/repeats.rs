//! Recognises the early grants of a repeated script. They change no definition, so only the commands show them.

use std::collections::BTreeSet;

use ferrymq_authority::records_decide;
use ferrymq_objects::{
    AuthorityChange, AuthorityObject, DefinitionKey, ObjectClass, ObjectKind, QueueManager,
};
use ferrymq_types::{ChannelName, Glob, QueueName};

use crate::admission::{Admission, CHANNEL_IDENTITY, CHANNEL_LIMITS, serves_applications};
use crate::interim_access::{
    admits_more_callers, failure_traffic, follows_dead_letter_rules, reads,
};
use crate::routes::{Place, Route, sent_queue};
use crate::{InterimAccess, Statement};

/// The commands so far. Those that have failed count too, because they may have succeeded in an earlier run.
pub(super) struct Repeats<'a> {
    commands: Vec<(Statement, Option<DefinitionKey>)>,
    stopped: &'a BTreeSet<ChannelName>,
    is_startup: bool,
}

impl<'a> Repeats<'a> {
    /// Takes the channels that were `stopped` before the script.
    pub(super) const fn new(stopped: &'a BTreeSet<ChannelName>, is_startup: bool) -> Self {
        Self {
            commands: Vec::new(),
            stopped,
            is_startup,
        }
    }

    pub(super) fn note(&mut self, statement: Statement) {
        let key = statement.action().and_then(|it| it.key());
        self.commands.push((statement, key));
    }

    pub(super) const fn stopped(&self) -> &BTreeSet<ChannelName> {
        self.stopped
    }

    /// Whether an earlier run may have refused to admit applications by a change of `key`, after its first `count` commands.
    pub(super) fn may_have_refused_callers(
        &self,
        count: usize,
        key: &DefinitionKey,
        [before, previous]: [&QueueManager; 2],
    ) -> bool {
        let commands = || self.commands.iter().take(count);
        let was_stopped = commands().any(|(it, _)| {
            matches!(it, Statement::StopChannel { name, .. } if self.stopped.contains(name) && serves_applications(before, name))
        });
        // If this run has locked anybody out, the suspension is its own.
        !self.is_startup
            || was_stopped
            || (commands().any(|(it, changed)| {
                may_lock_out(it, [before, previous], changed.as_ref() == Some(key))
            }) && !admits_more_callers([previous, before]))
    }

    pub(super) const fn count(&self) -> usize {
        self.commands.len()
    }

    /// The senders of `queue` whose partners the commands set.
    pub(super) fn senders(&self, state: &QueueManager, queue: &QueueName) -> BTreeSet<ChannelName> {
        let senders = state
            .channels
            .keys()
            .filter(|it| sent_queue(state, it).as_ref() == Some(queue));
        let is_set = |sender: &&ChannelName| {
            self.commands.iter().any(|(statement, key)| match key {
                Some(DefinitionKey::Object(ObjectClass::Channel, name)) => {
                    name == sender.as_str() && sets_partner(statement)
                }
                Some(DefinitionKey::ChannelRules(profile)) => {
                    Glob::Asterisk.matches(profile, sender.as_str())
                        && Admission::of(state, sender).is_some_and(|it| it.takes_calls())
                }
                Some(_) | None => false,
            })
        };
        senders.filter(is_set).cloned().collect()
    }

    /// The senders of `queue` that were stopped `before` the script, and are now deleted. Their `DEFINE` may be postponed.
    pub(super) fn deleted_senders(
        &self,
        [before, state]: [&QueueManager; 2],
        queue: &QueueName,
    ) -> impl Iterator<Item = ChannelName> {
        let deleted = self
            .stopped
            .iter()
            .filter(|it| !state.channels.contains_key(*it));
        deleted
            .filter(move |it| sent_queue(before, it).as_ref() == Some(queue))
            .cloned()
    }

    /// Whether the commands may have given the messages on `queue` a reader who reads none of their `targets`.
    pub(super) fn may_add_reader(
        &self,
        access: &InterimAccess<'_>,
        state: &QueueManager,
        queue: &QueueName,
        targets: &BTreeSet<Place>,
    ) -> bool {
        let names = BTreeSet::from_iter(access.names_for_reading(state, queue));
        self.commands
            .iter()
            .any(|(it, _)| sets_reader(it, state, &names))
            && access.has_other_reader(state, queue, targets)
    }

    /// Like [`Self::may_add_reader`], for the messages that fail or expire on `queue`.
    pub(super) fn may_add_route(
        &self,
        access: &InterimAccess<'_>,
        state: &QueueManager,
        queue: &QueueName,
        targets: &BTreeSet<Place>,
    ) -> bool {
        let routes = failure_traffic(queue).map(|it| it.route(state));
        let follows_rules =
            follows_dead_letter_rules(state, queue) && !state.dead_letter_rules.is_empty();
        let is_set = self.commands.iter().any(|(statement, key)| match key {
            Some(DefinitionKey::QueueManager) => sets_any(statement, &["DEADQ", "DEFXMITQ"]),
            Some(DefinitionKey::Object(ObjectClass::Redelivery, _)) => true,
            Some(DefinitionKey::Object(ObjectClass::DeadLetterRule, _)) => follows_rules,
            Some(DefinitionKey::Object(ObjectClass::Queue, name)) => QueueName::new(name)
                .is_ok_and(|name| {
                    if name == *queue {
                        sets_any(statement, &["BOQNAME", "DLQSVC", "USAGE"])
                    } else {
                        routes.iter().any(|it| it.names.contains(&name))
                    }
                }),
            Some(_) | None => false,
        });
        let targets = &access.with_failure_routes(targets);
        let mut ends = routes.iter().flat_map(|it| it.ends.difference(targets));
        (is_set && follows_rules)
            || ends.any(|end| {
                let Some(it) = end.queue() else {
                    return is_set;
                };
                (is_set
                    && (access.is_outbound(end)
                        || (records_decide(state) && access.has_other_reader(state, it, targets))))
                    || self.may_add_reader(access, state, it, targets)
                    || !self.senders(state, it).is_empty()
            })
    }
}

/// Whether a command may give a transmission queue another partner.
#[must_use]
pub fn sets_partner(statement: &Statement) -> bool {
    matches!(statement, Statement::Define { kind, .. } | Statement::Alter { kind, .. } if kind.is_channel())
        && [&["CONNAME", "XMITQ"], CHANNEL_IDENTITY, CHANNEL_LIMITS]
            .iter()
            .any(|it| sets_any(statement, it))
}

/// Whether a command may keep applications from connecting. Most scripts set lasting limits, so a limit counts only if it `is_changed_later`.
fn may_lock_out(
    statement: &Statement,
    [before, previous]: [&QueueManager; 2],
    is_changed_later: bool,
) -> bool {
    if let Statement::Delete { kind, name, .. } = statement {
        kind.class() == ObjectClass::Channel
            && ChannelName::new(name).is_ok_and(|it| {
                serves_applications(before, &it)
                    && (is_changed_later || !previous.channels.contains_key(&it))
            })
    } else if let Statement::ChangeAuthorities {
        change: AuthorityChange::Set { remove, .. },
        ..
    } = statement
    {
        is_changed_later && !remove.is_empty()
    } else if let Statement::Define { attributes, .. } | Statement::Alter { attributes, .. } =
        statement
    {
        is_changed_later
            && CHANNEL_IDENTITY
                .iter()
                .chain(CHANNEL_LIMITS)
                .any(|it| attributes.get(it).is_some())
    } else {
        is_changed_later
    }
}

/// Whether a command can add a reader to the queue that has these `names`, or moves messages to it.
fn sets_reader(statement: &Statement, state: &QueueManager, names: &BTreeSet<QueueName>) -> bool {
    if !records_decide(state) {
        matches!(statement, Statement::AlterQueueManager { .. })
            && sets_any(statement, &["AUTHREC"])
    } else if let Statement::ChangeAuthorities {
        profile, change, ..
    } = statement
    {
        let may_grant = match change {
            AuthorityChange::Set { add, .. } => add.iter().copied().any(reads),
            // A more generic record takes its place.
            AuthorityChange::Delete => true,
        };
        may_grant
            && profile.object() == AuthorityObject::Queue
            && names
                .iter()
                .any(|it| profile.covers(it.as_str()) || profile.covers(it.mq_name()))
    } else if let Statement::Define {
        kind: ObjectKind::AliasQueue,
        name,
        ..
    }
    | Statement::Alter {
        kind: ObjectKind::AliasQueue,
        name,
        ..
    } = statement
    {
        sets_any(statement, &["TARGET", "TARGTYPE"])
            && QueueName::new(name).is_ok_and(|it| names.contains(&it))
    } else if let Statement::MoveQueue { to, .. } = statement {
        Route::of(state, to)
            .places(state)
            .iter()
            .filter_map(Place::queue)
            .any(|it| names.contains(it))
    } else {
        false
    }
}

/// A `DEFINE` sets all attributes, by default or through `LIKE`.
fn sets_any(statement: &Statement, keywords: &[&str]) -> bool {
    if let Statement::Alter { attributes, .. } | Statement::AlterQueueManager { attributes, .. } =
        statement
    {
        keywords.iter().any(|it| attributes.get(it).is_some())
    } else {
        matches!(statement, Statement::Define { .. })
    }
}
