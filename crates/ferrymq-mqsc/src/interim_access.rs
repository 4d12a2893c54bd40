//! Finds access that the definitions give in the middle of a script, but neither before nor after it.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_authority::{
    EVERYBODY, ObjectName, REST_PROFILE, User, check_queue_enforceable, check_user, records_decide,
    rights,
};
use ferrymq_objects::{
    Action, AttributeValue, Authority, AuthorityObject, AuthorityProfile, ChannelRule, CheckClient,
    ConnectionAuthentication, DefinitionKey, Enabled, Entity, KeptKind, KeptName, KeptObject,
    ObjectClass, ObjectKind, Queue, QueueManager, UserSource,
};
use ferrymq_types::{ChannelName, Glob, QueueName};

use crate::export::{Definition, Subject, definitions};
use crate::partial_plans::TUNING;

/// The attributes of a channel that can only keep partners out.
pub(crate) const CHANNEL_LIMITS: &[&str] = &["SCYEXIT", "SSLCAUTH", "SSLCIPH", "SSLPEER"];

/// Those that decide whose authority a partner gets.
pub(crate) const CHANNEL_IDENTITY: &[&str] = &["MCAUSER", "PUTAUT"];

/// Follows the states of a script that take effect separately.
#[derive(Debug, Clone)]
pub struct InterimAccess<'a> {
    before: &'a QueueManager,
    after: &'a QueueManager,
    channels: Differences,
    objects: Differences,
    /// The queues that get other messages, each with the sources of its moves.
    filled: BTreeMap<QueueName, BTreeSet<QueueName>>,
    /// Those noted since the previous state.
    unchecked: Vec<DefinitionKey>,
    /// The profiles with wildcards, of all states so far.
    generic: BTreeSet<AuthorityProfile>,
    /// Whether authority records decided in the previous state. The first record can change that for all objects.
    records_decided: Option<bool>,
}

