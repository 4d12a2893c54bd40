//! What the redelivery policies of a queue manager say together of a queue, and which of them are invalid.

pub(crate) mod check;
mod lookup;
pub(crate) mod naming;

mod policies;
pub(crate) mod subscriptions;
pub(crate) mod targets;

use core::cmp::Reverse;
use core::time::Duration;

use ferrymq_deadletter::{Backoff, Schedule};
use ferrymq_types::{AttributeValue, QueueName};

use self::naming::{Naming, Subject};
use crate::policy::{
    DELAY_MAX_DEFAULT, DeadLetterMode, DeliveryOrder, ExpiryAction, FailuresAllowed,
    RedeliveryPolicy,
};
use crate::queue::Usage;
use crate::queue_manager::QueueManager;
use crate::table::Tabled;

/// What a policy says of itself, which nothing inherits.
const OWN: [&str; 5] = ["ALTDATE", "ALTTIME", "BOEXEMPT", "DESCR", "MERGE"];

/// Where a field that no policy gives comes from.
pub const BUILT_IN: &str = "default";

/// What all policies together say of one queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Redelivery {
    /// The failed delivery with this number takes a message off its queue; `None`: never.
    pub max_failures: Option<u32>,
    /// The delays between deliveries.
    pub schedule: Schedule,
    /// `ORDER`.
    pub order: DeliveryOrder,
    /// The dead-letter queue of the queue; `None`: that of the queue manager. A text that is no name of a queue, because it is too
    /// long, cannot be used.
    pub dead_letter_queue: Option<String>,
    /// `NPDLQ`.
    pub dead_letter_non_persistent: bool,
    /// `DLQEXPIRY`: how long dead messages are kept; `None` is for ever.
    pub dead_letter_expiry: Option<Duration>,
    /// `EXPACT`.
    pub expiry_action: ExpiryAction,
    /// The expiry queue of the queue, for `EXPACT(EXPIRYQ)`.
    pub expiry_queue: String,
}

impl Redelivery {
    /// The delays on a queue that keeps failed messages, and has neither a threshold nor a policy with a delay.
    pub const LAST_QUEUE_SCHEDULE: Schedule = Schedule {
        initial: 1_000,
        later: 1_000,
        longest: 60_000,
        backoff: Backoff::Exponential,
        multiplier: 2_000,
        jitter: 0,
    };
}

/// A field of what all policies together say: keyword, value, and the pattern that it comes from, or [`BUILT_IN`].
pub type EffectiveField = (&'static str, AttributeValue, String);

/// What the policies for one queue say together.
pub(crate) struct Merged {
    /// Every field, under the most specific pattern.
    pub(crate) policy: RedeliveryPolicy,
    pub(crate) fields: Vec<EffectiveField>,
}

fn merged(name: &Subject<'_>, usage: Usage, policies: &[&RedeliveryPolicy]) -> Option<Merged> {
    let mut matching: Vec<&RedeliveryPolicy> = policies
        .iter()
        .copied()
        .filter(|p| name.matches(&p.pattern, usage))
        .collect();
    name.prefer_own_name(&mut matching);
    matching.sort_by_key(|p| Reverse((name.is_exactly(&p.pattern), p.pattern.ranks())));
    if let Some(last) = matching.iter().position(|p| !p.merge) {
        matching.truncate(last.saturating_add(1));
    }
    let first = matching.first()?;
    let built_in = RedeliveryPolicy::built_in(first.pattern.clone());
    let mut policy = RedeliveryPolicy::empty(first.pattern.clone());
    let mut fields = Vec::new();
    let rows = RedeliveryPolicy::rows(None).filter(|r| !OWN.contains(&r.declaration.spec.keyword));
    for row in rows {
        let given = matching
            .iter()
            .find_map(|p| Some((row.get(p)?, p.pattern.to_string())));
        let Some((value, from)) =
            given.or_else(|| Some((row.get(&built_in)?, BUILT_IN.to_owned())))
        else {
            continue;
        };
        row.store(&mut policy, &value).ok()?;
        fields.push((row.declaration.spec.keyword, value, from));
    }
    Some(Merged { policy, fields })
}

/// What all policies together say of a queue of this name and use (see [`crate::QueueManager::usage_of`]); `None` if no policy is for it.
///
/// The most specific pattern that gives a field decides. Patterns are not for dead-letter, expiry, poison and backout queues unless
/// their first word is that of the queue's name.
#[must_use]
pub fn redelivery_of<'a>(
    name: &str,
    usage: Usage,
    policies: impl IntoIterator<Item = &'a RedeliveryPolicy>,
) -> Option<Redelivery> {
    let policies: Vec<&RedeliveryPolicy> = policies.into_iter().collect();
    let name = Naming::Full.subject(name);
    let policy = merged(&name, usage, &policies)?.policy;
    Some(policy.resolved(name.text(), Naming::Full))
}

