//! Units of work in which nothing happens any more: an application that hangs keeps messages from everybody although its connection
//! stands. After a while they are backed out, and what it was given has failed.
//!
//! Units are looked at ten times within that while, and counted are the looks that find nothing new: so a clock that steps ends none.

use ferrymq_types::{Timestamp, UnitOfWorkId};

use super::Transactions;
use super::unit::UnitOfWork;
use crate::catalog::Catalog;
use crate::connections::Connections;
use crate::work::{Bookmark, Page};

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

impl Transactions {
    /// When units of work are to be looked at.
    pub(super) fn idle_units_due(&self, catalog: &Catalog) -> Option<Timestamp> {
        catalog.limits().unit_of_work_idle_max?;
        (!self.units.is_empty()).then_some(self.units_seen)
    }

    /// The units of work of applications that have been idle for too long, if a check is due. It stays due until its last page.
    pub(crate) fn find_idle(
        &mut self,
        catalog: &Catalog,
        connections: &Connections,
        now: Timestamp,
    ) -> Vec<UnitOfWorkId> {
        let Some(idle_max) = catalog.limits().unit_of_work_idle_max else {
            return Vec::new();
        };
        if self.idle_units_due(catalog).is_none_or(|due| due > now) {
            return Vec::new();
        }
        let pause = idle_max.checked_div(LOOKS).unwrap_or(idle_max);
        let mut idle = Vec::new();
        let units = &mut self.units;
        if Page::new().visit(
            &mut self.next_seen,
            |rest| units.range_mut(rest),
            |id, unit| {
                if connections.application(unit.connection).is_some() && unit.is_idle() {
                    idle.push(*id);
                }
            },
        ) {
            (self.units_seen, self.next_seen) = (now.saturating_add(pause), Bookmark::default());
        }
        idle
    }
}
