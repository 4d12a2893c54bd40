//! The memory that one queue manager has for new messages.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use ferrymq_engine::{Put, Request, request};

use super::{Memory, Pressure, REFUSE_PERCENT};

/// The memory of a put beside its data, roughly.
const PUT_OVERHEAD_BYTES: u64 = 512;

/// The bytes that a request brings to a queue manager; 0 unless it puts.
pub fn put_bytes(request: &Request) -> u64 {
    let bytes = |put: &Put| {
        let length = put.header.len() + put.body.len() + put.descriptor.properties.total_length();
        (length + put.descriptor.failure_length()) as u64 + PUT_OVERHEAD_BYTES
    };
    match request {
        Request::Put(put) => bytes(put),
        Request::PutReceived(received) => received.puts.iter().map(bytes).sum(),
        Request::Import(import) => import
            .messages
            .iter()
            .map(|(message, _)| message.total_length() as u64 + PUT_OVERHEAD_BYTES)
            .sum(),
        _ => 0,
    }
}

/// Shared by the thread of a queue manager and its handles.
#[derive(Debug)]
pub struct Room {
    memory: Arc<Memory>,
    /// The message count of a replicated queue manager, scaled so that its maximum has the pressure that refuses puts.
    depth_percent: AtomicU64,
}

impl Room {
    pub fn new(memory: Arc<Memory>) -> Arc<Self> {
        Arc::new(Self {
            memory,
            depth_percent: 0.into(),
        })
    }

    pub fn memory(&self) -> &Arc<Memory> {
        &self.memory
    }

    pub(crate) fn set_replicated_messages(&self, count: u64) {
        let percent = count * REFUSE_PERCENT / self.memory.sizes().replicated_messages();
        self.depth_percent.store(percent, Relaxed);
    }

    /// The pressure once `bytes` more are stored.
    pub(crate) fn pressure(&self, bytes: u64) -> Pressure {
        let depth = self.depth_percent.load(Relaxed);
        Pressure::at(self.memory.percent(bytes).max(depth))
    }

    /// Whether this request of a receiving channel must wait. A batch that has begun goes on, because its commit frees memory.
    pub fn holds_back(&self, request: &Request) -> bool {
        let is_in_batch = match request {
            Request::Begin(_) => false,
            Request::Put(put) => put.syncpoint.is_some(),
            Request::PutReceived(request::PutReceived { begin, puts }) => {
                begin.is_none() && puts.iter().any(|put| put.syncpoint.is_some())
            }
            _ => return false,
        };
        let holds = match self.pressure(0) {
            Pressure::None | Pressure::RefusePuts => false,
            Pressure::HoldChannels => !is_in_batch,
            Pressure::Critical => true,
        };
        if holds {
            self.memory.has_stopped_message.store(true, Relaxed);
        }
        holds
    }
}
