//! Authority records at work: what a user may do with an object, and which records say so.
//!
//! Source: IBM MQ, "How authorizations work", "Authorizations for MQI calls", "Using OAM generic profiles".

use core::fmt;
use std::collections::BTreeSet;

use ferrymq_objects::{
    Authority, AuthorityChecks, AuthorityObject, AuthorityProfile, Entity, Queue, QueueManager,
    Target,
};
use ferrymq_types::{QueueManagerName, QueueName, TemporaryName};

use crate::links::{Evaluation, withheld_by_links};
use crate::profiles::{best, restriction};
use crate::queue_profiles::QueueForms;

/// The group that everybody is in.
///
/// Source: IBM MQ, "MQZ_CHECK_AUTHORITY": the group `nobody`, to which all entities are assumed to belong.
pub const EVERYBODY: &str = "nobody";

/// Who asks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct User {
    /// The user that records name as `PRINCIPAL`.
    pub name: String,
    /// The groups that it is known to be in, besides [`EVERYBODY`].
    pub groups: BTreeSet<String>,
    /// An administrator of the node may do everything.
    pub administrator: bool,
}

impl User {
    /// A user who has only the records of this principal or group, and those of [`EVERYBODY`].
    #[must_use]
    pub fn of(entity: &Entity) -> Self {
        let mut user = Self::default();
        match entity {
            Entity::Group(name) => user.groups.extend([name.clone()]),
            Entity::Principal(name) => user.name.clone_from(name),
        }
        user
    }
}

/// An object by its kind and the name that records are looked up for.
pub type ObjectName = (AuthorityObject, String);

/// A record that counts for a user and an object: of each user or group the one with the most specific profile.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Grant<'a> {
    /// The user or the group.
    pub entity: &'a Entity,
    /// What the record covers.
    pub profile: &'a AuthorityProfile,
    /// What it allows.
    pub authorities: &'a BTreeSet<Authority>,
}

impl fmt::Display for Grant<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, name) = (self.entity.type_word(), self.entity.name());
        let profile = self.profile.as_str();
        write!(
            f,
            "{kind}({name}) PROFILE({profile}): {}",
            words(self.authorities)
        )
    }
}

/// Authorities as `AUTHLIST` shows them; `NONE` for none.
pub(crate) fn words<'a>(authorities: impl IntoIterator<Item = &'a Authority>) -> String {
    let words: Vec<&str> = authorities.into_iter().map(|a| a.type_word()).collect();
    if words.is_empty() {
        "NONE".to_owned()
    } else {
        words.join(",")
    }
}

/// Whether authority records decide what users may do. `AUTHREC`.
#[must_use]
pub fn records_decide(queue_manager: &QueueManager) -> bool {
    match queue_manager.attributes.authority_checks {
        AuthorityChecks::Enabled => true,
        AuthorityChecks::Automatic | AuthorityChecks::Disabled => false,
    }
}

/// The records that count for a user and an object. What they allow adds up; of one user or group no more than one counts, whatever the
/// others would allow. There can be several for a queue with an adapted name, or if a `**` matches no qualifier. An authority must then be in all of them.
#[must_use]
pub fn grants<'a>(
    queue_manager: &'a QueueManager,
    user: &User,
    object: AuthorityObject,
    name: &str,
) -> Vec<Grant<'a>> {
    deciding(queue_manager, &entities(user), object, name)
}

/// The profiles that decide for one user or group, and what they list together. [`rights`] may allow less on a linked queue.
#[must_use]
pub fn entity_rights<'a>(
    queue_manager: &'a QueueManager,
    entity: &Entity,
    object: AuthorityObject,
    name: &str,
) -> (Vec<&'a AuthorityProfile>, BTreeSet<Authority>) {
    let records = deciding(queue_manager, core::slice::from_ref(entity), object, name);
    let allowed = records.iter().map(|it| it.authorities.clone());
    let allowed = allowed.reduce(|one, other| &one & &other);
    let profiles = records.iter().map(|it| it.profile).collect();
    (profiles, allowed.unwrap_or_default())
}

/// The records of these users and groups that count for an object, in their order.
pub(crate) fn deciding<'a>(
    queue_manager: &'a QueueManager,
    entities: &[Entity],
    object: AuthorityObject,
    name: &str,
) -> Vec<Grant<'a>> {
    let is_queue = object == AuthorityObject::Queue;
    let forms = is_queue
        .then(|| QueueForms::of(queue_manager, name))
        .flatten();
    let profiles = if let Some(forms) = &forms {
        forms.profiles(queue_manager)
    } else {
        let mut profiles = queue_manager.profiles_for(object, name);
        profiles.retain(|(profile, _)| covers(profile, name));
        profiles
    };
    let of_entity = |entity| {
        let records = Vec::from_iter(profiles.iter().filter_map(|&(profile, records)| {
            let (entity, authorities) = records.get_key_value(entity)?;
            Some(Grant {
                entity,
                profile,
                authorities,
            })
        }));
        if let Some(forms) = &forms {
            return forms.deciding(&records);
        }
        let mut deciding = Vec::from_iter(best(&records, name));
        deciding.extend(restriction(&records, name, &deciding));
        deciding
    };
    entities.iter().flat_map(of_entity).collect()
}

