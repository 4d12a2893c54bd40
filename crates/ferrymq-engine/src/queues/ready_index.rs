//! Messages that anybody may get, in the order of delivery and found by their ids: what a deep queue is made of.
//!
//! A message takes about 70 bytes in a shallow queue. In a deep one it is [`Packed`], and takes only the bits in which it differs
//! from its neighbours. The example `engine_cost` measures that.

#[cfg(test)]
mod tests;

use std::ops::Bound;

use ferrymq_types::{BodyId, MessageId, Persistence, Position, Priority, Sequence, Timestamp};

use super::criteria::{JmsId, Wanted};
use crate::api::State;
use crate::entry::{Entry, IdAliases, Key, hash_id, usual_body};
use crate::packed::{Columns, Packed, Row};
use crate::work::{BTreeSet, touch};

/// Orders of delivery: one for each priority.
const RANKS: usize = Priority::MAX.get() as usize + 1;

/// A message that rests. Small: a queue may hold tens of millions.
#[derive(Debug, Clone, Copy)]
struct Resting {
    position: Position,
    message_id: MessageId,
    length: u32,
    correlation: u32,
    /// Milliseconds: 48 bits, the highest first.
    put_time: [u16; 3],
    priority: Priority,
    marks: u8,
}

impl Resting {
    /// Looks up what is stored only for messages with `mark`.
    fn if_marked<T>(&self, mark: u8, look_up: impl FnOnce() -> Option<T>) -> Option<T> {
        (self.marks & mark != 0).then(look_up).flatten()
    }
}

/// The first columns of a [`Resting`].
#[derive(Debug, Clone, Copy)]
struct Ids {
    message_id: MessageId,
    correlation: u32,
}

/// It is persistent.
const PERSISTENT: u8 = 1;

/// There is a [`Special`] for it.
const SPECIAL: u8 = 2;

/// It expires.
const EXPIRES: u8 = 4;

/// Its expiry is to be reported.
const REPORTS_EXPIRY: u8 = 8;

/// It failed before it came to its queue.
const FAILED: u8 = 16;

/// See [`Entry::is_demoted`].
const DEMOTED: u8 = 32;

/// It has [`IdAliases`].
const ALIASED: u8 = 64;

/// What few messages have.
#[derive(Debug, Clone, Copy)]
struct Special {
    body: BodyId,
    backout_count: u32,
    journaled_count: u32,
}

/// An id's hash, then the place in the order of delivery: 4 bits of rank and 60 of sequence, in two halves.
type Filed = [u32; 3];

/// Sequences that fit into a [`Filed`]: at a million messages a second they last for 36,000 years.
const SEQUENCE_BITS: u32 = 60;

fn file(hash: u32, key: Key) -> Filed {
    let sequence = key.sequence.get().min((1 << SEQUENCE_BITS) - 1);
    let place = (u64::from(key.rank) << SEQUENCE_BITS) | sequence;
    let [a, b, c, d, e, f, g, h] = place.to_be_bytes();
    [
        hash,
        u32::from_be_bytes([a, b, c, d]),
        u32::from_be_bytes([e, f, g, h]),
    ]
}

fn key_of([_, high, low]: Filed) -> Key {
    let place = (u64::from(high) << 32) | u64::from(low);
    Key {
        rank: u8::try_from(place >> SEQUENCE_BITS).unwrap_or(u8::MAX),
        sequence: Sequence::new(place & ((1 << SEQUENCE_BITS) - 1)),
    }
}

/// The messages of a queue that can be had.
#[derive(Debug, Default)]
pub(crate) struct RestingMessages {
    ranks: [Packed<Sequence, Resting>; RANKS],
    /// Of all ranks. Each put and get asks for it several times.
    len: usize,
    special: Packed<Sequence, Special>,
    expires_at: Packed<Sequence, Timestamp>,
    aliases: Packed<Sequence, IdAliases>,
    /// Both have the aliases too.
    by_message_id: Packed<Filed, ()>,
    by_correlation: Packed<Filed, ()>,
}

