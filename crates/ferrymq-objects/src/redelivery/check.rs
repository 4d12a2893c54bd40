//! Which redelivery policies cannot be meant. They are judged together, since they inherit from each other, and with the queues that
//! they are for.

use core::slice;
use std::collections::{BTreeMap, BTreeSet};

use ferrymq_types::QueueName;

use crate::redelivery::{Merged, merged};
use crate::{
    BUILT_IN, CommandError, DeadLetterMode, ExpiryAction, FailuresAllowed, LocalQueue, Queue,
    QueueManager, Redelivery, RedeliveryPattern, RedeliveryPolicy, Usage,
};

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
) -> Result<(), CommandError> {
    let all = queue_manager.redelivery.values();
    let others = all.filter(|p| p.pattern != *pattern);
    let policies: Vec<_> = others.chain(changed).collect();
    let scope = Some(pattern).filter(|pattern| !may_match_a_target(pattern, &policies));
    let after = complaints(queue_manager, &policies, scope);
    if after.is_empty() {
        return Ok(());
    }
    let before = queue_manager.redelivery.values().collect::<Vec<_>>();
    let before = complaints(queue_manager, &before, scope);
    let mut broken: Vec<_> = after.difference(&before).collect();
    // What is wrong with the policy itself says more than what follows from it.
    broken.sort_by_key(|(of, _)| of.as_ref() != Some(pattern));
    let Some((of, why)) = broken.first() else {
        return Ok(());
    };
    let change = if changed.is_some() { "with" } else { "without" };
    let why = match of {
        Some(other) if other != pattern => {
            format!("policy {other} would be wrong {change} it: {why}")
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
) -> Result<(), CommandError> {
    let policies: Vec<&RedeliveryPolicy> = queue_manager.redelivery.values().collect();
    for (target, owner) in owned(queue_manager, &policies, queue) {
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
        let policies: Vec<&RedeliveryPolicy> = self.redelivery.values().collect();
        let leads_there = |queue: &&LocalQueue| {
            let theirs = owned(self, &policies, queue);
            let mut theirs = theirs.iter().filter(|(name, _)| name == target.as_str());
            theirs.any(|(_, owner)| may_take(self, target, owner.kind))
        };
        let owners = may_own(self, &policies, target.as_str(), true);
        let found = owners.into_iter().find(leads_there)?;
        Some(&found.base.name)
    }
}

/// Queues that may have the dead-letter or expiry queue `target`: what is left of its name without the parts that policies add; with
/// `shared` every queue, if a policy gives the name itself.
fn may_own<'a>(
    queue_manager: &'a QueueManager,
    policies: &[&RedeliveryPolicy],
    target: &str,
    shared: bool,
) -> Vec<&'a LocalQueue> {
    let local = |queue: &'a Queue| match queue {
        Queue::Local(local) => Some(local),
        Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_) => None,
    };
    let Some(first) = policies.first() else {
        return Vec::new();
    };
    let mut given = policies
        .iter()
        .flat_map(|p| [&p.dead_letter_name, &p.expiry_name])
        .flatten()
        .flatten();
    if shared && given.any(|name| name.as_str() == target) {
        return queue_manager.queues.values().filter_map(local).collect();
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
        .filter_map(|name| local(queue_manager.queues.get(&name)?))
        .collect()
}

/// Whether `pattern` might match a dead-letter or expiry queue of one of the policies. If it cannot, a change of its policy affects
/// only the policies and queues that it matches.
fn may_match_a_target(pattern: &RedeliveryPattern, policies: &[&RedeliveryPolicy]) -> bool {
    let word = pattern.as_str().split('.').next().unwrap_or_default();
    let built_in = RedeliveryPolicy::built_in(pattern.clone());
    policies.iter().copied().chain([&built_in]).any(|policy| {
        let prefixes = [&policy.dead_letter_prefix, &policy.expiry_prefix];
        let names = [&policy.dead_letter_name, &policy.expiry_name];
        prefixes
            .into_iter()
            .flatten()
            .any(|prefix| prefix.starts_with(word) || word.starts_with(prefix.as_str()))
            || names
                .into_iter()
                .flatten()
                .flatten()
                .any(|name| name.as_str().starts_with(word) && pattern.matches(name.as_str()))
    })
}

