//! The messages of one queue that have a key, and which of them gets may take.

use ferrymq_types::{ObjectId, Position, Priority, Sequence, UnitOfWorkId};

use super::backlog::Backlog;
use super::claim::{Claim, Holder, Locks, Style};
use super::hash::KeyHash;
use super::offers::{Offer, Offers};
use super::sessions::Sessions;
use super::table::{KeyTable, Slot};
use crate::api::State;
use crate::entry::{Entry, Key};
use crate::ordered::Ordered;
use crate::queues::criteria::{Reach, Wanted};
use crate::queues::facts::Woken;
use crate::queues::ready_index::RestingMessages;
use crate::work::{BTreeSet, VecDeque};

#[derive(Debug, Default)]
struct KeyState {
    messages: u64,
    /// Those that are not locked, without uncommitted and scheduled puts.
    waiting: Backlog,
    /// The removal of its earlier messages is durable with this write set.
    removed_at: Position,
    offer: Option<Offer>,
    locks: Locks,
    /// The JMS consumer whose latest acknowledgement was for this key. It may still be processing that message.
    last_receiver: Option<UnitOfWorkId>,
}

impl KeyState {
    /// [`Offer::to`] for its next message, or `None` if the key is blocked.
    fn audience(&self) -> Option<Option<UnitOfWorkId>> {
        if self.locks.is_empty() {
            return Some(self.last_receiver);
        }
        self.locks.claim()?.next_receiver().map(Some)
    }
}

/// A message with a key takes about 32 bytes more than one without, and a key about 280.
#[derive(Debug, Default)]
pub(in crate::queues) struct KeyIndex {
    /// The available messages, blocked or not. They are apart from those without a key, so that no get passes over them.
    ready: RestingMessages,
    slots: Ordered<Sequence, Slot>,
    /// The waiting messages that are not in `ready`.
    withheld: BTreeSet<(Slot, Sequence)>,
    keys: KeyTable<KeyState>,
    offers: Offers,
    /// Offers that waiting gets have not heard of.
    new_offers: Vec<Key>,
    /// The busy keys that gets by id wait for, and whether one of them has changed.
    awaited: BTreeSet<Slot>,
    awaited_changed: bool,
    sessions: Sessions,
    /// Counts the changes of `ORDERKEY`.
    generation: u64,
    /// The latest [`KeyState::removed_at`], which stands in for the keys that are forgotten.
    removed_at: Position,
}

impl KeyIndex {
    pub(in crate::queues) const fn ready(&self) -> &RestingMessages {
        &self.ready
    }

    /// The caller follows each change with [`Self::track`], [`Self::remove`] or [`Self::rebuild`].
    pub(in crate::queues) const fn ready_mut(&mut self) -> &mut RestingMessages {
        &mut self.ready
    }

    pub(super) const fn generation(&self) -> u64 {
        self.generation
    }

    pub(super) const fn begin_generation(&mut self) {
        self.generation = self.generation.wrapping_add(1);
    }

    pub(super) const fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    pub(super) const fn sessions_mut(&mut self) -> &mut Sessions {
        &mut self.sessions
    }

    pub(in crate::queues) fn contains(&self, sequence: Sequence) -> bool {
        self.slots.get(sequence).is_some()
    }

    pub(super) fn slot_of(&self, sequence: Sequence) -> Option<Slot> {
        let first = self.offers.slot_if_first(sequence);
        first.or_else(|| self.slots.get(sequence).copied())
    }

    pub(super) fn slot_of_key(&self, key: Option<KeyHash>) -> Option<Slot> {
        self.keys.find(key?)
    }

    fn state_of(&self, sequence: Sequence) -> Option<&KeyState> {
        self.keys.get(self.slot_of(sequence)?)
    }

    /// Records the key of a message, before the queue places it.
    pub(super) fn add(&mut self, sequence: Sequence, key: KeyHash) {
        if self.contains(sequence) {
            return;
        }
        let slot = self.keys.find_or_insert(key, || KeyState {
            removed_at: self.removed_at,
            ..KeyState::default()
        });
        self.slots.insert(sequence, slot);
        if let Some(state) = self.keys.get_mut(slot) {
            state.messages = state.messages.saturating_add(1);
        }
    }

    /// Follows a message into its current state.
    pub(in crate::queues) fn track(&mut self, sequence: Sequence, entry: &Entry) {
        let Some(slot) = self.slot_of(sequence) else {
            return;
        };
        let Some(state) = self.keys.get_mut(slot) else {
            return;
        };
        let is_scheduled = entry.state == State::Delayed && entry.backout_count == 0;
        self.withheld.remove(&(slot, sequence));
        if entry.state == State::Locked {
            state.waiting.remove(sequence);
            state.locks.lock(sequence);
        } else if entry.state == State::Uncommitted || is_scheduled {
            state.waiting.remove(sequence);
        } else {
            state.waiting.insert(sequence);
            if entry.state != State::Available {
                self.withheld.insert((slot, sequence));
            }
            if let Some((unit, delivery)) = state.locks.unlock(sequence, true) {
                self.sessions.settled(unit, delivery, None);
            }
        }
        self.refresh(slot);
    }

