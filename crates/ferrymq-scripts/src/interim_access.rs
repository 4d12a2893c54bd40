//! Finds access that the definitions give in the middle of a script, but neither before nor after it.

mod arrivals;
mod object_rights;
mod readers;
mod senders;
mod unpurged;

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_authority::{
    ObjectName, REST_PROFILE, User, check_queue_enforceable, records_decide, rights,
};
use ferrymq_mqsc::{Definition, Subject, definitions};
use ferrymq_objects::{
    AttributeValue, Authority, AuthorityObject, AuthorityProfile, DefinitionKey, Entity, KeptKind,
    ObjectClass, Queue, QueueManager,
};
use ferrymq_types::{ChannelName, Glob, QueueName};

use crate::admission::{Admission, CHANNEL_LIMITS};
use crate::failure_rule::is_tuning;
use crate::routes::Place;
use arrivals::Arrivals;
use readers::{Outlets, queue_name};
pub use unpurged::{gains_reader, needed_purge};

/// Follows the states of a script that take effect separately.
#[derive(Debug, Clone)]
pub struct InterimAccess<'a> {
    before: &'a QueueManager,
    after: &'a QueueManager,
    channels: Differences,
    objects: Differences,
    /// The channels that could send to an unintended partner.
    senders: BTreeSet<String>,
    arrivals: Arrivals<'a>,
    outlets: Outlets,
    /// The sources and targets of all moves of the script.
    planned_moves: &'a [(QueueName, QueueName)],
    /// The profiles with wildcards, of all states so far.
    generic: BTreeSet<AuthorityProfile>,
    /// Whether authority records decided in the previous state. The first record can change that for all objects.
    records_decided: Option<bool>,
}

/// What the current state opens more widely than the first or the last, by the descriptions of objects.
#[derive(Debug, Clone, Default)]
struct Differences {
    than_before: BTreeSet<String>,
    than_after: BTreeSet<String>,
    /// Each with a description of the access.
    than_both: BTreeMap<String, String>,
}

impl Differences {
    fn set(
        &mut self,
        subject: String,
        than_before: bool,
        than_after: bool,
        excess: Option<String>,
    ) {
        mark(&mut self.than_before, &subject, than_before);
        mark(&mut self.than_after, &subject, than_after);
        match excess {
            Some(access) => self.than_both.insert(subject, access),
            None => self.than_both.remove(&subject),
        };
    }
}

fn mark(subjects: &mut BTreeSet<String>, subject: &str, is_member: bool) {
    if is_member {
        subjects.insert(subject.to_owned());
    } else {
        subjects.remove(subject);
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
            senders: BTreeSet::new(),
            arrivals: Arrivals::new(before),
            outlets: Outlets::new([before, after]),
            planned_moves: &[],
            generic: BTreeSet::new(),
            records_decided: None,
        }
    }

    /// Takes the sources and targets of all moves of the script, so that an alias can follow its messages.
    #[must_use]
    pub const fn with_moves(mut self, moves: &'a [(QueueName, QueueName)]) -> Self {
        self.planned_moves = moves;
        self
    }

    /// Notes that a queue gets the messages of another in the next state.
    pub fn note_move(&mut self, source: QueueName, target: QueueName) {
        self.arrivals.note_move(source, target);
    }

    /// Takes the next state, and the definitions that have changed since the previous one.
    ///
    /// # Errors
    /// What it may expose.
    pub fn check(&mut self, state: &QueueManager, changed: &[DefinitionKey]) -> Result<(), String> {
        self.follow(state, changed);
        self.exposure().map_or(Ok(()), Err)
    }

    /// Takes the next state, which may be unsafe.
    fn follow(&mut self, state: &QueueManager, changed: &[DefinitionKey]) {
        let mut keys = BTreeSet::from_iter(changed.iter().cloned());
        for key in changed {
            self.outlets.note(state, key);
        }
        keys.extend(
            self.arrivals
                .follow(state, changed)
                .iter()
                .map(|it| match it {
                    Place::Queue(name) => {
                        DefinitionKey::Object(ObjectClass::Queue, name.to_string())
                    }
                    Place::Topics => DefinitionKey::QueueManager,
                }),
        );
        let outlets = keys
            .iter()
            .filter_map(queue_name)
            .flat_map(|it| self.outlets.of(&it));
        keys.extend(Vec::from_iter(outlets.cloned()));
        let decides = records_decide(state);
        if self.records_decided.replace(decides) != Some(decides) {
            keys = [DefinitionKey::QueueManager].into();
        }
        let (mut channels, mut objects) = (BTreeSet::new(), BTreeSet::new());
        for key in &keys {
            let concerned = self.concerned(state, key);
            channels.extend(concerned.0);
            objects.extend(concerned.1);
        }
        let patterns = objects.iter().filter(|(_, name)| name.contains(['*', '?']));
        self.generic
            .extend(patterns.filter_map(|(kind, name)| AuthorityProfile::new(*kind, name)));
        for name in channels {
            self.compare_partners(state, &name);
        }
        for object in objects {
            self.compare_rights(state, &object);
        }
    }

    /// What the current state may expose.
    fn exposure(&self) -> Option<String> {
        let (channels, objects) = (&self.channels, &self.objects);
        let mut direct = channels
            .than_both
            .values()
            .chain(objects.than_both.values());
        // A caller needs both a channel and an authority.
        let combined = |opened: &Differences, other: &Differences| {
            let (opened, other) = opened.than_before.first().zip(other.than_after.first())?;
            Some(format!("{opened} is opened before {other} is restricted"))
        };
        direct
            .next()
            .cloned()
            .or_else(|| combined(channels, objects))
            .or_else(|| combined(objects, channels))
            .or_else(|| self.sender_exposure())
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
        let undefined = self
            .arrivals
            .queues()
            .filter(|name| !states.iter().any(|it| it.queues.contains_key(*name)));
        let objects = objects.chain(undefined.map(|it| (AuthorityObject::Queue, it.to_string())));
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
            DefinitionKey::Authorities(profile) if !profile.is_generic() => {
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

    fn compare_partners(&mut self, state: &QueueManager, name: &ChannelName) {
        let [before, now, after] =
            [self.before, state, self.after].map(|it| Admission::of(it, name));
        // A sender that is to be deleted admits nobody, and has no restriction to come.
        let now = now.filter(|it| it.takes_calls() || after.is_some());
        let [than_before, than_after] = [before, after].map(|other| {
            now.as_ref()
                .is_some_and(|now| !other.is_some_and(|it| now.is_within(&it)))
        });
        let admits = now.is_some_and(|it| it.takes_calls());
        let subject = format!("channel {name}");
        let sends_too_much = self.sends_too_much(state, name);
        mark(&mut self.senders, &subject, sends_too_much);
        let excess =
            (than_before && than_after).then(|| format!("{subject} lacks its final restrictions"));
        self.channels
            .set(subject, admits && than_before, admits && than_after, excess);
    }
}

fn reads(right: Authority) -> bool {
    matches!(right.type_word(), "BROWSE" | "GET" | "SUB")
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
        is_tuning(keyword, value)
            || matches!(keyword, "AUTHREC" | "CHLAUTH" | "CONNAUTH")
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
