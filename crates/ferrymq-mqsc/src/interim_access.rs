//! Finds access that the definitions give in the middle of a script, but neither before nor after it.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use ferrymq_authority::{EVERYBODY, ObjectName, User, records_decide, rights};
use ferrymq_objects::{
    Authority, AuthorityObject, AuthorityProfile, ChannelRuleType, ConnectionAuthentication,
    DefinitionKey, Enabled, Entity, KeptKind, ObjectClass, Queue, QueueManager, UserSource,
};
use ferrymq_types::{ChannelName, Glob, QueueName};

/// The attributes of a channel that can only keep partners out.
pub(crate) const CHANNEL_LIMITS: &[&str] = &["SCYEXIT", "SSLCAUTH", "SSLCIPH", "SSLPEER"];

/// Those that decide whose authority a partner gets.
pub(crate) const CHANNEL_IDENTITY: &[&str] = &["MCAUSER", "PUTAUT"];

/// Follows the states of a script that take effect separately.
#[derive(Debug)]
pub struct InterimAccess<'a> {
    before: &'a QueueManager,
    after: &'a QueueManager,
    channels: Differences,
    objects: Differences,
    filled: BTreeSet<QueueName>,
    /// Whether authority records decided in the previous state. The first record can change that for all objects.
    records_decided: Option<bool>,
}

/// The descriptions of what the current state opens more widely.
#[derive(Debug, Default)]
struct Differences {
    than_before: BTreeSet<String>,
    than_after: BTreeSet<String>,
}

impl Differences {
    fn set(&mut self, subject: &str, than_before: bool, than_after: bool) {
        for (set, is_wider) in [
            (&mut self.than_before, than_before),
            (&mut self.than_after, than_after),
        ] {
            if is_wider {
                set.insert(subject.to_owned());
            } else {
                set.remove(subject);
            }
        }
    }
}

impl<'a> InterimAccess<'a> {
    /// Takes the definitions before and after the whole script.
    #[must_use]
    pub fn new(before: &'a QueueManager, after: &'a QueueManager) -> Self {
        Self {
            before,
            after,
            channels: Differences::default(),
            objects: Differences::default(),
            filled: BTreeSet::new(),
            records_decided: None,
        }
    }

    /// Notes that a queue gets the messages of another, which its earlier readers were not meant to see.
    pub fn note_move(&mut self, target: QueueName) {
        self.filled.insert(target);
    }

    /// Takes the next state, and its difference from the previous one if that is a single definition.
    ///
    /// # Errors
    /// What it may expose.
    pub fn check(
        &mut self,
        state: &QueueManager,
        changed: Option<&DefinitionKey>,
    ) -> Result<(), String> {
        let decides = records_decide(state);
        let is_same_mode = self.records_decided.replace(decides) == Some(decides);
        let (channels, objects) = self.concerned(state, changed.filter(|_| is_same_mode));
        for name in channels {
            let [before, now, after] =
                [self.before, state, self.after].map(|it| Admission::of(it, &name));
            let [than_before, than_after] = [before, after].map(|other| {
                now.as_ref()
                    .is_some_and(|now| !other.is_some_and(|it| now.is_within(&it)))
            });
            if than_before && than_after {
                return Err(format!("channel {name} lacks its final restrictions"));
            }
            let admits = now.is_some_and(|it| it.takes_calls);
            self.channels.set(
                &format!("channel {name}"),
                admits && than_before,
                admits && than_after,
            );
        }
        let others = [self.before, self.after];
        let has_same_records = LazyCell::new(|| {
            others
                .iter()
                .all(|it| records_decide(it) == decides && it.authorities == state.authorities)
        });
        for object in objects {
            if *has_same_records && !others.iter().any(|it| is_retargeted(it, state, &object)) {
                self.objects.set(&describe(&object), false, false);
            } else {
                self.check_rights(state, &object)?;
            }
        }
        // A caller needs both a channel and an authority.
        for (opened, unrestricted) in [
            (&self.channels, &self.objects),
            (&self.objects, &self.channels),
        ] {
            if let Some((opened, unrestricted)) = opened
                .than_before
                .first()
                .zip(unrestricted.than_after.first())
            {
                return Err(format!(
                    "{opened} is opened before {unrestricted} is restricted"
                ));
            }
        }
        Ok(())
    }

