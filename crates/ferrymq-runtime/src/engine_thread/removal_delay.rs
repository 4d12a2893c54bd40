//! Lets a consumer's acknowledgements share the next batch of a stream of puts, in a replicated queue manager.
//!
//! Every batch costs a round trip and a sync on each replica, however small it is. While puts arrive in bulk, the next batch is
//! near, so write sets that only remove messages in bulk wait for it. Their replies still wait for the commit.

use std::time::Duration;

use ferrymq_types::{Change, Position, WriteSet};
use tokio::time::Instant;

use super::sync_delay::belongs_to_removal;

/// So many messages are bulk. A consumer that commits fewer at a time probably waits for each answer.
const BULK_MESSAGES: usize = 8;

/// How long after the commit of a batch of puts the next one is expected.
const DELAY_MAX: Duration = Duration::from_millis(5);

/// The time without delays after one that no put joined: the producer may be waiting for the consumer.
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(super) struct RemovalDelay {
    /// The end of the last batch of puts, until it is committed.
    puts_in_flight: Option<Position>,
    puts_expected_until: Option<Instant>,
    paused_until: Option<Instant>,
    is_delaying: bool,
}

impl RemovalDelay {
    /// Whether `sets` wait. If they do, ask again when there are more, after a commit, or at the [`Self::deadline`].
    pub(super) fn delays(&mut self, sets: &[WriteSet], now: Instant) -> bool {
        let is_ahead = |time: Option<Instant>| time.is_some_and(|at| now < at);
        let is_removal = !sets.is_empty() && sets.iter().all(is_bulk_removal);
        let expects_puts = self.puts_in_flight.is_some() || is_ahead(self.puts_expected_until);
        if self.is_delaying && is_removal && !expects_puts {
            self.paused_until = Some(now + PAUSE);
        }
        self.is_delaying = is_removal && expects_puts && !is_ahead(self.paused_until);
        self.is_delaying
    }

    /// When the current delay ends. `None` also while the puts before it are uncommitted.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.puts_expected_until.filter(|_| self.is_delaying)
    }

    pub(super) fn submitted(&mut self, sets: &[WriteSet]) {
        self.is_delaying = false;
        let changes = sets.iter().flat_map(|set| &set.changes);
        if is_bulk(changes.filter(|change| matches!(change, Change::SetBody { .. }))) {
            self.puts_in_flight = sets.last().map(|set| set.position);
            self.puts_expected_until = None;
        }
    }

    pub(super) fn committed(&mut self, position: Position, now: Instant) {
        if self
            .puts_in_flight
            .take_if(|end| *end <= position)
            .is_some()
        {
            self.puts_expected_until = Some(now + DELAY_MAX);
        }
    }
}

fn is_bulk<'a>(mut messages: impl Iterator<Item = &'a Change>) -> bool {
    messages.nth(BULK_MESSAGES - 1).is_some()
}

fn is_bulk_removal(set: &WriteSet) -> bool {
    let is_message = |change: &&Change| matches!(change, Change::DeleteMessage { .. });
    set.changes.iter().all(belongs_to_removal) && is_bulk(set.changes.iter().filter(is_message))
}

#[cfg(test)]
mod tests {
    use ferrymq_types::{BodyId, ObjectId, Sequence};

    use super::*;

    fn set(count: usize, change: &Change) -> WriteSet {
        WriteSet {
            position: Position::new(1),
            changes: vec![change.clone(); count],
        }
    }

    fn puts(count: usize) -> WriteSet {
        let (id, body) = (BodyId::new(1), "x".into());
        set(count, &Change::SetBody { id, body })
    }

    fn removals(count: usize) -> WriteSet {
        let (queue, sequence) = (ObjectId::new(1), Sequence::new(1));
        set(count, &Change::DeleteMessage { queue, sequence })
    }

    #[test]
    fn only_bulk_removals_wait_and_only_after_bulk_puts() {
        let (mut delay, now) = (RemovalDelay::default(), Instant::now());
        delay.submitted(&[puts(7)]);
        assert!(!delay.delays(&[removals(8)], now));
        delay.submitted(&[puts(7), puts(1)]);
        assert!(!delay.delays(&[], now));
        assert!(!delay.delays(&[removals(8), removals(7)], now));
        assert!(delay.delays(&[removals(8)], now));
        assert_eq!(delay.deadline(), None);
        delay.committed(Position::new(1), now);
        assert_eq!(delay.deadline(), Some(now + DELAY_MAX));
        assert!(!delay.delays(&[removals(8), puts(1)], now));
        assert_eq!(delay.deadline(), None);
    }

    #[test]
    fn a_delay_that_no_put_joins_ends_and_is_not_repeated_soon() {
        let (mut delay, start) = (RemovalDelay::default(), Instant::now());
        delay.submitted(&[puts(8)]);
        delay.committed(Position::new(1), start);
        assert!(delay.delays(&[removals(8)], start));
        let end = start + DELAY_MAX;
        assert!(!delay.delays(&[removals(8)], end));
        for (now, expected) in [(end, false), (end + PAUSE, true)] {
            delay.submitted(&[puts(8)]);
            assert_eq!(delay.delays(&[removals(8)], now), expected);
        }
    }
}
