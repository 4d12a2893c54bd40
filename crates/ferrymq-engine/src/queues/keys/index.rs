//! The messages of one queue that have a key, and which of them gets may take.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Excluded, Included};

use ferrymq_types::{ObjectId, Position, Priority, Sequence, UnitOfWorkId};

use super::backlog::Backlog;
use super::claim::{Claim, Holder, Style};
use super::hash::KeyHash;
use super::sessions::Sessions;
use crate::api::State;
use crate::entry::{Entry, Key};
use crate::ordered::Ordered;
use crate::queues::criteria::{Reach, Wanted};
use crate::queues::facts::Woken;
use crate::queues::ready_index::RestingMessages;

/// The next message of a key, while a get may take it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Offer {
    /// The only unit of work that may take it; `None` is any get.
    to: Option<UnitOfWorkId>,
    place: Key,
}

#[derive(Debug, Default)]
struct KeyState {
    messages: u64,
    /// Those that are not locked, without uncommitted and scheduled puts.
    waiting: Backlog,
    /// The removal of its earlier messages is durable with this write set.
    removed_at: Position,
    offer: Option<Offer>,
    claim: Option<Box<Claim>>,
    /// The JMS consumer whose latest acknowledgement was for this key. It may still be processing that message.
    last_receiver: Option<UnitOfWorkId>,
}

impl KeyState {
    /// [`Offer::to`] for its next message, or `None` if the key is blocked.
    fn audience(&self) -> Option<Option<UnitOfWorkId>> {
        match &self.claim {
            Some(claim) => claim.next_receiver().map(Some),
            None => Some(self.last_receiver),
        }
    }
}

/// A message with a key takes up to 32 bytes more than one without, and a key about 280.
#[derive(Debug, Default)]
pub(in crate::queues) struct KeyIndex {
    /// The available messages, blocked or not. They are apart from those without a key, so that no get passes over them.
    ready: RestingMessages,
    key_of: Ordered<Sequence, KeyHash>,
    /// The waiting messages that are not available.
    withheld: BTreeSet<(KeyHash, Sequence)>,
    keys: BTreeMap<KeyHash, KeyState>,
    offers: BTreeSet<Offer>,
    /// Offers that waiting gets have not heard of.
    new_offers: Vec<Key>,
    /// The busy keys that gets by id wait for, and whether one of them has changed.
    awaited: BTreeSet<KeyHash>,
    awaited_changed: bool,
    sessions: Sessions,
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

    pub(super) const fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    pub(super) const fn sessions_mut(&mut self) -> &mut Sessions {
        &mut self.sessions
    }

    pub(in crate::queues) fn contains(&self, sequence: Sequence) -> bool {
        self.key_of.get(sequence).is_some()
    }

    pub(super) fn key_of(&self, sequence: Sequence) -> Option<KeyHash> {
        self.key_of.get(sequence).copied()
    }

    fn state_of(&self, sequence: Sequence) -> Option<&KeyState> {
        self.keys.get(self.key_of.get(sequence)?)
    }

    /// Records the key of a message, before the queue places it.
    pub(super) fn add(&mut self, sequence: Sequence, key: KeyHash) {
        if self.key_of.insert(sequence, key).is_none() {
            let state = self.keys.entry(key).or_insert_with(|| KeyState {
                removed_at: self.removed_at,
                ..KeyState::default()
            });
            state.messages = state.messages.saturating_add(1);
        }
    }

    /// Follows a message into its current state.
    pub(in crate::queues) fn track(&mut self, sequence: Sequence, entry: &Entry) {
        let Some(key) = self.key_of(sequence) else {
            return;
        };
        let Some(state) = self.keys.get_mut(&key) else {
            return;
        };
        let is_scheduled = entry.state == State::Delayed && entry.backout_count == 0;
        self.withheld.remove(&(key, sequence));
        if entry.state == State::Locked {
            state.waiting.remove(sequence);
            state.claim.get_or_insert_default().lock(sequence);
        } else if entry.state == State::Uncommitted || is_scheduled {
            state.waiting.remove(sequence);
        } else {
            state.waiting.insert(sequence);
            if entry.state != State::Available {
                self.withheld.insert((key, sequence));
            }
            self.unlock(key, sequence, true);
        }
        self.refresh(key);
    }

    /// Forgets a message. Its removal is durable at `position`.
    pub(in crate::queues) fn remove(&mut self, sequence: Sequence, position: Position) {
        let Some(key) = self.key_of.remove(sequence) else {
            return;
        };
        self.removed_at = self.removed_at.max(position);
        if let Some(state) = self.keys.get_mut(&key) {
            state.messages = state.messages.saturating_sub(1);
            state.removed_at = state.removed_at.max(position);
            if !state
                .claim
                .as_ref()
                .is_some_and(|claim| claim.has(sequence))
            {
                state.waiting.remove(sequence);
                self.withheld.remove(&(key, sequence));
            }
        }
        self.unlock(key, sequence, false);
        self.refresh(key);
    }

    /// Takes a message out of the claim on its key. It `returns` to the queue, or is gone.
    fn unlock(&mut self, key: KeyHash, sequence: Sequence, returns: bool) {
        let Some(state) = self.keys.get_mut(&key) else {
            return;
        };
        let unlocked = state
            .claim
            .as_mut()
            .and_then(|claim| claim.unlock(sequence, returns));
        state.claim.take_if(|claim| claim.is_empty());
        let Some((unit, delivery)) = unlocked else {
            return;
        };
        let before = self.sessions.last_key(unit);
        self.sessions
            .settled(unit, delivery, (!returns).then_some(key));
        if self.sessions.last_key(unit) != before {
            state.last_receiver = Some(unit);
            self.release(before);
        }
    }