    fn concerned(
        &self,
        state: &QueueManager,
        changed: Option<&DefinitionKey>,
    ) -> (BTreeSet<ChannelName>, BTreeSet<ObjectName>) {
        let states = [self.before, state, self.after];
        let channels = states.into_iter().flat_map(|it| it.channels.keys());
        let objects = states.into_iter().flat_map(|it| {
            let queues = it
                .queues
                .keys()
                .map(|name| (AuthorityObject::Queue, name.to_string()));
            let topics = it.kept.keys().filter(|name| name.kind() == KeptKind::Topic);
            let topics = topics.map(|name| (AuthorityObject::Topic, name.as_str().to_owned()));
            queues
                .chain(topics)
                .chain(it.authorities.keys().map(example))
        });
        // The key of a queue has its adapted name.
        let only = |object: ObjectName| {
            let stored = states.into_iter().filter_map(|it| queue(it, &object));
            let mut names =
                BTreeSet::from_iter(stored.map(|it| (object.0, it.base().name.to_string())));
            if names.is_empty() {
                names.insert(object);
            }
            names
        };
        match changed {
            Some(DefinitionKey::Object(class, name))
                if *class != ObjectClass::Kept(KeptKind::AuthenticationInformation) =>
            {
                let object =
                    AuthorityObject::of_class(*class).map(|kind| only((kind, name.clone())));
                (
                    BTreeSet::from_iter(ChannelName::new(name)),
                    object.unwrap_or_default(),
                )
            }
            Some(DefinitionKey::ChannelRules(profile)) => (
                channels
                    .filter(|it| Glob::Asterisk.matches(profile, it.as_str()))
                    .cloned()
                    .collect(),
                [].into(),
            ),
            Some(DefinitionKey::Authorities(profile)) if !profile.as_str().contains(['*', '?']) => {
                ([].into(), only(example(profile)))
            }
            Some(DefinitionKey::Authorities(profile)) => {
                let is_covered = |(_, name): &ObjectName| {
                    profile.covers(name) || profile.covers(&QueueName::mq_form(name))
                };
                (
                    [].into(),
                    objects
                        .filter(is_covered)
                        .chain([example(profile)])
                        .collect(),
                )
            }
            _ => (channels.cloned().collect(), objects.collect()),
        }
    }

    fn check_rights(&mut self, state: &QueueManager, object: &ObjectName) -> Result<(), String> {
        let states = [self.before, state, self.after];
        let [existed, exists, remains] = states.map(|it| queue(it, object).is_some());
        let is_new = !existed && (exists || remains);
        let is_filled =
            queue(state, object).is_some_and(|it| self.filled.contains(&it.base().name));
        let exact =
            AuthorityProfile::new(object.0, &object.1).and_then(|it| state.authorities.get(&it));
        let everybody = Entity::Group(EVERYBODY.to_owned());
        let records = states.into_iter().flat_map(|it| &it.authorities);
        let covering = records
            .filter(|(profile, _)| profile.object() == object.0 && profile.covers(&object.1));
        let entities =
            BTreeSet::from_iter(covering.flat_map(|(_, it)| it.keys()).chain([&everybody]));
        let (mut than_before, mut than_after) = (false, false);
        for entity in entities.into_iter().filter(|_| exists || !is_new) {
            let [mut before, now, mut after] = states.map(|it| {
                if is_retargeted(it, state, object) {
                    BTreeSet::new()
                } else {
                    allowed(it, entity, object)
                }
            });
            // The deletion of a queue takes its own records along, which restricts nobody.
            if exists && !remains && exact.is_some_and(|it| it.contains_key(entity)) {
                after.clone_from(&now);
            }
            than_before |= !now.is_subset(&before);
            than_after |= !now.is_subset(&after);
            if is_new || is_filled {
                before.clear();
            }
            if let Some(right) = now.difference(&after).find(|it| !before.contains(it)) {
                let (kind, name, right) = (entity.type_word(), entity.name(), right.type_word());
                return Err(format!(
                    "{kind}({name}) has {right} on {}",
                    describe(object)
                ));
            }
        }
        self.objects.set(&describe(object), than_before, than_after);
        Ok(())
    }
}