    /// Forgets a message. Its removal is durable at `position`.
    pub(in crate::queues) fn remove(&mut self, sequence: Sequence, position: Position) {
        let Some(slot) = self.slots.remove(sequence) else {
            return;
        };
        let Some(state) = self.keys.get_mut(slot) else {
            return;
        };
        self.removed_at = self.removed_at.max(position);
        state.messages = state.messages.saturating_sub(1);
        state.removed_at = state.removed_at.max(position);
        state.waiting.remove(sequence);
        self.withheld.remove(&(slot, sequence));
        if let Some((unit, delivery)) = state.locks.unlock(sequence, false) {
            self.acknowledged(slot, unit, delivery);
        }
        self.refresh(slot);
    }

    /// Forgets the key of a message that stays on the queue.
    pub(super) fn forget(&mut self, sequence: Sequence) {
        if let Some(state) = self
            .slot_of(sequence)
            .and_then(|slot| self.keys.get_mut(slot))
            && let Some((unit, delivery)) = state.locks.unlock(sequence, false)
        {
            self.sessions.settled(unit, delivery, None);
        }
        self.remove(sequence, Position::ZERO);
    }

    /// A JMS consumer without a transaction has consumed a message. It keeps that key, and releases the previous one.
    fn acknowledged(&mut self, slot: Slot, unit: UnitOfWorkId, delivery: u64) {
        let before = self.sessions.last_key(unit);
        self.sessions.settled(unit, delivery, self.keys.key(slot));
        if self.sessions.last_key(unit) != before
            && let Some(state) = self.keys.get_mut(slot)
        {
            state.last_receiver = Some(unit);
            self.release(before);
        }
    }

    fn release(&mut self, key: Option<KeyHash>) {
        if let Some(slot) = self.slot_of_key(key)
            && let Some(state) = self.keys.get_mut(slot)
        {
            state.last_receiver = None;
            self.refresh(slot);
        }
    }

    /// Brings the offer of a key up to date, and forgets a key that is unused.
    fn refresh(&mut self, slot: Slot) {
        self.awaited_changed |= self.awaited.remove(&slot);
        let Some(state) = self.keys.get_mut(slot) else {
            return;
        };
        let offer = state.audience().and_then(|to| {
            let is_ready = |next: &Sequence| !self.withheld.contains(&(slot, *next));
            let place = self.ready.locate(state.waiting.first().filter(is_ready)?)?;
            Some(Offer { to, place })
        });
        if state.offer != offer {
            if let Some(before) = std::mem::replace(&mut state.offer, offer) {
                self.offers.remove(before);
            }
            if let Some(offer) = offer {
                self.offers.insert(offer, slot);
                self.new_offers.push(offer.place);
            }
        }
        if state.messages == 0 && state.last_receiver.is_none() {
            self.keys.remove(slot);
        }
    }

    /// Indexes the available messages after a recovery.
    pub(in crate::queues) fn rebuild(&mut self) {
        self.ready.file_all();
        for (sequence, slot) in self.slots.iter() {
            if self.ready.get(sequence).is_some()
                && let Some(state) = self.keys.get_mut(*slot)
            {
                state.waiting.insert(sequence);
            }
        }
        let slots: Vec<Slot> = self.keys.slots().collect();
        for slot in slots {
            self.refresh(slot);
        }
        self.discard_new_offers();
    }

    pub(in crate::queues) fn discard_new_offers(&mut self) {
        self.new_offers = Vec::new();
    }

    pub(super) fn announce(
        &mut self,
        queue: ObjectId,
        woken: &mut VecDeque<Woken>,
        released: &mut BTreeSet<ObjectId>,
    ) {
        if std::mem::take(&mut self.awaited_changed) {
            released.insert(queue);
        }
        for &key in &self.new_offers {
            woken.push_back(Woken {
                queue,
                key,
                first: false,
                priority: Priority::default(),
                triggers: false,
                is_offer: true,
            });
        }
        self.new_offers.clear();
    }

    /// The first message behind `after` that may be wanted and is none of `not`.
    pub(in crate::queues) fn find(
        &self,
        wanted: &Wanted,
        after: Option<Key>,
        not: &BTreeSet<Sequence>,
    ) -> Option<Key> {
        let Reach::Get(unit) = wanted.reach else {
            return self.ready.find(wanted, after, not);
        };
        self.offers.find(unit, after, not)
    }

    /// Whether order allows a get in `unit` to take this message, which it may have hidden in order to read it.
    pub(super) fn is_next_for(&self, sequence: Sequence, unit: Option<UnitOfWorkId>) -> bool {
        self.state_of(sequence).is_none_or(|state| {
            let audience = state.audience();
            audience.is_some_and(|to| to.is_none() || to == unit)
                && state.waiting.first() == Some(sequence)
        })
    }

