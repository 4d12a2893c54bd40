//! What is known of the prefetch buffer of a Qpid JMS consumer.
//!
//! The client settles a [probe](ferrymq_amqp::Command::Probe) when its application asks for the next message and the probe is first in
//! the buffer. Earlier deliveries that are still unsettled then have left the buffer without an outcome:
//!
//! - Without a transaction, the application has them, and acknowledges in batches.
//! - With one, the client has dropped them. A `rollback()` of work from before a reconnect clears the buffer and releases nothing.
//!   A new session that begins with a rollback sends the same frames, and keeps its buffer.

use ferrymq_amqp::LinkId;

/// Pauses of half a second before a doubt is probed. A consumer that has kept its buffer settles a message meanwhile, and gets no probe.
const PROBE_DELAY: u8 = 10;

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Trust {
    /// The client reports every delivery that leaves the buffer.
    #[default]
    Reliable,
    /// Its transaction may have begun on an earlier connection.
    MayBeRestored,
    /// It may have dropped its deliveries. It gets no more, because those would overtake them.
    InDoubt { is_full: bool },
}

/// An earlier consumer of the session, with which a consumer shares its keys.
#[derive(Debug, Clone, Copy)]
pub(super) struct Predecessor {
    pub(super) link: LinkId,
    pub(super) call: u64,
    pub(super) is_batching: bool,
}

#[derive(Debug, Default)]
pub(super) struct JmsBuffer {
    /// The client's prefetch: the most credit that it has granted.
    size: u32,
    trust: Trust,
    /// The pauses until a probe is due.
    probe_in: Option<u8>,
    /// The tag of the probe that awaits its outcome.
    probe: Option<u64>,
    /// It has asked for a message without acknowledging the one before.
    is_batching: bool,
    /// It has received a message in the open transaction.
    has_joined: bool,
    /// Its latest grant of credit was a drain.
    is_drained: bool,
    predecessor: Option<Predecessor>,
}

impl JmsBuffer {
    pub(super) fn new(may_be_restored: bool, predecessor: Option<Predecessor>) -> Self {
        Self {
            trust: if may_be_restored {
                Trust::MayBeRestored
            } else {
                Trust::Reliable
            },
            is_batching: predecessor.is_some_and(|it| it.is_batching),
            predecessor,
            ..Self::default()
        }
    }

    pub(super) const fn predecessor(&self) -> Option<Predecessor> {
        self.predecessor
    }

    pub(super) const fn is_batching(&self) -> bool {
        self.is_batching
    }

    pub(super) const fn has_joined(&self) -> bool {
        self.has_joined
    }

    pub(super) fn note_credit(&mut self, credit: u32, drains: bool) {
        self.size = self.size.max(credit);
        if credit > 0 {
            self.is_drained = drains;
        }
    }

    /// The client grants no credit while it counts more than 70 % of its prefetch as buffered, dropped deliveries included.
    fn is_full(&self, unsettled: u32) -> bool {
        (u64::from(unsettled) + u64::from(self.probe.is_some())) * 10 > u64::from(self.size) * 7
    }

    /// Whether the application has closed the consumer. Its link stays until the received messages are acknowledged.
    pub(super) fn is_closed(&self, unsettled: u32) -> bool {
        self.is_drained && unsettled > 0 && !self.is_full(unsettled)
    }

    pub(super) fn unsettled_max(&self) -> u32 {
        match self.trust {
            Trust::Reliable => u32::MAX,
            // If it drops these, it still grants credit.
            Trust::MayBeRestored => (self.size / 2).max(1),
            Trust::InDoubt { .. } => 0,
        }
    }

    pub(super) fn note_commit(&mut self) {
        if self.trust == Trust::MayBeRestored {
            self.trust = Trust::Reliable;
        }
    }

    /// Its session begins a transaction. A `rollback()` has first used up the credit. A session that was restored in the middle of
    /// a call has had no transaction since, and could accept nothing.
    pub(super) fn note_declare(&mut self, had_transaction: bool, credit: u32, unsettled: u32) {
        self.has_joined = false;
        self.is_batching = false;
        let may_be_restored = self.trust == Trust::MayBeRestored;
        if unsettled > 0 && (!had_transaction || (may_be_restored && credit == 0)) {
            self.trust = Trust::InDoubt {
                is_full: self.is_full(unsettled),
            };
            self.probe_in = Some(PROBE_DELAY);
        } else if may_be_restored {
            self.trust = Trust::Reliable;
        }
    }

    /// The client has settled a message. If that was its oldest, it has dropped none.
    pub(super) fn note_outcome(&mut self, joins: bool, is_oldest: bool) {
        self.has_joined |= joins;
        if matches!(self.trust, Trust::InDoubt { .. }) && self.probe.is_none() {
            self.probe_in = (!is_oldest).then_some(0);
        }
        if joins || self.trust != Trust::MayBeRestored {
            self.trust = Trust::Reliable;
        }
    }

    pub(super) const fn request_probe(&mut self) {
        if self.probe.is_none() {
            self.probe_in = Some(0);
        }
    }

    pub(super) fn delays_probe(&self) -> bool {
        self.probe_in.is_some_and(|pauses| pauses > 0)
    }

    pub(super) fn note_pause(&mut self) {
        self.probe_in = self.probe_in.map(|pauses| pauses.saturating_sub(1));
    }

    pub(super) fn wants_probe(&self, credit: u32) -> bool {
        self.probe_in == Some(0) && (credit > 0 || self.may_be_blocked())
    }

    /// Whether dropped deliveries would keep the client from ever granting credit again.
    pub(super) fn may_be_blocked(&self) -> bool {
        self.trust == Trust::InDoubt { is_full: true }
    }

    pub(super) const fn probe(&self) -> Option<u64> {
        self.probe
    }

    pub(super) const fn probe_sent(&mut self, tag: u64) {
        self.probe = Some(tag);
        self.probe_in = None;
    }

    pub(super) const fn probe_settled(&mut self, proves_batching: bool) {
        self.probe = None;
        self.trust = Trust::Reliable;
        self.is_batching |= proves_batching;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_doubt_is_probed_unless_the_consumer_settles_its_oldest_delivery() {
        for is_oldest in [None, Some(false), Some(true)] {
            let mut buffer = JmsBuffer::new(true, None);
            buffer.note_credit(1000, false);
            buffer.note_declare(true, 0, 2);
            for _ in 1..PROBE_DELAY {
                buffer.note_pause();
                assert!(buffer.delays_probe() && !buffer.wants_probe(1000));
                assert_eq!(buffer.unsettled_max(), 0);
            }
            if let Some(is_oldest) = is_oldest {
                buffer.note_outcome(true, is_oldest);
            }
            buffer.note_pause();
            assert_eq!(buffer.wants_probe(1000), is_oldest != Some(true));
        }
    }
}
