//! Paces the reads of large messages. A client that asks for many at once must not fill the memory faster than it receives them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ferrymq_engine::{Engine, Fetched, Input};

use super::reads::Read;
use crate::memory::{Memory, Pressure, ReadBytes};

/// Shorter messages are always read at once.
const LARGE_BYTES: u64 = 64 * 1024;

/// Without memory, one message is read after this time, so that a client that has stopped reading cannot block all others.
const PAUSE: Duration = Duration::from_secs(1);
const CRITICAL_PAUSE: Duration = Duration::from_secs(10);

pub(super) struct LargeReads {
    memory: Arc<Memory>,
    /// Each with its length.
    waiting: VecDeque<(u64, Read)>,
    last_started: Instant,
}

impl LargeReads {
    pub(super) fn new(memory: Arc<Memory>) -> Self {
        Self {
            memory,
            waiting: VecDeque::new(),
            last_started: Instant::now(),
        }
    }

    /// Keeps the read of a large message for [`Self::next_batch`], and returns any other.
    pub(super) fn keep_if_large(&mut self, engine: &Engine, read: Read) -> Option<Read> {
        let Read::Messages(queue, fetches) = &read else {
            return Some(read);
        };
        let lengths = fetches
            .iter()
            .filter_map(|(_, sequence)| engine.message_length(*queue, *sequence));
        let bytes = lengths.map(u64::from).sum();
        if bytes < LARGE_BYTES {
            return Some(read);
        }
        self.waiting.push_back((bytes, read));
        None
    }

    /// The reads that there is memory for now, and their reservation.
    pub(super) fn next_batch(&mut self) -> Option<(Vec<Read>, ReadBytes)> {
        let (mut reads, mut total) = (Vec::new(), 0);
        while let Some(&(bytes, _)) = self.waiting.front() {
            let pause = match self.memory.pressure() {
                Pressure::Critical => CRITICAL_PAUSE,
                Pressure::None | Pressure::RefusePuts | Pressure::HoldChannels => PAUSE,
            };
            if !self.memory.may_read(total) && self.last_started.elapsed() < pause {
                break;
            }
            self.last_started = Instant::now();
            total += bytes;
            reads.extend(self.waiting.pop_front().map(|(_, read)| read));
        }
        (total > 0).then(|| (reads, self.memory.count_read(total)))
    }
}

struct CountedBody {
    body: Bytes,
    _count: ReadBytes,
}

impl AsRef<[u8]> for CountedBody {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

/// Makes the body of a fetched message count until its last user has dropped it.
pub(super) fn count_body(reservation: &mut ReadBytes, input: &mut Input) {
    if let Input::Fetched {
        result: Fetched::Message(_, body),
        ..
    } = input
    {
        *body = Bytes::from_owner(CountedBody {
            _count: reservation.split(body.len() as u64),
            body: std::mem::take(body),
        });
    }
}
