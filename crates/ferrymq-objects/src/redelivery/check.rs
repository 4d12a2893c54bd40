//! Which redelivery policies cannot be meant. They are judged together, since they inherit from each other, and with the queues that
//! they are for.

use core::slice;
use std::collections::{BTreeMap, BTreeSet};

use ferrymq_types::QueueName;

use super::lookup::{queues_matching, queues_within};
use super::naming::Naming;
use super::policies::Policies;
use super::{BUILT_IN, Merged, Redelivery, merged};
use crate::error::CommandError;
use crate::policy::pattern::RedeliveryPattern;
use crate::policy::{DeadLetterMode, ExpiryAction, FailuresAllowed, RedeliveryPolicy};
use crate::queue::{LocalQueue, Queue, Usage, as_local};
use crate::queue_manager::QueueManager;

/// What is wrong and what to do, each with the pattern of the policy that it is about, if it is about one alone.
type Complaints = BTreeSet<(Option<RedeliveryPattern>, String)>;

/// Refuses a change of the policy for `pattern` that leaves policies behind which cannot be meant. What was wrong before, as by a queue
/// that was defined since, stands in the way of no other change.
///
/// # Errors
/// [`CommandError::Redelivery`]: what the change breaks, and what to do.
pub(crate) fn check_change(
    queue_manager: &QueueManager,
    pattern: &RedeliveryPattern,
    changed: Option<&RedeliveryPolicy>,
    naming: Naming,
) -> Result<(), CommandError> {
    let (before, after) = (
        Policies::of(queue_manager, naming),
        Policies::after(queue_manager, pattern, changed, naming),
    );
    let scope = Scope::of_change(queue_manager, pattern, &before, &after);
    let mut broken = scope.new_complaints(queue_manager, &before, &after);
    // What is wrong with the policy itself says more than what follows from it.
    broken.sort_by_key(|(of, _)| of.as_ref() != Some(pattern));
    let Some((of, why)) = broken.first() else {
        return Ok(());
    };
    let change = if changed.is_some() { "with" } else { "without" };
    let why = match of {
        Some(other) if other != pattern => {
            format!("policy {other} would be invalid {change} it: {why}")
        }
        Some(_) | None => why.clone(),
    };
    Err(CommandError::Redelivery {
        pattern: pattern.to_string(),
        why,
    })
}

/// Refuses a new queue that would share a dead-letter or expiry queue with another one, where one of them has it for itself. Policies are
/// not judged again: their number counts here, and not that of the queues.
///
/// # Errors
/// [`CommandError::Name`]: which other queue it is, and what to do.
pub(crate) fn check_new_queue(
    queue_manager: &QueueManager,
    queue: &LocalQueue,
    naming: Naming,
) -> Result<(), CommandError> {
    let policies = Policies::of(queue_manager, naming);
    for (target, owner) in owned(queue_manager, &policies, queue) {
        if !may_clash(queue_manager, &policies, &target, &owner) {
            continue;
        }
        // Of queues that share it by the word of a policy there may be very many. They are in the way only where it is to be for one alone.
        for other in may_own(queue_manager, &policies, &target, owner.alone) {
            let theirs = owned(queue_manager, &policies, other);
            let theirs = theirs.iter().find(|(name, _)| *name == target);
            if let Some(why) = theirs.and_then(|(_, other)| clash(&target, other, &owner)) {
                return Err(CommandError::Name {
                    name: queue.base.name.to_string(),
                    why,
                });
            }
        }
    }
    Ok(())
}

impl QueueManager {
    /// A queue whose failed or expired messages go to `target`, as redelivery policies say.
    #[must_use]
    pub fn fails_to(&self, target: &QueueName) -> Option<&QueueName> {
        let policies = Policies::of(self, Naming::Full);
        let current = self.current_name(target);
        let wanted = current.as_ref().unwrap_or(target).as_str();
        let leads_there = |queue: &&LocalQueue| {
            let theirs = owned(self, &policies, queue);
            let mut theirs = theirs
                .iter()
                .filter(|(name, _)| name == wanted || name == target.as_str());
            theirs.any(|(_, owner)| may_take(self, target, owner.kind))
        };
        let owners = [wanted, target.as_str()].map(|name| may_own(self, &policies, name, true));
        let found = owners.into_iter().flatten().find(leads_there)?;
        Some(&found.base.name)
    }
}

