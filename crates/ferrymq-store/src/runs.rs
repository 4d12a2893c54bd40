//! An ordered map for keys that are mostly consecutive numbers. Adding at the end and removing anywhere move no other entry.
//!
//! Each run holds the keys of 64 consecutive numbers. A removal clears a bit, and a run is freed with its last entry.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::RangeFrom;

use ferrymq_types::BodyId;

use crate::RowKey;

/// A run of at least this many entries is compacted when an eighth of them is left.
const COMPACTED_ENTRIES_MIN: usize = 32;

/// A key whose order is that of a number. The keys of one map have different numbers.
pub(crate) trait Numbered: Copy + Ord {
    fn ordinal(&self) -> u128;
}

impl Numbered for BodyId {
    fn ordinal(&self) -> u128 {
        self.get().into()
    }
}

/// The first 16 bytes.
impl Numbered for RowKey {
    fn ordinal(&self) -> u128 {
        let key = self.as_bytes();
        u128::from_be_bytes(key.first_chunk().copied().unwrap_or_else(|| {
            let mut padded = [0; 16];
            padded[..key.len()].copy_from_slice(key);
            padded
        }))
    }
}

/// The run of a key, and its bit there.
fn locate(key: &impl Numbered) -> (u128, u64) {
    let number = key.ordinal();
    (number / 64, 1 << (number % 64))
}

#[derive(Debug, Clone)]
struct Run<K, V> {
    /// In the order of their keys. A removed entry has the default value.
    entries: Vec<(K, V)>,
    /// A bit for each of `entries`.
    stored: u64,
    /// A bit for each entry that is not removed.
    live: u64,
}

impl<K, V> Run<K, V> {
    fn index(&self, bit: u64) -> usize {
        (self.stored & (bit - 1)).count_ones() as usize
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Runs<K, V> {
    /// None is without a live entry.
    runs: BTreeMap<u128, Run<K, V>>,
}

impl<K, V> Default for Runs<K, V> {
    fn default() -> Self {
        Self {
            runs: BTreeMap::new(),
        }
    }
}

impl<K: Numbered, V: Default> Runs<K, V> {
    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        let (number, bit) = locate(key);
        let run = self.runs.get(&number).filter(|run| run.live & bit != 0)?;
        Some(&run.entries[run.index(bit)].1)
    }

    /// Returns the value that the key had.
    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        let (number, bit) = locate(&key);
        let run = match self.runs.last_entry() {
            Some(last) if *last.key() == number => last.into_mut(),
            last => {
                // A full run is usually followed by another.
                let follows_full = last
                    .is_some_and(|last| *last.key() + 1 == number && last.get().stored == u64::MAX);
                self.runs.entry(number).or_insert_with(|| Run {
                    entries: Vec::with_capacity(if follows_full { 64 } else { 1 }),
                    stored: 0,
                    live: 0,
                })
            }
        };
        let (index, was_live) = (run.index(bit), run.live & bit != 0);
        run.live |= bit;
        if run.stored & bit == 0 {
            run.stored |= bit;
            run.entries.insert(index, (key, value));
            return None;
        }
        let old = std::mem::replace(&mut run.entries[index].1, value);
        was_live.then_some(old)
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let (number, bit) = locate(key);
        if self.runs.is_empty() {
            return None;
        }
        let Entry::Occupied(mut found) = self.runs.entry(number) else {
            return None;
        };
        let run = found.get_mut();
        if run.live & bit == 0 {
            return None;
        }
        run.live &= !bit;
        let (index, live) = (run.index(bit), run.live);
        let old = std::mem::take(&mut run.entries[index].1);
        if live == 0 {
            found.remove();
        } else if run.entries.len() >= COMPACTED_ENTRIES_MIN.max(live.count_ones() as usize * 8) {
            run.entries.retain(|(key, _)| live & locate(key).1 != 0);
            run.entries.shrink_to_fit();
            run.stored = live;
        }
        Some(old)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> + Clone {
        self.runs.values().flat_map(live_entries)
    }

    pub(crate) fn range(&self, from: RangeFrom<K>) -> impl Iterator<Item = (&K, &V)> {
        let runs = self.runs.range(locate(&from.start).0..);
        runs.flat_map(|(_, run)| live_entries(run))
            .skip_while(move |(key, _)| **key < from.start)
    }

    /// The entries from a key on, or all.
    pub(crate) fn iter_mut_from(&mut self, from: Option<K>) -> impl Iterator<Item = (&K, &mut V)> {
        let runs = self.runs.range_mut(from.map_or(0, |key| locate(&key).0)..);
        runs.flat_map(move |(_, run)| {
            let live = run.live;
            let entries = run.entries.iter_mut().map(|(key, value)| (&*key, value));
            entries.filter(move |(key, _)| live & locate(*key).1 != 0 && Some(**key) >= from)
        })
    }
}

fn live_entries<K: Numbered, V>(run: &Run<K, V>) -> impl Iterator<Item = (&K, &V)> + Clone {
    let entries = run.entries.iter().map(|(key, value)| (key, value));
    entries.filter(|(key, _)| run.live & locate(*key).1 != 0)
}

#[cfg(test)]
mod tests {
    use ferrymq_types::{ObjectId, Sequence};

    use super::*;
    use crate::memory::Random;

    fn key(queue: u64, sequence: u64) -> RowKey {
        RowKey::message(ObjectId::new(queue), Sequence::new(sequence))
    }

    #[test]
    fn random_changes_agree_with_a_map() {
        for seed in 0..30 {
            let mut random = Random::new(seed);
            let (mut runs, mut model) = (Runs::default(), BTreeMap::new());
            let (queues, mut next) = (1 + seed % 3, 0);
            for step in 1..3_000_u64 {
                let fills = step / 500 % 2 == 0;
                let mut key = key(random.below(queues), random.below(next + 70));
                match (random.below(8), fills) {
                    (action @ 0..=5, true) | (action @ 0, false) => {
                        if action > 1 {
                            next += 1;
                            key = self::key(random.below(queues), next);
                        }
                        assert_eq!(runs.insert(key, step), model.insert(key, step), "{seed}");
                    }
                    (action, _) => {
                        if action < 7 {
                            key = model.range(key..).next().map_or(key, |(key, _)| *key);
                        }
                        assert_eq!(runs.remove(&key), model.remove(&key), "{seed}");
                    }
                }
                assert_eq!(runs.get(&key), model.get(&key), "{seed}");
                if step % 100 == 0 {
                    assert!(runs.iter().eq(&model), "{seed}");
                    assert!(
                        runs.iter_mut_from(None)
                            .map(|it| it.1)
                            .eq(model.values_mut()),
                        "{seed}"
                    );
                    // Replicas compare rows from keys of any length on.
                    let longer = [key.as_bytes(), &[0]].concat();
                    for length in [0, 8, 15, 16, 17] {
                        let from = RowKey::new(&longer[..length]).unwrap();
                        assert!(runs.range(from..).eq(model.range(from..)), "{seed}");
                    }
                }
            }
        }
    }

    #[test]
    fn removed_entries_give_their_memory_back() {
        let mut runs = Runs::default();
        let ids = || (0..6_400).map(BodyId::new);
        for id in ids() {
            runs.insert(id, ());
        }
        for id in ids().filter(|id| id.get() % 64 != 9) {
            runs.remove(&id);
        }
        let room: usize = runs.runs.values().map(|run| run.entries.capacity()).sum();
        assert_eq!((runs.iter().count(), room), (100, 800));
        for id in ids() {
            runs.remove(&id);
        }
        assert!(runs.runs.is_empty());
    }
}