/// The descriptions of what the current state opens more widely.
#[derive(Debug, Clone, Default)]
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
            filled: BTreeMap::new(),
            unchecked: Vec::new(),
            generic: BTreeSet::new(),
            records_decided: None,
        }
    }

    /// Notes that a queue gets the messages of another, which its earlier readers were not meant to see.
    pub fn note_move(&mut self, source: QueueName, target: QueueName) {
        self.fill(target).insert(source);
    }

    /// Notes a definition, which may send future messages to another queue.
    pub fn note_action(&mut self, action: &Action) {
        let before = self.before;
        let (attributes, old) = match action {
            Action::AlterQueueManager { attributes } => (attributes, before.attributes.settings()),
            Action::Define {
                kind,
                name,
                attributes,
                ..
            }
            | Action::Alter {
                kind,
                name,
                attributes,
                ..
            } => {
                if *kind == ObjectKind::Kept(KeptKind::Subscription) {
                    let old = KeptName::new(KeptKind::Subscription, name)
                        .ok()
                        .and_then(|it| before.kept.get(&it));
                    (
                        attributes,
                        old.map(KeptObject::settings).unwrap_or_default(),
                    )
                } else if kind.is_queue() {
                    let old = queue(before, &(AuthorityObject::Queue, name.clone()));
                    (attributes, old.map(Queue::settings).unwrap_or_default())
                } else {
                    return;
                }
            }
            Action::CreateQueueManager { .. }
            | Action::HostQueueManager { .. }
            | Action::ChangeAuthorities { .. }
            | Action::SetChannelRule { .. }
            | Action::Delete { .. }
            | Action::DeleteAlone { .. } => return,
        };
        for keyword in ["BOQNAME", "DEADQ", "DEFXMITQ", "DEST", "TARGET", "XMITQ"] {
            let new = attributes
                .get(keyword)
                .filter(|it| old.get(keyword) != Some(it));
            if let Some(target) = new.and_then(|it| QueueName::new(it.as_str()?).ok()) {
                self.fill(target);
            }
        }
    }

    fn fill(&mut self, target: QueueName) -> &mut BTreeSet<QueueName> {
        self.unchecked
            .push(DefinitionKey::object(ObjectClass::Queue, target.as_str()));
        self.filled.entry(target).or_default()
    }

    /// Takes the next state, and the definitions that have changed since the previous one.
    ///
    /// # Errors
    /// What it may expose.
    pub fn check(&mut self, state: &QueueManager, changed: &[DefinitionKey]) -> Result<(), String> {
        let decides = records_decide(state);
        let is_same_mode = self.records_decided.replace(decides) == Some(decides);
        let changed = if is_same_mode {
            changed
        } else {
            &[DefinitionKey::QueueManager]
        };
        let (mut channels, mut objects) = (BTreeSet::new(), BTreeSet::new());
        let filled = std::mem::take(&mut self.unchecked);
        for key in BTreeSet::from_iter(changed.iter().chain(&filled)) {
            let concerned = self.concerned(state, key);
            channels.extend(concerned.0);
            objects.extend(concerned.1);
        }
        let patterns = objects.iter().filter(|(_, name)| name.contains(['*', '?']));
        self.generic
            .extend(patterns.filter_map(|(kind, name)| AuthorityProfile::new(*kind, name)));
        for name in channels {
            let [before, now, after] =
                [self.before, state, self.after].map(|it| Admission::of(it, &name));
            // A sender that is to be deleted admits nobody, and has no restriction to come.
            let now = now.filter(|it| it.takes_calls || after.is_some());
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
        for object in objects {
            self.check_rights(state, &object)?;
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
        changed: &DefinitionKey,
    ) -> (BTreeSet<ChannelName>, BTreeSet<ObjectName>) {
        let states = [self.before, state, self.after];
        let rest = ChannelName::new(REST_PROFILE).ok();
        let channels = states
            .into_iter()
            .flat_map(|it| it.channels.keys())
            .chain(&rest);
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
            DefinitionKey::Object(class, name)
                if !matches!(
                    class,
                    ObjectClass::Kept(KeptKind::AuthenticationInformation | KeptKind::Policy)
                ) =>
            {
                let object =
                    AuthorityObject::of_class(*class).map(|kind| only((kind, name.clone())));
                (
                    BTreeSet::from_iter(ChannelName::new(name)),
                    object.unwrap_or_default(),
                )
            }
            DefinitionKey::ChannelRules(profile) => (
                channels
                    .filter(|it| Glob::Asterisk.matches(profile, it.as_str()))
                    .cloned()
                    .collect(),
                [].into(),
            ),
            DefinitionKey::Authorities(profile) if !profile.as_str().contains(['*', '?']) => {
                ([].into(), only(example(profile)))
            }
            DefinitionKey::Authorities(profile) => {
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
            DefinitionKey::QueueManager | DefinitionKey::Object(..) => {
                (channels.cloned().collect(), objects.collect())
            }
        }
    }

    /// Without the profiles of other objects, because a lookup reads all that there are.
    fn with_records_of(&self, all: &QueueManager, (kind, name): &ObjectName) -> QueueManager {
        let queue = QueueName::new(name).ok();
        let former = queue
            .iter()
            .flat_map(|it| all.former_names(it))
            .map(|it| it.to_string());
        let forms = former.chain([name.clone(), QueueName::mq_form(name).into_owned()]);
        let is_adapted = queue
            .as_ref()
            .is_some_and(|it| it.has_two_forms() || it.stem().is_some());
        let generic = self
            .generic
            .iter()
            .filter(|it| it.object() == *kind && (is_adapted || it.covers(name)));
        let profiles = forms
            .filter_map(|it| AuthorityProfile::new(*kind, &it))
            .chain(generic.cloned());
        let records = profiles.filter_map(|it| {
            all.authorities
                .get(&it)
                .cloned()
                .map(|records| (it, records))
        });
        QueueManager {
            authorities: records.collect(),
            ..all.clone()
        }
    }

    fn check_rights(&mut self, state: &QueueManager, object: &ObjectName) -> Result<(), String> {
        let states = [self.before, state, self.after];
        let [existed, exists, remains] = states.map(|it| queue(it, object).is_some());
        let is_absent = !exists && (existed || remains);
        let trimmed = states.map(|it| self.with_records_of(it, object));
        let sources = queue(state, object).and_then(|it| self.filled.get(&it.base().name));
        let exact = AuthorityProfile::new(object.0, &object.1);
        let has_record = |all: &QueueManager, profile: &AuthorityProfile, entity: &Entity| {
            all.authorities
                .get(profile)
                .is_some_and(|it| it.contains_key(entity))
        };
        let [first, current, last] = states.map(|it| {
            queue(it, object)
                .filter(|it| matches!(it, Queue::Local(_)))
                .map(|it| it.base().id)
        });
        let awaits_deletion = first.is_some() && first == current && first != last;
        let everybody = Entity::Group(EVERYBODY.to_owned());
        let records = trimmed.iter().flat_map(|it| it.authorities.values());
        let entities = BTreeSet::from_iter(records.flat_map(|it| it.keys()).chain([&everybody]));
        let (mut than_before, mut than_after) = (false, false);
        for entity in entities.into_iter().filter(|_| !is_absent) {
            let [mut before, now, mut after] = trimmed.each_ref().map(|it| {
                if is_retargeted(it, state, object) {
                    BTreeSet::new()
                } else {
                    allowed(it, entity, object)
                }
            });
            // The deletion of a queue takes its own records along, which restricts nobody.
            if exists && !remains && exact.iter().any(|it| has_record(state, it, entity)) {
                after.clone_from(&now);
            }
            than_before |= !now.is_subset(&before);
            than_before |= sources.into_iter().flatten().any(|it| {
                !now.is_subset(&allowed(self.before, entity, &(object.0, it.to_string())))
            });
            than_after |= !now.is_subset(&after);
            // A record that closes a queue is needed until that is deleted.
            let [earlier, ..] = &trimmed;
            if awaits_deletion
                && earlier
                    .authorities
                    .keys()
                    .any(|it| has_record(earlier, it, entity) && !has_record(state, it, entity))
            {
                after.clear();
            }
            if (exists && !existed) || sources.is_some() {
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

/// Whether `after` may admit more callers than `before`, or has new places or routes for messages.
#[must_use]
pub fn opens_anything(before: &QueueManager, after: &QueueManager) -> bool {
    let old = BTreeMap::from_iter(
        definitions(before)
            .into_iter()
            .map(|it| (it.subject, it.attributes)),
    );
    // The comparison of access judges the security settings.
    let is_harmless = |keyword: &str, value: &AttributeValue| {
        (matches!(keyword, "GET" | "PUT") && value.as_str() == Some("DISABLED"))
            || matches!(keyword, "MAXDEPTH" | "MAXHANDS" | "MAXUMSGS")
            || keyword.ends_with("EV")
            || matches!(keyword, "AUTHREC" | "CHLAUTH" | "CONNAUTH")
            || TUNING.contains(&keyword)
            || CHANNEL_LIMITS.contains(&keyword)
    };
    let is_new = |new: Definition| {
        matches!(new.subject, Subject::Object { .. } | Subject::QueueManager)
            && old.get(&new.subject).is_none_or(|old| {
                new.attributes
                    .iter()
                    .any(|(keyword, it)| old.get(keyword) != Some(it) && !is_harmless(keyword, it))
            })
    };
    definitions(after).into_iter().any(is_new)
        || InterimAccess::new(before, before)
            .check(after, &[])
            .is_err()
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
    if *kind == AuthorityObject::Queue
        && QueueName::new(name).is_ok_and(|it| check_queue_enforceable(objects, &it).is_err())
    {
        return BTreeSet::new();
    }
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
    /// The records with `NOACCESS`.
    blocked: BTreeSet<Subject>,
    /// The records that admit a partner.
    mappings: BTreeMap<Subject, (UserSource, String, CheckClient)>,
}

impl Admission {
    fn of(objects: &QueueManager, name: &ChannelName) -> Option<Self> {
        let (channel, mut found) = (objects.channels.get(name), Self::default());
        // The REST API has records, but no channel.
        if channel.is_none() && name.as_str() != REST_PROFILE {
            return None;
        }
        let setting = |keyword: &&str| {
            let value = channel?.setting(keyword)?;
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
        found.takes_calls = channel.is_none_or(|it| !matches!(it.type_word(), "SDR" | "CLUSSDR"));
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
            let takes_patterns = channel.is_some() || !rule.addresses.is_empty();
            let applies = rule.profile == name.as_str()
                || (takes_patterns && Glob::Asterisk.matches(&rule.profile, name.as_str()));
            if is_enabled && !rule.warn && applies {
                found.add_rule(objects, name, rule);
            }
        }
        Some(found)
    }

    fn add_rule(&mut self, objects: &QueueManager, channel: &ChannelName, rule: &ChannelRule) {
        self.limits
            .extend(rule.addresses.iter().map(|it| format!("ADDRLIST({it})")));
        // A more specific list overrides this one.
        let is_blocked = |user: &&String| {
            check_user(objects, channel.as_str(), user, false).is_err_and(|it| !it.warn)
        };
        self.limits.extend(
            rule.users
                .iter()
                .filter(is_blocked)
                .map(|it| format!("USERLIST({it})")),
        );
        if rule.rule_type.is_map() {
            let partner = Subject::channel_rule(&rule.profile, rule.rule_type, &rule.to_command());
            if rule.user_source == UserSource::NoAccess {
                self.blocked.insert(partner);
            } else {
                self.mappings.insert(
                    partner,
                    (rule.user_source, rule.mca_user.clone(), rule.check_client),
                );
            }
        }
    }

    fn is_within(&self, other: &Self) -> bool {
        // A partner whose mapping is only removed falls to a wider record, or to none.
        let unblocked = other
            .mappings
            .iter()
            .filter(|(partner, _)| !self.blocked.contains(*partner));
        self.limits.is_superset(&other.limits)
            && self.blocked.is_superset(&other.blocked)
            && self.others == other.others
            && self.mappings.iter().eq(unblocked)
    }
}
