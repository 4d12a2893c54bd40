//! Finds the existing authority records, such as those of `ferrymq init`, that open an imported script's objects further than its own do.
//!
//! An existing record with an object's exact name was meant for that object, and is not reported.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_authority::{ObjectName, entity_rights, records_decide, topic_objects};
use ferrymq_objects::{
    Authority, AuthorityChange, AuthorityObject, AuthorityProfile, BASE_TOPIC, Entity, KeptKind,
    ObjectKind, QueueManager, TopicTree, quote,
};
use ferrymq_types::QueueName;

use crate::Statement;
use crate::access_text::{access_words, describe, set_record};
use crate::routes::leads_to_queue_manager;

/// What a script says about access.
#[derive(Default)]
struct Script<'a> {
    granted: BTreeMap<(&'a AuthorityProfile, &'a Entity), BTreeSet<Authority>>,
    /// The objects that it defines, and its profiles, which stand for the objects that may follow.
    objects: BTreeSet<ObjectName>,
}

impl<'a> Script<'a> {
    fn add(&mut self, after: &QueueManager, statement: &'a Statement) {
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
            // A revocation may be the remedy for an earlier refusal.
            if !add.is_empty() {
                self.add_object(profile.object(), profile.as_str());
            }
        }
        let Statement::Define { kind, name, .. } = statement else {
            return;
        };
        let queue = QueueName::new(name).ok().filter(|_| kind.is_queue());
        if let Some(queue) = queue.and_then(|it| after.queues.get(&it)) {
            self.add_object(AuthorityObject::Queue, name);
            if leads_to_queue_manager(queue) {
                self.add_object(AuthorityObject::RemoteQueueManager, name);
            }
        } else if *kind == ObjectKind::Kept(KeptKind::Topic) {
            self.add_object(AuthorityObject::Topic, name);
        } else if *kind == ObjectKind::Kept(KeptKind::Subscription) {
            self.add_object(AuthorityObject::Topic, BASE_TOPIC);
        }
    }

    fn add_object(&mut self, kind: AuthorityObject, name: &str) {
        self.objects.insert((kind, name.to_owned()));
    }

    /// Those of `allowed` that the script grants by none of the `profiles`.
    fn not_granted(
        &self,
        profiles: &[&AuthorityProfile],
        entity: &Entity,
        mut allowed: BTreeSet<Authority>,
    ) -> BTreeSet<Authority> {
        for profile in profiles {
            if let Some(granted) = self.granted.get(&(*profile, entity)) {
                allowed.retain(|it| !granted.contains(it));
            }
        }
        allowed
    }
}

/// A sentence with the remedy for each such record, given the definitions `after` the script. A script without records has none.
#[must_use]
pub fn inherited_access<'a>(
    after: &QueueManager,
    statements: impl Iterator<Item = &'a Statement>,
) -> Vec<String> {
    let mut script = Script::default();
    statements.for_each(|it| script.add(after, it));
    if script.granted.is_empty() || !records_decide(after) {
        return Vec::new();
    }
    let tree = TopicTree::new(after);
    let mut opened = BTreeMap::<_, (BTreeSet<Authority>, BTreeSet<&str>)>::new();
    for entity in holders(after, &script) {
        // A lookup reads every profile, and a dump has an exact one for each object.
        let wide = after.authorities.iter();
        let wide = wide.filter(|(it, records)| is_wide(it) && records.contains_key(entity));
        let objects = QueueManager {
            authorities: wide.map(|(key, it)| (key.clone(), it.clone())).collect(),
            ..after.clone()
        };
        for object @ (_, name) in &script.objects {
            for (kind, looked_up) in deciding_names(after, &tree, entity, object) {
                let (profiles, allowed) = entity_rights(&objects, entity, kind, &looked_up);
                let inherited = script.not_granted(&profiles, entity, allowed);
                if let (Some(profile), Some(_)) = (profiles.first(), access_words(&inherited)) {
                    let (access, names) = opened.entry(((*profile).clone(), entity)).or_default();
                    access.extend(inherited);
                    names.insert(name);
                }
            }
        }
    }
    let each = opened.iter();
    each.filter_map(|((profile, entity), (access, names))| sentence(profile, entity, access, names))
        .collect()
}

/// Whether its records can open objects that it does not name. That of a topic opens those below it.
fn is_wide(profile: &AuthorityProfile) -> bool {
    profile.is_generic() || profile.object() == AuthorityObject::Topic
}

/// The users and groups that have a wide grant which is not from the script.
fn holders<'a>(after: &'a QueueManager, script: &Script<'_>) -> BTreeSet<&'a Entity> {
    let mut found = BTreeSet::new();
    for (profile, records) in after.authorities.iter().filter(|(it, _)| is_wide(it)) {
        for (entity, allowed) in records.iter() {
            let inherited = script.not_granted(&[profile], entity, allowed.clone());
            found.extend(access_words(&inherited).map(|_| entity));
        }
    }
    found
}

/// The names under which a wide grant can open an object: its own unless that has an exact record, and those of the topics above it.
fn deciding_names(
    after: &QueueManager,
    tree: &TopicTree,
    entity: &Entity,
    object @ (kind, name): &ObjectName,
) -> Vec<ObjectName> {
    let exact = AuthorityProfile::new(*kind, name).filter(|it| !it.is_generic());
    let records = exact.and_then(|it| after.authorities.get(&it));
    let has_exact = records.is_some_and(|it| it.contains_key(entity));
    let mut names = Vec::from_iter((!has_exact).then(|| object.clone()));
    if *kind == AuthorityObject::Topic {
        let string = after.resolve_topic(name, "").ok();
        let mut above = topic_objects(tree, string.as_ref().map_or("", |it| it.as_str()));
        above.retain(|(_, it)| it != name || it == BASE_TOPIC);
        names.extend(above);
    }
    names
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
        count => format!(" and {count} more"),
    };
    Some(format!(
        "the existing PROFILE({}) gives {} {access} on the script's {example}{more}; revoke that with {} AUTHRMV({access})",
        quote(profile.as_str()),
        describe(entity),
        set_record(profile, profile.as_str(), entity)
    ))
}
