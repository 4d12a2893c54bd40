//! Redelivery policies: what becomes of messages that fail or expire, for all queues whose names match a pattern. `REDELIVERY`.
//!
//! Policies are ours; IBM MQ has `BOTHRESH` and `BOQNAME` of a queue alone, which beat what a policy says.

mod attributes;
pub(crate) mod check;
mod lookup;
mod naming;
pub(crate) mod pattern;
mod policies;
mod subscriptions;
pub(crate) mod targets;

use core::cmp::Reverse;
use core::time::Duration;

use ferrymq_deadletter::{Backoff, Schedule};
use ferrymq_types::{ObjectId, QueueName, Timestamp};

use self::naming::{Naming, Subject};
use crate::table::{find_spec, specs, words};
use crate::{
    AttributeProblem, AttributeSpec, AttributeValue, QueueManager, RedeliveryPattern, Usage,
};

/// Longest delay, milliseconds: a day.
pub const DELAY_MAX: u64 = 86_400_000;

/// `MAXDELAY` where no policy says another.
const DELAY_MAX_DEFAULT: u64 = 300_000;

/// Whether messages that fail let others pass. `ORDER`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum DeliveryOrder {
    /// `RELAXED`: others are delivered while one waits for its next delivery.
    #[default]
    Relaxed,
    /// `STRICT`: whatever is behind it waits too.
    Strict,
}

/// Where messages go that failed too often. `DLQMODE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum DeadLetterMode {
    /// `NONE`: to the queue manager's dead-letter queue.
    #[default]
    None,
    /// `INDIVIDUAL`: to one dead-letter queue for each queue, named after it.
    Individual,
    /// `SHARED`: to the dead-letter queue `DLQNAME`.
    Shared,
}

/// What becomes of messages that expire and never failed. `EXPACT`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum ExpiryAction {
    /// `DISCARD`: they are discarded, with a report if one is asked for and with an account entry.
    #[default]
    Discard,
    /// `EXPIRYQ`: they go to an expiry queue.
    ExpiryQueue,
    /// `DLQ`: they go where failed ones go.
    DeadLetter,
}

words!(DeliveryOrder: "RELAXED" = Relaxed, "STRICT" = Strict);
words!(DeadLetterMode: "NONE" = None, "INDIVIDUAL" = Individual, "SHARED" = Shared);
words!(ExpiryAction: "DISCARD" = Discard, "EXPIRYQ" = ExpiryQueue, "DLQ" = DeadLetter);
words!(Backoff: "FIXED" = Fixed, "LINEAR" = Linear, "EXP" = Exponential);

/// How many failed deliveries a message may have. `MAXFAIL`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FailuresAllowed {
    /// `INFINITE`.
    Infinite,
    /// The failed delivery with this number takes it off its queue.
    Number(u32),
}

/// A redelivery policy. A field that it does not give is inherited from the policy with the next less specific pattern, and has its
/// default if none gives it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedeliveryPolicy {
    /// Never used again.
    pub id: ObjectId,
    /// Which queues it is for.
    pub pattern: RedeliveryPattern,
    /// `DESCR`, at most 64 characters.
    pub description: String,
    /// `MAXFAIL`. Without any policy `INFINITE`; `BOTHRESH` of the queue beats it.
    pub max_failures: Option<FailuresAllowed>,
    /// `INITDELAY`, milliseconds. Without any policy 0.
    pub initial_delay: Option<u64>,
    /// `REDELAY`, milliseconds. Without any policy 0.
    pub redelivery_delay: Option<u64>,
    /// `MAXDELAY`, milliseconds. Without any policy 300000.
    pub max_delay: Option<u64>,
    /// `BACKOFF`. Without any policy `FIXED`.
    pub backoff: Option<Backoff>,
    /// `MULT`, thousandths. Without any policy 2000.
    pub multiplier: Option<u64>,
    /// `JITTER`, percent. Without any policy 0.
    pub jitter: Option<u64>,
    /// `ORDER`. Without any policy `RELAXED`.
    pub order: Option<DeliveryOrder>,
    /// `DLQMODE`. Without any policy `NONE`.
    pub dead_letter_mode: Option<DeadLetterMode>,
    /// `DLQPREFIX`. Without any policy `DLQ.`.
    pub dead_letter_prefix: Option<String>,
    /// `DLQSUFFIX`.
    pub dead_letter_suffix: Option<String>,
    /// `DLQNAME`, for `DLQMODE(SHARED)`.
    pub dead_letter_name: Option<Option<QueueName>>,
    /// `NPDLQ`: whether non-persistent messages that fail are kept too. Without any policy `YES`.
    pub dead_letter_non_persistent: Option<bool>,
    /// `DLQEXPIRY`, seconds: how long dead messages are kept; 0 is for ever. Without any policy 0.
    pub dead_letter_expiry: Option<u64>,
    /// `EXPACT`. Without any policy `DISCARD`.
    pub expiry_action: Option<ExpiryAction>,
    /// `EXPPREFIX`. Without any policy `EXP.`.
    pub expiry_prefix: Option<String>,
    /// `EXPSUFFIX`.
    pub expiry_suffix: Option<String>,
    /// `EXPNAME`: one expiry queue instead of one for each queue.
    pub expiry_name: Option<Option<QueueName>>,
    /// `MERGE`: whether fields that it does not give come from less specific patterns; if not, they have their defaults.
    pub merge: bool,
    /// `BOEXEMPT`: whether queues with `BOTHRESH` ignore this policy. It is not inherited. Default `NO`.
    pub exempts_thresholds: Option<bool>,
    /// `ALTDATE`, `ALTTIME`.
    pub altered: Timestamp,
}