/// Queues that may have the dead-letter or expiry queue `target`: what is left of its name without the parts that policies add; with
/// `shared` every queue, if a policy gives the name itself.
fn may_own<'a>(
    queue_manager: &'a QueueManager,
    policies: &Policies<'_>,
    target: &str,
    shared: bool,
) -> Vec<&'a LocalQueue> {
    let naming = policies.naming();
    let policies: Vec<_> = policies.map().values().collect();
    let Some(first) = policies.first() else {
        return Vec::new();
    };
    let mut given = policies
        .iter()
        .flat_map(|p| [&p.dead_letter_name, &p.expiry_name])
        .flatten()
        .flatten();
    if shared && given.any(|name| naming.text(name) == target) {
        return queue_manager.queues.values().filter_map(as_local).collect();
    }
    let built_in = RedeliveryPolicy::built_in(first.pattern.clone());
    let policies = policies.iter().copied().chain(slice::from_ref(&built_in));
    let parts = |of: fn(&RedeliveryPolicy) -> &Option<String>| -> BTreeSet<&str> {
        policies.clone().filter_map(|p| of(p).as_deref()).collect()
    };
    let affixes = [
        (
            parts(|p| &p.dead_letter_prefix),
            parts(|p| &p.dead_letter_suffix),
        ),
        (parts(|p| &p.expiry_prefix), parts(|p| &p.expiry_suffix)),
    ];
    let mut names = BTreeSet::new();
    for (prefixes, suffixes) in &affixes {
        for rest in prefixes.iter().filter_map(|p| target.strip_prefix(*p)) {
            names.extend(suffixes.iter().filter_map(|s| rest.strip_suffix(*s)));
        }
    }
    let names = names.into_iter().filter_map(|n| QueueName::new(n).ok());
    names
        .filter_map(|name| as_local(queue_manager.queues.get(&name)?))
        .collect()
}

/// The definitions that must be checked again after a change.
struct Scope<'a> {
    policies: BTreeSet<&'a RedeliveryPattern>,
    queues: bool,
}

impl<'a> Scope<'a> {
    fn of_change(
        qmgr: &QueueManager,
        pattern: &RedeliveryPattern,
        before: &Policies<'_>,
        after: &'a Policies<'_>,
    ) -> Self {
        let queues = queues_matching(qmgr, pattern, after.naming())
            .into_iter()
            .any(|queue| {
                let (old, new) = (owned(qmgr, before, queue), owned(qmgr, after, queue));
                old != new
                    && (old
                        .iter()
                        .any(|(target, owner)| may_clash(qmgr, before, target, owner))
                        || new.iter().any(|(target, owner)| {
                            may_clash(qmgr, after, target, owner)
                                || unusable(qmgr, target, owner, after.naming()).is_some()
                        }))
            });
        Self {
            policies: after.affected_by(pattern),
            queues,
        }
    }

    fn new_complaints(
        &self,
        qmgr: &QueueManager,
        before: &Policies<'_>,
        after: &Policies<'_>,
    ) -> Vec<(Option<RedeliveryPattern>, String)> {
        let found = self.complaints(qmgr, after);
        if found.is_empty() {
            return Vec::new();
        }
        found
            .difference(&self.complaints(qmgr, before))
            .cloned()
            .collect()
    }

    fn complaints(&self, qmgr: &QueueManager, policies: &Policies<'_>) -> Complaints {
        let mut complaints = Complaints::new();
        for policy in self
            .policies
            .iter()
            .filter_map(|pattern| policies.map().get(*pattern))
        {
            if let Err(why) = policy.check_among(policies) {
                complaints.insert((Some(policy.pattern.clone()), why));
            }
        }
        if self.queues {
            complain_of_queues(qmgr, policies, &mut complaints);
        }
        complaints
    }
}

/// Whether another use of `target` might conflict with that of `owner`. `false` is certain, and saves a check of all queues.
fn may_clash(
    qmgr: &QueueManager,
    policies: &Policies<'_>,
    target: &str,
    owner: &Owner<'_>,
) -> bool {
    // Shared names have no index, so this costs one string comparison per policy.
    let is_shared = policies.map().values().any(|policy| {
let names = |kind, name: &Option<Option<QueueName>>| matches!(name, Some(Some(name)) if (owner.alone || kind != owner.kind) && policies.naming().text(name) == target);
names(Kind::DeadLetter, &policy.dead_letter_name) || names(Kind::Expiry, &policy.expiry_name)
});
    is_shared
        || queues_within(qmgr, target)
            .into_iter()
            .flat_map(|queue| owned(qmgr, policies, queue))
            .any(|(name, other)| {
                name == target && other != *owner && clash(target, &other, owner).is_some()
            })
}