impl RestingMessages {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn insert(&mut self, key: Key, entry: &Entry) {
        self.insert_unfiled(key, entry);
        let hash = hash_id(entry.message_id.as_bytes());
        self.by_message_id.insert(file(hash, key), ());
        if entry.correlation != 0 {
            self.by_correlation.insert(file(entry.correlation, key), ());
        }
        if entry.aliases.message_id != 0 {
            self.by_message_id
                .insert(file(entry.aliases.message_id, key), ());
        }
        if entry.aliases.correlation != 0 {
            self.by_correlation
                .insert(file(entry.aliases.correlation, key), ());
        }
    }

    /// Files all messages by their ids: at once that is several times cheaper than one by one, where ids are random.
    pub(super) fn file_all(&mut self) {
        let mut has_correlations = !self.aliases.is_empty();
        let message_id = |ids: Ids| {
            has_correlations |= ids.correlation != 0;
            hash_id(ids.message_id.as_bytes())
        };
        self.by_message_id = self.file_by(message_id, |it| it.message_id);
        if has_correlations {
            self.by_correlation = self.file_by(|it| it.correlation, |it| it.correlation);
        }
    }

    fn file_by(
        &self,
        mut hash: impl FnMut(Ids) -> u32,
        alias: impl Fn(&IdAliases) -> u32,
    ) -> Packed<Filed, ()> {
        let own = self
            .behind(None, Resting::ids)
            .map(|(key, it)| file(hash(it), key));
        let aliased = self
            .aliases
            .iter()
            .filter_map(|(sequence, it)| Some(file(alias(&it), self.locate(sequence)?)));
        Packed::from_unsorted(own.chain(aliased).filter(|filed| filed[0] != 0))
    }

    /// Adds a message that is not found by its ids before [`RestingMessages::file_all`].
    pub(super) fn insert_unfiled(&mut self, key: Key, entry: &Entry) {
        let special = Special {
            body: entry.body,
            backout_count: entry.backout_count,
            journaled_count: entry.journaled_count,
        };
        let usual = special.body == usual_body(key.sequence, entry.persistence)
            && (special.backout_count, special.journaled_count) == (0, 0);
        let persistent = match entry.persistence {
            Persistence::Persistent => PERSISTENT,
            Persistence::NonPersistent => 0,
        };
        let is_aliased = entry.aliases != IdAliases::default();
        let resting = Resting {
            position: entry.position,
            message_id: entry.message_id,
            length: entry.length,
            correlation: entry.correlation,
            put_time: short_time(entry.put_time),
            priority: entry.priority,
            marks: persistent
                | if usual { 0 } else { SPECIAL }
                | entry.expires_at.map_or(0, |_| EXPIRES)
                | if entry.reports_expiry {
                    REPORTS_EXPIRY
                } else {
                    0
                }
                | if is_aliased { ALIASED } else { 0 }
                | if entry.is_demoted { DEMOTED } else { 0 }
                | if entry.failed { FAILED } else { 0 },
        };
        let Some(rank) = self.ranks.get_mut(usize::from(key.rank)) else {
            return;
        };
        let others = self.len.saturating_sub(rank.len());
        rank.insert(key.sequence, resting);
        self.len = others.saturating_add(rank.len());
        if is_aliased {
            self.aliases.insert(key.sequence, entry.aliases);
        }
        if !usual {
            self.special.insert(key.sequence, special);
        }
        if let Some(at) = entry.expires_at {
            self.expires_at.insert(key.sequence, at);
        }
    }

