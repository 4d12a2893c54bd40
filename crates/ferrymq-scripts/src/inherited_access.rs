//! Finds the existing authority records, such as those of `ferrymq init`, that open an imported script's objects further than its own do.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use ferrymq_authority::{ObjectName, entity_rights, records_decide, topic_objects};
use ferrymq_mqsc::Statement;
use ferrymq_objects::{
    AttributeValue, Authority, AuthorityChange, AuthorityObject, AuthorityProfile,
    AuthorityRecords, Entity, KeptKind, ObjectKind, QueueManager, TopicTree, quote,
};
use ferrymq_types::QueueName;

use crate::access_text::{access_words, describe, set_record};
use crate::routes::leads_to_queue_manager;

/// What a script says about access.
#[derive(Default)]
struct Script<'a> {
    granted: BTreeMap<(&'a AuthorityProfile, &'a Entity), BTreeSet<Authority>>,
    /// The objects that it defines, and its profiles, which stand for the objects that may follow.
    objects: BTreeSet<ObjectName>,
    /// The queues and routes that it defines. The exact records of other queues are not reported: the script only adds to them.
    defined_queues: BTreeSet<ObjectName>,
    /// It has the queue manager's `AUTHREC`, as an export has.
    chooses_enforcement: bool,
}

impl<'a> Script<'a> {
    fn add(&mut self, after: &QueueManager, tree: &TopicTree, statement: &'a Statement) {
        if let Statement::ChangeAuthorities {
            profile,
            entities,
            change: AuthorityChange::Set { add, .. },
        } = statement
        {
            for entity in entities {
                let granted = self.granted.entry((profile, entity)).or_default();
                granted.extend(add);
            }
            // A revocation may be the remedy for an earlier refusal, and @class names no object.
            if !add.is_empty() && profile.as_str() != "@class" {
                self.add_object(profile.object(), profile.as_str());
            }
        }
        if let Statement::AlterQueueManager { attributes, .. } = statement {
            self.chooses_enforcement |= attributes.get("AUTHREC").is_some();
        }
        let Statement::Define {
            kind,
            name,
            attributes,
            ..
        } = statement
        else {
            return;
        };
        let queue = QueueName::new(name).ok().filter(|_| kind.is_queue());
        if let Some(queue) = queue.and_then(|it| after.queues.get(&it)) {
            let route =
                leads_to_queue_manager(queue).then_some(AuthorityObject::RemoteQueueManager);
            for kind in route.into_iter().chain([AuthorityObject::Queue]) {
                self.add_object(kind, name);
                self.defined_queues.insert((kind, name.clone()));
            }
        } else if *kind == ObjectKind::Kept(KeptKind::Topic) {
            self.add_object(AuthorityObject::Topic, name);
        } else if *kind == ObjectKind::Kept(KeptKind::Subscription) {
            let text = |key| attributes.get(key).and_then(AttributeValue::as_str);
            let [object, string] = ["TOPICOBJ", "TOPICSTR"].map(|it| text(it).unwrap_or_default());
            self.objects
                .extend(topics_above(after, tree, object.trim(), string));
        }
    }

    fn add_object(&mut self, kind: AuthorityObject, name: &str) {
        self.objects.insert((kind, name.to_owned()));
    }

    /// Creating a reply queue, or replying to one, reaches no other user's messages. A defined queue is no reply queue, whatever its name.
    fn is_harmless(&self, object @ (kind, name): &ObjectName, authority: Authority) -> bool {
        let is_reply_queue = (name.starts_with("AMQ.") || name.starts_with("AMQP."))
            && !self.defined_queues.contains(object);
        *kind == AuthorityObject::Queue
            && (name == "SYSTEM.DEFAULT.MODEL.QUEUE"
                || (is_reply_queue && authority == Authority::Put))
    }

    /// Those of `allowed` that the script grants by none of the `profiles`.
    fn not_granted(
        &self,
        profiles: &[AuthorityProfile],
        entity: &Entity,
        mut allowed: BTreeSet<Authority>,
    ) -> BTreeSet<Authority> {
        for profile in profiles {
            if let Some(granted) = self.granted.get(&(profile, entity)) {
                allowed.retain(|it| !granted.contains(it));
            }
        }
        allowed
    }
}

/// A sentence with the remedy for each such record, given the definitions `after` the script.
#[must_use]
pub fn inherited_access<'a>(
    after: &QueueManager,
    statements: impl Iterator<Item = &'a Statement>,
) -> Vec<String> {
    let (mut script, tree) = (Script::default(), TopicTree::new(after));
    statements.for_each(|it| script.add(after, &tree, it));
    let mut found = Vec::new();
    if !records_decide(after) {
        if script.granted.is_empty() || script.chooses_enforcement {
            return found;
        }
        found.push("the queue manager does not enforce authority records, so every admitted client can use the script's objects; change that with ALTER QMGR AUTHREC(ENABLED)".to_owned());
    }
    let mut opened = BTreeMap::<_, (BTreeSet<Authority>, BTreeSet<&str>)>::new();
    for (object, entity, profiles, allowed) in
        exact_grants(after, &script).chain(wide_grants(after, &tree, &script))
    {
        let mut inherited = script.not_granted(&profiles, entity, allowed);
        inherited.retain(|it| !script.is_harmless(object, *it));
        if let (Some(profile), Some(_)) = (profiles.first(), access_words(&inherited)) {
            let (access, names) = opened.entry((profile.clone(), entity)).or_default();
            access.extend(inherited);
            names.insert(&object.1);
        }
    }
    for ((profile, entity), (access, names)) in &opened {
        found.extend(sentence(profile, entity, access, names));
    }
    found
}

