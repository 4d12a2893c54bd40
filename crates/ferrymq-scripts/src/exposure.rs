//! Transmission queues and queues of failed messages that a generic profile opens along with ordinary queues. They hold messages that
//! were addressed to other queues, whose records then no longer protect them.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use ferrymq_authority::{entity_rights, records_decide};
use ferrymq_objects::{
    Action, AuthorityChange, AuthorityObject, AuthorityProfile, Entity, ExpiryAction, LocalQueue,
    Queue, QueueManager, Usage, quote,
};
use ferrymq_types::QueueName;

use crate::access_text::{access_words, describe};
use crate::detours::{detours, detours_of};

/// With more queues, a command does not search all for those whose failed messages go to its own: a script would take quadratic time.
const SEARCHED_MAX: usize = 500;

/// The warnings that one command or plan prints.
const SHOWN_MAX: usize = 10;

/// Queues by name, with the word for their purpose.
type Purposes = BTreeMap<QueueName, &'static str>;

/// A warning, with its remedy, for each such queue and each user or group, and those of [`detours`].
pub(crate) fn exposures(objects: &QueueManager) -> Vec<String> {
    let review = Review::new(objects);
    let mut warnings = review.warnings(review.all(), |_| true);
    warnings.extend(detours(objects));
    warnings
}

/// The warnings that apply to the definitions `after` a plan, and did not apply `before` it.
#[must_use]
pub fn newly_exposed(before: &QueueManager, after: &QueueManager) -> Vec<String> {
    let (known, mut warnings) = (BTreeSet::from_iter(exposures(before)), exposures(after));
    warnings.retain(|it| !known.contains(it));
    abridged(warnings)
}

/// The warnings for the queues that an applied `action` has opened, or to which it has given such a purpose.
#[must_use]
pub fn exposed_by(objects: &QueueManager, action: &Action) -> Vec<String> {
    if !records_decide(objects) {
        return Vec::new();
    }
    if let Action::ChangeAuthorities {
        profile,
        entities,
        change,
    } = action
    {
        let opened = opened_by(objects, profile, change);
        let mut warnings = Review::new(objects).warnings(&opened, |it| entities.contains(it));
        warnings.extend(detours_of(objects, action));
        return abridged(warnings);
    }
    if matches!(action, Action::AlterQueueManager { attributes } if attributes.get("AUTHREC").is_some())
    {
        return abridged(exposures(objects));
    }
    let mut found = Purposes::new();
    if let Some(queue) = changed_queue(objects, action) {
        add_purposes(objects, queue, &mut found);
        let name = &queue.base().name;
        let mut locals = objects.queues.values().filter_map(settings);
        if objects.queues.len() <= SEARCHED_MAX
            && locals.any(|it| it.backout_requeue_name.as_ref() == Some(name))
        {
            found.entry(name.clone()).or_insert("backout");
        }
    }
    let mut warnings = Review::new(objects).warnings(&found, |_| true);
    warnings.extend(detours_of(objects, action));
    abridged(warnings)
}

pub(crate) fn abridged(mut warnings: Vec<String>) -> Vec<String> {
    if let more @ 1.. = warnings.len().saturating_sub(SHOWN_MAX) {
        warnings.truncate(SHOWN_MAX);
        warnings.push(format!("and {more} more; `ferrymq config check` lists all"));
    }
    warnings
}

/// The queues that a change of the records of `profile` may have opened.
fn opened_by(
    objects: &QueueManager,
    profile: &AuthorityProfile,
    change: &AuthorityChange,
) -> Purposes {
    let may_open = match change {
        AuthorityChange::Set { add, .. } => {
            is_queue_pattern(profile) && access_words(add).is_some()
        }
        // A wider profile takes its place.
        AuthorityChange::Delete => profile.object() == AuthorityObject::Queue,
    };
    let mut found = Purposes::new();
    if may_open {
        for (name, queue) in &objects.queues {
            if objects.queues.len() <= SEARCHED_MAX || profile.covers(name.as_str()) {
                add_purposes(objects, queue, &mut found);
            }
        }
        found.retain(|name, _| profile.covers(name.as_str()));
    }
    found
}

fn changed_queue<'a>(objects: &'a QueueManager, action: &Action) -> Option<&'a Queue> {
    if let Action::AlterQueueManager { attributes } = action {
        return objects
            .queues
            .get(&QueueName::new(attributes.get("DEADQ")?.as_str()?).ok()?);
    }
    if let Action::Alter { attributes, .. } = action {
        attributes.get("USAGE").or(attributes.get("BOQNAME"))?;
    }
    let (Action::Define { kind, name, .. } | Action::Alter { kind, name, .. }) = action else {
        return None;
    };
    objects
        .queues
        .get(&QueueName::new(name).ok().filter(|_| kind.is_queue())?)
}

fn settings(queue: &Queue) -> Option<&LocalQueue> {
    match queue {
        Queue::Local(local) => Some(local),
        Queue::Model(model) => Some(&model.template),
        Queue::Remote(_) | Queue::Alias(_) => None,
    }
}

