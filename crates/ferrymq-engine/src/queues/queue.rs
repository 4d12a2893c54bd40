//! The messages of one queue, and which of them can be had in what order.

use std::ops::Bound;

use ferrymq_objects::{LocalQueue, Redelivery};
use ferrymq_types::{
    Change, ChannelName, ObjectId, Position, Priority, PurgeMark, QueueName, Sequence, Subscriber,
    Timestamp,
};

use super::criteria::Wanted;
use super::dead_counts::Deaths;
use super::dead_groups::{Attended, DeadGroups};
use super::delays::is_strict;
use super::groups::GroupedMessages;
use super::held::Held;
use super::in_doubt::InDoubt;
use super::keys::KeyIndex;
use super::marks::Marks;
use super::performance::Performance;
use super::read_ahead::ReadAhead;
use super::ready_index::RestingMessages;
use super::refiling::Filing;
use super::space::Space;
use super::suspects::Suspects;
use super::trigger::Trigger;
use super::waiters::Waiters;
use crate::api::{Cursor, InputUse, State};
use crate::entry::{Entry, Key, Member};
use crate::ordered::Ordered;
use crate::work::{BTreeMap, BTreeSet};

/// Messages that passed, since the queue manager started.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Traffic {
    pub(super) last: Option<Timestamp>,
    pub(super) messages: u64,
}

impl Traffic {
    pub(crate) fn count(&mut self, now: Timestamp) {
        self.last = Some(now);
        self.messages = self.messages.saturating_add(1);
    }
}

/// A local queue: definition, messages and who waits for them.
#[derive(Debug)]
pub(crate) struct QueueState {
    pub(super) id: ObjectId,
    pub(super) name: QueueName,
    /// `None`: rows name it and no definition does; it is kept and not served (rule U15).
    pub(super) definition: Option<Box<LocalQueue>>,
    /// The definition that a temporary or managed queue had when it ended.
    pub(super) last_definition: Option<Box<LocalQueue>>,
    /// Whether the journal has its row.
    pub(super) row_written: bool,
    pub(super) closed: bool,
    /// The last message that a running purge covers; otherwise zero.
    pub(super) purged_up_to: Sequence,
    /// Present while its row has it.
    pub(super) purge_mark: Option<Box<PurgeMark>>,
    /// Messages that anybody may get, and those of them that are in groups.
    resting: RestingMessages,
    grouped: Option<Box<GroupedMessages>>,
    pub(super) filing: Filing,
    /// Set while it has an `ORDERKEY`, and until the keys of a former one are forgotten.
    pub(super) keys: Option<Box<KeyIndex>>,
    pub(super) unordered_reported: bool,
    /// All others: few, since each belongs to a unit of work, a channel or a request, or is damaged or poison.
    held: Ordered<Sequence, Entry>,
    /// Gets that wait for a message, and browses that do.
    pub(super) waiters: Waiters,
    pub(super) browsers: Waiters,
    /// What browses have marked, if some have.
    pub(super) marks: Option<Box<Marks>>,
    /// The last write set that changed it.
    pub(super) last_change: Position,
    /// Messages that open units of work put or got.
    pub(super) uncommitted: u64,
    pub(super) in_doubt: InDoubt,
    /// Messages that somebody has got or is getting.
    taken: u64,
    /// Messages that nobody can get: damaged or poison.
    stuck: u64,
    /// Why messages are to leave that no queue takes, and the last of them that was tried.
    pub(super) poison: BTreeMap<Sequence, Held>,
    pub(super) poison_tried: Sequence,
    /// How often messages were given back without a failure.
    pub(super) releases: BTreeMap<Sequence, u32>,
    pub(super) suspects: Suspects,
    /// Messages in [`State::Delayed`], by [`QueueState::delayed_key`].
    delayed: BTreeSet<(bool, Key)>,
    /// Those of them that were put with a delay and have not failed.
    scheduled: u64,
    /// Its dead messages by groups, if it has some.
    pub(super) dead: Option<Box<DeadGroups>>,
    /// How many dead messages came and left since the queue manager started.
    pub(super) deaths: Deaths,
    /// What the dead-letter service and the poison service have to do with it.
    pub(super) attended: Option<Attended>,
    /// Whether a poison message stopped it: see `UNTIL_RELEASED`.
    pub(super) faulted: Option<Timestamp>,
    /// What redelivery policies say of it.
    pub(super) redelivery: Option<Box<Redelivery>>,
    /// Set for the queue of a managed subscription.
    pub(super) subscription: Option<Box<Subscriber>>,
    pub(super) full_reported: bool,
    pub(super) space: Space,
    pub(super) lost_copies: ferrymq_objects::status::LostCopies,
    pub(super) read_ahead: Option<ReadAhead>,
    /// Messages that came here from elsewhere do not expire here (invariant D7): a dead-letter or backout queue.
    pub(super) keeps_expired: bool,
    /// Messages that came here, and that were got.
    pub(super) puts: Traffic,
    pub(super) gets: Traffic,
    /// The channel that has it open.
    pub(super) sender: Option<ChannelName>,
    /// What its performance events need, while they are on.
    pub(super) performance: Option<Box<Performance>>,
    /// What its trigger needs, while that is on.
    pub(super) trigger: Option<Box<Trigger>>,
    /// The definition, by when it was altered, whose trigger switched itself off.
    pub(super) trigger_used: Option<Timestamp>,
    /// Handles for input, for output, and whether the one for input is exclusive.
    inputs: u32,
    outputs: u32,
    exclusive: bool,
}