/// A name that a profile covers. It stands for dynamic queues and for objects of other queue managers.
fn example(profile: &AuthorityProfile) -> ObjectName {
    (profile.object(), profile.as_str().to_owned())
}

fn describe((kind, name): &ObjectName) -> String {
    format!("{}({name})", kind.type_word())
}

fn queue<'a>(objects: &'a QueueManager, (kind, name): &ObjectName) -> Option<&'a Queue> {
    objects.queues.get(
        &QueueName::new(name)
            .ok()
            .filter(|_| *kind == AuthorityObject::Queue)?,
    )
}

/// Whether the name of an alias in `state` reaches other messages in `other`.
fn is_retargeted(other: &QueueManager, state: &QueueManager, object: &ObjectName) -> bool {
    let (Some(Queue::Alias(alias)), Some(other)) = (queue(state, object), queue(other, object))
    else {
        return false;
    };
    !matches!(other, Queue::Alias(other) if other.target == alias.target)
}

fn allowed(
    objects: &QueueManager,
    entity: &Entity,
    (kind, name): &ObjectName,
) -> BTreeSet<Authority> {
    let mut user = User::default();
    match entity {
        Entity::Principal(name) => user.name.clone_from(name),
        Entity::Group(name) => user.groups.extend([name.clone()]),
    }
    let mut allowed = rights(objects, &user, *kind, name);
    if !records_decide(objects) {
        allowed.extend(kind.authorities("ALL").into_iter().flatten());
    }
    allowed
}

/// The settings that decide whom a channel admits, and as whom.
#[derive(Default)]
struct Admission {
    takes_calls: bool,
    /// Each can only keep partners out.
    limits: BTreeSet<String>,
    /// Any difference may admit more.
    others: BTreeSet<String>,
}

impl Admission {
    fn of(objects: &QueueManager, name: &ChannelName) -> Option<Self> {
        let (channel, mut found) = (objects.channels.get(name)?, Self::default());
        let setting = |keyword: &&str| {
            let value = channel.setting(keyword)?;
            let value = value
                .as_str()
                .filter(|it| !matches!(it.trim(), "" | "OPTIONAL"))?;
            Some(format!("{keyword}({value})"))
        };
        found
            .limits
            .extend(CHANNEL_LIMITS.iter().filter_map(setting));
        found
            .others
            .extend(CHANNEL_IDENTITY.iter().filter_map(setting));
        found.takes_calls = !matches!(channel.type_word(), "SDR" | "CLUSSDR");
        if !found.takes_calls {
            return Some(found);
        }
        let authentication = objects.connection_authentication();
        if authentication != Ok(ConnectionAuthentication::OFF) {
            found.limits.insert(format!("{authentication:?}"));
        }
        found.others.extend(
            authentication
                .is_ok_and(|it| it.adopt)
                .then(|| "ADOPTCTX".to_owned()),
        );
        let is_enabled = objects.attributes.channel_authentication == Enabled::Yes;
        for rule in objects.channel_rules.values().flatten() {
            if is_enabled && !rule.warn && Glob::Asterisk.matches(&rule.profile, name.as_str()) {
                let only_blocks = rule.rule_type == ChannelRuleType::BlockAddress
                    || (rule.rule_type.is_map() && rule.user_source == UserSource::NoAccess);
                let attributes = rule.to_command();
                let attributes =
                    Vec::from_iter(attributes.iter().filter(|(keyword, _)| *keyword != "DESCR"));
                let set = if only_blocks {
                    &mut found.limits
                } else {
                    &mut found.others
                };
                set.insert(format!("{:?}", (&rule.profile, rule.rule_type, attributes)));
            }
        }
        Some(found)
    }

    fn is_within(&self, other: &Self) -> bool {
        self.limits.is_superset(&other.limits) && self.others == other.others
    }
}