    /// Takes a message out.
    pub(crate) fn remove(&mut self, sequence: Sequence) -> Option<Entry> {
        let (rank, resting) = self.ranks.iter_mut().zip(0..).find_map(|(map, rank)| {
            if map.is_empty() {
                return None;
            }
            Some((rank, map.remove(sequence)?))
        })?;
        self.len = self.len.saturating_sub(1);
        let special = resting.if_marked(SPECIAL, || self.special.remove(sequence));
        let expires_at = resting.if_marked(EXPIRES, || self.expires_at.remove(sequence));
        let key = Key { rank, sequence };
        let hash = hash_id(resting.message_id.as_bytes());
        self.by_message_id.remove(file(hash, key));
        if resting.correlation != 0 {
            self.by_correlation.remove(file(resting.correlation, key));
        }
        let aliases = resting.if_marked(ALIASED, || self.aliases.remove(sequence));
        if let Some(aliases) = aliases {
            self.by_message_id.remove(file(aliases.message_id, key));
            self.by_correlation.remove(file(aliases.correlation, key));
        }
        Some(entry_of(sequence, &resting, special, expires_at, aliases))
    }

    pub(crate) fn get(&self, sequence: Sequence) -> Option<Entry> {
        let mut ranks = self.ranks.iter().filter(|rank| !rank.is_empty());
        let resting = ranks.find_map(|rank| rank.get(sequence))?;
        Some(self.whole(sequence, &resting))
    }

    /// The place of a message that is known to be here. While all have one priority, that needs no search.
    pub(super) fn locate(&self, sequence: Sequence) -> Option<Key> {
        let mut ranks = self
            .ranks
            .iter()
            .zip(0..)
            .filter(|(map, _)| !map.is_empty());
        let first = ranks.next()?;
        let (_, rank) = ranks
            .find(|(map, _)| map.get(sequence).is_some())
            .unwrap_or(first);
        Some(Key { rank, sequence })
    }

    pub(super) fn get_at(&self, key: Key) -> Option<Entry> {
        let resting = self.ranks.get(usize::from(key.rank))?.get(key.sequence)?;
        Some(self.whole(key.sequence, &resting))
    }

    fn whole(&self, sequence: Sequence, resting: &Resting) -> Entry {
        let special = resting.if_marked(SPECIAL, || self.special.get(sequence));
        let expires_at = resting.if_marked(EXPIRES, || self.expires_at.get(sequence));
        let aliases = resting.if_marked(ALIASED, || self.aliases.get(sequence));
        entry_of(sequence, resting, special, expires_at, aliases)
    }

    /// The first message behind `after` that may be wanted and is none of `not`.
    pub(crate) fn find(
        &self,
        wanted: &Wanted,
        after: Option<Key>,
        not: &BTreeSet<Sequence>,
    ) -> Option<Key> {
        self.find_where(wanted, after, not, |_| true)
    }

    /// As [`RestingMessages::find`], of those that are `fit`.
    pub(super) fn find_where(
        &self,
        wanted: &Wanted,
        after: Option<Key>,
        not: &BTreeSet<Sequence>,
        fit: impl Fn(Key) -> bool,
    ) -> Option<Key> {
        let fits = |key: &Key| !not.contains(&key.sequence) && fit(*key);
        match (wanted.message_id, wanted.correlation) {
            (Some(hash), _) => self.find_filed(&self.by_message_id, hash, wanted, after, fits),
            (None, Some(hash)) => self.find_filed(&self.by_correlation, hash, wanted, after, fits),
            (None, None) => {
                let (index, hashes) = match wanted.selected {
                    None => {
                        // A plain get takes the head, and is spared the iterators.
                        let head = if after.is_none() {
                            Some(self.head()?)
                        } else {
                            None
                        };
                        return head
                            .filter(fits)
                            .or_else(|| self.keys(after.or(head)).find(fits));
                    }
                    Some((JmsId::Message, hashes)) => (&self.by_message_id, hashes),
                    Some((JmsId::Correlation, hashes)) => (&self.by_correlation, hashes),
                };
                let first = |hash| self.find_filed(index, hash, wanted, after, fits);
                hashes.into_iter().filter_map(first).min()
            }
        }
    }