impl QueueState {
    pub(crate) fn new(id: ObjectId, name: QueueName) -> Self {
        Self {
            id,
            name,
            definition: None,
            last_definition: None,
            row_written: false,
            closed: false,
            purged_up_to: Sequence::ZERO,
            purge_mark: None,
            resting: RestingMessages::default(),
            grouped: None,
            filing: Filing::default(),
            keys: None,
            unordered_reported: false,
            lost_copies: ferrymq_objects::status::LostCopies::default(),
            held: Ordered::default(),
            waiters: Waiters::default(),
            browsers: Waiters::default(),
            marks: None,
            last_change: Position::ZERO,
            uncommitted: 0,
            in_doubt: InDoubt::default(),
            taken: 0,
            stuck: 0,
            poison: BTreeMap::new(),
            poison_tried: Sequence::ZERO,
            releases: BTreeMap::new(),
            suspects: Suspects::default(),
            delayed: BTreeSet::new(),
            scheduled: 0,
            dead: None,
            deaths: Deaths::default(),
            attended: None,
            faulted: None,
            redelivery: None,
            subscription: None,
            full_reported: false,
            space: Space::default(),
            read_ahead: None,
            keeps_expired: false,
            puts: Traffic::default(),
            gets: Traffic::default(),
            sender: None,
            performance: None,
            trigger: None,
            trigger_used: None,
            inputs: 0,
            outputs: 0,
            exclusive: false,
        }
    }

    /// The change that stores its row. The caller must write it, or call [`Self::discard_row_change`].
    pub(crate) fn row_change(&mut self) -> Change {
        self.row_written = true;
        Change::SetQueue {
            queue: self.id,
            row: self.row(),
        }
    }

    /// The row of this new queue is not stored after all.
    pub(crate) fn discard_row_change(&mut self) {
        self.row_written = false;
    }

    /// Records which channel sends from it.
    pub(crate) fn set_sender(&mut self, channel: Option<ChannelName>) {
        self.sender = channel;
    }

    /// Messages that somebody has got or is getting.
    pub(crate) const fn taken(&self) -> u64 {
        self.taken
    }

    /// Whether somebody has a message of it in hand.
    pub(crate) fn is_held(&self) -> bool {
        self.held.values().any(|entry| entry.state.is_held())
    }

    /// Messages that wait until they are delivered again.
    pub(crate) fn delayed(&self) -> u64 {
        self.delayed.len() as u64
    }

    /// The part of [`Self::delayed`] that has not failed.
    pub(super) const fn scheduled(&self) -> u64 {
        self.scheduled
    }

    /// The messages that are not available.
    pub(super) const fn unavailable(&self) -> &Ordered<Sequence, Entry> {
        &self.held
    }

