//! The engine thread's side of [`Admission`]: it reports the room, and compares what requests reserved with what they took.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_store_rocksdb::log_journal_shortage;
use ferrymq_types::QueueManagerName;
use tokio::time::Instant;

use super::admission::{Admission, LIGHT_BYTES, Producer, Reservation};
use super::commit::Room;

/// A shorter wait for a checkpoint is not reported.
const REPORT_AFTER: Duration = Duration::from_millis(500);

/// The bytes of some requests of one connection.
pub(super) struct Cost {
    pub(super) reserved: u64,
    pub(super) written: u64,
    /// Of all open units of work, before and after the requests.
    pub(super) uncommitted: (u64, u64),
}

pub(super) struct Reservations {
    admission: Arc<Admission>,
    /// Of puts that are done, and may have taken room that is not reported yet.
    done: Vec<Reservation>,
    is_disk_full: bool,
    /// How much more than they reserved puts may still take. A publication adds a row for each subscriber.
    overdraft_left: u64,
    has_warned: bool,
}

impl Reservations {
    pub(super) const fn new(admission: Arc<Admission>) -> Self {
        Self {
            admission,
            done: Vec::new(),
            is_disk_full: false,
            overdraft_left: 0,
            has_warned: false,
        }
    }

    /// Whether the engine may store these puts.
    pub(super) const fn is_valid(&self, reservation: &Reservation) -> bool {
        reservation.has_journal_room() && !self.is_disk_full && self.overdraft_left > 0
    }

    /// A reservation for the messages that requests wrote beyond their own: the copies of a publication, or the puts of a commit.
    pub(super) fn excess(&mut self, producer: Producer, cost: &Cost) -> Option<Reservation> {
        let (before, after) = cost.uncommitted;
        if cost.reserved > 0 {
            let overdraft = (cost.written + after).saturating_sub(cost.reserved + before);
            self.overdraft_left = self.overdraft_left.saturating_sub(overdraft);
        }
        let excess = cost.written.saturating_sub(cost.reserved);
        let has_puts = cost.reserved > 0 || after < before;
        (has_puts && excess > LIGHT_BYTES).then(|| self.admission.charge(producer, excess))
    }

    pub(super) fn keep_until_update(&mut self, reservation: Reservation) {
        self.done.push(reservation);
    }

    /// Returns the bytes that the engine may write without a reservation.
    pub(super) fn update(&mut self, room: Room, now: Instant) -> u64 {
        self.is_disk_full = room.is_disk_full;
        if room.free > 0 {
            self.overdraft_left = room.with_overdraft();
        }
        self.admission.update(room, now);
        self.done.clear();
        let reserved = self.admission.reserved_bytes();
        room.with_overdraft().saturating_sub(reserved)
    }

    /// The periodic work. Returns why puts wait, unless a store reports that itself.
    pub(super) fn review(
        &mut self,
        qmgr: &QueueManagerName,
        room: Room,
        now: Instant,
    ) -> Option<String> {
        self.admission.prune();
        if !room.takes_puts && (room.is_disk_full || !room.is_of_standby) {
            return None;
        }
        let since = self.admission.short_since();
        let problem = since.filter(|since| now - *since >= REPORT_AFTER).map(|_| {
            let journal = if room.is_of_standby { "the standbys' journals are" } else { "the journal is" };
            format!("{journal} nearly full: puts wait for a checkpoint, and are refused with 2192 if it makes no room")
        });
        if std::mem::replace(&mut self.has_warned, problem.is_some()) != problem.is_some() {
            log_journal_shortage(qmgr, problem.as_deref());
        }
        problem
    }
}

#[cfg(test)]
mod tests {
    use ferrymq_engine::ConnectionId;
    use ferrymq_store::Pressure;

    use super::*;

    #[test]
    fn u19_the_copies_of_publications_leave_half_the_reserve_to_gets() {
        let (admission, producer) = (
            Admission::new(u64::MAX),
            Producer::Connection(ConnectionId(1)),
        );
        let mut reservations = Reservations::new(admission.clone());
        let pressure = Pressure {
            used: 80 << 20,
            reserved: 0,
            limit: 100 << 20,
        };
        reservations.update(Room::new(pressure, true, false), Instant::now());
        let publications = [(); 30].map(|()| admission.reserve(producer, 1000).unwrap());
        let cost = Cost {
            reserved: 1000,
            written: 1000 + (1 << 20),
            uncommitted: (0, 0),
        };
        let mut copies = Vec::new();
        for publication in &publications {
            if reservations.is_valid(publication) {
                copies.extend(reservations.excess(producer, &cost));
            }
        }
        assert_eq!(copies.len(), 15);
        assert!(admission.reserve(producer, 1000).is_err());
        let room = Room::new(pressure, true, false);
        assert_eq!(reservations.update(room, Instant::now()), 0);
        drop((publications, copies));
        assert_eq!(reservations.update(room, Instant::now()), 15 << 20);
    }
}
