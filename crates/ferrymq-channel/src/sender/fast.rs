//! The sender's part in counting each lost fast message once (invariant N2): those that its partner never received.

use super::SenderMca;
use crate::{BindAccepted, FastCount};

#[derive(Debug)]
pub(super) struct FastLedger {
    count: FastCount,
    /// Messages that were sent and are not in the count yet.
    unconfirmed: u64,
    /// Messages of which the partner could not say whether they arrived.
    perhaps_lost: u64,
    /// Whether the latest partner keeps the count.
    is_shared: bool,
}

impl FastLedger {
    pub(super) const fn new(id: u64) -> Self {
        Self {
            count: FastCount {
                id,
                received: 0,
                binds: 0,
            },
            perhaps_lost: 0,
            unconfirmed: 0,
            is_shared: false,
        }
    }

    pub(super) fn sent(&mut self) {
        self.unconfirmed = self.unconfirmed.saturating_add(u64::from(self.is_shared));
    }

    /// These never left, and the caller counts them.
    pub(super) const fn unsent(&mut self, messages: usize) {
        self.unconfirmed = self.unconfirmed.saturating_sub(messages as u64);
    }

    /// Takes the partner's value of the count.
    fn confirm(&mut self, received: Option<u64>) {
        let received = received.unwrap_or(0).max(self.count.received);
        let more = received.saturating_sub(self.count.received);
        self.unconfirmed = self.unconfirmed.saturating_sub(more);
        self.count.received = received;
    }

    /// Takes the partner's value at a new bind, and returns the number of messages that will never reach it.
    pub(super) fn reconcile(&mut self, accepted: &BindAccepted) -> usize {
        self.confirm(accepted.fast_received);
        self.is_shared = accepted.fast_received.is_some();
        self.count.binds = self.count.binds.saturating_add(1);
        if !accepted.is_fast_count_complete {
            let unknown = core::mem::take(&mut self.unconfirmed);
            self.perhaps_lost = self.perhaps_lost.saturating_add(unknown);
        }
        usize::try_from(core::mem::take(&mut self.unconfirmed)).unwrap_or(usize::MAX)
    }
}

impl SenderMca {
    /// The count that it sends with its bind.
    #[must_use]
    pub const fn fast_count(&self) -> FastCount {
        self.fast.count
    }

    /// Fast messages that were sent, and are neither known to have arrived nor counted as lost. The next bind decides.
    #[must_use]
    pub const fn unconfirmed_fast(&self) -> u64 {
        self.fast.unconfirmed
    }

    /// Takes the partner's value of the count, which travels with each of its frames. Call it before the frame is handed in.
    pub fn confirm_fast(&mut self, received: Option<u64>) {
        if self.agreed.is_some() {
            self.fast.confirm(received);
        }
    }

    /// Before its first start: continues from the last [`SenderMca::fast_count`] and [`SenderMca::unconfirmed_fast`] of an earlier run.
    pub const fn continue_saved_count(&mut self, count: FastCount, unconfirmed: u64) {
        self.fast.count = count;
        self.fast.unconfirmed = unconfirmed;
    }

    /// Fast messages that were unconfirmed when the partner lost its count. They are not counted as lost.
    #[must_use]
    pub const fn fast_perhaps_lost(&self) -> u64 {
        self.fast.perhaps_lost
    }

    /// Whether it has sent fast messages, or has taken over unconfirmed ones.
    #[must_use]
    pub const fn carries_fast(&self) -> bool {
        self.counters.fast_messages > 0 || self.fast.unconfirmed > 0
    }
}