impl QueueManager {
    /// As [`redelivery_of`] with this queue manager's policies, but visits only those that match.
    #[must_use]
    pub fn redelivery_for(&self, name: &str, usage: Usage) -> Option<Redelivery> {
        self.redelivery_with_threshold(name, usage, 0)
    }

    /// As [`Self::redelivery_for`], for a queue with this `BOTHRESH`.
    #[must_use]
    pub fn redelivery_with_threshold(
        &self,
        name: &str,
        usage: Usage,
        backout_threshold: u32,
    ) -> Option<Redelivery> {
        let mut policies = Naming::Full.subject(name).candidates(&self.redelivery);
        policies.retain(|policy| policy.counts_for(backout_threshold));
        redelivery_of(name, usage, policies)
    }
}

/// As [`redelivery_of`], field by field with the pattern that each comes from.
#[must_use]
pub fn effective_redelivery<'a>(
    name: &str,
    usage: Usage,
    policies: impl IntoIterator<Item = &'a RedeliveryPolicy>,
) -> Option<Vec<EffectiveField>> {
    let policies: Vec<&RedeliveryPolicy> = policies.into_iter().collect();
    Some(merged(&Naming::Full.subject(name), usage, &policies)?.fields)
}

impl RedeliveryPolicy {
    /// What it says of a queue, where it gives every field.
    pub(crate) fn resolved(&self, queue: &str, naming: Naming) -> Redelivery {
        let name = |prefix: &Option<String>, suffix: &Option<String>| {
            let (prefix, suffix) = (
                prefix.as_deref().unwrap_or_default(),
                suffix.as_deref().unwrap_or_default(),
            );
            format!("{prefix}{queue}{suffix}")
        };
        let shared = |name: &Option<Option<QueueName>>| {
            name.iter()
                .flatten()
                .next()
                .map(|name| naming.text(name).to_owned())
        };
        let mode = self.dead_letter_mode.unwrap_or_default();
        let expiry_name = shared(&self.expiry_name);
        Redelivery {
            max_failures: match self.max_failures {
                Some(FailuresAllowed::Number(n)) => Some(n),
                Some(FailuresAllowed::Infinite) | None => None,
            },
            schedule: Schedule {
                initial: self.initial_delay.unwrap_or(0),
                later: self.redelivery_delay.unwrap_or(0),
                longest: self.max_delay.unwrap_or(DELAY_MAX_DEFAULT),
                backoff: self.backoff.unwrap_or_default(),
                multiplier: self.multiplier.unwrap_or(2_000),
                jitter: self.jitter.unwrap_or(0),
            },
            order: self.order.unwrap_or_default(),
            dead_letter_queue: match mode {
                DeadLetterMode::None => None,
                DeadLetterMode::Individual => {
                    Some(name(&self.dead_letter_prefix, &self.dead_letter_suffix))
                }
                DeadLetterMode::Shared => shared(&self.dead_letter_name),
            },
            dead_letter_non_persistent: self.dead_letter_non_persistent.unwrap_or(true),
            dead_letter_expiry: self
                .dead_letter_expiry
                .filter(|seconds| *seconds > 0)
                .map(Duration::from_secs),
            expiry_action: self.expiry_action.unwrap_or_default(),
            expiry_queue: expiry_name
                .unwrap_or_else(|| name(&self.expiry_prefix, &self.expiry_suffix)),
        }
    }
}
