//! Redelivery policies: what becomes of messages that fail or expire, for all queues whose names match a pattern. `REDELIVERY`.
//!
//! Policies are ours; IBM MQ has `BOTHRESH` and `BOQNAME` of a queue alone, which beat what a policy says.

mod attributes;
pub(crate) mod pattern;

use ferrymq_deadletter::Backoff;
use ferrymq_types::{ObjectId, QueueName, Timestamp};

use self::pattern::RedeliveryPattern;
use crate::table::words;

/// Longest delay, milliseconds: a day.
pub const DELAY_MAX: u64 = 86_400_000;

/// `MAXDELAY` where no policy says another.
pub(crate) const DELAY_MAX_DEFAULT: u64 = 300_000;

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