    fn find_filed(
        &self,
        index: &Packed<Filed, ()>,
        hash: u32,
        wanted: &Wanted,
        after: Option<Key>,
        fits: impl Fn(&Key) -> bool,
    ) -> Option<Key> {
        let from = match after {
            Some(key) => Bound::Excluded(file(hash, key)),
            None => Bound::Included([hash, 0, 0]),
        };
        index
            .range(from)
            .map(|(filed, ())| filed)
            .take_while(|filed| filed[0] == hash)
            .map(key_of)
            .find(|key| fits(key) && self.get_at(*key).is_some_and(|entry| wanted.may_be(&entry)))
    }

    fn head(&self) -> Option<Key> {
        let (map, rank) = self
            .ranks
            .iter()
            .zip(0..)
            .find(|(map, _)| !map.is_empty())?;
        touch(1);
        map.first().map(|(sequence, _)| Key { rank, sequence })
    }

    /// The places behind `after`, in the order of delivery.
    fn keys(&self, after: Option<Key>) -> impl Iterator<Item = Key> {
        self.behind(after, |_| ()).map(|(key, ())| key)
    }

    /// The messages behind `from`, in the order of delivery, with the bytes of each.
    pub(super) fn upcoming(&self, from: Key) -> impl Iterator<Item = (Key, u32)> {
        self.behind(Some(from), |resting| *resting)
            .map(|(key, resting)| (key, resting.length))
    }

    fn behind<P: Columns>(
        &self,
        after: Option<Key>,
        part: impl Fn(&Resting) -> P + Copy,
    ) -> impl Iterator<Item = (Key, P)> {
        let first = after.map_or(0, |key| key.rank);
        self.ranks
            .iter()
            .zip(0..)
            .skip(usize::from(first))
            .filter(|(map, _)| !map.is_empty())
            .flat_map(move |(map, rank): (_, u8)| {
                let from = match after {
                    Some(key) if key.rank == rank => Bound::Excluded(key.sequence),
                    Some(_) | None => Bound::Unbounded,
                };
                map.range_of(from, part)
                    .map(move |(sequence, resting)| (Key { rank, sequence }, resting))
            })
    }

    /// Messages in the order of their sequences, from one on.
    pub(super) fn by_sequence(
        &self,
        from: Bound<Sequence>,
    ) -> impl Iterator<Item = (Sequence, Entry)> {
        let mut ranks: Vec<_> = self
            .ranks
            .iter()
            .map(|rank| rank.range(from).peekable())
            .collect();
        std::iter::from_fn(move || {
            let (_, next) = ranks
                .iter_mut()
                .filter_map(|rank| Some((rank.peek()?.0, rank)))
                .min_by_key(|(sequence, _)| *sequence)?;
            let (sequence, resting) = next.next()?;
            Some((sequence, self.whole(sequence, &resting)))
        })
    }

    /// The last message at or before a position.
    pub(super) fn up_to(&self, last: Sequence) -> Option<Sequence> {
        let found = self.ranks.iter().filter_map(|rank| rank.last_before(last));
        found.map(|(sequence, _)| sequence).max()
    }

    /// When the oldest was put: the first of each priority is looked at.
    pub(crate) fn oldest(&self) -> Option<Timestamp> {
        self.ranks
            .iter()
            .filter_map(|rank| rank.first())
            .map(|(_, resting)| resting.put_time())
            .min()
    }
}

impl Resting {
    const fn ids(&self) -> Ids {
        Ids {
            message_id: self.message_id,
            correlation: self.correlation,
        }
    }

    fn put_time(&self) -> Timestamp {
        let [high, middle, low] = self.put_time.map(u64::from);
        Timestamp::from_millis((high << 32) | (middle << 16) | low)
    }
}

fn short_time(time: Timestamp) -> [u16; 3] {
    let [_, _, a, b, c, d, e, f] = time.as_millis().min((1 << 48) - 1).to_be_bytes();
    [
        u16::from_be_bytes([a, b]),
        u16::from_be_bytes([c, d]),
        u16::from_be_bytes([e, f]),
    ]
}