impl RedeliveryPolicy {
    /// Whether what it and the less specific policies say together can be meant, wherever it is the most specific one.
    fn check_among(&self, policies: &Policies<'_>) -> Result<(), String> {
        // Its own pattern stands for the names that it matches: words of their own for its wildcards.
        let name = self.pattern.sample();
        let inherited = self.pattern.inherited_in(policies.map());
        let subject = policies.naming().subject(&name);
        let Some(Merged { policy, fields }) = merged(&subject, Usage::Normal, &inherited) else {
            return Ok(());
        };
        let of = |field: Option<u64>| field.unwrap_or(0);
        let longest = of(policy.max_delay);
        let (initial, later) = (of(policy.initial_delay), of(policy.redelivery_delay));
        if initial.max(later) > longest {
            return Err(format!(
                "MAXDELAY({longest}) is shorter than INITDELAY({initial}) or REDELAY({later}): raise MAXDELAY"
            ));
        }
        let is_given = |keyword| {
            let mut given = fields.iter().filter(|(_, _, from)| from != BUILT_IN);
            given.any(|(k, ..)| *k == keyword)
        };
        let is_infinite =
            policy.max_failures == Some(FailuresAllowed::Infinite) && is_given("MAXFAIL");
        if is_infinite && (initial == 0 && later == 0 || longest == 0) {
            return Err(
                "MAXFAIL(INFINITE) without a delay redelivers a failing message in a tight loop: set INITDELAY or REDELAY to at least 1"
                    .to_owned(),
            );
        }
        if policy.dead_letter_mode == Some(DeadLetterMode::Shared)
            && policy.dead_letter_name.iter().flatten().next().is_none()
        {
            return Err("DLQMODE(SHARED) needs DLQNAME".to_owned());
        }
        // The policy of a shared dead-letter queue inherits that queue as a target, and never uses it. Release 0.2.0 refuses it.
        let is_checked = |target: &OffQueue<'_>| {
            policies.naming() == Naming::Mq || self.chooses_target(target.kind)
        };
        targets(&policy.resolved(&name, policies.naming()))
            .filter(is_checked)
            .try_for_each(|target| self.check_target(&name, &target, policies))
    }

    /// Whether it sets any part of that queue's name itself.
    const fn chooses_target(&self, kind: Kind) -> bool {
        match kind {
            Kind::DeadLetter => {
                self.dead_letter_mode.is_some()
                    || self.dead_letter_name.is_some()
                    || self.dead_letter_prefix.is_some()
                    || self.dead_letter_suffix.is_some()
            }
            Kind::Expiry => {
                self.expiry_action.is_some()
                    || self.expiry_name.is_some()
                    || self.expiry_prefix.is_some()
                    || self.expiry_suffix.is_some()
            }
        }
    }

    /// Whether messages would come back from where this policy sends them.
    fn check_target(
        &self,
        name: &str,
        target: &OffQueue<'_>,
        policies: &Policies<'_>,
    ) -> Result<(), String> {
        let OffQueue { name: to, kind } = target;
        // A pattern that names the first word is for such queues as well.
        let reaches = |p: &Self| p.pattern.matches(to) && p.pattern.names_first_word_of(to);
        // Nothing is dead-lettered from there, so that is harmless. Release 0.2.0 refuses it.
        if *to != name && reaches(self) && policies.naming() == Naming::Full {
            return Ok(());
        }
        if *to == name || reaches(self) {
            return Err(format!(
                "the {} queue {to} would match the policy itself: choose another prefix or name",
                kind.word()
            ));
        }
        if let Some(next) = policies.matching(to).into_iter().find(|p| reaches(p))
            && let Some(back) = policies
                .merged(to, kind.usage())
                .and_then(|m| m.policy.resolved(to, policies.naming()).dead_letter_queue)
            && self.pattern.matches(&back)
            && self.pattern.names_first_word_of(&back)
        {
            return Err(format!(
                "the {} queue {to} matches policy {}, whose dead-letter queue {back} matches this policy: they form a loop",
                kind.word(),
                next.pattern
            ));
        }
        Ok(())
    }
}

/// What a queue is made for by policies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    DeadLetter,
    Expiry,
}