    /// Whether a get by id in `unit` must wait: the key of the message has another holder, or an earlier message that is not available.
    pub(super) fn is_busy_for(&self, sequence: Sequence, unit: Option<UnitOfWorkId>) -> bool {
        self.slot_of(sequence).is_some_and(|slot| {
            let locked = self.keys.get(slot).filter(|state| !state.locks.is_empty());
            let mut earlier = self
                .withheld
                .range((slot, Sequence::ZERO)..(slot, sequence));
            locked.is_some_and(|state| state.audience() != Some(unit)) || earlier.next().is_some()
        })
    }

    pub(super) fn await_key_of(&mut self, sequence: Sequence) {
        let slot = self.slot_of(sequence);
        self.awaited.extend(slot);
    }

    /// Whether only a get by id may take this message.
    pub(super) fn is_blocked(&self, place: Key) -> bool {
        self.state_of(place.sequence)
            .is_some_and(|state| state.offer.is_none_or(|offer| offer.place != place))
    }

    /// The unit of work for which the next message of this message's key is reserved.
    pub(in crate::queues) fn reserved_for(&self, place: Key) -> Option<UnitOfWorkId> {
        self.state_of(place.sequence)?.offer?.to
    }

    /// The available messages, if no get may take any of them; else 0.
    pub(super) fn stalled(&self) -> usize {
        if self.offers.is_empty() {
            self.ready.len()
        } else {
            0
        }
    }

    /// Whether a JMS consumer must first settle the message before this one. One that `drains` has emptied its prefetch buffer.
    pub(super) fn awaits_settlement(
        &self,
        sequence: Sequence,
        holder: Holder,
        drains: bool,
    ) -> bool {
        let locks = || self.state_of(sequence).map(|state| &state.locks);
        match holder.style {
            Style::Pulls | Style::Prefetches => false,
            Style::JmsTransacted => locks()
                .and_then(Locks::claim)
                .is_some_and(Claim::has_prefetched),
            Style::JmsAcknowledged => !drains && locks().is_some_and(|it| !it.is_empty()),
        }
    }

    /// Records who has just locked a message. Returns whether the message has a key.
    pub(super) fn claim(&mut self, sequence: Sequence, holder: Holder) -> bool {
        let Some(slot) = self.slot_of(sequence) else {
            return false;
        };
        if let Some(claim) = self
            .keys
            .get_mut(slot)
            .and_then(|state| state.locks.claim_mut())
        {
            let delivery =
                (holder.style == Style::JmsAcknowledged).then(|| self.sessions.delivered(holder));
            claim.assign(sequence, holder, delivery);
        }
        self.refresh(slot);
        true
    }

    /// A prefetched message has joined a transaction. Returns whether it overtakes a message that was backed out.
    pub(super) fn joined(&mut self, sequence: Sequence) -> bool {
        self.slot_of(sequence)
            .and_then(|slot| self.keys.get_mut(slot))
            .is_some_and(|state| state.locks.joined(sequence))
    }

    pub(super) fn prepare(&mut self, sequence: Sequence) {
        if let Some(slot) = self.slot_of(sequence)
            && let Some(claim) = self.keys.get_mut(slot).and_then(|it| it.locks.claim_mut())
        {
            claim.prepare(sequence);
            self.refresh(slot);
        }
    }

    /// A consumer has found nothing. If a message is reserved for it, its selector has refused that, and others may take it.
    pub(super) fn declined(&mut self, unit: UnitOfWorkId) {
        let key = self.sessions.last_key(unit);
        if self
            .slot_of_key(key)
            .and_then(|slot| self.keys.get(slot))
            .is_some_and(|state| state.offer.is_some())
        {
            self.sessions.forget_last_key(unit);
            self.release(key);
        }
    }

    /// Returns whether another check is needed.
    pub(super) fn check_sessions(&mut self) -> bool {
        for key in self.sessions.check() {
            self.release(Some(key));
        }
        self.sessions.holds_keys()
    }

    pub(super) fn end_session(&mut self, unit: UnitOfWorkId) {
        self.release(self.sessions.last_key(unit));
        self.sessions.remove(unit);
    }

    pub(super) fn removed_at(&self, sequence: Sequence) -> Position {
        self.state_of(sequence)
            .map_or(Position::ZERO, |state| state.removed_at)
    }

    /// Estimates how many messages a new one overtakes because their keys have longer backlogs than its own.
    pub(super) fn overtaken_by(&self, slot: Option<Slot>) -> u64 {
        let turns = slot
            .and_then(|slot| self.keys.get(slot))
            .map_or(1, |state| state.messages);
        (self.slots.len() as u64).saturating_sub(turns.saturating_mul(self.keys.len() as u64))
    }

    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.keys.slots().next().is_none()
            && self.slots.is_empty()
            && self.withheld.is_empty()
            && self.offers.is_empty()
    }
}
