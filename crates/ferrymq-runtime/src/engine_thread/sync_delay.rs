//! Lets acknowledgements share the sync of the next put.
//!
//! In request/reply, a put follows each acknowledgement closely, and would wait for its sync as well as for its own. A sync that only
//! removes messages is therefore delayed for at most the duration of one sync. Replies still wait for it. Where no put follows, delays
//! become rare.

use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::{Duration, Instant};

use ferrymq_types::{Change, WriteSet};
use tokio::sync::mpsc::UnboundedReceiver;

use super::polling::Polling;

/// The longest delay, however slow the disk is.
const DELAY_MAX: Duration = Duration::from_micros(500);

/// Syncs without a delay after one that no put joined, at most.
const BACKOFF_MAX: u32 = 255;

#[derive(Debug, Default)]
pub(super) struct SyncDelay {
    /// The next sync covers more than removals.
    is_urgent: bool,
    /// The network has been polled for requests that could share the next sync.
    has_polled: bool,
    deadline: Option<Instant>,
    length: Duration,
    backoff: u32,
    skips_left: u32,
}

impl SyncDelay {
    pub(super) fn appending(&mut self, sets: &[WriteSet]) {
        let mut changes = sets.iter().flat_map(|set| &set.changes);
        self.is_urgent = self.is_urgent || !changes.all(belongs_to_removal);
    }

    /// Until when the next sync should wait, if it should.
    pub(super) fn deadline(&mut self, now: Instant) -> Option<Instant> {
        if self.is_urgent || self.skips_left > 0 {
            return None;
        }
        Some(*self.deadline.get_or_insert(now + self.length)).filter(|at| now < *at)
    }

    /// One poll for each sync, so that a stream of requests cannot postpone it.
    pub(super) const fn take_poll(&mut self) -> bool {
        !std::mem::replace(&mut self.has_polled, true)
    }

    pub(super) fn sync_begins(&mut self) {
        self.has_polled = false;
        match (self.deadline.take(), std::mem::take(&mut self.is_urgent)) {
            (Some(_), true) => self.backoff /= 2,
            (Some(_), false) => {
                self.backoff = (self.backoff * 4 + 1).min(BACKOFF_MAX);
                self.skips_left = self.backoff;
            }
            (None, false) => self.skips_left = self.skips_left.saturating_sub(1),
            (None, true) => {}
        }
    }

    pub(super) fn sync_took(&mut self, time: Duration) {
        self.length = time.min(DELAY_MAX);
    }
}

pub(super) fn belongs_to_removal(change: &Change) -> bool {
    matches!(
        change,
        Change::DeleteMessage { .. }
            | Change::DeleteBody { .. }
            | Change::SetUnitOfWork(_)
            | Change::DeleteUnitOfWork { .. }
    )
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Waits for the next job. Tokio's timers would round the deadline up to a millisecond, so a thread that polls the network spins.
pub(super) fn job_before<T>(
    jobs: &mut UnboundedReceiver<T>,
    deadline: Instant,
    polling: &mut Polling,
) -> Option<T> {
    if !polling.is_borrower() {
        return receive_before(jobs, deadline);
    }
    polling.block_on(std::future::poll_fn(|cx| match jobs.poll_recv(cx) {
        Poll::Pending if Instant::now() < deadline => {
            std::thread::yield_now();
            cx.waker().wake_by_ref();
            Poll::Pending
        }
        Poll::Pending => Poll::Ready(None),
        ready @ Poll::Ready(_) => ready,
    }))
}

fn receive_before<T>(items: &mut UnboundedReceiver<T>, deadline: Instant) -> Option<T> {
    let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
    loop {
        if let Poll::Ready(item) = items.poll_recv(&mut Context::from_waker(&waker)) {
            return item;
        }
        std::thread::park_timeout(deadline.checked_duration_since(Instant::now())?);
    }
}

#[cfg(test)]
mod tests {
    use ferrymq_types::{BodyId, Position};

    use super::*;

    /// An acknowledgement, perhaps a put, and their sync. Returns the delay that the acknowledgement was given.
    fn round(delay: &mut SyncDelay, put_follows: bool) -> Option<Duration> {
        let (id, position, now) = (BodyId::new(1), Position::new(1), Instant::now());
        let set = |change| {
            [WriteSet {
                position,
                changes: vec![change],
            }]
        };
        delay.appending(&set(Change::DeleteBody { id }));
        let deadline = delay.deadline(now);
        if put_follows {
            delay.appending(&set(Change::SetBody {
                id,
                body: "x".into(),
            }));
            assert_eq!(delay.deadline(now), None, "a put never waits");
        } else if let Some(deadline) = deadline {
            delay.appending(&set(Change::DeleteBody { id }));
            assert_eq!(delay.deadline(deadline), None, "a delay is not extended");
        }
        delay.sync_begins();
        deadline.map(|at| at - now)
    }

    #[test]
    fn an_acknowledgement_waits_one_sync_time_for_a_put() {
        let mut delay = SyncDelay::default();
        for (sync, expected) in [(100, 100), (20_000, 500), (200, 200)] {
            delay.sync_took(Duration::from_micros(sync));
            assert_eq!(
                round(&mut delay, true),
                Some(Duration::from_micros(expected))
            );
        }
    }

    #[test]
    fn the_network_is_polled_once_before_each_sync() {
        let mut delay = SyncDelay::default();
        for _ in 0..2 {
            assert_eq!([delay.take_poll(), delay.take_poll()], [true, false]);
            delay.sync_begins();
        }
    }

    #[test]
    fn a_consumer_alone_is_rarely_delayed() {
        let mut delay = SyncDelay::default();
        delay.sync_took(DELAY_MAX);
        let delayed: Vec<_> = (0..700)
            .filter(|_| round(&mut delay, false).is_some())
            .collect();
        assert_eq!(delayed, [0, 2, 8, 30, 116, 372, 628]);
    }

    #[test]
    fn a_wait_ends_with_the_deadline_an_item_or_the_sender() {
        let (sender, mut items) = tokio::sync::mpsc::unbounded_channel();
        assert_eq!(receive_before(&mut items, Instant::now() + DELAY_MAX), None);
        let distant = Instant::now() + Duration::from_secs(3600);
        std::thread::spawn(move || sender.send(7));
        assert_eq!(receive_before(&mut items, distant), Some(7));
        assert_eq!(receive_before(&mut items, distant), None);
    }
}