/// The user and its groups.
pub(crate) fn entities(user: &User) -> Vec<Entity> {
    let groups = user.groups.iter().map(String::as_str);
    let groups = groups.filter(|g| *g != EVERYBODY).chain([EVERYBODY]);
    let groups = groups.map(|g| Entity::Group(g.to_owned()));
    Vec::from_iter(core::iter::once(Entity::Principal(user.name.clone())).chain(groups))
}

/// The right to define objects is looked up by the name of their kind, which no pattern of names covers.
fn covers(profile: &AuthorityProfile, name: &str) -> bool {
    if name.starts_with('@') {
        profile.as_str() == name
    } else {
        profile.covers(name)
    }
}

/// Everything that the records allow a user with an object.
#[must_use]
pub fn rights(
    queue_manager: &QueueManager,
    user: &User,
    object: AuthorityObject,
    name: &str,
) -> BTreeSet<Authority> {
    Evaluation::new(queue_manager, user).rights(&(object, name.to_owned()), &[])
}

/// What the deciding records of one user or group allow together, before links count.
pub(crate) fn allowed_by(
    records: &[Grant<'_>],
    (object, name): &ObjectName,
) -> BTreeSet<Authority> {
    let is_reply_queue = is_reply_queue(*object, name);
    let allows = |grant: &Grant<'_>, authority: Authority| {
        grant.authorities.contains(&authority)
            && !(is_reply_queue && READING.contains(&authority) && grant.profile.as_str() == "**")
    };
    let all = records.iter().flat_map(|it| it.authorities).copied();
    all.filter(|authority| records.iter().all(|it| allows(it, *authority)))
        .collect()
}

/// Whether a user of unknown groups `is_allowed` an authority for `names`, whichever they are. That needs every group that may
/// connect, whoever a generic profile grants it to, and each principal that may connect and `may_be_user`.
pub(crate) fn is_open_to_all(
    queue_manager: &QueueManager,
    (names, authority): (&[ObjectName], Authority),
    may_be_user: impl Fn(&str) -> bool,
    is_allowed: impl Fn(&User) -> bool,
) -> bool {
    let mut all = BTreeSet::new();
    for (profile, records) in &queue_manager.authorities {
        let is_pattern = profile.is_generic()
            && (names.first())
                .is_some_and(|(object, name)| profile.object() == *object && covers(profile, name));
        let counts = |entity: &Entity, allowed: &BTreeSet<Authority>| {
            let is_candidate = match entity {
                Entity::Group(name) => name != EVERYBODY,
                Entity::Principal(name) => may_be_user(name),
            };
            is_pattern && allowed.contains(&authority)
                || is_candidate && allowed.contains(&Authority::Connect)
        };
        all.extend(
            records
                .iter()
                .filter(|it| counts(it.0, it.1))
                .map(|it| it.0),
        );
    }
    all.iter().any(|it| matches!(it, Entity::Group(_)))
        && all.iter().all(|it| is_allowed(&User::of(it)))
}

/// The profile `**` does not grant these for a [reply queue](is_reply_queue), because earlier releases of `ferrymq init` gave it to
/// all applications. The creator needs no record.
const READING: [Authority; 2] = [Authority::Get, Authority::Browse];

/// Whether this is a native application's temporary queue with the default name.
fn is_reply_queue(object: AuthorityObject, name: &str) -> bool {
    object == AuthorityObject::Queue
        && name.strip_prefix("AMQ.").is_some_and(|end| end.len() == 16)
        && TemporaryName::of(name).is_some_and(|it| !it.is_jms())
}

/// Why a user may not do something: for the operator, never for the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The user.
    pub user: String,
    /// The object, as it was named.
    pub object: ObjectName,
    /// What was asked for and is not allowed.
    pub missing: BTreeSet<Authority>,
    /// The records that count, as text.
    pub records: Vec<String>,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (object, name) = &self.object;
        let (user, missing) = (&self.user, words(&self.missing));
        let object = object.type_word();
        write!(f, "user '{user}' has no {missing} for {object} '{name}': ")?;
        if self.records.is_empty() {
            f.write_str("no record applies")
        } else {
            f.write_str(&self.records.join("; "))
        }
    }
}

