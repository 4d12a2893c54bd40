//! Decides when the engine's thread polls the network itself.
//!
//! A stream of small batches is fastest on one thread, because waking another costs more than the batch. Large batches are faster
//! when the network thread reads the next one meanwhile. See `docs/adr/0018-small-batches-on-one-thread.md`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::runtime::Handle;

use crate::network_thread::Network;

/// A batch of more requests and deliveries is large.
const SMALL_BATCH_MAX: u64 = 200;

/// So many bytes of puts count as one more request.
const BYTES_PER_REQUEST: u64 = 4096;

/// An engine is busy after this many batches without a pause.
const BUSY_AFTER: u32 = 8;

/// A longer time between two batches is a pause.
const PAUSE: Duration = Duration::from_millis(5);

/// How long an engine that had to return the runtime does without it.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// The sizes and the pace of recent batches.
#[derive(Debug)]
struct Load {
    /// The size of the current batch.
    size: u64,
    /// One bit for each of the last eight batches.
    large: u8,
    without_pause: u32,
    last_batch: Instant,
}

impl Load {
    const fn new(now: Instant) -> Self {
        Self {
            size: 0,
            large: 0,
            without_pause: 0,
            last_batch: now,
        }
    }

    fn end_batch(&mut self, now: Instant) {
        let is_large = std::mem::take(&mut self.size) > SMALL_BATCH_MAX;
        self.large = self.large << 1 | u8::from(is_large);
        let paused = now - std::mem::replace(&mut self.last_batch, now) > PAUSE;
        self.without_pause = if paused {
            0
        } else {
            self.without_pause.saturating_add(1)
        };
    }

    const fn is_busy(&self) -> bool {
        self.without_pause >= BUSY_AFTER
    }

    /// One large batch among small ones does not count.
    const fn is_small(&self) -> bool {
        self.large.count_ones() <= 1
    }
}

/// Where the engine's thread waits.
#[derive(Debug)]
pub(super) struct Polling {
    handle: Handle,
    network: Option<Arc<Network>>,
    load: Load,
    is_borrower: bool,
    retry_at: Instant,
}

impl Polling {
    pub(super) fn new(handle: Handle) -> Self {
        let now = Instant::now();
        Self {
            handle,
            network: Network::of_process(),
            load: Load::new(now),
            is_borrower: false,
            retry_at: now,
        }
    }

    /// Whether the network waits while this thread works.
    pub(super) const fn is_borrower(&self) -> bool {
        self.is_borrower
    }

    /// Adds requests or deliveries to the current batch.
    pub(super) fn count(&mut self, messages: usize, put_bytes: u64) {
        self.load.size += messages as u64 + put_bytes / BYTES_PER_REQUEST;
    }

    /// Borrows or returns the runtime, as the recent batches suggest.
    pub(super) fn end_batch(&mut self) {
        let Some(network) = &self.network else {
            return;
        };
        let now = Instant::now();
        self.load.end_batch(now);
        if !self.load.is_busy() {
            self.give_back();
        } else if network.note_busy(now) && self.load.is_small() {
            self.is_borrower = self.is_borrower || (self.retry_at <= now && network.borrow());
        } else if self.is_borrower {
            self.give_back_for_now();
        }
    }

    /// As [`Self::give_back`], and does not borrow again soon.
    pub(super) fn give_back_for_now(&mut self) {
        self.retry_at = Instant::now() + RETRY_AFTER;
        self.give_back();
    }

    pub(super) fn give_back(&mut self) {
        if std::mem::take(&mut self.is_borrower)
            && let Some(network) = &self.network
        {
            network.give_back();
        }
    }

    /// Calls `wake`. A borrower does so inside the runtime, because each task that is woken from outside costs a system call.
    pub(super) fn wake(&mut self, wake: impl FnOnce()) {
        if self.is_borrower {
            self.block_on(async { wake() });
        } else {
            wake();
        }
    }

    /// Lets a borrower's runtime poll the sockets, and then run the tasks that have input.
    pub(super) fn run_ready_tasks(&mut self) {
        self.block_on(async {
            tokio::task::yield_now().await;
            tokio::task::yield_now().await;
        });
    }

    /// Waits for `future`. A borrower runs the node's tasks meanwhile.
    pub(super) fn block_on<F: Future>(&mut self, future: F) -> F::Output {
        let Some(network) = self.network.as_ref().filter(|_| self.is_borrower) else {
            return self.handle.block_on(future);
        };
        network.poll_until(future).unwrap_or_else(|future| {
            self.is_borrower = false;
            self.retry_at = Instant::now() + RETRY_AFTER;
            self.handle.block_on(future)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For each batch, given as its size and the milliseconds before it: whether the engine would poll the network afterwards.
    fn polls_after(batches: impl IntoIterator<Item = (u64, u64)>) -> String {
        let mut now = Instant::now();
        let mut load = Load::new(now);
        let polls = batches.into_iter().map(|(size, gap)| {
            now += Duration::from_millis(gap);
            load.size = size;
            load.end_batch(now);
            if load.is_busy() && load.is_small() {
                'y'
            } else {
                '-'
            }
        });
        polls.collect()
    }

    #[test]
    fn only_a_stream_of_small_batches_is_served_on_one_thread() {
        let (small, large, late) = ((SMALL_BATCH_MAX, 1), (SMALL_BATCH_MAX + 1, 1), (1, 6));
        assert_eq!(polls_after([small; 10]), "-------yyy");
        assert_eq!(polls_after([large; 10]), "----------");
        assert_eq!(polls_after([late; 10]), "----------");
        let after = |first: &[(u64, u64)]| {
            let batches = [&[small; 8], first, &[small; 8]].concat();
            polls_after(batches).split_off(8)
        };
        assert_eq!(after(&[large]), "yyyyyyyyy");
        assert_eq!(after(&[large, large]), "y-------yy");
        assert_eq!(after(&[late]), "--------y");
    }
}