impl Columns for Ids {
    #[inline]
    fn write(&self, row: &mut Vec<u64>) {
        // Generated ids count up in their last bytes.
        let (id, _) = self.message_id.as_bytes().as_chunks();
        row.extend([
            u64::from_be_bytes(id[0]),
            u64::from_be_bytes(id[1]),
            u64::from_be_bytes(id[2]),
            self.correlation.into(),
        ]);
    }

    #[inline]
    fn read(row: &mut Row<'_>) -> Self {
        let mut id = [0; MessageId::LENGTH];
        for word in id.as_chunks_mut().0 {
            *word = row.take().to_be_bytes();
        }
        Self {
            message_id: MessageId::new(id),
            correlation: row.take_as(),
        }
    }
}

impl Columns for Resting {
    #[inline]
    fn write(&self, row: &mut Vec<u64>) {
        self.ids().write(row);
        row.extend([
            self.position.get(),
            self.length.into(),
            self.put_time().as_millis(),
            self.priority.get().into(),
            self.marks.into(),
        ]);
    }

    #[inline]
    fn read(row: &mut Row<'_>) -> Self {
        let ids = Ids::read(row);
        Self {
            message_id: ids.message_id,
            correlation: ids.correlation,
            position: Position::new(row.take()),
            length: row.take_as(),
            put_time: short_time(Timestamp::read(row)),
            priority: Priority::new(row.take_as()).expect("a priority was written"),
            marks: row.take_as(),
        }
    }
}

impl Columns for Special {
    fn write(&self, row: &mut Vec<u64>) {
        row.extend([
            self.body.get(),
            self.backout_count.into(),
            self.journaled_count.into(),
        ]);
    }

    fn read(row: &mut Row<'_>) -> Self {
        Self {
            body: BodyId::new(row.take()),
            backout_count: row.take_as(),
            journaled_count: row.take_as(),
        }
    }
}

impl Columns for IdAliases {
    fn write(&self, row: &mut Vec<u64>) {
        row.extend([self.message_id, self.correlation].map(u64::from));
    }

    fn read(row: &mut Row<'_>) -> Self {
        Self {
            message_id: row.take_as(),
            correlation: row.take_as(),
        }
    }
}

impl Columns for Filed {
    #[inline]
    fn write(&self, row: &mut Vec<u64>) {
        let key = key_of(*self);
        row.extend([self[0].into(), key.rank.into(), key.sequence.get()]);
    }

    #[inline]
    fn read(row: &mut Row<'_>) -> Self {
        let (hash, rank, sequence) = (row.take_as(), row.take_as(), Sequence::read(row));
        file(hash, Key { rank, sequence })
    }
}

fn entry_of(
    sequence: Sequence,
    resting: &Resting,
    special: Option<Special>,
    expires_at: Option<Timestamp>,
    aliases: Option<IdAliases>,
) -> Entry {
    let persistence = if resting.marks & PERSISTENT == 0 {
        Persistence::NonPersistent
    } else {
        Persistence::Persistent
    };
    let special = special.unwrap_or(Special {
        body: usual_body(sequence, persistence),
        backout_count: 0,
        journaled_count: 0,
    });
    Entry {
        message_id: resting.message_id,
        correlation: resting.correlation,
        aliases: aliases.unwrap_or_default(),
        body: special.body,
        position: resting.position,
        expires_at,
        put_time: resting.put_time(),
        length: resting.length,
        backout_count: special.backout_count,
        journaled_count: special.journaled_count,
        priority: resting.priority,
        persistence,
        is_demoted: resting.marks & DEMOTED != 0,
        reports_expiry: resting.marks & REPORTS_EXPIRY != 0,
        failed: resting.marks & FAILED != 0,
        due: None,
        group: None,
        state: State::Available,
    }
}
