//! What is known of the prefetch buffer of a Qpid JMS consumer.
//!
//! The client settles a [probe](ferrymq_amqp::Command::Probe) when its application asks for the next message and the probe is first in
//! the buffer. Earlier deliveries that are still unsettled then have left the buffer without an outcome:
//!
//! - Without a transaction, the application has them, and acknowledges in batches.
//! - With one, the client has dropped them. A `rollback()` of work from before a reconnect clears the buffer and releases nothing.
//!   A new session that begins with a rollback sends the same frames, and keeps its buffer.
//!
//! With `jms.localMessageExpiry=false` the application receives a probe, and no frame reveals that option. A probe is therefore a
//! message of the queue, until the consumer has skipped one.
//!
//! A `commit()` of work from before a reconnect is sent as a rollback. The stock client then releases its buffer and keeps it too.
//! Such a buffer is *stale*: its messages reach the application, and their acknowledgements do not reach the node.
//!
//! A `receive` that finds the buffer empty drains the link, takes what has arrived by then, and returns.

use std::time::Duration;

use ferrymq_amqp::LinkId;
use ferrymq_engine::Got;
use ferrymq_types::Timestamp;

/// A longer body would count against the memory for reads for as long as it is kept.
const COPY_LENGTH_LIMIT: usize = 64 * 1024;

/// For how long after a drain the next one is expected.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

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

/// How far a consumer without a transaction is on the way to a further message of a key that it holds.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Further {
    #[default]
    No,
    /// That message is to be fetched as a probe.
    Wanted,
    /// The next message that is sent is that probe.
    Fetched,
    /// The application is asking for a message, and its buffer is empty.
    Allowed,
}

/// A probe that awaits its outcome.
#[derive(Debug, Clone, Copy)]
struct Probe {
    tag: u64,
    /// It was sent together with the message before it.
    follows_message: bool,
    /// A drain has ended with nothing but this probe. That `receive` returns null even if it skips the probe.
    has_met_drain: bool,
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
    probe: Option<Probe>,
    /// The probe is to follow the message of the next drain.
    is_probe_deferred: bool,
    drained_at: Option<Timestamp>,
    further: Further,
    /// Its first short delivery, for as long as a doubt can arise. A copy of it probes that doubt.
    first: Option<Box<Got>>,
    has_settled: bool,
    /// A delivery has failed since a message was last fetched as a probe.
    has_failed: bool,
    /// It has skipped a probe without acknowledging the message before it.
    is_batching: bool,
    /// It has received a message in the open transaction.
    has_joined: bool,
    /// That transaction was rolled back, and no credit has arrived since.
    is_rolled_back: bool,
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
            // Its buffer is empty, but its application may not be asking yet.
            probe_in: predecessor.filter(|it| it.is_batching).map(|_| 0),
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
            self.is_rolled_back = false;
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

    pub(super) const fn note_rollback(&mut self) {
        self.is_rolled_back = self.has_joined;
    }

    /// Whether credit that is left at the next declare shows a stale buffer. A `rollback()` would have drained it.
    pub(super) const fn is_stale_at_declare(&self, credit: u32) -> bool {
        self.is_rolled_back && credit > 0
    }

    /// A full buffer has no credit left. It shows as stale with its first message, for which the client grants credit a second time.
    pub(super) const fn is_stale_at_grant(&self, credit: u32) -> bool {
        self.is_rolled_back && credit > self.size
    }

    /// Its session begins a transaction. A `rollback()` has first used up the credit. A session that was restored in the middle of
    /// a call has had no transaction since, and could accept nothing.
    pub(super) fn note_declare(&mut self, had_transaction: bool, credit: u32, unsettled: u32) {
        self.has_joined = false;
        self.is_batching = false;
        self.withdraw_further();
        if !had_transaction {
            self.probe_in = None;
        }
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
        self.withdraw_further();
        if matches!(self.trust, Trust::InDoubt { .. }) && self.probe.is_none() {
            self.probe_in = (!is_oldest).then_some(0);
        }
        if joins || self.trust != Trust::MayBeRestored {
            self.trust = Trust::Reliable;
        }
    }

    pub(super) const fn note_failure(&mut self) {
        self.has_failed = true;
    }

    /// Whether an application that receives the probe does so ahead of a failed message.
    pub(super) const fn probe_passes_failure(&self) -> bool {
        self.has_failed
    }

    fn withdraw_further(&mut self) {
        self.is_probe_deferred = false;
        if self.further != Further::Fetched {
            self.further = Further::No;
        }
    }

