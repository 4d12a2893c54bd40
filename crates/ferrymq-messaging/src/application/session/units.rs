//! Tracks whether the client can know of every failed put and join of a unit of work when its commit arrives.

use std::collections::BTreeMap;

use ferrymq_engine::FailedCalls;
use ferrymq_runtime::answers::CallUnit;
use ferrymq_types::UnitOfWorkId;

/// Errors of a session that wait for acknowledgement. With a further one, its unit of work can only back out.
const UNACKNOWLEDGED_MAX: usize = 100_000;

/// The open units of work of a session.
#[derive(Debug, Default)]
pub(super) struct Units {
    open: BTreeMap<UnitOfWorkId, Unit>,
    /// The number of the frame that was read last.
    frame: u64,
    /// Only acknowledged errors count as seen.
    strict: bool,
    /// The units of work of failed calls that the client can acknowledge.
    unacknowledged: BTreeMap<u64, UnitOfWorkId>,
}

#[derive(Debug, Default)]
struct Unit {
    begin_call: u64,
    /// Puts and joins that have not reached the engine: refused, or still arriving in chunks.
    outside: u32,
    errors_sent: u32,
    acknowledged: u32,
    /// The frame that had been read when the latest error left, and `errors_sent` before that frame.
    latest_error: (u64, u32),
}

impl Units {
    pub(super) fn new(strict: bool) -> Self {
        Self {
            strict,
            ..Self::default()
        }
    }

    pub(super) const fn frame_arrived(&mut self) {
        self.frame += 1;
    }

    pub(super) fn begin(&mut self, id: UnitOfWorkId, begin_call: u64) {
        self.open.entry(id).or_insert(Unit {
            begin_call,
            ..Unit::default()
        });
    }

    pub(super) fn begin_failed(&mut self, id: UnitOfWorkId, call_id: u64) {
        if self
            .open
            .get(&id)
            .is_some_and(|unit| unit.begin_call == call_id)
        {
            self.open.remove(&id);
        }
    }

    pub(super) fn call_arrived(&mut self, call: CallUnit) {
        if let Some(unit) = self.added_to(call) {
            unit.outside = unit.outside.saturating_add(1);
        }
    }

    pub(super) fn call_accepted(&mut self, call: CallUnit) {
        if let Some(unit) = self.added_to(call) {
            unit.outside = unit.outside.saturating_sub(1);
        }
    }

    pub(super) fn error_sent(&mut self, call_id: u64, call: CallUnit) {
        let frame = self.frame;
        if let Some(unit) = self.added_to(call) {
            if unit.latest_error.0 != frame {
                unit.latest_error = (frame, unit.errors_sent);
            }
            unit.errors_sent = unit.errors_sent.saturating_add(1);
            if self.strict && self.unacknowledged.len() < UNACKNOWLEDGED_MAX {
                self.unacknowledged.insert(call_id, call.id);
            }
        }
    }

    pub(super) fn acknowledge(&mut self, call_id: u64) {
        if let Some(unit) = self
            .unacknowledged
            .remove(&call_id)
            .and_then(|id| self.open.get_mut(&id))
        {
            unit.acknowledged = unit.acknowledged.saturating_add(1);
        }
    }

    /// The commit or backout of a unit of work has arrived.
    pub(super) fn end(&mut self, id: UnitOfWorkId) -> FailedCalls {
        let unit = self.open.remove(&id).unwrap_or_default();
        if unit.errors_sent > unit.acknowledged {
            self.unacknowledged.retain(|_, of| *of != id);
        }
        FailedCalls {
            outside: unit.outside,
            seen: match unit.latest_error {
                _ if self.strict => unit.acknowledged,
                (frame, before) if frame == self.frame => before,
                _ => unit.errors_sent,
            },
        }
    }

    fn added_to(&mut self, call: CallUnit) -> Option<&mut Unit> {
        self.open.get_mut(&call.id).filter(|_| call.adds_work)
    }
}
