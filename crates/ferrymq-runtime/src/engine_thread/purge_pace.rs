//! Keeps purges to the pace of the store, so that their write sets neither pile up in memory nor delay other applications.

use std::collections::VecDeque;
use std::time::Duration;

use ferrymq_engine::Input;
use ferrymq_types::Position;
use tokio::time::Instant;

use super::EngineThread;
use super::commit::Room;

/// Turns that may wait to become durable. More than one hides the round trip to distant replicas.
const TURNS_IN_FLIGHT_MAX: usize = 16;

/// The least time between turns while an earlier one is not durable.
const OVERLAP_PAUSE: Duration = Duration::from_millis(4);

/// The least time between turns while puts wait for a checkpoint.
const CHECKPOINT_PAUSE: Duration = Duration::from_millis(50);

/// After this many turns without a request, a turn removes [`IDLE_PAGES`] pages instead of one.
const IDLE_TURNS: u32 = 100;
const IDLE_PAGES: usize = 4;

#[derive(Debug)]
pub(super) struct PurgePace {
    /// The last write set of each recent turn.
    in_flight: VecDeque<Position>,
    last_turn: Instant,
    turns_since_request: u32,
    awaits_checkpoint: bool,
}

impl PurgePace {
    pub(super) fn new() -> Self {
        Self {
            in_flight: VecDeque::new(),
            last_turn: Instant::now(),
            turns_since_request: 0,
            awaits_checkpoint: false,
        }
    }

    pub(super) const fn note_request(&mut self) {
        self.turns_since_request = 0;
    }

    pub(super) fn note_room(&mut self, room: Room) {
        self.awaits_checkpoint = room.slowdown > 0.0 && room.checkpoint_helps;
    }

    /// When the next turn is due; `None` until more is durable.
    fn due(&mut self, durable: Position) -> Option<Instant> {
        self.in_flight.retain(|position| *position > durable);
        let pause = match self.in_flight.len() {
            TURNS_IN_FLIGHT_MAX.. => return None,
            _ if self.awaits_checkpoint => CHECKPOINT_PAUSE,
            0 => Duration::ZERO,
            _ => OVERLAP_PAUSE,
        };
        Some(self.last_turn + pause)
    }

    fn note_turn(&mut self, last: Position) {
        self.in_flight.push_back(last);
        self.last_turn = Instant::now();
        self.turns_since_request = self.turns_since_request.saturating_add(1);
    }
}

impl EngineThread {
    pub(super) fn purge_due(&mut self) -> Option<Instant> {
        let is_purging = self.parts.engine.is_purging();
        is_purging.then(|| self.purge_pace.due(self.gate.durable()))?
    }

    /// Runs after each batch of requests, so a busy queue manager does not starve a purge.
    pub(super) fn purge_if_due(&mut self) {
        if self.purge_due().is_none_or(|at| at > Instant::now()) {
            return;
        }
        // This thread will not wait for a while, so it must not be the one that polls the sockets.
        self.polling.give_back_for_now();
        let is_idle = self.purge_pace.turns_since_request >= IDLE_TURNS;
        let pages = if is_idle { IDLE_PAGES } else { 1 };
        self.parts.engine.pause_purges(false);
        for _ in 0..pages {
            self.step(Input::Ticked);
        }
        self.parts.engine.pause_purges(true);
        self.purge_pace.note_turn(self.parts.engine.position());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_purge_waits_for_a_stalled_store() {
        let mut pace = PurgePace::new();
        for position in (1..).take(TURNS_IN_FLIGHT_MAX) {
            assert!(pace.due(Position::ZERO).is_some());
            pace.note_turn(Position::new(position));
        }
        let last = pace.last_turn;
        assert_eq!(pace.due(Position::ZERO), None);
        assert_eq!(pace.due(Position::new(1)), Some(last + OVERLAP_PAUSE));
        assert_eq!(pace.due(Position::new(99)), Some(last));
    }
}
