//! Counting dead letters, and the conservation check: messages in = out + on queues + accounted for.

use std::collections::BTreeMap;
use std::ops::Bound::Unbounded;

use ferrymq_types::{AccountReason, QueueName, ReasonCode, Sequence, Timestamp};

use super::operation::increment;
use crate::Engine;
use crate::dead_groups::Known;
use crate::limits::DEAD_GROUPS_MAX;
use crate::queue::{Entry, QueueState};

/// Numbers for monitoring, since the queue manager started.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct DeadLetterStatistics {
    /// Messages that were recovered, put or received. Moves between queues do not count.
    pub entered: u64,
    /// Messages that were got, sent over a channel, withdrawn by a rollback, or replaced as retained publications.
    pub left: u64,
    /// Messages whose removal has an entry in the message log.
    pub accounted: u64,
    /// Messages on all queues.
    pub on_queues: u64,
    /// Entries written to the message log.
    pub events: BTreeMap<AccountReason, u64>,
    /// The queues that have had dead letters.
    pub queues: BTreeMap<QueueName, DeadQueueStatistics>,
    /// The most entries that the message log keeps.
    pub log_capacity: usize,
    /// The categories of the message log that have entries.
    pub log: Vec<LogCategory>,
}

/// The dead letters of one queue.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct DeadQueueStatistics {
    /// Bytes of those on the queue.
    pub bytes: u64,
    /// Arrivals by origin and reason. The origin is `None` if it is unknown, or beyond the first 1000 pairs.
    pub arrivals: BTreeMap<(Option<QueueName>, ReasonCode), u64>,
}

/// How far back one category of the message log reaches.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct LogCategory {
    /// Its name.
    pub name: &'static str,
    /// Entries that are kept.
    pub entries: usize,
    /// The time of the oldest.
    pub oldest: Timestamp,
}

impl DeadLetterStatistics {
    /// Messages that vanished or appeared without a record. Anything but 0 is a defect.
    #[must_use]
    pub const fn imbalance(&self) -> u64 {
        self.entered.abs_diff(
            self.left
                .saturating_add(self.accounted)
                .saturating_add(self.on_queues),
        )
    }
}

/// The terms of the conservation check. Each is counted where it happens, independently of queue depths.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    entered: u64,
    left: u64,
    accounted: u64,
    events: BTreeMap<AccountReason, u64>,
}

impl Ledger {
    pub(crate) fn enter(&mut self) {
        self.entered = self.entered.saturating_add(1);
    }

    pub(crate) fn leave(&mut self) {
        self.left = self.left.saturating_add(1);
    }

    /// An entry was added to the message log.
    pub(crate) fn log(&mut self, reason: AccountReason, is_removal: bool) {
        self.accounted = self.accounted.saturating_add(is_removal.into());
        // Applications choose the reason in their own dead-letter headers.
        let is_excess = self.events.len() >= DEAD_GROUPS_MAX
            && matches!(reason, AccountReason::DeadLettered(_))
            && !self.events.contains_key(&reason);
        let reason = if is_excess {
            AccountReason::DeadLettered(ReasonCode::NONE)
        } else {
            reason
        };
        increment(&mut self.events, reason);
    }
}

/// Dead letters that came to one queue and left it.
#[derive(Debug, Default)]
pub(crate) struct Deaths {
    pub(crate) came: u64,
    pub(crate) left: u64,
    /// Those that matched a rule with `ALERT(YES)`.
    pub(crate) urgent: u64,
    /// Messages that the loop guard kept here.
    pub(crate) loops: u64,
    /// How often another queue refused a message that failed here.
    pub(crate) refusals: u64,
    /// On a dead-letter queue every message counts, even one without a header.
    counts_all: bool,
    totals: DeadQueueStatistics,
}

impl QueueState {
    /// Counts a new message if it is a dead letter, and says whether it is.
    pub(crate) fn add_dead(
        &mut self,
        sequence: Sequence,
        entry: &Entry,
        known: Option<Known>,
    ) -> bool {
        let headerless = || {
            self.deaths
                .counts_all
                .then(|| Known::headerless(entry.put_time))
        };
        let Some(known) = known.or_else(headerless) else {
            return false;
        };
        self.deaths.came = self.deaths.came.saturating_add(1);
        let totals = &mut self.deaths.totals;
        totals.bytes = totals.bytes.saturating_add(entry.length.into());
        let mut key = known.origin_and_reason();
        if totals.arrivals.len() >= DEAD_GROUPS_MAX && !totals.arrivals.contains_key(&key) {
            key = (None, ReasonCode::NONE);
        }
        increment(&mut totals.arrivals, key);
        self.dead.get_or_insert_default().insert(sequence, known);
        true
    }

    /// Stops counting a message as a dead letter.
    pub(crate) fn remove_dead(&mut self, sequence: Sequence, entry: &Entry) {
        let Some(dead) = self.dead.as_mut().filter(|dead| dead.contains(sequence)) else {
            return;
        };
        dead.remove(sequence);
        self.dead.take_if(|dead| dead.is_empty());
        self.deaths.left = self.deaths.left.saturating_add(1);
        let totals = &mut self.deaths.totals;
        totals.bytes = totals.bytes.saturating_sub(entry.length.into());
    }

    /// Starts or stops counting messages without a header, when the queue becomes or ceases to be a dead-letter queue.
    pub(crate) fn count_headerless(&mut self, is_dead_letter_queue: bool) {
        if std::mem::replace(&mut self.deaths.counts_all, is_dead_letter_queue)
            == is_dead_letter_queue
        {
            return;
        }
        let dead = self.dead.as_deref();
        let has_origin = |sequence| {
            dead.is_some_and(|dead| dead.contains(sequence) && !dead.is_headerless(sequence))
        };
        let headerless: Vec<_> = self
            .entries(Unbounded)
            .filter(|(sequence, _)| !has_origin(*sequence))
            .collect();
        for (sequence, entry) in headerless {
            self.remove_dead(sequence, &entry);
            self.add_dead(sequence, &entry, None);
        }
    }
}

impl Engine {
    /// Dead-letter counts and the terms of the conservation check.
    #[must_use]
    pub fn dead_letter_statistics(&self) -> DeadLetterStatistics {
        let with_dead = self
            .queues
            .values()
            .filter(|q| q.deaths.came > 0 && q.definition.is_some());
        DeadLetterStatistics {
            entered: self.ledger.entered,
            left: self.ledger.left,
            accounted: self.ledger.accounted,
            on_queues: self.queues.values().map(QueueState::depth).sum(),
            events: self.ledger.events.clone(),
            queues: with_dead
                .map(|q| (q.name.clone(), q.deaths.totals.clone()))
                .collect(),
            log_capacity: self.limits.account_entries_max,
            log: self.account.categories(),
        }
    }
}
