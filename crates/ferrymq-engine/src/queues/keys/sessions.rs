//! The JMS consumers of a queue that use no transaction. AMQP does not show their acknowledge mode, so two are provided for:
//!
//! - `receive()` with `AUTO_ACKNOWLEDGE` acknowledges a message before the application processes it. A session has one thread, so that
//!   work is over at its next acknowledgement. The consumer keeps the key until then.
//! - `CLIENT_ACKNOWLEDGE` may wait for more messages before it acknowledges any. A consumer that settles nothing for a second is
//!   reported to its listener, which can find out whether it waits or works.

use std::time::Duration;

use ferrymq_types::UnitOfWorkId;

use super::claim::Holder;
use super::hash::KeyHash;
use crate::work::BTreeMap;

pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Checks without a settlement after which a consumer is quiet. The first may follow the delivery at once.
const QUIET_CHECKS: u16 = 5;

/// As many as take five minutes. A consumer that is quiet for so long loses its last key, because it may never ask again.
const IDLE_CHECKS: u16 = 1200;

#[derive(Debug, Default)]
struct Session {
    deliveries: u64,
    unsettled: u64,
    /// The latest delivery that it has acknowledged, and the key of that.
    acknowledged: u64,
    last_key: Option<KeyHash>,
    keeps_no_key: bool,
    quiet_checks: u16,
}

#[derive(Debug, Default)]
pub(super) struct Sessions(BTreeMap<UnitOfWorkId, Session>);

impl Sessions {
    /// Counts a delivery, and returns its number.
    pub(super) fn delivered(&mut self, holder: Holder) -> u64 {
        let session = self.0.entry(holder.unit).or_default();
        session.keeps_no_key = holder.is_by_id;
        if session.unsettled == 0 {
            session.quiet_checks = 0;
        }
        session.unsettled = session.unsettled.saturating_add(1);
        session.deliveries = session.deliveries.saturating_add(1);
        session.deliveries
    }

    /// `consumed` is the key of the message, unless that has returned to the queue.
    pub(super) fn settled(&mut self, unit: UnitOfWorkId, delivery: u64, consumed: Option<KeyHash>) {
        let Some(session) = self.0.get_mut(&unit) else {
            return;
        };
        session.unsettled = session.unsettled.saturating_sub(1);
        session.quiet_checks = 0;
        if consumed.is_some() && delivery > session.acknowledged && !session.keeps_no_key {
            (session.acknowledged, session.last_key) = (delivery, consumed);
        }
    }

    /// Restarts the second of a consumer that has settled messages, with or without a key.
    pub(super) fn note_progress(&mut self, unit: UnitOfWorkId) {
        if let Some(session) = self.0.get_mut(&unit) {
            session.quiet_checks = 0;
        }
    }

    pub(super) fn last_key(&self, unit: UnitOfWorkId) -> Option<KeyHash> {
        self.0.get(&unit)?.last_key
    }

    pub(super) fn forget_last_key(&mut self, unit: UnitOfWorkId) {
        if let Some(session) = self.0.get_mut(&unit) {
            session.last_key = None;
        }
    }

    pub(super) fn is_quiet(&self, unit: UnitOfWorkId) -> bool {
        self.0
            .get(&unit)
            .is_some_and(|session| session.quiet_checks >= QUIET_CHECKS)
    }

    pub(super) fn remove(&mut self, unit: UnitOfWorkId) {
        self.0.remove(&unit);
    }

    /// Runs every [`CHECK_INTERVAL`]. Returns the keys that idle consumers have lost.
    pub(super) fn check(&mut self) -> Vec<KeyHash> {
        let mut lost = Vec::new();
        for session in self.0.values_mut() {
            session.quiet_checks = session.quiet_checks.saturating_add(1);
            lost.extend(
                session
                    .last_key
                    .take_if(|_| session.quiet_checks >= IDLE_CHECKS),
            );
        }
        lost
    }

    pub(super) fn holds_keys(&self) -> bool {
        self.0
            .values()
            .any(|session| session.unsettled > 0 || session.last_key.is_some())
    }
}