    fn release(&mut self, key: Option<KeyHash>) {
        if let Some(key) = key
            && let Some(state) = self.keys.get_mut(&key)
        {
            state.last_receiver = None;
            self.refresh(key);
        }
    }

    /// Brings the offer of a key up to date, and forgets a key that is unused.
    fn refresh(&mut self, key: KeyHash) {
        self.awaited_changed |= self.awaited.remove(&key);
        let Some(state) = self.keys.get_mut(&key) else {
            return;
        };
        let offer = state.audience().and_then(|to| {
            let place = self.ready.locate(state.waiting.first()?)?;
            Some(Offer { to, place })
        });
        let before = std::mem::replace(&mut state.offer, offer);
        if state.messages == 0 && state.last_receiver.is_none() {
            self.keys.remove(&key);
        }
        if before != offer {
            if let Some(before) = before {
                self.offers.remove(&before);
            }
            self.offers.extend(offer);
            self.new_offers.extend(offer.map(|offer| offer.place));
        }
    }

    /// Indexes the available messages after a recovery, or a change of the delivery order.
    pub(in crate::queues) fn rebuild(&mut self) {
        self.ready.file_all();
        for (sequence, key) in self.key_of.iter() {
            if self.ready.locate(sequence).is_some()
                && let Some(state) = self.keys.get_mut(key)
            {
                state.waiting.insert(sequence);
            }
        }
        let keys: Vec<KeyHash> = self.keys.keys().copied().collect();
        for key in keys {
            self.refresh(key);
        }
        self.discard_new_offers();
    }

    pub(super) fn discard_new_offers(&mut self) {
        self.new_offers = Vec::new();
    }

    pub(super) fn announce(
        &mut self,
        queue: ObjectId,
        woken: &mut VecDeque<Woken>,
        released: &mut BTreeSet<ObjectId>,
    ) {
        released.extend(std::mem::take(&mut self.awaited_changed).then_some(queue));
        woken.extend(self.new_offers.drain(..).map(|key| Woken {
            queue,
            key,
            first: false,
            priority: Priority::default(),
            triggers: false,
        }));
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
        let first = |to| {
            let at = |place| Offer { to, place };
            let from = after.map_or(Included(at(Key::FIRST)), |place| Excluded(at(place)));
            let offers = self.offers.range((from, Included(at(Key::LAST))));
            offers
                .map(|offer| offer.place)
                .find(|place| !not.contains(&place.sequence))
        };
        first(None)
            .into_iter()
            .chain(unit.and_then(|_| first(unit)))
            .min()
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
        self.key_of(sequence).is_some_and(|key| {
            let claim = self.keys.get(&key).and_then(|state| state.claim.as_ref());
            let mut earlier = self.withheld.range((key, Sequence::ZERO)..(key, sequence));
            claim.is_some_and(|claim| unit.is_none() || claim.next_receiver() != unit)
                || earlier.next().is_some()
        })
    }

    pub(super) fn await_key_of(&mut self, sequence: Sequence) {
        self.awaited.extend(self.key_of(sequence));
    }

    /// Whether only a get by id may take this message.
    pub(super) fn is_blocked(&self, place: Key) -> bool {
        self.state_of(place.sequence)
            .is_some_and(|state| state.offer.is_none_or(|offer| offer.place != place))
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
        let claim = || {
            self.state_of(sequence)
                .and_then(|state| state.claim.as_deref())
        };
        match holder.style {
            Style::Pulls | Style::Prefetches => false,
            Style::JmsTransacted => claim().is_some_and(Claim::has_prefetched),
            Style::JmsAcknowledged => !drains && claim().is_some(),
        }
    }

    /// Records who has just locked a message. Returns whether the message has a key.
    pub(super) fn claim(&mut self, sequence: Sequence, holder: Holder) -> bool {
        let Some(key) = self.key_of(sequence) else {
            return false;
        };
        if let Some(claim) = self
            .keys
            .get_mut(&key)
            .and_then(|state| state.claim.as_mut())
        {
            let delivery =
                (holder.style == Style::JmsAcknowledged).then(|| self.sessions.delivered(holder));
            claim.assign(sequence, holder, delivery);
        }
        self.refresh(key);
        true
    }

    /// A prefetched message has joined a transaction. Returns whether it overtakes a message that was backed out.
    pub(super) fn joined(&mut self, sequence: Sequence) -> bool {
        let state = self
            .key_of(sequence)
            .and_then(|key| self.keys.get_mut(&key));
        state
            .and_then(|state| state.claim.as_mut())
            .is_some_and(|claim| claim.joined(sequence))
    }

    /// A consumer has found nothing. If a message is reserved for it, its selector has refused that, and others may take it.
    pub(super) fn declined(&mut self, unit: UnitOfWorkId) {
        let key = self.sessions.last_key(unit);
        if key
            .and_then(|key| self.keys.get(&key))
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
    pub(super) fn overtaken_by(&self, key: Option<KeyHash>) -> u64 {
        let turns = key
            .and_then(|key| self.keys.get(&key))
            .map_or(1, |state| state.messages);
        (self.key_of.len() as u64).saturating_sub(turns.saturating_mul(self.keys.len() as u64))
    }

    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty()
            && self.key_of.is_empty()
            && self.withheld.is_empty()
            && self.offers.is_empty()
    }
}