/// What a policy says of itself, which nothing inherits.
const OWN: [&str; 5] = ["ALTDATE", "ALTTIME", "BOEXEMPT", "DESCR", "MERGE"];

/// Where a field that no policy gives comes from.
pub const BUILT_IN: &str = "default";

/// The attribute of a redelivery policy that `word`, in upper case, means.
///
/// # Errors
/// [`AttributeProblem`]: not known or not supported.
pub fn redelivery_attribute(word: &str) -> Result<&'static AttributeSpec, AttributeProblem> {
    find_spec::<RedeliveryPolicy>(None, word)
}

/// The attributes of a redelivery policy, alphabetically.
pub fn redelivery_attributes() -> impl Iterator<Item = &'static AttributeSpec> {
    specs::<RedeliveryPolicy>(None)
}

impl RedeliveryPolicy {
    /// A policy that gives nothing, id and time zero.
    #[must_use]
    pub const fn empty(pattern: RedeliveryPattern) -> Self {
        Self {
            id: ObjectId::ZERO,
            pattern,
            description: String::new(),
            max_failures: None,
            initial_delay: None,
            redelivery_delay: None,
            max_delay: None,
            backoff: None,
            multiplier: None,
            jitter: None,
            order: None,
            dead_letter_mode: None,
            dead_letter_prefix: None,
            dead_letter_suffix: None,
            dead_letter_name: None,
            dead_letter_non_persistent: None,
            dead_letter_expiry: None,
            expiry_action: None,
            expiry_prefix: None,
            expiry_suffix: None,
            expiry_name: None,
            merge: true,
            exempts_thresholds: None,
            altered: Timestamp::ZERO,
        }
    }

    /// Whether it counts for a queue with this `BOTHRESH`.
    #[must_use]
    pub fn counts_for(&self, backout_threshold: u32) -> bool {
        backout_threshold == 0 || self.exempts_thresholds != Some(true)
    }

    /// What holds where no policy says anything.
    pub(crate) fn built_in(pattern: RedeliveryPattern) -> Self {
        Self {
            max_failures: Some(FailuresAllowed::Infinite),
            initial_delay: Some(0),
            redelivery_delay: Some(0),
            max_delay: Some(DELAY_MAX_DEFAULT),
            backoff: Some(Backoff::Fixed),
            multiplier: Some(2_000),
            jitter: Some(0),
            order: Some(DeliveryOrder::Relaxed),
            dead_letter_mode: Some(DeadLetterMode::None),
            dead_letter_prefix: Some("DLQ.".to_owned()),
            dead_letter_suffix: Some(String::new()),
            dead_letter_name: Some(None),
            dead_letter_non_persistent: Some(true),
            dead_letter_expiry: Some(0),
            expiry_action: Some(ExpiryAction::Discard),
            expiry_prefix: Some("EXP.".to_owned()),
            expiry_suffix: Some(String::new()),
            expiry_name: Some(None),
            ..Self::empty(pattern)
        }
    }
}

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
    let rows = attributes::ROWS
        .iter()
        .filter(|r| !OWN.contains(&r.declaration.spec.keyword));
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
