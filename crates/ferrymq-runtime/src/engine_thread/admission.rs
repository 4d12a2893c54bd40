//! Puts reserve their memory and their room in the journal before they are sent to the engine. No other request waits here.
//!
//! A reservation lasts until its puts are durable, or count as part of an open unit of work. Producers that wait take turns, and
//! one with little under way passes them.

mod journal_room;
#[cfg(test)]
mod tests;
mod window;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;

use ferrymq_engine::ConnectionId;
use parking_lot::{Mutex, MutexGuard};
use rustc_hash::FxHashMap;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::commit::Room;
use journal_room::{JournalRoom, Verdict};
use window::Window;

/// A producer with at most this much reserved is *light*: it needs no place in the window.
pub(super) const LIGHT_BYTES: u64 = 64 * 1024;

/// The reservations of all light producers together.
const ALL_LIGHT_BYTES: u64 = 1024 * 1024;

/// The unit of fairness.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Producer {
    /// A session, a channel or a command.
    Connection(ConnectionId),
    /// All single calls on one network connection.
    Peer(SocketAddr),
}

#[derive(Debug, Clone, Copy)]
struct Grant {
    producer: Producer,
    bytes: u64,
    has_journal_room: bool,
    /// `None` for a light producer.
    entry: Option<window::Entry>,
}

/// Dropping it gives the room back.
#[derive(Debug)]
pub(crate) struct Reservation {
    admission: Arc<Admission>,
    grant: Grant,
    committed: Option<Instant>,
}

impl Reservation {
    pub(super) const fn bytes(&self) -> u64 {
        self.grant.bytes
    }

    /// If not, the engine must refuse the persistent puts.
    pub(super) const fn has_journal_room(&self) -> bool {
        self.grant.has_journal_room
    }

    /// Its puts have just become durable.
    pub(super) fn note_commit(&mut self) {
        self.committed = self.grant.entry.map(|_| Instant::now());
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut state = self.admission.0.lock();
        state.release(self.grant, self.committed);
        self.admission.admit_waiting(state, Instant::now);
    }
}

#[derive(Debug)]
struct Waiter {
    bytes: u64,
    admitted: oneshot::Sender<Reservation>,
}

#[derive(Debug, Default)]
struct State {
    memory_max: u64,
    journal: JournalRoom,
    window: Window,
    light_bytes: u64,
    /// No value is 0.
    reserved: FxHashMap<Producer, u64>,
    /// No queue is empty.
    waiting: FxHashMap<Producer, VecDeque<Waiter>>,
    /// The keys of `waiting`.
    turns: VecDeque<Producer>,
}

impl State {
    fn is_light(&self, producer: Producer, bytes: u64) -> bool {
        let own = self.reserved.get(&producer).copied().unwrap_or(0);
        own + bytes <= LIGHT_BYTES && self.light_bytes + bytes <= ALL_LIGHT_BYTES
    }

    /// `None` if the puts must wait.
    fn try_grant(
        &mut self,
        producer: Producer,
        bytes: u64,
        has_turn: bool,
        now: Instant,
    ) -> Option<Grant> {
        let is_light = self.is_light(producer, bytes);
        let backlog = self.window.bytes();
        // A message above the limit goes alone.
        let has_memory = backlog == 0 || backlog + bytes <= self.memory_max;
        let has_place = is_light || (has_turn && has_memory && self.window.is_open());
        if !has_place {
            return None;
        }
        let verdict = self.journal.check(bytes, backlog + self.light_bytes, now);
        (verdict != Verdict::Waits).then(|| Grant {
            has_journal_room: verdict == Verdict::Fits,
            ..self.grant(producer, bytes, is_light, now)
        })
    }

    fn grant(&mut self, producer: Producer, bytes: u64, is_light: bool, now: Instant) -> Grant {
        *self.reserved.entry(producer).or_default() += bytes;
        if is_light {
            self.light_bytes += bytes;
        }
        Grant {
            producer,
            bytes,
            has_journal_room: true,
            entry: (!is_light).then(|| self.window.enter(bytes, now)),
        }
    }

    fn release(&mut self, grant: Grant, committed: Option<Instant>) {
        match grant.entry {
            Some(entry) => self.window.leave(entry, committed),
            None => self.light_bytes -= grant.bytes,
        }
        match self.reserved.get_mut(&grant.producer) {
            Some(own) if *own > grant.bytes => *own -= grant.bytes,
            _ => drop(self.reserved.remove(&grant.producer)),
        }
    }

