//! Units of work in which nothing happens any more: an application that hangs keeps messages from everybody although its connection
//! stands. After a while they are backed out, and what it was given has failed.
//!
//! Units are looked at ten times within that while, and counted are the looks that find nothing new: so a clock that steps ends none.

use ferrymq_types::{ReasonCode, Timestamp, UnitOfWorkId};

use crate::engine::Step;
use crate::pending::Pending;
use crate::unit_of_work::UnitOfWork;
use crate::{BackOutCause, ConnectionId, Engine, Event, Failure, RequestId};

/// Looks that find nothing new before a unit of work is backed out.
const LOOKS: u32 = 10;

/// For how long nothing has happened in a unit of work.
#[derive(Debug, Default)]
pub(crate) struct Idleness {
    /// How far it was at the last look: messages put, got, held and given to the application.
    seen: (usize, u64, usize, Option<u64>),
    /// Looks since then.
    looks: u32,
}

impl UnitOfWork {
    /// Looks at it. Says whether it holds something and nothing has happened in it for as many looks as it may.
    fn is_idle(&mut self) -> bool {
        let now = (self.puts.len(), self.got, self.gets.len(), self.shown);
        let holds = !self.puts.is_empty() || !self.gets.is_empty();
        if holds && self.idleness.seen == now {
            self.idleness.looks = self.idleness.looks.saturating_add(1);
        } else {
            self.idleness = Idleness {
                seen: now,
                looks: 0,
            };
        }
        self.idleness.looks >= LOOKS
    }
}

impl Engine {
    /// When units of work are to be looked at.
    pub(crate) fn idle_units_due(&self) -> Option<Timestamp> {
        self.limits.unit_of_work_idle_max?;
        (!self.units.is_empty()).then_some(self.units_seen)
    }

    /// Backs out what applications have left lying. What channels have open ends with their connections.
    pub(crate) fn end_idle_units(&mut self, step: &mut Step<'_>) {
        let Some(idle_max) = self.limits.unit_of_work_idle_max else {
            return;
        };
        if self.idle_units_due().is_none_or(|due| due > step.now) {
            return;
        }
        let pause = idle_max.checked_div(LOOKS).unwrap_or(idle_max);
        self.units_seen = step.now.saturating_add(pause);
        let applications = &self.applications;
        let idle: Vec<UnitOfWorkId> = self
            .units
            .iter_mut()
            .filter(|(_, unit)| applications.contains_key(&unit.connection))
            .filter_map(|(id, unit)| unit.is_idle().then_some(*id))
            .collect();
        for id in idle {
            self.time_out(step, id);
        }
    }

    /// Backs out a unit of work that took too long. The application hears of it when it uses it next, or at once if it waits there for
    /// more.
    fn time_out(&mut self, step: &mut Step<'_>, id: UnitOfWorkId) {
        let Some(unit) = self.units.get(&id) else {
            return;
        };
        let (connection, messages) = (unit.connection, unit.gets.len());
        let application = self.consumer(connection);
        self.timed_out.insert((connection, id));
        let position = self.back_out_unit(step, id, &BackOutCause::timed_out());
        let event = Event::UnitTimedOut {
            application,
            messages: messages as u64,
        };
        step.report(position, event);
        self.fail_gets_in(step, connection, id);
    }

    /// Ends, with 2003, the gets that wait in a unit of work that the queue manager backed out.
    pub(crate) fn fail_gets_in(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        id: UnitOfWorkId,
    ) {
        let asked = self
            .pending_by_connection
            .range((connection, RequestId(0))..=(connection, RequestId(u64::MAX)));
        let waits_there = |request: &RequestId| match self.pending.get(request) {
            Some(Pending::Get(p)) => p.get.syncpoint == Some(id),
            Some(_) | None => false,
        };
        let over = asked
            .filter(|(_, request)| waits_there(request))
            .map(|(_, request)| (*request, Failure::of(ReasonCode::BACKED_OUT, &id)));
        let over = over.collect();
        self.fail_reads(step, over);
    }
}