    /// The delayed message that follows `after` in the order of [`QueueState::delayed_key`].
    pub(crate) fn next_delayed(&self, after: Option<(bool, Key)>) -> Option<(bool, Key)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.delayed.range((from, Bound::Unbounded)).next().copied()
    }

    /// Messages that are to leave and that no queue takes.
    pub(crate) fn held_back(&self) -> u64 {
        self.poison.len() as u64
    }

    /// Whether a service or an application waits for what comes.
    pub(crate) fn is_attended(&self) -> bool {
        self.attended.is_some() || !self.waiters.is_empty()
    }

    /// Whether nothing passes a message that waits until it is delivered again.
    pub(crate) fn is_strict(&self) -> bool {
        is_strict(self.redelivery.as_deref())
    }

    /// The message that nothing may pass, if one is: in strict order, the first that waits for its next delivery.
    pub(crate) fn barrier(&self) -> Option<Key> {
        if self.delayed.is_empty() || !self.is_strict() {
            return None;
        }
        self.skip_purged(None, |after| {
            let (is_new, key) = self.next_delayed(after.map(|key| (false, key)))?;
            (!is_new).then_some(key)
        })
    }

    /// Sorts failed messages before those that were put with a delay, which hold up no others.
    fn delayed_key(&self, sequence: Sequence, entry: &Entry) -> (bool, Key) {
        (entry.backout_count == 0, self.key(sequence, entry.priority))
    }

    /// Messages that nobody can get.
    pub(crate) const fn stuck(&self) -> u64 {
        self.stuck
    }

    /// A handle was opened.
    pub(crate) fn opened(&mut self, input: Option<InputUse>, output: bool) {
        if let Some(input) = input {
            self.inputs = self.inputs.saturating_add(1);
            self.exclusive = input == InputUse::Exclusive;
        }
        self.outputs = self.outputs.saturating_add(u32::from(output));
    }

    /// A handle was closed.
    pub(crate) fn closed_by(&mut self, input: Option<InputUse>, output: bool) {
        if input.is_some() {
            self.inputs = self.inputs.saturating_sub(1);
            self.exclusive &= self.inputs > 0;
        }
        self.outputs = self.outputs.saturating_sub(u32::from(output));
    }

    /// Handles for input.
    pub(crate) const fn inputs(&self) -> u32 {
        self.inputs
    }

    /// Handles for output.
    pub(crate) const fn outputs(&self) -> u32 {
        self.outputs
    }

    /// Whether one handle has it for itself.
    pub(crate) const fn exclusive(&self) -> bool {
        self.exclusive
    }

    /// `CURDEPTH`: committed and uncommitted messages.
    pub(crate) fn depth(&self) -> u64 {
        self.available_len().saturating_add(self.held.len()) as u64
    }

    pub(crate) fn available_len(&self) -> usize {
        let grouped = self.grouped.as_ref().map_or(0, |grouped| grouped.len());
        let keyed = self.keyed().map_or(0, RestingMessages::len);
        self.resting
            .len()
            .saturating_add(grouped)
            .saturating_add(keyed)
    }

    /// Notes that a write set changed this queue.
    pub(crate) fn changed(&mut self, position: Position) {
        self.last_change = self.last_change.max(position);
    }

    pub(crate) fn key(&self, sequence: Sequence, priority: Priority) -> Key {
        Key {
            rank: if sequence <= self.filing.fifo_up_to && self.filing.fifo_up_to > Sequence::ZERO {
                0
            } else {
                Priority::MAX.get().saturating_sub(priority.get())
            },
            sequence,
        }
    }

    /// Where a browse goes on.
    pub(crate) fn key_of_cursor(&self, cursor: Cursor) -> Key {
        self.key(cursor.sequence, cursor.priority)
    }

    /// Where a place is in the order of delivery, after that changed. One whose message is gone is behind the others.
    pub(crate) fn key_again(&self, sequence: Sequence) -> Key {
        let entry = self.entry(sequence);
        self.key(
            sequence,
            entry.map_or(Priority::default(), |entry| entry.priority),
        )
    }

    /// The cursor on a message.
    pub(crate) fn cursor(&self, sequence: Sequence, entry: &Entry) -> Cursor {
        let fifo = self.key(sequence, Priority::default()) == self.key(sequence, Priority::MAX);
        Cursor {
            priority: if fifo {
                Priority::default()
            } else {
                entry.priority
            },
            sequence,
        }
    }

    /// A message, if it is here.
    pub(crate) fn entry(&self, sequence: Sequence) -> Option<Entry> {
        // Nothing is held on most queues most of the time.
        if !self.held.is_empty()
            && let Some(entry) = self.held.get(sequence)
        {
            return Some(*entry);
        }
        self.resting
            .get(sequence)
            .or_else(|| self.grouped.as_ref()?.get(sequence))
            .or_else(|| self.keyed()?.get(sequence))
    }

    /// A message that can be had.
    pub(crate) fn available(&self, key: Key) -> Option<Entry> {
        if self.is_purged(key.sequence) {
            return None;
        }
        self.resting
            .get_at(key)
            .or_else(|| self.grouped.as_ref()?.get_at(key))
            .or_else(|| self.keyed()?.get_at(key))
    }

    /// Adds a message in its state.
    pub(crate) fn insert(&mut self, sequence: Sequence, entry: Entry) {
        if let Some(trigger) = &mut self.trigger {
            trigger.added(entry.priority);
        }
        self.place(sequence, entry);
    }

    fn place(&mut self, sequence: Sequence, entry: Entry) {
        self.tally(None, Some(entry.state));
        if entry.state == State::Available {
            let key = self.key(sequence, entry.priority);
            match entry.group {
                None => self.ready_index(sequence).insert(key, &entry),
                Some(member) => self.grouped().insert(key, &entry, member),
            }
        } else {
            self.keep_delayed(sequence, &entry);
            self.held.insert(sequence, entry);
        }
        self.track_key(sequence, &entry);
    }

    fn track_key(&mut self, sequence: Sequence, entry: &Entry) {
        if let Some(keys) = &mut self.keys {
            keys.track(sequence, entry);
        }
    }

    /// Where an available message that is in no group belongs.
    fn ready_index(&mut self, sequence: Sequence) -> &mut RestingMessages {
        match self.keys.as_mut().filter(|keys| keys.contains(sequence)) {
            Some(keys) => keys.ready_mut(),
            None => &mut self.resting,
        }
    }

    /// Keeps the order of those that wait.
    fn keep_delayed(&mut self, sequence: Sequence, entry: &Entry) {
        let key = self.delayed_key(sequence, entry);
        if entry.state == State::Delayed {
            if self.delayed.insert(key) && key.0 {
                self.scheduled = self.scheduled.saturating_add(1);
            }
        } else if !self.delayed.is_empty() {
            self.forget_delayed(sequence, entry);
        }
    }

    fn forget_delayed(&mut self, sequence: Sequence, entry: &Entry) {
        let key = self.delayed_key(sequence, entry);
        if self.delayed.remove(&key) && key.0 {
            self.scheduled = self.scheduled.saturating_sub(1);
        }
    }

    /// A message is no longer in one state, and is in another now.
    fn tally(&mut self, before: Option<State>, now: Option<State>) {
        if let Some(count) = before.and_then(|state| self.count(state)) {
            *count = count.saturating_sub(1);
        }
        if let Some(count) = now.and_then(|state| self.count(state)) {
            *count = count.saturating_add(1);
        }
        if before.is_some_and(State::is_uncommitted) {
            self.uncommitted = self.uncommitted.saturating_sub(1);
        }
        if now.is_some_and(State::is_uncommitted) {
            self.uncommitted = self.uncommitted.saturating_add(1);
        }
    }

    /// Where messages in a state are counted besides `UNCOM`.
    fn count(&mut self, state: State) -> Option<&mut u64> {
        match state {
            State::Locked | State::Fetching => Some(&mut self.taken),
            State::Damaged | State::Poison => Some(&mut self.stuck),
            State::Available
            | State::Uncommitted
            | State::Channel
            | State::Browsed
            | State::Delayed => None,
        }
    }

    /// Whether messages in groups are indexed.
    #[cfg(test)]
    pub(crate) const fn has_groups(&self) -> bool {
        self.grouped.is_some()
    }

    fn grouped(&mut self) -> &mut GroupedMessages {
        self.grouped.get_or_insert_default()
    }

    /// Takes a message out of those that anybody may get.
    fn remove_resting(&mut self, sequence: Sequence) -> Option<Entry> {
        let keyed = || self.keys.as_mut()?.ready_mut().remove(sequence);
        if let Some(entry) = self.resting.remove(sequence).or_else(keyed) {
            return Some(entry);
        }
        let entry = self.grouped.as_mut()?.remove(sequence)?;
        self.grouped.take_if(|grouped| grouped.is_empty());
        Some(entry)
    }

    fn remove_held(&mut self, sequence: Sequence) -> Option<Entry> {
        let entry = self.held.remove(sequence)?;
        if self.held.is_empty() {
            // An idle queue keeps no memory for them.
            self.held = Ordered::default();
        }
        Some(entry)
    }

    /// Takes a message away.
    pub(crate) fn remove(&mut self, sequence: Sequence) -> Option<Entry> {
        let entry = match self.remove_held(sequence) {
            Some(entry) => {
                self.poison.remove(&sequence);
                if entry.state == State::Delayed {
                    self.forget_delayed(sequence, &entry);
                }
                entry
            }
            None => self.remove_resting(sequence)?,
        };
        self.tally(Some(entry.state), None);
        self.suspects.remove(sequence);
        if !self.releases.is_empty() {
            self.releases.remove(&sequence);
        }
        self.remove_dead(sequence, &entry);
        if entry.state != State::Delayed
            && let Some(trigger) = &mut self.trigger
        {
            trigger.removed(entry.priority);
        }
        Some(entry)
    }

    /// Changes a message. `None` if it is not here; else as it is now.
    pub(crate) fn change(
        &mut self,
        sequence: Sequence,
        change: impl FnOnce(&mut Entry),
    ) -> Option<Entry> {
        if let Some(mut changed) = self.held.get(sequence).copied() {
            let before = changed.state;
            change(&mut changed);
            self.count_for_trigger(before, &changed);
            if changed.state != State::Available {
                if let Some(entry) = self.held.get_mut(sequence) {
                    *entry = changed;
                }
                self.tally(Some(before), Some(changed.state));
                self.keep_delayed(sequence, &changed);
                self.track_key(sequence, &changed);
                return Some(changed);
            }
            self.remove_held(sequence);
            self.poison.remove(&sequence);
            if before == State::Delayed {
                self.forget_delayed(sequence, &changed);
            }
            self.tally(Some(before), None);
            self.place(sequence, changed);
            return Some(changed);
        }
        let mut entry = self.remove_resting(sequence)?;
        change(&mut entry);
        self.count_for_trigger(State::Available, &entry);
        self.place(sequence, entry);
        Some(entry)
    }

    /// A message that waits for its next delivery does not count for the trigger: who is started for it finds nothing.
    fn count_for_trigger(&mut self, before: State, now: &Entry) {
        let Some(trigger) = &mut self.trigger else {
            return;
        };
        match (before == State::Delayed, now.state == State::Delayed) {
            (false, true) => trigger.removed(now.priority),
            (true, false) => trigger.added(now.priority),
            (false, false) | (true, true) => {}
        }
    }

    /// Keeps a message out of the indexes while `change` decides where it belongs. No waiting get is told.
    pub(super) fn refile(&mut self, sequence: Sequence, change: impl FnOnce(&mut Self)) {
        if let Some(entry) = self.held.get(sequence).copied() {
            self.forget_delayed(sequence, &entry);
            change(self);
            self.keep_delayed(sequence, &entry);
            self.track_key(sequence, &entry);
        } else if let Some(entry) = self.remove_resting(sequence) {
            change(self);
            self.place(sequence, entry);
        }
        if let Some(keys) = &mut self.keys {
            keys.discard_new_offers();
        }
    }

    /// Adds a message that can be had once [`QueueState::recovered`] has been called.
    pub(crate) fn recover(&mut self, sequence: Sequence, entry: &Entry) {
        let key = self.key(sequence, entry.priority);
        match entry.group {
            None => self.ready_index(sequence).insert_unfiled(key, entry),
            Some(member) => self.grouped().insert_unfiled(key, entry, member),
        }
    }

    pub(crate) fn recovered(&mut self) {
        self.resting.file_all();
        if let Some(keys) = &mut self.keys {
            keys.rebuild();
        }
        if let Some(grouped) = &mut self.grouped {
            grouped.file_all();
        }
    }

    /// The first message behind `after` that may be wanted and is none of `not`.
    pub(crate) fn find(
        &self,
        wanted: &Wanted,
        after: Option<Key>,
        not: &BTreeSet<Sequence>,
    ) -> Option<Key> {
        let found = match wanted.ids.sequence {
            None if self.is_purging() => self.find_unpurged(wanted, after, not),
            None => self.find_resting(wanted, after, not),
            Some(sequence) => self
                .find_at(sequence, wanted)
                .filter(|key| after.is_none_or(|after| *key > after) && !not.contains(&sequence)),
        };
        match self.barrier() {
            Some(barrier) => found.filter(|key| *key < barrier),
            None => found,
        }
    }

    pub(super) fn find_resting(
        &self,
        wanted: &Wanted,
        after: Option<Key>,
        not: &BTreeSet<Sequence>,
    ) -> Option<Key> {
        let plain = if wanted.is_member(None) {
            let keyed = self
                .keys
                .as_ref()
                .and_then(|keys| keys.find(wanted, after, not));
            first_of(self.resting.find(wanted, after, not), keyed, |key| *key)
        } else {
            None
        };
        match &self.grouped {
            None => plain,
            Some(grouped) => first_of(plain, grouped.find(wanted, after, not), |key| *key),
        }
    }

    /// The message in this place, if it can be had and may be wanted.
    fn find_at(&self, sequence: Sequence, wanted: &Wanted) -> Option<Key> {
        let entry = self.entry(sequence)?;
        let may_be = entry.state == State::Available
            && !self.is_purged(sequence)
            && wanted.may_be(&entry)
            && self.is_in_order(wanted, &entry);
        may_be.then(|| self.key(sequence, entry.priority))
    }

    /// Whether a message is the wanted one of its group.
    pub(crate) fn is_in_order(&self, wanted: &Wanted, entry: &Entry) -> bool {
        let complete = || entry.group.is_none_or(|member| self.is_complete(&member));
        wanted.is_member(entry.group.as_ref()) && (!wanted.complete || complete())
    }

    /// Whether all messages of a group can be had.
    pub(crate) fn is_complete(&self, member: &Member) -> bool {
        self.grouped.as_ref().is_some_and(|grouped| {
            grouped.is_complete(member.group)
                && !(self.is_purging() && grouped.has_part_up_to(member.group, self.purged_up_to))
        })
    }

    /// All messages in the order of their sequences, from one on.
    pub(crate) fn entries(&self, from: Bound<Sequence>) -> impl Iterator<Item = (Sequence, Entry)> {
        let held = self.held.range(from);
        let held = held.map(|(sequence, entry)| (sequence, *entry));
        merged(self.available_entries(from), held, |(sequence, _)| {
            *sequence
        })
    }

    /// As [`Self::entries`], of the available messages only.
    pub(super) fn available_entries(
        &self,
        from: Bound<Sequence>,
    ) -> impl Iterator<Item = (Sequence, Entry)> {
        let grouped = self.grouped.iter();
        let grouped = grouped.flat_map(move |grouped| grouped.by_sequence(from));
        let keyed = self.keyed().into_iter();
        let keyed = keyed.flat_map(move |keyed| keyed.by_sequence(from));
        let others = merged(grouped, keyed, |(sequence, _)| *sequence);
        merged(self.resting.by_sequence(from), others, |(sequence, _)| {
            *sequence
        })
    }

    /// The last available message at or before a position.
    pub(super) fn available_up_to(&self, last: Sequence) -> Option<Sequence> {
        let grouped = self
            .grouped
            .as_ref()
            .and_then(|grouped| grouped.up_to(last));
        let keyed = self.keyed().and_then(|keyed| keyed.up_to(last));
        self.resting.up_to(last).max(grouped).max(keyed)
    }

    /// The messages behind `from`, in the order of delivery, with the bytes of each.
    pub(super) fn upcoming(&self, from: Key) -> impl Iterator<Item = (Key, u32)> {
        let grouped = self.grouped.iter();
        let grouped = grouped.flat_map(move |grouped| grouped.upcoming(from));
        let keyed = self.keyed().into_iter();
        let keyed = keyed.flat_map(move |keyed| keyed.upcoming(from));
        let others = merged(grouped, keyed, |(key, _)| *key);
        merged(self.resting.upcoming(from), others, |(key, _)| *key)
    }

    /// When the oldest message that is available was put: the first of each priority is looked at.
    pub(crate) fn oldest(&self) -> Option<Timestamp> {
        let grouped = self.grouped.as_ref().and_then(|grouped| grouped.oldest());
        let keyed = self.keyed().and_then(RestingMessages::oldest);
        let all = [self.resting.oldest(), grouped, keyed];
        all.into_iter().flatten().min()
    }
}

/// The lower one of two, if there are two.
fn first_of<T, K: Ord>(a: Option<T>, b: Option<T>, key: impl Fn(&T) -> K) -> Option<T> {
    match (a, b) {
        (Some(a), Some(b)) => Some(if key(&b) < key(&a) { b } else { a }),
        (a, b) => a.or(b),
    }
}

/// Two sequences in order as one.
pub(super) fn merged<T, K: Ord>(
    a: impl Iterator<Item = T>,
    b: impl Iterator<Item = T>,
    key: impl Fn(&T) -> K,
) -> impl Iterator<Item = T> {
    let (mut a, mut b) = (a.peekable(), b.peekable());
    std::iter::from_fn(move || match (a.peek(), b.peek()) {
        (Some(first), Some(second)) if key(second) < key(first) => b.next(),
        (Some(_), _) => a.next(),
        (None, _) => b.next(),
    })
}
