//! The conservation check: messages in = out + on queues + logged as removed.

use std::collections::BTreeMap;

use ferrymq_types::{AccountReason, QueueName, ReasonCode};

use super::Journal;
use crate::api::{DeadLetterStatistics, DeadQueueStatistics, increment};
use crate::limits::DEAD_GROUPS_MAX;

/// The terms of the conservation check. Each is counted where it happens, independently of queue depths.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub(crate) entered: u64,
    pub(crate) left: u64,
    pub(crate) accounted: u64,
    events: BTreeMap<AccountReason, u64>,
}

impl Ledger {
    /// An entry was added to the message log.
    pub(super) fn log(&mut self, reason: AccountReason, is_removal: bool) {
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

impl Journal {
    pub(crate) fn statistics(
        &self,
        on_queues: u64,
        queues: BTreeMap<QueueName, DeadQueueStatistics>,
    ) -> DeadLetterStatistics {
        DeadLetterStatistics {
            entered: self.ledger.entered,
            left: self.ledger.left,
            accounted: self.ledger.accounted,
            on_queues,
            events: self.ledger.events.clone(),
            queues,
            log_capacity: self.limits.account_entries_max,
            log: self.account.categories(),
        }
    }

    pub(crate) fn count_entered(&mut self) {
        self.ledger.entered = self.ledger.entered.saturating_add(1);
    }

    pub(crate) fn count_left(&mut self) {
        self.ledger.left = self.ledger.left.saturating_add(1);
    }
}
