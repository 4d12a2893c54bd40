//! The node's clock as one engine sees it. The engine takes each step in order with its requests, whose deadlines were computed
//! before or after the step.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrymq_engine::{Engine, Request};
use ferrymq_types::Timestamp;

use crate::clock::{Clock, shifted};
use crate::engine_thread::ExpiryShifts;

/// For this long after a step, a request may still carry a time from before it.
const IN_FLIGHT_MAX: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub struct EngineClock {
    pub(super) node: Clock,
    offset: i64,
    last_step: Option<(i64, Instant)>,
    pub(super) shifts: Arc<ExpiryShifts>,
}

impl EngineClock {
    pub fn new(clock: Clock, shifts: Arc<ExpiryShifts>) -> Self {
        Self {
            node: clock,
            offset: Clock::offset(),
            last_step: None,
            shifts,
        }
    }

    pub fn now(&self) -> Timestamp {
        self.node.now_with(self.offset)
    }

    /// Takes the steps of the node's clock since the last call. Returns whether there were any.
    pub(super) fn follow(&mut self, engine: &mut Engine) -> bool {
        let step = Clock::offset() - self.offset;
        if step == 0 {
            return false;
        }
        self.offset += step;
        self.last_step = Some((step, Instant::now()));
        if let Some(highest) = engine.clock_stepped(self.now(), step) {
            self.shifts.add(highest, step);
        }
        true
    }

    /// Keeps a message that a forward step overtook on its way here from arriving expired.
    pub(super) fn correct(&self, request: &mut Request) {
        let recent = self
            .last_step
            .filter(|(step, at)| *step > 0 && at.elapsed() < IN_FLIGHT_MAX);
        let Some((step, _)) = recent else { return };
        let puts = match request {
            Request::Put(put) => std::slice::from_mut(&mut **put),
            Request::PutReceived(received) => received.puts.as_mut_slice(),
            _ => return,
        };
        for at in puts
            .iter_mut()
            .filter_map(|put| put.descriptor.expires_at.as_mut())
        {
            if *at <= self.now() {
                *at = shifted(*at, step);
            }
        }
    }
}