/// Whether a user may do all of `wanted` with an object, which any one of `objects` decides.
///
/// # Errors
/// [`Refusal`] for the first of them.
pub fn check(
    queue_manager: &QueueManager,
    user: &User,
    objects: &[ObjectName],
    wanted: &BTreeSet<Authority>,
) -> Result<(), Refusal> {
    if user.administrator || wanted.is_empty() {
        return Ok(());
    }
    let allows = |(object, name): &ObjectName| {
        rights(queue_manager, user, *object, name).is_superset(wanted)
    };
    if objects.iter().any(allows) {
        return Ok(());
    }
    let records = objects.iter().flat_map(|(object, name)| {
        let grants = grants(queue_manager, user, *object, name);
        grants.into_iter().map(|g| g.to_string())
    });
    let named = objects.first().cloned();
    let named = named.unwrap_or((AuthorityObject::QueueManager, String::new()));
    let has = rights(queue_manager, user, named.0, &named.1);
    let is_queue = named.0 == AuthorityObject::Queue;
    let forms = QueueForms::of(queue_manager, &named.1).filter(|_| is_queue);
    let advice = if is_reply_queue(named.0, &named.1)
        && READING.iter().any(|it| wanted.contains(it))
    {
        Some("PROFILE(**) does not open another user's reply queue. To share it, set a record with PROFILE('AMQ.**')".to_owned())
    } else {
        forms.and_then(|forms| forms.advice(&user.name, &words(wanted.union(&has))))
    };
    let missing = wanted.difference(&has).copied().collect();
    let withheld = withheld_grant(queue_manager, user, &named, &missing);
    let by_links = withheld_by_links(queue_manager, user, named.0, &named.1);
    let advice = advice.into_iter().chain(withheld).chain(by_links);
    Err(Refusal {
        user: user.name.clone(),
        missing,
        records: records.chain(advice).collect(),
        object: named,
    })
}

/// Advice if a `missing` authority is in a record that can only restrict access to the object.
fn withheld_grant(
    queue_manager: &QueueManager,
    user: &User,
    (object, name): &ObjectName,
    missing: &BTreeSet<Authority>,
) -> Option<String> {
    let entities = entities(user);
    let (profile, _) =
        queue_manager
            .profiles_for(*object, name)
            .into_iter()
            .find(|(profile, records)| {
                let mut own = entities.iter().filter_map(|it| records.get(it));
                own.any(|allowed| !allowed.is_disjoint(missing))
                    && covers(profile, name)
                    && !profile.can_open(name)
            })?;
    Some(format!(
        "PROFILE({}) grants access only to names that have a part in the place of **. To open this one, set a record with PROFILE('{name}')",
        profile.as_str()
    ))
}

/// Whether messages for a queue manager of this name can be put on the transmission queue `way`.
fn names_transmission_queue(
    objects: &QueueManager,
    named: &QueueManagerName,
    way: &QueueName,
) -> bool {
    let alias = named.as_queue_name();
    let (of_alias, real) = match objects.queues.get(&alias) {
        Some(Queue::Remote(remote)) => (
            remote.transmission_queue.as_ref(),
            remote.remote_queue_manager.as_ref(),
        ),
        Some(Queue::Local(_) | Queue::Alias(_) | Queue::Model(_)) | None => (None, None),
    };
    let default = objects.attributes.default_transmission_queue.as_ref();
    alias == *way
        || real.is_some_and(|real| real.as_queue_name() == *way)
        || [of_alias, default].contains(&Some(way))
}

/// The objects whose records decide of a queue that is opened under these names, any one of them: the queue as it is named, an alias or a
/// remote definition like any other. With the name of another queue manager that one (`RQMNAME`) and the transmission queue that leads
/// there.
#[must_use]
pub fn opened(
    objects: &QueueManager,
    queue: &QueueName,
    queue_manager: Option<&QueueManagerName>,
) -> Vec<ObjectName> {
    let here = || vec![(AuthorityObject::Queue, queue.to_string())];
    let Some(named) = queue_manager.filter(|n| **n != objects.attributes.name) else {
        return here();
    };
    if objects.topic_alias(queue).is_some() && objects.answers_to(named) {
        return here();
    }
    let elsewhere = (AuthorityObject::RemoteQueueManager, named.to_string());
    let resolution = objects.resolve_for_output(queue, Some(named)).ok();
    // The members of a uniform cluster have the same records, so `RQMNAME` opens no route to them.
    for peer in objects.uniform_peers() {
        let way = &peer.channel.transmission_queue;
        let takes_its_way = match resolution.as_ref().map(|found| &found.target) {
            Some(Target::Cluster(target)) => {
                let mut places = target.places.iter();
                if places.any(|place| place.member.queue_manager == peer.queue_manager) {
                    return here();
                }
                false
            }
            Some(Target::Remote {
                transmission_queue, ..
            }) => transmission_queue.base.name == *way,
            Some(Target::Local(_)) => false,
            // The definitions lack that queue, because it is a dynamic one.
            None => names_transmission_queue(objects, named, way),
        };
        if takes_its_way {
            return vec![(AuthorityObject::Queue, way.to_string())];
        }
    }
    let Some(resolution) = resolution else {
        return vec![elsewhere];
    };
    // The definition that gives a queue manager another name does not count, but what comes after it.
    let alias = named.as_queue_name();
    let mut path = resolution.path.iter().map(|found| match found {
        Queue::Remote(remote) if remote.base.name == alias => None,
        Queue::Local(_) | Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_) => {
            Some(&found.base().name)
        }
    });
    match path.find_map(core::convert::identity) {
        Some(name) if name == queue => here(),
        Some(transmission_queue) => vec![
            elsewhere,
            (AuthorityObject::Queue, transmission_queue.to_string()),
        ],
        None => vec![elsewhere],
    }
}