impl Kind {
    const fn word(self) -> &'static str {
        match self {
            Self::DeadLetter => "dead-letter",
            Self::Expiry => "expiry",
        }
    }

    const fn usage(self) -> Usage {
        match self {
            Self::DeadLetter => Usage::DeadLetter,
            Self::Expiry => Usage::Expiry,
        }
    }

    /// `USAGE`, and the beginning of the keywords that make the name.
    const fn keyword(self) -> (&'static str, &'static str) {
        match self {
            Self::DeadLetter => ("DLQ", "DLQ"),
            Self::Expiry => ("EXPIRY", "EXP"),
        }
    }
}

/// Where policies send messages of a queue.
struct OffQueue<'a> {
    name: &'a str,
    kind: Kind,
}

fn targets(redelivery: &Redelivery) -> impl Iterator<Item = OffQueue<'_>> {
    let dead = redelivery.dead_letter_queue.as_deref();
    let expires = redelivery.expiry_action == ExpiryAction::ExpiryQueue;
    let expired = expires.then_some(redelivery.expiry_queue.as_str());
    let of = |kind| move |name| OffQueue { name, kind };
    dead.map(of(Kind::DeadLetter))
        .into_iter()
        .chain(expired.map(of(Kind::Expiry)))
}

/// Whose queue for failed or expired messages a name is.
#[derive(PartialEq, Eq)]
struct Owner<'a> {
    queue: &'a QueueName,
    kind: Kind,
    /// It is for this queue alone.
    alone: bool,
}

/// Whether the queues that are defined can have the dead-letter and expiry queues that the policies give them: with a name that a queue
/// can have, that no other queue has for itself, and that is not taken by a queue for something else.
fn complain_of_queues(
    queue_manager: &QueueManager,
    policies: &Policies<'_>,
    complaints: &mut Complaints,
) {
    let mut owners: BTreeMap<String, Owner<'_>> = BTreeMap::new();
    for queue in queue_manager.queues.values() {
        let Queue::Local(local) = queue else { continue };
        for (target, owner) in owned(queue_manager, policies, local) {
            let why = match owners.get(&target) {
                Some(other) => clash(&target, other, &owner),
                None => None,
            };
            let why = why.or_else(|| unusable(queue_manager, &target, &owner, policies.naming()));
            owners.entry(target).or_insert(owner);
            if let Some(why) = why {
                complaints.insert((None, why));
            }
        }
    }
}

/// The dead-letter and the expiry queue that policies give a queue.
fn owned<'a>(
    queue_manager: &QueueManager,
    policies: &Policies<'_>,
    queue: &'a LocalQueue,
) -> Vec<(String, Owner<'a>)> {
    let name = &queue.base.name;
    let text = policies.naming().text(name);
    let usage = queue_manager.usage_of(queue);
    if usage.is_last() && policies.naming() == Naming::Full {
        return Vec::new();
    }
    let Some(Merged { policy, .. }) = policies.merged(text, usage) else {
        return Vec::new();
    };
    // Nobody chose the names of system queues: what fails there goes on to the next of the chain.
    let is_system = name.as_str().starts_with("SYSTEM.");
    if is_system && !policy.pattern.names_first_word_of(name.as_str()) {
        return Vec::new();
    }
    let resolved = policy.resolved(text, policies.naming());
    let owned = targets(&resolved).map(|OffQueue { name: target, kind }| {
        let alone = match kind {
            Kind::DeadLetter => policy.dead_letter_mode == Some(DeadLetterMode::Individual),
            Kind::Expiry => policy.expiry_name.iter().flatten().next().is_none(),
        };
        let owner = Owner {
            queue: name,
            kind,
            alone,
        };
        (target.to_owned(), owner)
    });
    owned.collect()
}

/// Why two queues cannot have the same one for what failed or expired.
fn clash(target: &str, one: &Owner<'_>, other: &Owner<'_>) -> Option<String> {
    let (of, part) = (other.kind.word(), other.kind.keyword().1);
    if one.kind != other.kind {
        return Some(format!(
            "{target} would be the {} queue of {} and the {of} queue of {}: give one of them another name",
            one.kind.word(),
            one.queue,
            other.queue
        ));
    }
    (one.alone || other.alone).then(|| {
        format!(
            "queues {} and {} would share the {of} queue {target}: give one of them another {part}PREFIX or {part}SUFFIX",
            one.queue, other.queue
        )
    })
}

/// Whether a name is free for such a queue, or that of one.
fn may_take(queue_manager: &QueueManager, name: &QueueName, kind: Kind) -> bool {
    match queue_manager.queues.get(name) {
        Some(Queue::Local(local)) => {
            local.usage == kind.usage()
                || queue_manager.attributes.dead_letter_queue_name.as_ref() == Some(name)
        }
        Some(Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_)) => false,
        None => true,
    }
}

