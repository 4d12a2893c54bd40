//! The deadlines of a connection: its handshake, the peer's silence, and our heartbeats (2.4.5).

use std::time::Duration;

use ferrymq_types::Timestamp;

use crate::{Fault, Limits};

#[derive(Debug)]
pub(super) struct Timers {
    /// Until the connection is open.
    handshake_ends: Option<Timestamp>,
    idle_timeout: Option<Duration>,
    heartbeat_interval: Option<Duration>,
    last_heard: Timestamp,
    last_sent: Timestamp,
}

impl Timers {
    pub(super) fn new(limits: &Limits, now: Timestamp) -> Self {
        Self {
            handshake_ends: Some(now.saturating_add(limits.handshake_timeout)),
            idle_timeout: limits.idle_timeout,
            heartbeat_interval: None,
            last_heard: now,
            last_sent: now,
        }
    }

    pub(super) fn set_peer_idle_timeout(&mut self, timeout: Duration) {
        self.heartbeat_interval = timeout.checked_div(2);
    }

    pub(super) const fn set_idle_timeout(&mut self, timeout: Option<Duration>) {
        self.idle_timeout = timeout;
    }

    pub(super) fn authenticated(&mut self, first_use_timeout: Duration) {
        self.handshake_ends = Some(self.last_heard.saturating_add(first_use_timeout));
    }

    pub(super) const fn opened(&mut self) {
        self.handshake_ends = None;
    }

    pub(super) const fn heard(&mut self, now: Timestamp) {
        self.last_heard = now;
    }

    pub(super) const fn sent(&mut self, now: Timestamp) {
        self.last_sent = now;
    }

    pub(super) fn next(&self) -> Option<Timestamp> {
        let later = || {
            self.idle_ends()
                .into_iter()
                .chain(self.heartbeat_at())
                .min()
        };
        self.handshake_ends.or_else(later)
    }

    /// Returns whether a heartbeat is due.
    pub(super) fn check(&self, now: Timestamp) -> Result<bool, Fault> {
        let has_passed = |time: Option<Timestamp>| time.is_some_and(|time| time <= now);
        match self.handshake_ends {
            Some(end) if end <= now => Err(Fault::HandshakeTimeout),
            Some(_) => Ok(false),
            None if has_passed(self.idle_ends()) => Err(Fault::IdleTimeout),
            None => Ok(has_passed(self.heartbeat_at())),
        }
    }

    fn idle_ends(&self) -> Option<Timestamp> {
        Some(self.last_heard.saturating_add(self.idle_timeout?))
    }

    fn heartbeat_at(&self) -> Option<Timestamp> {
        Some(self.last_sent.saturating_add(self.heartbeat_interval?))
    }
}