/// With a `scope`, only the complaints that a change of the policy with that pattern can affect.
fn complaints(
    queue_manager: &QueueManager,
    policies: &[&RedeliveryPolicy],
    scope: Option<&RedeliveryPattern>,
) -> Complaints {
    let in_scope = |name: &str| scope.is_none_or(|scope| scope.matches(name));
    let mut complaints = Complaints::new();
    for policy in policies
        .iter()
        .filter(|policy| in_scope(policy.pattern.as_str()))
    {
        if let Err(why) = policy.check_among(policies) {
            complaints.insert((Some(policy.pattern.clone()), why));
        }
    }
    if queue_manager
        .queues
        .keys()
        .any(|name| in_scope(name.as_str()))
    {
        complain_of_queues(queue_manager, policies, &mut complaints);
    }
    complaints
}

impl RedeliveryPolicy {
    /// Whether what it and the less specific policies say together can be meant, wherever it is the most specific one.
    fn check_among(&self, policies: &[&Self]) -> Result<(), String> {
        // Its own pattern stands for the names that it matches: words of their own for its wildcards.
        let name = self.pattern.sample();
        let inherited = policies.iter().copied();
        let inherited: Vec<&Self> = inherited
            .filter(|p| self.pattern.inherits_from(&p.pattern))
            .collect();
        let Some(Merged { policy, fields }) = merged(&name, Usage::Normal, &inherited) else {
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
                "MAXFAIL(INFINITE) without a delay delivers a message that fails for ever without a pause: give INITDELAY or REDELAY of at least 1"
                    .to_owned(),
            );
        }
        if policy.dead_letter_mode == Some(DeadLetterMode::Shared)
            && policy.dead_letter_name.iter().flatten().next().is_none()
        {
            return Err("DLQMODE(SHARED) needs DLQNAME".to_owned());
        }
        targets(&policy.resolved(&name))
            .try_for_each(|target| self.check_target(&name, &target, policies))
    }

    /// Whether messages would come back from where this policy sends them.
    fn check_target(
        &self,
        name: &str,
        target: &OffQueue<'_>,
        policies: &[&Self],
    ) -> Result<(), String> {
        let OffQueue { name: to, kind } = target;
        // A pattern that names the first word is for such queues as well.
        let reaches = |p: &Self| p.pattern.matches(to) && p.pattern.names_first_word_of(to);
        if *to == name || reaches(self) {
            return Err(format!(
                "the {} queue {to} would be one of its own queues: choose another prefix or name",
                kind.word()
            ));
        }
        if let Some(next) = policies.iter().find(|p| reaches(p))
            && let Some(back) = merged(to, kind.usage(), policies)
                .and_then(|m| m.policy.resolved(to).dead_letter_queue)
            && self.pattern.matches(&back)
            && self.pattern.names_first_word_of(&back)
        {
            return Err(format!(
                "the {} queue {to} is a queue of policy {}, whose dead-letter queue {back} is one of this policy: they lead into each other",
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
    policies: &[&RedeliveryPolicy],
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
            let why = why.or_else(|| unusable(queue_manager, &target, &owner));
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
    policies: &[&RedeliveryPolicy],
    queue: &'a LocalQueue,
) -> Vec<(String, Owner<'a>)> {
    let name = &queue.base.name;
    let usage = queue_manager.usage_of(queue);
    let Some(Merged { policy, .. }) = merged(name.as_str(), usage, policies) else {
        return Vec::new();
    };
    // Nobody chose the names of system queues: what fails there goes on to the next of the chain.
    let is_system = name.as_str().starts_with("SYSTEM.");
    if is_system && !policy.pattern.names_first_word_of(name.as_str()) {
        return Vec::new();
    }
    let resolved = policy.resolved(name.as_str());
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
fn unusable(queue_manager: &QueueManager, target: &str, owner: &Owner<'_>) -> Option<String> {
    let (of, (usage, part)) = (owner.kind.word(), owner.kind.keyword());
    let queue = owner.queue;
    let Ok(target) = QueueName::new(target) else {
        return Some(format!(
            "{target}, the {of} queue of {queue}, is longer than the name of a queue can be: give {queue} a policy with a shorter {part}PREFIX or {part}SUFFIX"
        ));
    };
    (!may_take(queue_manager, &target, owner.kind)).then(|| {
        format!(
            "{target}, the {of} queue of {queue}, is there and is no {of} queue: ALTER QLOCAL({target}) USAGE({usage}), or choose another name"
        )
    })
}
