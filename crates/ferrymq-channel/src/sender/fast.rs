//! The sender's part in counting each lost fast message once (invariant N2): those that its partner never received.

use crate::FastCount;

#[derive(Debug)]
pub(super) struct FastLedger {
    count: FastCount,
    /// Messages that were sent and are not in the count yet.
    unconfirmed: u64,
    /// Whether the latest partner keeps the count.
    is_shared: bool,
}

impl FastLedger {
    pub(super) const fn new(id: u64) -> Self {
        Self {
            count: FastCount::new(id, 0),
            unconfirmed: 0,
            is_shared: false,
        }
    }

    pub(super) const fn count(&self) -> FastCount {
        self.count
    }

    pub(super) const fn unconfirmed(&self) -> u64 {
        self.unconfirmed
    }

    pub(super) fn sent(&mut self) {
        self.unconfirmed = self.unconfirmed.saturating_add(u64::from(self.is_shared));
    }

    /// These never left, and the caller counts them.
    pub(super) const fn unsent(&mut self, messages: usize) {
        self.unconfirmed = self.unconfirmed.saturating_sub(messages as u64);
    }

    /// Takes the partner's value of the count.
    pub(super) fn confirm(&mut self, received: Option<u64>) {
        let received = received.unwrap_or(0).max(self.count.received);
        let more = received.saturating_sub(self.count.received);
        self.unconfirmed = self.unconfirmed.saturating_sub(more);
        self.count.received = received;
    }

    /// Takes the partner's value at a new bind, and returns the number of messages that will never reach it.
    pub(super) fn reconcile(&mut self, received: Option<u64>) -> usize {
        self.confirm(received);
        self.is_shared = received.is_some();
        usize::try_from(core::mem::take(&mut self.unconfirmed)).unwrap_or(usize::MAX)
    }
}