/// Why a queue cannot have the one that policies give it.
fn unusable(
    queue_manager: &QueueManager,
    target: &str,
    owner: &Owner<'_>,
    naming: Naming,
) -> Option<String> {
    let (of, (usage, part)) = (owner.kind.word(), owner.kind.keyword());
    let queue = owner.queue;
    let length_max = naming.length_max();
    let Some(target) = QueueName::new(target)
        .ok()
        .filter(|_| target.len() <= length_max)
    else {
        return Some(format!(
            "{target}, the {of} queue of {queue}, is longer than {length_max} characters: give {queue} a policy with a shorter {part}PREFIX or {part}SUFFIX"
        ));
    };
    (!may_take(queue_manager, &target, owner.kind)).then(|| {
        format!(
            "{target}, the {of} queue of {queue}, is defined with another type or USAGE: ALTER QLOCAL({target}) USAGE({usage}), or choose another name"
        )
    })
}

#[cfg(test)]
mod tests {
    use ferrymq_types::{ObjectId, QueueManagerId, Timestamp};
    use proptest::collection::vec;
    use proptest::option::of;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;
    use crate::{QueueManagerAttributes, redelivery_of};

    const NAME: &str = r"(A|B|A%|A-)(\.(A|B)){0,2}";

    prop_compose! {
        fn policy()(
            pattern in r"((A|B|A%|A-|\*)\.){0,2}(A|B|A%|A-|\*|>|>)",
            mode in of(select(&[DeadLetterMode::Individual, DeadLetterMode::Shared][..])),
            names in vec(of(NAME), 2),
            prefix in of(r"(A\.|B\.|A)?"),
            suffix in of(r"(\.A|%)?"),
            expiry_action in of(Just(ExpiryAction::ExpiryQueue)),
            merge in proptest::bool::weighted(0.8),
        ) -> RedeliveryPolicy {
            RedeliveryPolicy {
                dead_letter_mode: mode,
                dead_letter_name: names[0].as_ref().map(|name| name.parse().ok()),
                dead_letter_prefix: prefix,
                dead_letter_suffix: suffix,
                expiry_name: names[1].as_ref().map(|name| name.parse().ok()),
                expiry_action,
                merge,
                ..RedeliveryPolicy::empty(RedeliveryPattern::new(&pattern).unwrap())
            }
        }
    }

    fn compare_with_full_check(queues: &[String], changes: &[RedeliveryPolicy]) {
        let attributes = QueueManagerAttributes::with_defaults(
            "QM".parse().unwrap(),
            QueueManagerId::NONE,
            Timestamp::ZERO,
        );
        let mut qmgr = crate::migrate::new_queue_manager(attributes, 1, &mut ObjectId::new(1), 1);
        qmgr.queues.clear();
        for name in queues {
            let queue = LocalQueue::with_defaults(name.parse().unwrap());
            qmgr.queues
                .insert(queue.base.name.clone(), Queue::Local(queue));
        }
        let deletions = changes.iter().map(|p| (&p.pattern, None));
        for (pattern, policy) in changes
            .iter()
            .map(|p| (&p.pattern, Some(p)))
            .chain(deletions)
        {
            let (before, after) = (
                Policies::of(&qmgr, Naming::Full),
                Policies::after(&qmgr, pattern, policy, Naming::Full),
            );
            let full = Scope {
                policies: after.map().keys().collect(),
                queues: true,
            };
            assert_eq!(
                Scope::of_change(&qmgr, pattern, &before, &after)
                    .new_complaints(&qmgr, &before, &after),
                full.new_complaints(&qmgr, &before, &after)
            );
            qmgr.redelivery = after.map().clone();
            let all = || qmgr.redelivery.values();
            assert!(
                all()
                    .filter(|p| pattern.inherits_from(&p.pattern))
                    .eq(pattern.inherited_in(&qmgr.redelivery))
            );
            for name in queues {
                assert_eq!(
                    qmgr.redelivery_for(name, Usage::Normal),
                    redelivery_of(name, Usage::Normal, all())
                );
            }
        }
    }

    proptest! {
        #[test]
        fn the_scope_of_a_change_misses_nothing(queues in vec(NAME, 0..4), changes in vec(policy(), 1..10)) {
            compare_with_full_check(&queues, &changes);
        }
    }
}
