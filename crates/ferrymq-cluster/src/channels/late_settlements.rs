//! Lets the settlement of a confirmed batch share a sync with the sender's next request.
//!
//! No message waits for a settlement, and one that a crash loses is repeated at the next bind. Requests keep their order.

use std::time::Duration;

use ferrymq_engine::Request;
use tokio::time::Instant;

use super::waits::Requests;

/// After batches of so many messages, more are expected.
const BULK_MESSAGES: usize = 8;

/// The longest wait of a settlement.
const DELAY_MAX: Duration = Duration::from_millis(5);

/// The time without waits after one that no request ended: the next messages may depend on the settlement.
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(super) struct LateSettlements {
    waiting: Requests,
    due: Option<Instant>,
    expects_more: bool,
    paused_until: Option<Instant>,
}

impl LateSettlements {
    /// Takes the sender's next requests, and returns those to make now.
    pub(super) fn pass(&mut self, requests: Requests, now: Instant) -> Requests {
        let prepared = requests.iter().filter_map(|(_, request)| match request {
            Request::PrepareBatch(batch) => Some(batch.messages.len()),
            _ => None,
        });
        if let Some(largest) = prepared.max() {
            self.expects_more = largest >= BULK_MESSAGES;
        }
        let settles = |it: &Request| matches!(it, Request::SettleSender(it) if !it.release);
        let only_settles = requests.iter().all(|(_, request)| settles(request));
        self.waiting.extend(requests);
        if only_settles && self.expects_more && self.paused_until.is_none_or(|at| at <= now) {
            self.due.get_or_insert(now + DELAY_MAX);
            return Vec::new();
        }
        self.take()
    }

    /// When to call [`Self::expire`].
    pub(super) const fn due(&self) -> Option<Instant> {
        self.due
    }

    pub(super) fn expire(&mut self, now: Instant) -> Requests {
        self.paused_until = Some(now + PAUSE);
        self.take()
    }

    pub(super) fn take(&mut self) -> Requests {
        self.due = None;
        std::mem::take(&mut self.waiting)
    }
}

#[cfg(test)]
mod tests {
    use ferrymq_channel::AskId;
    use ferrymq_engine::request;
    use ferrymq_types::{ChannelName, QueueManagerId, QueueManagerName, Sequence, UnitOfWorkId};

    use super::*;

    fn prepare(ask: u64, messages: u64) -> Requests {
        let request = request::PrepareBatch {
            channel: ChannelName::new("C").unwrap(),
            batch: UnitOfWorkId::NONE,
            messages: (1..=messages).map(Sequence::new).collect(),
            first_number: 1,
            last_number: messages,
        };
        vec![(AskId(ask), request.into())]
    }

    fn settle(ask: u64, release: bool) -> Requests {
        let partner = QueueManagerName::new("QM2").unwrap();
        let request = request::SettleSender {
            channel: ChannelName::new("C").unwrap(),
            generation: 1,
            last_committed: 1,
            last_batch: UnitOfWorkId::NONE,
            partner: (partner, QueueManagerId::default()),
            release,
        };
        vec![(AskId(ask), request.into())]
    }

    fn asks(requests: Requests) -> Vec<u64> {
        requests.into_iter().map(|(ask, _)| ask.0).collect()
    }

    #[test]
    fn settlements_of_a_stream_go_with_the_next_request_and_in_order() {
        let (mut late, now) = (LateSettlements::default(), Instant::now());
        let steps: [(Requests, &[u64]); 8] = [
            (prepare(1, 8), &[1]),
            (settle(2, false), &[]),
            (settle(3, false), &[]),
            (prepare(4, 8), &[2, 3, 4]),
            (settle(5, false), &[]),
            (settle(6, true), &[5, 6]),
            (prepare(7, 7), &[7]),
            (settle(8, false), &[8]),
        ];
        for (requests, expected) in steps {
            assert_eq!(asks(late.pass(requests, now)), expected);
            assert_eq!(late.due().is_some(), expected.is_empty());
        }
    }

    #[test]
    fn a_wait_is_not_extended_and_not_repeated_soon_after_it_expired() {
        let (mut late, start) = (LateSettlements::default(), Instant::now());
        let end = start + DELAY_MAX;
        late.pass(prepare(1, 8), start);
        late.pass(settle(2, false), start);
        late.pass(settle(3, false), end);
        assert_eq!(late.due(), Some(end));
        assert_eq!(asks(late.expire(end)), [2, 3]);
        assert_eq!(asks(late.pass(settle(4, false), end)), [4]);
        assert!(late.pass(settle(5, false), end + PAUSE).is_empty());
    }
}