    fn wait(&mut self, producer: Producer, bytes: u64) -> oneshot::Receiver<Reservation> {
        let (admitted, receiver) = oneshot::channel();
        let is_light = self.is_light(producer, bytes);
        let queue = self.waiting.entry(producer).or_default();
        if queue.is_empty() && is_light {
            // It waits for the journal only, and fits before the others do.
            self.turns.push_front(producer);
        } else if queue.is_empty() {
            self.turns.push_back(producer);
        }
        queue.push_back(Waiter { bytes, admitted });
        receiver
    }

    /// The waiter whose turn it is, if it may go.
    fn next_admitted(&mut self, now: Instant) -> Option<(Waiter, Grant)> {
        loop {
            let producer = *self.turns.front()?;
            let first = self.waiting.get(&producer)?.front()?;
            let grant = if first.admitted.is_closed() {
                None
            } else {
                Some(self.try_grant(producer, first.bytes, true, now)?)
            };
            let queue = self.waiting.get_mut(&producer)?;
            let waiter = queue.pop_front()?;
            if queue.is_empty() {
                self.waiting.remove(&producer);
                self.turns.pop_front();
            } else {
                self.turns.rotate_left(1);
            }
            if let Some(grant) = grant {
                return Some((waiter, grant));
            }
        }
    }
}

/// Shared by the thread of a queue manager and its handles.
#[derive(Debug)]
pub(crate) struct Admission(Mutex<State>);

impl Admission {
    /// `memory_max` limits the window, in bytes.
    pub(super) fn new(memory_max: u64) -> Arc<Self> {
        Arc::new(Self(Mutex::new(State {
            memory_max,
            ..State::default()
        })))
    }

    fn reservation(self: &Arc<Self>, grant: Grant) -> Reservation {
        Reservation {
            admission: self.clone(),
            grant,
            committed: None,
        }
    }

    /// Reserves `bytes`, which is not 0. If the puts must wait, the error receives the reservation; dropping it gives up.
    pub(super) fn reserve(
        self: &Arc<Self>,
        producer: Producer,
        bytes: u64,
    ) -> Result<Reservation, oneshot::Receiver<Reservation>> {
        let (now, mut state) = (Instant::now(), self.0.lock());
        let has_turn = state.turns.is_empty();
        match state.try_grant(producer, bytes, has_turn, now) {
            Some(grant) => Ok(self.reservation(grant)),
            None => Err(state.wait(producer, bytes)),
        }
    }

    /// Counts bytes that were written without a reservation, so that later puts wait for them.
    pub(super) fn charge(self: &Arc<Self>, producer: Producer, bytes: u64) -> Reservation {
        let grant = self.0.lock().grant(producer, bytes, false, Instant::now());
        self.reservation(grant)
    }

    /// Sets the room that is left. Call it before dropping a reservation whose puts have taken some.
    pub(super) fn update(self: &Arc<Self>, room: Room, now: Instant) {
        let mut state = self.0.lock();
        state.journal.update(room);
        self.admit_waiting(state, || now);
    }

    pub(super) fn reserved_bytes(&self) -> u64 {
        let state = self.0.lock();
        state.window.bytes() + state.light_bytes
    }

    /// Since when puts have needed a checkpoint.
    pub(super) fn short_since(&self) -> Option<Instant> {
        self.0.lock().journal.short_since()
    }

    /// Forgets the callers that have given up, which would pile up while nothing is committed.
    pub(super) fn prune(&self) {
        let State { waiting, turns, .. } = &mut *self.0.lock();
        waiting.retain(|_, queue| {
            queue.retain(|waiter| !waiter.admitted.is_closed());
            !queue.is_empty()
        });
        turns.retain(|producer| waiting.contains_key(producer));
    }

    fn admit_waiting(
        self: &Arc<Self>,
        mut state: MutexGuard<'_, State>,
        now: impl Fn() -> Instant,
    ) {
        if state.turns.is_empty() {
            return;
        }
        let admitted = Vec::from_iter(std::iter::from_fn(|| state.next_admitted(now())));
        // A reservation that its caller no longer wants takes the lock as it is dropped.
        drop(state);
        for (waiter, grant) in admitted {
            drop(waiter.admitted.send(self.reservation(grant)));
        }
    }
}