/// Adds the queue itself unless it is an ordinary one, and the queues that take its failed messages.
fn add_purposes(objects: &QueueManager, queue: &Queue, found: &mut Purposes) {
    if let Some(name) = settings(queue).and_then(|it| it.backout_requeue_name.as_ref())
        && let Ok((target, _)) = objects.resolve_for_input(name)
    {
        for name in [name, &target.base.name] {
            found.entry(name.clone()).or_insert("backout");
        }
    }
    let Queue::Local(local) = queue else { return };
    let (name, usage) = (&local.base.name, objects.usage_of(local));
    let purpose = match usage {
        Usage::Transmission => "transmission",
        Usage::Backout => "backout",
        Usage::DeadLetter => "dead-letter",
        Usage::Expiry => "expiry",
        Usage::Poison => "poison",
        Usage::Normal => return add_policy_targets(objects, name.as_str(), found),
    };
    found.insert(name.clone(), purpose);
}

/// A policy creates these on demand, so the definitions may lack them.
fn add_policy_targets(objects: &QueueManager, name: &str, found: &mut Purposes) {
    let policy = objects.redelivery_for(name, Usage::Normal);
    let Some(policy) = policy.filter(|_| !name.starts_with("SYSTEM.")) else {
        return;
    };
    let expiry = (policy.expiry_action == ExpiryAction::ExpiryQueue).then_some(policy.expiry_queue);
    for (target, purpose) in [
        (policy.dead_letter_queue, "dead-letter"),
        (expiry, "expiry"),
    ] {
        found.extend(target.and_then(|it| Some((QueueName::new(&it).ok()?, purpose))));
    }
}

/// The queues that redelivery policies create when they are first needed.
pub(crate) fn policy_targets(objects: &QueueManager) -> impl Iterator<Item = String> {
    let mut found = Purposes::new();
    for name in objects.queues.keys() {
        add_policy_targets(objects, name.as_str(), &mut found);
    }
    // A policy may match only dynamic queues or subscriptions.
    let policies = objects.redelivery.values();
    let shared = policies.flat_map(|it| it.dead_letter_name.iter().chain(&it.expiry_name));
    let found = found.into_keys().map(|it| it.to_string());
    found.chain(shared.flatten().map(ToString::to_string))
}

fn is_queue_pattern(profile: &AuthorityProfile) -> bool {
    profile.object() == AuthorityObject::Queue && profile.is_generic()
}

struct Review<'a> {
    objects: &'a QueueManager,
    all: OnceCell<Purposes>,
}

impl<'a> Review<'a> {
    const fn new(objects: &'a QueueManager) -> Self {
        Self {
            objects,
            all: OnceCell::new(),
        }
    }

    fn all(&self) -> &Purposes {
        self.all.get_or_init(|| {
            let mut all = Purposes::new();
            for queue in self.objects.queues.values() {
                add_purposes(self.objects, queue, &mut all);
            }
            all
        })
    }

    /// Whether it opens ordinary queues too. One that does not, such as `DLQ.**`, was written for these queues.
    fn is_broad(&self, profile: &AuthorityProfile) -> bool {
        let mut names = self.objects.queues.keys();
        let opens = |name: &QueueName| profile.can_open(name.as_str());
        profile.as_str() == "**" || names.any(|name| opens(name) && !self.all().contains_key(name))
    }

    fn warnings(&self, queues: &Purposes, is_concerned: impl Fn(&Entity) -> bool) -> Vec<String> {
        if queues.is_empty() || !records_decide(self.objects) {
            return Vec::new();
        }
        let generic = self
            .objects
            .authorities
            .iter()
            .filter(|(profile, _)| is_queue_pattern(profile));
        let entities: BTreeSet<_> = generic
            .flat_map(|(_, records)| records.keys())
            .filter(|it| is_concerned(it))
            .collect();
        let (mut warnings, mut broad) = (Vec::new(), BTreeMap::new());
        for (name, purpose) in queues {
            for entity in &entities {
                if let Some((profile, access)) = self.generic_access(entity, name)
                    && *broad
                        .entry(profile)
                        .or_insert_with(|| self.is_broad(profile))
                {
                    let (profile, exact) = (quote(profile.as_str()), quote(name.as_str()));
                    let entity = describe(entity);
                    warnings.push(format!(
                        "PROFILE({profile}) gives {entity} {access} on the {purpose} queue {name}; close it with SET AUTHREC PROFILE({exact}) OBJTYPE(QUEUE) {entity} AUTHADD(NONE)"
                    ));
                }
            }
        }
        warnings
    }

    /// The generic profile that decides for a user or group, and the access to messages that it gives.
    fn generic_access(
        &self,
        entity: &Entity,
        queue: &QueueName,
    ) -> Option<(&'a AuthorityProfile, String)> {
        let (profiles, allowed) =
            entity_rights(self.objects, entity, AuthorityObject::Queue, queue.as_str());
        let are_generic = profiles.iter().all(|it| it.is_generic());
        let profile = profiles.first().filter(|_| are_generic)?;
        Some((profile, access_words(&allowed)?))
    }
}