    /// Whether the `receive` that drains will find a message. `in_flight` deliveries had not arrived when it sent the drain.
    pub(super) fn has_message(&self, in_flight: u32, last_tag: u64) -> bool {
        match self.probe.filter(|it| it.tag == last_tag) {
            // It has not skipped the probe, so both arrived just after it had looked into the buffer.
            Some(probe) if in_flight == 0 => probe.follows_message,
            Some(_) => in_flight > 1,
            None => in_flight > 0,
        }
    }

    pub(super) fn note_drained(&mut self, has_message: bool, now: Timestamp) {
        self.drained_at = Some(now);
        self.withdraw_further();
        if let Some(probe) = &mut self.probe {
            probe.follows_message = false;
            probe.has_met_drain |= !has_message;
        }
    }

    pub(super) fn has_probe_met_drain(&self) -> bool {
        self.probe.is_some_and(|it| it.has_met_drain)
    }

    /// Defers the first probe of a consumer that polls, and returns whether it did. A `receive` whose drain crossed that probe would
    /// skip the message that it asks for, and return null.
    pub(super) fn defer_probe(&mut self, now: Timestamp) -> bool {
        // With one credit a drain has no room for the probe, which must then be sent while a `receive` waits.
        let interval = if self.size > 1 {
            POLL_INTERVAL
        } else {
            POLL_INTERVAL / 10
        };
        let polls = self
            .drained_at
            .is_some_and(|at| (at..at.saturating_add(interval)).contains(&now));
        self.is_probe_deferred = polls && !self.is_batching && self.probe.is_none();
        self.is_probe_deferred
    }

    pub(super) const fn is_probe_deferred(&self) -> bool {
        self.is_probe_deferred
    }

    pub(super) fn note_delivery(&mut self, got: Got, has_no_transaction: bool) {
        self.further = Further::No;
        let may_doubt = has_no_transaction || self.trust == Trust::MayBeRestored;
        if may_doubt
            && !self.has_settled
            && self.first.is_none()
            && got.message.data_length() < COPY_LENGTH_LIMIT
        {
            self.first = Some(Box::new(got));
        }
    }

    pub(super) fn forget_first(&mut self) {
        self.has_settled = true;
        if self.probe_in.is_none() || self.is_batching {
            self.first = None;
        }
    }

    /// The message that a due probe carries, marked as redelivered. Without one, the probe is empty.
    pub(super) fn copy_for_probe(&self) -> Option<Got> {
        let mut copy = self.first.as_deref().filter(|_| !self.is_batching)?.clone();
        copy.backout_count = copy.backout_count.saturating_add(1);
        Some(copy)
    }

    /// Asks whether the application waits for a further message.
    pub(super) const fn request_probe(&mut self) {
        match (self.probe, self.is_batching) {
            (Some(_), _) => {}
            (None, true) => self.probe_in = Some(0),
            (None, false) => self.further = Further::Wanted,
        }
    }

    /// A fetch begins. Returns whether it may take a further message of a key that the consumer holds.
    /// A drain that `has_message` fetches only its deferred probe.
    pub(super) fn begin_fetch(&mut self, drains: bool, has_message: bool) -> bool {
        let further = std::mem::take(&mut self.further);
        if has_message || (further == Further::Wanted && !drains) {
            self.is_probe_deferred = false;
            self.has_failed = false;
            self.further = Further::Fetched;
        }
        drains || matches!(further, Further::Wanted | Further::Allowed)
    }

    pub(super) fn is_fetching_probe(&self) -> bool {
        self.further == Further::Fetched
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

    pub(super) fn probe(&self) -> Option<u64> {
        self.probe.map(|it| it.tag)
    }

    pub(super) const fn probe_sent(&mut self, tag: u64, follows_message: bool) {
        self.probe = Some(Probe {
            tag,
            follows_message,
            has_met_drain: false,
        });
        self.probe_in = None;
    }

    pub(super) fn probe_settled(&mut self, proves_batching: bool, last_tag: u64) {
        let is_waiting = self
            .probe
            .take()
            .is_some_and(|it| it.tag == last_tag && !it.has_met_drain);
        self.trust = Trust::Reliable;
        self.is_batching |= proves_batching;
        if proves_batching && is_waiting {
            self.further = Further::Allowed;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_probe_of_a_consumer_that_polls_follows_the_message_of_a_drain() {
        let now = Timestamp::from_millis(1);
        let mut buffer = JmsBuffer::new(false, None);
        buffer.note_credit(1000, true);
        buffer.note_drained(true, now);
        assert!(!buffer.defer_probe(now.saturating_add(POLL_INTERVAL)));
        assert!(buffer.defer_probe(now));
        for has_message in [false, true] {
            assert!(buffer.is_probe_deferred() && buffer.begin_fetch(true, has_message));
            assert_eq!(buffer.is_fetching_probe(), has_message);
        }
        assert!(!buffer.is_probe_deferred());
    }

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
