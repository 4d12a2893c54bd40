//! Applies the node's memory limit to one engine.

use std::sync::Arc;

use ferrymq_engine::{Engine, Failure, Limits, PutAdmission};
use ferrymq_types::{Position, ReasonCode};

use crate::memory::{Pressure, Room};

pub(super) struct EngineMemory {
    room: Arc<Room>,
    /// The engine's limits on a node with enough memory.
    configured: Limits,
    /// The bytes of open units of work, as last reported.
    uncommitted: u64,
    admission: PutAdmission,
    /// The engine's position at the last review.
    reviewed: Position,
}

impl EngineMemory {
    pub(super) fn new(room: Arc<Room>, engine: &Engine) -> Self {
        Self {
            room,
            configured: engine.limits(),
            uncommitted: 0,
            admission: PutAdmission::All,
            reviewed: Position::ZERO,
        }
    }

    /// Resizes the engine's caches for the present pressure and number of stores.
    pub(super) fn review(&mut self, engine: &mut Engine, is_replicated: bool) {
        if std::mem::replace(&mut self.reviewed, engine.position()) == engine.position() {
            engine.free_recycled();
        }
        let memory = self.room.memory();
        let mut limits = memory.sizes().engine(self.configured, is_replicated);
        if memory.pressure() > Pressure::None {
            limits.cache_bytes_max /= 4;
        }
        if limits != engine.limits() {
            engine.set_limits(limits);
        }
        engine.limit_managed_queues(memory.sizes().managed_queues());
        if is_replicated {
            self.room.set_replicated_messages(engine.message_count());
        }
    }

    /// Decides on requests that put so many bytes.
    pub(super) fn admit(&mut self, engine: &mut Engine, bytes: u64) {
        self.admission = match (bytes > 0).then(|| self.room.pressure(bytes)) {
            None | Some(Pressure::None) => PutAdmission::All,
            Some(Pressure::RefusePuts | Pressure::HoldChannels) => PutAdmission::AfterGet,
            Some(Pressure::Critical) => PutAdmission::None,
        };
        engine.admit_puts(self.admission);
    }

    pub(super) fn is_ample(&self) -> bool {
        self.room.memory().is_ample()
    }

    pub(super) fn note_failure(&self, failure: &Failure) {
        if failure.reason == ReasonCode::STORAGE_NOT_AVAILABLE
            && self.admission != PutAdmission::All
        {
            self.room.memory().note_refused_put();
        }
    }

    pub(super) fn note_uncommitted(&mut self, bytes: u64) {
        let before = std::mem::replace(&mut self.uncommitted, bytes);
        if before != bytes {
            self.room.memory().note_uncommitted(before, bytes);
        }
    }

    /// The spill backlog at which puts are slowed the most.
    pub(super) fn spill_pace_bytes(&self) -> u64 {
        let bytes = self.room.memory().sizes().in_flight_bytes() * 2;
        bytes.min(self.configured.spill_window_bytes).max(1)
    }
}

impl Drop for EngineMemory {
    fn drop(&mut self) {
        self.note_uncommitted(0);
    }
}
