//! Chooses the outcome to drop when there are too many, so that a busy producer shortens only its own window.
//!
//! The newest half of the outcomes is always kept. Of the older half, the user with the most loses one: on its busiest destination,
//! the oldest of its busiest connection. Stored outcomes name no producer, so those of earlier runs are kept beside these.

use std::cmp::Reverse;
use std::ops::Bound;

use ferrymq_types::{Timestamp, UnitOfWorkId};
use xxhash_rust::xxh3::xxh3_64;

use crate::api::ConnectionId;
use crate::ordered::Ordered;
use crate::work::{BTreeMap, BTreeSet};

pub(super) type Key = (Timestamp, UnitOfWorkId);

const CONNECTION_MASK: u64 = 0xffff_ffff;

/// The bits of a [`Producer`] that identify its user, also its destination, and also its connection.
const LEVELS: [u64; 3] = [u64::MAX << 40, !CONNECTION_MASK, u64::MAX];

/// The source of an outcome. Destinations fall into 256 groups, so that using many of them gains little room.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Producer(u64);

impl Producer {
    /// Calls without a session count as one connection.
    pub(crate) fn new(user: &str, destination: u64, session: Option<ConnectionId>) -> Self {
        let user = xxh3_64(user.as_bytes());
        let connection = session.map_or(0, |it| it.0 & CONNECTION_MASK);
        Self((user << 40) | ((destination & 0xff) << 32) | connection)
    }
}

/// The number of outcomes of each group at one of the [`LEVELS`].
#[derive(Debug, Default)]
struct Shares {
    counts: BTreeMap<u64, usize>,
    /// The enclosing group, the count, and the group.
    ranked: BTreeSet<(u64, Reverse<usize>, u64)>,
}

impl Shares {
    fn change(&mut self, parent: u64, group: u64, by: isize) {
        let count = self.counts.entry(group).or_default();
        self.ranked.remove(&(parent, Reverse(*count), group));
        *count = count.saturating_add_signed(by);
        if *count == 0 {
            self.counts.remove(&group);
        } else {
            self.ranked.insert((parent, Reverse(*count), group));
        }
    }

    fn largest_in(&self, parent: u64) -> Option<u64> {
        let mut groups = self.ranked.range((parent, Reverse(usize::MAX), 0)..);
        groups.next().map(|(_, _, group)| *group)
    }
}

#[derive(Debug, Default)]
pub(super) struct Retention {
    recovered: Ordered<Key, ()>,
    newer: Ordered<Key, Producer>,
    older: Ordered<Key, Producer>,
    older_by_producer: Ordered<(u64, Key), ()>,
    shares: [Shares; 3],
    /// Sessions that closed in good order. They count as one, because some applications open one for each message.
    closed: Ordered<u64, ()>,
}

impl Retention {
    pub(super) fn recover(&mut self, key: Key) {
        self.recovered.insert(key, ());
    }

    pub(super) fn insert(&mut self, key: Key, producer: Producer) {
        self.newer.insert(key, producer);
    }

    pub(super) fn note_closed(&mut self, connection: ConnectionId) {
        self.closed.insert(connection.0 & CONNECTION_MASK, ());
        while self.closed.len() > self.newer.len() {
            self.closed.pop_first();
        }
    }

    pub(super) fn oldest(&self) -> Option<Key> {
        let firsts = [self.older.first(), self.newer.first()];
        let own = firsts.into_iter().flatten().map(|(key, _)| key);
        own.chain(self.recovered.first().map(|(key, ())| key)).min()
    }

    pub(super) fn remove(&mut self, key: Key) {
        if let Some(producer) = self.older.remove(key) {
            self.older_by_producer.remove((producer.0, key));
            self.count(producer, -1);
        } else if self.newer.remove(key).is_none() {
            self.recovered.remove(key);
        }
    }

    /// The next outcome to drop. This run keeps at most `limit`, and all runs together twice that.
    pub(super) fn next_excess(&mut self, limit: usize) -> Option<Key> {
        // Each run leaves half of the remaining room to the next, which may follow soon.
        let room = limit
            .saturating_sub(self.recovered.len() / 2)
            .max(limit.div_ceil(8));
        while self.newer.len() > room.div_ceil(2)
            && let Some((key, producer)) = self.newer.pop_first()
        {
            self.insert_older(key, producer);
        }
        let own = self.newer.len().saturating_add(self.older.len());
        if own > room {
            let busiest = self
                .shares
                .iter()
                .try_fold(0, |parent, level| level.largest_in(parent))?;
            let start = (busiest, (Timestamp::from_millis(0), UnitOfWorkId::NONE));
            let mut outcomes = self.older_by_producer.range(Bound::Included(start));
            outcomes.next().map(|((_, key), ())| key)
        } else if own.saturating_add(self.recovered.len()) > limit.saturating_mul(2) {
            self.recovered.first().map(|(key, ())| key)
        } else {
            None
        }
    }

    fn insert_older(&mut self, key: Key, mut producer: Producer) {
        if self.older.get(key).is_some() {
            return;
        }
        if self.closed.get(producer.0 & CONNECTION_MASK).is_some() {
            producer.0 &= !CONNECTION_MASK;
        }
        self.older.insert(key, producer);
        self.older_by_producer.insert((producer.0, key), ());
        self.count(producer, 1);
    }

    fn count(&mut self, producer: Producer, by: isize) {
        let mut parent = 0;
        for (level, mask) in self.shares.iter_mut().zip(LEVELS) {
            level.change(parent, producer.0 & mask, by);
            parent = producer.0 & mask;
        }
    }
}