/// What a user or group may do with one of the script's objects, and by which profiles.
type Access<'a> = (
    &'a ObjectName,
    &'a Entity,
    Vec<AuthorityProfile>,
    BTreeSet<Authority>,
);

/// Whether its records can open objects that it does not name. That of a topic opens those below it.
fn is_wide(profile: &AuthorityProfile) -> bool {
    profile.is_generic() || profile.object() == AuthorityObject::Topic
}

/// The profiles that are not wide and name an object, also by its adapted name.
fn exact_profiles<'a>(
    after: &'a QueueManager,
    (kind, name): &ObjectName,
) -> Vec<(&'a AuthorityProfile, &'a AuthorityRecords)> {
    let forms = BTreeSet::from([name.into(), QueueName::mq_form(name)]);
    let profiles = forms
        .iter()
        .filter_map(|it| AuthorityProfile::new(*kind, it));
    let exact = profiles.filter(|it| !is_wide(it));
    exact
        .filter_map(|it| after.authorities.get_key_value(&it))
        .collect()
}

fn exact_grants<'a>(
    after: &'a QueueManager,
    script: &'a Script<'_>,
) -> impl Iterator<Item = Access<'a>> {
    script.defined_queues.iter().flat_map(|object| {
        let all = exact_profiles(after, object).into_iter();
        all.flat_map(move |(profile, records)| {
            let each = records.iter();
            each.map(move |(entity, it)| (object, entity, vec![profile.clone()], it.clone()))
        })
    })
}

/// What wide profiles allow on the script's objects, for the users and groups with a wide grant that is not from the script.
fn wide_grants<'a>(
    after: &'a QueueManager,
    tree: &'a TopicTree,
    script: &'a Script<'_>,
) -> impl Iterator<Item = Access<'a>> {
    let wide = Vec::from_iter(after.authorities.iter().filter(|(it, _)| is_wide(it)));
    let mut holders = BTreeSet::new();
    for (profile, records) in &wide {
        for (entity, allowed) in records.iter() {
            let inherited = script.not_granted(slice::from_ref(profile), entity, allowed.clone());
            holders.extend(access_words(&inherited).map(|_| entity));
        }
    }
    holders.into_iter().flat_map(move |entity| {
        // Only the wide profiles are to decide.
        let own = wide
            .iter()
            .filter(|(_, records)| records.contains_key(entity));
        let objects = QueueManager {
            authorities: own.map(|&(key, it)| (key.clone(), it.clone())).collect(),
            ..after.clone()
        };
        let mut found = Vec::new();
        for object in &script.objects {
            for (kind, name) in deciding_names(after, tree, entity, object) {
                let (profiles, allowed) = entity_rights(&objects, entity, kind, &name);
                let profiles = profiles.into_iter().cloned().collect();
                found.push((object, entity, profiles, allowed));
            }
        }
        found
    })
}

/// The names under which a wide grant can open an object: its own unless that has an exact record, and those of the topics above it.
fn deciding_names(
    after: &QueueManager,
    tree: &TopicTree,
    entity: &Entity,
    object @ (kind, name): &ObjectName,
) -> Vec<ObjectName> {
    let mut exact = exact_profiles(after, object).into_iter();
    let has_exact = exact.any(|(_, records)| records.contains_key(entity));
    let mut names = Vec::from_iter((!has_exact).then(|| object.clone()));
    if *kind == AuthorityObject::Topic {
        names.extend(topics_above(after, tree, name, ""));
    }
    names
}

/// The topic objects at and above the string that an object and a string give together. If that is invalid, only the base topic.
fn topics_above(
    after: &QueueManager,
    tree: &TopicTree,
    object: &str,
    string: &str,
) -> Vec<ObjectName> {
    let string = after.resolve_topic(object, string).ok();
    topic_objects(tree, string.as_ref().map_or("", |it| it.as_str()))
}

fn sentence(
    profile: &AuthorityProfile,
    entity: &Entity,
    access: &BTreeSet<Authority>,
    names: &BTreeSet<&str>,
) -> Option<String> {
    let access = access_words(access)?;
    let is_general = |name: &str| name.starts_with("SYSTEM.") || name.contains(['*', '?']);
    let example = names.iter().min_by_key(|it| is_general(it))?;
    let more = match names.len().saturating_sub(1) {
        0 => String::new(),
        count => format!(" and {count} more of its names"),
    };
    Some(format!(
        "the existing PROFILE({}) gives {} {access} on the script's {example}{more}; revoke that with {} AUTHRMV({access})",
        quote(profile.as_str()),
        describe(entity),
        set_record(profile, profile.as_str(), entity)
    ))
}
